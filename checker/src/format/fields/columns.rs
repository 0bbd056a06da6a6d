//! What the user says about the fields of a file and the names of its operations: the value of `--map`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::names::{PARTS, Part, Role, normalized, without_unit};
use super::record::Scope;
use crate::format::doubt::MapPairs;
use crate::format::error::UnknownName;
use crate::format::outcomes::OutcomeReading;

/// A part of an operation or an event that a column may hold. [`Columns`] knows further ones.
#[doc(hidden)]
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
    /// The value of the invocation, or of both events.
    Value,
    /// The value that the operation returned.
    Output,
    /// The time of the invocation.
    Start,
    /// The time of the return.
    End,
    /// The error message.
    Error,
}

/// The operations to which `--map` can give the name or the number that they have in a file.
const FUNCTIONS: &str = "read write append cas delete enqueue dequeue drain push pop add increment decrement acquire release \
                         generate transfer send poll txn";
/// The word in `--map` for fields that mean nothing. `ignore=*` says so of all unknown fields.
const IGNORE: &str = "ignore";
/// The word in `--map` that says whether the strings of JSON are `text`, or are read as `cells`.
const STRINGS: &str = "strings";
/// The word in `--map` that says whether an expected empty text is a `text`, or means `absent`.
pub(crate) const EMPTY: &str = "empty";
/// The word in `--map` that says whether lines without invocations are in the order in which operations `ended`, or have `begun`.
pub(crate) const LINES: &str = "lines";
/// The words that choose one of two ways, each with what it chooses.
const SWITCHES: [(&str, &str, [&str; 2]); 3] = [
    (STRINGS, "way to read strings", ["text", "cells"]),
    (EMPTY, "meaning of the empty text", ["text", "absent"]),
    (LINES, "order of the lines", ["ended", "begun"]),
];
/// The beginning of a name in `--map` that stands for the results of an operation, as in `previous=result-of-put`.
const RESULT_OF: &str = "result-of-";

/// The fields that hold the parts of an operation, and the names of operations. Others are found by their usual names.
///
/// ```
/// use squall_checker::format::Columns;
/// let columns: Columns = "process=user,start=t0,write=1,ignore=shard,ignore=try".parse().unwrap();
/// assert_eq!(columns.to_string(), "process=user,start=t0,write=1,ignore=shard,ignore=try");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Columns(BTreeMap<String, String>);

/// Returns all words that may stand before `=`.
fn words() -> impl Iterator<Item = &'static str> {
    let parts = PARTS.iter().map(|(_, name, _)| *name).chain(["previous"]);
    let outcomes = OutcomeReading::ALL.map(OutcomeReading::name);
    parts.chain(FUNCTIONS.split(' ')).chain(outcomes).chain([STRINGS, EMPTY, LINES, IGNORE])
}

/// Returns true if a name of `--map` means a field.
fn is_named(given: &str, scope: Scope, name: &str) -> bool {
    given.eq_ignore_ascii_case(name)
        || (scope != Scope::Top && given.eq_ignore_ascii_case(&scope.qualified(name)))
}

impl Columns {
    /// Returns true if nothing is given.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the names that are given for a word. They are stored with commas between them.
    fn given(&self, word: &str) -> impl Iterator<Item = &str> {
        self.0.get(word).into_iter().flat_map(|names| names.split(','))
    }

    /// Returns the role of a field.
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
            Role::Unknown if self.given(IGNORE).any(|given| given == "*") => Role::Harmless,
            usual => usual,
        }
    }

    /// Returns the operation that a recorded name or number is given for.
    pub(crate) fn function(&self, recorded: &str) -> Option<&'static str> {
        let is_given = |word: &&str| self.given(word).any(|given| given.eq_ignore_ascii_case(recorded));
        if self.is_empty() { None } else { FUNCTIONS.split(' ').find(is_given) }
    }

    /// Returns true if a field is given for a part.
    pub(crate) fn names(&self, part: Part) -> bool {
        self.given(part.name()).any(|given| !given.starts_with(RESULT_OF))
    }

    /// Returns true if a word such as `ignore` or `version` is given for the results of an operation.
    pub(crate) fn result_means(&self, word: &str, function: &str) -> bool {
        self.given(word).any(|given| given.strip_prefix(RESULT_OF) == Some(function))
    }

    /// Returns the errors and statuses that are given a reading. `*` in them stands for any characters.
    pub(crate) fn outcomes(&self, reading: OutcomeReading) -> impl Iterator<Item = &str> {
        self.given(reading.name())
    }

    /// Returns true if the strings of JSON are to be read as cells, and false if they are texts. `None` if that is not given.
    pub(crate) fn strings_are_cells(&self) -> Option<bool> {
        self.given(STRINGS).last().map(|given| given == "cells")
    }

    /// Returns true if a compare-and-set that expects the empty text expects an absent key. `None` if that is not given.
    pub(crate) fn empty_is_absent(&self) -> Option<bool> {
        self.given(EMPTY).last().map(|given| given == "absent")
    }

    /// Returns true if lines without invocations are in the order in which operations began. `None` if that is not given.
    pub(crate) fn lines_are_beginnings(&self) -> Option<bool> {
        self.given(LINES).last().map(|given| given == "begun")
    }

    /// Returns all that is given.
    pub(crate) fn pairs(&self) -> MapPairs {
        words().flat_map(|word| self.given(word).map(move |name| (word, name.to_owned()))).collect()
    }

    /// Returns what is given, and more. `None` if a flag cannot say that, as with a comma in a name.
    pub(crate) fn with(&self, more: &[(&'static str, String)]) -> Option<Self> {
        let mut pairs = self.pairs();
        pairs.extend(more.iter().filter(|pair| !self.given(pair.0).any(|given| given == pair.1)).cloned());
        let written: Vec<String> = pairs.iter().map(|(word, name)| format!("{word}={name}")).collect();
        let is_plain = |(_, name): &(&str, String)| !name.contains(|c: char| c == ',' || c.is_control());
        written.join(",").parse().ok().filter(|_| more.iter().all(is_plain))
    }

    /// Returns a part and the name that is given for it, if none of these fields has that name.
    pub(crate) fn missing(&self, fields: &[(Scope, &str)]) -> Option<(&'static str, &str)> {
        let mut given =
            PARTS.iter().flat_map(|(_, word, _)| self.given(word).map(move |given| (*word, given)));
        let is_field = |given: &str| fields.iter().any(|(scope, name)| is_named(given, *scope, name));
        given.find(|(_, given)| !given.starts_with(RESULT_OF) && !is_field(given))
    }

    /// Returns the flag that says what is given, as a shell takes it.
    pub(crate) fn flag(&self) -> String {
        flag(&self.to_string())
    }

    /// Returns the flag that says what is given, and more.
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
