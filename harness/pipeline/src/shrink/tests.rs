//! Tests that shrinking a planted bug's failure produces a small, 1-minimal plan that fails in the same way.

use super::*;
use crate::experiment::tests::experiment;
use crate::shrink::plan_size;
use squall_engine::nemesis::read_plan;

fn failing(bug: &str, workload: &str, cause: Option<&str>) -> RunSpec {
    let flags = format!("--workload {workload} --bug {bug} --duration 3s --simulator event-loop");
    let experiment = experiment(&flags);
    let fails = |plan: &RunSpec| {
        let found = Cause::from_result(&experiment.execute(plan));
        found.is_some_and(|found| cause.is_none_or(|check| check == found.check))
    };
    (0..100).map(|seed| experiment.spec(seed)).find(fails).expect("a bug that is soon found")
}

fn experiment_of(plan: &RunSpec) -> Result<Experiment, crate::experiment::ExperimentError> {
    crate::experiment::TestedSystem::built_in().experiment_of(plan)
}

fn limits(jobs: usize, runs_max: u64) -> ShrinkOptions<'static> {
    ShrinkOptions { jobs, runs_max, should_stop: &|| false, on_progress: &|_, _| () }
}

fn shrink_it(plan: &RunSpec, limits: &ShrinkOptions<'_>) -> Option<ShrunkPlan> {
    shrink_plan(&experiment_of(plan).expect("it can be run"), plan, limits)
}

#[test]
fn a_shrunk_plan_fails_in_the_same_way_and_nothing_more_can_be_removed() {
    let plan = failing("no-deduplication", "append", Some("exactly-once"));
    let shrunk = shrink_it(&plan, &limits(2, RUNS_MAX)).expect("it fails");
    let (before, after) = (plan_size(&plan), plan_size(&shrunk.plan));
    assert!(shrunk.is_minimal && shrunk.cause.is_in(&shrunk.outcome));
    assert_eq!(shrunk.cause.check, "exactly-once");
    assert!(before.operations > 100 && after.operations <= 6 && after.faults <= 3, "{before:?}, {after:?}");
    assert!(after.clients < before.clients && after.nodes < before.nodes, "{before:?}, {after:?}");
    assert_eq!(shrunk.simulator, Simulator::EventLoop);
    let experiment = experiment_of(&shrunk.plan).expect("it can be run");
    for at in 0..shrunk.plan.faults.len() {
        let less = edits::without_faults(&shrunk.plan, at..at + 1);
        assert!(!shrunk.cause.is_in(&experiment.execute(&less)), "fault {at} is not needed");
    }
    for at in 0..edits::steps(&shrunk.plan).len() {
        let timetable = Timetable::new(&shrunk.plan, &shrunk.outcome);
        for less in edits::without_steps(&shrunk.plan, &timetable, at..at + 1) {
            assert!(!shrunk.cause.is_in(&experiment.execute(&less)), "step {at} is not needed");
        }
    }
}

#[test]
fn the_result_does_not_depend_on_threads_and_cannot_be_shrunk_again() {
    let plan = failing("reply-by-slot", "kv", None);
    let shrunk = shrink_it(&plan, &limits(1, RUNS_MAX)).expect("it fails");
    let again = shrink_it(&plan, &limits(3, RUNS_MAX)).expect("it fails");
    assert_eq!((&shrunk.plan, shrunk.runs), (&again.plan, again.runs));
    let twice = shrink_it(&shrunk.plan, &limits(2, RUNS_MAX)).expect("it fails");
    assert_eq!(shrunk.plan, twice.plan);
}

#[test]
fn a_shrinking_that_reaches_its_limit_gives_a_smaller_plan_that_is_not_minimal() {
    let plan = failing("no-deduplication", "append", None);
    let shrunk = shrink_it(&plan, &limits(2, 20)).expect("it fails");
    assert!(!shrunk.is_minimal && shrunk.runs <= 20);
    assert!(plan_size(&shrunk.plan).operations < plan_size(&plan).operations);
}

#[test]
fn a_plan_that_does_not_fail_is_not_shrunk() {
    let plan = experiment("--nodes 3 --duration 300ms").spec(1);
    assert!(shrink_it(&plan, &limits(1, RUNS_MAX)).is_none());
}

