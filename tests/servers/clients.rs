//! Runs every server workload through a client program, HTTP and the Redis protocol.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use crate::common::command::{self, stderr};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::project::tidy::root;

const WORKLOADS: [&str; 7] = ["register", "append", "transactions", "bank", "set", "counter", "log"];
const RUN: &str = "run --nemesis none --duration 1s --clients 4 --shrink 0s";
const SERVER: &str = "command = 'python3 -S server.py {client-port}'";
const FORGETFUL: &str = "command = 'python3 -S server.py {client-port} forgetful'";
const HTTP: &str = r#"kind = "http"
append = { post = "/append/{key}", json = "{value}" }
read_list = { post = "/read_list/{key}", value = "/result", missing = { lacks = "/result" } }
transfer = { post = "/transfer/", json = "[{from}, {to}, {amount}]", refused = { has = "/result", is = false } }
read_balances = { post = "/read_balances/", value = "/result" }
txn = { post = "/txn/", json = "{value}", value = "/result" }
"#;

fn can_run() -> bool {
    can_simulate_servers() && has_program("python3")
}

/// Returns the `[client]` table for the Python client, patched by the Python code in `change`.
fn program(change: &str) -> String {
    format!("kind = 'command'\ncommand = '''python3 -S client.py {{client-port}} \"{change}\" '''")
}

/// A single-server cluster.
struct Cluster(TempDir);

impl Cluster {
    fn new(keys: &str, client: &str) -> Self {
        let directory = command::directory();
        for name in ["server.py", "client.py", "one_worker.py"] {
            fs::copy(root().join("tests/servers/clients").join(name), directory.path().join(name))
                .expect("a file");
        }
        fs::write(directory.path().join("cluster.toml"), format!("nodes = 1\n{keys}\n[client]\n{client}"))
            .expect("a file");
        Self(directory)
    }

    /// Runs a `squall` command, and asserts its exit code and that its output contains `expected`.
    #[track_caller]
    fn expect(&self, options: &str, code: i32, expected: &str) {
        let output = command::done(self.0.path(), &format!("{options} --programs cluster.toml"));
        let text = stderr(&output);
        assert!(output.status.code() == Some(code) && text.contains(expected), "{options}: {text}");
    }

