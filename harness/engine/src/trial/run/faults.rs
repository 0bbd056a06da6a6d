//! Drives the nemesis during a run, and records each fault in the history and the result.
//!
//! Faults change only between two steps, and only here. The nemesis acts through `inject`, so the history, the episodes
//! and the nemesis agree on which faults are active. A scenario's faults on links have an episode but no nemesis.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use squall_model::node::Micros;

use super::clients::RunClients;
use super::hosts::RunHosts;
use super::stop::Stop;
use super::time::SimulatedTime;
use crate::nemesis::{
    DiskLoss, EndingEvent, Exemptions, Family, FaultChange, FaultId, FaultSpec, FaultSurface, Interpreter,
    PlannedFaultSpec, TriggerSpec,
};
use crate::sim::PlannedSchedule;
use crate::systems::SystemDescription;
use crate::trial::operations::Operations;
use crate::trial::result::FaultEpisode;
use crate::trial::rules::TrialRules;
use crate::trial::scenario::{LinkAction, LinkSet};
use crate::trial::settings::RunSettings;
use crate::trial::spec::RunSpec;

/// The time after a power cycle in which no time limit runs. It covers the next step, so that each limit begins again.
const RESTART: Micros = Micros::from_millis(2);
/// How long an excuse may outlast its shutdown. It is a container's default grace period.
const AFTER_SHUTDOWN_MAX: Micros = Micros::from_millis(10_000);

/// The faults of a run: those to come, those that have happened, and their aftermath.
pub(super) struct RunFaults {
    system: &'static SystemDescription,
    nemesis: Interpreter,
    /// The faults of the plan, followed by those that a scenario has begun.
    planned: Vec<PlannedFaultSpec>,
    /// The faults that have begun or were withheld, each once.
    episodes: Vec<FaultEpisode>,
    history: Rc<RefCell<dyn Operations>>,
    /// The nemesis has no work until this many milliseconds into the chaos phase.
    idle_until_ms: u64,
    /// No time limit runs before this time, because a fault that has ended still has one of these effects:
    ///
    /// - TCP's backoff delays a retransmission.
    /// - A service is within the grace period of its shutdown.
    /// - A server that had outlived a disk error has just been power-cycled.
    excused_until: Micros,
    /// True if that time allows for a shutdown that has not ended yet.
    awaits_shutdown: bool,
    /// The last time at which a fault restarted a server.
    last_restart: Option<Micros>,
    /// The number of operations that had been issued when the nemesis began its first fault.
    operations_before_first: Option<usize>,
}

impl RunFaults {
    pub(super) fn new(
        plan: &RunSpec<()>,
        trial: &TrialRules,
        hosts: &RunHosts,
        clients: &RunClients,
    ) -> Self {
        let spared = (clients.spared > 0).then(|| hosts.names.len() - clients.spared);
        let exemptions = Exemptions { spared, selections: trial.server_faults.clone() };
        let mut nemesis = Interpreter::new(plan.faults.clone(), plan.limits).exempting(exemptions);
        if plan.config.has_common_ending() {
            nemesis = nemesis.deferring_ending();
        }
        if let Some(counterfactual) = &plan.config.counterfactual {
            nemesis = counterfactual.applied_to(nemesis);
        }
        Self {
            system: plan.config.system(),
            nemesis,
            planned: plan.faults.clone(),
            episodes: Vec::new(),
            history: clients.history(),
            idle_until_ms: 0,
            excused_until: Micros(0),
            awaits_shutdown: false,
            last_restart: None,
            operations_before_first: None,
        }
    }

    /// Returns true if the nemesis may act at `chaos_ms`, and caches when it next can, because most steps have no work.
    ///
    /// Only the loop of the chaos phase may call this: `reach` and `begin_now` add work without updating the cache.
    pub(super) fn poll_work(&mut self, chaos_ms: u64) -> bool {
        // A trigger can fire in any step.
        if chaos_ms >= self.idle_until_ms && !self.nemesis.is_watching() {
            self.idle_until_ms = self.nemesis.next_ms().unwrap_or(u64::MAX);
        }
        let has_work = chaos_ms >= self.idle_until_ms;
        // The cache exists to save this scan, so only debug builds make it.
        debug_assert!(
            has_work || !self.nemesis.is_watching() && self.nemesis.next_ms().is_none_or(|ms| ms > chaos_ms),
            "a stale cache would skip a fault"
        );
        has_work
    }

