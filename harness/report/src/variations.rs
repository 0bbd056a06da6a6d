//! The results of rerunning a failing plan with one change at a time, and their formatting.
//!
//! Each result refers to a plan file that reproduces it. These files are stored next to the run's plan.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

/// The maximum number of differing events to show for the nearest passing run.
const LINES_MAX: usize = 10;

/// A fault, operation or message that the failure depends on: the same plan passes without it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Need {
    /// A description of the fault, operation or message.
    pub text: String,
    /// The plan file that omits the fault, operation or message.
    #[serde(default)]
    pub plan: String,
}

/// The results of dropping individual messages and shifting individual event times.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Variations {
    /// The number of changed plans that were run.
    pub runs: u64,
    /// The number of messages that were sent between the start of the faults and the failure.
    pub messages_sent: u64,
    /// The number of messages that were dropped, one per run. Less than `messages_sent` if a limit was reached.
    pub messages_tried: u64,
    /// The messages without which the plan passes, in chronological order.
    pub messages: Vec<Need>,
    /// For each timed event in the plan, the window within which the plan still fails.
    pub windows: Vec<Window>,
    /// The passing run that differs from the failing run in the fewest events.
    pub nearest: Option<NearestRun>,
}

/// The range over which one event's time can shift while the plan fails in the same way. Every millisecond was tested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// A description of the event whose time was varied, such as `the pause of n5 begins`.
    pub event: String,
    /// The event's time in the failing run, in milliseconds since the run started.
    pub at_ms: u64,
    /// The earliest event time at which the plan still failed.
    pub from_ms: u64,
    /// The latest event time at which the plan still failed.
    pub to_ms: u64,
    /// The plan file with the event just before the window, which does not fail in this way. `None` if not tested.
    pub earlier: Option<String>,
    /// The plan file with the event just after the window. `None` if not tested.
    pub later: Option<String>,
}

/// A similar run that passes, and how it differs from the failing run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NearestRun {
    /// A description of the change to the plan: `read k0 of client 1 begins 2 ms later`.
    pub change: String,
    /// The modified plan's file name.
    pub plan: String,
    /// The difference from the failing run (first) to the passing run (second).
    pub difference: RunDifference,
}

/// The difference between the events of two runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunDifference {
    /// The time of the first different event, in microseconds.
    pub at_us: u64,
    /// The number of events common to both runs.
    pub common: u64,
    /// The number of events that occur in only one run.
    pub different: u64,
    /// The earliest differing events, in chronological order.
    pub events: Vec<DifferentEvent>,
}

/// An event that occurs in only one of two runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DifferentEvent {
    /// True if the event occurs in the second run, false if it occurs in the first.
    pub is_added: bool,
    /// The time of the event, in microseconds.
    pub at_us: u64,
    /// The server or client on which the event occurred. Empty for a fault.
    pub node: String,
    /// A description of the event.
    pub text: String,
    /// The receiver and arrival time, if the event sends a message that is delivered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrival: Option<(String, u64)>,
}

impl Display for DifferentEvent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:>5} ms  {}", if self.is_added { '+' } else { '-' }, self.at_us / 1_000, self.text)
    }
}

impl Display for RunDifference {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { at_us, common, different, .. } = self;
        write!(
            f,
            "The runs diverge at {} ms: {common} events are the same, {different} differ.",
            at_us / 1_000
        )
    }
}

impl Display for Window {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { event, from_ms, to_ms, .. } = self;
        if from_ms == to_ms {
            write!(f, "{event} at {from_ms} ms")?;
        } else {
            write!(f, "{event} between {from_ms} and {to_ms} ms")?;
        }
        f.write_str(match (&self.earlier, &self.later) {
            (Some(_), Some(_)) => ", but not 1 ms earlier or later",
            (Some(_), None) => ", but not 1 ms earlier",
            (None, Some(_)) => ", but not 1 ms later",
            (None, None) => " (all times that were tried)",
        })
    }
}

impl Display for Variations {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if !self.messages.is_empty() {
            let (tried, sent) = (self.messages_tried, self.messages_sent);
            writeln!(f, "It passes if one of these messages is lost ({tried} of {sent} were tried):")?;
        }
        self.messages.iter().try_for_each(|need| writeln!(f, "    - {}", need.text))?;
        if !self.windows.is_empty() {
            writeln!(f, "It fails in the same way if:")?;
        }
        self.windows.iter().try_for_each(|window| writeln!(f, "    - {window}"))?;
        if let Some(NearestRun { change, plan, difference }) = &self.nearest {
            writeln!(f, "In the nearest run that passes ({plan}), {change}.\n{difference}")?;
            difference.events.iter().take(LINES_MAX).try_for_each(|event| writeln!(f, "{event}"))?;
        }
        Ok(())
    }
}
