//! Runs a plan: starts the system and its clients, steps through the phases, and checks the history.
//!
//! The outcome depends only on the system, the workload and the plan. A run uses one thread and shares nothing with
//! other runs.

mod branches;
mod checks;
mod clients;
mod ending;
mod faults;
mod hosts;
mod inconclusive;
mod names;
mod recovery;
mod scenario;
mod starvation;
mod stop;
mod storm;
mod survivors;

use std::cell::RefCell;
use std::hash::Hasher;
use std::rc::Rc;

use siphasher::sip128::{Hasher128, SipHasher13};
use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_model::encoding::encode_onto;
use squall_model::node::Micros;
use squall_workloads::workload::RunRules;
use squall_workloads::{Client, Workload};

use crate::facts::{Check, CheckResults, Finding, Findings};
use crate::nemesis::{EndingEvent, Endpoint, Exemptions, Interpreter};
use crate::sim::{Panic, RecordedWorld, Simulation};

use super::connector::{Connector, erased};
use super::context::RunContext;
use super::hosted_system::{ConnectClient, HostedSystem};
use super::operations::{Operations, WorkloadOperations};
use super::options::RunOptions;
use super::phase::RunPhase;
use super::plan::Minima;
use super::result::{FaultEpisode, RunResult};
use super::rules::TrialRules;
use super::spec::RunSpec;
use clients::RunClients;
use scenario::{ScriptedRun, missing_scenario};
use stop::Stop;
use storm::Storms;

/// How long to wait for startup if the workload has no operation for testing readiness.
const START_WITHOUT_PING: Micros = Micros::from_millis(200);
/// The extra recovery time allowed for each operation that a client must issue, in milliseconds.
const RECOVERY_PER_OPERATION_MS: u64 = 50;

/// The note added to a run whose nodes all share one thread.
pub const ONE_THREAD: &str = "nodes and checks may share a thread-local variable, so they run on one thread. Only the files and sockets \
    of squall::host are then simulated, and no threads. To get the others, share state through the fields of the System";

/// Runs a plan and returns its result. `connector` connects the clients to the system.
pub(crate) fn run<C: ConnectClient, W: Workload>(
    system: Rc<dyn HostedSystem>,
    connector: Rc<C>,
    workload: Rc<W>,
    plan: &RunSpec<W::Step>,
    context: &RunContext,
) -> RunResult
where
    C::Client: Client<W::Spec>,
{
    let operations = Rc::new(RefCell::new(WorkloadOperations::new(workload, plan)));
    run_any(system, &erased::<C, W>(connector), operations, plan.without_script(), context)
}

/// The non-generic body of [`run`], split out so that it is compiled only once.
fn run_any(
    system: Rc<dyn HostedSystem>,
    connector: &Rc<dyn Connector>,
    operations: Rc<RefCell<dyn Operations>>,
    plan: RunSpec<()>,
    context: &RunContext,
) -> RunResult {
    let clients = RunClients::new(&system, connector, operations, &plan, &context.rules);
    Run::new(system, clients, plan, context).finish()
}

/// A run in progress.
struct Run {
    plan: RunSpec<()>,
    options: RunOptions,
    trial: TrialRules,
    system: Rc<dyn HostedSystem>,
    world: Rc<RefCell<dyn RecordedWorld>>,
    simulation: Simulation,
    names: Vec<String>,
    clients: RunClients,
    phases: Vec<(RunPhase, u64)>,
    nemesis: Interpreter,
    /// The nemesis is idle until this many milliseconds into the chaos phase.
    nemesis_idle_until_ms: u64,
    faults: Vec<FaultEpisode>,
    /// The findings that stopped the run.
    findings: Vec<Finding>,
    /// The findings from the first violation of an internal invariant.
    breach: Option<Vec<Finding>>,
    checks: CheckResults,
    storms: Storms,
    recovery_us: Option<(u64, u64)>,
    /// The last time at which a fault restarted a server.
    last_restart: Option<Micros>,
    /// The start of the current period in which a client is waiting and no fault is active.
    service_due_since: Micros,
    /// The time until which TCP's backoff prolongs the faults that have ended. No time limit runs before it.
    backoff_until: Micros,
    /// The start of the current period in which at least one client is waiting.
    waiting_since: Micros,
    /// The number of operations that had been issued when the warm-up ended, and when the chaos phase ended.
    warm_up_operations: usize,
    chaos_operations: usize,
    /// The number of operations that had been issued when the first fault began.
    undisturbed_operations: Option<usize>,
    /// The activity without which the run is vacuous. It is known once the chaos phase has ended.
    required_activity: Option<Minima>,
    /// True if the servers are external programs, which may support snapshots.
    has_programs: bool,
    /// True while a shared boot continues in the chaos phase.
    is_aging: bool,
    skips_recovery: bool,
}

