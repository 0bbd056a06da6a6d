//! Runs a plan: starts the system and its clients, steps through the phases, and checks the history.
//!
//! | Phase | Entered by | Faults | What must hold |
//! |---|---|---|---|
//! | `Start` | `Run::new` | A scenario's faults at boot | The system responds in time. |
//! | `Chaos` | `run_start` | The plan's, or a scenario's | Operations succeed between faults, and writes during a tolerated outage. |
//! | `Liveness` | `run_recovery`, or a scenario | The ending's, one at a time | An operation on every key succeeds. |
//! | `Quiet` | `run_final_checks` | None, and at last one outage | The final reads succeed, and the replicas agree. |
//! | `Done` | `run_phases` | | The history is correct. |
//!
//! A millisecond of the chaos phase is: faults, servers, clients, monitors, deadlines. `Run::step` has the middle three.
//! The other phases call it alone, except while a fault of the ending or a scenario is at work.
//!
//! [`Run`] decides what happens next, here and in `outages.rs`, `storm.rs`, `recovery.rs` and `ending.rs`, and `scenario.rs` drives it
//! through a scripted chaos phase. Its fields are the parts that own all changing state. None of them steps or knows `Run`.
//!
//! The outcome depends only on the system, the workload and the plan. A run uses one thread and shares nothing with
//! other runs.

mod activity;
mod branches;
mod checks;
mod clients;
mod deadlines;
mod ending;
mod faults;
mod hosts;
mod inconclusive;
mod names;
mod outages;
mod outcome;
mod phases;
mod recovery;
mod scenario;
mod simulators;
mod stop;
mod storm;
mod survivors;
mod time;

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use squall_checker::CheckKind;
use squall_model::node::Micros;
use squall_workloads::{Client, Workload};

use crate::facts::{Check, Finding};
use crate::nemesis::EndingEvent;

use super::connector::{Connector, erased};
use super::context::RunContext;
use super::hosted_system::{ConnectClient, HostedSystem};
use super::operations::{Operations, WorkloadOperations};
use super::phase::RunPhase;
use super::result::RunResult;
use super::spec::RunSpec;
use activity::ActivityCounts;
use branches::Branches;
use checks::RunChecks;
use clients::RunClients;
use deadlines::{ServiceDeadlines, TimeLimit};
use faults::RunFaults;
use hosts::RunHosts;
use outages::Outages;
use phases::PhaseLog;
use scenario::{ScriptedRun, missing_scenario};
use stop::Stop;
use storm::Storms;
use survivors::Survivors;
use time::SimulatedTime;

pub use outcome::ONE_THREAD;

/// How long to wait for startup if the workload has no operation for testing readiness.
const START_WITHOUT_PING: Micros = Micros::from_millis(200);
/// The number of steps that a shared boot continues after its last response, so that a snapshot can be taken in a quiet
/// step.
const QUIESCE_STEPS: u32 = 30;
/// The number of steps between two counts of a starved run's successes. Each count reads the whole history.
const STEPS_PER_COUNT: u64 = 50;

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
    run_any(system, &erased::<C, W>(connector), operations, &plan.without_script(), context)
}

/// The non-generic body of [`run`], split out so that it is compiled only once.
fn run_any(
    system: Rc<dyn HostedSystem>,
    connector: &Rc<dyn Connector>,
    operations: Rc<RefCell<dyn Operations>>,
    plan: &RunSpec<()>,
    context: &RunContext,
) -> RunResult {
    let clients = RunClients::new(&system, connector, operations, plan, &context.rules);
    let mut run = Run::new(system, clients, plan, context);
    let Ok(stop) = catch_unwind(AssertUnwindSafe(|| run.run_phases().err())) else {
        // A panic outside the hosts, such as a failed assertion of this loop, is no finding. The simulation records
        // panics instead of printing them, so it must end before anyone can see the message.
        let message = run.hosts.last_panic();
        drop(run);
        panic!("{message}");
    };
    // What follows is Squall's own code, which may use the real clock and files.
    squall_libc_shim::watch(false);
    outcome::conclude(run, stop)
}

/// A run in progress.
struct Run<'a> {
    plan: &'a RunSpec<()>,
    context: &'a RunContext,
    hosts: RunHosts,
    clients: RunClients,
    faults: RunFaults,
    phases: PhaseLog,
    branches: Branches,
    deadlines: ServiceDeadlines,
    outages: Outages,
    storms: Storms,
    activity: ActivityCounts,
    checks: RunChecks,
}

