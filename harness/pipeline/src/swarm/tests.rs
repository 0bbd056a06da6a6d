//! Properties of generated plans. `tests/servers/search.rs` checks that the plans find planted bugs.

mod conditions;
mod handovers;

use std::collections::BTreeSet;
use std::ops::Range;

use serde_json::{Value, json};
use squall_engine::nemesis::{
    Action, BEFORE_CRASH_POINT, EndingEvent, PlannedFaultSpec, SYNC_AFTER_STALL, Target, read_plan,
};
use squall_engine::systems;
use squall_engine::trial::{OpenSizes, RunSettings};
use squall_workloads::append;

use super::aging::AgedStore;
use super::faults::Class;
use super::survey::Survey;
use super::system_facts::{Failover, Measurements, Redundancy};
use super::*;

const OPEN: OpenSizes = OpenSizes { clients: true, duration: true };

/// A cluster whose calibration is made up.
struct Calibrated {
    failover: Failover,
    survey: Survey,
    facts: SystemFacts,
    settings: SeedSettings,
    aged: AgedStore,
}

/// Returns the survey of activities that each have two crash points and a log line.
fn surveyed(activities: impl IntoIterator<Item = Activity>) -> Vec<Value> {
    let calls = json!({"sync log$": ["sync", 1], "remove log$": ["remove", 1]});
    let of = |activity| {
        let lines = if activity == Activity::Boot { json!([]) } else { json!([{"Line": 1}]) };
        json!({"activity": activity, "duration_ms": 9, "calls": calls, "messages": lines})
    };
    activities.into_iter().map(of).collect()
}

impl Calibrated {
    fn new(settings: &SeedSettings, failover: Failover, facts: SystemFacts) -> Self {
        let jobs = || facts.jobs().into_iter().map(Activity::Job);
        let new = surveyed(
            [Activity::Boot, Activity::Requests, Activity::Restart, Activity::Outage]
                .into_iter()
                .chain(jobs()),
        );
        let usage = json!({"stops": 2_000, "operations": 0, "simulated_ms": 1_000});
        let survey = json!({"boot_ms": 0, "restart_ms": 0, "task_ms": 0, "usage": usage, "activities": new});
        let lagging = (settings.config.nodes > 2 && failover != Failover::Never).then_some(Activity::CatchUp);
        let later = surveyed(
            [Activity::Compaction, Activity::Restart].into_iter().chain(lagging).chain(jobs().take(1)),
        );
        let stage = json!({"load": {"aged_at_ms": 5_000, "steps": vec![1; 99]}, "activities": later});
        let load = json!({"operations": 99, "has_background_work": true});
        let aged = serde_json::from_value(json!({"stages": [stage], "load": load})).unwrap();
        Self {
            failover,
            survey: serde_json::from_value(survey).unwrap(),
            facts,
            settings: settings.clone(),
            aged,
        }
    }

    /// Generates the plans of these seeds, and asserts that each can run.
    fn plans(&self, seeds: Range<u64>) -> Vec<RunSpec> {
        let generator = servers::Generator::new(self);
        let plans = seeds.map(|number| {
            let (seed, outline, _) = generator.outline(number);
            servers::Cluster::compile(self, &seed, &outline)
        });
        plans.inspect(|plan| assert_eq!(plan.check(), Ok(()), "{:?}", self.settings)).collect()
    }

    /// Like `plans`, but all seeds have sampled episodes.
    fn sampled_plans(&self, seeds: Range<u64>) -> Vec<RunSpec> {
        let plan = |seed| {
            let seed = Seed::new(Choices { seed }, &self.settings, &self.facts, self);
            servers::Cluster::compile(self, &seed, &outline_of_samples(&seed, Start::Fresh))
        };
        seeds.map(plan).collect()
    }
}

impl Measurements for Calibrated {
    fn failover(&self) -> Failover {
        self.failover
    }

    fn survey(&self) -> Option<&Survey> {
        Some(&self.survey)
    }

    fn redundancy(&self) -> Redundancy {
        if self.settings.config.nodes > 2 { Redundancy::Quorums } else { Redundancy::Without(Vec::new()) }
    }
}

impl servers::Cluster for Calibrated {
    fn facts(&self) -> &SystemFacts {
        &self.facts
    }

    fn settings(&self) -> &SeedSettings {
        &self.settings
    }

    fn short_runs(&self) -> [costs::Usage; 2] {
        Default::default()
    }

