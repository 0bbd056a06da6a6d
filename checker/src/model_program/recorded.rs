//! Converts a recorded operation to the input and output sent to a model program.
//!
//! Every field keeps its name and value. `f`, `key` and `value` come first, so that one program can handle several
//! formats.

use serde_json::json;

use super::call::RecordedCall;
use crate::format::{
    Ending, EventPlace, FieldSide, Format, InvalidOperation, KeptRecord, RawOperation, RecordedValues,
    Recording, Signature, UNNAMED_FUNCTION,
};
use crate::json_text::items;
use crate::value::Value;

/// A JSON object builder. A duplicate field name gets the prefix `recorded_`, unless the value is also the same.
#[derive(Default)]
struct JsonObject(Vec<(String, String)>);

impl JsonObject {
    fn add(&mut self, name: &str, json: &str) {
        match self.0.iter().find(|(known, _)| known == name) {
            None => self.0.push((name.to_owned(), json.to_owned())),
            Some((_, known)) if plain(known) == plain(json) => {}
            Some(_) => self.add(&format!("recorded_{name}"), json),
        }
    }

    fn text(&self) -> String {
        let fields: Vec<String> =
            self.0.iter().map(|(name, json)| format!("{}:{json}", json!(name))).collect();
        format!("{{{}}}", fields.join(","))
    }
}

/// Strips the quotes and any keyword colon from a JSON string.
fn plain(json: &str) -> &str {
    json.trim_matches('"').trim_start_matches(':')
}

/// An operation with its invocation and completion records. A table row serves as both.
struct RecordedOperation<'r> {
    raw: &'r RawOperation,
    invocation: &'r KeptRecord,
    completion: &'r KeptRecord,
    format: Format,
    is_row: bool,
}

/// Collects everything recorded about an operation.
pub(super) fn call(recording: &Recording<'_>, raw: &RawOperation) -> Result<RecordedCall, InvalidOperation> {
    let (format, empty) = (recording.format(), KeptRecord::default());
    let kept = |place: EventPlace| recording.notes.kept_records.get(&place.offset).unwrap_or(&empty);
    let (invocation, completion) = (kept(raw.invocation), raw.completion.map_or(&empty, kept));
    let is_row = raw.completion.is_some_and(|place| place.offset == raw.invocation.offset);
    let operation = RecordedOperation { raw, invocation, completion, format, is_row };
    let is_document = recording.values == RecordedValues::Documents;
    let (input, output) = match (&raw.input, &raw.output) {
        (Some(Value::Text(input)), Some(Value::Text(output))) if is_document => {
            (input.to_string(), Some(output.to_string()))
        }
        (Some(Value::Text(input)), _) if is_document => (input.to_string(), None),
        _ => (operation.input()?, raw.completion.map(|_| operation.output()).transpose()?),
    };
    let times = match is_document || format == Format::COMPACT_TSV {
        true => [Some(raw.invoked.to_string()), raw.completed.map(|end| end.to_string()), None],
        false => [invocation.start.clone(), completion.end.clone(), completion.duration.clone()],
    };
    let times = ["start", "end", "duration"].into_iter().zip(times);
    let mut further = JsonObject::default();
    if is_document {
        invocation.fields.iter().for_each(|field| further.add(&field.name, &field.json));
    }
    Ok(RecordedCall {
        process: raw.process,
        invoked: raw.invoked,
        returned: raw.completed,
        ending: if is_mismatch(raw) { Ending::Ok } else { raw.ending },
        input,
        output,
        recorded_process: invocation.process.clone().unwrap_or_else(|| raw.process.to_string()),
        times: times.filter_map(|(name, time)| Some((name, time?))).collect(),
        is_modeled: true,
        further_fields: (!further.0.is_empty()).then(|| further.text()),
    })
}

/// Returns true for an operation that ran and found that its condition did not hold.
fn is_mismatch(raw: &RawOperation) -> bool {
    raw.ending == Ending::Fail && raw.is_mismatch()
}

