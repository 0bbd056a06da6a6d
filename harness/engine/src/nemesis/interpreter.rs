//! Executes a fault plan against the system under test as the run advances, and reports each action.
//!
//! Ending a fault reverts only that fault's effects. A server that several faults keep down restarts when the last one
//! ends. A fault is withheld if there is no leader yet, its target is down, or it would exceed the fault model. It is
//! retried until its window closes, and is then replaced by a message delay of the same duration. The interpreter uses
//! no randomness and no clock.

mod ending;

use squall_model::vec_map::{VecMap, VecSet};

use super::ending_event::EndingEvent;
use super::exemptions::Exemptions;
use super::families::Downtime;
use super::families::link::LinkFaultSpec;
use super::fault_spec::FaultSpec;
use super::fault_spec::PlannedFaultSpec;
use super::model::{Limits, Tolerance, minority};
use super::planned::FaultId;
use super::steps::{Endpoints, FaultStep, SurfaceCall, steps};
use super::surface::{Endpoint, FaultSurface};
use super::target::{Links, Target, endpoints_of, resolve};
use ending::LatestOutage;

/// The retry interval for a fault that is due but cannot be injected yet, in milliseconds.
pub const RETRY_MS: u64 = 10;
/// The minimum and maximum message delay substituted for a fault that could not fire, in milliseconds.
const SUBSTITUTE_MS: (u64, u64) = (2, 10);

/// A nemesis action, as recorded in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FaultChange {
    Begin {
        id: FaultId,
        /// The fault, with roles resolved to servers.
        fault: FaultSpec,
        /// The fault in plan syntax, followed by the current leader if the plan targets a role.
        description: String,
        /// The servers and clients that the fault targets. Empty if it affects the whole network.
        targets: Vec<Endpoint>,
    },
    /// A fault ended and its effects were removed.
    End { id: FaultId },
    /// A fault was due and could not fire. It is reported once for each reason.
    Withheld { id: FaultId, reason: String },
}

/// Injects a plan's faults into the system under test.
#[derive(Clone, Debug)]
pub(crate) struct Interpreter {
    faults: Vec<RunningFault>,
    limits: Limits,
    /// For each server, the faults that keep it down.
    holders: VecMap<usize, VecSet<FaultId>>,
    /// Servers whose disk has lost synced records at any time in the run.
    corrupted: VecSet<usize>,
    exemptions: Exemptions,
    outside_model: bool,
    healed: bool,
    last_tick_ms: u64,
    latest_outage: LatestOutage,
    /// The fault changes collected so far, to be returned by the current `tick` or `heal_all` call.
    events: Vec<FaultChange>,
}

/// A planned fault and its execution state.
#[derive(Clone, Debug)]
struct RunningFault {
    planned: PlannedFaultSpec,
    /// The server whose event fired the fault's trigger.
    actor: Option<usize>,
    /// The delay between the trigger firing and the fault starting, in milliseconds.
    later_ms: u64,
    state: FaultState,
}

#[derive(Clone, Debug)]
enum FaultState {
    /// The fault is waiting for its start time.
    Waiting,
    /// The fault is waiting for a step of the run's ending.
    Deferred(EndingEvent),
    /// The fault is waiting for its trigger event.
    Armed,
    /// The fault is due but cannot fire.
    Withheld { reason: String, retry_ms: u64 },
    /// The fault has begun and not ended.
    Active(ActiveFault),
    /// The fault has ended, or will never fire.
    Over,
}

#[derive(Clone, Debug)]
struct ActiveFault {
    /// The fault with its actual start time, and with roles resolved to servers.
    resolved: PlannedFaultSpec,
    steps: Vec<FaultStep>,
    /// The number of steps executed so far.
    done: usize,
}

/// A fault that may fire now.
struct PermittedFault {
    /// The fault, with roles resolved to servers.
    fault: FaultSpec,
    leaves_model: bool,
    /// The current leader, if the plan specifies the target by role.
    leader: Option<usize>,
}