    fn aged_store(&self) -> &AgedStore {
        &self.aged
    }

    fn compile(&self, seed: &Seed<'_>, outline: &Outline) -> RunSpec {
        compile(seed, outline, &append(3)).with_json_steps()
    }
}

fn facts() -> SystemFacts {
    SystemFacts {
        reports_leader: true,
        has_cluster_file: true,
        tasks: vec!["compact".into()],
        actions: Action::ALL.into(),
        boot_targets: 0..1,
        restartable: vec![(0, true)],
        can_age: true,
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

fn plans(settings: &SeedSettings, failover: Failover, seeds: u64) -> Vec<RunSpec> {
    Calibrated::new(settings, failover, facts()).plans(0..seeds)
}

fn count(plans: &[RunSpec], has: impl Fn(&PlannedFaultSpec) -> bool) -> usize {
    plans.iter().filter(|plan| plan.faults.iter().any(&has)).count()
}

#[test]
fn every_block_of_seeds_has_its_exact_share_of_a_choice() {
    for block in 0..50 {
        let seeds = block * 20..(block + 1) * 20;
        assert_eq!(seeds.filter(|seed| Choices { seed: *seed }.has(choices::seeds(15, "test"))).count(), 3);
    }
}

#[test]
fn plans_can_run_at_every_size_and_failover_time() {
    for nodes in [1, 2, 3, 5, 64] {
        for failover in [Failover::Unknown, Failover::Never, Failover::AfterMs(50), Failover::AfterMs(90_000)]
        {
            let cluster = Calibrated::new(&settings(nodes, "all"), failover, facts());
            cluster.plans(0..20);
            cluster.plans(u64::MAX - 4..u64::MAX);
        }
    }
}

/// The number of seeds within which every possible pair has occurred.
const SEEDS_FOR_ALL_PAIRS: u64 = 3_000;

#[test]
fn every_possible_pair_of_a_start_an_activity_and_a_class_occurs() {
    let cluster = Calibrated::new(
        &settings(3, "all"),
        Failover::AfterMs(300),
        SystemFacts { actions: vec![Action::Rejoin], ..facts() },
    );
    let (generator, mut seen) = (servers::Generator::new(&cluster), BTreeSet::new());
    let start_of = |start: &Start| format!("{start:?}").split('(').next().unwrap().to_owned();
    for number in 0..SEEDS_FOR_ALL_PAIRS {
        let (_, outline, _) = generator.outline(number);
        for episode in &outline.episodes {
            let (start, activity) = (start_of(&outline.start), format!("{:?}", episode.activity));
            for class in episode.strikes.iter().map(|strike| format!("{:?}", Class::of(&strike.fault))) {
                seen.extend([
                    (start.clone(), activity.clone()),
                    (start.clone(), class.clone()),
                    (activity.clone(), class),
                ]);
            }
        }
    }
    let starts = ["FirstBoot", "Fresh", "Aged"].map(String::from);
    let classes = Seed::new(Choices { seed: 0 }, &cluster.settings, &cluster.facts, &cluster).classes();
    assert_eq!(classes.len(), 10, "a cluster that claims nothing gets every class but corruption");
    let jobs = cluster.facts.jobs().into_iter().map(Activity::Job);
    let usual = [Activity::Requests, Activity::Outage, Activity::Restart, Activity::CatchUp];
    let mut wanted = Vec::new();
    for activity in
        usual.into_iter().chain(jobs).chain([Activity::Boot, Activity::Compaction, Activity::Handover])
    {
        let (own_starts, own_classes): (&[String], Vec<Class>) = match activity {
            Activity::Boot => (
                &starts[..1],
                classes.iter().copied().filter(|class| class.is_crash() || class.is_error()).collect(),
            ),
            Activity::Compaction => (&starts[2..], classes.clone()),
            // This activity is defined by its faults.
            Activity::Handover => (
                &starts[1..2],
                vec![
                    Class::PowerLoss,
                    Class::SyncError,
                    Class::DiskError,
                    Class::Partition,
                    Class::Hang,
                    Class::Other,
                ],
            ),
            _ => (&starts, classes.clone()),
        };
        wanted.extend(own_starts.iter().map(|start| (start.clone(), format!("{activity:?}"))));
        wanted.extend(own_classes.iter().map(|class| (format!("{activity:?}"), format!("{class:?}"))));
    }
    wanted.extend(
        starts
            .iter()
            .flat_map(|start| classes.iter().map(move |class| (start.clone(), format!("{class:?}")))),
    );
    wanted.retain(|pair| !seen.contains(pair));
    assert_eq!(wanted, []);
}

#[test]
fn every_crash_point_of_the_boot_is_visited_with_every_fault() {
    let facts = SystemFacts { can_age: false, tasks: Vec::new(), actions: Vec::new(), ..facts() };
    let mut all = Calibrated::new(&settings(1, "all"), Failover::Never, facts).plans(0..200);
    all.retain(|plan| plan.config.rules.boot.from_boot);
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
        ] {
            assert!(
                pairs.contains(&format!("{side}-call /{call} log$/: {fault}")),
                "{side} {call} {fault}: {pairs:?}"
            );
        }
    }
}

