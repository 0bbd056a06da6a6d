//! Formats a plan as JSON with one line per fault and per step, so that it is easy to read, edit and diff.

use serde::Serialize;

use squall_engine::trial::RunSpec;

/// Formats a part of a plan as JSON on one line.
fn compact(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("a plan is plain data")
}

/// Formats a part of a plan as JSON with one line per field.
fn indented(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).expect("a plan is plain data").replace('\n', "\n  ")
}

/// Formats values as a JSON array with one element per line, indented to `depth`.
fn list(items: &[impl Serialize], depth: usize) -> String {
    lines(&items.iter().map(compact).collect::<Vec<_>>(), depth)
}

/// Joins preformatted strings into a JSON array with one element per line, indented to `depth`.
fn lines(items: &[String], depth: usize) -> String {
    if items.is_empty() {
        return "[]".into();
    }
    let inner = "  ".repeat(depth + 1);
    let outer = "  ".repeat(depth);
    format!("[\n{inner}{}\n{outer}]", items.join(&format!(",\n{inner}")))
}

/// Formats a plan as the text of `plan.json`, with one line per fault and per step.
pub fn spec_text(plan: &RunSpec) -> String {
    // Destructure every field, so that a new one cannot be forgotten here.
    let RunSpec { seed, key, config, minima, limits, faults, schedule, lost_messages, script } = plan;
    let script: Vec<String> = script.iter().map(|script| list(&script.steps, 2)).collect();
    let fields = [
        ("schema", Some(compact(&squall_engine::trial::SCHEMA_LATEST))),
        ("seed", Some(compact(seed))),
        ("key", Some(compact(key))),
        ("config", Some(indented(config))),
        ("minima", Some(compact(minima))),
        ("limits", Some(compact(limits))),
        ("faults", Some(list(faults, 1))),
        ("schedule", schedule.as_ref().map(indented)),
        ("lost_messages", (!lost_messages.is_empty()).then(|| list(lost_messages, 1))),
        ("script", Some(lines(&script, 1))),
    ];
    let field = |(name, value): (&str, Option<String>)| Some(format!("  \"{name}\": {}", value?));
    format!("{{\n{}\n}}\n", fields.into_iter().filter_map(field).collect::<Vec<_>>().join(",\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::experiment::tests::experiment;

    #[test]
    fn a_written_plan_is_read_back_unchanged() {
        let experiment = experiment("--clients 2 --ops 4");
        for seed in 0..8 {
            let plan = experiment.spec(seed);
            let text = spec_text(&plan);
            assert_eq!(serde_json::from_str::<RunSpec>(&text).expect("its own text"), plan);
            assert_eq!(
                spec_text(&RunSpec { faults: Vec::new(), script: Vec::new(), ..plan }).lines().count(),
                30
            );
        }
    }
}
