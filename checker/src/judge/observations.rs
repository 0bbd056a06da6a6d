//! Detects vacuous histories that never observe the state. Writes that are never read pass on any system, so they prove
//! nothing.

use crate::evidence::Evidence;
use crate::format::{Ending, RawOperation, Recording, Signature};
use crate::history::op_id;
use crate::judged_history::JudgedHistory;
use crate::model::Model;
use crate::value::Value;
use crate::verdict::{CheckOutcome, Verdict};

/// The models with conditional writes, whose success reveals something about the state.
const WITH_CONDITIONS: [&str; 2] = ["versioned-register", "etcd"];

/// Changes a valid outcome to vacuous if no operation could have shown a lost write. Applies only to built-in models,
/// whose operations are known.
pub(super) fn mark_unobserved(
    recording: &Recording<'_>,
    model: Model,
    history: &dyn JudgedHistory,
    outcome: &mut CheckOutcome,
) {
    if outcome.verdict != Verdict::Valid
        || !Model::all().contains(&model)
        || !recording.notes.write_results.is_empty()
        || WITH_CONDITIONS.contains(&model.name())
    {
        return;
    }
    let evidence = (0..recording.len()).map(op_id).filter_map(|id| {
        let (raw, is_ok) = (recording.operation(id), history.ending(id) == Ending::Ok);
        let (key, returned) = (raw.key.clone(), raw.completed.unwrap_or(u64::MAX));
        match Signature::from_name(&raw.function) {
            Signature::Query => is_ok.then_some(Evidence::Read { key, returned }),
            _ if history.ending(id) == Ending::Fail => None,
            _ if matches!(&*raw.function, "assign" | "subscribe" | "crash") => None,
            _ if is_ok && has_only_steps(&raw, &["r", "read", "poll"]) => {
                Some(Evidence::Read { key, returned })
            }
            _ if is_ok && observes(&raw) => Some(Evidence::Both),
            _ => Some(Evidence::Write { key, invoked: raw.invoked }),
        }
    });
    if let Some(reason) = Evidence::reason_for_vacuity(evidence) {
        (outcome.verdict, outcome.reason) = (Verdict::Vacuous, Some(reason.to_owned()));
    }
}

/// Returns true if a completed operation may have observed the state.
fn observes(raw: &RawOperation) -> bool {
    let has_result = raw.output != Some(Value::Nil) && raw.output != raw.input;
    match Signature::from_name(&raw.function) {
        Signature::Store | Signature::Delete | Signature::Update => has_result,
        Signature::Query | Signature::Cas | Signature::Lock => true,
        Signature::Other if matches!(&*raw.function, "insert" | "remove") => has_result,
        Signature::Other => {
            &*raw.function != "send" && !has_only_steps(raw, &["w", "write", "append", "send"])
        }
    }
}

/// Returns true for a transaction whose steps all have one of these names.
fn has_only_steps(raw: &RawOperation, names: &[&str]) -> bool {
    let is_named = |step: &Value| matches!(step.as_list(), Some([Value::Text(name), ..]) if names.contains(&name.trim_start_matches(':')));
    matches!(&raw.input, Some(Value::List(steps)) if steps.iter().all(is_named))
}
