//! The `--map` option: user-supplied mappings for a file's field names and operation names.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::names::{PARTS, Part, Role, normalized, without_unit};
use super::record::Scope;
use crate::format::ambiguity::MapPairs;
use crate::format::error::UnknownName;
use crate::format::functions::known_name;
use crate::format::outcomes::OutcomeInterpretation;

/// An operation attribute, such as the key or value, that a column can be mapped to. [`Columns`] supports more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Column {
    /// The client that invoked the operation.
    Process,
    /// The type of an event (`invoke`, `ok`, `fail`, `info`), or the outcome of an operation.
    Type,
    /// The name of the operation.
    F,
    /// The key that the operation acts on.
    Key,
    /// The value recorded with the invocation, or with both the invocation and the completion.
    Value,
    /// The value that the operation returned.
    Output,
    /// The invocation time.
    Start,
    /// The return time.
    End,
    /// The error message.
    Error,
}

/// The operations that `--map` can map a recorded name or opcode to.
const FUNCTIONS: &str = "read write append cas delete enqueue dequeue drain push pop add increment decrement acquire release \
                         generate transfer send poll txn peek remove contains";
/// The `--map` key for fields to ignore. `ignore=*` ignores all unknown fields.
const IGNORE: &str = "ignore";
/// The `--map` key that selects whether JSON strings are taken literally (`text`) or parsed like table cells (`cells`).
const STRINGS: &str = "strings";
/// The `--map` key that selects what it means when a compare-and-set expects `""`: a literal empty string (`text`) or a
/// missing key (`absent`).
pub(crate) const EMPTY: &str = "empty";
/// The `--map` key that selects whether a file without invocations is in completion order (`ended`) or start order
/// (`begun`).
pub(crate) const LINES: &str = "lines";
/// The `--map` key for operations to leave out.
const SKIP: &str = "skip";
/// The `--map` key for the sum of a bank's balances.
const TOTAL: &str = "total";
/// The `--map` keys that take one of two values, each with a description and the allowed values.
const SWITCHES: [(&str, &str, [&str; 2]); 5] = [
    ("balances", "rule for balances", ["non-negative", "negative"]),
    ("accounts", "set of accounts in a read", ["all", "nonzero"]),
    (STRINGS, "way to read strings", ["text", "cells"]),
    (EMPTY, "meaning of the empty string", ["text", "absent"]),
    (LINES, "order of the lines", ["ended", "begun"]),
];
/// The prefix of `--map` values that refer to an operation's result, as in `previous=result-of-put`.
const RESULT_OF: &str = "result-of-";

/// A parsed `--map` value, which assigns meanings to field names and operation names. Anything unmapped is recognized
/// by its conventional name.
///
/// ```
/// use squall_checker::format::Columns;
/// let columns: Columns = "process=user,start=t0,write=1,ignore=shard,ignore=try".parse().unwrap();
/// assert_eq!(columns.to_string(), "process=user,start=t0,write=1,ignore=shard,ignore=try");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Columns(BTreeMap<String, String>);

/// Returns all valid `--map` keys.
fn words() -> impl Iterator<Item = &'static str> {
    let parts = PARTS.iter().map(|(_, name, _)| *name).chain(["previous"]);
    let outcomes = OutcomeInterpretation::ALL.map(OutcomeInterpretation::name);
    parts
        .chain(FUNCTIONS.split(' '))
        .chain(outcomes)
        .chain([STRINGS, EMPTY, LINES, IGNORE, SKIP, "balances", "accounts", TOTAL])
}

/// Returns true if the `--map` value `given` refers to the field `name` in `scope`.
fn is_named(given: &str, scope: Scope, name: &str) -> bool {
    given.eq_ignore_ascii_case(name)
        || (scope != Scope::Top && given.eq_ignore_ascii_case(&scope.qualified(name)))
}

impl Columns {
    /// Returns true if there are no mappings.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the values mapped to the key `word`. They are stored comma-separated.
    fn given(&self, word: &str) -> impl Iterator<Item = &str> {
        self.0.get(word).into_iter().flat_map(|names| names.split(','))
    }

    /// Returns how the field `name` is interpreted, based on the user's mappings or else on its name.
    pub(crate) fn role(&self, scope: Scope, name: &str) -> Role {
        let is_given = |word: &str| self.given(word).any(|given| is_named(given, scope, name));
        if let Some((part, ..)) = PARTS.iter().find(|(_, word, _)| is_given(word)) {
            return Role::within(scope, *part, 0, without_unit(&normalized(name)).1);
        }
        match Role::from_name(scope, name) {
            _ if is_given(IGNORE) => Role::Harmless,
            Role::Holds { part: Part::Time, .. } if self.given(IGNORE).any(|given| given == "time") => {
                Role::Harmless
            }
            Role::Unknown | Role::Position if self.given(IGNORE).any(|given| given == "*") => Role::Harmless,
            usual => usual,
        }
    }