    /// Ends and begins the faults that are due at `chaos_ms` after the start of the chaos phase.
    pub(super) fn tick(&mut self, chaos_ms: u64, hosts: &RunHosts) -> Result<(), Stop> {
        self.inject(hosts, |nemesis, surface| nemesis.tick(chaos_ms, surface))
    }

    /// Ends all faults, and cancels the pending ones, except those that wait for the run's ending.
    pub(super) fn end_all(&mut self, hosts: &RunHosts) -> Result<(), Stop> {
        self.inject(hosts, |nemesis, surface| nemesis.heal_all(surface))?;
        assert!(!self.is_any_active(), "no fault outlives the healing");
        assert!(!self.is_watching(), "no trigger outlives the healing");
        Ok(())
    }

    /// Like `end_all`, but the active faults that `is_kept` accepts go on.
    pub(super) fn end_all_but(
        &mut self,
        is_kept: fn(&FaultSpec) -> bool,
        hosts: &RunHosts,
    ) -> Result<(), Stop> {
        let others: Vec<_> = self.active().filter(|one| !is_kept(&one.fault)).map(|one| one.id).collect();
        self.nemesis.cancel_pending(false, &mut *hosts.world.borrow_mut());
        others.into_iter().try_for_each(|id| self.end_now(id, hosts))
    }

    /// Starts the plan's explicit schedule, which ends all earlier faults.
    pub(super) fn begin_schedule(
        &mut self,
        schedule: &PlannedSchedule,
        hosts: &RunHosts,
    ) -> Result<(), Stop> {
        hosts.world.borrow_mut().begin_schedule(schedule);
        self.inject(hosts, |nemesis, surface| nemesis.heal_before(schedule.from_ms, surface))
    }

    /// Cancels the faults that have not begun.
    pub(super) fn cancel_pending(&mut self, hosts: &RunHosts) {
        self.nemesis.cancel_pending(true, &mut *hosts.world.borrow_mut());
    }

    /// Starts the faults that wait for `event`, or arms them with `trigger`. Returns false if there are none.
    pub(super) fn reach(
        &mut self,
        event: EndingEvent,
        trigger: Option<&TriggerSpec>,
        chaos_ms: u64,
        hosts: &RunHosts,
    ) -> Result<bool, Stop> {
        let has_faults = self.nemesis.reach(event, chaos_ms, trigger);
        if has_faults {
            self.tick(chaos_ms, hosts)?;
        }
        Ok(has_faults)
    }

    /// Begins a fault that the plan does not have.
    pub(super) fn begin_now(&mut self, planned: PlannedFaultSpec, hosts: &RunHosts) -> Result<(), Stop> {
        self.planned.push(planned.clone());
        self.inject(hosts, |nemesis, surface| nemesis.begin_now(planned, surface))
    }

    /// Ends a fault that `begin_now` has begun.
    pub(super) fn end_now(&mut self, id: FaultId, hosts: &RunHosts) -> Result<(), Stop> {
        self.inject(hosts, |nemesis, surface| nemesis.end_now(id, surface))
    }

    /// Begins a scenario's fault on single links, which no plan can express. Fails if the system does not support it.
    pub(super) fn begin_on_links(
        &mut self,
        id: FaultId,
        set: &LinkSet,
        hosts: &RunHosts,
    ) -> Result<(), String> {
        let mut surface = hosts.world.borrow_mut();
        for (from, to) in &set.links {
            match &set.action {
                LinkAction::Cut => surface.cut(id, *from, *to),
                LinkAction::Hold => surface.hold(id, *from, *to),
                LinkAction::Degrade(effect) => surface.link(id, *from, *to, effect),
                LinkAction::Shape(effect) => {
                    if !surface.shape(id, *from, *to, *effect) {
                        return Err(
                            "only a System with tokio's sockets has TCP streams; use a delay instead".into(),
                        );
                    }
                }
                LinkAction::Reset => {
                    if !surface.reset(id, *from, *to) {
                        let problem =
                            "only a System with tokio's sockets supports resets; restart a node instead";
                        return Err(problem.into());
                    }
                }
            }
        }
        let family = if set.action == LinkAction::Cut { Family::Partition } else { Family::Link };
        self.history.borrow_mut().record_fault(hosts.now(), "begin", set.description.clone(), None);
        self.episodes.push(new_episode(id, family, set.description.clone(), hosts.now()));
        Ok(())
    }

    /// Ends a fault that `begin_on_links` has begun. Fails if a server panics when it gets the held messages.
    pub(super) fn end_on_links(&mut self, id: FaultId, hosts: &RunHosts) -> Result<(), Stop> {
        self.inject(hosts, |_, surface| {
            surface.lift(id);
            vec![FaultChange::End { id }]
        })
    }

