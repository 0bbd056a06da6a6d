//! Checks one log rule against the lines of a run.

use std::collections::BTreeMap;

use squall_cluster_file::log_rules::{AfterCrash, LogRule, Relation};
use squall_engine::facts::QuotedLine;

/// The maximum number of keys that a rule remembers. Lines with further keys are not checked.
pub(super) const KEYS_MAX: usize = 50_000;
/// The maximum number of increasing values that are kept for a server until its lines are known to be durable.
const UNSYNCED_MAX: usize = 4;
/// The maximum length of a quoted line, in characters.
const QUOTED_CHARS_MAX: usize = 300;

/// A line that later ones must agree with.
#[derive(Debug)]
struct Entry {
    line: QuotedLine,
    value: Vec<String>,
}

/// The reason why a line does not obey a rule.
#[derive(Debug)]
pub(super) enum Breach {
    /// The line contradicts an earlier one. `claim` says what the rule requires of the two.
    Contradiction { claim: String, lines: Box<[QuotedLine; 2]> },
    /// A capture that must never decrease has this text, which is no number.
    NoNumber(String),
}

#[derive(Debug)]
pub(super) struct RuleState {
    pub(super) rule: LogRule,
    entries: BTreeMap<Vec<String>, Vec<Entry>>,
    pub(super) matches: u64,
}

impl RuleState {
    pub(super) fn new(rule: LogRule) -> Self {
        Self { rule, entries: BTreeMap::new(), matches: 0 }
    }

    pub(super) fn is_full(&self) -> bool {
        self.entries.len() >= KEYS_MAX
    }

    /// Checks a line of the server `name`, whose lines until `durable_us` have survived any crash.
    pub(super) fn add(
        &mut self,
        name: &str,
        line: &QuotedLine,
        durable_us: Option<u64>,
    ) -> Result<(), Breach> {
        let Some([key, value]) = self.rule.apply(name, &line.text) else { return Ok(()) };
        self.matches += 1;
        if self.is_full() && !self.entries.contains_key(&key) {
            return Ok(());
        }
        let line = QuotedLine { text: line.text.chars().take(QUOTED_CHARS_MAX).collect(), ..*line };
        let entries = self.entries.entry(key.clone()).or_default();
        let contradicted = match self.rule.relation {
            Relation::Equal => entries.iter().find(|earlier| earlier.value != value),
            Relation::NeverDecreases => {
                let now = numbers(&value)?;
                entries.iter().rfind(|earlier| numbers(&earlier.value).is_ok_and(|before| before > now))
            }
        };
        if let Some(earlier) = contradicted {
            let claim = claim(&self.rule, &key, [&earlier.value, &value]);
            return Err(Breach::Contradiction { claim, lines: [earlier.line.clone(), line].into() });
        }
        let own: Vec<usize> =
            (0..entries.len()).filter(|at| entries[*at].line.server == line.server).collect();
        if own.last().is_some_and(|last| entries[*last].value == value) {
            return Ok(());
        }
        if own.len() > UNSYNCED_MAX {
            // The oldest value is needed until a later one is durable.
            let is_superseded = Some(entries[own[1]].line.time_us) <= durable_us;
            entries.remove(if is_superseded { own[0] } else { own[UNSYNCED_MAX] });
        }
        entries.push(Entry { line, value });
        Ok(())
    }

    /// Drops the lines that a server may contradict now that it has stopped.
    pub(super) fn note_stop(&mut self, server: usize, durable_us: Option<u64>, may_lose_disk: bool) {
        let kept_us = match self.rule.after_crash {
            _ if may_lose_disk => None,
            AfterCrash::Keep => return,
            AfterCrash::Forget => None,
            AfterCrash::ForgetUnsynced => durable_us,
        };
        for entries in self.entries.values_mut() {
            entries.retain(|entry| entry.line.server != server || Some(entry.line.time_us) <= kept_us);
        }
    }
}

/// Parses decimal integers, and hexadecimal ones that start with `0x`.
fn numbers(value: &[String]) -> Result<Vec<i128>, Breach> {
    let number = |text: &String| match text.strip_prefix("0x") {
        Some(digits) => i128::from_str_radix(digits, 16),
        None => text.parse(),
    };
    value.iter().map(|text| number(text).map_err(|_| Breach::NoNumber(text.clone()))).collect()
}

fn claim(rule: &LogRule, key: &[String], values: [&[String]; 2]) -> String {
    let named: Vec<String> = rule.key.iter().zip(key).map(|(name, text)| format!("{name} {text}")).collect();
    let scope = if named.is_empty() { String::new() } else { format!(" for {}", named.join(" and ")) };
    let (names, [earlier, later]) = (rule.value.join(", "), values.map(|value| value.join(", ")));
    match rule.relation {
        Relation::Equal => format!("{names} is both {earlier} and {later}{scope}"),
        Relation::NeverDecreases => format!("{names} decreases from {earlier} to {later}{scope}"),
    }
}