#[test]
fn a_plan_whose_faults_all_wait_for_events_is_vacuous_unless_one_fires() {
    // Without the common ending, the final restart has a fixed time.
    let facts = SystemFacts { has_common_ending: true, ..facts() };
    let mut all = Calibrated::new(&settings(1, "all"), Failover::Never, facts).plans(0..80);
    all.retain(|plan| plan.faults.iter().all(|planned| planned.on.is_some()));
    assert!(!all.is_empty());
    assert!(all.iter().all(|plan| plan.minima.is_some_and(|minima| minima.effective_faults == 1)));
}

#[test]
fn a_seed_that_crashes_servers_after_stalls_has_many_attempts_and_mostly_writes_each_key_once() {
    let is_attempt = |planned: &&PlannedFaultSpec| {
        planned.on.as_ref().is_some_and(|trigger| trigger.event.name() == Some(SYNC_AFTER_STALL))
    };
    let attempts = |plan: &RunSpec| plan.faults.iter().filter(is_attempt).count();
    // An operator's jobs would take some of the time.
    let facts = SystemFacts { can_age: false, tasks: Vec::new(), actions: Vec::new(), ..facts() };
    let mut all = Calibrated::new(&settings(3, "all"), Failover::AfterMs(1_200), facts).sampled_plans(0..300);
    all.retain(|plan| attempts(plan) > 0);
    let fewest = all.iter().map(attempts).min();
    assert!(fewest >= Some(15), "{fewest:?}");

    all.iter_mut().for_each(|plan| write_once::apply(plan, false));
    let once = all.iter().filter(|plan| plan.config.workload_settings.write_once_from.is_some()).count();
    assert!(3 * once > 2 * all.len(), "{once} of {}", all.len());
}

#[test]
fn a_task_that_meets_a_disk_error_is_followed_by_writes_once_and_retried_once() {
    let facts = SystemFacts { can_age: false, actions: Vec::new(), ..facts() };
    let cluster = Calibrated::new(&settings(1, "maintain,disk-full"), Failover::Never, facts);
    let generator = servers::Generator::new(&cluster);
    let mut outlines = (0..20).map(|number| generator.outline(number).1);
    let visit = outlines.find(|outline| !outline.clients.is_steady()).unwrap();
    let shape = |episode: &Episode| (episode.causes.len(), episode.traffic.len());
    assert_eq!(visit.episodes[..2].iter().map(shape).collect::<Vec<_>>(), [(1, 2), (2, 1)]);
}

#[test]
fn an_operator_takes_no_outages_from_the_sampled_episodes() {
    let outages = |facts| {
        let cluster = Calibrated::new(&settings(3, "all"), Failover::AfterMs(300), facts);
        let has_outages = |seed: &u64| {
            let seed = Seed::new(Choices { seed: *seed }, &cluster.settings, &cluster.facts, &cluster);
            outline_of_samples(&seed, Start::Fresh)
                .episodes
                .iter()
                .filter(|episode| episode.activity == Activity::Outage)
                .count()
                > 1
        };
        (0..100).filter(has_outages).count()
    };
    let (with, without) =
        (outages(facts()), outages(SystemFacts { tasks: Vec::new(), actions: Vec::new(), ..facts() }));
    assert!(without > 70 && with + 5 > without, "{with} and {without}");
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
    let kinds = squall_engine::nemesis::catalogue::CATALOGUE.iter().filter(|kind| kind.fits(&topology));
    let of_operator = ["maintain", "stop", "rejoin"].map(|name| (name, name));
    for (selection, name) in kinds.map(|kind| (kind.name, kind.fault.name())).chain(of_operator) {
        let all = plans(&settings(5, selection), Failover::AfterMs(300), 20);
        assert_eq!(count(&all, |planned| planned.fault.name() != name), 0, "{selection}");
        assert_eq!(count(&all, |_| true), 20, "{selection}");
    }
}