    /// Starts a server if it is down.
    pub(super) fn start_server(&mut self, server: usize, hosts: &RunHosts) -> Result<(), Stop> {
        self.inject(hosts, |_, surface| {
            surface.start(server);
            Vec::new()
        })
    }

    /// Cuts a server's power and starts it again, as a late effect of the fault `id`.
    pub(super) fn power_cycle(&mut self, id: FaultId, server: usize, hosts: &RunHosts) -> Result<(), Stop> {
        hosts.world.borrow_mut().crash(id, server, DiskLoss::Unsynced);
        self.start_server(server, hosts)?;
        let last_retransmission = hosts.world.borrow().last_retransmission();
        self.excused_until = self.excused_until.max(last_retransmission).max(hosts.now().plus(RESTART));
        Ok(())
    }

    /// Calls `act` on the nemesis and records its actions. Fails if a server panics while being restarted.
    fn inject(
        &mut self,
        hosts: &RunHosts,
        act: impl FnOnce(&mut Interpreter, &mut dyn FaultSurface) -> Vec<FaultChange>,
    ) -> Result<(), Stop> {
        let down: Vec<usize> = (0..hosts.names.len()).filter(|server| !hosts.is_up(*server)).collect();
        let changes =
            catch_unwind(AssertUnwindSafe(|| act(&mut self.nemesis, &mut *hosts.world.borrow_mut())));
        if down.iter().any(|server| hosts.is_up(*server)) {
            self.last_restart = Some(hosts.now());
        }
        let Ok(changes) = changes else { return Err(hosts.stop_for_panics_between_steps()) };
        if changes.is_empty() {
            return Ok(());
        }
        let families = self.nemesis.active().map(|planned| planned.fault.family()).collect();
        hosts.world.borrow_mut().set_active_families(families);
        for change in changes {
            self.record(change, hosts);
        }
        let open = self.episodes.iter().filter(|episode| episode.fault.is_some() && episode.end_us.is_none());
        assert_eq!(open.count(), self.nemesis.active().count(), "each active fault has one open episode");
        Ok(())
    }

    fn record(&mut self, change: FaultChange, hosts: &RunHosts) {
        let now = hosts.now();
        let (what, text, target) = match change {
            FaultChange::Begin { id, mut fault, description, targets } => {
                fault.fit_loss_to(self.system);
                if fault.is_outage() {
                    hosts.world.borrow().note_outage();
                }
                self.operations_before_first.get_or_insert_with(|| self.history.borrow().issued());
                let targets: Vec<String> = targets.iter().map(ToString::to_string).collect();
                let target = (!targets.is_empty()).then(|| targets.join(","));
                let episode = self.replace_episode(id, now);
                (episode.fault, episode.targets) = (Some(fault), targets);
                episode.description.clone_from(&description);
                ("begin", description, target)
            }
            FaultChange::End { id } => {
                // This may shorten the excuse, because data that has arrived since needs no retransmission.
                self.excused_until = hosts.world.borrow().last_retransmission();
                self.awaits_shutdown = hosts.world.borrow().is_stopping();
                let episode = self.episodes.iter_mut().find(|episode| episode.id == id);
                let episode = episode.expect("only a fault that has begun ends");
                assert!(episode.end_us.is_none(), "a fault ends once");
                episode.end_us = Some(now.0);
                ("end", episode.description.clone(), None)
            }
            FaultChange::Withheld { id, reason } => {
                let episode = self.replace_episode(id, now);
                let text = format!("{}: {reason}", episode.description);
                (episode.end_us, episode.withheld) = (Some(now.0), Some(reason));
                ("withheld", text, None)
            }
        };
        self.history.borrow_mut().record_fault(now, what, text, target);
    }

    /// Adds the episode of a planned fault. It replaces that of an earlier attempt, which was withheld.
    fn replace_episode(&mut self, id: FaultId, now: Micros) -> &mut FaultEpisode {
        self.episodes.retain(|episode| episode.id != id || episode.withheld.is_none());
        assert!(self.episodes.iter().all(|episode| episode.id != id), "a fault begins at most once");
        let planned = self.planned.iter().find(|planned| planned.id == id).expect("every fault is planned");
        self.episodes.push_mut(FaultEpisode {
            fault: Some(planned.fault.clone()),
            trigger: planned.on.as_ref().map(|trigger| trigger.event.clone()),
            ..new_episode(id, planned.fault.family(), planned.to_string(), now)
        })
    }

