//! Properties of generated plans. `tests/servers/search.rs` checks that the plans find planted bugs.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::ops::Range;

use serde_json::json;
use squall_engine::nemesis::{Action, PlannedFaultSpec, Target, read_plan};
use squall_engine::systems;
use squall_engine::trial::{OpenSizes, RunSettings};
use squall_workloads::{ClientScript, append};

use super::aging::AgedStore;
use super::survey::Survey;
use super::system_facts::Failover;
use super::*;

const OPEN: OpenSizes = OpenSizes { clients: true, duration: true };

struct Known(Failover, Survey);

impl Measurements for Known {
    fn failover(&self) -> Failover {
        self.0
    }

    fn survey(&self) -> Option<&Survey> {
        Some(&self.1)
    }
}

/// Returns a survey with two crash points in each activity.
fn surveyed() -> serde_json::Value {
    let calls = json!({"sync log$": {"count": 1, "act": "sync", "last_ms": 5}, "remove log$": {"count": 1, "act": "remove", "last_ms": 9}});
    let calls = json!({"(boot)": calls, "(restart)": calls, "compact": calls});
    json!({"boot_ms": 0, "restart_ms": 0, "late_recovery_ms": 0, "task_ms": 0, "calls": calls})
}

/// A cluster whose calibration is made up.
struct Calibrated {
    known: Known,
    facts: SystemFacts,
    settings: SeedSettings,
    aged: AgedStore,
    writes: OnceCell<Vec<ClientScript<serde_json::Value>>>,
}

impl Measurements for Calibrated {
    fn failover(&self) -> Failover {
        self.known.failover()
    }

    fn survey(&self) -> Option<&Survey> {
        self.known.survey()
    }
}

impl short_run::Scripts for Calibrated {
    fn is_read(&self, step: &serde_json::Value) -> bool {
        step["f"] == "read"
    }

    fn plain_plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        RunSpec::generate(settings, &append(3), seed).with_json_steps()
    }

    fn writes(&self, settings: &SeedSettings) -> &[ClientScript<serde_json::Value>] {
        self.writes.get_or_init(|| {
            self.plain_plan(&SeedSettings { steps_per_client: Some(5), ..settings.clone() }, 0).script
        })
    }

    fn spread(&self, _: &mut RunSpec) {}
}

impl servers::Cluster for Calibrated {
    fn facts(&self) -> &SystemFacts {
        &self.facts
    }

    fn settings(&self) -> &SeedSettings {
        &self.settings
    }

    fn aged_store(&self) -> &AgedStore {
        &self.aged
    }
}

/// Like `plans`, with the short runs of servers between them.
fn server_plans(settings: &SeedSettings, failover: Failover, seeds: Range<u64>) -> Vec<RunSpec> {
    let stage = json!({"load": {"aged_at_ms": 5_000, "steps": []}, "occasions": ["(catch-up)", "(load)", "compact"], "survey": surveyed()});
    let cluster = Calibrated {
        known: Known(failover, serde_json::from_value(surveyed()).unwrap()),
        facts: SystemFacts { can_age: true, ..facts() },
        settings: settings.clone(),
        aged: serde_json::from_value(json!({"stages": [stage], "has_background_work": true})).unwrap(),
        writes: OnceCell::new(),
    };
    seeds
        .map(|seed| servers::plan(&cluster, &append(3), seed))
        .inspect(|plan| assert_eq!(plan.check(), Ok(()), "{settings:?}"))
        .collect()
}

fn facts() -> SystemFacts {
    SystemFacts {
        reports_leader: true,
        allows_rules: true,
        tasks: vec!["compact".into()],
        actions: Action::ALL.into(),
        boot_targets: 0..1,
        ..SystemFacts::default()
    }
}

fn settings(nodes: u32, selection: &str) -> SeedSettings {
    let config =
        RunSettings { mode: systems::SERVERS.mode(), nodes, recovery_ms: 10_000, ..RunSettings::default() };
    SeedSettings {
        config,
        nemesis: selection.parse().unwrap(),
        steps_per_client: None,
        swarm: true,
        open: OPEN,
    }
}

