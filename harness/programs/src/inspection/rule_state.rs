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
    /// True if the server has stopped since, and Squall only guesses that it had stored the line's state.
    is_doubtful: bool,
}

/// The reason why a line does not obey a rule.
#[derive(Debug)]
pub(super) enum Breach {
    /// The line contradicts an earlier one. `claim` says what the rule requires of the two. It is doubtful if the earlier
    /// line binds its server only by a guess.
    Contradiction { claim: String, lines: Box<[QuotedLine; 2]>, is_doubtful: bool },
    /// A capture that must never decrease has this text, which is no number.
    NoNumber(String),
}

impl Breach {
    pub(super) fn is_doubtful(&self) -> bool {
        matches!(self, Self::Contradiction { is_doubtful: true, .. })
    }
}

#[derive(Debug)]
pub(super) struct RuleState {
    pub(super) rule: LogRule,
    entries: BTreeMap<Vec<String>, Vec<Entry>>,
    pub(super) matches: u64,
    /// True if a line was not checked, because the rule had no room for its key.
    pub(super) has_dropped_key: bool,
}

impl RuleState {
    pub(super) fn new(rule: LogRule) -> Self {
        Self { rule, entries: BTreeMap::new(), matches: 0, has_dropped_key: false }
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
        if self.entries.len() >= KEYS_MAX && !self.entries.contains_key(&key) {
            self.has_dropped_key = true;
            return Ok(());
        }
        let line = QuotedLine { text: line.text.chars().take(QUOTED_CHARS_MAX).collect(), ..*line };
        let entries = self.entries.entry(key.clone()).or_default();
        let now = (self.rule.relation == Relation::NeverDecreases).then(|| numbers(&value)).transpose()?;
        let is_contradicted = |earlier: &Entry| match &now {
            None => earlier.value != value,
            Some(now) => numbers(&earlier.value).is_ok_and(|before| before > *now),
        };
        let contradicted = entries.iter().filter(|earlier| is_contradicted(earlier));
        if let Some(earlier) = contradicted.max_by_key(|earlier| !earlier.is_doubtful) {
            let (claim, is_doubtful) =
                (claim(&self.rule, &key, [&earlier.value, &value]), earlier.is_doubtful);
            let lines = [earlier.line.clone(), line.clone()].into();
            entries.retain(|earlier| !is_contradicted(earlier));
            entries.push(Entry { line, value, is_doubtful: false });
            return Err(Breach::Contradiction { claim, lines, is_doubtful });
        }
        let own: Vec<usize> =
            (0..entries.len()).filter(|at| entries[*at].line.server == line.server).collect();
        if own.last().is_some_and(|last| entries[*last].value == value && !entries[*last].is_doubtful) {
            return Ok(());
        }
        if own.len() > UNSYNCED_MAX {
            // The oldest value is needed until a later one is durable.
            let is_superseded = Some(entries[own[1]].line.time_us) <= durable_us;
            entries.remove(if is_superseded { own[0] } else { own[UNSYNCED_MAX] });
        }
        entries.push(Entry { line, value, is_doubtful: false });
        Ok(())
    }

    /// Drops the lines that a server may contradict now that it has stopped.
    pub(super) fn note_stop(&mut self, server: usize, durable_us: Option<u64>) {
        match self.rule.after_crash {
            AfterCrash::Keep => {}
            AfterCrash::Forget => self.forget(server, None),
            AfterCrash::ForgetUnsynced => self.forget(server, durable_us),
        }
    }

    /// Drops a server's lines after `kept_us`, and makes its earlier ones doubtful.
    pub(super) fn forget(&mut self, server: usize, kept_us: Option<u64>) {
        for entries in self.entries.values_mut() {
            entries.retain_mut(|entry| {
                entry.is_doubtful |= entry.line.server == server;
                entry.line.server != server || Some(entry.line.time_us) <= kept_us
            });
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
