//! The plans of servers. Beyond what every system gets, a seed may have bursts of operations, keys that are written once, faults
//! whose lengths fit the failover of these servers, a server that returns late, and an action of their operator.

use std::fmt;
use std::sync::{Arc, OnceLock};

use serde_json::json;
use squall_workloads::Decide;
use squall_workloads::decide::Draw;

use crate::experiment::{ExperimentError, Runner};
use squall_engine::nemesis::{
    self, Action, ClientSide, DiskLoss, PartitionFault, ProcessFault, SYNC_AFTER_STALL, Selection, Target,
};
use squall_engine::nemesis::{Disturbance, PlannedDisturbance, ServerFault};
use squall_engine::trial::InvalidPlan;
use squall_engine::trial::{Actor, RunOptions, RunPhase, Simulator};
use squall_engine::trial::{RunContext, RunResult, RunSettings, RunSpec, SeedSettings};

/// The number of keys of a plan whose writes each get a key of their own. A slot has a new key every second.
pub(super) const WRITE_ONCE_KEYS: u32 = 64;
/// The shares of the seeds that have such keys, without and with aimed crashes, in parts per million.
const WRITE_ONCE_PPM: u32 = 200_000;
const AIMED_WRITE_ONCE_PPM: u32 = 800_000;
/// The shares of the seeds that have bursts, stretched faults, a late return and an action.
const BURSTS_PPM: u32 = 250_000;
const STRETCHED_PPM: u32 = 400_000;
const LATE_RETURN_PPM: u32 = 120_000;
const ACTION_PPM: u32 = 400_000;
/// The numbers of operations of a client in a burst.
const BURST_LENGTHS: [usize; 3] = [2, 4, 8];
/// The failover for which the lengths of faults are drawn, and the shortest time over which they are, in milliseconds.
const USUAL_FAILOVER_MS: u64 = 400;
const HORIZON_MS_MIN: u64 = 2_000;
/// The time for which the leader is cut off in the run that measures a failover, and the pause of the clients there.
const MEASURED_MS: u64 = 2_500;
const MEASURING_PAUSE_MS: u32 = 100;

/// Servers under a workload.
pub(super) struct ServerPlans {
    pub(super) usual: Arc<dyn Runner>,
    /// The same servers with [`WRITE_ONCE_KEYS`] keys, if their workload overwrites values.
    pub(super) write_once: Option<Arc<dyn Runner>>,

    /// The functions of registers for which the clients have no request.
    pub(super) lacking: Vec<&'static str>,
    /// The actions for which the operator has commands.
    pub(super) actions: Vec<Action>,
    /// The number of nodes that are no monitors.
    pub(super) servers: u32,
    /// The time that the servers need to replace their leader, in milliseconds, once it is known.
    pub(super) failover_ms: OnceLock<u64>,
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