impl Interpreter {
    /// Creates an interpreter for `faults`. Plans read from files must have passed [`check_plan`](super::check_plan).
    pub(crate) fn new(mut faults: Vec<PlannedFaultSpec>, limits: Limits) -> Self {
        faults.sort_by_key(|planned| (planned.at_ms, planned.id));
        let ids: VecSet<FaultId> = faults.iter().map(|planned| planned.id).collect();
        assert_eq!(ids.len(), faults.len(), "ids of faults are unique: validate the plan first");
        let have_lengths = faults.iter().all(|planned| planned.for_ms > 0);
        assert!(have_lengths, "faults have a length: validate the plan first");
        let running = |planned: PlannedFaultSpec| {
            let later_ms = planned.on.as_ref().map_or(0, |trigger| trigger.delay_ms);
            RunningFault { planned, actor: None, later_ms, state: FaultState::Waiting }
        };
        Self {
            faults: faults.into_iter().map(running).collect(),
            limits,
            holders: VecMap::new(),
            corrupted: VecSet::new(),
            exemptions: Exemptions::default(),
            outside_model: false,
            healed: false,
            last_tick_ms: 0,
            latest_outage: LatestOutage::default(),
            events: Vec::new(),
        }
    }

    pub(crate) fn exempting(self, exemptions: Exemptions) -> Self {
        Self { exemptions, ..self }
    }

    /// Removes a fault from the plan.
    pub(crate) fn without(mut self, id: FaultId) -> Self {
        self.faults.retain(|fault| fault.planned.id != id);
        self
    }

    /// Delays a fault by `later_ms` after its trigger fires. Faults that wait for later occurrences of the same event
    /// are delayed too, since they would otherwise take its place.
    pub(crate) fn postponing(mut self, id: FaultId, later_ms: u64) -> Self {
        let first = self.faults.iter().map(|fault| &fault.planned).find(|planned| planned.id == id).cloned();
        let Some(PlannedFaultSpec { at_ms, on: Some(trigger), .. }) = first else { return self };
        for fault in self.faults.iter_mut().filter(|fault| fault.planned.at_ms == at_ms) {
            let follows = fault
                .planned
                .on
                .iter()
                .any(|own| (&own.event, own.of) == (&trigger.event, trigger.of) && own.nth > trigger.nth);
            if follows || fault.planned.id == id {
                fault.later_ms = fault.later_ms.saturating_add(later_ms);
            }
        }
        self
    }

    /// Ends expired faults and starts those that are due. `now_ms` is the time since the chaos phase began. Call this
    /// once per simulation step, or at the times that [`next_ms`](Self::next_ms) returns.
    pub(crate) fn tick(&mut self, now_ms: u64, surface: &mut dyn FaultSurface) -> Vec<FaultChange> {
        assert!(now_ms >= self.last_tick_ms, "time went back from {} to {now_ms}", self.last_tick_ms);
        self.last_tick_ms = now_ms;
        if self.healed {
            return Vec::new();
        }
        for position in 0..self.faults.len() {
            if let FaultState::Active(_) = self.faults[position].state {
                self.advance(position, now_ms, surface);
            }
        }
        self.fire_triggered(now_ms, surface);
        for position in 0..self.faults.len() {
            let fault = &self.faults[position];
            let is_due = match &fault.state {
                FaultState::Waiting => fault.planned.at_ms <= now_ms,
                FaultState::Withheld { retry_ms, .. } => {
                    *retry_ms <= now_ms || fault.planned.end_ms() <= now_ms
                }
                FaultState::Deferred(_) | FaultState::Armed | FaultState::Active(_) | FaultState::Over => {
                    false
                }
            };
            if is_due && matches!(fault.state, FaultState::Waiting) && fault.planned.on.is_some() {
                self.arm(position, surface);
            } else if is_due {
                self.attempt(position, now_ms, surface);
            }
        }
        std::mem::take(&mut self.events)
    }

    /// Adds a fault and injects it at once. If it is withheld, only [`tick`](Self::tick) tries again.
    pub(crate) fn begin_now(
        &mut self,
        planned: PlannedFaultSpec,
        surface: &mut dyn FaultSurface,
    ) -> Vec<FaultChange> {
        let now_ms = planned.at_ms;
        self.faults.push(RunningFault { planned, actor: None, later_ms: 0, state: FaultState::Waiting });
        self.attempt(self.faults.len() - 1, now_ms, surface);
        std::mem::take(&mut self.events)
    }