impl Run {
    fn new(
        system: Rc<dyn HostedSystem>,
        mut clients: RunClients,
        plan: RunSpec<()>,
        context: &RunContext,
    ) -> Self {
        let (options, trial) = (context.options, context.rules.clone());
        let (simulation, world) = hosts::Startup {
            system: &system,
            plan: &plan,
            options,
            has_one_thread: trial.has_one_thread,
            clients: std::mem::take(&mut clients.futures),
            crash_signals: &clients.crash_signals,
            values: &clients.shared.values,
        }
        .start();
        let spared = (clients.spared > 0).then(|| system.nodes().len() - clients.spared);
        let exemptions = Exemptions { spared, selections: trial.server_faults.clone() };
        let mut nemesis = Interpreter::new(plan.faults.clone(), plan.limits).exempting(exemptions);
        if plan.config.has_common_ending() {
            nemesis = nemesis.deferring_ending();
        }
        Self {
            options,
            trial,
            world,
            simulation,
            names: system.nodes().iter().map(|node| plan.config.names.at_start(node.as_str())).collect(),
            clients,
            phases: vec![(RunPhase::Start, 0)],
            nemesis: plan
                .config
                .counterfactual
                .iter()
                .fold(nemesis, |nemesis, counterfactual| counterfactual.applied_to(nemesis)),
            nemesis_idle_until_ms: 0,
            faults: Vec::new(),
            findings: Vec::new(),
            breach: None,
            checks: CheckResults::default(),
            storms: Storms::default(),
            recovery_us: None,
            last_restart: None,
            service_due_since: Micros(0),
            waiting_since: Micros(0),
            backoff_until: Micros(0),
            warm_up_operations: 0,
            chaos_operations: 0,
            undisturbed_operations: None,
            required_activity: None,
            has_programs: plan.config.system().has_programs,
            is_aging: false,
            skips_recovery: context.skips_recovery,
            system,
            plan,
        }
    }

    /// Runs all phases and returns the outcome.
    fn finish(mut self) -> RunResult {
        self.lose_messages();
        self.list_checks();
        if let Err(Stop::Findings(findings)) = self.run_phases() {
            self.findings = findings;
        }
        squall_libc_shim::watch(false);
        let notes = self.count_fault_effects();
        let mut outcome = self.judge();
        outcome.findings.add_notes(notes);
        outcome
    }

    /// Registers the individual messages that the plan drops. Entries for nonexistent nodes are ignored.
    fn lose_messages(&self) {
        let endpoint = |name: &String| {
            let client = name.strip_prefix('c').and_then(|number| number.parse().ok());
            let client = client.filter(|index| *index < self.clients.crash_signals.len());
            let server = self.names.iter().position(|server| server == name);
            server.map(Endpoint::Server).or(client.map(Endpoint::Client))
        };
        for message in &self.plan.lost_messages {
            if let (Some(from), Some(to)) = (endpoint(&message.from), endpoint(&message.to)) {
                self.world.borrow_mut().lose_message(from, to, message);
            }
        }
    }

    fn run_phases(&mut self) -> Result<(), Stop> {
        if self.plan.config.rules.scripted && self.clients.scenario.is_none() {
            return Err(missing_scenario().into());
        }
        let settle_max = match self.clients.scenario.clone() {
            // Recovery operations could overwrite or repeat the values that a scenario has written.
            Some(state) => {
                ScriptedRun::new(self, state).finish()?;
                self.recovery_bound()
            }
            None => {
                self.run_start()?;
                self.run_chaos()?;
                self.relieve_starved_clients()?;
                self.required_activity = self.activity_after_chaos();
                self.run_recovery()?
            }
        };
        self.await_named_clients()?;
        self.run_final_reads()?;
        self.run_final_rounds()?;
        self.note_held(Check::Recovery);
        self.await_end_of_storm()?;
        self.await_final_health()?;
        self.compare_replicas()?;
        self.run_restarted_nodes()?;
        self.settle(settle_max)?;
        self.await_write_during_outage(EndingEvent::FinalReadsDone)?;
        self.enter(RunPhase::Done);
        Ok(())
    }

