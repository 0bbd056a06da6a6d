//! Tests the output of `squall explore`, and that its plans reproduce the failures that it finds.

use std::num::NonZero;
use std::process::Command;
use std::time::Duration;

use squall_cluster::bugs::{Bug, Mode};
use squall_engine::trial::{EnabledBug, RunSpec};
use squall_explore::{End, Explanation, Goal, Limits};
use squall_pipeline::experiment::{ExperimentConfig, PlanText};
use squall_pipeline::explore::{
    Exploration, ExploreSettings, Origin, RecordedRun, SmallCluster, StartPoint, confirm, explore, hunt,
};

use crate::common::experiments::{Outcomes, experiment_for, experiment_of};

fn with_faults(faults: u8) -> ExploreSettings {
    ExploreSettings { limits: Limits { faults, ..Limits::default() }, ..ExploreSettings::default() }
}

fn with_walks(walks: u64) -> ExploreSettings {
    ExploreSettings { walks, only_walks: true, ..ExploreSettings::default() }
}

fn start(cluster: &SmallCluster, bug: Option<Bug>) -> Origin {
    let bugs = bug.iter().map(|bug| bug.name().to_owned()).collect();
    SmallCluster { bugs, ..cluster.clone() }.start().expect("a possible cluster")
}

fn run(origin: &Origin, settings: &ExploreSettings) -> Exploration {
    explore(origin, settings, &mut |_| true)
}

/// Asserts that both simulators reproduce a counterexample from its stored plan, and that the plan passes without the
/// bug.
fn assert_repeats(origin: &Origin, explanation: &Explanation) {
    let confirmed = confirm(origin, explanation)
        .unwrap_or_else(|| panic!("{:?}: {explanation:#?}", origin.settings().bugs));
    let mut plan: RunSpec =
        serde_json::from_str(&serde_json::to_string(&confirmed.plan).expect("plain data")).expect("a plan");
    assert_eq!(plan, confirmed.plan);
    let bugs = std::mem::take(&mut plan.config.bugs);
    let violations = experiment_of(&plan).expect("a plan").run(&plan).violations;
    assert!(violations.is_empty(), "without {bugs:?}: {violations:?}");
}

/// Asserts that an exploration passes without bugs, and finds each of `bugs` with the same settings.
fn assert_tells_apart(origin: impl Fn(Option<Bug>) -> Origin, settings: &ExploreSettings, bugs: &[Bug]) {
    let clean = run(&origin(None), settings);
    assert!(clean.found.is_none() && clean.has_answered, "{:#?}", clean.found);
    for bug in bugs {
        let origin = origin(Some(*bug));
        assert_repeats(
            &origin,
            &run(&origin, settings).found.unwrap_or_else(|| panic!("{bug:?} is not found")),
        );
    }
}

/// Pins the state counts, which change if a state-space reduction prunes too much or too little.
#[test]
fn small_clusters_are_correct_in_every_order_of_events() {
    let mut counts = String::new();
    for (mode, operations, faults) in [
        (Mode::Single, "append, read; append", 2),
        (Mode::PrimaryBackup, "append; read", 2),
        (Mode::Paxos, "append", 2),
        (Mode::Paxos, "append; read", 1),
        (Mode::Sharded, "append", 2),
    ] {
        let search = run(&start(&SmallCluster::new(mode, operations), None), &with_faults(faults))
            .search
            .expect("it ran");
        assert_eq!(search.end, End::Closed, "{mode:?}");
        counts += &format!(
            "{mode:?}, {operations}: {:?}\n",
            search.levels.iter().map(|level| level.worlds).collect::<Vec<_>>()
        );
    }
    insta::assert_snapshot!("explore_worlds", counts);
}

#[test]
#[ignore = "slow: .ci/run"]
fn threads_change_neither_the_counts_nor_the_counterexample() {
    for bug in [None, Some(Bug::DeduplicationBeforeLog), Some(Bug::RetryWithNewSequence)] {
        let (origin, mut settings) =
            (start(&SmallCluster::new(Mode::Paxos, "append; read"), bug), with_faults(1));
        let one = run(&origin, &settings);
        settings.limits.threads = NonZero::new(8).expect("threads");
        let several = run(&origin, &settings);
        assert_eq!((one.search, &one.found), (several.search, &several.found));
        assert!(one.found.is_some() || bug != Some(Bug::RetryWithNewSequence));
    }
}

