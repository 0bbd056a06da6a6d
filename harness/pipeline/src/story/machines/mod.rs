//! The cause of a failure of programs. It is stated only if it has a [`proof`]: the same plan has passed with that thing undone.
//! Otherwise the explanation says what the record shows, and that the cause is open.
//!
//! Squall does not know these programs. It finds an operation in a file or a message by its key and its value, so a rule says less
//! if they are encoded.

mod crashes;
mod events;
mod faults;
mod losses;
mod messages;
mod proof;
mod stalls;
mod witnesses;

use squall_checker::Violation;
use squall_engine::trial::Undoing;

use super::cause::Cause;
use super::record::{RecordedOperation, RecordedRun};
use super::words::capitalized;
use super::{MissedWrite, named_operations};

pub(super) use crashes::add_facts;
pub(super) use losses::names_file;
pub use proof::{PROOF_FILE, prove, undone};
pub(super) use witnesses::add_testimony;

/// The sentence of an explanation whose cause has no proof.
pub const OPEN_CAUSE: &str = "The cause is open: no further run has proved one.";
/// The names of the causes that lie within one machine. The logs add nothing to them.
pub(super) const LOCAL_CAUSES: [&str; 7] = [
    losses::BEFORE_SYNC,
    losses::WITHOUT_SYNC,
    losses::AFTER_FAILED_SYNC,
    losses::UNSYNCED_DIRECTORY,
    losses::IN_MEMORY,
    stalls::AFTER_STALL,
    stalls::RACE,
];
/// The most losses and syncs that are shown.
const SHOWN_MAX: usize = 3;

/// Returns true if the violation is the end of a server. That of a test command names its operation.
pub(super) fn has_server_ended(violation: &Violation) -> bool {
    violation.kind == "exit" && violation.operations.is_empty()
}

/// A violation in a run of programs, with its operations.
pub(super) struct Failure<'a> {
    run: &'a RecordedRun<'a>,
    violation: &'a Violation,
    named: Vec<&'a RecordedOperation>,
    /// The acknowledged writes among them, and the one that an operation has missed, if that is the violation.
    writes: Vec<&'a RecordedOperation>,
    missed: Option<&'a RecordedOperation>,
    /// The operation that cannot be right.
    reader: Option<&'a RecordedOperation>,
}

impl<'a> Failure<'a> {
    pub(super) fn new(run: &'a RecordedRun<'a>, violation: &'a Violation) -> Self {
        let named: Vec<_> =
            named_operations(run, violation).into_iter().map(|id| &run.operations[id]).collect();
        let both = |MissedWrite { write, reader }| run.operations.get(write).zip(run.operations.get(reader));
        let (missed, reader) = MissedWrite::from_violation(violation).and_then(both).unzip();
        let writes = match missed {
            Some(write) => vec![write],
            None => named.iter().copied().filter(|one| events::is_acknowledged(one)).collect(),
        };
        Self { run, violation, writes, missed, reader: reader.or(named.last().copied()), named }
    }

    fn is_exit(&self) -> bool {
        has_server_ended(self.violation)
    }

    fn is_duplicate(&self) -> bool {
        self.violation.kind.contains("duplicate") || self.violation.kind.contains("twice")
    }

    /// Returns the server that has ended, or has given the wrong answer.
    fn server(&self) -> Option<&'a str> {
        if self.is_exit() {
            return Some(&self.run.breach()?.1.node);
        }
        Some(&self.reader?.answer.as_ref()?.server)
    }

    /// Returns the time at which the failure has shown.
    fn at_us(&self) -> u64 {
        let exit_us = self.run.breach().filter(|_| self.is_exit()).map(|(_, exit)| exit.time);
        exit_us.or(self.reader.and_then(|reader| reader.ended_us)).unwrap_or(u64::MAX)
    }

    /// Returns the cause that is proved, or else a remarkable fact of the record. The sentence says which of the two it is.
    pub(super) fn cause(&self) -> (Option<Cause>, String) {
        let proved = self.run.outcome.proof.as_ref().and_then(|proof| {
            let mut cause = match proof {
                Undoing::Loss { spared, .. } => losses::cause(self, spared)?,
                Undoing::Stall { .. } => stalls::suspect(self).filter(|(tested, _)| tested == proof)?.1,
                Undoing::Future { .. } => return None,
                Undoing::Fault { .. } | Undoing::Moment { .. } => {
                    faults::suspects(self).into_iter().find(|suspect| suspect.undoing == *proof)?.cause
                }
            };
            // The headline of a hang says little, so the fact stays beside its cause.
            if let Some(fact) = self.fact().filter(|_| self.violation.kind == "hang") {
                cause.text = format!("{}. {}", fact.text, capitalized(&cause.text));
                cause.evidence.extend(fact.evidence);
            }
            Some((Some(cause), proof::in_words(proof)))
        });
        proved.unwrap_or_else(|| (self.fact(), OPEN_CAUSE.into()))
    }

    fn fact(&self) -> Option<Cause> {
        let run = self.run;
        if self.violation.kind == "hang" {
            messages::repeated_message(run).or_else(|| messages::lasting_errors(run))
        } else if self.is_exit() {
            crashes::exit_after_fault(self)
        } else if self.is_duplicate() {
            self.named.iter().find_map(|one| messages::doubled_message(run, one))
        } else {
            let unreplicated = |write: &&_| messages::unreplicated_write(run, write, self.reader?);
            losses::kept_in_memory(self).or_else(|| self.writes.iter().find_map(unreplicated))
        }
    }
}
