//! Converts a recorded history to another format, such that its operations round-trip.
//!
//! At equal timestamps, invocations are written before completions, because operations whose intervals touch are
//! concurrent. Conversion fails if the format cannot represent an operation.

use std::collections::BTreeMap;

use super::edn::write_edn_line;
use super::event::OutputEvent;
use super::json_lines::write_json_line;
use super::tsv::write_tsv;
use crate::format::catalog::Format;
use crate::format::fields::read_values::first_outcome_word;
use crate::format::raw::Ending;
use crate::format::recording::Recording;
use crate::history::{OpId, ProcessId, op_id};
use crate::sort::SharedSort;

/// The error returned when the target format cannot represent a history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}:{line}: {format} cannot hold this operation: {cause}")]
pub struct Inexpressible {
    /// The history's name, as shown in error messages.
    pub file: String,
    /// The line of the operation's invocation.
    pub line: u64,
    /// The format that cannot represent the operation.
    pub format: Format,
    /// Why the format cannot represent the operation.
    pub cause: String,
}

impl Recording<'_> {
    /// Converts the history to another format.
    ///
    /// ```
    /// use squall_checker::format::{Format, Limits, read};
    /// let row = b"0\t3\t5\tw\tx\t1\n";
    /// let recorded = read("history.tsv", row, None, Limits::default()).unwrap();
    /// let text = recorded.converted(Format::JEPSEN_EDN).unwrap();
    /// assert_eq!(text.lines().next().unwrap(), r#"{:index 0, :process 0, :type :invoke, :f :write, :key "x", :value 1}"#);
    /// ```
    ///
    /// # Errors
    /// Returns an error if the format is read-only, or for the first operation that it cannot represent.
    pub fn converted(&self, format: Format) -> Result<String, Inexpressible> {
        if let Some((offset, cause)) = self.notes.other_keys.first() {
            let line = self.source.error(*offset, "").line;
            return Err(Inexpressible { line, ..self.inexpressible(format, op_id(0), cause) });
        }
        match format {
            _ if format == Format::JSON_LINES => match first_outcome_word(self) {
                Some(read) => Err(self.inexpressible(format, read, OUTCOME_WORD)),
                None => self.to_lines(format, write_json_line),
            },
            _ if format == Format::JEPSEN_EDN => self.to_lines(format, write_edn_line),
            _ if format == Format::COMPACT_TSV => self.to_tsv(),
            _ => {
                let cause = "histories can only be read in this format; choose jsonl, edn or tsv";
                Err(self.inexpressible(format, op_id(0), cause))
            }
        }
    }

    fn inexpressible(&self, format: Format, id: OpId, cause: impl Into<String>) -> Inexpressible {
        let line = if self.is_empty() { 1 } else { self.line(id) };
        Inexpressible { file: self.name().to_owned(), line, format, cause: cause.into() }
    }

    fn to_tsv(&self) -> Result<String, Inexpressible> {
        let format = Format::COMPACT_TSV;
        let history = self.key_value().map_err(|error| Inexpressible {
            file: error.file,
            line: error.line,
            format,
            cause: format!("it is not an operation of a key-value store: {}", error.message),
        })?;
        write_tsv(&history).map_err(|error| self.inexpressible(format, op_id(error.operation), error.cause))
    }

    /// Writes one line per event, ordered so that the operations round-trip.
    fn to_lines(
        &self,
        format: Format,
        write: fn(&mut String, &OutputEvent<'_>) -> Result<(), &'static str>,
    ) -> Result<String, Inexpressible> {
        let mut text = String::new();
        let mut open: BTreeMap<ProcessId, OpId> = BTreeMap::new();
        let mut index = 0;
        let mut write_event = |id: OpId, completes: bool| {
            let raw = self.operation(id);
            let (event_type, value, place) = match (completes, raw.ending) {
                (false, _) => ("invoke", &raw.input, Some(raw.invocation)),
                (true, Ending::Ok) => ("ok", &raw.output, raw.completion),
                (true, Ending::Fail) => ("fail", &raw.output, raw.completion),
                (true, Ending::Info) => ("info", &raw.output, raw.completion),
            };
            let value = value.as_ref().ok_or("its value has an unsupported type");
            let written = value.and_then(|value| {
                write(&mut text, &OutputEvent { index, raw: &raw, event_type, value, place })
            });
            index += 1;
            written.map_err(|cause| self.inexpressible(format, id, cause))
        };
        for (id, completes) in self.event_order(format)? {
            let process = self.operation(id).process;
            if completes {
                open.remove(&process);
            } else if let Some(before) = open.insert(process, id) {
                // A table does not record when a client abandoned an indeterminate operation, but an event list must.
                write_event(before, true)?;
            }
            write_event(id, completes)?;
        }
        Ok(text)
    }

    /// Returns the invocation (`false`) and completion (`true`) of every operation, in output order.
    fn event_order(&self, format: Format) -> Result<Vec<(OpId, bool)>, Inexpressible> {
        let mut events = Vec::with_capacity(2 * self.len());
        for (index, raw) in self.operations().enumerate() {
            events.push((raw.invoked, false, op_id(index)));
            events.extend(raw.completed.map(|stamp| (stamp, true, op_id(index))));
        }
        events.sort_shared();
        for tied in events.chunk_by(|one, other| one.0 == other.0).filter(|tied| tied.len() > 1) {
            self.check_processes(tied).map_err(|id| self.inexpressible(format, id, TOUCHING))?;
        }
        Ok(events.into_iter().map(|(_, completes, id)| (id, completes)).collect())
    }

    /// Checks that no process invokes an operation at the same timestamp as another of its operations returns. On
    /// failure, returns the offending operation.
    fn check_processes(&self, tied: &[(u64, bool, OpId)]) -> Result<(), OpId> {
        let mut begun = BTreeMap::new();
        for (_, completes, id) in tied {
            let process = self.operation(*id).process;
            let other = if *completes { begun.get(&process).copied() } else { begun.insert(process, *id) };
            if let Some(other) = other.filter(|other| other != id) {
                return Err(other.max(*id));
            }
        }
        Ok(())
    }
}

const OUTCOME_WORD: &str = "it returns a string that nothing writes, which JSON would give the meaning of an error or of an \
 absent key; if it has one, say so with --map indeterminate=STRING or --map absent=STRING, and otherwise convert to edn";

const TOUCHING: &str = "it is invoked at the timestamp at which another operation of its process returns, so the two are \
 concurrent; in a list of events, one would come after the other";
