//! Scenarios that use sockets directly, of the kinds that users of turmoil write.

use std::net::Ipv4Addr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::timeout;

use super::*;

#[test]
fn a_connection_is_established_only_when_the_link_works() {
    let accept = async |_| {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            listener.accept().await?;
        }
    };
    trial(move || Nodes::new().node("web", accept), workloads::none())
        .scenario(async |sim| {
            for fault in [Fault::partition(AllClients, "web"), Fault::hold(AllClients, "web")] {
                sim.inject(fault).await;
                assert!(timeout(SECOND, TcpStream::connect("web:80")).await.is_err());
                sim.heal().await;
                TcpStream::connect("web:80").await?;
            }
            Ok(())
        })
        .seeds(0..4)
        .assert_valid();
}

#[test]
fn held_bytes_arrive_on_release_without_a_retransmission() {
    let greet = async |_| {
        let (mut stream, _) = TcpListener::bind("0.0.0.0:80").await?.accept().await?;
        tokio::time::sleep(MOMENT).await;
        Ok(stream.write_u16(42).await?)
    };
    trial(move || Nodes::new().node("web", greet), workloads::none())
        .scenario(async |sim| {
            let mut stream = TcpStream::connect("web:80").await?;
            sim.hold("web", AllClients).await;
            assert!(timeout(2 * SECOND, stream.read_u16()).await.is_err());
            sim.release().await;
            assert_eq!(timeout(MOMENT / 10, stream.read_u16()).await??, 42);
            Ok(())
        })
        .seeds(0..4)
        .assert_valid();
}

#[test]
fn a_stream_can_be_sliced_and_slowed_down() {
    let greet = async |_| {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            listener.accept().await?.0.write_all(&[7; 1_000]).await?;
        }
    };
    trial(move || Nodes::new().node("web", greet), workloads::none())
        .scenario(async |sim| {
            let greeting = async || TcpStream::connect("web:80").await?.read(&mut [0; 1_000]).await;
            sim.inject(Fault::slice("web", AllClients, 2)).await;
            assert!(greeting().await? < 1_000);
            sim.heal().await;
            sim.inject(Fault::bandwidth("web", AllClients, 500)).await;
            assert!(timeout(SECOND, greeting()).await.is_err());
            timeout(3 * SECOND, greeting()).await??;
            Ok(())
        })
        .seeds(0..4)
        .assert_valid();
}

#[test]
fn a_partition_silences_an_open_connection_in_both_directions() {
    let talk = async |_| {
        let (mut stream, _) = TcpListener::bind("0.0.0.0:80").await?.accept().await?;
        assert!(timeout(SECOND, stream.read_u8()).await.is_err());
        Ok(stream.write_u8(2).await?)
    };
    trial(move || Nodes::new().node("web", talk), workloads::none())
        .scenario(async |sim| {
            let mut stream = TcpStream::connect("web:80").await?;
            sim.partition("web", AllClients).await;
            stream.write_u8(1).await?;
            assert!(timeout(2 * SECOND, stream.read_u8()).await.is_err());
            Ok(())
        })
        .seeds(0..4)
        .assert_valid();
}

#[test]
fn a_restart_resets_the_memory_of_a_node() {
    let count = async |_| {
        let socket = UdpSocket::bind("0.0.0.0:53").await?;
        for served in 1..u8::MAX {
            let (_, peer) = socket.recv_from(&mut [0]).await?;
            socket.send_to(&[served], peer).await?;
        }
        Ok(())
    };
    trial(move || Nodes::new().node("counter", count), workloads::none())
        .scenario(async |sim| {
            let (socket, mut served) = (UdpSocket::bind("0.0.0.0:0").await?, [0]);
            for _ in 0..3 {
                socket.send_to(b"?", "counter:53").await?;
                socket.recv(&mut served).await?;
                assert_eq!(served, [1]);
                sim.restart("counter").await;
                sim.sleep(MOMENT).await;
            }
            Ok(())
        })
        .seeds(0..4)
        .assert_valid();
}

#[test]
fn a_multicast_reaches_every_member_of_its_group() {
    const GROUP: Ipv4Addr = Ipv4Addr::new(239, 1, 2, 3);
    let member = async |context: NodeContext| {
        let socket = UdpSocket::bind("0.0.0.0:5353").await?;
        socket.join_multicast_v4(GROUP, Ipv4Addr::UNSPECIFIED)?;
        loop {
            let (_, peer) = socket.recv_from(&mut [0]).await?;
            socket.send_to(context.node.as_str().as_bytes(), peer).await?;
        }
    };
    trial(move || Nodes::new().node("a", member).node("b", member), workloads::none())
        .scenario(async |_| {
            let (socket, mut names) = (UdpSocket::bind("0.0.0.0:0").await?, [[0]; 2]);
            for _ in 0..3 {
                socket.send_to(b"?", (GROUP, 5353)).await?;
                for name in &mut names {
                    socket.recv(name).await?;
                }
                assert!(names.contains(b"a") && names.contains(b"b"));
            }
            Ok(())
        })
        .seeds(0..4)
        .assert_valid();
}

#[test]
#[ignore = "slow: .ci/run"]
fn code_with_turmoils_sockets_gets_partitions_holds_and_restarts() {
    let echo = async |context: NodeContext| {
        let socket = turmoil::net::UdpSocket::bind("0.0.0.0:7").await?;
        loop {
            let (_, peer) = socket.recv_from(&mut [0]).await?;
            socket.send_to(&[u8::try_from(context.boot)?], peer).await?;
        }
    };
    let test = || trial(move || Nodes::new().node("echo", echo), workloads::none()).seeds(0..2);
    let scripted = test().scenario(async |sim| {
        let (socket, mut boot) = (turmoil::net::UdpSocket::bind("0.0.0.0:0").await?, [0]);
        sim.restart("echo").await;
        for (fault, arrives) in
            [(Fault::partition("echo", AllClients), false), (Fault::hold("echo", AllClients), true)]
        {
            sim.inject(fault).await;
            socket.send_to(b"?", "echo:7").await?;
            assert!(timeout(MOMENT, socket.recv_from(&mut boot)).await.is_err());
            sim.heal().await;
            assert_eq!(timeout(MOMENT, socket.recv_from(&mut boot)).await.is_ok(), arrives);
        }
        assert_eq!(boot, [1]);
        Ok(())
    });
    scripted.assert_valid();
    let lossy = test().scenario(async |sim| {
        sim.inject(Fault::loss("echo", AllClients, 0.5)).await;
        Ok(())
    });
    assert_fails(lossy, &["unknown", "turmoil supports only partitions"]);
}