    /// Returns the plan that every system gets, with a write in place of each operation that the clients cannot issue.
    fn usual_plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        let mut plan = self.usual.plan(settings, seed);
        for scripted in plan.script.iter_mut().flat_map(|script| &mut script.steps) {
            if self.lacking.iter().any(|function| scripted.step["f"] == *function) {
                scripted.step["f"] = json!("write");
            }
        }
        plan
    }

    fn failover_ms(&self, settings: &SeedSettings) -> u64 {
        *self.failover_ms.get_or_init(|| self.measure_failover_ms(&settings.config))
    }

    /// Cuts the leader off in one short run, and returns the longest time in which no operation succeeded. That run is the same
    /// for every seed, so a seed still gives one plan.
    fn measure_failover_ms(&self, config: &RunSettings) -> u64 {
        let (clients, duration_ms) = (config.nodes, MEASURED_MS + USUAL_FAILOVER_MS);
        let config = RunSettings { clients, duration_ms, timeout_ms: 200, ..config.clone() };
        let settings =
            SeedSettings { config, nemesis: Selection::None, steps_per_client: None, swarm: false };
        let mut plan = self.usual_plan(&settings, 0);
        plan.script
            .iter_mut()
            .flat_map(|script| &mut script.steps)
            .for_each(|step| step.pause_ms = MEASURING_PAUSE_MS);
        let fault = cut_leader();
        plan.faults = vec![PlannedDisturbance {
            id: 1,
            at_ms: USUAL_FAILOVER_MS,
            for_ms: MEASURED_MS,
            on: None,
            fault,
        }];
        let outcome = self
            .usual
            .run(&plan, &RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() }.into());
        let chaos_ms = outcome
            .phases
            .iter()
            .find(|(phase, _)| *phase == RunPhase::Chaos)
            .map(|(_, at_us)| at_us / 1_000);
        // A cut leader may go on to serve reads.
        let is_write = |f: &str| !f.starts_with("read") && f != "poll";
        let successes = outcome.lines.iter().filter(|line| {
            line.kind == "ok" && is_write(&line.f) && matches!(line.process, Actor::Process(_))
        });
        let times: Vec<u64> =
            chaos_ms.into_iter().chain(successes.map(|line| line.time / 1_000_000)).collect();
        times.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or(0)
    }

    /// Replaces the faults by fewer and longer ones, in the proportion of the servers' failover to the usual one.
    fn stretch_faults(&self, plan: &mut RunSpec, settings: &SeedSettings, decide: &Decide) {
        let (mut topology, factor_max) = (plan.config.topology(), plan.config.duration_ms / HORIZON_MS_MIN);
        if factor_max < 2 || self.servers < 2 || plan.faults.is_empty() {
            return;
        }
        let factor = (self.failover_ms(settings) / USUAL_FAILOVER_MS).clamp(1, factor_max);
        (topology.horizon_ms, topology.recovery_ms) =
            (topology.horizon_ms / factor, topology.recovery_ms / factor);
        let mut faults = nemesis::draw_plan(&settings.nemesis, decide, &topology);
        for planned in &mut faults {
            // A crash at an event needs no election to do its harm.
            let for_ms = if planned.on.is_some() { planned.for_ms } else { planned.for_ms * factor };
            (planned.at_ms, planned.for_ms) = (planned.at_ms * factor, for_ms);
        }
        if nemesis::check_plan(&faults, &plan.config.topology()).is_ok() {
            plan.faults = faults;
        }
    }

    /// Begins the plan with an election and a restart of all servers. One of them returns only when the others have served for a
    /// while, and their leader is then cut off. If a restart has taken a term or an epoch, the old log now looks like the newer one.
    fn return_late(&self, plan: &mut RunSpec, settings: &SeedSettings, draw: &mut Draw) {
        let (servers, step_ms_max) = (self.servers, plan.config.duration_ms / 8);
        if servers < 3 || step_ms_max < USUAL_FAILOVER_MS {
            return;
        }
        let tenth_ms = (self.failover_ms(settings) * 5 / 4).clamp(USUAL_FAILOVER_MS, step_ms_max) / 10;
        let target = Target::Server(u32::try_from(draw.below(servers.into())).expect("few servers"));
        let loss = *draw.pick(&[DiskLoss::Nothing, DiskLoss::Nothing, DiskLoss::Unsynced]);
        // The beginnings and the lengths, in tenths of a failover.
        let parts = [
            (2, 15, cut_leader()),
            (22, 31, ProcessFault::Crash { target, loss }.into()),
            (23, 1, ProcessFault::CrashAll { loss }.into()),
            (52, 20, cut_leader()),
        ];
        let last_id = plan.faults.iter().map(|fault| fault.id).max().unwrap_or(0);
        plan.faults.retain(|planned| planned.at_ms >= 80 * tenth_ms);
        let planned = |(id, (at, length, fault)): (u32, (u64, u64, Disturbance))| PlannedDisturbance {
            id,
            at_ms: at * tenth_ms,
            for_ms: length * tenth_ms,
            on: None,
            fault,
        };
        plan.faults.splice(..0, (last_id + 1..).zip(parts).map(planned));
    }

    /// Adds one of these actions in the first half of the run. An upgrade goes from server to server.
    fn add_action(&self, plan: &mut RunSpec, actions: &[Action], draw: &mut Draw) {
        let (servers, half_ms) = (self.servers, plan.config.duration_ms / 2);
        if actions.is_empty() || half_ms < u64::from(servers) {
            return;
        }
        let any = Target::Server(u32::try_from(draw.below(servers.into())).expect("few servers"));
        let action = *draw.pick(actions);
        let targets = match action {
            Action::Upgrade => (0..servers).map(Target::Server).collect(),
            Action::Transfer => vec![Target::Leader],
            _ => vec![*draw.pick(&[Target::Leader, any])],
        };
        let (each_ms, last_id) =
            (half_ms / targets.len() as u64, plan.faults.iter().map(|fault| fault.id).max());
        let (first_ms, for_ms) = (draw.below(each_ms), draw.range(1..=each_ms.div_ceil(4)));
        for (nth, target) in (0..).zip(targets) {
            let (id, at_ms) = (last_id.unwrap_or(0) + 1 + nth, first_ms + u64::from(nth) * each_ms);
            plan.faults.push(PlannedDisturbance {
                id,
                at_ms,
                for_ms,
                on: None,
                fault: Disturbance::Server(action.aimed_at(target)),
            });
        }
        plan.faults.sort_by_key(|planned| planned.at_ms);
    }
}

