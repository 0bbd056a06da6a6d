//! Antithesis-style assertions, which programs write as JSON lines to a file specified by an environment variable.
//!
//! A violated "always" assertion fails the run. "Sometimes" and "reachable" assertions that were never satisfied are
//! listed at the end.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value as Json;
use squall_engine::facts::{self, Finding, Unmet};
use squall_engine::trial::RunResult;

/// The maximum number of distinct assertions to track.
const ASSERTIONS_MAX: usize = 10_000;
/// The maximum length of an assertion's details in a failure message, in characters.
const SHOWN_DETAILS_MAX: usize = 400;

/// Returns true for the banner that the Antithesis Python SDK prints to stdout on import.
pub(crate) fn is_library_output(line: &str) -> bool {
    line.starts_with("Assertion output will be sent to: ")
}

/// One JSON line of an assertion file.
#[derive(Deserialize)]
struct Line {
    antithesis_assert: Option<Assertion>,
    #[serde(default)]
    antithesis_setup: Json,
}

#[derive(Deserialize)]
struct Assertion {
    /// False if the line only declares the assertion rather than evaluating it.
    hit: bool,
    #[serde(default)]
    must_hit: bool,
    assert_type: AssertType,
    message: String,
    /// The asserted condition. The Python SDK passes through any value, not just booleans.
    #[serde(default)]
    condition: Json,
    #[serde(default)]
    details: Json,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

/// Returns true if the value is truthy in Python.
fn is_true(value: &Json) -> bool {
    match value {
        Json::Null => false,
        Json::Bool(flag) => *flag,
        Json::Number(number) => number.as_f64() != Some(0.0),
        Json::String(text) => !text.is_empty(),
        Json::Array(items) => !items.is_empty(),
        Json::Object(fields) => !fields.is_empty(),
    }
}

/// The assertions and lifecycle signals reported by the programs in a run.
#[derive(Debug, Default)]
pub(crate) struct Assertions {
    /// The "sometimes" and "reachable" assertions, keyed by message. The value says why one is still unmet, if it is.
    wanted: BTreeMap<String, Option<Unmet>>,
    /// True when a program has signalled `setup_complete`.
    pub(crate) is_set_up: bool,
    /// The parse error for the first malformed assertion line.
    unreadable: Option<String>,
}

impl Assertions {
    fn want(&mut self, name: String, missing: Option<Unmet>) {
        if self.wanted.len() < ASSERTIONS_MAX || self.wanted.contains_key(&name) {
            let known = self.wanted.entry(name).or_insert(missing);
            *known = known.and(missing);
        }
    }

    /// Processes one line of assertion output. Returns a failure message if it reports a violated assertion.
    pub(crate) fn note(&mut self, line: &str) -> Option<String> {
        let note_error = |error: &serde_json::Error| {
            // A crash may cut a line short.
            if error.is_data() {
                self.unreadable.get_or_insert_with(|| error.to_string());
            }
        };
        let line = serde_json::from_str::<Line>(line).inspect_err(note_error).ok()?;
        self.is_set_up |= line.antithesis_setup["status"] == "complete";
        let Assertion { hit, must_hit, assert_type, message, condition, details } = line.antithesis_assert?;
        let condition = is_true(&condition);
        let is_sometimes = assert_type == AssertType::Sometimes;
        if is_sometimes || must_hit {
            let missing = if is_sometimes { Unmet::NeverHeld } else { Unmet::NeverReached };
            let is_met = hit && (condition || !is_sometimes);
            self.want(message.clone(), (!is_met).then_some(missing));
        }
        let is_broken = match assert_type {
            AssertType::Always => hit && !condition,
            AssertType::Reachability => hit && !must_hit,
            AssertType::Sometimes => false,
        };
        let details = if details.as_object().is_none_or(serde_json::Map::is_empty) {
            String::new()
        } else {
            format!(": {details}")
        };
        let details: String = details.chars().take(SHOWN_DETAILS_MAX).collect();
        is_broken.then(|| format!("failed its assertion {message:?}{details}"))
    }

    /// Adds a finding for each assertion to the result of the run.
    pub(crate) fn complete(&self, outcome: &mut RunResult) {
        if let Some(error) = &self.unreadable {
            let words =
                format!("cannot parse a program's assertion: {error}; write it as Antithesis' libraries do");
            outcome.findings.add(Finding::Undecided { words });
        }
        if self.wanted.len() == ASSERTIONS_MAX {
            outcome.findings.add(Finding::note(format!(
                "only the first {ASSERTIONS_MAX} assertions are listed if they are not met"
            )));
        }
        self.add_findings(outcome);
    }

    fn add_findings(&self, outcome: &mut RunResult) {
        for (message, unmet) in &self.wanted {
            outcome
                .findings
                .add(Finding::Assertion(facts::Assertion { message: message.clone(), unmet: *unmet }));
        }
    }
}

/// Merges the assertions satisfied in another branch of the run into `outcome`.
pub(crate) fn merge_assertions(outcome: &mut RunResult, other: &RunResult) {
    let mut all = Assertions::default();
    for assertion in outcome.findings.assertions().chain(other.findings.assertions()) {
        all.want(assertion.message.clone(), assertion.unmet);
    }
    outcome.findings.0.retain(|finding| !matches!(finding, Finding::Assertion(_)));
    all.add_findings(outcome);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(kind: &str, must_hit: bool, hit: bool, condition: bool) -> String {
        format!(
            r#"{{"antithesis_assert":{{"hit":{hit},"must_hit":{must_hit},"assert_type":"{kind}","display_type":"","message":"{kind} {must_hit}","condition":{condition},"id":"","location":{{}},"details":{{"left":1}}}}}}"#
        )
    }

    #[test]
    fn only_broken_assertions_are_failures() {
        let mut assertions = Assertions::default();
        for kind in ["always", "sometimes", "reachability"] {
            assert_eq!(assertions.note(&line(kind, true, false, false)), None, "{kind} is only announced");
            assert_eq!(assertions.note(&line(kind, true, true, true)), None, "{kind} holds");
        }
        let broken = assertions.note(&line("always", true, true, false));
        assert_eq!(broken.as_deref(), Some(r#"failed its assertion "always true": {"left":1}"#));
        assert!(assertions.note(&line("reachability", false, true, false)).is_some());
        assert_eq!(assertions.note(&line("sometimes", true, true, false)), None);
        assert_eq!(assertions.note("no JSON"), None);
        assert_eq!(assertions.note(r#"{"antithesis_setup":{"status":"complete"}}"#), None);
        assert!(assertions.is_set_up);
    }

    #[test]
    fn what_has_not_happened_is_named() {
        let mut assertions = Assertions::default();
        let unmet = |assertions: &Assertions| {
            let mut result = RunResult::empty(Vec::new());
            assertions.complete(&mut result);
            result.remarks()
        };
        for kind in ["always", "sometimes", "reachability"] {
            assertions.note(&line(kind, true, false, false));
        }
        assertions.note(&line("sometimes", true, true, false));
        assertions.note(&line("reachability", true, true, true));
        let expected = [
            "the assertion \"always true\" was never reached",
            "the assertion \"sometimes true\" never held",
        ];
        assert_eq!(unmet(&assertions), expected);
        assertions.note(&line("sometimes", true, true, true));
        assertions.note(&line("always", true, true, true));
        assert!(unmet(&assertions).is_empty());
    }
}