/// Returns a note about operations whose outputs are withheld from the program because of an error or flag.
pub(super) fn withheld_outputs(recording: &Recording<'_>) -> Option<String> {
    let mut lines = recording.operations().filter_map(|raw| {
        if raw.ending == Ending::Ok || is_mismatch(&raw) {
            return None;
        }
        let place = raw.completion?;
        (!recording.notes.kept_records.get(&place.offset)?.states_ending).then_some(place.line())
    });
    let (first, count) = (lines.next()?, lines.count() + 1);
    let operations = match count {
        1 => format!("the operation in line {first}"),
        _ => format!("{count} operations from line {first} on"),
    };
    Some(format!(
        "an error or a flag makes {operations} failed or indeterminate; to check such outputs, the \
         model program adds \"failures\":true to its first response"
    ))
}

impl RecordedOperation<'_> {
    /// Returns true if the reader took the key from a Jepsen-style `[key value]` pair.
    fn is_paired(&self) -> bool {
        self.raw.key.is_some() && self.invocation.key.is_none()
    }

    fn input(&self) -> Result<String, InvalidOperation> {
        let Self { raw, invocation, format, .. } = *self;
        let is_composed =
            invocation.has_several_arguments || Signature::from_name(&raw.function) == Signature::Cas;
        let value = match &invocation.value {
            Some(value) if !self.is_paired() && (format == Format::JSON_LINES || !is_composed) => {
                value.clone()
            }
            _ => json!(raw.input()?).to_string(),
        };
        // JSON events keep their original operation name, and all formats keep an opcode that `--map` does not resolve.
        let function = match &invocation.function {
            Some(name) if format == Format::JSON_LINES || &*raw.function == UNNAMED_FUNCTION => name.clone(),
            _ => json!(raw.function).to_string(),
        };
        let mut input = JsonObject::default();
        input.add("f", &function);
        input.add("key", &json!(raw.key).to_string());
        input.add("value", &value);
        for field in invocation.fields.iter().filter(|field| field.side != FieldSide::Output || !self.is_row)
        {
            if !(self.is_paired() && field.name == "value") {
                input.add(&field.name, &field.json);
            }
        }
        Ok(input.text())
    }

    fn output(&self) -> Result<String, InvalidOperation> {
        let Self { raw, invocation, completion, is_row, .. } = *self;
        let mut output = JsonObject::default();
        if is_mismatch(raw) {
            output.add("mismatch", "true");
        }
        output.add("value", &self.result()?);
        let repeats_input = |name: &str, json: &str| match name {
            "f" => true,
            "key" => invocation.key.as_deref() == Some(json),
            "value" => self.is_paired(),
            _ => false,
        };
        for field in completion.fields.iter().filter(|field| field.side != FieldSide::Input || !is_row) {
            if !repeats_input(&field.name, &field.json) {
                output.add(&field.name, &field.json);
            }
        }
        if let Some(error) = raw.failure.as_ref().and_then(|failure| failure.error.as_ref())
            && self.format == Format::JEPSEN_LOG
        {
            output.add("error", &json!(error).to_string());
        }
        Ok(output.text())
    }

    /// Returns the operation's result as JSON, for the output sent to the model program.
    fn result(&self) -> Result<String, InvalidOperation> {
        let Self { raw, completion, is_row, format, .. } = *self;
        let KeptRecord { value, result, .. } = completion;
        // A custom `peek` may take an argument, which must not be mistaken for its result.
        let is_query = Signature::from_name(&raw.function) == Signature::Query && &*raw.function != "peek";
        let is_nil = raw.output == Some(Value::Nil);
        let filled = |json: &Option<String>| json.clone().filter(|json| json != "null");
        let recorded = match value {
            // The reader turns an acknowledgement such as `[key true]` into nil.
            Some(pair) if self.is_paired() && is_nil && !is_query => match items(pair).as_deref() {
                Some([_, result]) => Some((*result).to_owned()),
                _ => Some(pair.clone()),
            },
            _ if self.is_paired() => None,
            Some(_) if format == Format::JSON_LINES => value.clone(),
            // A flag or an error may say that the read found nothing, whatever its value is.
            _ if is_query && is_nil => None,
            _ if is_query && is_row => filled(result).or(value.clone()),
            _ if is_query => filled(value).or(result.clone()),
            _ if is_row => result.clone(),
            // If there is a result field, the completion's value only echoes the invocation.
            _ => filled(result).or(value.clone()),
        };
        match recorded {
            Some(json) => Ok(json),
            // A failure may have an exception in place of its value.
            None if raw.ending != Ending::Ok => Ok(json!(raw.output).to_string()),
            None => Ok(json!(raw.output()?).to_string()),
        }
    }
}
