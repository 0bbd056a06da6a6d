//! Tests that a hang shows where threads wait, and that a crash shows a clean stack trace.

use std::process::Command;

use crate::common::needs::has_program;
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines/stuck");
const CLIENT: &str =
    "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";

/// Runs the shell command `build` on a copy of `source`, and returns the output of a failing run with a late pause.
fn failure(build: &str, source: &str, command: &str) -> Option<String> {
    let server = Replicas::with_client(1, command, "workload = 'register'\nrecovery_timeout_s = 2", CLIENT)?;
    std::fs::copy(format!("{SOURCES}/{source}"), server.0.path().join(source)).expect("a file");
    if let Some(program) = build.split_whitespace().next() {
        has_program(program).then_some(())?;
        let built = Command::new("sh").args(["-c", build]).current_dir(server.0.path()).status();
        assert!(built.expect("a shell").success());
    }
    let (code, text) = server.run("at 1s: pause n1 for 900ms", "--check-determinism");
    assert_eq!(code, 1, "{text}");
    Some(text)
}

fn assert_hang(text: Option<String>, waiters: &str, holder: &str) {
    let Some(text) = text else { return };
    assert_in_order(
        &text,
        &["o write succeeded after ", "before the first fault", "is the last write that succeeds", waiters],
    );
    assert!(text.contains(holder) && !text.contains("paused"), "{text}");
}

fn assert_crash(text: Option<String>, trace: &str) {
    let Some(text) = text else { return };
    assert_in_order(&text, &["it wrote last: ", trace]);
}

#[test]
fn an_exit_after_a_crash_shows_the_outages_of_other_servers() {
    let Some(servers) = Replicas::with_client(2, "sh once.sh", "", CLIENT) else { return };
    let script = format!("mkdir started && exec {SAMPLES}/behaviors.py correct\nsleep 0.2\nexit 1");
    std::fs::write(servers.0.path().join("once.sh"), script).expect("a file");
    let (_, text) = servers.run("at 1s: crash n1 for 5ms\nat 1100ms: crash n2 for 800ms", "--ops 1");
    assert_in_order(&text, &["n1 crashes", "n2 crashes", "n1 exits"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_hang_shows_a_fault_that_hit_before_the_server_had_time_to_recover() {
    for (recovery_s, first_fault, is_shown) in [
        (20, "crash n1 for 100ms", true),
        (2, "crash n1 for 100ms", false),
        (2, "delay 6s on requests for 6s", true),
    ] {
        let keys = format!("workload = 'register'\nrecovery_timeout_s = {recovery_s}");
        let Some(server) = Replicas::with_client(1, "sh once.sh", &keys, CLIENT) else { return };
        let script = format!("mkdir started && exec {SAMPLES}/behaviors.py correct\nsleep 1000");
        std::fs::write(server.0.path().join("once.sh"), script).expect("a file");
        let plan = format!("at 1s: {first_fault}\nat 6s: crash n1 for 77ms");
        std::fs::write(server.0.path().join("faults"), plan).expect("a file");
        let (_, text) = server.squall("run --plan faults --clients 4 --duration 8s --shrink 0s");
        assert!(text.contains("is the last write that succeeds"), "{text}");
        assert_eq!(text.contains("is down for 77 ms"), is_shown, "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn python_shows_its_stacks() {
    let run = |mode| failure("", "server.py", &format!("python3 -S server.py {mode}"));
    assert_crash(run("crash"), "ValueError: lost entry, in compact (server.py:13) < store (server.py:21)");
    assert_hang(
        run("hang"),
        "threads are waiting for a lock in store (server.py:18)",
        "a thread is waiting for a lock in compact (server.py:14) < store (server.py:21)",
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn stripped_go_shows_its_stacks() {
    let run = |mode| failure("go build -ldflags=-s server.go", "server.go", &format!("./server {mode}"));
    assert_crash(
        run("crash"),
        "panic: lost entry, in main.compact (server.go:19) < main.store (server.go:27)",
    );
    assert_hang(
        run("hang"),
        "goroutines are waiting for a lock in main.store (server.go:25)",
        "a goroutine is waiting for a lock in main.compact (server.go:21)",
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn java_shows_its_stacks() {
    let run = |mode| {
        failure(
            "javac Server.java && jar cfe server.jar Server Server.class",
            "Server.java",
            &format!("java -Xint -jar server.jar {mode}"),
        )
    };
    assert_crash(
        run("crash"),
        "IllegalStateException: lost entry, in Server.compact (Server.java:13) < Server.store",
    );
    assert_hang(
        run("hang"),
        "threads are waiting for a lock in Server.store (Server.java:18)",
        "a thread is waiting in Server.compact (Server.java:14)",
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn rust_shows_its_stacks() {
    let compiler = "rustc --edition=2021 -Cpanic=abort -Cforce-unwind-tables server.rs";
    let run = |mode| failure(compiler, "server.rs", &format!("env RUST_BACKTRACE=1 ./server {mode}"));
    assert_crash(run("crash"), "server.rs:12:5: lost entry, in server::compact < server::store");
    assert_hang(
        run("hang"),
        "threads are waiting for a lock in server::store",
        "a thread is waiting for a lock in server::compact < server::store",
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn node_shows_the_stack_of_a_crash() {
    assert_crash(
        failure("node --check server.js", "server.js", "node server.js"),
        "Error: lost entry, in compact (server.js:6:23) < store",
    );
}
