//! The results of running a failing plan again with one thing changed, and their text.
//!
//! Every claim names the file of a plan that shows it. These files lie beside the plan of the run.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

/// The number of different events that the text of the nearest run shows.
const LINES_MAX: usize = 10;

/// A fault, an operation or a message that the failure needs: without it, the same plan passes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Need {
    /// The fault, the operation or the message in words.
    pub text: String,
    /// The file of the plan without it.
    #[serde(default)]
    pub plan: String,
}

/// The results of losing single messages and of moving single times.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Variations {
    /// The number of changed plans that were run.
    pub runs: u64,
    /// The number of messages that were sent between the start of the faults and the failure.
    pub messages_sent: u64,
    /// The number of those that were lost, each in a run of its own. It is smaller if a limit was reached.
    pub messages_tried: u64,
    /// The messages without which the plan passes, in the order of time.
    pub messages: Vec<Need>,
    /// The times in the plan, each with the values for which the plan fails.
    pub windows: Vec<Window>,
    /// The passing run with the fewest different events.
    pub nearest: Option<NearestRun>,
}

/// The values of one time in a plan for which the plan still fails in the same way. Every millisecond in it was tried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// The event whose time is moved: `the pause of n5 begins`.
    pub event: String,
    /// The time in the failing run, in milliseconds from its start.
    pub at_ms: u64,
    /// The earliest time for which the plan failed.
    pub from_ms: u64,
    /// The latest time for which the plan failed.
    pub to_ms: u64,
    /// The file of the plan with the time just before the window, which does not fail in this way. Absent if it was not tried.
    pub earlier: Option<String>,
    /// The file of the plan with the time just after the window. Absent if it was not tried.
    pub later: Option<String>,
}

/// A run that passes, compared with the failing one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NearestRun {
    /// The change of the plan in words: `read k0 of client 1 begins 2 ms later`.
    pub change: String,
    /// The file of the changed plan.
    pub plan: String,
    /// The difference from the failing run, which is the first one, to the passing run.
    pub difference: RunDifference,
}

/// The difference between the events of two runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunDifference {
    /// The time of the first different event, in microseconds.
    pub at_us: u64,
    /// The number of events that both runs have.
    pub common: u64,
    /// The number of events that only one of the runs has.
    pub different: u64,
    /// The first of these events, in the order of time.
    pub events: Vec<DifferentEvent>,
}

/// An event that only one of two runs has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DifferentEvent {
    /// True if the second run has the event, false if the first one has it.
    pub is_added: bool,
    /// The time of the event, in microseconds.
    pub at_us: u64,
    /// The server or client that had the event; empty for a fault.
    pub node: String,
    /// The event in words.
    pub text: String,
    /// The receiver and the time of arrival, if the event is the sending of a message that arrives.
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
