//! Plan generation for servers. A server run takes seconds, so each seed follows one profile, and most profiles use a
//! reduced load.
//!
//! | profile | clients | faults |
//! |---|---|---|
//! | full-load | all | the generic faults, plus those in [`full_load`] |
//! | light-load | one per server, for a few failover periods | the generic faults |
//! | crash-point | as in light-load | see [`crash_points`] |
//! | backlog | all, without pauses | a server falls behind and must catch up: see [`backlog`] |
//! | long-outage | as in light-load, but nearly idle | see [`outages`] |
//! | quorum-handover, corruption | as in long-outage | see [`handover`] |
//! | first-boot | as in light-load | one fault before the cluster has formed: see [`first_boot`] |
//! | retry | as in light-load, then idle | a maintenance task fails and is retried: see [`retry`] |
//! | contention | all, without pauses | none: see [`contention`] |
//!
//! Any seed may also have modified [`scripts`] and an operator action. If the user sets the duration, all seeds are
//! full-load. The probabilities are in [`weights`].

mod backlog;
mod contention;
mod crash_points;
mod failover;
mod first_boot;
mod full_load;
mod handover;
mod measuring;
mod outages;
mod retry;
mod scripts;
mod survey;
#[cfg(test)]
mod tests;
mod weights;

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use serde_json::json;
use squall_engine::nemesis::{
    Action, ClientSide, DiskLoss, Family, Fault, FaultSpec, PartitionFault, PlannedFaultSpec, ProcessFault,
    SYNC_AFTER_STALL, Selection, ServerFault, Target, TriggerSpec,
};
use squall_engine::trial::{InvalidPlan, RunContext, RunResult, RunSpec, SeedSettings};
use squall_programs::ServerSystem;
use squall_workloads::Decide;
use squall_workloads::decide::Draw;

use crate::experiment::{ExperimentError, Runner};

pub(super) use failover::Failover;
pub(super) use scripts::WRITE_ONCE_KEYS;
use weights::Weight;

/// The burst sizes to choose from, in operations per client.
const BURST_LENGTHS: [usize; 3] = [2, 4, 8];
/// The minimum number of clients in a seed that is not full-load.
const CLIENTS_MIN: u32 = 3;
/// The fault window of a light-load seed: a multiple of the failover time, with a minimum in milliseconds.
const LIGHT_LOAD_FAILOVERS: u64 = 2;
const LIGHT_LOAD_MS_MIN: u64 = 3_000;
/// The time before the first fault of a light-load seed, in milliseconds. It lets clients write data that can be lost.
const LIGHT_LOAD_WARMUP_MS: u64 = 500;
/// The maximum number of operations per client in a long-outage seed.
const LONG_STEPS_MAX: usize = 50;
/// In a seed that is not full-load, at least one in this many planned operations must succeed.
const STEPS_PER_SUCCESS: u64 = 20;

/// The number of consecutive seeds that share a boot. They also share the servers' random choices during boot, such as
/// the first leader.
const SEEDS_PER_BOOT: u64 = 32;

/// Generates and runs plans for a server cluster and a workload.
pub(super) struct ServerPlans {
    pub(super) usual: Arc<dyn Runner>,
    /// A runner for the same servers with [`WRITE_ONCE_KEYS`] keys, if the workload overwrites values.
    pub(super) write_once: Option<Arc<dyn Runner>>,
    /// The register operations that the configured client does not support.
    pub(super) lacking: Vec<&'static str>,
    /// The operator actions that have a configured command.
    pub(super) actions: Vec<Action>,
    /// The number of nodes, excluding monitor nodes.
    pub(super) servers: u32,
    /// The maintenance tasks that have a configured command.
    pub(super) tasks: Vec<String>,
    /// True if the workload checks timing guarantees, which no server can meet under clock faults.
    pub(super) needs_clocks: bool,
    /// True if operations are multi-statement transactions.
    pub(super) has_transactions: bool,
    /// The indexes of the servers that faults may target during their first boot.
    pub(super) boot_targets: Range<u32>,
    /// The server system, if it supports snapshots. `shares_boots` is true if seeds share boot snapshots.
    pub(super) with_snapshots: Option<ServerSystem>,
    pub(super) shares_boots: bool,
    /// The cache key for measurements: everything that affects a run besides plans and files. `None` disables caching.
    pub(super) identity: Option<String>,
    pub(super) failover: Failover,
    pub(super) survey: OnceLock<survey::Survey>,
}

impl fmt::Debug for ServerPlans {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerPlans").finish_non_exhaustive()
    }
}

