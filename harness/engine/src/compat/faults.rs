//! The stable types for planned faults and triggers, and their conversions to and from the internal types.
//!
//! The stable trigger has no field for a log pattern, so a log trigger is encoded as the event name `log /PATTERN/`. A
//! trigger's delay is appended to the event name.

use std::fmt::{self, Display, Formatter, Write};

use serde::{Deserialize, Serialize};

use super::fault_conversions::decoded_fault;
use crate::nemesis::{Fault, FaultId, PlannedFaultSpec, Target, TriggerEvent, TriggerPhase, TriggerSpec};

/// A fault and when it happens: one line of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "PlannedFaultSpec", into = "PlannedFaultSpec")]
pub struct PlannedFault {
    /// The fault's id, which is unique in the plan and does not change when other faults are removed.
    pub id: FaultId,
    /// The start time, in milliseconds since the chaos phase began. For a fault with a trigger, this is when the
    /// trigger starts counting events.
    pub at_ms: u64,
    /// The duration of the fault, in milliseconds; at least 1.
    pub for_ms: u64,
    /// The event that triggers the fault. If `None`, the fault starts at `at_ms`.
    pub on: Option<Trigger>,
    /// The fault to inject.
    pub fault: Fault,
}

/// A protocol event that triggers a fault, such as `leader-elected nth 2`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "TriggerSpec", into = "TriggerSpec")]
pub struct Trigger {
    /// The name of the event, such as `leader-elected`.
    pub event: String,
    /// When the fault starts, relative to the event.
    pub moment: TriggerPhase,
    /// The server to watch, or `None` for all servers. A role is re-resolved every millisecond.
    pub of: Option<Target>,
    /// Which occurrence of the event fires the fault, starting at 1. Events before the fault's start time are ignored.
    pub nth: u32,
}

impl PlannedFault {
    /// Returns the fault's end time, in milliseconds since the chaos phase began. For a fault with a trigger, this is
    /// the earliest possible end.
    pub fn end_ms(&self) -> u64 {
        self.at_ms.saturating_add(self.for_ms)
    }
}

impl Trigger {
    /// Creates a trigger for the first occurrence of `event` on any server.
    pub fn first(event: &str) -> Self {
        TriggerSpec::first(event).into()
    }
}

/// Decodes a trigger from its stable encoding.
fn decoded_trigger(trigger: TriggerSpec) -> TriggerSpec {
    let parts = trigger.event.name().and_then(|name| name.strip_suffix('/')?.split_once(" /"));
    match parts.and_then(|(word, pattern)| TriggerEvent::with_pattern(word, pattern)) {
        Some(event) => TriggerSpec { event, ..trigger },
        None => trigger,
    }
}

/// Decodes a planned fault and its trigger from their stable encoding.
pub(super) fn decoded(planned: PlannedFaultSpec) -> PlannedFaultSpec {
    PlannedFaultSpec { on: planned.on.map(decoded_trigger), fault: decoded_fault(planned.fault), ..planned }
}

/// Converts stable faults to the internal type.
pub(super) fn all_decoded(faults: &[PlannedFault]) -> Vec<PlannedFaultSpec> {
    faults.iter().map(|planned| decoded(planned.clone().into())).collect()
}

impl From<TriggerSpec> for Trigger {
    fn from(TriggerSpec { event, moment, of, nth, delay_ms }: TriggerSpec) -> Self {
        let event = if delay_ms > 0 { format!("{event} plus {delay_ms}ms") } else { event.to_string() };
        Self { event, moment, of, nth }
    }
}

/// Decodes the delay, but not the event name.
impl From<Trigger> for TriggerSpec {
    fn from(Trigger { event, moment, of, nth }: Trigger) -> Self {
        let parts = event.strip_suffix("ms").and_then(|rest| rest.rsplit_once(" plus "));
        let delayed = parts.and_then(|(name, digits)| Some((name.to_owned(), digits.parse().ok()?)));
        let (event, delay_ms) = delayed.unwrap_or((event, 0));
        Self { event: TriggerEvent::Named(event), moment, of, nth, delay_ms }
    }
}

impl From<PlannedFaultSpec> for PlannedFault {
    fn from(PlannedFaultSpec { id, at_ms, for_ms, on, fault }: PlannedFaultSpec) -> Self {
        Self { id, at_ms, for_ms, on: on.map(Trigger::from), fault: fault.into() }
    }
}

/// Leaves the fault and the event in their schema 1 encoding.
impl From<PlannedFault> for PlannedFaultSpec {
    fn from(PlannedFault { id, at_ms, for_ms, on, fault }: PlannedFault) -> Self {
        Self { id, at_ms, for_ms, on: on.map(TriggerSpec::from), fault: fault.into() }
    }
}

impl Display for Trigger {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        TriggerSpec::from(self.clone()).fmt(f)
    }
}

impl Display for PlannedFault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        decoded(self.clone().into()).fmt(f)
    }
}

/// Formats a plan as text, one line per fault. A fault's id is included only if it differs from its position.
pub fn in_words(faults: &[PlannedFault]) -> String {
    let mut text = String::new();
    for (position, planned) in (1..).zip(faults) {
        if planned.id != position {
            write!(text, "[{}] ", planned.id).expect("writing to a string succeeds");
        }
        writeln!(text, "{planned}").expect("writing to a string succeeds");
    }
    text
}
