//! The stable nemesis API, based on [`PlannedFault`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_workloads::Decide;

use super::faults::{PlannedFault, all_decoded};
use super::surface::UserSurface;
use crate::nemesis::budget::time_without_service_ms;
use crate::nemesis::validate::check_contradictions;
use crate::nemesis::{
    Endpoint, FaultChange, FaultId, Interpreter, Limits, PlanError, ReadError, Selection, Surface, Topology,
    WrittenPlan, check_plan, generate_fault_plan, read_plan,
};

/// Generates the fault plan for one run. The result is deterministic and passes [`validate`].
pub fn generate(selection: &Selection, decide: &Decide, topology: &Topology) -> Vec<PlannedFault> {
    generate_fault_plan(&selection.into(), decide, &topology.into()).into_iter().map(Into::into).collect()
}

/// Checks that a plan can run on this cluster.
///
/// # Errors
///
/// Returns an error for the first fault that cannot run.
pub fn validate(faults: &[PlannedFault], topology: &Topology) -> Result<(), PlanError> {
    check_plan(&all_decoded(faults), &topology.into())
}

/// Checks that no fault in a plan prevents another from ever firing.
///
/// # Errors
///
/// Returns an error for the first fault that can never fire.
pub fn contradictions(faults: &[PlannedFault]) -> Result<(), PlanError> {
    check_contradictions(&all_decoded(faults))
}

/// Returns how long faults may make the service unavailable during the chaos phase, in milliseconds.
pub fn stopped_ms(faults: &[PlannedFault], topology: &Topology) -> u64 {
    time_without_service_ms(&all_decoded(faults), &topology.into())
}

/// A plan parsed from text, with the line number of each fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedPlan {
    /// The plan's faults, in source order.
    pub faults: Vec<PlannedFault>,
    lines: BTreeMap<FaultId, usize>,
}

/// Parses a plan from text. Use [`ParsedPlan::check`] to validate it against a cluster.
///
/// # Errors
///
/// Returns the first parse error, with its line and column.
pub fn read(text: &str) -> Result<ParsedPlan, ReadError> {
    let WrittenPlan { faults, lines } = read_plan(text)?;
    Ok(ParsedPlan { faults: faults.into_iter().map(Into::into).collect(), lines })
}

impl ParsedPlan {
    /// Checks that the plan can run on this cluster, and that no fault keeps another one from firing.
    ///
    /// # Errors
    ///
    /// Returns an error, with a line number, for the first fault that cannot run.
    pub fn check(&self, topology: &Topology) -> Result<(), ReadError> {
        WrittenPlan { faults: all_decoded(&self.faults), lines: self.lines.clone() }.check(&topology.into())
    }
}

/// An action of the nemesis, as it appears in the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NemesisEvent {
    /// A fault began.
    Begin {
        /// The id of the fault in the plan.
        id: FaultId,
        /// A description of the fault, with roles resolved to servers.
        description: String,
        /// The servers and clients that the fault targets. Empty if it affects the whole network.
        targets: Vec<Endpoint>,
    },
    /// A fault ended and its effects were removed.
    End {
        /// The id of the fault in the plan.
        id: FaultId,
    },
    /// A fault was due and could not fire. Reported once per reason.
    Withheld {
        /// The id of the fault in the plan.
        id: FaultId,
        /// A human-readable reason why the fault could not fire.
        reason: String,
    },
}

/// Injects a plan's faults into the system under test.
#[derive(Clone, Debug)]
pub struct Nemesis {
    interpreter: Interpreter,
    active: Vec<PlannedFault>,
}

impl Nemesis {
    /// Creates a nemesis that injects `faults`. Plans read from files must have passed [`validate`].
    pub fn new(faults: Vec<PlannedFault>, limits: Limits) -> Self {
        Self { interpreter: Interpreter::new(all_decoded(&faults), limits), active: Vec::new() }
    }

    /// Ends expired faults and starts those that are due. `now_ms` is the time since the chaos phase began. Call this
    /// once per simulation step, or at the times that [`next_ms`](Self::next_ms) returns.
    pub fn tick(&mut self, now_ms: u64, surface: &mut dyn Surface) -> Vec<NemesisEvent> {
        let changes = self.interpreter.tick(now_ms, &mut UserSurface(surface));
        self.events(changes)
    }

    /// Ends all active faults, cancels pending ones, and restarts every server that is down.
    pub fn heal_all(&mut self, surface: &mut dyn Surface) -> Vec<NemesisEvent> {
        let changes = self.interpreter.heal_all(&mut UserSurface(surface));
        self.events(changes)
    }

    /// Like `heal_all`, but only for faults planned before `now_ms`. Later faults still start on schedule.
    pub fn heal_before(&mut self, now_ms: u64, surface: &mut dyn Surface) -> Vec<NemesisEvent> {
        let changes = self.interpreter.heal_before(now_ms, &mut UserSurface(surface));
        self.events(changes)
    }

    /// Returns when [`tick`](Self::tick) next has work to do, or `None` if only a trigger can create more work.
    pub fn next_ms(&self) -> Option<u64> {
        self.interpreter.next_ms()
    }

    /// Returns true if a fault is waiting for its trigger, in which case [`tick`](Self::tick) may have work at any
    /// time.
    pub fn is_watching(&self) -> bool {
        self.interpreter.is_watching()
    }

    /// Returns true if a fault outside the system's fault model has fired.
    pub fn outside_model(&self) -> bool {
        self.interpreter.outside_model()
    }

    /// Returns the active faults, with roles resolved to servers.
    pub fn active(&self) -> impl Iterator<Item = &PlannedFault> {
        self.active.iter()
    }

    fn events(&mut self, changes: Vec<FaultChange>) -> Vec<NemesisEvent> {
        if !changes.is_empty() {
            self.active = self.interpreter.active().map(|planned| planned.clone().into()).collect();
        }
        let event = |change| match change {
            FaultChange::Begin { id, description, targets, .. } => {
                NemesisEvent::Begin { id, description, targets }
            }
            FaultChange::End { id } => NemesisEvent::End { id },
            FaultChange::Withheld { id, reason } => NemesisEvent::Withheld { id, reason },
        };
        changes.into_iter().map(event).collect()
    }
}