/// Generates the plans of the first seeds, and asserts that each can run.
fn plans(settings: &SeedSettings, failover: Failover, seeds: u64) -> Vec<RunSpec> {
    let (facts, known) = (facts(), Known(failover, serde_json::from_value(surveyed()).unwrap()));
    let generate = |seed| plan_with(&facts, &known, settings, &append(3), seed).with_json_steps();
    (0..seeds).map(generate).inspect(|plan| assert_eq!(plan.check(), Ok(()), "{settings:?}")).collect()
}

fn count(plans: &[RunSpec], has: impl Fn(&PlannedFaultSpec) -> bool) -> usize {
    plans.iter().filter(|plan| plan.faults.iter().any(&has)).count()
}

#[test]
fn every_block_of_seeds_has_its_exact_share_of_an_ingredient() {
    for block in 0..50 {
        let seeds = block * 20..(block + 1) * 20;
        assert_eq!(seeds.filter(|seed| Choices { seed: *seed }.has(choices::percent(15, "test"))).count(), 3);
    }
}

#[test]
fn plans_can_run_at_every_size_and_failover_time() {
    for nodes in [1, 2, 3, 5, 64] {
        for failover in [Failover::Unknown, Failover::Never, Failover::AfterMs(50), Failover::AfterMs(90_000)]
        {
            let all = plans(&settings(nodes, "all"), failover, 60);
            assert_eq!(count(&all, |planned| planned.on.is_none()), all.len());
            server_plans(&settings(nodes, "all"), failover, u64::MAX - 20..u64::MAX);
        }
    }
}

#[test]
fn short_runs_visit_every_crash_point_with_every_fault() {
    let mut all = server_plans(&settings(1, "all"), Failover::Never, 0..200);
    all.retain(|plan| plan.config.rules.recounts_crash_points && plan.config.rules.from_boot);
    let faults = all.iter().flat_map(|plan| &plan.faults);
    let pairs: BTreeSet<_> = faults
        .filter_map(|planned| Some(format!("{}: {}", planned.on.as_ref()?.event, planned.fault)))
        .collect();
    for (call, error) in [("sync", "failed-sync it"), ("remove", "disk-full it")] {
        for (side, fault) in [
            ("before", error),
            ("before", "crash it"),
            ("after", "crash it"),
            ("after", "crash it losing unsynced"),
            ("after", "disk-full it"),
        ] {
            assert!(
                pairs.contains(&format!("{side}-call /{call} log$/: {fault}")),
                "{side} {call} {fault}: {pairs:?}"
            );
        }
    }
}

#[test]
fn short_runs_leave_no_gaps_among_the_runs_with_rounds() {
    let mut all = server_plans(&settings(3, "all"), Failover::AfterMs(300), 0..50);
    all.retain(|plan| !plan.config.rules.recounts_crash_points);
    assert_eq!(all.iter().map(|plan| plan.seed).collect::<Vec<_>>(), Vec::from_iter(0..31));
}

#[test]
fn sizes_that_the_user_has_set_are_kept() {
    for duration_ms in [1, 2, 7, 100, 3_000, 600_000] {
        let mut fixed =
            SeedSettings { open: OpenSizes::default(), steps_per_client: Some(3), ..settings(3, "all") };
        fixed.config.duration_ms = duration_ms;
        for plan in plans(&fixed, Failover::AfterMs(300), 40) {
            assert_eq!(
                (plan.config.duration_ms, plan.config.clients, plan.script[0].steps.len()),
                (duration_ms, 10, 3)
            );
        }
    }
}

#[test]
fn each_fault_can_be_selected_alone() {
    let topology = settings(5, "all").config.topology();
    let kinds = squall_engine::nemesis::catalogue::KINDS.iter().filter(|kind| kind.fits(&topology.into()));
    let of_operator = ["maintain", "stop", "rejoin"].map(|name| (name, name));
    for (selection, name) in kinds.map(|kind| (kind.name, kind.fault.name())).chain(of_operator) {
        let all = plans(&settings(5, selection), Failover::AfterMs(300), 20);
        assert_eq!(count(&all, |planned| planned.fault.name() != name), 0, "{selection}");
        assert_eq!(count(&all, |planned| planned.on.is_none()), 20, "{selection}");
    }
}

