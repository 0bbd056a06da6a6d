//! Words the operations of a report. The page shows these strings and interprets no operation itself.
//!
//! The checker words the operations of a recorded history, and the explanation those of a run, so that a label in the
//! diagram reads like the sentences beside it. This module joins those parts, and words what neither has seen.

use squall_checker::Value;
use squall_checker::transactions::MicroOperation;

use super::data::{OperationOutcome, ReportOperation};

/// Words an operation from its fields alone: `append k3 17`, `read k3 -> [4, 17]`.
pub fn from_fields(operation: &ReportOperation) -> String {
    let parts = [operation.function.as_str(), operation.key.as_deref().unwrap_or(""), &operation.input];
    let call = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ");
    with_result(operation, &call, operation.output.as_deref())
}

/// Words an operation of a run, given the explanation's words for its `call`.
pub fn of_run(operation: &ReportOperation, call: &str) -> String {
    let output = match (operation.output.as_deref(), operation.outcome) {
        (None, _) => None,
        // Only a compare-and-set fails with a value.
        (Some(_), OperationOutcome::Fail) => Some("the comparison failed".to_owned()),
        (Some(json), _) if json.contains('"') => Some(json.to_owned()),
        (Some(json), _) => Some(json.replace(',', ", ")),
    };
    with_result(operation, call, output.as_deref())
}

fn with_result(operation: &ReportOperation, call: &str, output: Option<&str>) -> String {
    match (transaction_steps(operation), output) {
        (Some(steps), _) => steps.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        (None, Some(output)) => format!("{call} -> {output}"),
        (None, None) => call.to_owned(),
    }
}

/// Returns the reads and writes of a transaction, or `None` if the operation has any other step.
pub(super) fn transaction_steps(operation: &ReportOperation) -> Option<Vec<MicroOperation>> {
    if operation.function != "txn" {
        return None;
    }
    let is_committed = operation.outcome == OperationOutcome::Ok;
    let json = operation.output.as_ref().filter(|_| is_committed).unwrap_or(&operation.input);
    let steps: Value = serde_json::from_str(json).ok()?;
    let step = |step: &Value| {
        let [Value::Text(function), key, value] = step.as_list()? else { return None };
        // A keyword in EDN begins with a colon.
        let key = match key {
            Value::Text(name) => name.strip_prefix(':').unwrap_or(name).to_owned(),
            other => other.to_string(),
        };
        match function.trim_start_matches(':') {
            "r" | "read" if is_committed => Some(MicroOperation::read(key, value.clone())),
            "r" | "read" => Some(MicroOperation::Read { key: key.into(), value: None }),
            "w" | "write" => Some(MicroOperation::write(key, value.clone())),
            "append" => Some(MicroOperation::append(key, value.clone())),
            _ => None,
        }
    };
    steps.as_list().filter(|steps| !steps.is_empty())?.iter().map(step).collect()
}
