//! Everything that a model program can be sent about an operation. The program's `init` response selects which fields
//! queries include.

use super::dialog::{CallKind, InitResponse};
use crate::format::Ending;
use crate::history::{Completion, ProcessId};

/// A recorded operation. Its string fields hold JSON.
#[derive(Clone, Debug)]
pub(super) struct RecordedCall {
    pub(super) process: ProcessId,
    pub(super) invoked: u64,
    pub(super) returned: Option<u64>,
    /// The completion status, derived from the record's status, error and flags.
    pub(super) ending: Ending,
    /// False if the program is never asked about the operation, which then counts as failed.
    pub(super) is_modeled: bool,
    pub(super) input: String,
    /// The output, or `None` if no completion was recorded.
    pub(super) output: Option<String>,
    /// The process as written in the file.
    pub(super) recorded_process: String,
    /// The recorded times, each with the field name used in queries.
    pub(super) times: Vec<(&'static str, String)>,
    /// A JSON object with a Porcupine operation's extra fields, besides its input and output.
    pub(super) further_fields: Option<String>,
}

impl RecordedCall {
    /// Returns true if the program decides what a failed or indeterminate completion means.
    fn is_left_to_program(&self, init_response: &InitResponse) -> bool {
        init_response.judges_failures
            && self.ending != Ending::Ok
            && self.output.is_some()
            && self.returned.is_some()
    }

    /// Returns the JSON fields that describe this operation in a query.
    pub(super) fn question(&self, init_response: &InitResponse) -> String {
        let mut text = format!(r#""input":{}"#, self.input);
        let mut add = |name: &str, json: &str| text.extend([",\"", name, "\":", json]);
        // Porcupine has an output even for an operation that never returned.
        let has_output =
            self.ending == Ending::Ok || self.returned.is_none() || self.is_left_to_program(init_response);
        if let Some(output) = self.output.as_ref()
            && has_output
        {
            add("output", output);
        }
        if self.is_left_to_program(init_response) {
            add("outcome", if self.ending == Ending::Fail { r#""fail""# } else { r#""info""# });
        }
        if let Some(fields) = &self.further_fields {
            add("fields", fields);
        }
        if !init_response.ignores_process {
            add("process", &self.recorded_process);
        }
        if !init_response.ignores_times {
            self.times.iter().for_each(|(name, time)| add(name, time));
        }
        text
    }

    /// Returns the completion that the search should use, given the program's classification of the call.
    pub(super) fn completion(&self, init_response: &InitResponse, kind: &CallKind) -> Completion<()> {
        let is_indeterminate = match self.ending {
            ending if self.is_left_to_program(init_response) => {
                kind.is_indeterminate.unwrap_or(ending == Ending::Info)
            }
            Ending::Ok => kind.is_indeterminate == Some(true),
            Ending::Info => true,
            Ending::Fail => return Completion::Fail,
        };
        if is_indeterminate { Completion::Info } else { Completion::Ok(()) }
    }
}