impl<'a> Run<'a> {
    fn new(
        system: Rc<dyn HostedSystem>,
        mut clients: RunClients,
        plan: &'a RunSpec<()>,
        context: &'a RunContext,
    ) -> Self {
        let hosts = RunHosts::start(system, &mut clients, plan, context);
        if let Some(at_us) = context.violation_us {
            hosts.world.borrow_mut().expect_violation(at_us);
        }
        Self {
            plan,
            context,
            faults: RunFaults::new(plan, &context.rules, &hosts, &clients),
            phases: PhaseLog::new(clients.phase_signal()),
            branches: Branches::new(plan),
            deadlines: ServiceDeadlines::new(&plan.config),
            outages: Outages::new(&plan.config),
            storms: Storms::new(&plan.config),
            activity: ActivityCounts::new(plan, clients.rules),
            checks: RunChecks::new(plan, &context.rules, clients.rules),
            hosts,
            clients,
        }
    }

    /// Runs all phases. An error skips the rest of them, but the history so far is still checked.
    fn run_phases(&mut self) -> Result<(), Stop> {
        // The queue of recovery operations is empty by the time of `settle`, so their bound is kept until then.
        let settle_max =
            if self.plan.config.rules.scripted { self.run_scenario()? } else { self.run_planned()? };
        self.run_final_checks()?;
        self.settle(settle_max)?;
        // This outage is last because it never ends, so no other check could follow it.
        self.await_write_during_outage(EndingEvent::FinalReadsDone)?;
        self.phases.enter(RunPhase::Done, self.now());
        Ok(())
    }

    /// Runs the plan's scripts and faults, and the recovery from them. Returns the time limit of that recovery.
    fn run_planned(&mut self) -> Result<Micros, Stop> {
        self.run_start()?;
        self.run_chaos()?;
        self.relieve_starved_clients()?;
        self.activity.lower_requirement(self.plan, &self.clients, &self.faults, &self.storms);
        self.run_recovery()
    }

    /// Like `run_planned`, but without recovery operations, which could overwrite or repeat the scenario's values.
    fn run_scenario(&mut self) -> Result<Micros, Stop> {
        let state = self.clients.scenario().ok_or_else(missing_scenario)?;
        ScriptedRun::new(self, state).finish()?;
        Ok(self.bound_for_queued_operations())
    }

    /// Steps until the system is set up and responds, and begins the chaos phase.
    fn run_start(&mut self) -> Result<(), Stop> {
        assert_eq!(self.now(), Micros(0), "nothing steps before the start");
        let (rules, trial) = (&self.plan.config.rules, &self.context.rules);
        while self.clients.setup().is_pending() {
            if self.now() > self.clients.start_max {
                return Err(self.clients.setup().timed_out(self.clients.start_max.as_millis()).into());
            }
            self.step()?;
        }
        // Faults at boot, and clients that are already running, must not wait for the first response.
        let starts_at_once = rules.boot.from_boot
            || !trial.boot_faults.is_empty()
            || !self.hosts.system.running_clients().is_empty();
        let extra = Micros::from_millis(self.clients.rules.start_extra_ms);
        let limit = TimeLimit {
            check: CheckKind::Start,
            complaint: "the system did not respond",
            bound: self.clients.start_max.plus(extra),
        };
        self.step_until(limit, |run| {
            let has_started = starts_at_once
                || run.clients.progress().has_answered
                || run.clients.rules.has_no_ping && run.now() >= START_WITHOUT_PING;
            has_started && trial.external_setup.as_ref().is_none_or(|setup| !setup.is_pending())
        })?;
        if rules.boot_key().is_some() {
            self.finish_shared_boot()?;
        }
        if self.plan.begins_with_schedule() {
            // Start an explicit schedule from converged replicas, so that it has the same effect in every run.
            self.settle(Micros::from_millis(rules.start_ms()))?;
        }
        self.phases.enter(RunPhase::Chaos, self.now());
        Ok(())
    }

    /// Steps to the point at which a boot that many runs share can be saved, or an earlier copy of it be resumed.
    fn finish_shared_boot(&mut self) -> Result<(), Stop> {
        // This ends because warm-up requests time out.
        self.step_while(|run| run.clients.progress().warming_up > 0)?;
        self.branches.begin_aging(self.plan.config.rules.aged_at_ms());
        for _ in 0..QUIESCE_STEPS {
            self.branches.offer_boot_snapshot(&self.hosts)?;
            self.step()?;
        }
        self.branches.leave_boot_unless_aging(&self.hosts);
        Ok(())
    }

