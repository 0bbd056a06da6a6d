//! Verdicts at the edges of a run: late panics, unread nodes, the last restart, reused clients, limits and loops.

use std::collections::BTreeSet;

use super::*;
use crate::common::command::{run_test, stderr};
use crate::common::needs::can_simulate_servers;

#[test]
fn a_disk_error_explains_only_a_stop_that_follows_it_directly() {
    let verdict = |delay| {
        let serve = async move |_| {
            let error = loop {
                match std::fs::write("file", [0; 9_000]) {
                    Ok(()) => tokio::time::sleep(MOMENT).await,
                    Err(error) => break error,
                }
            };
            tokio::time::sleep(delay).await;
            panic!("{error}")
        };
        let test = trial(move || Nodes::new().node("db", serve), workloads::none());
        test.duration(4 * SECOND).plan_text("at 1s: disk-full db for 200ms").run().verdict
    };
    assert_eq!([MOMENT, 2 * SECOND].map(verdict), [Verdict::Valid, Verdict::Invalid]);
}

#[test]
fn one_client_reads_every_node() {
    let scripted =
        store().scenario(async |sim| Ok(sim.client("db").call(KvOp::append("x", 1)).await.map(drop)?));
    for test in [scripted, store().nemesis("none").duration(SECOND)] {
        let history = test.clients(1).run().history_jsonl();
        let nodes: BTreeSet<_> = history
            .lines()
            .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()["node"].to_string())
            .collect();
        assert_eq!(nodes.len(), 2, "{history}");
    }
}

#[test]
fn a_node_that_restarts_at_the_end_runs() {
    let serve = async |context: NodeContext| {
        tokio::time::sleep(MOMENT).await;
        assert!(context.boot == 0, "cannot recover");
        std::future::pending().await
    };
    let test = trial(move || Nodes::new().node("db", serve), workloads::none()).seed(0);
    assert_fails(
        test.clone().duration(SECOND).plan_text("at 0s: crash db for 1s"),
        &["invalid", "cannot recover"],
    );
    assert_fails(
        test.scenario(async |sim| {
            sim.crash("db").await;
            Ok(())
        }),
        &["invalid", "cannot recover"],
    );
}

#[test]
fn the_fault_of_a_client_reaches_neither_a_new_client_nor_the_sockets_of_the_scenario() {
    store()
        .scenario(async |sim| {
            sim.partition(&sim.client("db"), "db").await;
            sim.client("db").call(KvOp::append("x", 1)).await?;
            tokio::time::timeout(MOMENT, tokio::net::TcpStream::connect("db:7000")).await??;
            Ok(())
        })
        .seed(0)
        .assert_valid();
}

#[test]
fn a_trial_of_any_size_has_a_replay_command() {
    let nodes =
        || (0..20).fold(Nodes::new(), |all, index| all.node(&format!("host{index}"), async |_| Ok(())));
    let test = trial(nodes, workloads::none())
        .duration(3_600 * SECOND)
        .scenario(async |_| Err("wrong".into()))
        .seed(3);
    assert_fails(test.clone(), &["invalid", "report.html", "SQUALL_REPLAY="]);
    assert_fails(test.timeout(3_600 * SECOND), &["invalid", "report.html", "SQUALL_SEED=3 ", "timeout_ms"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_replay_command_of_an_ignored_test_runs_it() {
    assert_fails(store().scenario(async |_| Err("wrong".into())).seed(0), &["-- --exact --include-ignored"]);
}

#[test]
fn a_nemesis_before_a_scenario_gets_a_warning() {
    if std::env::var_os("IS_CHILD").is_some() {
        return drop(store().nemesis("crash").scenario(async |_| Ok(())));
    }
    let output =
        run_test("rust::scenarios::edges::a_nemesis_before_a_scenario_gets_a_warning", "IS_CHILD", "1");
    assert_in_order(&stderr(&output), &["warning: .nemesis(…) has no effect"]);
}

#[test]
fn a_scenario_that_only_yields_is_unknown() {
    let test = trial(squall::paxos(3), workloads::register(1)).seed(0);
    assert_fails(
        test.scenario(async |_| {
            loop {
                tokio::task::yield_now().await;
            }
        }),
        &["unknown", "without letting simulated time advance"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_scenario_that_blocks_is_unknown_without_confinement() {
    // The scenarios are released when the test ends, so that their runs do too.
    let gate = std::sync::Arc::new(std::sync::RwLock::new(()));
    let (shared, _closed) = (std::sync::Arc::clone(&gate), gate.write());
    let block = async move |_: Scenario<KvSpec>| {
        drop(shared.read());
        Ok(())
    };
    let processes = store().scenario(block.clone()).seed(0).stall_limit(SECOND).as_processes();
    let parts = ["unknown", "the scenario has blocked simulated time"];
    assert_fails(
        trial(squall::paxos(3), workloads::register(1)).scenario(block).seed(0).stall_limit(SECOND),
        &parts,
    );
    if can_simulate_servers() {
        assert_fails(processes, &parts);
    }
}

#[test]
fn a_peer_that_fails_when_a_node_rejoins_at_the_end_is_invalid() {
    let rejoin = async |context: NodeContext| {
        if context.boot > 0 {
            tokio::net::UdpSocket::bind("0.0.0.0:0").await?.send_to(b"!", "peer:7").await?;
        }
        std::future::pending().await
    };
    let fail = async |_| {
        tokio::net::UdpSocket::bind("0.0.0.0:7").await?.recv(&mut [0]).await?;
        panic!("unknown member")
    };
    let test = trial(move || Nodes::new().node("db", rejoin).node("peer", fail), workloads::none());
    assert_fails(
        test.seed(0).duration(SECOND).plan_text("at 0s: crash db for 1s"),
        &["invalid", "unknown member"],
    );
}
