//! Named clients, shared values, faults before the first boot, resets and caught panics.

#![expect(clippy::disallowed_methods, reason = "the systems under test are ordinary tokio programs")]

use std::cell::{Cell, RefCell};
use std::io::ErrorKind;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;

type Greetings = RefCell<Vec<u8>>;

/// Records and echoes the first byte of each connection, and keeps the connection open.
async fn greet(context: NodeContext) -> Served {
    let (listener, mut streams) = (TcpListener::bind("0.0.0.0:80").await?, Vec::new());
    loop {
        let mut stream = listener.accept().await?.0;
        let byte = stream.read_u8().await?;
        context.shared::<Greetings>().borrow_mut().push(byte);
        stream.write_u8(byte).await?;
        streams.push(stream);
    }
}

async fn visit(byte: u8) -> std::io::Result<TcpStream> {
    let mut stream = TcpStream::connect("web:80").await?;
    stream.write_u8(byte).await?;
    stream.read_u8().await?;
    Ok(stream)
}

fn visitors() -> Nodes {
    Nodes::new()
        .node("web", greet)
        .client("ann", async |_| Ok(visit(1).await.map(drop)?))
        .client("bob", async |_| Ok(visit(2).await.map(drop)?))
}

#[test]
fn a_fault_on_one_named_client_spares_the_other() {
    let test = trial(visitors, workloads::none()).before_boot(Fault::partition("ann", "web")).seeds(0..4);
    test.clone()
        .scenario(async |sim| {
            sim.join("bob").await;
            assert_eq!(*sim.shared::<Greetings>().borrow(), [2]);
            sim.heal().await;
            sim.join("ann").await;
            assert_eq!(*sim.shared::<Greetings>().borrow(), [2, 1]);
            Ok(())
        })
        .assert_valid();
    assert_fails(test.scenario(async |_| Ok(())), &["unknown", "The client ann has not returned"]);
}

#[test]
fn a_named_client_is_awaited_with_or_without_a_scenario() {
    let late = async |_| {
        tokio::time::sleep(2 * SECOND).await;
        Err("a wrong answer".into())
    };
    let test = trial(move || Nodes::new().client("ann", late), workloads::none()).seed(0).nemesis("none");
    assert_fails(test.clone().duration(SECOND), &["invalid", "a wrong answer"]);
    assert_fails(test.clone().duration(MOMENT).recovery_timeout(MOMENT), &["invalid", "ann did not return"]);
    assert_fails(test.scenario(async |_| Ok(())), &["invalid", "a wrong answer"]);
}

#[test]
fn faults_before_the_boot_reach_the_first_line_of_a_node() {
    let write = async |context: NodeContext| {
        context.shared::<Cell<_>>().set(Some((context.boot, std::fs::write("file", [0; 9_000]).is_ok())));
        std::future::pending().await
    };
    trial(move || Nodes::new().node("db", write), workloads::none())
        .before_boot(Fault::disk_full("db"))
        .before_boot(Fault::crash("db"))
        .scenario(async |sim| {
            let written = sim.shared::<Cell<Option<(u64, bool)>>>();
            sim.sleep(MOMENT).await;
            assert_eq!(written.get(), None);
            sim.restart("db").await;
            sim.sleep(MOMENT).await;
            assert_eq!(written.get(), Some((0, false)));
            Ok(())
        })
        .seed(0)
        .assert_valid();
}

#[test]
fn a_reset_ends_open_connections_and_spares_new_ones() {
    trial(|| Nodes::new().node("web", greet), workloads::none())
        .scenario(async |sim| {
            let mut stream = visit(1).await?;
            sim.inject(Fault::reset("web", AllClients)).await;
            assert_eq!(stream.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
            visit(2).await?;
            Ok(())
        })
        .seeds(0..4)
        .assert_valid();
}

#[test]
fn only_an_allowed_panic_that_the_node_survives_is_ignored() {
    let serve = async |context: NodeContext| {
        tokio::time::sleep(3 * MOMENT).await;
        assert!(tokio::spawn(async { panic!("bad request") }).await.is_err());
        assert!(context.boot == 0, "bad request in serve");
        std::future::pending().await
    };
    let test = trial(move || Nodes::new().node("web", serve), workloads::none())
        .seed(0)
        .nemesis("none")
        .duration(SECOND);
    let processes = test.clone().allow_panic("bad request").as_processes();
    test.clone().allow_panic("bad request").assert_valid();
    assert_fails(test.clone().allow_panic("other"), &["invalid", "bad request", ".allow_panic"]);
    assert_fails(
        test.allow_panic("bad request").plan_text("at 200ms: crash web for 1ms"),
        &["invalid", "bad request"],
    );
    if crate::common::needs::can_simulate_servers() {
        processes.assert_valid();
    }
}