    /// Steps until the system is set up and responds, and begins the chaos phase.
    fn run_start(&mut self) -> Result<(), Stop> {
        while self.clients.shared.setup.is_pending() {
            if self.now() > self.clients.start_max {
                return Err(self.clients.shared.setup.timed_out(self.clients.start_max.0 / 1_000).into());
            }
            self.step()?;
        }
        let starts_at_once = self.plan.config.rules.boot.from_boot
            || !self.trial.boot_faults.is_empty()
            || !self.system.running_clients().is_empty();
        let RunRules { start_extra_ms, has_no_ping, .. } = self.clients.rules;
        self.step_until(
            Micros(self.clients.start_max.0 + Micros::from_millis(start_extra_ms).0),
            |run| {
                let has_started = run.clients.shared.progress.borrow().has_answered
                    || starts_at_once
                    || has_no_ping && run.now() >= START_WITHOUT_PING;
                has_started && run.trial.external_setup.as_ref().is_none_or(|setup| !setup.is_pending())
            },
            CheckKind::Start,
            "the system did not respond",
        )?;
        self.end_shared_boot()?;
        if self.plan.begins_with_schedule() {
            // Start an explicit schedule from converged replicas, so that it has the same effect in every run.
            self.settle(Micros::from_millis(self.plan.config.rules.start_ms()))?;
        }
        self.enter(RunPhase::Chaos);
        Ok(())
    }

