//! A soak exits with 0 only if it has tested what it set out to, and nothing looks wrong.

use std::fs;

use super::ledger::{ledger, soak_with};
use crate::common::command::{done, stderr};

#[test]
#[ignore = "slow: .ci/run"]
fn a_suspicion_makes_a_soak_unknown_until_it_is_known() {
    let Some(servers) = ledger(3, "raises", "restart = true") else { return };
    fs::write(servers.0.path().join("faults"), super::ledger::DELAY).unwrap();
    let flags = "--plan faults --duration 2s --clients 4 --seeds 0..1";
    let (code, text, results) = soak_with(&servers, flags);
    assert!(code == 3 && text.contains("list `servers uncaught-exception"), "{text}");
    assert!(fs::read_to_string(results.join("junit.xml")).unwrap().contains("</error>"));
    fs::write(servers.0.path().join("known"), "servers uncaught-exception").unwrap();
    let (code, text, _) = soak_with(&servers, &format!("{flags} --known known"));
    assert!(code == 0 && !text.contains("warning"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_cluster_that_spares_no_server_must_say_so() {
    for (keys, expected) in [("", 4), ("may_be_down = 0", 0)] {
        let Some(servers) = ledger(3, "needs-all-always", &format!("recovery_timeout_s = 1\n{keys}")) else {
            return;
        };
        let (code, text, _) = soak_with(&servers, "--nemesis crash --clients 3 --seeds 0..1");
        assert_eq!((code, text.contains("`may_be_down = 0`")), (expected, expected == 4), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_outage_that_the_workload_cannot_check_is_unmet() {
    let Some(servers) = ledger(2, "correct", "") else { return };
    for (count, expected) in [(1, 4), (0, 0)] {
        let cluster = format!(
            "workload = 'health'\nmay_be_down = {count}\nroles.idle = {{ command = 'sleep 1000', nodes = 2 }}"
        );
        fs::write(servers.0.path().join("cluster.toml"), cluster).unwrap();
        let (code, text, _) = soak_with(&servers, "--nemesis crash --duration 1s --seeds 0..1");
        assert_eq!(
            (code, text.contains("is not checked in this workload")),
            (expected, expected == 4),
            "{text}"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_trial_whose_maintenance_only_fails_is_vacuous() {
    use squall::programs::{ClusterFile, ServerSystem};
    let Some(server) = ledger(1, "correct", "maintenance.compact = 'false'") else { return };
    let cluster = ClusterFile::read(&server.0.path().join("cluster.toml")).unwrap();
    let trial = squall::trial(ServerSystem::new(cluster), squall::workloads::register(1))
        .plan_text("at 100ms: maintain n1 with compact for 1ms")
        .duration(std::time::Duration::from_secs(1))
        .results(server.0.path().join("results"))
        .seed(0);
    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| trial.assert_valid())).unwrap_err();
    let message = panic.downcast::<String>().unwrap();
    assert!(message.contains("vacuous: no maintenance command has succeeded"), "{message}");
}

#[test]
fn beside_a_project_the_built_in_cluster_must_be_selected() {
    let directory = crate::common::command::directory();
    fs::write(directory.path().join("compose.yaml"), "").unwrap();
    let output = done(directory.path(), "soak --seeds 0..1 --duration 1s");
    assert!(output.status.code() == Some(2) && stderr(&output).contains("`--mode paxos`"), "{output:?}");
    assert!(done(directory.path(), "soak --seeds 0..1 --duration 1s --mode paxos").status.success());
}
