//! Masks the secrets in a finished run. Logs and payloads are masked earlier, so this finds what programs have answered.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use squall_engine::trial::RunResult;
use squall_secrets::Secrets;

pub(crate) fn mask_result(outcome: &mut RunResult, secrets: &Secrets) {
    mask_serialized(&mut outcome.findings, secrets);
    mask_serialized(&mut outcome.checks, secrets);
    mask_serialized(&mut outcome.check_results, secrets);
    mask_serialized(&mut outcome.node_states, secrets);
    for event in outcome.node_events.iter_mut().filter(|event| !event.what.is_log()) {
        mask_serialized(event, secrets);
    }
    for line in &mut outcome.lines {
        mask_json(&mut line.value, secrets);
        line.error.iter_mut().for_each(|error| _ = secrets.mask_text(error));
    }
    for entry in &mut outcome.trace {
        // The content repeats the text, so it needs the slower way only if the text has a secret.
        if secrets.mask_text(&mut entry.detail) | secrets.mask_text(&mut entry.words) {
            mask_serialized(&mut entry.content, secrets);
        }
    }
}

/// Masks every string in a value.
fn mask_serialized<T: Serialize + DeserializeOwned>(value: &mut T, secrets: &Secrets) {
    let mut json = serde_json::to_value(&*value).expect("results are plain data");
    // A secret that is also the name of a variant gives nothing away, and must stay.
    if mask_json(&mut json, secrets)
        && let Ok(masked) = serde_json::from_value(json)
    {
        *value = masked;
    }
}

/// Masks every string in `json`, and returns true if one has changed.
fn mask_json(json: &mut Value, secrets: &Secrets) -> bool {
    let (mut unread, mut has_changed) = (vec![json], false);
    while let Some(json) = unread.pop() {
        match json {
            Value::String(text) => has_changed |= secrets.mask_text(text),
            Value::Array(items) => unread.extend(items),
            Value::Object(fields) => unread.extend(fields.values_mut()),
            _ => {}
        }
    }
    has_changed
}
