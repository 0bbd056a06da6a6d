//! The stable error for two runs of one plan that differ, and its conversion.

use std::fmt;

use squall_engine::trial::{RunContext, RunOptions, RunResult};

use crate::determinism::report::{
    CALL, DifferingEvent, HIDDEN, LABELS, PROGRAM_SUSPECTS, Place, rust_suspects,
};
use crate::determinism::{self, Mismatch};

/// The error returned when two runs of the same plan differ.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not deterministic: one plan produced digest {first}, then {second}; {difference}\nusual suspects: {}",
    usual_suspects(difference)
)]
pub struct NotDeterministic {
    /// The digest of all events in the first run.
    pub first: String,
    /// The digest of all events in the second run.
    pub second: String,
    /// The first event that differs between the runs, if one was found.
    pub difference: Difference,
}

/// Lists the common reasons why two runs of a plan differ.
fn usual_suspects(difference: &Difference) -> String {
    match difference {
        Difference::At(event) if event.is_call() => PROGRAM_SUSPECTS.into(),
        _ => rust_suspects(),
    }
}

/// The result of searching for the first event that differs between two runs of one plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// The first event that differs.
    At(Box<Divergence>),
    /// No diverging event was found: either only the digests differ, or later reruns were identical.
    Hidden,
}

/// The first event at which two runs differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The simulated time of the event, in microseconds.
    pub time_us: u64,
    /// The node or process on which the event occurred, or `nemesis`.
    pub node: String,
    /// The event in the first run; `None` if that run has no more events.
    pub one: Option<String>,
    /// The event in the second run; `None` if that run has no more events.
    pub other: Option<String>,
    /// The events just before the divergence, which are identical in both runs.
    pub before: Vec<String>,
}

impl Divergence {
    fn is_call(&self) -> bool {
        self.one.iter().chain(&self.other).any(|event| event.starts_with(CALL))
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::At(event) = self else { return f.write_str(HIDDEN) };
        let what = if event.is_call() { "system call" } else { "event" };
        let Divergence { time_us, node, one, other, before } = (**event).clone();
        DifferingEvent { time_us, node, one, other, before }.write_as_first(f, what, LABELS)
    }
}

impl From<Mismatch> for NotDeterministic {
    fn from(Mismatch { digests: [first, second], place, .. }: Mismatch) -> Self {
        let difference = match place {
            Place::Call(at) | Place::Output(at) | Place::Event(at) => {
                let DifferingEvent { time_us, node, one, other, before } = at;
                Difference::At(Box::new(Divergence { time_us, node, one, other, before }))
            }
            Place::BeyondRecord | Place::Hidden | Place::Unknown => Difference::Hidden,
        };
        Self { first, second, difference }
    }
}

/// Like [`determinism::rerun_with`], but with the stable error.
pub(super) fn rerun_with(
    run: &dyn Fn(&RunContext) -> RunResult,
    first: &RunResult,
    options: RunOptions,
) -> Result<RunResult, Box<NotDeterministic>> {
    determinism::rerun_with(run, first, options).map_err(|mismatch| Box::new((*mismatch).into()))
}
