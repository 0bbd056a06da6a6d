//! Tests connection resets: between nodes in the shim and as processes, and on the connections of clients.

use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use super::timers::{assert_takes, connect, echo, run};
use crate::common::replicas::Replicas;

/// The kinds of fault whose cells in the manual's table are tested here.
pub(super) const KINDS: [&str; 2] = ["reset", "reset-one"];

fn await_reset_of_all(_boot: u64) -> io::Result<()> {
    sleep(Duration::from_millis(500));
    let streams = [TcpStream::connect("n2:7000")?, TcpStream::connect("n2:7000")?];
    // In the shim, the plan's times start 200 ms after the boot.
    assert_takes(480..730, Some(ErrorKind::ConnectionReset), || streams[0].peek(&mut [0]));
    assert_takes(0..20, Some(ErrorKind::ConnectionReset), || streams[1].peek(&mut [0]));
    echo(&TcpStream::connect("n2:7000")?)
}

#[test]
fn a_reset_ends_the_open_connections() {
    run("at 1s: reset from n1 to n2 for 1ms", 3, await_reset_of_all);
}

#[test]
fn a_reset_also_ends_the_connections_in_the_other_direction() {
    run("at 1s: reset from n2 to n1 for 1ms", 3, await_reset_of_all);
}

fn lose_second_echo(_boot: u64) -> io::Result<()> {
    let (spared, hit) = (connect()?, TcpStream::connect("n2:7000")?);
    echo(&spared)?;
    assert_takes(0..30, Some(ErrorKind::ConnectionReset), || echo(&hit));
    (0..3).try_for_each(|_| echo(&spared))
}

#[test]
fn a_reset_at_a_request_spares_the_other_connections() {
    run("at 1s: reset-one message 2 from n1 to n2 for 1900ms", 3, lose_second_echo);
}

#[test]
fn a_reset_at_a_reply_spares_the_other_connections() {
    run("at 1s: reset-one message 2 from n2 to n1 for 1900ms", 3, lose_second_echo);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_reset_makes_the_operation_of_a_built_in_client_indeterminate() {
    let Some(servers) = Replicas::new(2, "correct", "") else { return };
    let count_indeterminate = |plan: &str| {
        let (code, text) = servers.run(plan, "--check-determinism");
        assert_eq!(code, 0, "{text}");
        let history = servers.file("history.jsonl");
        let lines = history.lines().map(|line| line.parse::<Value>().expect("JSON"));
        lines.filter(|line| line["type"] == "info" && line["process"].is_number()).count()
    };
    let resets: String =
        (100..200).map(|nth| format!("at {}ms: reset on requests for 1ms\n", 3 * nth)).collect();
    assert_eq!(count_indeterminate("at 1s: pause n2 for 100ms"), 0);
    assert!(count_indeterminate(&resets) > 0);
}
