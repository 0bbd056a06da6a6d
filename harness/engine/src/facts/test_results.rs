//! What one run, or a whole soak, has judged of a project's existing tests.
//!
//! A pass says something about faults only if a failure of the same call would have counted.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use squall_workloads::test_call::Excuse;

/// The maximum number of tests that a sentence names.
const NAMED_MAX: usize = 5;

/// The hardest conditions under which a test has made a request, in a call whose failure would have counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Judged {
    Never,
    WithoutFaults,
    AfterRecovery,
    /// Between the first fault and the end of the chaos phase.
    UnderFaults,
}

/// How each test was judged, and how many failures did not count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestResults {
    pub judged: BTreeMap<String, Judged>,
    pub excused: BTreeMap<Excuse, u64>,
    /// The tests that have failed in a run, and again in its plan without faults.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub set_aside: BTreeSet<String>,
    /// True if only one test has run at a time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_serial: bool,
}

/// The `tests` object in the JSON of a run or a soak. Each test is in one of the four counts that follow `total`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TestTotals {
    pub total: usize,
    pub judged_under_faults: usize,
    pub judged_only_after_recovery: usize,
    pub judged_only_without_faults: usize,
    pub never_judged: usize,
    pub excused_failures: BTreeMap<Excuse, u64>,
    pub set_aside: BTreeSet<String>,
    #[serde(rename = "serial")]
    pub is_serial: bool,
}

impl TestResults {
    /// Adds the results of another run.
    pub fn add(&mut self, other: &Self) {
        for (test, judged) in &other.judged {
            let own = self.judged.entry(test.clone()).or_insert(*judged);
            *own = (*own).max(*judged);
        }
        for (excuse, count) in &other.excused {
            let own = self.excused.entry(*excuse).or_default();
            *own = own.saturating_add(*count);
        }
        self.set_aside.extend(other.set_aside.iter().cloned());
        self.is_serial |= other.is_serial;
    }

    pub fn totals(&self) -> TestTotals {
        let count = |wanted| self.judged.values().filter(|judged| **judged == wanted).count();
        TestTotals {
            total: self.judged.len(),
            judged_under_faults: count(Judged::UnderFaults),
            judged_only_after_recovery: count(Judged::AfterRecovery),
            judged_only_without_faults: count(Judged::WithoutFaults),
            never_judged: count(Judged::Never),
            excused_failures: self.excused.clone(),
            set_aside: self.set_aside.clone(),
            is_serial: self.is_serial,
        }
    }
}

impl TestTotals {
    /// Returns what a valid verdict must say in its headline, if no test was judged under faults.
    pub fn caveat(&self) -> Option<&'static str> {
        match (self.judged_under_faults, self.judged_only_after_recovery) {
            (0, 0) => Some("no test ran under faults"),
            (0, _) => Some("only recovery was tested"),
            _ => None,
        }
    }

    /// Says how many tests were judged, and when.
    pub fn judged(&self) -> String {
        let mut judged = vec![
            format!("{} of {} judged under faults", self.judged_under_faults, self.total),
            format!("{} only after recovery", self.judged_only_after_recovery),
        ];
        let others = [(self.judged_only_without_faults, "only without faults"), (self.never_judged, "never")];
        judged.extend(
            others.iter().filter(|(count, _)| *count > 0).map(|(count, when)| format!("{count} {when}")),
        );
        let serial =
            if self.is_serial { "; they run one at a time, because they fail when they overlap" } else { "" };
        judged.join(", ") + serial
    }

    /// Returns the first lines of a summary, each with a label.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = vec![("tests", self.judged()), ("excused", self.excuses())];
        if !self.set_aside.is_empty() {
            let names = name_tests(self.set_aside.iter().map(String::as_str));
            lines.push((
                "set aside",
                format!("{names}: failed, but also when the same plan ran without faults"),
            ));
        }
        lines
    }

    /// Returns those lines for output without columns.
    pub fn sentences(&self) -> Vec<String> {
        self.lines().into_iter().map(|(label, text)| format!("{label}: {text}")).collect()
    }

    /// Says how many failures were excused, and why.
    pub fn excuses(&self) -> String {
        let mut counts: Vec<_> = self.excused_failures.iter().collect();
        counts.sort_by_key(|(_, count)| u64::MAX - **count);
        let reasons: Vec<_> = counts.iter().map(|(excuse, count)| format!("{count} {excuse}")).collect();
        match counts.iter().fold(0, |sum: u64, (_, count)| sum.saturating_add(**count)) {
            0 => "no failures".into(),
            all if counts.len() == 1 => {
                format!("{all} failure{} {}", if all == 1 { "" } else { "s" }, counts[0].0)
            }
            all => format!("{all} failures: {}", reasons.join(", ")),
        }
    }
}

/// Lists the first few tests, and counts the others.
pub fn name_tests<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let first = names.by_ref().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => first,
        others => format!("{first} and {others} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_counts_under_the_hardest_conditions_of_any_run() {
        let run = |first, second, excuse| TestResults {
            judged: [("a".into(), first), ("b".into(), second), ("c".into(), Judged::Never)].into(),
            excused: [(Excuse::BrokenConnection, 1), (excuse, 2)].into(),
            ..TestResults::default()
        };
        let mut all = run(Judged::AfterRecovery, Judged::AfterRecovery, Excuse::Slept);
        assert_eq!(all.totals().caveat(), Some("only recovery was tested"));
        all.add(&run(Judged::UnderFaults, Judged::Never, Excuse::Slept));
        assert_eq!(all.totals().caveat(), None);
        let lines: Vec<_> = all.totals().lines().into_iter().map(|(_, text)| text).collect();
        assert_eq!(
            lines,
            [
                "1 of 3 judged under faults, 1 only after recovery, 1 never",
                "6 failures: 4 after it had slept, 2 after a broken connection"
            ]
        );
    }
}
