//! An operation with everything that a model program may learn of it. The program's first answer decides what a question has.

use super::dialog::{CallKind, Greeting};
use crate::format::Ending;
use crate::history::{Completion, ProcessId};

/// A recorded operation. Its texts are JSON.
#[derive(Clone, Debug)]
pub(super) struct RecordedCall {
    pub(super) process: ProcessId,
    pub(super) invoked: u64,
    pub(super) returned: Option<u64>,
    /// The ending by the status, the error and the flags of the record.
    pub(super) ending: Ending,
    pub(super) input: String,
    /// `None` if no completion was recorded.
    pub(super) output: Option<String>,
    /// The process as the file names it.
    pub(super) recorded_process: String,
    /// The recorded times, each with its name in a question.
    pub(super) times: Vec<(&'static str, String)>,
    /// An object with the fields that stand beside an input and an output of Porcupine.
    pub(super) further_fields: Option<String>,
}

impl RecordedCall {
    /// Returns true if the program decides what a failed or indeterminate completion means.
    fn is_left_to_program(&self, greeting: &Greeting) -> bool {
        greeting.judges_failures
            && self.ending != Ending::Ok
            && self.output.is_some()
            && self.returned.is_some()
    }

    /// Returns the fields of a question about the operation.
    pub(super) fn question(&self, greeting: &Greeting) -> String {
        let mut text = format!(r#""input":{}"#, self.input);
        let mut add = |name: &str, json: &str| text.extend([",\"", name, "\":", json]);
        // Porcupine has an output even for an operation that never returned.
        let has_output =
            self.ending == Ending::Ok || self.returned.is_none() || self.is_left_to_program(greeting);
        if let Some(output) = self.output.as_ref().filter(|_| has_output) {
            add("output", output);
        }
        if self.is_left_to_program(greeting) {
            add("outcome", if self.ending == Ending::Fail { r#""fail""# } else { r#""info""# });
        }
        if let Some(fields) = &self.further_fields {
            add("fields", fields);
        }
        if !greeting.ignores_process {
            add("process", &self.recorded_process);
        }
        if !greeting.ignores_times {
            self.times.iter().for_each(|(name, time)| add(name, time));
        }
        text
    }

    /// Returns how the operation ends for the search, after the program has described it.
    pub(super) fn completion(&self, greeting: &Greeting, kind: &CallKind) -> Completion<()> {
        let is_indeterminate = match self.ending {
            ending if self.is_left_to_program(greeting) => {
                kind.is_indeterminate.unwrap_or(ending == Ending::Info)
            }
            Ending::Ok => kind.is_indeterminate == Some(true),
            Ending::Info => true,
            Ending::Fail => return Completion::Fail,
        };
        if is_indeterminate { Completion::Info } else { Completion::Ok(()) }
    }
}