    /// Asserts that each of these workloads exits with `code`.
    #[track_caller]
    fn expect_all(&self, workloads: &[&str], code: i32) {
        for workload in workloads {
            self.expect(&format!("{RUN} --workload {workload}"), code, &format!("valid: {workload}"));
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_program_runs_every_workload_and_each_finds_lost_writes() {
    if can_run() {
        Cluster::new(SERVER, &program("")).expect_all(&WORKLOADS, 0);
        Cluster::new(FORGETFUL, &program("")).expect_all(&WORKLOADS, 1);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn requests_of_http_run_other_workloads() {
    if can_run() {
        Cluster::new(SERVER, HTTP).expect_all(&["append", "bank", "transactions"], 0);
        Cluster::new(FORGETFUL, HTTP).expect_all(&["append", "bank", "transactions"], 1);
    }
}

#[test]
fn connections_of_http_are_kept_but_never_while_a_new_one_waits() {
    if can_run() {
        let cluster = Cluster::new("command = 'python3 one_worker.py {client-port}'", HTTP);
        cluster.expect(&format!("{RUN} --workload append"), 0, "valid: append");
        let file = |name| fs::read_to_string(cluster.0.path().join("results/latest").join(name)).unwrap();
        assert!(file("log.txt").contains("a third request on one connection"));
        assert!(!file("history.jsonl").contains("\"info\""), "no operation has waited in vain");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stored_run_repeats_with_a_longer_path() {
    if can_run() {
        // The server's startup delay depends on the length of its PATH.
        let server = r#"command = "sh -c 'sleep 0.$(printenv PATH | wc -c); exec python3 $0 $1' server.py {client-port}""#;
        let cluster = Cluster::new(server, HTTP);
        cluster.expect(&format!("{RUN} --workload append"), 0, "valid: append");
        let path = format!("/usr/lib/another/directory:{}", command::PATH.display());
        let mut replay = command::squall(cluster.0.path(), "replay results/latest --programs cluster.toml");
        let text = stderr(&replay.env("PATH", path).output().unwrap());
        assert!(text.contains("same run as stored"), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stored_run_keeps_its_workload_and_level() {
    if can_run() {
        let cluster = Cluster::new(&format!("{FORGETFUL}\nworkload = 'transactions:serializable'"), HTTP);
        cluster.expect(RUN, 1, "transactions are not serializable");
        let stored = Cluster::new(&format!("{FORGETFUL}\nworkload = 'bank'"), HTTP);
        let run = cluster.0.path().join("results/latest");
        stored.expect(&format!("replay {}", run.display()), 1, "transactions are not serializable");
        stored.expect(
            &format!("shrink {} --budget 3s", run.display()),
            1,
            "transactions are not serializable",
        );
    }
}

/// When stale reads are allowed, only the final reads can reveal lost writes.
#[test]
#[ignore = "slow: .ci/run"]
fn lost_writes_are_found_where_old_reads_are_allowed() {
    if can_run() {
        let change = "Store.poll = lambda *_: []; \
            Store.txn = lambda _, steps: ask('txn', '', steps) if any(step[0] == 'r' for step in steps) else steps";
        for workload in ["log", "transactions:read-committed"] {
            let run = format!("{RUN} --workload {workload}");
            Cluster::new(SERVER, &program(change)).expect(&run, 1, "lost an acknowledged write");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_repeated_transaction_appends_new_elements() {
    if can_run() {
        // Every third response is lost after its transaction has committed.
        let change = "import itertools; count = itertools.count(); \
            Store.txn = lambda _, steps: [ask('txn', '', steps), 1 / (next(count) % 3)][0]";
        Cluster::new(SERVER, &program(change)).expect_all(&["transactions"], 0);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_workload_that_cannot_run_is_an_error() {
    if can_run() {
        let cluster = Cluster::new(SERVER, HTTP);
        cluster.expect("run --workload set", 2, "add a request for add and read_set");
        cluster.expect("run --workload bnak", 2, "did you mean bank?");
        cluster.expect("run --workload transactions:serialisable", 2, "did you mean serializable?");
        Cluster::new(&format!("{SERVER}\nworkload = 'x'"), HTTP).expect(
            "run",
            2,
            "cluster.toml: workload: unknown",
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_server_is_not_blamed_for_its_client() {
    if !can_run() {
        return;
    }
    for (change, expected) in [
        ("del Store.append", "has no function append; add it"),
        (
            "Store.read_list = lambda *_: '1,2'",
            "answered read_list with \"1,2\"; it must be a list of integers",
        ),
        ("Store.append = lambda *_: misspelt", "NameError"),
        ("import no_such_library", "No module named"),
    ] {
        Cluster::new(SERVER, &program(change)).expect(&format!("{RUN} --workload append"), 3, expected);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_module_joins_the_path_of_the_user() {
    if can_run() {
        let keys = format!("{SERVER}\nenvironment = {{ PYTHONPATH = '/own' }}");
        let cluster = Cluster::new(&keys, &program("assert '/own' in sys.path"));
        cluster.expect(&format!("{RUN} --check-determinism"), 0, "valid: register");
        // The number of operations, unlike their time, does not depend on the speed of the machine.
        let real = "run --nemesis none --ops 80 --clients 4 --shrink 0s --real-time";
        cluster.expect(real, 0, "valid: register");
    }
}

#[test]
fn the_module_tells_failures_from_unknown_outcomes() {
    if has_program("python3") {
        let mut python = Command::new("python3");
        python.arg("-B").arg(root().join("tests/servers/clients/module.py"));
        let output =
            python.env("PYTHONPATH", root().join("harness/programs/src/servers")).output().expect("it runs");
        assert!(output.status.success(), "{}", stderr(&output));
    }
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn redis_runs_every_workload_and_loses_writes_without_its_log() {
    if can_simulate_servers() && has_program("redis-server") {
        for (log, code) in [("yes", 0), ("no", 1)] {
            let server = format!(
                "command = 'redis-server --port {{client-port}} --appendonly {log} --appendfsync always'"
            );
            let cluster = Cluster::new(&server, "kind = 'redis'");
            fs::write(cluster.0.path().join("faults"), "at 1s: crash n1 for 100ms\n").expect("a file");
            for workload in WORKLOADS {
                cluster.expect(
                    &format!("run --workload {workload} --plan faults --duration 2s --shrink 0s"),
                    code,
                    "valid: ",
                );
            }
        }
    }
}