impl ServerPlans {
    fn system_of(&self, plan: &RunSpec) -> &dyn Runner {
        &**self
            .write_once
            .as_ref()
            .filter(|_| plan.config.workload_settings.write_once_from.is_some())
            .unwrap_or(&self.usual)
    }

    /// Returns the generic plan for a seed, with unsupported operations replaced by writes.
    fn usual_plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        let mut plan = self.usual.plan(settings, seed);
        for scripted in plan.script.iter_mut().flat_map(|script| &mut script.steps) {
            if self.lacking.iter().any(|function| scripted.step["f"] == *function) {
                scripted.step["f"] = json!("write");
            }
        }
        plan
    }

    /// Makes a plan share its boot with neighboring seeds and reuse its clients, if the servers support that.
    fn with_fewer_starts(&self, mut plan: RunSpec) -> RunSpec {
        let rules = &mut plan.config.rules;
        rules.shared_boot = (self.shares_boots && !rules.from_boot).then_some(plan.seed / SEEDS_PER_BOOT);
        rules.runtimes = self.with_snapshots.as_ref().map(ServerSystem::runtime_options).unwrap_or_default();
        rules.lasting_clients = self.shares_boots;
        plan
    }

    /// Returns a seed's plan, with random variations applied on top of its profile.
    fn varied_plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        let ((mut plan, has_room), decide) = (self.plan_for_profile(settings, seed), Decide::new(seed));
        plan.config.rules.stalls_anywhere = plan.faults.iter().any(|planned| {
            matches!(planned.fault, FaultSpec::Common(Fault::Process(ProcessFault::Slow { .. })))
        }) && weights::STALLS_ANYWHERE.sample(&decide).is_some();
        plan.config.rules.durable_boot = settings.open.duration
            && !plan.faults.is_empty()
            && !plan.config.rules.from_boot
            && weights::DURABLE_BOOT.sample(&decide).is_some();
        if self.needs_clocks && settings.nemesis == Selection::All {
            plan.faults.retain(|planned| planned.fault.family() != Family::Clock);
            let has_faults = !plan.faults.is_empty();
            plan.minima.iter_mut().for_each(|minima| minima.effective_faults *= u64::from(has_faults));
        }
        if has_room {
            self.add_operator(&mut plan, settings, &decide);
        }
        if has_room && let Some(mut draw) = weights::BURSTS.sample(&decide) {
            scripts::gather_in_bursts(&mut plan, *draw.pick(&BURST_LENGTHS));
        }
        // A crash within a protocol step loses only a single write.
        let is_targeted = plan.faults.iter().any(|planned| planned.on.is_some());
        let weight = if is_targeted { weights::TARGETED_WRITE_ONCE } else { weights::WRITE_ONCE };
        if self.write_once.is_some()
            && plan.config.rules.keys_per_second.is_none()
            && weight.sample(&decide).is_some()
        {
            scripts::write_once(&mut plan);
        }
        plan
    }

    /// Returns the plan for a seed's profile, and whether more faults may be added to it.
    fn plan_for_profile(&self, settings: &SeedSettings, seed: u64) -> (RunSpec, bool) {
        let (mut plan, decide) = (self.usual_plan(settings, seed), Decide::new(seed));
        let late_return = weights::LATE_RETURN.sample(&decide).filter(|_| settings.nemesis == Selection::All);
        let has_stalls = plan
            .faults
            .iter()
            .flat_map(|planned| &planned.on)
            .any(|on| on.event.name() == Some(SYNC_AFTER_STALL));
        let full_load_weight = if has_stalls || late_return.is_some() {
            weights::LOAD_DEPENDENT_FULL_LOAD
        } else {
            weights::FULL_LOAD
        };
        let is_full_load =
            !settings.open.duration || plan.faults.is_empty() || full_load_weight.sample(&decide).is_some();
        if !is_full_load {
            let long = self.long_plan(settings, seed).map(|plan| (plan, true));
            let staged = || Some((self.staged_plan(settings, seed)?, false));
            return long.or_else(staged).unwrap_or_else(|| (self.light_load_plan(settings, seed), true));
        }
        // Crashes after stalls need no election, so lengthening them would only reduce their number.
        if weights::STRETCHED_FAULTS.sample(&decide).is_some() && !has_stalls {
            self.stretch_faults(&mut plan, settings, &decide);
        }
        if let Some(mut draw) = late_return {
            self.return_late(&mut plan, settings, &mut draw);
        }
        if settings.open.duration && !plan.faults.is_empty() && self.is_slow(settings) {
            full_load::begin_calmly(&mut plan);
        }
        (plan, true)
    }

    /// Returns the plan for a profile with a scripted scenario, or `None` if the seed has a different profile.
    fn staged_plan(&self, settings: &SeedSettings, seed: u64) -> Option<RunSpec> {
        type Kind = fn(&ServerPlans, &SeedSettings, u64, &mut Draw) -> Option<RunSpec>;
        if settings.nemesis != Selection::All || settings.steps_per_client.is_some() {
            return None;
        }
        let contention_weight =
            if self.has_transactions { weights::TRANSACTIONS_CONTENTION } else { weights::CONTENTION };
        let kinds: [(Weight, Kind); 5] = [
            (weights::CORRUPTION, Self::corruption_plan),
            (weights::QUORUM_HANDOVER, Self::quorum_handover_plan),
            (weights::FIRST_BOOT, Self::first_boot_plan),
            (weights::RETRY, Self::retry_plan),
            (contention_weight, Self::contention_plan),
        ];
        let draw = |(weight, kind): (Weight, Kind)| {
            kind(self, settings, seed, &mut weight.sample(&Decide::new(seed))?)
        };
        kinds.into_iter().find_map(draw).map(with_light_load_minima)
    }

    /// Returns a long-outage plan, or `None` if the seed has a different profile.
    fn long_plan(&self, settings: &SeedSettings, seed: u64) -> Option<RunSpec> {
        let decide = Decide::new(seed);
        let is_very_slow = |_: &Draw| self.failover_ms(settings) > Some(settings.config.duration_ms);
        let further = || weights::SLOW_LONG_OUTAGE.sample(&decide).filter(is_very_slow);
        let mut draw = weights::LONG_OUTAGE.sample(&decide).or_else(further)?;
        let outages = self.draw_outages(settings, &mut draw)?;
        let mut plan = self.usual_plan(&self.with_few_clients(settings, outages.duration_ms), seed);
        if settings.steps_per_client.is_none() {
            scripts::spread(&mut plan, LONG_STEPS_MAX);
        }
        outages.replace_faults(&mut plan);
        Some(with_light_load_minima(plan))
    }

    fn light_load_plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        // Test commands have a fixed count and determine their own duration.
        let faults_ms = match settings.steps_per_client {
            Some(_) => settings.config.duration_ms,
            None => (self.capped_failover_ms(settings) * LIGHT_LOAD_FAILOVERS).max(LIGHT_LOAD_MS_MIN),
        };
        let mut plan =
            self.usual_plan(&self.with_few_clients(settings, LIGHT_LOAD_WARMUP_MS + faults_ms), seed);
        plan.faults = self.usual_plan(&self.with_few_clients(settings, faults_ms), seed).faults;
        plan.faults.iter_mut().for_each(|planned| planned.at_ms += LIGHT_LOAD_WARMUP_MS);

        let tasks = if settings.nemesis == Selection::All { &self.tasks[..] } else { &[] };
        let weight = if tasks.is_empty() { weights::CRASH_POINT } else { weights::MAINTAINED_CRASH_POINT };
        if is_selected(settings, &crash_points::crash(Target::Leader, DiskLoss::Nothing))
            && let Some(mut draw) = weight.sample(&Decide::new(seed))
        {
            plan.faults.clear();
            self.add_crash_point_rounds(&mut plan, settings, tasks, &mut draw);
        }
        with_light_load_minima(plan)
    }

    /// Returns reduced-load settings. Each server keeps one client, which performs its final reads.
    fn with_few_clients(&self, settings: &SeedSettings, duration_ms: u64) -> SeedSettings {
        let mut settings = settings.clone();
        settings.config.duration_ms = duration_ms;
        if settings.open.clients {
            settings.config.clients = self.servers.max(CLIENTS_MIN);
        }
        settings
    }

    fn any_server(&self, draw: &mut Draw) -> Target {
        Target::Server(u32::try_from(draw.below(self.servers.into())).expect("few servers"))
    }

    /// Adds one of the operator `actions` in the first half of the run. An upgrade rolls through all servers.
    fn add_action(&self, plan: &mut RunSpec, actions: &[Action], draw: &mut Draw) {
        let (servers, half_ms) = (self.servers, plan.config.duration_ms / 2);
        if actions.is_empty() || half_ms < u64::from(servers) {
            return;
        }
        let any = self.any_server(draw);
        let action = *draw.pick(actions);
        let targets = match action {
            Action::Upgrade => (0..servers).map(Target::Server).collect(),
            Action::Transfer => vec![Target::Leader],
            _ => vec![*draw.pick(&[Target::Leader, any])],
        };
        let each_ms = half_ms / targets.len() as u64;
        let (first_ms, for_ms) = (draw.below(each_ms), draw.range(1..=each_ms.div_ceil(4)));
        for (nth, target) in (0..).zip(targets) {
            add_fault(
                plan,
                (first_ms + nth * each_ms, for_ms),
                None,
                FaultSpec::Server(action.targeting(target)),
            );
        }
    }

    /// Adds operator actions: those selected explicitly, plus a random action for some seeds under `--nemesis all`.
    fn add_operator(&self, plan: &mut RunSpec, settings: &SeedSettings, decide: &Decide) {
        let under_all = |weight: Weight| weight.sample(decide).filter(|_| settings.nemesis == Selection::All);
        if let Some(mut draw) = under_all(weights::OPERATOR_ACTION) {
            self.add_action(plan, &self.actions, &mut draw);
        }
        let named = settings.nemesis.named_server_faults();
        let actions: Vec<Action> = named.iter().filter_map(ServerFault::action).collect();
        self.add_action(plan, &actions, &mut decide.at("servers.named-action", &[]));
        // If all seeds are full-load, some of them must run the maintenance tasks.
        let is_maintained = named.iter().any(|fault| matches!(fault, ServerFault::Maintain { .. }))
            || !settings.open.duration && under_all(weights::MAINTENANCE).is_some();
        if is_maintained && !self.tasks.is_empty() {
            self.add_crash_point_rounds(
                plan,
                settings,
                &self.tasks,
                &mut decide.at("servers.maintenance", &[]),
            );
        }
        if !named.is_empty() {
            plan.minima.iter_mut().for_each(|minima| minima.effective_faults = 1);
        }
    }
}