fn cut_leader() -> Disturbance {
    PartitionFault::Isolate { target: Target::Leader, clients: ClientSide::Follow }.into()
}

/// Lets every client issue its operations in bursts, which begin at about the same times for all.
fn gather_in_bursts(plan: &mut RunSpec, length: usize) {
    let steps = || plan.script.iter().flat_map(|script| &script.steps);
    let all_ms: usize = steps().map(|step| step.pause_ms as usize).sum();
    let pause_ms = u32::try_from(all_ms * length / steps().count().max(1)).expect("a few pauses");
    for (nth, step) in plan.script.iter_mut().flat_map(|script| script.steps.iter_mut().enumerate()) {
        step.pause_ms = if nth % length == 0 { pause_ms } else { 0 };
    }
}

/// Moves the writes to keys of their own. No later write then hides that one is lost. Compare-and-sets and reads stay on few keys.
fn write_once(plan: &mut RunSpec) {
    let (shared, clients) = (plan.config.keys, plan.config.clients);
    for (client, script) in (0..).zip(&mut plan.script) {
        let writes = script.steps.iter_mut().filter(|scripted| scripted.step["f"] == "write");
        for (nth, scripted) in (0..).zip(writes) {
            scripted.step["slot"] = json!(shared + (nth * clients + client) % (WRITE_ONCE_KEYS - shared));
        }
    }
    plan.config.keys = WRITE_ONCE_KEYS;
    plan.config.workload_settings.write_once_from = Some(shared);
    // Such a plan tests durability, and keeps its writes apart on purpose.
    plan.minima.iter_mut().for_each(|minima| minima.concurrent_percent = 0);
}

