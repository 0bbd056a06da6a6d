//! Tests TCP's timers and background writeback. Each case runs in the shim, and as processes, which are servers.

#![expect(clippy::disallowed_methods, reason = "the systems under test are ordinary tokio programs")]

use std::fs;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::thread::sleep;
use std::time::{Duration, Instant};

use socket2::SockRef;
use squall::Nodes;
use squall::prelude::*;

use crate::common::needs::can_simulate_servers;

const SECOND: Duration = Duration::from_secs(1);

/// The code of a node, which receives the number of earlier boots.
pub(super) type Case = fn(u64) -> io::Result<()>;

/// Runs `case` on n1, while n2 echoes. A case passes by returning.
pub(super) fn run(plan: &str, seconds: u32, case: Case) {
    run_with_peer(plan, seconds, case, |_| Ok(()));
}

/// Like `run`, but n2 runs `peer` before it echoes.
pub(super) fn run_with_peer(plan: &str, seconds: u32, case: Case, peer: Case) {
    run_in(true, plan, seconds, case, peer);
}

/// Like `run`, for a fault that only processes support.
pub(super) fn run_as_processes(plan: &str, seconds: u32, case: Case) {
    run_in(false, plan, seconds, case, |_| Ok(()));
}

fn run_in(has_shim: bool, plan: &str, seconds: u32, case: Case, peer: Case) {
    let observer = async move |context: NodeContext| {
        tokio::task::spawn_blocking(move || case(context.boot)).await??;
        // A valid run would not show that the case has ended.
        panic!("the case has passed")
    };
    let echo = async move |context: NodeContext| {
        tokio::task::spawn_blocking(move || peer(context.boot)).await??;
        let listener = tokio::net::TcpListener::bind("0.0.0.0:7000").await?;
        loop {
            let (mut input, mut output) = listener.accept().await?.0.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut input, &mut output).await });
        }
    };
    let test = || {
        let nodes = move || Nodes::new().node("n1", observer).node("n2", echo);
        trial(nodes, workloads::none()).duration(seconds * SECOND).plan_text(plan).seed(0)
    };
    // A node's process runs this test up to here.
    let processes = test().as_processes();
    let in_shim = has_shim.then(|| ("shim", test().run()));
    for (mode, outcome) in
        in_shim.into_iter().chain(can_simulate_servers().then(|| ("processes", processes.run())))
    {
        let report = format!("{:?}", (outcome.violations, outcome.remarks));
        assert!(report.contains("the case has passed"), "{mode}: {report}");
    }
}

/// Connects before the plan's first fault, which starts at 1 s, and returns after its start.
pub(super) fn connect() -> io::Result<TcpStream> {
    sleep(SECOND / 2);
    let stream = TcpStream::connect("n2:7000");
    sleep(SECOND + SECOND / 2);
    stream
}

pub(super) fn echo(mut stream: &TcpStream) -> io::Result<()> {
    stream.write_all(b"x")?;
    stream.read_exact(&mut [0])
}

#[track_caller]
pub(super) fn assert_takes<T>(
    time_ms: Range<u128>,
    error: Option<ErrorKind>,
    call: impl FnOnce() -> io::Result<T>,
) {
    let began = Instant::now();
    let (result, elapsed) = (call().err().map(|error| error.kind()), began.elapsed());
    assert!(result == error && time_ms.contains(&elapsed.as_millis()), "{result:?} after {elapsed:?}");
}

#[test]
fn a_connection_outlasts_a_partition_and_resumes_at_its_next_retransmission() {
    run("at 1s: isolate n2 for 16s", 30, |_| {
        let stream = connect()?;
        assert_takes(25_400..25_500, None, || echo(&stream));
        Ok(())
    });
}

#[test]
fn a_handshake_is_retried_with_backoff() {
    run("at 1s: isolate n2 for 4500ms\nat 7s: isolate n2 for 6500ms", 16, |_| {
        sleep(2 * SECOND);
        assert_takes(4_000..4_100, None, || TcpStream::connect("n2:7000"));
        sleep(2 * SECOND);
        assert_takes(7_000..7_100, None, || TcpStream::connect("n2:7000"));
        Ok(())
    });
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_handshake_times_out_after_two_minutes() {
    run("at 1s: crash n2 losing unsynced for 134s", 135, |_| {
        sleep(2 * SECOND);
        assert_takes(130_900..131_100, Some(ErrorKind::TimedOut), || TcpStream::connect("n2:7000"));
        Ok(())
    });
}

#[test]
#[ignore = "slow: .ci/run"]
fn unacknowledged_data_times_out_after_a_quarter_of_an_hour() {
    run("at 1s: mute n1 for 930s", 931, |_| {
        let stream = connect()?;
        assert_takes(924_500..924_700, Some(ErrorKind::TimedOut), || echo(&stream));
        Ok(())
    });
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_user_timeout_ends_a_connection_in_a_partition_but_not_during_a_pause() {
    run("at 1s: pause n2 for 4s\nat 6s: isolate n2 for 4s", 10, |_| {
        let stream = connect()?;
        SockRef::from(&stream).set_tcp_user_timeout(Some(SECOND))?;
        assert_takes(2_900..4_000, None, || echo(&stream));
        sleep(2 * SECOND);
        assert_takes(990..1_100, Some(ErrorKind::TimedOut), || echo(&stream));
        Ok(())
    });
}

#[test]
fn a_power_loss_keeps_old_unsynced_data_and_loses_recent_data() {
    run("at 36s: crash n1 losing unsynced for 100ms", 38, |boot| {
        let names = |age| (0..8).map(move |nth| format!("{age}-{nth}"));
        if boot == 0 {
            for age in ["old", "recent"] {
                names(age).try_for_each(|name| fs::File::create_new(name)?.write_all(b"data"))?;
                sleep(20 * SECOND);
            }
            return Err(ErrorKind::Interrupted.into());
        }
        // The journal has committed all the names.
        let kept = |age| names(age).filter(|name| fs::read(name).unwrap() == b"data").count();
        assert!(kept("old") == 8 && kept("recent") < 8, "{} and {}", kept("old"), kept("recent"));
        Ok(())
    });
}
