//! Recognizes the result directory of a Maelstrom test, `store/WORKLOAD/TIME/`, whose workload determines the rules.

use std::path::Path;

use squall_checker::format::{Limits, read};
use squall_checker::judge::JudgeOptions;
use squall_checker::kv::InitialValues;
use squall_checker::transactions::ConsistencyLevel;
use squall_checker::{Ending, Value};

const WORKLOADS: [&str; 10] = [
    "echo",
    "unique-ids",
    "broadcast",
    "g-set",
    "g-counter",
    "pn-counter",
    "kafka",
    "lin-kv",
    "txn-rw-register",
    "txn-list-append",
];

/// Returns the workload that recorded `history`.
fn workload_of(history: &Path) -> Option<&'static str> {
    // `store/latest` is a symbolic link.
    let history = history.canonicalize().ok()?;
    let name = history.file_name()?.to_str()?;
    if !["history.edn", "history.txt", "jepsen.log"].iter().any(|known| name.starts_with(known)) {
        return None;
    }
    let directory = history.parent()?.parent()?.file_name()?;
    WORKLOADS.into_iter().find(|workload| directory == *workload)
}

/// Returns true for the history of a Kafka test that omits what some polls returned, as Maelstrom's `history.edn` may.
pub(super) fn lacks_results(history: &Path) -> bool {
    let is_bare = |step: &Value| step.as_list().is_some_and(|items| items.len() == 1);
    let lacks = || {
        let text = squall_files::read_text(history).ok()?;
        let recording = read("history.edn", text.as_bytes(), None, Limits::default()).ok()?;
        let mut completed = recording.operations().filter(|raw| raw.ending == Ending::Ok);
        Some(completed.any(|raw| {
            raw.output.as_ref().and_then(Value::as_list).is_some_and(|steps| steps.iter().any(is_bare))
        }))
    };
    workload_of(history) == Some("kafka") && lacks() == Some(true)
}

/// Applies the rules of the workload that recorded `history`, unless flags override them. Returns the assumption made.
pub(super) fn apply_rules(
    history: &Path,
    level: ConsistencyLevel,
    options: &mut JudgeOptions,
) -> Option<String> {
    let workload = workload_of(history)?;
    // Maelstrom records the types that nodes have sent.
    let given = options.columns.to_string();
    if !given.split(',').any(|entry| entry.starts_with("strings=")) {
        options.columns =
            format!("strings=text,{given}").trim_end_matches(',').parse().unwrap_or(options.columns.clone());
    }
    let rule = match workload {
        "lin-kv" | "txn-rw-register" if options.initial.is_none() => {
            options.initial = Some(InitialValues::ABSENT);
            "keys are initially absent; use --initial to override"
        }
        "g-set" | "g-counter" | "pn-counter"
            if options.model.is_none() && level == JudgeOptions::default().level.into() =>
        {
            options.model = Some(workload.parse().expect("each of these workloads is an alias of its model"));
            "reads may be stale; use --model to override"
        }
        _ => return None,
    };
    Some(format!("this is a run of Maelstrom's {workload} workload, where {rule}"))
}
