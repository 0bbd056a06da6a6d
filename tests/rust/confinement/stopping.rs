//! Tests that a node stops cheaply even if its threads continue after errors, and that a stall names its cause.

use std::io::Read;
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use super::{assert_valid, ms, servers, unknown_reason};

/// Returns how often a thread repeats a call that blocks until its node stops. `prepare` creates the call.
fn repetitions<F: FnMut()>(prepare: impl Fn(mpsc::Receiver<()>) -> F + Copy + Send + Sync + 'static) -> u64 {
    let total = Arc::new(AtomicU64::new(0));
    let count = Arc::clone(&total);
    let trial = servers(1, async move |_| {
        let ((_sender, receiver), count) = (mpsc::channel(), Arc::clone(&count));
        thread::spawn(move || {
            let mut call = prepare(receiver);
            loop {
                call();
                count.fetch_add(1, Relaxed);
            }
        });
        std::future::pending().await
    });
    assert_valid(&trial.run());
    total.load(Relaxed)
}

#[test]
fn loops_over_failing_calls_end_early() {
    let accepts = repetitions(|_| {
        let listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
        move || drop(listener.accept())
    });
    let receives = repetitions(|_| {
        let socket = UdpSocket::bind("0.0.0.0:7000").expect("a port");
        move || drop(socket.recv(&mut [0]))
    });
    let connects = repetitions(|_| || drop(TcpStream::connect("n1:7000")));
    assert!(accepts.max(receives).max(connects) < 1_000, "{accepts}, {receives}, {connects}");
}

#[test]
fn a_loop_over_a_closed_channel_with_a_timeout_ends_early() {
    assert!(repetitions(|receiver| move || _ = receiver.recv_timeout(ms(100))) < 20_000);
}

#[test]
fn a_loop_without_any_system_call_does_not_stall_the_run() {
    let trial = servers(1, async |_| {
        let (_sender, receiver) = mpsc::channel::<fn()>();
        thread::spawn(move || {
            loop {
                match receiver.recv() {
                    Ok(job) => job(),
                    // Printing takes a lock that the test harness needs later.
                    Err(_) => print!(""),
                }
            }
        });
        std::future::pending().await
    });
    assert_valid(&trial.run());
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stall_while_a_node_stops_names_the_node() {
    let trial = servers(1, async |_| {
        let (_sender, receiver) = mpsc::channel::<()>();
        thread::spawn(move || (0..u64::MAX).find(|_| receiver.recv().is_ok()));
        std::future::pending().await
    });
    let outcome = trial.stall_limit(Duration::from_secs(1)).run();
    let reason = unknown_reason(&outcome);
    assert!(reason.starts_with("n1 has blocked") && reason.contains(".as_processes()"), "{reason}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stall_on_a_real_pipe_names_the_pipe() {
    let pipe = Arc::new(std::io::pipe().expect("a pipe"));
    let outcome = servers(1, async move |_| Ok((&pipe.0).read_exact(&mut [0])?))
        .stall_limit(Duration::from_secs(1))
        .run();
    assert!(unknown_reason(&outcome).contains("waits for a pipe"), "{:?}", outcome.remarks);
}