    /// Stores each fault's effect count in its episode. Returns a note on each kind of fault that could not act.
    pub(super) fn count_effects(&mut self, config: &RunSettings, hosts: &RunHosts) -> BTreeSet<String> {
        let (world, mut notes) = (hosts.world.borrow(), BTreeSet::new());
        for episode in &mut self.episodes {
            let planned = self.planned.iter().find(|planned| planned.id == episode.id);
            match planned.map(|planned| &planned.fault).filter(|fault| !world.supports(fault)) {
                None => episode.effective = world.effective(episode.id),
                // The machines name the command that is missing.
                Some(FaultSpec::Server(_)) => {}
                Some(fault) => {
                    let name = fault.name();
                    notes.insert(format!("the fault {name} did not happen: this system does not support it"));
                }
            }
        }
        // A generated plan tries many faults on the chance that they act, so this matters only if none did.
        if !config.system().is_protocol_known && self.episodes.iter().all(|episode| episode.effective == 0) {
            let injected = self.episodes.iter().filter(|episode| episode.withheld.is_none());
            notes.extend(injected.filter_map(|episode| {
                let fault = episode.fault.as_ref()?;
                Some(format!("the fault {} had no effect: {}", fault.name(), fault.requirement()?))
            }));
        }
        notes
    }

    /// Returns the active faults, with roles resolved to servers.
    pub(super) fn active(&self) -> impl Iterator<Item = &PlannedFaultSpec> {
        self.nemesis.active()
    }

    pub(super) fn is_any_active(&self) -> bool {
        self.active().next().is_some()
    }

    /// Returns true if a fault waits for an event in order to begin or to end.
    pub(super) fn is_watching(&self) -> bool {
        self.nemesis.is_watching()
    }

    /// Shortens the excuse once the shutdowns have ended, because it allows for the slowest `pre_stop` hooks.
    pub(super) fn watch_shutdowns(&mut self, hosts: &RunHosts) {
        if self.awaits_shutdown && !hosts.world.borrow().is_stopping() {
            self.awaits_shutdown = false;
            let needed = hosts.world.borrow().last_retransmission().max(hosts.now().plus(AFTER_SHUTDOWN_MAX));
            self.excused_until = self.excused_until.min(needed);
        }
    }

    /// Returns true while a fault that has ended still excuses the system.
    pub(super) fn is_excused(&self, now: Micros) -> bool {
        now < self.excused_until
    }

    /// Returns `time`, or the end of the excuse if that is later. A time limit may start then.
    pub(super) fn quiet_from(&self, time: Micros) -> Micros {
        time.max(self.excused_until)
    }

    /// Returns the end of a time limit that starts at `now`, or as soon as the system has no excuse.
    pub(super) fn deadline(&self, now: Micros, bound: Micros) -> Micros {
        self.quiet_from(now).plus(bound)
    }

    pub(super) fn excused_until(&self) -> Micros {
        self.excused_until
    }

    pub(super) fn last_restart(&self) -> Option<Micros> {
        self.last_restart
    }

    pub(super) fn operations_before_first(&self) -> Option<usize> {
        self.operations_before_first
    }

    /// Returns true if the fault `id` has crashed the server and not restarted it.
    pub(super) fn keeps_down(&self, id: FaultId, server: usize) -> bool {
        self.nemesis.keeps_down(id, server)
    }

    /// Returns true if some fault has begun, and was not just withheld.
    pub(super) fn has_injected_any(&self) -> bool {
        self.episodes.iter().any(|episode| episode.withheld.is_none())
    }

    /// Returns true if a fault has occurred that the system is not expected to survive.
    pub(super) fn is_outside_model(&self) -> bool {
        self.nemesis.outside_model()
    }

    /// Returns the sum of the faults' durations so far.
    pub(super) fn total_duration(&self, now: Micros) -> Micros {
        Micros(self.episodes.iter().map(|episode| episode.end_us.unwrap_or(now.0) - episode.start_us).sum())
    }

    pub(super) fn episodes(&self) -> &[FaultEpisode] {
        &self.episodes
    }

    pub(super) fn into_episodes(self) -> Vec<FaultEpisode> {
        self.episodes
    }
}

/// Returns the episode of a fault that begins at `now`.
fn new_episode(id: FaultId, family: Family, description: String, now: Micros) -> FaultEpisode {
    FaultEpisode {
        id,
        fault: None,
        family,
        description,
        targets: Vec::new(),
        start_us: now.0,
        end_us: None,
        effective: 0,
        withheld: None,
        trigger: None,
    }
}