#[test]
fn default_seeds_use_every_tolerated_fault_and_every_event() {
    let settings = settings(5, "all");
    let all = plans(&settings, Failover::AfterMs(300), 1_600);
    for kind in settings.nemesis.kinds(&settings.config.topology()) {
        assert!(count(&all, |planned| planned.fault.name() == kind.fault.name()) > 0, "{}", kind.name);
    }
    let faults = all.iter().flat_map(|plan| &plan.faults);
    let events: BTreeSet<_> = faults.filter_map(|planned| planned.on.as_ref()?.event.name()).collect();
    assert_eq!(events.len(), 11, "{events:?}");
    assert!(count(&all, |planned| planned.for_ms >= 60_000) > 0);
    assert!(
        all.iter()
            .all(|plan| plan.faults.iter().filter(|planned| planned.fault.name() == "rejoin").count() < 2)
    );
}

/// Exclusions, each with the words that must then be absent from the text of a plan.
const EXCLUSIONS: [(&str, &str); 16] = [
    ("power-loss", "losing tearing lose-unsynced torn-write failed-sync failed-sync-restart disk-full"),
    ("failed-sync-restart", "failed-sync-restart"),
    ("failed-sync", "failed-sync failed-sync-restart"),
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
fn no_generator_uses_an_excluded_fault() {
    for case in 0..60 {
        let mut draw = Choices { seed: case as u64 }.draw("test");
        let more = (0..case / EXCLUSIONS.len()).map(|_| *draw.pick(&EXCLUSIONS));
        let (names, words): (Vec<_>, Vec<_>) = more.chain([EXCLUSIONS[case % EXCLUSIONS.len()]]).unzip();
        let banned: BTreeSet<_> = words.iter().flat_map(|words| words.split(' ')).collect();
        let mut settings = settings(*draw.pick(&[1, 3, 5]), &format!("all,-{}", names.join(",-")));
        assert_eq!(settings.nemesis.to_string().parse().as_ref(), Ok(&settings.nemesis));
        let first = case as u64 * 12;
        let mut all = Calibrated::new(&settings, Failover::AfterMs(300), facts()).plans(first..first + 24);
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
fn an_exclusion_keeps_the_other_faults() {
    let all = plans(&settings(3, "all,-power-loss"), Failover::AfterMs(300), 200);
    for name in ["crash", "crash-all", "slow-sync", "isolate", "maintain", "upgrade"] {
        assert!(count(&all, |planned| planned.fault.name() == name) > 0, "{name}");
    }
    assert!(all.iter().any(|plan| plan.config.rules.boot.from_boot));
    let [usual, without_unused] =
        ["all", "all,-wipe"].map(|text| plans(&settings(3, text), Failover::Never, 40));
    assert!(usual == without_unused);
}

#[test]
fn a_first_boot_is_interrupted_only_on_a_server_that_allows_it() {
    let mut all = plans(&settings(3, "all"), Failover::AfterMs(300), 400);
    all.retain(|plan| plan.config.rules.boot.from_boot);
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
    let facts = SystemFacts { can_age: false, ..facts() };
    let mut all = Calibrated::new(&settings(3, "isolate,crash,crash-all"), Failover::AfterMs(3_000), facts)
        .sampled_plans(0..30);
    all.retain(|plan| plan.config.rules.checks.warm_up_ms.is_some_and(|warm_up_ms| warm_up_ms > 0));
    assert!(all.len() > 20);
    for plan in all {
        let [first, second, ..] = &plan.faults[..] else { panic!("seed {} has too few faults", plan.seed) };
        assert!(second.at_ms > first.at_ms + 3_000, "seed {}: {first}, then {second}", plan.seed);
    }
}

#[test]
fn lease_holders_are_active_several_times_per_lease() {
    let facts = SystemFacts { lease_ms: Some(2_000), has_client_programs: true, ..SystemFacts::default() };
    for (seed, plan) in
        Calibrated::new(&settings(3, "all"), Failover::AfterMs(3_000), facts).plans(0..20).iter().enumerate()
    {
        let mut pauses: Vec<_> = plan.script[0].steps.iter().map(|step| step.pause_ms).collect();
        pauses.sort_unstable();
        assert!(pauses[pauses.len() / 2] < 650, "seed {seed}: {pauses:?}");
    }
}

#[test]
fn clients_give_up_early_only_if_the_workload_has_keys() {
    for has_no_keys in [false, true] {
        let facts = SystemFacts { has_no_keys, ..facts() };
        let plans = Calibrated::new(&settings(3, "all"), Failover::AfterMs(300), facts).plans(0..40);
        let is_impatient = |plan: &RunSpec| plan.config.script_timeout_ms() < plan.config.timeout_ms;
        assert_eq!(plans.iter().any(is_impatient), !has_no_keys);
    }
}

#[test]
fn faults_survive_the_text_format() {
    for plan in plans(&settings(3, "all"), Failover::AfterMs(300), 40) {
        let text: String = plan.faults.iter().map(|planned| format!("{planned}\n")).collect();
        assert_eq!(read_plan(&text).unwrap().faults, plan.faults);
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
        }
        assert!(all.iter().any(|plan| plan.config.rules.clients.targeted_reads), "{mode}");
    }
}

#[test]
fn an_application_begins_with_a_deployment_resets_kills_and_pauses() {
    let facts = SystemFacts {
        is_application: true,
        restartable: vec![(0, false)],
        has_cluster_file: true,
        ..SystemFacts::default()
    };
    let all = Calibrated::new(&settings(3, "all"), Failover::Never, facts).plans(0..60);
    for (plan, name) in all.iter().zip(["stop", "reset", "crash", "pause"]) {
        assert!(plan.faults.iter().filter(|planned| planned.fault.name() == name).count() >= 3, "{name}");
    }
    assert!(
        all[3].faults.iter().all(|planned| planned.fault.name() == "pause"),
        "a restart would erase a leak"
    );
    let waits_for_any_call = |planned: &PlannedFaultSpec| {
        planned.on.as_ref().and_then(|on| on.event.name()) == Some(BEFORE_CRASH_POINT)
    };
    assert_eq!(count(&all, waits_for_any_call), 0);
}

#[test]
fn the_last_outage_can_last_until_the_check_and_only_that_defers_an_operator() {
    let facts = SystemFacts { has_common_ending: true, ..facts() };
    let plans =
        |nemesis| Calibrated::new(&settings(3, nemesis), Failover::AfterMs(300), facts.clone()).plans(0..300);
    let all = ["isolate,crash", "rejoin,crash"].map(plans).concat();
    let is_kept = |planned: &PlannedFaultSpec| EndingEvent::of(planned) == Some(EndingEvent::FaultsEnded);
    let (kept, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|plan| plan.faults.iter().any(is_kept));
    let ends_in_outage = |plan: &&RunSpec| {
        let is_last = |planned: &&PlannedFaultSpec| planned.end_ms() + 1 >= plan.config.duration_ms;
        plan.faults
            .iter()
            .filter(is_last)
            .any(|planned| planned.on.is_none() && planned.fault.name() == "isolate")
    };
    assert!(kept.iter().filter(ends_in_outage).count() > 3);
    assert!(kept.iter().any(|plan| plan.config.rules.machines.defers_retries));
    assert!(others.iter().all(|plan| !plan.config.rules.machines.defers_retries));
}

#[test]
fn a_store_that_only_appends_gets_no_aged_seeds() {
    let mut cluster = Calibrated::new(&settings(1, "all"), Failover::Never, facts());
    let is_aged = |plan: &RunSpec| plan.config.rules.boot.aging_ms.is_some();
    assert!(cluster.plans(0..60).iter().any(is_aged));
    cluster.aged = AgedStore::default();
    assert!(!cluster.plans(0..60).iter().any(is_aged));
}

#[test]
fn transactions_of_a_single_server_get_seeds_with_nothing_but_contention() {
    for (has_transactions, expected) in [(false, 0..1), (true, 15..40)] {
        let facts = SystemFacts { has_transactions, ..facts() };
        let mut plans = Calibrated::new(&settings(1, "all"), Failover::Never, facts).plans(0..100);
        // Sampled episodes would take longer than this.
        plans.retain(|plan| plan.config.rules.clients.slow_clients && plan.config.duration_ms < 3_500);
        assert!(expected.contains(&plans.len()), "{}", plans.len());
        for plan in plans {
            assert!(plan.script.iter().map(|script| script.steps.len()).sum::<usize>() >= 1_000);
        }
    }
}
