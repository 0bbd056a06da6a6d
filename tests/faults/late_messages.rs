//! Tests that order holds only within a connection.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread::sleep;
use std::time::Duration;

use super::timers::{assert_takes, connect, echo, run};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::common::replicas::{Replicas, assert_in_order};

fn a_later_connection_overtakes(_: u64) -> std::io::Result<()> {
    let (mut first, mut echoed) = (connect()?, [0; 2]);
    first.write_all(b"1")?;
    sleep(Duration::from_secs(2));
    first.write_all(b"2")?;
    assert_takes(0..100, None, || echo(&TcpStream::connect("n2:7000")?));
    assert_takes(1_500..3_000, None, || first.read_exact(&mut echoed));
    assert_eq!(&echoed, b"12");
    Ok(())
}

#[test]
fn a_delay_holds_up_only_its_own_connection() {
    run("at 1s: delay 4s from n1 to n2 for 2s", 8, a_later_connection_overtakes);
}

#[test]
fn a_hold_holds_up_only_its_own_connection() {
    run("at 1s: hold message 1 from n1 to n2 for 5s", 8, a_later_connection_overtakes);
}

#[test]
fn duplication_says_that_it_cannot_act_on_tcp() {
    let Some(servers) = Replicas::new(2, "correct", "") else { return };
    let (code, text) = servers.run("at 0ms: duplication 100% on all links for 2s", "");
    assert_eq!(code, 4, "{text}");
    assert_in_order(&text, &["the fault duplication had no effect: it needs datagrams"]);
}

#[test]
fn a_hold_ends_at_its_event() {
    let plan = "at 100ms: hold message 1 from n1 to n2 until log /leads/ plus 100ms for 800ms\nat 200ms: crash n1 for 100ms";
    if can_simulate_servers() && has_program("python3") {
        let seen = super::probes::of_servers(plan, 0);
        assert_eq!([seen.late(1, 2, 280), seen.late(1, 2, 500)], [1, 0]);
    }
}

#[test]
fn an_unsupported_fault_says_so_and_has_no_effect() {
    let nodes = || squall::Nodes::new().node("n1", async |_| Ok(())).node("n2", async |_| Ok(()));
    let trial =
        squall::trial(nodes, squall::workloads::none()).simulator(squall_engine::trial::Simulator::Turmoil);
    let outcome = trial.duration(Duration::from_secs(1)).plan_text("at 1ms: pause n1 for 100ms").run();
    assert_eq!(outcome.faults_effective(), 0);
    assert_in_order(&format!("{outcome:?}"), &["the fault pause did not happen"]);
}
