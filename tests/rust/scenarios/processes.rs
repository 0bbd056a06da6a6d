//! `.as_processes()` changes neither a scenario, nor the setup, nor what nodes see of the test's surroundings.

use std::{env, fs};

use super::*;
use crate::common::needs::can_simulate_servers;

#[test]
#[ignore = "slow: .ci/run"]
fn a_scenario_and_its_setup_work_with_processes() {
    let test = || store().scenario(faults::overtake).repeated_seeds(1).seed(0);
    let [right, lossy, unprepared] =
        [test(), test().bug("no-sync").seeds(0..4), test().bug("no-table").start_timeout(SECOND)]
            .map(Trial::as_processes);
    if can_simulate_servers() {
        right.assert_valid();
        assert_fails(lossy, &["invalid: append is not", "table"]);
        assert_fails(unprepared, &["unknown", "the table is missing"]);
    }
}

/// An idle node with an invariant.
struct Probed;

impl System for Probed {
    type Client = ();

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: std::rc::Rc<Self>, _: NodeContext) -> Served {
        std::future::pending().await
    }

    fn probe(&self) -> Result<(), squall::checker::Violation> {
        Ok(())
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_probe_that_processes_cannot_run_is_unmet() {
    let test = || trial(|| Probed, workloads::none()).seed(0).nemesis("none").duration(SECOND);
    let processes = test().as_processes();
    test().assert_valid();
    if can_simulate_servers() {
        assert_fails(
            processes,
            &["vacuous: no seed tested the nodes' invariants", "assertions in the nodes"],
        );
    }
}

/// A node without sockets, which fails on purpose after it has checked its surroundings on two boots.
async fn inspect(context: NodeContext) -> Served {
    assert_eq!(env::current_dir()?.to_str(), Some(env!("CARGO_MANIFEST_DIR")));
    assert_eq!(env::var("CARGO_PKG_NAME")?, env!("CARGO_PKG_NAME"));
    assert!(fs::read_to_string("Cargo.toml")?.contains("[package]"));
    assert!(fs::read_dir("checker")?.flatten().any(|entry| entry.file_name() == "Cargo.toml"));
    let is_listed = |name| fs::read_dir(".").unwrap().flatten().any(|entry| entry.file_name() == name);
    assert_eq!((is_listed("README.md"), is_listed("state-of-a-node")), (false, context.boot > 0));
    assert!(context.boot == 0, "on purpose");
    fs::File::create("state-of-a-node")?.sync_all()?;
    Ok(fs::File::open(".")?.sync_all()?)
}

#[tokio::test]
async fn nodes_have_the_directory_and_environment_of_the_test_and_their_failure_replays() {
    let test = || {
        let test = trial(|| Nodes::new().node("n1", inspect), workloads::none()).seed(0).strict_disks();
        test.plan_text("at 100ms: crash n1 losing unsynced for 10ms")
            .duration(SECOND)
            .shrink_limit(Duration::ZERO)
    };
    let (processes, replay) = (test().as_processes(), test().as_processes());
    assert_fails(test(), &["invalid", "on purpose"]);
    if can_simulate_servers() {
        let results = directory();
        let message = panic_of(|| processes.results(results.path()).assert_valid());
        assert_in_order(&message, &["invalid", "on purpose", "real files: Cargo.toml"]);
        assert_fails(replay.plan_file(results.path().join("latest")), &["invalid", "on purpose"]);
        assert!(!fs::exists("state-of-a-node").unwrap());
    }
}
