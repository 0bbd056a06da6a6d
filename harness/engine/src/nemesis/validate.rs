//! Validates plans, which may be handwritten or edited, before they run.
//!
//! A valid plan never makes the interpreter panic or loop without bound. It may still exceed the fault model, because
//! plans from files run as written.

use std::collections::BTreeSet;

use squall_model::protocols::EVENT_KINDS;
use squall_model::protocols::message_kinds;
use squall_model::role::Role;
use thiserror::Error;

use super::ending_event::EndingEvent;
use super::families::Downtime;
use super::fault_spec::PlannedFaultSpec;
use super::line::{WHERE_EVENTS, WHERE_MESSAGES, suggestion};
use super::model::{MACHINE_EVENTS, TopologySpec};
use super::planned::FaultId;
use super::target::{Links, Target};
use super::trigger::{NTH_MAX, TriggerPhase};
use super::trigger_spec::TriggerSpec;

/// The maximum number of faults in a plan.
pub const FAULTS_MAX: usize = 1_000;
/// The maximum number of repetitions of a periodic fault.
pub const REPETITIONS_MAX: u64 = 10_000;
/// The maximum value of a fault's time parameter, in milliseconds.
pub const SPAN_MS_MAX: u64 = 60_000;
/// The maximum extra processing time per message or timer on a slow server, in microseconds.
pub const COST_US_MAX: u64 = 1_000_000;
/// The maximum clock offset, in milliseconds.
pub const CLOCK_MS_MAX: u64 = 24 * 60 * 60 * 1_000;
/// The maximum clock drift, in parts per million.
pub const DRIFT_PPM_MAX: u32 = 500_000;
/// The maximum number of records that one fault removes from a disk.
pub const RECORDS_MAX: u32 = 1_000_000;
/// The bounds on the number of pieces of a sliced message. Each piece delays the rest by a millisecond.
pub const PIECES: std::ops::RangeInclusive<u32> = 2..=100;
/// The bounds on a bandwidth limit, in bytes per second.
pub const BYTES_PER_SECOND: std::ops::RangeInclusive<u64> = 1..=1_000_000_000;
/// The maximum number of message kinds that one fault can list.
pub const MESSAGE_KINDS_MAX: usize = 64;

/// A reason why a plan cannot run.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PlanError {
    /// The plan has more faults than are allowed.
    #[error("the plan has {count} faults, but at most {FAULTS_MAX} are allowed: split it into several plans")]
    TooMany {
        /// The number of faults in the plan.
        count: usize,
    },
    /// Two faults have the same id.
    #[error("id {id} is used by more than one fault: give each fault a unique id")]
    DuplicateId {
        /// The duplicated id.
        id: FaultId,
    },
    /// A fault of the plan cannot run on the cluster.
    #[error("fault {id} ({name}): {problem}")]
    Fault {
        /// The id of the fault in the plan.
        id: FaultId,
        /// The name of the fault.
        name: &'static str,
        /// The reason why the fault cannot run, with a suggested fix.
        problem: String,
    },
}

impl PlanError {
    /// Returns the id of the invalid fault, or `None` if the error is that the plan has too many faults.
    pub fn fault(&self) -> Option<FaultId> {
        match self {
            Self::TooMany { .. } => None,
            Self::DuplicateId { id } | Self::Fault { id, .. } => Some(*id),
        }
    }
}

/// Checks that a plan can run on this cluster.
///
/// # Errors
///
/// Returns an error for the first fault that cannot run.
pub fn check_plan(faults: &[PlannedFaultSpec], topology: &TopologySpec) -> Result<(), PlanError> {
    assert!(topology.servers > 0 && topology.clients > 0, "a topology has servers and clients: {topology:?}");
    if faults.len() > FAULTS_MAX {
        return Err(PlanError::TooMany { count: faults.len() });
    }
    let mut ids = BTreeSet::new();
    for planned in faults {
        if !ids.insert(planned.id) {
            return Err(PlanError::DuplicateId { id: planned.id });
        }
        FaultCheck { planned, topology }.run()?;
    }
    Ok(())
}

/// Checks that no fault in a plan prevents another from ever firing. Only faults with a fixed start time and server
/// index are compared, so others may still conflict.
///
/// # Errors
///
/// Returns an error for the first fault that can never fire.
pub(crate) fn check_contradictions(faults: &[PlannedFaultSpec]) -> Result<(), PlanError> {
    for (position, planned) in faults.iter().enumerate() {
        for (other_position, other) in faults.iter().enumerate().filter(|(other, _)| *other != position) {
            let is_same = (planned.at_ms, planned.for_ms, &planned.on, &planned.fault)
                == (other.at_ms, other.for_ms, &other.on, &other.fault);
            let reason = if is_same && other_position < position {
                "is the same"
            } else if keeps_down(other, planned) {
                "keeps its server down all the time"
            } else {
                continue;
            };
            let (id, name, other_name) = (other.id, planned.fault.name(), other.fault.name());
            let problem = format!(
                "it can never fire, because fault {id} ({other_name}) {reason}: move or remove one of them"
            );
            return Err(PlanError::Fault { id: planned.id, name, problem });
        }
    }
    Ok(())
}