    /// Ends an active fault early.
    pub(crate) fn end_now(&mut self, id: FaultId, surface: &mut dyn FaultSurface) -> Vec<FaultChange> {
        let position = self.faults.iter().position(|fault| fault.planned.id == id);
        self.end(position.expect("the fault has begun"), surface);
        std::mem::take(&mut self.events)
    }

    /// Returns true if the fault has crashed the server and not restarted it.
    pub(crate) fn keeps_down(&self, id: FaultId, server: usize) -> bool {
        self.holders.get(&server).is_some_and(|faults| faults.contains(&id))
    }

    /// Cancels the faults that have not started, but those of the run's ending only if it `has_no_ending`.
    pub(crate) fn cancel_pending(&mut self, has_no_ending: bool, surface: &mut dyn FaultSurface) {
        let waits = |state: &FaultState| has_no_ending || !matches!(state, FaultState::Deferred(_));
        let pending = self.faults.iter_mut().filter(|fault| !matches!(fault.state, FaultState::Active(_)));
        for fault in pending.filter(|fault| waits(&fault.state)) {
            if matches!(std::mem::replace(&mut fault.state, FaultState::Over), FaultState::Armed) {
                surface.disarm(fault.planned.id);
            }
        }
        for fired in surface.take_fired() {
            surface.resume(fired.fault);
        }
    }

    /// Ends all active faults, cancels pending ones, and restarts every server that is down.
    pub(crate) fn heal_all(&mut self, surface: &mut dyn FaultSurface) -> Vec<FaultChange> {
        self.healed = true;
        self.heal_before(u64::MAX, surface)
    }

    /// Like `heal_all`, but only for faults planned before `now_ms`. Later faults still start on schedule.
    pub(crate) fn heal_before(&mut self, now_ms: u64, surface: &mut dyn FaultSurface) -> Vec<FaultChange> {
        for position in 0..self.faults.len() {
            let fault = &self.faults[position];
            if fault.planned.at_ms >= now_ms || matches!(fault.state, FaultState::Deferred(_)) {
                continue;
            }
            if let FaultState::Active(_) = self.faults[position].state {
                self.end(position, surface);
            }
            let fault = &mut self.faults[position];
            if let (FaultState::Armed, Some(trigger)) = (&fault.state, &fault.planned.on) {
                let id = fault.planned.id;
                let reason =
                    format!("its event was not seen: {} of {}", surface.counted_events(id), trigger.nth);
                // Disarm the trigger, or a server that reached it later would block forever.
                surface.disarm(id);
                self.events.push(FaultChange::Withheld { id, reason });
            }
            fault.state = FaultState::Over;
        }
        for fired in surface.take_fired() {
            surface.resume(fired.fault);
        }
        for server in 0..surface.servers() {
            if !surface.is_up(server) {
                surface.start(server);
            }
        }
        assert!(
            self.holders.values().all(|faults| faults.is_empty()),
            "no fault keeps a server down after healing"
        );
        std::mem::take(&mut self.events)
    }

    /// Returns when [`tick`](Self::tick) next has work to do, or `None` if only a trigger can create more work.
    pub(crate) fn next_ms(&self) -> Option<u64> {
        let due = |fault: &RunningFault| match &fault.state {
            FaultState::Waiting => Some(fault.planned.at_ms),
            FaultState::Withheld { retry_ms, .. } => Some((*retry_ms).min(fault.planned.end_ms())),
            FaultState::Active(active) => {
                let step =
                    active.steps.get(active.done).map(|(offset_ms, _)| active.resolved.at_ms + offset_ms);
                Some(step.unwrap_or(active.resolved.end_ms()).min(active.resolved.end_ms()))
            }
            FaultState::Deferred(_) | FaultState::Armed | FaultState::Over => None,
        };
        self.faults.iter().filter_map(due).min()
    }

