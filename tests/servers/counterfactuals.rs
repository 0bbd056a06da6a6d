//! Runs each kind of counterfactual on a live server, and asserts the fields of the result.
//!
//! The sentences that follow from those fields are tested on the stored failures in `tests/explanations/stored`.

use std::fs;

use squall_engine::facts::Spared;
use squall_engine::trial::{Comparison, Counterfactual, RunResult, RunSpec};
use squall_pipeline::explanation::counterfactual_plan;
use squall_pipeline::replay::{read_files, read_recording};

use crate::common::page;
use crate::common::replicas::{CAUSES_ONLY, Replicas};

const COMPACT: &str = "at 500ms: maintain n1 with compact for 1ms";
const POWER_LOSS: &str = "at 700ms: crash n1 losing unsynced for 50ms";

/// A failed run whose suspects have been tested.
struct Diagnosed {
    plan: RunSpec,
    result: RunResult,
    cause: String,
}

/// Runs a written plan until a seed fails. Whether one does depends on its timing, and on what a power loss keeps.
fn diagnose(server: &Replicas, plan: &str, options: &str) -> Diagnosed {
    let fails = |seed: &u64| server.run(plan, &format!("--seed {seed} {options}")).0 == 1;
    (0..20).find(fails).expect("a failing seed");
    let directory = server.0.path().join("results/latest").canonicalize().expect("a stored run");
    let (_, plan, record) = read_files(&directory).expect("its files");
    let record = record.expect("run.json");
    let result = read_recording(&directory, &plan, &record).expect("its recording").result;
    Diagnosed { plan, result, cause: record.story.expect("an explanation").name }
}

/// Returns the confirmed counterfactual, after asserting that a control group failed and that its stored plan passes.
#[track_caller]
fn confirmed<'a>(server: &Replicas, failure: &'a Diagnosed) -> &'a Counterfactual {
    let comparison = failure.result.comparison;
    assert!(matches!(comparison, Some(Comparison { runs: 5..=7, failing: 5 })), "{comparison:?}");
    let proof = server.file("proof.json");
    assert_eq!(run_plan(server, &proof), 0, "{proof}");
    failure.result.proof.as_ref().expect("a proof")
}

/// Runs the text of a `plan.json` without replacing the latest result, and returns the exit code.
fn run_plan(server: &Replicas, plan: &str) -> i32 {
    fs::write(server.0.path().join("changed.json"), plan).expect("a file");
    server.squall("run --plan changed.json --shrink 0s --results changed").0
}

#[test]
#[ignore = "slow: .ci/run"]
fn sparing_a_file_confirms_a_missing_fsync() {
    let Some(server) = Replicas::compacting("no-sync", "") else { return };
    // The stalls and the server's other file are innocent suspects.
    let failure = diagnose(&server, &format!("at 0s: slow n1 by 5000us for 1s\n{POWER_LOSS}"), CAUSES_ONLY);
    assert_eq!(confirmed(&server, &failure).spared(u64::MAX), Some(&Spared::File("log".into())));
    assert_eq!(failure.cause, "acknowledged-without-sync");
}

#[test]
#[ignore = "slow: .ci/run"]
fn sparing_a_directory_confirms_an_unsynced_rename() {
    let Some(server) = Replicas::compacting("no-directory-sync", "disk = 'strict'") else { return };
    let plan = format!("{COMPACT}\nat 1200ms: crash n1 losing unsynced for 50ms");
    let failure = diagnose(&server, &plan, CAUSES_ONLY);
    assert_eq!(confirmed(&server, &failure).spared(u64::MAX), Some(&Spared::Directory(String::new())));
    assert_eq!(failure.cause, "directory-not-synced");
}

#[test]
#[ignore = "slow: .ci/run"]
fn sparing_everything_clears_a_power_loss_that_is_not_the_cause() {
    let Some(server) = Replicas::compacting("no-sync", "") else { return };
    let failure = diagnose(&server, &format!("{POWER_LOSS}\nat 751ms: wipe n1 for 50ms"), CAUSES_ONLY);
    assert_eq!((failure.result.proof, failure.result.fails_without_loss), (None, true));
    assert_eq!(failure.cause, "lost-write");
}

#[test]
#[ignore = "slow: .ci/run"]
fn omitting_a_stall_confirms_a_checkpoint_during_it() {
    let Some(server) = Replicas::new(1, "checkpoints", "") else { return };
    let crashes = (1..8).map(|nth| format!("on sync-after-stall from {}ms: crash it for 50ms\n", nth * 200));
    let plan = format!("at 0s: slow n1 by 200000us for 2s\n{}", crashes.collect::<String>());
    let failure = diagnose(&server, &plan, CAUSES_ONLY);
    let proof = confirmed(&server, &failure);
    assert!(matches!(proof, Counterfactual::Stall { server: 0, .. }), "{proof:?}");
    assert_eq!(failure.cause, "crash-after-stall");
    // The run without the stall must keep the crash that the stall triggered.
    let triggers = |file| server.file(file).matches("sync-after-stall").count();
    assert_eq!(triggers("proof.json") + 1, triggers("plan.json"));
    let marks = page::embedded(&server.file("report.html")).to_string();
    assert!(marks.contains("\"kind\":\"stall\"") && marks.contains("\"kind\":\"sync\""));
}

#[test]
#[ignore = "slow: .ci/run"]
fn omitting_a_disk_fault_confirms_that_it_caused_an_exit() {
    let Some(server) = Replicas::compacting("panics", "") else { return };
    let plan = format!("{COMPACT}\non before-rare-call from 500ms: disk-full it for 100ms");
    let failure = diagnose(&server, &plan, CAUSES_ONLY);
    assert_eq!(confirmed(&server, &failure), &Counterfactual::Fault { id: failure.plan.faults[1].id });
    assert_eq!(failure.cause, "exit");
}

#[test]
#[ignore = "slow: .ci/run"]
fn delaying_a_crash_confirms_its_crash_point() {
    let Some(server) = Replicas::compacting("removes-first", "") else { return };
    let plan = format!("{COMPACT}\non after-call /remove log$/ from 500ms: crash it for 50ms");
    let failure = diagnose(&server, &plan, CAUSES_ONLY);
    let (proof, crash) = (confirmed(&server, &failure), failure.plan.faults[1].id);
    assert!(matches!(proof, Counterfactual::Moment { id, .. } if *id == crash), "{proof:?}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_run_that_branches_off_fails_only_if_the_damage_was_done() {
    let Some(server) = Replicas::compacting("no-sync", "") else { return };
    let failure = diagnose(&server, POWER_LOSS, "--ops 24");
    let crash_ms = failure.result.faults[0].start_us / 1_000;
    let exit_codes = [crash_ms - 10, crash_ms + 10].map(|from_ms| {
        let plan = counterfactual_plan(&failure.plan, &Counterfactual::Future { from_ms, key: 7 });
        run_plan(&server, &serde_json::to_string(&plan).expect("plain data"))
    });
    assert_eq!(exit_codes, [0, 1]);
}