/// Returns true if `planned` needs a running server, but `other` keeps that server down for the whole of `planned`.
fn keeps_down(other: &PlannedFaultSpec, planned: &PlannedFaultSpec) -> bool {
    if other.on.is_some() || planned.on.is_some() {
        return false;
    }
    let down = match other.fault.definition().downtime() {
        Some((target @ Target::Server(_), Downtime::Full | Downtime::FullAndCorrupted)) => target,
        _ => return false,
    };
    let needs_it = planned.fault.definition().downtime().is_some_and(|(target, _)| target == down);
    needs_it && other.at_ms < planned.at_ms && planned.end_ms() <= other.end_ms()
}

/// Validates one planned fault against the cluster topology.
pub(super) struct FaultCheck<'plan> {
    pub(super) planned: &'plan PlannedFaultSpec,
    pub(super) topology: &'plan TopologySpec,
}

impl FaultCheck<'_> {
    fn run(&self) -> Result<(), PlanError> {
        self.window()?;
        self.planned.fault.definition().check(self)?;
        self.planned.fault.targets().into_iter().try_for_each(|target| self.target(target))?;
        self.planned.triggers().try_for_each(|trigger| self.trigger(trigger))
    }

    fn window(&self) -> Result<(), PlanError> {
        let (PlannedFaultSpec { at_ms, for_ms, .. }, horizon_ms) = (self.planned, self.topology.horizon_ms);
        if *for_ms == 0 {
            return Err(self.problem("it lasts 0 ms, but must last at least 1 ms"));
        }
        if at_ms.checked_add(*for_ms).is_some_and(|end_ms| end_ms <= horizon_ms) {
            return Ok(());
        }
        Err(self.problem(format!(
            "it begins at {at_ms} ms and lasts {for_ms} ms, but faults may only be active until {horizon_ms} ms (--duration): move it or \
             make it shorter"
        )))
    }

    fn target(&self, target: Target) -> Result<(), PlanError> {
        match target {
            Target::Leader => Ok(()),
            Target::Follower(_) if self.topology.servers < 2 => {
                Err(self.problem("a cluster of one server has no followers; name n1, or use more --nodes"))
            }
            Target::Server(server) | Target::Follower(server) => self.server(server),
            Target::Role { role, .. } => self.role(role),
            Target::Actor
                if self.topology.system.has_machines
                    && EndingEvent::of(self.planned)
                        .is_some_and(|event| event != EndingEvent::FaultsEnded) =>
            {
                Err(self.problem(
                    "this event of a run's ending belongs to no server: replace `it`, as in n1 or leader",
                ))
            }
            Target::Actor if self.planned.on.is_some() => Ok(()),
            Target::Actor => Err(self.problem(
                "`it` needs a trigger, but this fault fires at a time: write a server, as in n1 or leader",
            )),
        }
    }

    fn role(&self, role: Role) -> Result<(), PlanError> {
        let possible = Role::all_in(self.topology.mode);
        if possible.contains(&role) {
            return Ok(());
        }
        let names: Vec<&str> = possible.iter().map(|role| role.name()).collect();
        let (role, mode, names) = (role.name(), self.topology.mode.name(), names.join(", "));
        Err(self.problem(format!("mode {mode} has no {role}: write {names}, or a server")))
    }

    fn trigger(&self, trigger: &TriggerSpec) -> Result<(), PlanError> {
        let (event, system) = (&trigger.event, self.topology.system);
        event.pattern().map_err(|words| self.problem(words))?;
        let needs_machine = |name: &str| MACHINE_EVENTS.contains(&name) || EndingEvent::named(name).is_some();
        let name = event.name().filter(|name| system.names_own_events || !needs_machine(name));
        if let Some(name) = name {
            if !system.names_own_events && !EVENT_KINDS.contains(&name) {
                return Err(self.unknown("event", name, EVENT_KINDS, WHERE_EVENTS));
            }
        } else {
            if !system.has_machines {
                return Err(self.problem(format!(
                    "the trigger {event} exists only for your own servers, which a cluster file describes"
                )));
            }
            if trigger.moment != TriggerPhase::After {
                return Err(self.problem(format!(
                    "a fault can only start after {event}: remove \"before sync\" or \"before send\""
                )));
            }
        }
        self.number("nth", u64::from(trigger.nth), 1, u64::from(NTH_MAX))?;
        self.time("delay_ms", trigger.delay_ms, 0)?;
        match trigger.of {
            Some(Target::Actor) => {
                Err(self
                    .problem("`of it` is not allowed in a trigger: specify a server or a role, or remove it"))
            }
            Some(target) => self.target(target),
            None => Ok(()),
        }
    }

    /// Checks that a fault's links and message kinds exist.
    pub(super) fn links(&self, links: Links, kinds: &[String]) -> Result<(), PlanError> {
        if let Links::Between { from, to } = links
            && from == to
        {
            return Err(self.problem("the link leads from a server to itself: name two different servers"));
        }
        if matches!(links, Links::Servers | Links::Between { .. }) {
            self.servers_min(2)?;
        }
        if kinds.len() > MESSAGE_KINDS_MAX {
            return Err(self.problem(format!(
                "the fault lists more than {MESSAGE_KINDS_MAX} message kinds; split it into several faults"
            )));
        }

        let possible = message_kinds(self.topology.mode);
        let is_possible = |kind: &str| possible.contains(&kind) || self.topology.system.names_own_events;
        let unknown = kinds.iter().find(|kind| !is_possible(kind));
        unknown.map_or(Ok(()), |kind| Err(self.unknown("message", kind, &possible, WHERE_MESSAGES)))
    }

    /// Checks that the cluster has at least `min` servers.
    pub(super) fn servers_min(&self, min: u32) -> Result<(), PlanError> {
        let servers = self.topology.servers;
        if servers >= min {
            return Ok(());
        }
        Err(self.problem(format!("it needs at least {min} servers, but there are {servers}")))
    }

    /// Checks that the cluster has a server with this index.
    pub(super) fn server(&self, server: u32) -> Result<(), PlanError> {
        let servers = self.topology.servers;
        if server < servers {
            return Ok(());
        }
        let name = u64::from(server) + 1;
        Err(self.problem(format!(
            "there is no server n{name}: write n1 to n{servers} (in JSON, 0 to {})",
            servers - 1
        )))
    }

    /// Checks that the run has a client with this index.
    pub(super) fn client(&self, client: u32) -> Result<(), PlanError> {
        let clients = self.topology.clients;
        if client < clients {
            return Ok(());
        }
        Err(self.problem(format!("there is no client c{client}: write c0 to c{}", clients - 1)))
    }

    /// Checks that a list of servers or clients has no duplicates.
    pub(super) fn distinct(&self, list: &[u32]) -> Result<(), PlanError> {
        if BTreeSet::from_iter(list).len() == list.len() {
            return Ok(());
        }
        Err(self.problem("the fault lists the same server or client twice"))
    }

    /// Checks that a fault that repeats every `period_ms` milliseconds stays within the repetition limit.
    pub(super) fn repetitions(&self, period_ms: u64) -> Result<(), PlanError> {
        assert!(period_ms > 0, "periods are checked before repetitions");
        if self.planned.for_ms / period_ms <= REPETITIONS_MAX {
            return Ok(());
        }
        Err(self.problem(format!(
            "it repeats more than {REPETITIONS_MAX} times: make its period longer, or the fault shorter"
        )))
    }

    /// Checks that a time parameter is between `min` and `SPAN_MS_MAX` milliseconds.
    pub(super) fn time(&self, field: &'static str, value: u64, min: u64) -> Result<(), PlanError> {
        self.number(field, value, min, SPAN_MS_MAX)
    }

    /// Checks that a numeric fault parameter is between `min` and `max`.
    pub(super) fn number(
        &self,
        field: &'static str,
        value: u64,
        min: u64,
        max: u64,
    ) -> Result<(), PlanError> {
        if (min..=max).contains(&value) {
            return Ok(());
        }
        Err(self.problem(format!("{field} is {value}, but must be from {min} to {max}")))
    }

    fn unknown(&self, what: &str, name: &str, known: &[&'static str], where_to_look: &str) -> PlanError {
        // The name may be of any length.
        let shown: String = name.chars().take(40).collect();
        let mode = self.topology.mode.name();
        self.problem(format!(
            "unknown {what} {shown:?} in {mode} mode{}",
            suggestion(name, known, where_to_look)
        ))
    }

    /// Creates the error for a fault that cannot run. `problem` states the reason and suggests a fix.
    pub(super) fn problem(&self, problem: impl Into<String>) -> PlanError {
        PlanError::Fault { id: self.planned.id, name: self.planned.fault.name(), problem: problem.into() }
    }
}
