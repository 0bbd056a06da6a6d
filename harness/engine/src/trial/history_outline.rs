//! Renders a history without what depends on timing: times, process numbers, error messages, and the order of responses.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::phase::RunPhase;
use super::recorder::{Actor, HistoryLine, escape_control};

/// Returns one line for each fault event and operation, in the order in which they began. The operations that Squall
/// issues after the faults may be retried and run concurrently, so only their distinct results follow, sorted.
pub(crate) fn history_outline(lines: &[HistoryLine], phases: &[(RunPhase, u64)]) -> String {
    let ending = phases.iter().find(|(phase, _)| matches!(phase, RunPhase::Liveness | RunPhase::Quiet));
    let ending_ns = ending.map_or(u64::MAX, |(_, time_us)| time_us.saturating_mul(1_000));
    let (mut begun, mut open) = (Vec::new(), BTreeMap::new());
    for line in lines {
        match line.process {
            Actor::Nemesis(_) => begun.push((line, None)),
            Actor::Process(process) if line.kind == "invoke" => {
                open.insert(process, begun.len());
                begun.push((line, None));
            }
            Actor::Process(process) => {
                if let Some(index) = open.remove(&process) {
                    begun[index].1 = Some(line);
                }
            }
        }
    }
    let (mut text, mut final_results) = (String::new(), BTreeSet::new());
    for (first, completion) in begun {
        if let Actor::Nemesis(name) = first.process {
            text += &format!(
                "{name}: {} {}\n",
                first.f,
                escape_control(first.value.as_str().unwrap_or_default())
            );
        } else if first.time < ending_ns {
            text +=
                &format!("{}: {}\n", first.node.as_deref().unwrap_or("client"), operation(first, completion));
        } else if completion.is_some_and(|completion| completion.kind == "ok") {
            final_results.insert(format!("final: {}\n", operation(first, completion)));
        }
    }
    text.extend(final_results);
    text
}

/// Formats an operation with its result, as in `read x -> 1`.
fn operation(invocation: &HistoryLine, completion: Option<&HistoryLine>) -> String {
    let mut words = vec![invocation.f.clone()];
    words.extend(invocation.key.as_deref().map(escape_control));
    if invocation.value != Value::Null {
        words.push(invocation.value.to_string());
    }
    let result = match completion.map(|completion| (completion.kind, &completion.value)) {
        Some(("ok", value)) if *value == invocation.value && invocation.f != "read" => "ok".to_owned(),
        Some(("ok", value)) => value.to_string(),
        Some(("fail", _)) => "failed".to_owned(),
        _ => "indeterminate".to_owned(),
    };
    format!("{} -> {result}", words.join(" "))
}
