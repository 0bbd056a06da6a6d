//! The `read-error` fault reaches `std::fs`: a node may stop at the error, but must not recover without its data.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::Write;
use std::rc::Rc;
use std::time::Duration;

use squall::checker::Verdict;
use squall::prelude::*;
use squall_engine::nemesis::{self, FaultSelection, TopologySpec};
use squall_engine::trial::RunSettings;

use super::Served;

/// A server that appends a byte every 10 ms, and counts the bytes of its log when it starts.
struct Counter {
    /// The planted bug: a log that cannot be read counts as empty.
    ignores_errors: bool,
    acknowledged: Cell<usize>,
    has_gone_back: Cell<bool>,
}

impl System for Counter {
    type Client = ();

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Served {
        let mut file = fs::OpenOptions::new().create(true).append(true).open("log")?;
        File::open(".")?.sync_all()?;
        let log = if self.ignores_errors { fs::read("log").unwrap_or_default() } else { fs::read("log")? };
        self.has_gone_back.set(log.len() < self.acknowledged.get());
        for count in log.len() + 1.. {
            file.write_all(b"x").and_then(|()| file.sync_data())?;
            self.acknowledged.set(count);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }

    fn probe(&self) -> Result<(), Violation> {
        if self.has_gone_back.get() {
            Err(Violation::new("durability", "lost", "the counter went back"))
        } else {
            Ok(())
        }
    }
}

fn verdicts(ignores_errors: bool, faults: &str) -> Vec<Verdict> {
    let system =
        move || Counter { ignores_errors, acknowledged: Cell::new(0), has_gone_back: Cell::new(false) };
    let run = |seed| {
        let trial = trial(system, workloads::none()).nemesis(faults).duration(Duration::from_secs(2));
        trial.seeds(seed..seed + 1).run().verdict
    };
    (0..8).map(run).collect()
}

#[test]
fn only_the_named_fault_finds_a_recovery_that_ignores_a_read_error() {
    assert!(verdicts(true, "read-error").contains(&Verdict::Invalid));
    for (ignores_errors, faults) in [(false, "read-error"), (true, "all"), (true, "disk")] {
        let verdicts = verdicts(ignores_errors, faults);
        assert!(verdicts.iter().all(|verdict| *verdict <= Verdict::Vacuous), "{faults}: {verdicts:?}");
        assert!(verdicts.contains(&Verdict::Valid), "{faults}: {verdicts:?}");
    }
}

#[test]
fn a_read_error_is_planned_only_by_name_and_for_systems_with_files() {
    let text = "at 1s: read-error leader after 3 reads for 200ms\n";
    let plan = nemesis::read_plan(text).expect("a plan");
    assert_eq!(format!("{}\n", plan.faults[0]), text);
    let fault = &plan.faults[0].fault;
    assert_eq!(fault.name(), "read-error");
    let json = serde_json::to_string(&plan.faults[0]).expect("plain data");
    assert!(json.contains(r#"{"read-error":{"target":"leader","after":3}}"#), "{json}");
    assert_eq!(serde_json::from_str(&json).ok().as_ref(), plan.faults.first());

    let built_in = RunSettings::default().topology();
    let refusal = plan.check(&built_in).expect_err("it has no files").to_string();
    assert!(refusal.contains("only servers and Rust systems"), "{refusal}");
    let hosted = TopologySpec { system: &squall_engine::systems::HOSTED, ..built_in };
    assert_eq!(plan.check(&hosted), Ok(()));
    assert!(FaultSelection::ALL.kinds(&hosted).iter().all(|kind| kind.name != "read-error"));
}