    /// Returns true if a fault is waiting for its trigger, in which case [`tick`](Self::tick) may have work at any
    /// time.
    pub(crate) fn is_watching(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.state, FaultState::Armed))
            || self.active().any(|planned| planned.fault.until().is_some())
    }

    /// Returns true if a fault outside the system's fault model has fired.
    pub(crate) fn outside_model(&self) -> bool {
        self.outside_model
    }

    /// Returns the active faults, with roles resolved to servers.
    pub(crate) fn active(&self) -> impl Iterator<Item = &PlannedFaultSpec> {
        self.faults.iter().filter_map(|fault| match &fault.state {
            FaultState::Active(active) => Some(&active.resolved),
            _ => None,
        })
    }

    /// Arms a fault's trigger, so that it starts counting events.
    fn arm(&mut self, position: usize, surface: &mut dyn FaultSurface) {
        let fault = &mut self.faults[position];
        let id = fault.planned.id;
        let trigger = fault.planned.on.as_ref().expect("only faults with a trigger are armed");
        if surface.emits_events() {
            surface.arm(id, trigger);
            fault.state = FaultState::Armed;
        } else {
            let reason = "this system emits no events".to_owned();
            self.events.push(FaultChange::Withheld { id, reason });
            fault.state = FaultState::Over;
        }
    }

    /// Starts or ends the faults whose triggers have fired, then resumes the servers blocked at those triggers.
    fn fire_triggered(&mut self, now_ms: u64, surface: &mut dyn FaultSurface) {
        for fired in surface.take_fired() {
            if let Some(position) = self.faults.iter().position(|fault| fault.planned.id == fired.fault) {
                let fault = &mut self.faults[position];
                match &mut fault.state {
                    FaultState::Armed => {
                        fault.planned.at_ms = now_ms;
                        fault.actor = Some(fired.server);
                        fault.state = FaultState::Waiting;
                        if fault.later_ms > 0 {
                            (fault.planned.at_ms, fault.planned.on) = (now_ms + fault.later_ms, None);
                        } else {
                            self.attempt(position, now_ms, surface);
                        }
                    }
                    FaultState::Active(ActiveFault { resolved, .. }) => {
                        if let Some(until) = resolved.fault.until() {
                            resolved.for_ms = resolved.for_ms.min(now_ms + until.delay_ms - resolved.at_ms);
                            self.advance(position, now_ms, surface);
                        }
                    }
                    _ => {}
                }
            }
            surface.resume(fired.fault);
        }
    }

    /// Injects a fault that is due, or withholds it if it cannot be injected right now.
    fn attempt(&mut self, position: usize, now_ms: u64, surface: &mut dyn FaultSurface) {
        let fault = &self.faults[position];
        let (id, end_ms) = (fault.planned.id, fault.planned.end_ms());
        if now_ms >= end_ms {
            self.substitute(position, now_ms, surface);
            return;
        }
        match self.permit(&fault.planned.fault, fault.actor, &*surface) {
            Ok(PermittedFault { fault, leaves_model, leader }) => {
                let planned =
                    PlannedFaultSpec { id, at_ms: now_ms, for_ms: end_ms - now_ms, on: None, fault };
                self.outside_model |= leaves_model;
                self.begin(position, planned, leader, surface);
            }
            Err(reason) => {
                let is_known =
                    matches!(&fault.state, FaultState::Withheld { reason: known, .. } if *known == reason);
                if !is_known {
                    self.events.push(FaultChange::Withheld { id, reason: reason.clone() });
                }
                self.faults[position].state = FaultState::Withheld { reason, retry_ms: now_ms + RETRY_MS };
            }
        }
    }

    /// Injects a message delay instead of a fault whose window closed before it could fire.
    fn substitute(&mut self, position: usize, now_ms: u64, surface: &mut dyn FaultSurface) {
        let fault = &mut self.faults[position];
        let PlannedFaultSpec { id, for_ms, .. } = fault.planned;
        if matches!(fault.state, FaultState::Waiting) {
            let reason = "its window passed between two steps of the run".to_owned();
            self.events.push(FaultChange::Withheld { id, reason });
        }
        let (min_ms, max_ms) = SUBSTITUTE_MS;
        let delay =
            FaultSpec::from(LinkFaultSpec::Delay { links: Links::All, min_ms, max_ms, kinds: Vec::new() });
        if surface.supports(&delay) {
            let planned = PlannedFaultSpec { id, at_ms: now_ms, for_ms, on: None, fault: delay };
            self.begin(position, planned, None, surface);
        } else {
            fault.state = FaultState::Over;
        }
    }

    /// Starts a fault whose roles have been resolved to servers.
    fn begin(
        &mut self,
        position: usize,
        planned: PlannedFaultSpec,
        leader: Option<usize>,
        surface: &mut dyn FaultSurface,
    ) {
        let endpoints =
            Endpoints { servers: self.exemptions.reached(surface.servers()), clients: surface.clients() };
        let mut steps = steps(&planned.fault, planned.for_ms, &endpoints);
        steps.retain(|(_, call)| self.exemptions.allows(&planned.fault, call));
        let mut description = planned.fault.to_string();
        if let Some(server) = leader {
            description = format!("{description} ({} leads)", Endpoint::Server(server));
        }
        let targets = endpoints_of(&planned.fault, &endpoints);
        surface.note_fault_begun(planned.id, &planned.fault, &targets);
        self.events.push(FaultChange::Begin {
            id: planned.id,
            fault: planned.fault.clone(),
            description,
            targets,
        });
        if let Some(until) = planned.fault.until() {
            surface.arm(planned.id, until);
        }
        let now_ms = planned.at_ms;
        let fault = &mut self.faults[position];
        fault.state = FaultState::Active(ActiveFault { resolved: planned, steps, done: 0 });
        self.advance(position, now_ms, surface);
    }

    /// Executes an active fault's due steps, and ends the fault if it has expired.
    fn advance(&mut self, position: usize, now_ms: u64, surface: &mut dyn FaultSurface) {
        let id = self.faults[position].planned.id;
        loop {
            let FaultState::Active(active) = &mut self.faults[position].state else {
                unreachable!("only active faults advance");
            };
            if now_ms >= active.resolved.end_ms() {
                return self.end(position, surface);
            }
            let Some((offset_ms, call)) = active.steps.get(active.done) else { return };
            if active.resolved.at_ms + offset_ms > now_ms {
                return;
            }
            let call = call.clone();
            active.done += 1;
            self.act(id, call, surface);
        }
    }

    fn act(&mut self, id: FaultId, call: SurfaceCall, surface: &mut dyn FaultSurface) {
        match call {
            SurfaceCall::Cut { from, to } => surface.cut(id, from, to),
            SurfaceCall::Link { from, to, effect } => surface.link(id, from, to, &effect),
            SurfaceCall::Crash { server, loss } => {
                // A fault with several crashes can exceed the fault model at any of them.
                let leaves_model = surface.is_up(server) && surface.may_stop(server, false).is_err();
                if leaves_model && !self.limits.may_leave {
                    return;
                }
                self.outside_model |= leaves_model;
                self.holders.entry(server).or_default().insert(id);
                if surface.is_up(server) {
                    surface.crash(id, server, loss);
                }
                assert!(!surface.is_up(server), "n{} runs after a crash", server + 1);
            }
            SurfaceCall::Reset { from, to } => _ = surface.reset(id, from, to),
            SurfaceCall::ResetAtMessage { from, to, nth } => surface.reset_at_message(id, from, to, nth),
            SurfaceCall::Shape { from, to, effect } => _ = surface.shape(id, from, to, effect),
            SurfaceCall::Start { server } => self.release(id, server, surface),
            SurfaceCall::Pause { server } => surface.pause(id, server),
            SurfaceCall::Slow { server, cost_us } => surface.slow(id, server, cost_us),
            SurfaceCall::CrashClient { client } => surface.crash_client(id, client),
            SurfaceCall::Clock { server, change } => surface.clock(id, server, change),
            SurfaceCall::Disk { server, effect } => {
                if effect.is_corruption() {
                    assert!(
                        !surface.is_up(server),
                        "n{} is down while its disk is being corrupted",
                        server + 1
                    );
                }
                if effect.takes_synced_data() {
                    self.corrupted.insert(server);
                }
                surface.disk(id, server, effect);
            }
            SurfaceCall::Administer { change } => surface.administer(id, change),
            SurfaceCall::Machine { server, fault } => surface.begin_on_machine(id, server, &fault),
            SurfaceCall::Lift => surface.lift(id),
        }
    }

    /// Restarts a server that fault `id` kept down, unless another fault is still keeping it down.
    fn release(&mut self, id: FaultId, server: usize, surface: &mut dyn FaultSurface) {
        let holders = self.holders.entry(server).or_default();
        holders.remove(&id);
        if holders.is_empty() && !surface.is_up(server) {
            surface.start(server);
        }
    }

    /// Reverts the effects of an active fault.
    fn end(&mut self, position: usize, surface: &mut dyn FaultSurface) {
        let fault = &mut self.faults[position];
        let id = fault.planned.id;
        let FaultState::Active(active) = std::mem::replace(&mut fault.state, FaultState::Over) else {
            unreachable!("only active faults end");
        };
        if active.resolved.fault.until().is_some() {
            surface.disarm(id);
        }
        surface.lift(id);
        self.latest_outage.note_end(&active.resolved.fault);
        let stopped: VecSet<usize> = active.steps.iter().filter_map(|(_, call)| stopped_by(call)).collect();
        for server in stopped {
            self.release(id, server, surface);
        }
        surface.note_fault_ended(id);
        self.events.push(FaultChange::End { id });
    }

    /// Resolves roles to servers and checks that the fault may fire now.
    ///
    /// # Errors
    ///
    /// Returns the reason for withholding the fault.
    fn permit(
        &self,
        fault: &FaultSpec,
        actor: Option<usize>,
        surface: &dyn FaultSurface,
    ) -> Result<PermittedFault, String> {
        if !surface.supports(fault) {
            return Err("not supported here".to_owned());
        }
        let leader = surface.leader();
        let resolved = self.exemptions.restrict(resolve(fault, surface, actor)?, surface.servers())?;
        let reached = self.exemptions.reached(surface.servers());
        let definition = resolved.definition();
        let downtime = definition.downtime().map(|(target, downtime)| (target.server(), downtime));
        if let Some((server, _)) = downtime
            && !surface.is_up(server)
        {
            return Err(format!("{} is down already", Endpoint::Server(server)));
        }
        let Limits { mode, may_leave, .. } = self.limits;
        let guarantee = match definition.tolerance(self.limits.guarantees()) {
            Tolerance::Always => Ok(()),
            Tolerance::Minority => self.check_minority(&resolved, reached),
            Tolerance::Never(reason) => Err(reason.to_owned()),
        };
        let guarantee = guarantee.and_then(|()| match downtime {
            None | Some((_, Downtime::Paused)) => Ok(()),
            Some((server, downtime)) => {
                surface.may_stop(server, downtime == Downtime::FullAndCorrupted).map_err(str::to_owned)
            }
        });
        if let Err(reason) = &guarantee
            && !may_leave
        {
            return Err(format!("outside the fault model of {}: {reason}", mode.name()));
        }
        let is_by_role = |target: &Target| matches!(target, Target::Leader | Target::Follower(_));
        let leader = leader.filter(|_| fault.targets().iter().any(is_by_role));
        Ok(PermittedFault { fault: resolved, leaves_model: guarantee.is_err(), leader })
    }

    /// Checks that injecting `fault` would leave a majority of servers that have never lost synced records.
    fn check_minority(&self, fault: &FaultSpec, servers: usize) -> Result<(), String> {
        let mut corrupted = self.corrupted.clone();
        corrupted.extend(fault.targets().into_iter().map(Target::server));
        if corrupted.len()
            <= minority(self.limits.mode, u32::try_from(servers).expect("servers are few")) as usize
        {
            return Ok(());
        }
        Err(format!("{} of {servers} servers would have lost what they had synced", corrupted.len()))
    }
}

/// Returns the server that this call may stop, either now or at its next disk error.
fn stopped_by(call: &SurfaceCall) -> Option<usize> {
    match call {
        SurfaceCall::Crash { server, .. } => Some(*server),
        SurfaceCall::Disk { server, effect } if effect.causes_errors() => Some(*server),
        _ => None,
    }
}
