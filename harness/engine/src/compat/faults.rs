//! The stable fault and trigger types, and their conversions to and from the internal types.
//!
//! The stable types have no variant for operator actions. An action is encoded as a delay of the message kind
//! `operator-NAME`, which no server sends. A maintenance task is encoded as a second message kind.
//!
//! They have no field for a log pattern either, so a log trigger is encoded as the event name `log /PATTERN/`. A
//! trigger's delay is appended to the event name.

use std::fmt::{self, Display, Formatter, Write};

use serde::{Deserialize, Deserializer, Serialize};

use crate::nemesis::{
    Action, Fault, FaultId, FaultSpec, LinkFault, Links, PlannedFaultSpec, ServerFault, Target, TriggerEvent,
    TriggerPhase, TriggerSpec,
};

const ACTION_PREFIX: &str = "operator-";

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

impl Action {
    /// Returns a fault that performs this action on `target`.
    pub fn on(self, target: Target) -> Fault {
        encoded_fault(FaultSpec::Server(self.targeting(target)))
    }

    /// Returns the operator action that `fault` encodes, if any, and its target server.
    pub fn of(fault: &Fault) -> Option<(Self, Target)> {
        let Fault::Link(LinkFault::Delay { links: Links::From(target), kinds, .. }) = fault else {
            return None;
        };
        let [kind] = kinds.as_slice() else { return None };
        let name = kind.strip_prefix(ACTION_PREFIX)?;
        Some((Self::ALL.into_iter().find(|action| action.name() == name)?, *target))
    }
}

/// Decodes a fault from its stable encoding.
pub(super) fn decoded_fault(fault: FaultSpec) -> FaultSpec {
    let FaultSpec::Common(common) = &fault else { return fault };
    if let Fault::Link(LinkFault::Delay { links: Links::From(target), kinds, .. }) = common
        && let [kind, task] = kinds.as_slice()
        && kind.strip_prefix(ACTION_PREFIX) == Some("maintain")
    {
        return FaultSpec::Server(ServerFault::Maintain { target: *target, task: task.clone() });
    }
    Action::of(common).map_or(fault, |(action, target)| FaultSpec::Server(action.targeting(target)))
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

/// Encodes a fault as the stable type.
pub(super) fn encoded_fault(fault: FaultSpec) -> Fault {
    match fault {
        FaultSpec::Common(fault) => fault,
        FaultSpec::Server(fault) => {
            let mut kinds = vec![format!("{ACTION_PREFIX}{}", fault.name())];
            if let ServerFault::Maintain { task, .. } = &fault {
                kinds.push(task.clone());
            }
            LinkFault::Delay { links: Links::From(fault.target()), min_ms: 1, max_ms: 1, kinds }.into()
        }
    }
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
        Self { id, at_ms, for_ms, on: on.map(Trigger::from), fault: encoded_fault(fault) }
    }
}

/// Leaves the fault and the event in their schema 1 encoding.
impl From<PlannedFault> for PlannedFaultSpec {
    fn from(PlannedFault { id, at_ms, for_ms, on, fault }: PlannedFault) -> Self {
        Self { id, at_ms, for_ms, on: on.map(TriggerSpec::from), fault: FaultSpec::Common(fault) }
    }
}

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        FaultSpec::deserialize(deserializer).map(encoded_fault)
    }
}

impl Display for Fault {
    /// Formats the fault in plan syntax: `isolate leader, clients reach all`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        decoded_fault(self.clone().into()).fmt(f)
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