    /// Returns the operation that a recorded name or opcode is mapped to.
    pub(crate) fn function(&self, recorded: &str) -> Option<&'static str> {
        let is_given = |word: &&str| self.given(word).any(|given| given.eq_ignore_ascii_case(recorded));
        if self.is_empty() { None } else { FUNCTIONS.split(' ').find(is_given) }
    }

    /// Returns true if `--map` explicitly assigns a field to the attribute `part`.
    pub(crate) fn names(&self, part: Part) -> bool {
        self.given(part.name()).any(|given| !given.starts_with(RESULT_OF))
    }

    /// Returns true if the result of `function` is mapped to `word`, such as `ignore` or `version`.
    pub(crate) fn result_means(&self, word: &str, function: &str) -> bool {
        self.given(word).any(|given| given.strip_prefix(RESULT_OF) == Some(function))
    }

    /// Returns the error and status patterns that `--map` assigns to `interpretation`. `*` is a wildcard.
    pub(crate) fn outcomes(&self, interpretation: OutcomeInterpretation) -> impl Iterator<Item = &str> {
        self.given(interpretation.name())
    }

    /// Returns whether JSON strings should be parsed like table cells, or `None` if unspecified.
    pub(crate) fn strings_are_cells(&self) -> Option<bool> {
        self.given(STRINGS).last().map(|given| given == "cells")
    }

    /// Returns whether `""` as a compare-and-set's expected value means an absent key, or `None` if unspecified.
    pub(crate) fn empty_is_absent(&self) -> Option<bool> {
        self.given(EMPTY).last().map(|given| given == "absent")
    }

    /// Returns whether a file without invocations lists operations in start order, or `None` if unspecified.
    pub(crate) fn lines_are_beginnings(&self) -> Option<bool> {
        self.given(LINES).last().map(|given| given == "begun")
    }

    /// Returns the value of a key that takes one of two values, or `None` if unspecified.
    pub(crate) fn switch(&self, word: &str) -> Option<&str> {
        self.given(word).last()
    }

    /// Returns the sum of a bank's balances, or `None` if unspecified.
    pub(crate) fn total(&self) -> Option<i64> {
        self.given(TOTAL).last()?.parse().ok()
    }

    /// Returns the names of the operations to leave out.
    pub(crate) fn skipped(&self) -> impl Iterator<Item = &str> {
        self.given(SKIP).map(|name| name.trim_start_matches(':'))
    }

    /// Returns true if the operation with this recorded name is left out.
    #[inline]
    pub(crate) fn skips(&self, recorded: &str) -> bool {
        let is_named = |name: &str| known_name(name) == known_name(recorded.trim_start_matches(':'));
        !self.is_empty() && self.skipped().any(is_named)
    }

    /// Returns all mappings.
    pub(crate) fn pairs(&self) -> MapPairs {
        words().flat_map(|word| self.given(word).map(move |name| (word, name.to_owned()))).collect()
    }

    /// Returns a copy with the mappings in `more` added. Returns `None` if the result cannot be written as a `--map`
    /// flag, for example because a name contains a comma.
    pub(crate) fn with(&self, more: &[(&'static str, String)]) -> Option<Self> {
        let mut pairs = self.pairs();
        pairs.extend(more.iter().filter(|pair| !self.given(pair.0).any(|given| given == pair.1)).cloned());
        let written: Vec<String> = pairs.iter().map(|(word, name)| format!("{word}={name}")).collect();
        let is_plain = |(_, name): &(&str, String)| !name.contains(|c: char| c == ',' || c.is_control());
        written.join(",").parse().ok().filter(|_| more.iter().all(is_plain))
    }

    /// Returns the first `--map` entry that refers to a field not in `fields`, as `(map key, field name)`.
    pub(crate) fn missing(&self, fields: &[(Scope, &str)]) -> Option<(&'static str, &str)> {
        let mut given =
            PARTS.iter().flat_map(|(_, word, _)| self.given(word).map(move |given| (*word, given)));
        let is_field = |given: &str| fields.iter().any(|(scope, name)| is_named(given, *scope, name));
        given.find(|(_, given)| !given.starts_with(RESULT_OF) && !is_field(given))
    }

    /// Formats the mappings as a shell-quoted `--map` flag.
    pub(crate) fn flag(&self) -> String {
        flag(&self.to_string())
    }

    /// Formats the mappings, followed by `more`, as a `--map` flag.
    pub(crate) fn flag_with(&self, more: &str) -> String {
        if self.is_empty() { flag(more) } else { flag(&format!("{self},{more}")) }
    }
}

fn flag(pairs: &str) -> String {
    let is_plain = pairs.chars().all(|c| c.is_alphanumeric() || "=,._-".contains(c));
    if is_plain { format!("--map {pairs}") } else { format!("--map '{}'", pairs.replace('\'', r"'\''")) }
}

impl FromStr for Columns {
    type Err = UnknownName;

    fn from_str(text: &str) -> Result<Self, UnknownName> {
        let mut columns: BTreeMap<String, String> = BTreeMap::new();
        for pair in text.split(',').filter(|pair| !pair.trim().is_empty()) {
            let (word, name) = pair.split_once('=').unwrap_or((pair, ""));
            let word =
                words().find(|known| known.eq_ignore_ascii_case(word.trim()) && !name.trim().is_empty());
            let unknown = || UnknownName::new("part of an operation", pair, &words().collect::<Vec<_>>());
            if let Some((_, what, ways)) = SWITCHES.iter().find(|switch| word == Some(switch.0))
                && !ways.contains(&name.trim())
            {
                return Err(UnknownName::new(what, name, ways));
            }
            if word == Some(TOTAL) && name.trim().parse::<i64>().is_err() {
                return Err(UnknownName::new("total", name, &["an integer such as 100"]));
            }
            let names = columns.entry(word.ok_or_else(unknown)?.to_owned()).or_default();
            *names += if names.is_empty() { "" } else { "," };
            *names += name.trim();
        }
        Ok(Self(columns))
    }
}

impl fmt::Display for Columns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs = words().flat_map(|word| self.given(word).map(move |name| format!("{word}={name}")));
        f.write_str(&pairs.collect::<Vec<_>>().join(","))
    }
}
