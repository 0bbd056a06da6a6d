//! Describes how two runs of one plan differ, with advice that fits the kind of system.

use std::fmt;

/// The prefix of the description of a system call.
pub(crate) const CALL: &str = "call: ";
/// The maximum number of preceding events that a [`DifferingEvent`] keeps as context.
pub(super) const EVENTS_BEFORE: usize = 5;
pub(crate) const LABELS: [&str; 2] = ["in one run", "in the other"];
pub(crate) const HIDDEN: &str =
    "two more runs with a full trace did not differ, so the difference is rare or leaves no trace";
pub(crate) const PROGRAM_SUSPECTS: &str = "a host file that changes, a system call result that depends on the host (as in /proc), hardware \
     random numbers in JIT-compiled code";

/// A source of differences between two processes, although two runs in one process are equal.
const PROCESS_SUSPECTS: &str = "memory addresses as keys, as an order or as the seed of a hasher (those of hashbrown, foldhash \
     and ahash only in a stripped test or with link-time optimization), parking_lot (deterministic with \
     opt-level = 0 for that package), the process ID, a value that the test or \
     a library draws once per process, such as a temporary path";

pub(crate) fn rust_suspects() -> String {
    let suspects = "an unbiased select! (deterministic with `squall test`), another thread, a static \
                    variable, memory addresses as keys, as an order or as the seed of a hasher, \
                    parking_lot (deterministic with opt-level = 0 for that package)";
    match squall_libc_shim::self_check() {
        Ok(()) => suspects.into(),
        Err(reason) => format!("{suspects}, the order of a HashMap, thread_rng, a wall clock ({reason})"),
    }
}

/// The first event at which two runs differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DifferingEvent {
    /// The simulated time of the event, in microseconds.
    pub(crate) time_us: u64,
    /// The node or process on which the event occurred, or `nemesis`.
    pub(crate) node: String,
    /// The event in the first run; `None` if that run has no more events.
    pub(crate) one: Option<String>,
    /// The event in the second run; `None` if that run has no more events.
    pub(crate) other: Option<String>,
    /// The events just before the divergence, which are identical in both runs.
    pub(crate) before: Vec<String>,
}

impl DifferingEvent {
    pub(crate) fn write_as_first(
        &self,
        f: &mut fmt::Formatter<'_>,
        what: &str,
        labels: [&str; 2],
    ) -> fmt::Result {
        write!(f, "the first {what} that differs is at {} on {}:", seconds(self.time_us), self.node)?;
        self.write_both(f, labels)?;
        if self.before.is_empty() { Ok(()) } else { write_row(f, "before it", &self.before.join("\n")) }
    }

    fn write_both(&self, f: &mut fmt::Formatter<'_>, [one, other]: [&str; 2]) -> fmt::Result {
        write_row(f, one, self.one.as_deref().unwrap_or("nothing more"))?;
        write_row(f, other, self.other.as_deref().unwrap_or("nothing more"))
    }
}

fn write_row(f: &mut fmt::Formatter<'_>, label: &str, text: &str) -> fmt::Result {
    write!(f, "\n  {label:<15}{}", text.replace('\n', "\n                 "))
}

/// The difference between two runs of the same plan.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Mismatch {
    pub(crate) digests: [String; 2],
    pub(crate) place: Place,
    /// The last system calls before the difference that the programs made alike, but that had different results.
    pub(super) inputs: Vec<DifferingEvent>,
    pub(crate) subject: Subject,
}

/// The place of the first difference.
#[derive(Clone, Debug)]
pub(crate) enum Place {
    Call(DifferingEvent),
    Output(DifferingEvent),
    Event(DifferingEvent),
    /// The programs differ after the last system call that was kept.
    BeyondRecord,
    /// The runs that searched for the difference were equal.
    Hidden,
    /// No search was completed.
    Unknown,
}

/// The kind of runs that were compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    RustNodes,
    Programs,
    /// A run with a snapshot, and a run from boot that has been reproduced.
    Snapshot,
    /// Runs of Rust nodes in two processes.
    NewProcess,
}

impl Mismatch {
    /// Returns the difference between a run in this process and one in a new process, which only reports its digest.
    pub(crate) fn between_processes(digests: [String; 2]) -> Self {
        Self { digests, place: Place::Unknown, inputs: Vec::new(), subject: Subject::NewProcess }
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [first, second] = &self.digests;
        let labels = if self.subject == Subject::Snapshot { ["with snapshot", "from boot"] } else { LABELS };
        if self.subject != Subject::Snapshot {
            f.write_str("not deterministic: ")?;
        }
        if self.subject == Subject::Snapshot {
            f.write_str("the run from a snapshot differed from two equal runs that booted the servers; ")?;
        } else if self.subject == Subject::NewProcess {
            write!(f, "one plan produced digest {first} here, and {second} in a new process; ")?;
        } else if first == second && self.subject == Subject::Programs {
            write!(
                f,
                "the programs acted differently in two runs of one plan, although both have digest {first}; "
            )?;
        } else {
            write!(f, "one plan produced digest {first}, then {second}; ")?;
        }
        match &self.place {
            Place::Call(at) => at.write_as_first(f, "system call", labels)?,
            Place::Output(at) => at.write_as_first(f, "output", labels)?,
            Place::Event(at) => at.write_as_first(f, "event", labels)?,
            Place::BeyondRecord => {
                f.write_str("the difference comes after the first million system calls")?
            }
            Place::Hidden => f.write_str(HIDDEN)?,
            Place::Unknown if self.subject == Subject::NewProcess => {
                f.write_str("a replay may therefore not reproduce the run")?
            }
            Place::Unknown => f.write_str("the first difference was not located")?,
        }
        if !self.inputs.is_empty() {
            f.write_str("\nthese earlier results differed and may be the cause, latest first:")?;
        }
        self.inputs.iter().try_for_each(|input| input.write_both(f, labels))?;
        match self.subject {
            Subject::RustNodes => write!(f, "\nusual suspects: {}", rust_suspects()),
            Subject::Programs => write!(f, "\nusual suspects: {PROGRAM_SUSPECTS}"),
            Subject::NewProcess => write!(
                f,
                "\nusual suspects: {PROCESS_SUSPECTS}\nto accept the difference, add .repeated_seeds(0) to the trial"
            ),
            Subject::Snapshot => {
                f.write_str("\nto test without snapshots, set `snapshots_mib = 0` in [limits]")
            }
        }
    }
}

pub(super) fn seconds(time_us: u64) -> String {
    format!("{}.{:06} s", time_us / 1_000_000, time_us % 1_000_000)
}
