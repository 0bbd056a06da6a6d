//! Blinds each check in turn, and shows that the summary of a soak says so.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::Value;
use squall_engine::facts::{Check, SuspicionKind};

use super::ledger::{DELAY, ledger, soak_with};
use crate::common::command::examples;
use crate::common::replicas::{Replicas, SAMPLES};

/// A cluster and a soak in which one check cannot be performed.
#[derive(Default)]
struct Blinding {
    /// The flaw of three ledgers and further keys, or else a whole cluster file.
    flaw: &'static str,
    keys: &'static str,
    cluster: Option<String>,
    files: &'static [(&'static str, &'static str)],
    flags: &'static str,
    reason: &'static str,
    /// True if the seed's verdict is unknown. The summary then says only that, and lists no check.
    is_inconclusive: bool,
}

const SHORT: &str = "--nemesis none --duration 300ms --clients 3";
const PLANNED: &str = "--plan faults --duration 1s --clients 3";
const UNTIL_KNOWN_EXIT: &str = "--plan faults --duration 1s --clients 3 --known known.txt";
const KNOWN_EXIT: &[(&str, &str)] = &[("faults", DELAY), ("known.txt", "servers exit")];
const REGISTER_CLIENT: &str = "[client]
kind = 'http'
read = { get = '/{key}', missing = 404 }
write = { put = '/{key}', json = '{value}' }";
const CLIENT_OF_SHOP: &str = "from squall_client import *
class Shop(HttpClient):
    @operation(order=unique())
    def buy(self, order):
        self.post(f'/order/{order}')
    @invariant(weight=3)
    def reachable(self):
        if __import__('time').time() < 1701000002.2:
            raise ConnectionError
Shop('api').serve()";

/// Returns an array with one value of each variant of `Check`. It does not compile if a variant is missing.
macro_rules! every_check {
    ($($variant:ident $(($subject:expr))?,)*) => {{
        let _is_complete = |check: Check| match check {
            $(Check::$variant { .. } => (),)*
        };
        [$(Check::$variant $(($subject))?),*]
    }};
}

/// Returns the row of a check, or `None` if another file has it. The match has no wildcard, so a new check needs one.
#[expect(clippy::too_many_lines, reason = "it is a table")]
fn blinding(check: &Check) -> Option<Blinding> {
    let usual = Blinding { flaw: "correct", flags: SHORT, ..Blinding::default() };
    let idle_service = "workload = 'health'\nroles.idle.command = 'sleep 1000'".to_owned();
    let row = match check {
        Check::History(_) => Blinding {
            flaw: "usurper",
            keys: r"log_rules.one = { pattern = 'term (?<term>\d+)', key = 'term', determines = 'server' }",
            reason: "the history is empty",
            ..usual
        },
        Check::Monitor => Blinding {
            keys: "ready = 'false'\nready_timeout_s = 1",
            reason: "the run is inconclusive",
            is_inconclusive: true,
            ..usual
        },
        Check::Faults => Blinding {
            files: &[("faults", "on log /never written/: pause n1 for 1ms")],
            flags: PLANNED,
            reason: "no fault had an effect",
            ..usual
        },
        Check::Recovery | Check::Health => Blinding {
            flaw: "raises",
            keys: "ready = 'true'",
            files: KNOWN_EXIT,
            flags: UNTIL_KNOWN_EXIT,
            reason: "the run ended early",
            ..usual
        },
        Check::Availability => Blinding {
            flaw: "needs-all-always",
            keys: "recovery_timeout_s = 1",
            flags: "--nemesis crash --clients 3",
            reason: "did not show that a server may be down",
            ..usual
        },
        Check::EveryServer => {
            Blinding { flags: "--nemesis crash --clients 3", reason: "answered no read", ..usual }
        }
        Check::Replicas => Blinding {
            keys: "replicas.client = { kind = 'http', read = { get = '/local/x{key}', missing = 404 } }",
            reason: "no local read returns what the clients read",
            ..usual
        },
        Check::HealthCheck(_) => {
            Blinding { cluster: Some(idle_service), reason: "the service has none", ..usual }
        }
        // Only containers publish ports, so tests/containers/health.rs has this row.
        Check::Page(_) => return None,
        // This row needs a test suite, so it is in existing_tests.rs.
        Check::Test(_) => return None,
        // This row needs a Rust test, so it is in tests/rust/systems.rs.
        Check::Fault(_) => return None,
        // Only containers have volumes, so tests/containers/volumes.rs has this row.
        Check::Durability(_) => return None,
        Check::LogRule(_) => Blinding {
            keys: r"log_rules.votes = { pattern = 'voted in (?<term>\d+)', never_decreases = 'term' }",
            reason: "no line matched its pattern",
            ..usual
        },
        Check::Function(_) => Blinding {
            cluster: Some(format!(
                "port = 80\nworkload = 'application'\nquiet_period_s = 1
                roles.api = {{ command = '{SAMPLES}/shop.py api none', clients = true }}
                client = {{ kind = 'command', command = 'python3 -S client.py' }}"
            )),
            files: &[("client.py", CLIENT_OF_SHOP), ("faults", "at 10ms: pause api for 10ms")],
            flags: "--plan faults --duration 1s",
            reason: "it never completed during the faults",
            ..usual
        },
        Check::Command(_) => Blinding {
            cluster: Some(format!(
                "nodes = 1\nport = 80\ncommand = '{SAMPLES}/ledger.py n1 correct n1'\ntests = 'tests'"
            )),
            files: &[
                ("tests/parallel_driver_idle", "#!/bin/sh\nsleep 1"),
                ("tests/finally_check", "#!/bin/sh\ntrue"),
                ("faults", "at 200ms: crash n1 for 10ms"),
            ],
            flags: "--plan faults --duration 3s",
            reason: "a command before it was killed",
            ..usual
        },
        Check::Suspicion(_) => Blinding {
            keys: "fail_on = ['storm']",
            files: &[("faults", DELAY)],
            flags: PLANNED,
            reason: "no limit on messages",
            ..usual
        },
        Check::Determinism => Blinding {
            cluster: Some(format!(
                "nodes = 1\ncommand = '{} {{name}} {{client}} {{n1.client}}'\n{REGISTER_CLIENT}",
                examples().join("register_server").display()
            )),
            // In real time, a short run can end before a busy machine has probed the server.
            flags: "--nemesis none --duration 3s --real-time --check-determinism",
            reason: "the run is not reproducible",
            ..usual
        },
    };
    Some(row)
}