    /// Steps for the plan's duration, while the clients follow their scripts and the faults occur.
    fn run_chaos(&mut self) -> Result<(), Stop> {
        assert_eq!(self.phases.current(), RunPhase::Chaos);
        let began = self.now();
        self.clients.begin_chaos(began);
        // Startup time does not count as downtime.
        self.deadlines.restart(began);
        for ms in 0..self.plan.config.duration_ms {
            let steps = ms + self.outages.prolonged_ms();
            assert_eq!(self.now().since(began).as_millis(), steps, "only an outage stops the plan's clock");
            self.reach_milestones(ms)?;
            self.tick_faults(ms)?;
            self.step()?;
            self.check_deadlines(ms)?;
            self.check_outage(ms)?;
            if self.storms.has_begun() {
                // More faults would feed the storm, and each of its steps is expensive.
                self.keep_only_outage(ms)?;
                break;
            }
            if self.context.ends_with_scripts && self.clients.have_finished_scripts() {
                break;
            }
        }
        // A storm ends the faults early, but the deadline has held for all of them that occurred.
        if self.plan.config.gap_max_ms > 0 {
            self.checks.note_held(Check::Availability);
        }
        if self.context.skips_recovery { Err(Stop::EndOfChaos) } else { Ok(()) }
    }

    /// Does what the plan has set for `chaos_ms`, other than faults.
    fn reach_milestones(&mut self, chaos_ms: u64) -> Result<(), Stop> {
        let scheduled = self.plan.scheduled_ms();
        if chaos_ms == scheduled.start
            && let Some(schedule) = &self.plan.schedule
        {
            self.faults.begin_schedule(schedule, &self.hosts)?;
        }
        if chaos_ms == scheduled.end && self.context.options.until_end_of_schedule {
            return Err(Stop::EndOfSchedule);
        }
        if Some(chaos_ms) == self.plan.config.rules.checks.warm_up_ms {
            self.activity.end_warm_up(self.clients.issued());
        }
        self.branches.advance_aging(chaos_ms, &self.hosts)?;
        self.branches.branch_if_due(&self.hosts, &mut self.faults);
        Ok(())
    }

    fn tick_faults(&mut self, chaos_ms: u64) -> Result<(), Stop> {
        if !self.faults.poll_work(chaos_ms) {
            return Ok(());
        }
        self.faults.tick(chaos_ms, &self.hosts)?;
        // A disk fault that has just ended may leave a server that must not take another step.
        self.survivors().watch()
    }

    fn check_deadlines(&mut self, chaos_ms: u64) -> Result<(), Stop> {
        if self.plan.scheduled_ms().contains(&chaos_ms) {
            // A schedule holds messages back, as a fault does.
            self.deadlines.restart(self.now());
        }
        if let Some(limit) = self.deadlines.missed_availability(self.now(), &self.clients, &self.faults) {
            self.hang_or_restart(limit)?;
        }
        self.check_recovery()
    }

    /// Ends all faults, and extends the chaos phase until enough operations have succeeded, by at most the recovery
    /// timeout. It does nothing unless the faults have starved the clients.
    fn relieve_starved_clients(&mut self) -> Result<(), Stop> {
        assert_eq!(self.phases.current(), RunPhase::Chaos);
        let config = &self.plan.config;
        if self.storms.has_begun()
            || !self.activity.deserves_more_time(config, &self.clients, &self.faults, self.now())
        {
            return Ok(());
        }
        self.end_all_faults()?;
        self.clients.extend_scripts(config.has_generated_faults());
        self.phases.begin_round();
        let end = self.faults.deadline(self.now(), Micros::from_millis(config.recovery_ms));
        while self.now() < end && self.activity.is_starved(&self.clients) {
            for _ in 0..STEPS_PER_COUNT {
                self.step()?;
                self.check_recovery()?;
            }
        }
        Ok(())
    }

    /// Simulates one millisecond of the servers and the clients, and then consults the monitors.
    fn step(&mut self) -> Result<(), Stop> {
        let phase = self.phases.current();
        assert!(phase < RunPhase::Done, "a complete run takes no more steps");
        self.clients.begin_step(self.now());
        self.hosts.step(&self.context.rules.allowed_panics)?;
        // A run that has diverged from its snapshot starts over, so that comes before anything the monitors could say.
        self.branches.offer_snapshot(phase, &self.hosts)?;
        self.watch_monitors()
    }