fn is_selected(settings: &SeedSettings, fault: &FaultSpec) -> bool {
    settings.nemesis.kinds(&settings.config.topology()).iter().any(|kind| kind.name == fault.name())
}

/// Adds a fault to a plan, with its start time and duration in milliseconds.
fn add_fault(plan: &mut RunSpec, (at_ms, for_ms): (u64, u64), on: Option<TriggerSpec>, fault: FaultSpec) {
    let id = plan.faults.iter().map(|planned| planned.id).max().unwrap_or(0) + 1;
    plan.faults.push(PlannedFaultSpec { id, at_ms, for_ms, on, fault });
    plan.faults.sort_by_key(|planned| planned.at_ms);
}

/// Lowers the minimum activity required of a plan with few clients. Their operations rarely overlap, and one election
/// may take up most of the run.
fn with_light_load_minima(mut plan: RunSpec) -> RunSpec {
    let steps: u64 = plan.script.iter().map(|script| script.steps.len() as u64).sum();
    if let Some(minima) = &mut plan.minima {
        minima.ok = minima.ok.min(steps.div_ceil(STEPS_PER_SUCCESS));
        minima.ok_percent = 100 / STEPS_PER_SUCCESS;
        minima.concurrent_percent = 0;
    }
    plan
}

fn cut_leader() -> FaultSpec {
    PartitionFault::Isolate { target: Target::Leader, clients: ClientSide::Follow }.into()
}

impl Runner for ServerPlans {
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        self.with_fewer_starts(
            self.backlog_plan(settings, seed).unwrap_or_else(|| self.varied_plan(settings, seed)),
        )
    }

    fn give_up_snapshots(&self, reason: &str) {
        self.with_snapshots.iter().for_each(|servers| servers.give_up_snapshots(reason));
    }

    fn check(&self, plan: &RunSpec) -> Result<(), ExperimentError> {
        self.system_of(plan).check(plan)
    }

    fn bugs(&self) -> &[String] {
        &[]
    }

    fn run(&self, plan: &RunSpec, context: &RunContext) -> RunResult {
        self.system_of(plan).run(plan, context)
    }

    fn check_selection(&self, selection: &Selection) -> Result<(), InvalidPlan> {
        for fault in selection.named_server_faults() {
            let name = fault.name();
            let lack = match fault.action() {
                Some(action) if !self.actions.contains(&action) => {
                    format!("for {name} in the table [operator]")
                }
                None if self.tasks.is_empty() => "in the table [maintenance]".into(),
                _ => continue,
            };
            return Err(InvalidPlan::Contradiction(format!(
                "--nemesis {name} needs simulated time, and a command {lack} of the cluster file"
            )));
        }
        Ok(())
    }
}
