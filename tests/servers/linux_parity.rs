//! Tests Linux's guarantees between processes. Each case in `machines/linux_parity.py` must observe the same behavior
//! natively and in simulation.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use socket2::{Domain, Socket, Type};

use crate::common::command::{self, stderr, stdout};
use crate::common::needs::{can_simulate_servers, has_program};

const MACHINES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines");

/// Extracts the observations from a program's output and sorts them.
fn observations(output: &str) -> Vec<&str> {
    let mut all: Vec<_> = output.lines().filter_map(|line| Some(line.split_once("observed: ")?.1)).collect();
    all.sort_unstable();
    all
}

/// A native child process that is killed on drop.
struct Native(Child);

impl Drop for Native {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Finds a free port without listening on it. A process that another test is starting keeps a copy of the socket until
/// its exec, and a copy that listens would block the port.
fn free_port() -> u16 {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).expect("a port");
    socket.set_reuse_address(true).expect("a supported option");
    socket.local_addr().ok().and_then(|address| address.as_socket()).expect("an IP address").port()
}

/// Runs a case's observer and peer natively, and returns their output. A peer that reports readiness is killed and
/// restarted.
fn natively(guarantee: &str, directory: &Path) -> String {
    let port = free_port();
    let side = |role| {
        let mut python = Command::new("python3");
        python.args([
            "-S",
            &format!("{MACHINES}/linux_parity.py"),
            guarantee,
            role,
            "127.0.0.1",
            &port.to_string(),
        ]);
        python.current_dir(directory).stdout(Stdio::piped());
        python
    };
    let mut peer = Native(side("peer").spawn().expect("it starts"));
    let observer = side("observer").spawn().expect("it starts");
    let mut lines = BufReader::new(peer.0.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    let first = lines.next().unwrap_or_default();
    if first == "ready" {
        peer.0.kill().expect("its own child");
    }
    let observed = stdout(&observer.wait_with_output().expect("it ends"));
    drop(peer);
    let again = (first == "ready").then(|| stdout(&side("peer").output().expect("it runs")));
    [observed, first].into_iter().chain(lines).chain(again).collect::<Vec<_>>().join("\n")
}

/// Runs a case in simulation and returns the log. The observer is a server's sidecar, and the peer runs on `host`.
fn simulated(guarantee: &str, host: &str, faults: &str, directory: &Path) -> String {
    let side = |role| format!("python3 -S {MACHINES}/linux_parity.py {guarantee} {role} {host} 7000");
    let (observer, peer) = (side("observer"), side("peer"));
    let places = match host {
        "n1" => format!("sidecars = ['{observer}', '{peer}']"),
        _ => format!("sidecars = ['{observer}']\nmonitors = {{ nodes = 1, command = '{peer}' }}"),
    };
    let client =
        "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";
    let text = format!(
        "nodes = 1\nport = 80\ncommand = 'python3 -S {MACHINES}/behaviors.py correct'\n{places}\n[client]\n{client}"
    );
    fs::write(directory.join("cluster.toml"), text).expect("a file");
    fs::write(directory.join("faults"), faults).expect("a file");
    let faults = if faults.is_empty() { "--nemesis none" } else { "--plan faults" };
    let output = command::done(
        directory,
        &format!("run --programs cluster.toml {faults} --duration 1s --ops 3 --shrink 0s"),
    );
    assert!([Some(0), Some(4)].contains(&output.status.code()), "{}", stderr(&output));
    fs::read_to_string(directory.join("results/latest/log.txt")).expect("a run that passes keeps its log")
}

#[track_caller]
fn compare(guarantee: &str, host: &str, faults: &str, expected: &[&str]) {
    if !can_simulate_servers() || !has_program("python3") {
        return;
    }
    assert_eq!(observations(&natively(guarantee, command::directory().path())), expected, "natively");
    assert_eq!(
        observations(&simulated(guarantee, host, faults, command::directory().path())),
        expected,
        "simulated"
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_kernel_of_a_killed_server_ends_its_connections_and_keeps_its_port() {
    let expected = [
        "observer is refused",
        "observer reads b'half' and then b''",
        "observer reads where the peer had not: ECONNRESET",
        "peer binds with it: done",
        "peer binds without SO_REUSEADDR: EADDRINUSE",
    ];
    compare("kill", "n2", "at 200ms: crash n2 for 100ms", &expected);
}

#[test]
fn a_machine_without_power_is_silent() {
    if !can_simulate_servers() || !has_program("python3") {
        return;
    }
    let log =
        simulated("kill", "n2", "at 200ms: crash n2 losing unsynced for 790ms", command::directory().path());
    let is_early = |line: &&str| {
        line.split_whitespace().next().and_then(|ms| ms.parse().ok()).is_some_and(|ms: u64| ms < 990)
    };
    assert!(
        log.contains("stdout: ready") && !log.lines().filter(is_early).any(|line| line.contains("observed")),
        "{log}"
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_peer_that_does_not_read_blocks_its_sender() {
    compare(
        "window",
        "n2",
        "",
        &["observer meets a timeout between 64 KiB and 8 MiB: True", "peer does not read"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_long_write_arrives_in_parts() {
    let expected =
        ["observer gets all bytes: True", "observer gets less than 200,000 at once: True", "peer has sent"];
    compare("parts", "n2", "", &expected);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_programs_of_a_machine_share_processes_and_ipc() {
    let expected = [
        "observer finds the peer which runs as itself: True",
        "observer removes its shared memory: 0",
        "peer gets SIGTERM from another process: True",
        "peer sees its child end by signal 9",
    ];
    compare("machine", "n1", "", &expected);
}