    /// Looks at what the last step has done. It may restart a server that has outlived a disk error.
    fn watch_monitors(&mut self) -> Result<(), Stop> {
        // After an escape, the run no longer follows from its plan, so no monitor's finding could be trusted.
        if squall_libc_shim::escape().is_some() {
            return Err(Stop::Escape);
        }
        self.checks.probe_invariants(&*self.hosts.system);
        if self.hosts.has_programs && !self.checks.has_breach() {
            self.watch_storms()?;
            if self.storms.take_due_check() && self.clients.operations().has_violation(&self.context.rules) {
                return Err(Stop::ViolationInStorm);
            }
        }
        self.faults.watch_shutdowns(&self.hosts);
        self.survivors().watch()?;
        // By default, continue after an invariant violation, because its effects on clients explain it best.
        if self.context.options.until_breach && self.checks.has_breach() { Err(Stop::Breach) } else { Ok(()) }
    }

    /// Steps as long as `goes_on` returns true. The condition must end by itself.
    fn step_while(&mut self, goes_on: impl Fn(&Self) -> bool) -> Result<(), Stop> {
        while goes_on(self) {
            self.step()?;
        }
        Ok(())
    }

    /// Steps until `is_done` returns true. Returns a violation if that takes longer than the limit.
    ///
    /// The limit can begin again only finitely often: no new fault starts, a server survives each disk error once, an
    /// operation in progress has a limit of its own, and each success shortens the queue.
    fn step_until(&mut self, limit: TimeLimit<'_>, is_done: impl Fn(&Self) -> bool) -> Result<(), Stop> {
        let is_patient = self.phases.current() == RunPhase::Quiet;
        let mut began = self.now();
        while !is_done(self) {
            if self.faults.is_excused(self.now()) || self.clients.has_operation_in_progress() {
                began = self.now();
            }
            // The final reads grow with the run, so report a hang only if none succeeds.
            if is_patient {
                began = began.max(self.clients.progress().last_success);
            }
            if self.now().since(began) > limit.bound {
                self.hang_or_restart(limit)?;
            }
            self.step()?;
        }
        Ok(())
    }

    /// Steps until the system passes its final state check. Returns its violation if it still fails after `bound`.
    fn settle(&mut self, bound: Micros) -> Result<(), Stop> {
        let end = self.faults.deadline(self.now(), bound);
        while let Err(violation) = self.hosts.system.settled(&|server| self.hosts.is_up(server)) {
            if self.now() > end {
                return Err(Finding::from(violation).into());
            }
            self.step()?;
        }
        Ok(())
    }

    fn check_recovery(&mut self) -> Result<(), Stop> {
        let disturbance = self.disturbance();
        match self.deadlines.missed_recovery(&self.hosts, &mut self.clients, disturbance) {
            Some(limit) => self.hang_or_restart(limit),
            None => Ok(()),
        }
    }

    /// Fails with the liveness violation of a missed limit, unless servers have outlived a disk error. A part of such
    /// a server may rightly have stopped, such as one shard, so they are restarted instead.
    fn hang_or_restart(&mut self, limit: TimeLimit<'_>) -> Result<(), Stop> {
        if self.survivors().restart_all()? {
            assert!(self.faults.is_excused(self.now()), "every time limit begins again after a restart");
            return Ok(());
        }
        let hang = limit.violation(self.hosts.note_hang(&self.plan.config.names));
        let had_faults = !self.faults.episodes().is_empty();
        Err(Finding::from(self.clients.operations().liveness_violation(hang, had_faults)).into())
    }

    /// Ends all faults, and restarts the servers that may not work, because the checks will rely on every server.
    fn end_all_faults(&mut self) -> Result<(), Stop> {
        self.faults.end_all(&self.hosts)?;
        self.outages.end();
        self.survivors().restart_doubtful()
    }

    fn survivors(&mut self) -> Survivors<'_> {
        Survivors { plan: self.plan, hosts: &self.hosts, clients: &self.clients, faults: &mut self.faults }
    }

    fn bound_for_queued_operations(&self) -> Micros {
        deadlines::bound_for_queued_operations(&self.plan.config, &self.clients)
    }

    fn now(&self) -> Micros {
        self.hosts.now()
    }
}
