//! Assertions inside programs, in the format of Antithesis: lines of JSON in a file that an environment variable names.
//!
//! An assertion that must always hold is a failure of the run when it does not. One that must hold sometimes, or must be reached, is
//! named at the end if that has not happened.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value as Json;
use squall_checker::{CheckOutcome, Verdict};
use squall_engine::trial::Outcome;

/// The beginning of the name of a check that stands for an assertion. It is vacuous if the assertion was not met.
pub const ASSERTION_CHECK: &str = "the assertion ";
/// The most assertions that are remembered.
const ASSERTIONS_MAX: usize = 10_000;
/// The most characters of an assertion's details that a failure shows.
const SHOWN_DETAILS_MAX: usize = 400;

/// Returns true for the line that the library for Python prints to the standard output when it is imported.
pub(crate) fn is_library_output(line: &str) -> bool {
    line.starts_with("Assertion output will be sent to: ")
}

/// A line of the file.
#[derive(Deserialize)]
struct Line {
    antithesis_assert: Option<Assertion>,
    #[serde(default)]
    antithesis_setup: Json,
}

#[derive(Deserialize)]
struct Assertion {
    /// False in the line by which a program says that it has the assertion.
    hit: bool,
    #[serde(default)]
    must_hit: bool,
    assert_type: AssertType,
    message: String,
    condition: bool,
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

/// What the programs of a run have asserted and signalled.
#[derive(Debug, Default)]
pub(crate) struct Assertions {
    /// The assertions that must hold or be reached at least once, by the names of their checks: what is missing, if anything.
    wanted: BTreeMap<String, Option<String>>,
    /// True when a program has signalled `setup_complete`.
    pub(crate) is_set_up: bool,
}

impl Assertions {
    fn want(&mut self, name: String, missing: Option<String>) {
        if self.wanted.len() < ASSERTIONS_MAX || self.wanted.contains_key(&name) {
            let known = self.wanted.entry(name).or_insert_with(|| missing.clone());
            *known = known.take().and(missing);
        }
    }

    /// Notes a line of a program. Returns a sentence if it says that an assertion is broken.
    pub(crate) fn note(&mut self, line: &str) -> Option<String> {
        let line = serde_json::from_str::<Line>(line).ok()?;
        self.is_set_up |= line.antithesis_setup["status"] == "complete";
        let Assertion { hit, must_hit, assert_type, message, condition, details } = line.antithesis_assert?;
        let is_sometimes = assert_type == AssertType::Sometimes;
        if is_sometimes || must_hit {
            let missing = if is_sometimes { "never held" } else { "was never reached" };
            let is_met = hit && (condition || !is_sometimes);
            self.want(format!("{ASSERTION_CHECK}{message:?}"), (!is_met).then(|| missing.into()));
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
        is_broken.then(|| format!("broke its assertion {message:?}{details}"))
    }

    /// Returns a sentence for each assertion that has not held, or was not reached.
    fn unmet(&self) -> impl Iterator<Item = String> {
        self.wanted.iter().filter_map(|(name, missing)| Some(format!("{name} {}", missing.as_ref()?)))
    }

    /// Adds a check for each assertion to the outcome of the run, and a remark for each that was not met.
    pub(crate) fn complete(&self, outcome: &mut Outcome) {
        outcome.remarks.extend(self.unmet());
        if self.wanted.len() == ASSERTIONS_MAX {
            outcome
                .remarks
                .push(format!("only the first {ASSERTIONS_MAX} assertions are listed if they are not met"));
        }
        outcome.checks.extend(self.wanted.iter().map(|(name, missing)| CheckOutcome {
            check: name.clone(),
            verdict: if missing.is_some() { Verdict::Vacuous } else { Verdict::Valid },
            violations: Vec::new(),
            reason: missing.clone(),
            partitions: Vec::new(),
        }));
    }
}

/// Lets the assertions that another branch of a run has met count in this outcome.
pub(crate) fn merge_assertions(outcome: &mut Outcome, other: &Outcome) {
    let mut all = Assertions::default();
    let checks =
        outcome.checks.iter().chain(&other.checks).filter(|check| check.check.starts_with(ASSERTION_CHECK));
    checks.for_each(|check| all.want(check.check.clone(), check.reason.clone()));
    outcome.checks.retain(|check| !check.check.starts_with(ASSERTION_CHECK));
    outcome.remarks.retain(|remark| !remark.starts_with(ASSERTION_CHECK));
    all.complete(outcome);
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
        assert_eq!(broken.as_deref(), Some(r#"broke its assertion "always true": {"left":1}"#));
        assert!(assertions.note(&line("reachability", false, true, false)).is_some());
        assert_eq!(assertions.note(&line("sometimes", true, true, false)), None);
        assert_eq!(assertions.note("no JSON"), None);
        assert_eq!(assertions.note(r#"{"antithesis_setup":{"status":"complete"}}"#), None);
        assert!(assertions.is_set_up);
    }

    #[test]
    fn what_has_not_happened_is_named() {
        let mut assertions = Assertions::default();
        let unmet = |assertions: &Assertions| assertions.unmet().collect::<Vec<_>>();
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
