//! The released functions of the nemesis, which take and return [`PlannedFault`]s.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_workloads::Decide;

use super::faults::{PlannedFault, all_decoded};
use crate::nemesis::budget::time_without_service_ms;
use crate::nemesis::validate::check_contradictions;
use crate::nemesis::{
    Endpoint, FaultChange, FaultId, Interpreter, Limits, PlanError, ReadError, Selection, Surface, Topology,
    WrittenPlan, check_plan, draw_plan, read_plan,
};

/// Generates the plan of one run. The same arguments give the same plan, and it passes [`validate`].
pub fn generate(selection: &Selection, decide: &Decide, topology: &Topology) -> Vec<PlannedFault> {
    draw_plan(selection, decide, topology).into_iter().map(Into::into).collect()
}

/// Checks that a plan can run on this cluster.
///
/// # Errors
///
/// The first fault that cannot run.
pub fn validate(faults: &[PlannedFault], topology: &Topology) -> Result<(), PlanError> {
    check_plan(&all_decoded(faults), topology)
}

/// Checks that no fault of a plan keeps another one from ever firing.
///
/// # Errors
///
/// The first fault that can never fire.
pub fn contradictions(faults: &[PlannedFault]) -> Result<(), PlanError> {
    check_contradictions(&all_decoded(faults))
}

/// Returns the milliseconds of the chaos phase in which faults may stop the service.
pub fn stopped_ms(faults: &[PlannedFault], topology: &Topology) -> u64 {
    time_without_service_ms(&all_decoded(faults), topology)
}

/// A plan that was read from text, with the line of each fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedPlan {
    /// The faults of the plan, in the order of their lines.
    pub faults: Vec<PlannedFault>,
    lines: BTreeMap<FaultId, usize>,
}

/// Reads a plan in words. [`ParsedPlan::check`] then says if the plan suits a cluster.
///
/// # Errors
///
/// The first error in the text, with its line and column.
pub fn read(text: &str) -> Result<ParsedPlan, ReadError> {
    let WrittenPlan { faults, lines } = read_plan(text)?;
    Ok(ParsedPlan { faults: faults.into_iter().map(Into::into).collect(), lines })
}

impl ParsedPlan {
    /// Checks that the plan can run on this cluster, and that no fault keeps another one from firing.
    ///
    /// # Errors
    ///
    /// The first fault that cannot run, with its line.
    pub fn check(&self, topology: &Topology) -> Result<(), ReadError> {
        WrittenPlan { faults: all_decoded(&self.faults), lines: self.lines.clone() }.check(topology)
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
        /// A description of the fault, with servers in place of roles.
        description: String,
        /// The servers and clients at which the fault is aimed. Empty: the whole network.
        targets: Vec<Endpoint>,
    },
    /// A fault ended, and its effects with it.
    End {
        /// The id of the fault in the plan.
        id: FaultId,
    },
    /// A fault was due and could not fire. Reported once per reason.
    Withheld {
        /// The id of the fault in the plan.
        id: FaultId,
        /// The reason why the fault could not fire, as a phrase for people.
        reason: String,
    },
}

/// Carries out the faults of a plan on the system under test.
#[derive(Clone, Debug)]
pub struct Nemesis {
    interpreter: Interpreter,
    active: Vec<PlannedFault>,
}

impl Nemesis {
    /// Creates a nemesis that carries out these faults. Plans from files must have passed [`validate`].
    pub fn new(faults: Vec<PlannedFault>, limits: Limits) -> Self {
        Self { interpreter: Interpreter::new(all_decoded(&faults), limits), active: Vec::new() }
    }

    /// Ends the faults whose time is over, and begins those that are due. `now_ms` is the time since the start of the chaos
    /// phase. Call it once per step of the run, or at the times that [`next_ms`](Self::next_ms) returns.
    pub fn tick(&mut self, now_ms: u64, surface: &mut dyn Surface) -> Vec<NemesisEvent> {
        let changes = self.interpreter.tick(now_ms, surface);
        self.events(changes)
    }

    /// Ends all active faults, drops those that have not begun, and starts every server that is down.
    pub fn heal_all(&mut self, surface: &mut dyn Surface) -> Vec<NemesisEvent> {
        let changes = self.interpreter.heal_all(surface);
        self.events(changes)
    }

    /// Does the same for the faults that are planned before `now_ms`. Later ones still begin at their times.
    pub fn heal_before(&mut self, now_ms: u64, surface: &mut dyn Surface) -> Vec<NemesisEvent> {
        let changes = self.interpreter.heal_before(now_ms, surface);
        self.events(changes)
    }

    /// Returns the time at which [`tick`](Self::tick) has something to do. `None`: never again, unless a trigger fires.
    pub fn next_ms(&self) -> Option<u64> {
        self.interpreter.next_ms()
    }

    /// Returns true if a fault waits for its trigger. Then [`tick`](Self::tick) may have something to do at any time.
    pub fn is_watching(&self) -> bool {
        self.interpreter.is_watching()
    }

    /// Returns true if a fault has fired that the mode does not promise to survive.
    pub fn outside_model(&self) -> bool {
        self.interpreter.outside_model()
    }

    /// Returns the faults that have begun and not ended, with servers in place of roles.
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
