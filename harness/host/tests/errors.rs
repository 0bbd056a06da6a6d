//! Tests the TCP errors that software sees after a partition or a peer crash.

use std::cell::{Cell, RefCell};
use std::io::{self, ErrorKind};
use std::rc::Rc;

use squall_host::Loss;
use squall_host::hosts::{Crash, Hosts, HostsConfig, Software};
use squall_host::links::{Arrival, Links, Message};
use squall_host::net::{TcpListener, TcpStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Duration, sleep};

const SERVER: usize = 0;
const CLIENT: usize = 1;

/// The state that the test shares with the network and the software.
#[derive(Default)]
struct Shared {
    /// The host whose outgoing messages are dropped.
    muted: Cell<Option<usize>>,
    /// True if the client has received the server's greeting.
    is_greeted: Cell<bool>,
    /// The error on the client's connection, followed by the error from its reconnection attempt.
    errors: RefCell<Vec<ErrorKind>>,
}

struct Network(Rc<Shared>);

impl Links for Network {
    fn send(&mut self, _: Message<'_>) -> Vec<Arrival> {
        vec![Arrival { after_ms: 1, corrupt: None }]
    }

    fn arrive(&mut self, message: Message<'_>) -> bool {
        self.0.muted.get() != Some(message.from)
    }
}

/// Accepts one connection, and sends a byte after 100 ms.
fn server() -> Software {
    Box::pin(async {
        let listener = TcpListener::bind("0.0.0.0:7000").await?;
        let (mut stream, _) = listener.accept().await?;
        sleep(Duration::from_millis(100)).await;
        stream.write_u8(1).await?;
        std::future::pending().await
    })
}

/// Sends a byte after 100 ms, and reads until the connection fails.
async fn talk(mut stream: TcpStream, shared: &Shared) -> io::Result<()> {
    sleep(Duration::from_millis(100)).await;
    stream.write_u8(1).await?;
    loop {
        stream.read_u8().await?;
        shared.is_greeted.set(true);
    }
}

fn client(shared: Rc<Shared>) -> Software {
    Box::pin(async move {
        let talked = talk(TcpStream::connect("n1:7000").await?, &shared).await;
        shared.errors.borrow_mut().extend(talked.err().map(|error| error.kind()));
        let connected = TcpStream::connect("n1:7000").await;
        shared.errors.borrow_mut().extend(connected.err().map(|error| error.kind()));
        Ok(())
    })
}

/// Runs both hosts until TCP has timed out twice, calling `fault` every millisecond.
fn run(fault: impl Fn(u64, &mut Hosts, &Shared)) -> Rc<Shared> {
    let shared = Rc::<Shared>::default();
    let (names, links) = (vec!["n1".into(), "n2".into()], Box::new(Network(Rc::clone(&shared))));
    let mut hosts =
        Hosts::new(HostsConfig { names, key: 0, links, draw: Box::new(|_, _| 0), sync_ms: (1, 1) });
    hosts.add("n1", Box::new(server));
    let of_client = Rc::clone(&shared);
    hosts.add("n2", Box::new(move || client(Rc::clone(&of_client))));
    for now_ms in 0..1_100_000 {
        fault(now_ms, &mut hosts, &shared);
        hosts.begin_step(now_ms);
        (0..2).try_for_each(|host| hosts.run(host, now_ms + 1)).expect("no error");
    }
    shared
}

#[test]
fn a_cut_of_one_direction_leaves_the_other_and_ends_in_a_timeout() {
    let shared = run(|now_ms, _, shared| shared.muted.set((now_ms >= 50).then_some(CLIENT)));
    assert!(shared.is_greeted.get());
    assert_eq!(*shared.errors.borrow(), [ErrorKind::TimedOut; 2]);
}

#[test]
fn a_process_that_has_ended_resets_connections_and_refuses_new_ones() {
    let shared = run(|now_ms, hosts, _| {
        if now_ms == 50 {
            hosts.crash(SERVER, Crash::Process);
        }
    });
    assert_eq!(*shared.errors.borrow(), [ErrorKind::ConnectionReset, ErrorKind::ConnectionRefused]);
}

#[test]
fn a_host_without_power_is_silent_until_it_is_back() {
    let shared = run(|now_ms, hosts, shared| match now_ms {
        50 => hosts.crash(SERVER, Crash::Machine(Loss::Unsynced)),
        2_000 => {
            assert_eq!(*shared.errors.borrow(), []);
            hosts.start(SERVER, now_ms);
        }
        _ => {}
    });
    assert_eq!(*shared.errors.borrow(), [ErrorKind::ConnectionReset]);
}