fn cluster_for(row: &Blinding) -> Option<Replicas> {
    let servers = ledger(3, row.flaw, row.keys)?;
    let whole = row.cluster.iter().map(|text| ("cluster.toml", text.as_str()));
    for (name, text) in whole.chain(row.files.iter().copied()) {
        let path = servers.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
    }
    Some(servers)
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_summary_names_each_check_that_saw_nothing() {
    let checks = every_check![
        History("linearizable".into()),
        Monitor,
        Faults,
        Fault(String::new()),
        Recovery,
        Availability,
        EveryServer,
        Replicas,
        Health,
        HealthCheck("idle".into()),
        Page(String::new()),
        LogRule("votes".into()),
        Function("the invariant reachable".into()),
        Test(String::new()),
        Command("finally_check".into()),
        Suspicion(SuspicionKind::Storm),
        Durability(String::new()),
        Determinism,
    ];
    let mut silent = Vec::new();
    for check in checks {
        let Some(row) = blinding(&check) else { continue };
        let Some(servers) = cluster_for(&row) else { return };
        let (_, text, results) = soak_with(&servers, &format!("{} --seeds 0..1", row.flags));
        let file = |name| fs::read_to_string(results.join(name)).unwrap_or_default();
        let summary: Value = serde_json::from_str(&file("summary.json")).unwrap_or_default();
        let is_total =
            |total: &&Value| serde_json::from_value::<Check>((*total).clone()).is_ok_and(|own| own == check);
        let total = summary["checks"].as_array().and_then(|totals| totals.iter().find(is_total));
        let is_in_json =
            total.is_some_and(|total| total["held"] == 0 && total["reason"].to_string().contains(row.reason));
        let is_unmet = summary["unmet"]
            .as_array()
            .is_some_and(|all| all.iter().any(|entry| entry["name"] == format!("tests {check}")));
        let element = if is_unmet { "error" } else { "skipped" };
        let is_in_junit = file("junit.xml").contains(&format!("name=\"tests {check}\"><{element}"));
        let is_printed = if row.is_inconclusive {
            summary["verdict"] == "unknown" && text.contains("1 unknown")
        } else {
            text.contains(&if is_unmet { format!("no seed tested {check}") } else { format!("{check} (") })
                && text.contains(row.reason)
        };
        if !(is_in_json && is_in_junit && is_printed) {
            silent.push(format!("{check}: {total:?}\n{text}"));
        }
    }
    assert!(silent.is_empty(), "{}", silent.join("\n"));
}