    /// Returns the words with which a liveness violation describes the time after the chaos phase.
    fn after_faults(&self) -> &'static str {
        if self.faults.is_empty() { "without any fault" } else { "after all faults had ended" }
    }

    fn run_chaos(&mut self) -> Result<(), Stop> {
        let began = self.now();
        self.clients.shared.progress.borrow_mut().chaos_began = began;
        // Startup time does not count as downtime.
        self.service_due_since = began;
        let scheduled = self.plan.scheduled_ms();
        for ms in 0..self.plan.config.duration_ms {
            if ms == scheduled.start {
                self.begin_schedule()?;
            }
            if ms == scheduled.end && self.options.until_end_of_schedule {
                return Err(Stop::EndOfSchedule);
            }
            if Some(ms) == self.plan.config.rules.checks.warm_up_ms {
                self.warm_up_operations = self.clients.operations.borrow().issued();
            }
            self.advance_aging(ms)?;
            self.branch_if_due();
            self.tick_nemesis(began)?;
            self.step()?;
            if scheduled.contains(&ms) {
                // A schedule holds messages back, as a fault does.
                (self.waiting_since, self.service_due_since) = (self.now(), self.now());
            }
            self.check_availability(began)?;
            self.check_recovery()?;
            if self.storms.has_begun() {
                break;
            }
        }
        if self.plan.config.gap_max_ms > 0 {
            self.note_held(Check::Availability);
        }
        if self.skips_recovery { Err(Stop::EndOfChaos) } else { Ok(()) }
    }

    /// Checks that operations succeed during chaos as often as the plan requires.
    fn check_availability(&mut self, chaos_began: Micros) -> Result<(), Stop> {
        let gap_max = Micros::from_millis(self.plan.config.gap_max_ms);
        let (is_idle, last) = {
            let progress = self.clients.shared.progress.borrow();
            (progress.in_flight == progress.sticky_in_flight, progress.last_success)
        };
        // No operation can succeed while all clients are idle.
        if is_idle || self.now() < self.backoff_until {
            self.waiting_since = self.now();
        }
        let last = last.max(chaos_began).max(self.waiting_since);
        if gap_max.0 == 0 || self.now().0 - last.0 <= gap_max.0 {
            return Ok(());
        }
        let complaint = "no operation succeeded, though the faults left a majority working,";
        self.hang_or_restart(CheckKind::Availability, complaint, gap_max)
    }

    /// Checks that the service recovers whenever no fault is active, even during the chaos phase. If a client is
    /// waiting, some operation must succeed within the plan's recovery time limit.
    fn check_recovery(&mut self) -> Result<(), Stop> {
        let now = self.now();
        let (is_idle, last) = {
            let progress = self.clients.shared.progress.borrow();
            (progress.in_flight == progress.sticky_in_flight, progress.last_success)
        };
        let is_excused = self.is_disturbed() || self.clients.operations.borrow().is_in_progress(None);
        if is_idle || is_excused {
            self.service_due_since = now;
        }
        let since = self.service_due_since.max(last);
        // A client with a long timeout may still be waiting for a request that a fault has dropped.
        let config = &self.plan.config;
        let extra_ms = config.script_timeout_ms().saturating_sub(config.timeout_ms);
        let bound = Micros::from_millis(config.recovery_ms + extra_ms);
        if now.0 - since.0 > bound.0 {
            let complaint = "no fault was active and clients waited, but no operation succeeded";
            return self.hang_or_restart(CheckKind::Recovery, complaint, bound);
        }
        self.check_writes(is_excused, bound)
    }

    /// Checks that a user's system does not keep failing writes while no fault is active, even if it answers reads.
    fn check_writes(&mut self, is_excused: bool, bound: Micros) -> Result<(), Stop> {
        let config = &self.plan.config;
        if !(config.system().has_later_schemas && config.rules.semantics.requires_writes) {
            return Ok(());
        }
        let progress = &self.clients.shared.progress;
        if is_excused || self.has_programs && self.is_operator_busy() {
            progress.borrow_mut().writes.reset(self.now());
        }
        if !progress.borrow().writes.is_stuck(self.clients.servers, bound) {
            return Ok(());
        }
        self.hang_or_restart(CheckKind::Recovery, "no fault was active, but no write succeeded", bound)
    }

    /// Returns true while a fault is active, or TCP's backoff prolongs it.
    fn is_disturbed(&self) -> bool {
        self.now() < self.backoff_until || self.nemesis.active().next().is_some()
    }

    /// Returns true if an operator's action on any node has steps left.
    fn is_operator_busy(&self) -> bool {
        (0..self.names.len()).any(|server| self.world.borrow().is_operator_busy(server))
    }

    /// Returns the recovery time limit after the chaos phase: the plan's limit plus an allowance per client operation.
    fn recovery_bound(&self) -> Micros {
        let clients = self.clients.crash_signals.len().max(1);
        let per_client = self.clients.operations.borrow().required() / clients;
        Micros::from_millis(self.plan.config.recovery_ms + RECOVERY_PER_OPERATION_MS * per_client as u64)
    }

    fn now(&self) -> Micros {
        self.simulation.now()
    }

    fn enter(&mut self, phase: RunPhase) {
        self.phases.push((phase, self.now().0));
        self.clients.shared.phase.enter(phase);
    }

    /// Simulates one millisecond.
    fn step(&mut self) -> Result<(), Stop> {
        let now = self.now();
        self.clients.shared.progress.borrow_mut().now = now;
        self.clients.shared.clock.set_now(now);
        self.system.begin_step(now);
        self.simulation
            .step(&self.trial.allowed_panics)
            .map_err(|panics| self.stop_for_panics(panics, now))?;
        squall_libc_shim::heartbeat();
        self.offer_snapshot()?;
        if squall_libc_shim::escape().is_some() {
            return Err(Stop::Escape);
        }
        if self.breach.is_none()
            && let Err(breach) = self.system.probe()
        {
            self.breach = Some(breach);
        }
        if self.has_programs && self.breach.is_none() {
            self.watch_storms()?;
        }
        self.watch_survivors()?;
        // By default, continue after an invariant violation, because its effects on clients explain it best.
        if self.options.until_breach && self.breach.is_some() { Err(Stop::Breach) } else { Ok(()) }
    }

    fn stop_for_panics(&self, panics: Vec<Panic>, at: Micros) -> Stop {
        Stop::Findings(Panic::findings(panics, &self.names, at))
    }

    /// Steps until `is_done` returns true. Returns a violation if that takes longer than `bound`.
    fn step_until(
        &mut self,
        bound: Micros,
        is_done: impl Fn(&Self) -> bool,
        check: CheckKind,
        complaint: &str,
    ) -> Result<(), Stop> {
        let mut began = self.now();
        while !is_done(self) {
            if self.now() < self.backoff_until || self.clients.operations.borrow().is_in_progress(None) {
                began = self.now();
            }
            // A slow server may take a long time over the final reads, so report a hang only if none succeeds.
            if self.clients.shared.phase.current() == RunPhase::Quiet
                && self.plan.config.system().has_patient_final_reads
            {
                began = began.max(self.clients.shared.progress.borrow().last_success);
            }
            if self.now().0 - began.0 > bound.0 {
                self.hang_or_restart(check, complaint, bound)?;
            }
            self.step()?;
        }
        Ok(())
    }

    /// Advances the simulation until the system passes its final state check, or until `bound` has elapsed.
    fn settle(&mut self, bound: Micros) -> Result<(), Stop> {
        let began = self.now().max(self.backoff_until);
        loop {
            let is_up = |server| self.world.borrow().is_up(server);
            let Err(violation) = self.system.settled(&is_up) else { return Ok(()) };
            if self.now().0 > began.0 + bound.0 {
                return Err(Finding::from(violation).into());
            }
            self.step()?;
        }
    }

    /// Announces a hang to the machines, and returns the violation for something that did not happen within `bound`.
    fn hang(&self, check: CheckKind, complaint: &str, bound: Micros) -> Finding {
        self.world.borrow().note_hang();
        let steps = self.world.borrow().node_states();
        let steps = steps.iter().map(|state| self.plan.config.names.at_start(state)).collect();
        let hang = Violation {
            steps,
            ..Violation::of(check, ViolationKind::Hang, format!("{complaint} within {} ms", bound.0 / 1_000))
        };
        self.clients.operations.borrow().liveness_violation(hang, !self.faults.is_empty()).into()
    }

    fn judge(mut self) -> RunResult {
        let (inconclusive_reason, minima) =
            (self.inconclusive_reason(), self.required_activity.or(self.minima()));
        let check_results = self.take_check_results();
        let others = self.findings.into_iter().filter(|finding| !finding.is_gap());
        let mut outcome = RunResult {
            findings: Findings(
                inconclusive_reason
                    .into_iter()
                    .chain(others)
                    .chain(self.breach.into_iter().flatten())
                    .collect(),
            ),
            check_results,
            faults: self.faults,
            outside_model: self.nemesis.outside_model(),
            phases: self.phases,
            simulated_us: self.simulation.now().0,
            recovery_us: self.recovery_us,
            turmoil_datagrams: self.system.turmoil_datagrams(),
            ..RunResult::empty(self.names)
        };
        outcome.findings.add_notes(self.trial.has_one_thread.then(|| ONE_THREAD.to_owned()));
        drop(self.simulation);
        let operations = &self.clients.operations;
        // A run that failed during its chaos phase has no count for the end of that phase.
        let under_faults = self.warm_up_operations.min(self.chaos_operations)..self.chaos_operations;
        operations.borrow_mut().judge(minima, under_faults, &self.trial, &mut outcome);
        if self.plan.config.rules.scripted {
            // A scenario has its own assertions, so a short history does not make it vacuous.
            outcome.findings.0.retain(|finding| !matches!(finding, Finding::TooLittle { .. }));
        }

        let mut digest = SipHasher13::new_with_keys(self.plan.key, 1);
        let mut bytes = Vec::new();
        for line in &outcome.lines {
            bytes.clear();
            encode_onto(line, &mut bytes);
            digest.write(&bytes);
        }
        let mut world = self.world.borrow_mut();
        if let Some(of_world) = world.digest() {
            digest.write(&of_world.to_le_bytes());
        }
        outcome.node_events = world.node_events();
        outcome.messages = world.message_counts();
        outcome.node_states = world.node_states();
        outcome.trace = world.take_trace();
        outcome.coverage = world.take_coverage();
        outcome.findings.add_notes(world.bounds_hit());
        outcome.digest = format!("{:032x}", digest.finish128().as_u128());
        names::in_records(&self.plan.config.names, &mut outcome);
        outcome
    }
}