#[test]
#[ignore = "slow: .ci/long explore"]
fn reductions_change_the_verdict_on_no_bug() {
    let mut found = 0;
    for (bug, mode) in Bug::ALL.iter().flat_map(|bug| bug.modes().iter().map(move |mode| (*bug, *mode))) {
        let origin = start(&SmallCluster::new(mode, "append"), Some(bug));
        let mut settings =
            with_faults(if mode == Mode::Sharded || bug == Bug::DuelingLeaders { 1 } else { 2 });
        let reduced = run(&origin, &settings).found;
        (settings.cluster.merges_states, settings.limits.drops_dead_messages) = (false, false);
        assert_eq!(reduced.is_some(), run(&origin, &settings).found.is_some(), "{bug:?} in {mode:?}");
        found += usize::from(reduced.is_some());
    }
    assert!(found >= 15, "{found} bugs show with one operation");
}

#[test]
fn requests_are_executed_exactly_once_in_every_order() {
    for mode in [Mode::Single, Mode::Paxos] {
        let cluster =
            SmallCluster { nodes: Some(1), ..SmallCluster::new(mode, "append, append, read; append, read") };
        assert_tells_apart(
            |bug| start(&cluster, bug),
            &with_faults(2),
            &[Bug::NoDeduplication, Bug::LateReply],
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn views_and_failovers_are_correct_in_every_order() {
    let cluster = SmallCluster::new(Mode::PrimaryBackup, "append; read");
    assert_tells_apart(
        |bug| start(&cluster, bug),
        &with_faults(3),
        &[Bug::ServesBeforeTransfer, Bug::ForwardExecutedAgain, Bug::ViewToldBeforeSync],
    );
    let mut settings = with_faults(1);
    settings.limits.judges_hangs = true;
    assert_tells_apart(|bug| start(&cluster, bug), &settings, &[Bug::RestartUnnoticed]);
}

#[test]
fn restarts_and_lost_disks_are_survived_in_every_order() {
    let (cluster, mut settings) = (SmallCluster::new(Mode::Paxos, "append"), with_faults(2));
    settings.cluster.faults.disk_losses = true;
    assert_tells_apart(
        |bug| start(&cluster, bug),
        &settings,
        &[Bug::OwnVoteNotPersisted, Bug::WipedReplicaVotes, Bug::ChecksumUnchecked],
    );
}

#[test]
#[ignore = "slow: .ci/long explore"]
fn random_orders_reach_deposed_primaries_holes_late_proposers_and_snapshots() {
    for (bug, mode) in [
        (Bug::ReadNotForwarded, Mode::PrimaryBackup),
        (Bug::HoleNotFilled, Mode::Paxos),
        (Bug::AnyValueAdopted, Mode::Paxos),
        (Bug::OldSnapshotInstalled, Mode::Paxos),
        (Bug::SequenceReused, Mode::Single),
    ] {
        let found = hunt(Some(bug), mode, Duration::MAX, 2_000_000).expect("the mode has the bug").found;
        let (origin, explanation) = found.unwrap_or_else(|| panic!("{bug:?} is not found"));
        assert_repeats(&origin, &explanation);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn clusters_without_bugs_survive_random_schedules() {
    for mode in [Mode::Single, Mode::Paxos, Mode::PrimaryBackup, Mode::Sharded] {
        let found = hunt(None, mode, Duration::MAX, 100_000).expect("possible").found;
        assert_eq!(found.map(|(_, explanation)| explanation), None, "{mode:?}");
    }
}

/// Returns a three-client plan with the given faults, or with random faults if `None`.
fn plan(mode: Mode, workload: &str, faults: Option<&str>) -> RunSpec {
    let requested = ExperimentConfig {
        mode: Some(mode.name().into()),
        workload: Some(workload.into()),
        clients: Some(3),
        duration_ms: Some(3_000),
        plan: faults.map(|text| PlanText { path: "faults".into(), text: text.into() }),
        ..ExperimentConfig::default()
    };
    experiment_for(&requested).expect("possible").spec(1)
}

fn at(plan: &RunSpec, bug: Option<Bug>, moment: &StartPoint, operations: Option<&str>) -> Origin {
    let mut plan = plan.clone();
    plan.config.bugs.extend(bug.map(|bug| EnabledBug::everywhere(bug.name())));
    RecordedRun::from_spec(plan, operations).and_then(|run| run.at(moment)).expect("a moment of the run")
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_search_begins_in_the_middle_of_all_faults() {
    for mode in [Mode::Single, Mode::Paxos, Mode::PrimaryBackup] {
        let plan = plan(mode, "append", None);
        for ms in [900, 1_700, 2_500] {
            let origin = at(&plan, None, &StartPoint::Time(Duration::from_millis(ms)), None);
            let result = run(&origin, &with_walks(50));
            assert!(
                result.found.is_none() && result.has_answered,
                "{mode:?} at {ms} ms: {:#?}",
                result.found
            );
        }
    }
}

#[test]
#[ignore = "slow: .ci/long explore"]
fn moving_shards_and_transactions_are_correct_in_random_orders() {
    let event = |event: &str| StartPoint::Event(Goal { event: event.into(), node: None });
    for (unreplicated, bug_of_transactions) in
        [(false, Bug::PreparedForgotten), (true, Bug::UnlockedOnTimeout)]
    {
        let mut plan = plan(Mode::Sharded, "multi", Some("at 500ms: reconfigure leave g1 for 1s"));
        plan.config.tuning.unreplicated = unreplicated;
        assert_tells_apart(
            |bug| at(&plan, bug, &event("shard-frozen"), None),
            &with_walks(200),
            &[Bug::DroppedBeforeAcknowledged, Bug::SessionsNotTransferred],
        );
        assert_tells_apart(
            |bug| at(&plan, bug, &event("transaction-prepared"), None),
            &with_walks(200),
            &[bug_of_transactions],
        );
    }
}

/// Returns the exit code and the human-readable output, with times and directories removed.
fn command(arguments: &[&str]) -> (Option<i32>, String) {
    let results = tempfile::tempdir().expect("a directory");
    squall(&results, &[&["explore", "--jobs", "1", "--random", "200"], arguments].concat())
}

fn squall(results: &tempfile::TempDir, arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_squall"))
        .current_dir(results)
        .args(arguments)
        .env("SQUALL_RESULTS", results.path())
        .env("NO_COLOR", "1")
        .output()
        .expect("it runs");
    let text = String::from_utf8(output.stderr).expect("text");
    let lines = text.lines().filter(|line| !line.contains("report:") && !line.contains("replay:"));
    (output.status.code(), lines.map(|line| line.to_owned() + "\n").collect())
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_result_is_explained_in_plain_words() {
    let (clean, text) = command(&[]);
    insta::assert_snapshot!("explore_clean", text);
    let (bug, text) = command(&["--bug", "own-ballot-not-persisted"]);
    insta::assert_snapshot!("explore_bug", text);
    let (bound, text) = command(&["--budget", "0s"]);
    assert!(text.contains("unknown: the time limit was reached"), "{text}");
    assert_eq!((clean, bug, bound), (Some(0), Some(1), Some(3)));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failing_run_is_found_again_in_a_few_steps_which_replay_and_shrink() {
    let results = tempfile::tempdir().expect("a directory");
    let command = |line: &str| squall(&results, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(command("run --mode single --bug no-deduplication --seed 0 --shrink 0s").0, Some(1));
    let lines = ["--at 1h", "--at leader-elected", "--at 9s", "--ops write", "--random 100", "--at 1s"];
    let texts =
        lines.map(|flags| format!("$ {flags}\n{}", command(&format!("explore --from latest {flags}")).1));
    insta::assert_snapshot!("explore_from", texts.concat());
    assert!(command("replay latest").1.contains("same run as stored"));
    let (exit, text) = command("shrink latest");
    assert!(exit == Some(1) && results.path().join("latest/report.html").exists(), "{text}");
}

#[test]
fn too_many_concurrent_operations_are_refused() {
    let operations = ["append"; 9].join(";");
    let (exit, text) = command(&["--ops", &operations]);
    assert!(exit == Some(2) && text.contains("use fewer clients"), "{text}");
    assert!(SmallCluster::new(Mode::Single, &operations).start().is_err());
}
