//! Tests socket behavior that needs several hosts: addresses, multicast, broadcast and the detection of dead peers.

use std::io::{self, ErrorKind, Read};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::thread;
use std::time::Duration;
use std::time::Instant;

use socket2::{SockRef, TcpKeepalive};
use squall::prelude::*;
use tokio::io::AsyncReadExt;

use super::{ms, servers, shown};

const GROUP: Ipv4Addr = Ipv4Addr::new(239, 1, 2, 3);

#[test]
fn a_node_can_learn_its_address_and_name() {
    let trial = servers(2, async |context: NodeContext| {
        let (own, other) = [("n1:0", "n2:7"), ("n2:0", "n1:7")][context.index];
        let (socket, of_host) =
            (UdpSocket::bind("0.0.0.0:0")?, squall::host::net::UdpSocket::bind("0.0.0.0:0").await?);
        socket.connect(other)?;
        of_host.connect(other).await?;
        let ip = UdpSocket::bind(own)?.local_addr()?.ip();
        assert_eq!([socket.local_addr()?.ip(), of_host.local_addr()?.ip()], [ip; 2]);
        assert_eq!(
            UdpSocket::bind(other).expect_err("a foreign address").kind(),
            ErrorKind::AddrNotAvailable
        );
        Ok(context.show(rustix::system::uname().nodename().to_str()?, ip))
    });
    assert_eq!(shown(&trial.run()), ["n1 = 10.0.0.1", "n2 = 10.0.0.2"]);
}

#[test]
fn multicast_reaches_members_and_broadcast_reaches_all() {
    let trial = servers(3, async |context: NodeContext| {
        let socket = UdpSocket::bind("0.0.0.0:7000")?;
        socket.join_multicast_v4(&GROUP, &Ipv4Addr::UNSPECIFIED)?;
        if context.index == 2 {
            socket.leave_multicast_v4(&GROUP, &Ipv4Addr::UNSPECIFIED)?;
        } else if context.index == 0 {
            thread::sleep(ms(5));
            socket.send_to(b"a", (GROUP, 7000))?;
            socket.set_multicast_loop_v4(false)?;
            socket.send_to(b"b", (GROUP, 7000))?;
            let broadcast = || socket.send_to(b"c", (Ipv4Addr::BROADCAST, 7000));
            assert_eq!(broadcast().expect_err("no SO_BROADCAST").kind(), ErrorKind::PermissionDenied);
            socket.set_broadcast(true)?;
            broadcast()?;
        }
        let socket = squall::host::net::UdpSocket::from_std(socket)?;
        tokio::time::sleep(ms(150 + 10 * context.index as u64)).await;
        let (mut byte, mut received) = ([0], Vec::new());
        while socket.try_recv_from(&mut byte).is_ok() {
            received.extend(byte);
        }
        received.sort_unstable();
        Ok(context.show("received", String::from_utf8(received)?))
    });
    assert_eq!(shown(&trial.run()), ["received = ac", "received = abc", "received = c"]);
}

/// Runs `client` on n2 against a silent server on n1, and injects `fault` from 500 ms on. Returns the client's error and
/// the second in which it occurred, or an empty string if the client is still waiting.
fn error_after(
    (fault, for_ms): (&str, u64),
    client: impl AsyncFn() -> io::Result<()> + Clone + Send + Sync + 'static,
) -> String {
    let serve = async move |context: NodeContext| {
        if context.index == 0 {
            let _streams: Vec<_> =
                TcpListener::bind("0.0.0.0:7000")?.incoming().map_while(Result::ok).collect();
            return Ok(());
        }
        let start = Instant::now();
        let error = client().await.expect_err("the server never answers").kind();
        Ok(context.show(&format!("{error:?}"), start.elapsed().as_secs()))
    };
    let mut plan = servers(2, serve.clone())
        .nemesis("lose-unsynced,crash,pause")
        .duration(Duration::from_secs(6))
        .spec(0);
    let faults = format!(r#"[{{"id": 1, "at_ms": 500, "for_ms": {for_ms}, "fault": {fault}}}]"#);
    plan.faults = serde_json::from_str(&faults).expect("a fault");
    (plan.minima, plan.limits.may_leave) = (None, true);
    shown(&super::run_plan(2, serve, &plan)).concat()
}

const POWER_LOSS: &str = r#"{"crash": {"target": {"server": 0}, "loss": "unsynced"}}"#;
const PAUSE: &str = r#"{"pause": {"target": {"server": 0}}}"#;

fn keep_alive(socket: SockRef<'_>) -> io::Result<()> {
    socket
        .set_tcp_keepalive(&TcpKeepalive::new().with_time(ms(1_000)).with_interval(ms(1_000)).with_retries(2))
}

#[test]
fn keepalive_ends_only_dead_connections() {
    let client = async || {
        let mut stream = TcpStream::connect("n1:7000")?;
        keep_alive((&stream).into())?;
        stream.read_exact(&mut [0])
    };
    assert_eq!(error_after((POWER_LOSS, 5_000), client), "TimedOut = 3");
    assert_eq!(error_after((POWER_LOSS, 100), client), "ConnectionReset = 1");
    assert_eq!(error_after((PAUSE, 5_000), client), "");
    assert_eq!(
        error_after((POWER_LOSS, 100), async || TcpStream::connect("n1:7000")?.read_exact(&mut [0])),
        ""
    );
}

#[test]
fn keepalive_works_on_the_types_of_a_host() {
    let client = async || {
        let mut stream = squall::host::net::TcpStream::connect("n1:7000").await?;
        keep_alive((&stream).into())?;
        stream.read_u8().await.map(drop)
    };
    assert_eq!(error_after((POWER_LOSS, 5_000), client), "TimedOut = 3");
}

#[test]
fn the_user_timeout_limits_retransmissions() {
    let client = async || {
        let mut stream = TcpStream::connect("n1:7000")?;
        SockRef::from(&stream).set_tcp_user_timeout(Some(ms(1_000)))?;
        thread::sleep(ms(1_000));
        io::Write::write_all(&mut stream, b"x")?;
        stream.read_exact(&mut [0])
    };
    assert_eq!(error_after((POWER_LOSS, 5_000), client), "TimedOut = 2");
    assert_eq!(error_after((PAUSE, 5_000), client), "");
}

#[test]
fn a_writer_with_a_full_window_notices_a_power_loss() {
    let client = async || io::copy(&mut io::repeat(0), &mut TcpStream::connect("n1:7000")?).map(drop);
    assert_eq!(error_after((POWER_LOSS, 100), client), "ConnectionReset = 0");
}
