//! Detects versioned-register operations from the MIT 6.5840 labs and converts them for the `versioned-register` model.
//!
//! ```text
//! "Input": {"Op": 1, "Key": "k", "Value": "a", "Version": 0}, "Output": {"Value": "", "Version": 0, "Err": "ErrMaybe"}
//! ```

use serde::Deserialize;

use super::entries::Document;
use super::meaning::Meaning;
use crate::format::keys::key_of;
use crate::format::raw::Ending;
use crate::value::Value;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct LabInput {
    #[serde(default, alias = "op")]
    op: Value,
    #[serde(default, alias = "key")]
    key: Value,
    #[serde(default, alias = "value")]
    value: Value,
    #[serde(alias = "version")]
    version: Option<i64>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct LabOutput {
    #[serde(default, alias = "value")]
    value: Value,
    #[serde(alias = "version")]
    version: Option<i64>,
    #[serde(alias = "err")]
    err: Option<String>,
}

/// Interprets each document. Returns `None` unless all documents use the lab's fields and no others.
pub(super) fn meanings(documents: &[Document<'_>]) -> Option<Vec<Meaning>> {
    let parse = |document: &Document<'_>| {
        let output: Option<LabOutput> = serde_json::from_str(document.output.unwrap_or("null")).ok()?;
        Some((serde_json::from_str::<LabInput>(document.input).ok()?, output.unwrap_or_default()))
    };
    let parsed = documents.iter().map(parse).collect::<Option<Vec<_>>>()?;
    // Go may leave out fields that are zero or empty.
    let shows_versions = parsed.iter().any(|(_, output)| output.version.is_some());
    if !parsed.iter().any(|(input, _)| input.version.is_some())
        || !parsed.iter().any(|(_, it)| it.err.is_some())
    {
        return None;
    }
    let meaning = |(input, output): (LabInput, LabOutput)| {
        let is_put = match &input.op {
            Value::Nil | Value::Int(0) => false,
            Value::Int(1) => true,
            Value::Text(name) if name.eq_ignore_ascii_case("get") => false,
            Value::Text(name) if name.eq_ignore_ascii_case("put") => true,
            _ => return None,
        };
        let key = key_of(&input.key);
        let with_version =
            |value, version: Option<i64>| Value::List([value, version.unwrap_or(0).into()].into());
        let error = output.err.filter(|error| !error.is_empty() && !error.eq_ignore_ascii_case("ok"));
        let (ending, result) = match (is_put, error.as_deref()) {
            (false, None) if shows_versions => (Ending::Ok, with_version(output.value, output.version)),
            (false, None) => (Ending::Ok, output.value),
            // The lab records version 0 for every put.
            (true, None) => {
                (Ending::Ok, output.version.filter(|version| *version > 0).map_or(Value::Nil, Value::Int))
            }
            (false, Some("ErrNoKey")) => (Ending::Ok, Value::Nil),
            (true, Some(error @ ("ErrVersion" | "ErrNoKey" | "ErrMaybe"))) => {
                (Ending::Ok, Value::text(error))
            }
            (_, Some(_)) => (Ending::Info, Value::Nil),
        };
        let (function, input) = match is_put {
            true => ("versioned-put", with_version(input.value, input.version)),
            false => ("versioned-get", Value::Nil),
        };
        Some(Meaning { function, key, input, output: result, ending })
    };
    parsed.into_iter().map(meaning).collect()
}