#[test]
fn default_seeds_use_every_tolerated_fault_and_every_event() {
    let settings = settings(5, "all");
    let all = plans(&settings, Failover::AfterMs(300), 400);
    for kind in settings.nemesis.kinds(&settings.config.topology()) {
        assert!(count(&all, |planned| planned.fault.name() == kind.fault.name()) > 0, "{}", kind.name);
    }
    let faults = all.iter().flat_map(|plan| &plan.faults);
    let events: BTreeSet<_> = faults.filter_map(|planned| planned.on.as_ref()?.event.name()).collect();
    assert_eq!(events.len(), 10, "{events:?}");
    assert!(count(&all, |planned| planned.for_ms >= 60_000) > 0);
    assert!(
        all.iter()
            .all(|plan| plan.faults.iter().filter(|planned| planned.fault.name() == "rejoin").count() < 2)
    );
}

/// Exclusions, each with the words that must then be absent from the text of a plan.
const EXCLUSIONS: [(&str, &str); 14] = [
    ("power-loss", "losing tearing lose-unsynced torn-write failed-sync disk-full"),
    ("torn-write", "tearing torn-write"),
    ("disk", "losing tearing lose-unsynced torn-write failed-sync disk-full slow-sync wipe"),
    (
        "kill",
        "crash crash-all crash-loop rolling-restart lose-unsynced torn-write failed-sync disk-full wipe",
    ),
    ("crash-all", "crash-all"),
    ("process", "crash crash-all pause slow stop upgrade failed-sync"),
    ("partition", "isolate split ring bridge deaf mute flapping client-cut swizzle"),
    ("isolate", "isolate"),
    ("link", "delay loss duplication reordering"),
    ("delay", "delay"),
    ("stall", "slow"),
    ("clock", "clock-jump clock-drift clock-strobe"),
    ("maintain", "maintain"),
    ("upgrade", "upgrade"),
];

#[test]
fn no_ingredient_of_any_generator_uses_an_excluded_fault() {
    for case in 0..60 {
        let mut draw = Choices { seed: case as u64 }.draw("test");
        let more = (0..case / EXCLUSIONS.len()).map(|_| *draw.pick(&EXCLUSIONS));
        let (names, words): (Vec<_>, Vec<_>) = more.chain([EXCLUSIONS[case % EXCLUSIONS.len()]]).unzip();
        let banned: BTreeSet<_> = words.iter().flat_map(|words| words.split(' ')).collect();
        let mut settings = settings(*draw.pick(&[1, 3, 5]), &format!("all,-{}", names.join(",-")));
        assert_eq!(settings.nemesis.to_string().parse().as_ref(), Ok(&settings.nemesis));
        let mut all = plans(&settings, Failover::AfterMs(300), 40);
        all.extend(server_plans(&settings, Failover::AfterMs(300), 3..20));
        (settings.open, settings.steps_per_client) = (OpenSizes::default(), Some(1));
        for mode in [
            RunSettings::default().mode,
            systems::HOSTED.mode(),
            systems::SANS_IO.mode(),
            systems::MAELSTROM.mode(),
        ] {
            settings.config.mode = mode;
            all.extend((0..20).map(|_| plan(&settings, &append(3), draw.u64()).with_json_steps()));
        }
        for planned in all.iter().flat_map(|plan| &plan.faults) {
            let text = planned.fault.to_string();
            assert!(!text.split([' ', ',']).any(|word| banned.contains(word)), "{names:?}: {planned}");
            assert!(
                planned.fault.avoided_by().iter().all(|name| name.name().parse() == Ok(*name)),
                "{planned}"
            );
        }
    }
}

#[test]
fn an_exclusion_keeps_the_other_ingredients() {
    let all = plans(&settings(3, "all,-power-loss"), Failover::AfterMs(300), 200);
    for name in ["crash", "crash-all", "slow-sync", "isolate", "maintain", "upgrade"] {
        assert!(count(&all, |planned| planned.fault.name() == name) > 0, "{name}");
    }
    assert!(all.iter().any(|plan| plan.config.rules.from_boot));
    let [usual, without_unused] =
        ["all", "all,-wipe"].map(|text| plans(&settings(3, text), Failover::Never, 40));
    assert!(usual == without_unused);
}