impl Runner for ServerPlans {
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        let (mut plan, decide) = (self.usual_plan(settings, seed), Decide::new(seed));
        let has =
            |site, ppm| Some(decide.at(site, &[])).and_then(|mut draw| draw.chance(ppm).then_some(draw));
        if let Some(mut draw) = has("servers.bursts", BURSTS_PPM) {
            gather_in_bursts(&mut plan, *draw.pick(&BURST_LENGTHS));
        }
        // Crashes after stalls need no election, and would only become fewer.
        let has_stalls = plan
            .faults
            .iter()
            .flat_map(|planned| &planned.on)
            .any(|on| on.event.name() == Some(SYNC_AFTER_STALL));
        if has("servers.stretched", STRETCHED_PPM).is_some() && !has_stalls {
            self.stretch_faults(&mut plan, settings, &decide);
        }
        let under_all = |site, ppm| has(site, ppm).filter(|_| settings.nemesis == Selection::All);
        if let Some(mut draw) = under_all("servers.late-return", LATE_RETURN_PPM) {
            self.return_late(&mut plan, settings, &mut draw);
        }
        // A crash inside a step takes a single write.
        let is_aimed = plan.faults.iter().any(|planned| planned.on.is_some());
        if self.write_once.is_some()
            && has("servers.write-once", if is_aimed { AIMED_WRITE_ONCE_PPM } else { WRITE_ONCE_PPM })
                .is_some()
        {
            write_once(&mut plan);
        }
        if let Some(mut draw) = under_all("servers.action", ACTION_PPM) {
            self.add_action(&mut plan, &self.actions, &mut draw);
        }
        let named = named_actions(&settings.nemesis);
        if !named.is_empty() {
            self.add_action(&mut plan, &named, &mut decide.at("servers.named-action", &[]));
            plan.minima.iter_mut().for_each(|minima| minima.effective_faults = 1);
        }
        plan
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
        let Some(action) = named_actions(selection).into_iter().find(|action| !self.actions.contains(action))
        else {
            return Ok(());
        };
        let name = action.name();
        Err(InvalidPlan::Contradiction(format!(
            "--nemesis {name} needs simulated time, and a command for {name} in the table [operator] of the cluster file"
        )))
    }
}

/// Returns the actions of the operator that a selection names.
fn named_actions(selection: &Selection) -> Vec<Action> {
    selection.named_server_faults().iter().filter_map(ServerFault::action).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::experiment::{Experiment, ExperimentConfig};

    /// The built-in cluster in the place of servers. It keeps the settings of the runs that measure it.
    #[derive(Debug)]
    struct Measured(Experiment, Mutex<Vec<RunSettings>>);

    impl Runner for Measured {
        fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
            self.1.lock().unwrap().extend((!settings.swarm).then(|| settings.config.clone()));
            self.0.spec(seed)
        }

        fn check(&self, _: &RunSpec) -> Result<(), ExperimentError> {
            Ok(())
        }

        fn bugs(&self) -> &[String] {
            &[]
        }

        fn run(&self, plan: &RunSpec, _: &RunContext) -> RunResult {
            self.0.execute(plan)
        }
    }

    fn measured() -> (Arc<Measured>, SeedSettings) {
        let experiment = ExperimentConfig::default().experiment().unwrap();
        let config = experiment.settings().clone();
        let settings = SeedSettings { config, nemesis: Selection::All, steps_per_client: None, swarm: true };
        (Arc::new(Measured(experiment, Mutex::default())), settings)
    }

    #[test]
    fn some_seeds_keep_a_server_down_through_a_restart_of_all_until_the_leader_is_cut_off() {
        let (usual, settings) = measured();
        let plans = ServerPlans {
            usual,
            write_once: None,
            lacking: Vec::new(),
            actions: Vec::new(),
            servers: 5,
            failover_ms: 800.into(),
        };
        let has_late_return = |seed: &u64| {
            let plan = plans.plan(&settings, *seed);
            assert_eq!(nemesis::check_plan(&plan.faults, &plan.config.topology()), Ok(()));
            let [first, one, all, second, ..] = &plan.faults[..] else { return false };
            [first, second].iter().all(|cut| cut.fault == cut_leader())
                && all.fault.to_string().starts_with("crash-all")
                && one.at_ms < all.at_ms
                && (all.end_ms() + 1_600..one.end_ms()).contains(&second.at_ms)
        };
        assert!((5..=20).contains(&(0..100).filter(has_late_return).count()));
    }

    #[test]
    fn the_measured_failover_does_not_depend_on_the_seed_that_comes_first() {
        let (system, settings) = measured();
        for seed in 0..12 {
            let usual = system.clone();
            ServerPlans {
                usual,
                write_once: None,
                lacking: Vec::new(),
                actions: Vec::new(),
                servers: 5,
                failover_ms: OnceLock::new(),
            }
            .plan(&settings, seed);
        }
        let measured = system.1.lock().unwrap();
        assert!(measured.len() > 2 && measured.iter().all(|config| *config == measured[0]), "{measured:?}");
    }
}