#[test]
fn removing_a_step_leaves_the_others_at_their_times() {
    let experiment = experiment("--nodes 3 --duration 600ms --nemesis none");
    let plan = experiment.spec(1);
    let table = Timetable::new(&plan, &experiment.execute(&plan));
    let less = edits::without_steps(&plan, &table, 0..1).remove(0);
    let after = Timetable::new(&less, &experiment.execute(&less));
    assert_eq!(edits::steps(&plan)[0], (0, 0));
    assert_eq!(table.operations[0][1].invoked_ms, after.operations[0][0].invoked_ms);
}

#[test]
fn faults_of_removed_servers_and_clients_stay_possible() {
    let cuts = [
        r#"{"split":{"left":[{"server":0},{"server":3}],"right":[{"server":1},{"server":4}],"clients":"follow"}}"#,
        r#"{"isolate":{"target":{"follower":3},"clients":"follow"}}"#,
        r#"{"client-cut":{"clients":[7]}}"#,
    ];
    for cut in cuts {
        let fault = format!(r#"{{"id":1,"at_ms":0,"for_ms":9,"fault":{cut}}}"#);
        let faults = vec![serde_json::from_str(&fault).expect("a fault")];
        let plan = RunSpec { faults, ..experiment("--duration 100ms").spec(1) };
        let smaller = sizes::with_nodes(&sizes::with_the_first_clients(&plan)[0], 3);
        assert_eq!(smaller.check(), Ok(()), "{cut}");
    }
}

/// Returns a passing plan with many operations, and the timetable of its run.
fn long_plan() -> (RunSpec, Timetable) {
    let experiment = experiment("--nodes 3 --duration 1500ms --nemesis none --simulator event-loop");
    let mut plan = experiment.spec(1);
    (plan.config.tuning.compaction_slots, plan.config.tuning.batch_entries) = (30, 256);
    let table = Timetable::new(&plan, &experiment.execute(&plan));
    (edits::without_idle_steps(&plan, &table), table)
}

#[test]
fn snapshots_become_more_frequent_as_operations_are_removed() {
    let (plan, table) = long_plan();
    let all = edits::steps(&plan).len();
    let plans = sizes::with_more_snapshots(&plan, &table);
    assert!(plans.iter().all(|less| less.config.tuning.compaction_slots < 30));
    let halves: Vec<&RunSpec> =
        plans.iter().filter(|less| less.config.tuning.compaction_slots == 15).collect();
    assert!(!halves.is_empty());
    for half in halves {
        let left = edits::steps(half).len();
        assert!((all / 2).abs_diff(left) <= 30, "{left} of {all} operations are left");
    }
    // The remaining operations keep their times.
    let fewest = plans.last().expect("there are some");
    let after = Timetable::new(fewest, &experiment_of(fewest).expect("possible").execute(fewest));
    let invoked = |table: &Timetable, plan: &RunSpec, (client, at): (usize, usize)| {
        (plan.script[client].steps[at].id, table.operations[client][at].invoked_ms)
    };
    let before: Vec<_> = edits::steps(&plan).into_iter().map(|step| invoked(&table, &plan, step)).collect();
    let first = edits::steps(fewest)[0];
    assert!(before.contains(&invoked(&after, fewest, first)));
}

#[test]
fn edits_for_long_plans_leave_short_ones_unchanged() {
    let (plan, table) = long_plan();
    let all = edits::steps(&plan).len();
    assert!(sizes::with_smaller_batches(&plan).iter().all(|less| less.config.tuning.batch_entries < 256));
    let some = edits::with_random_steps(&plan, &table);
    assert!(
        some.len() > 100 && some.iter().all(|less| edits::steps(less).len() < all && less.key != plan.key)
    );
    let mut short = plan.clone();
    short.script.iter_mut().for_each(|script| script.steps.clear());
    assert!(sizes::with_more_snapshots(&short, &table).is_empty());
    assert!(
        sizes::with_smaller_batches(&short).is_empty() && edits::with_random_steps(&short, &table).is_empty()
    );
}

/// Shrinks the first seed that fails under `faults`, and returns the remaining faults as text.
fn shrunk_faults(mode: &str, bug: &str, faults: &str) -> String {
    let flags = format!("--mode {mode} --workload append --bug {bug} --duration 2s --simulator event-loop");
    let experiment = experiment(&flags);
    let written =
        |seed| RunSpec { faults: read_plan(faults).expect("faults").faults, ..experiment.spec(seed) };
    let fails = |plan: &RunSpec| Cause::from_result(&experiment.execute(plan)).is_some();
    let plan = (0..40).map(written).find(fails).expect("a bug that is soon found");
    let shrunk = shrink_it(&plan, &limits(2, RUNS_MAX)).expect("it fails");
    assert!(shrunk.is_minimal && plan_size(&shrunk.plan).operations <= 2, "{:?}", plan_size(&shrunk.plan));
    assert_eq!(shrunk.plan.faults.len(), 1, "{:?}", shrunk.plan.faults);
    format!("{}\n", shrunk.plan.faults[0])
}

/// `crash it` targets the server whose event fired the trigger, which a fixed time cannot express. The trigger
/// therefore stays, while its count, the duration and the other fault are removed.
#[test]
fn a_fault_on_the_server_of_its_trigger_keeps_the_trigger() {
    let faults = "at 300ms: pause n1 for 100ms\non reply-sent nth 60: crash it losing unsynced for 300ms\n";
    let left = shrunk_faults("single", "accepted-before-sync", faults);
    assert_eq!(left.trim(), "on reply-sent: crash it for 1ms");
    let faults = "on snapshot-written before sync nth 3: crash it losing unsynced for 300ms\n";
    let left = shrunk_faults("paxos", "compaction-in-two-steps", faults);
    assert_eq!(left.trim(), "on snapshot-written before sync: crash it for 1ms");
}

/// A time is easier to find in a history than the 90th event. An event count would also prevent the removal of earlier
/// operations.
#[test]
fn a_fault_on_a_late_event_gets_a_time_instead_of_its_trigger() {
    for (bug, faults) in [
        ("compaction-in-two-steps", "on applied nth 90: crash n1 losing unsynced for 300ms\n"),
        ("local-reads", "on applied nth 200: isolate leader, clients reach all for 600ms\n"),
        ("reply-before-commit", "on applied nth 200: isolate leader, clients reach all for 600ms\n"),
    ] {
        let left = shrunk_faults("paxos", bug, faults);
        assert!(left.starts_with("at ") && !left.contains("on applied"), "{bug}: {left}");
    }
}

#[test]
fn cuts_that_begin_together_are_removed_together_or_become_one_partition() {
    let cut = |link: &str| format!("at 100ms: loss 100% from {link} for 200ms\n");
    let text = ["n1 to n2", "n1 to n3"].map(cut).concat() + "at 100ms: pause n2 for 200ms";
    let plan =
        RunSpec { faults: read_plan(&text).expect("faults").faults, ..experiment("--nodes 3").spec(0) };
    assert_eq!(cuts::groups(&plan), [vec![0, 1], vec![2]]);
    assert_eq!(cuts::without_groups(&plan, 0..1).faults, plan.faults[2..]);
    let names: Vec<_> =
        cuts::with_a_partition(&plan)[0].faults.iter().map(|planned| planned.fault.name()).collect();
    assert_eq!(names, ["mute", "pause"]);
}

#[test]
fn a_fault_of_every_family_is_tried_along_the_path_of_a_request() {
    let (mut plan, mut table) = long_plan();
    let pauses: String = (1..=5).map(|nth| format!("at {nth}ms: pause n{nth} for 10ms\n")).collect();
    plan.faults = read_plan(&(pauses + "at 9ms: delay 5ms from n1 to n2 for 10ms")).expect("faults").faults;
    let start_ms = table.operations[0][0].invoked_ms;
    table.fired_ms = plan.faults.iter().map(|planned| (planned.id, start_ms + planned.at_ms)).collect();
    (table.traced, table.failed_ms, table.resolved) = (Some((0, 0)), u64::MAX, [].into());
    assert!(
        along_the_path::candidates(&plan, &table).iter().any(|small| small.faults[0].fault.name() == "delay")
    );
}