#[test]
fn a_first_boot_is_interrupted_only_on_a_server_that_allows_it() {
    let mut all = plans(&settings(3, "all"), Failover::AfterMs(300), 400);
    all.retain(|plan| plan.config.rules.from_boot);
    assert!(all.len() > 5);
    for first in all.iter().map(|plan| &plan.faults[0]) {
        assert_eq!(
            (first.on.as_ref().unwrap().of, first.fault.targets()),
            (Some(Target::Server(0)), vec![Target::Actor])
        );
    }
}

#[test]
fn some_outages_outlast_the_slowest_failover() {
    let all = plans(&settings(3, "isolate"), Failover::AfterMs(90_000), 20);
    assert!(count(&all, |planned| planned.for_ms > 130_000) > 2);
}

#[test]
fn a_slow_cluster_completes_one_failover_before_the_next_fault() {
    for plan in plans(&settings(3, "isolate,crash,crash-all"), Failover::AfterMs(3_000), 60) {
        let [first, second, ..] = &plan.faults[..] else { panic!("seed {} has too few faults", plan.seed) };
        assert!(second.at_ms > first.at_ms + 3_000, "seed {}: {first}, then {second}", plan.seed);
    }
}

#[test]
fn lease_holders_are_active_several_times_per_lease() {
    let facts = SystemFacts { lease_ms: Some(2_000), has_client_programs: true, ..SystemFacts::default() };
    let known = Known(Failover::AfterMs(3_000), Survey::default());
    for seed in 0..20 {
        let plan = plan_with(&facts, &known, &settings(3, "all"), &append(3), seed);
        let mut pauses: Vec<_> = plan.script[0].steps.iter().map(|step| step.pause_ms).collect();
        pauses.sort_unstable();
        assert!(pauses[pauses.len() / 2] < 650, "seed {seed}: {pauses:?}");
    }
}

#[test]
fn faults_survive_the_text_format_and_the_released_type() {
    for plan in plans(&settings(3, "all"), Failover::AfterMs(300), 40) {
        let text: String = plan.faults.iter().map(|planned| format!("{planned}\n")).collect();
        assert_eq!(read_plan(&text).unwrap().faults, plan.faults);
        // Only the conversion of a whole plan decodes patterns.
        for trigger in
            plan.faults.into_iter().filter_map(|planned| planned.on).filter(|on| on.event.name().is_some())
        {
            assert_eq!(trigger, squall_engine::nemesis::Trigger::from(trigger.clone()).into());
        }
    }
}

#[test]
fn rust_systems_and_maelstrom_programs_get_readers_and_only_what_they_support() {
    for mode in
        [systems::HOSTED.mode(), systems::SANS_IO.mode(), systems::SERVERS.mode(), systems::MAELSTROM.mode()]
    {
        let mut settings = SeedSettings { open: OpenSizes::default(), ..settings(3, "all") };
        settings.config.mode = mode.clone();
        let all: Vec<_> = (0..40).map(|seed| plan(&settings, &append(3), seed).with_json_steps()).collect();
        assert!(all.iter().all(|plan| plan.check().is_ok()));
        let has_reader =
            |plan: &&RunSpec| plan.script[0].steps.iter().all(|scripted| scripted.step["f"] == "read");
        assert!(all.iter().filter(has_reader).count() > 10);
        assert_eq!(
            count(&all, |planned| planned.on.is_some()) > 0,
            [systems::SANS_IO.mode(), systems::SERVERS.mode()].contains(&mode)
        );
        if mode == systems::MAELSTROM.mode() {
            assert_eq!(count(&all, |planned| planned.fault.targets().contains(&Target::Leader)), 0);
            assert_eq!(count(&all, |planned| planned.fault.name().starts_with("crash")), 0);
        } else {
            assert!(all.iter().all(|plan| plan.config.rules.is_usual()));
        }
    }
}
