//! The `[log_rules.NAME]` tables of a cluster file: invariants over the lines that servers log.

use std::collections::BTreeMap;

use regex_lite::{Regex, RegexBuilder};
use serde::Deserialize;

use crate::placeholders::ConfigError;

/// The name under which a rule refers to the server that wrote a line, unless its pattern has such a capture.
const SERVER: &str = "server";
/// The maximum number of rules, and the maximum size of a compiled pattern. The time to match a line is proportional to
/// that size and to the line's length.
const RULES_MAX: usize = 32;
const PATTERN_BYTES_MAX: usize = 32 << 10;

/// A `[log_rules.NAME]` table as deserialized.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LogRuleTable {
    /// A regular expression with named captures, such as `(?<term>\d+)`. It may match any part of a line.
    pattern: String,
    /// A capture, or a list of captures. Lines are compared only if they have the same values for these. `"server"`
    /// stands for the server that wrote the line. Required with `determines`. Default: `"server"`.
    key: Option<Names>,
    /// A capture, or a list of captures, that must have the same value in all lines with the same key.
    determines: Option<Names>,
    /// A numeric capture that must never decrease from one line to the next with the same key. A list of captures is
    /// compared from left to right.
    never_decreases: Option<Names>,
    /// Which earlier lines of a server the rule forgets when that server crashes or exits. `"forget"` forgets all of
    /// them, and `"keep"` none. With `"forget-unsynced"`, a line whose state the server has probably fsynced can
    /// only raise a suspicion. Default: `"forget-unsynced"`.
    #[serde(default)]
    after_crash: AfterCrash,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "the name of a capture, or a list of names")]
enum Names {
    One(String),
    Several(Vec<String>),
}

impl Names {
    fn into_list(self) -> Vec<String> {
        match self {
            Self::One(name) => vec![name],
            Self::Several(names) => names,
        }
    }
}

/// The treatment of a server's earlier lines after it has stopped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AfterCrash {
    #[default]
    ForgetUnsynced,
    Forget,
    Keep,
}

/// The required relation between the values of two lines with the same key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Equal,
    NeverDecreases,
}

/// A validated rule.
#[derive(Clone, Debug)]
pub struct LogRule {
    pub name: String,
    pattern: Regex,
    /// The names of the captures that form a line's key, and its value.
    pub key: Vec<String>,
    pub value: Vec<String>,
    pub relation: Relation,
    pub after_crash: AfterCrash,
}

impl LogRule {
    /// Returns the rule that each term has one leader, for a pattern with the capture `term`.
    pub fn one_leader(pattern: &str) -> Option<Self> {
        let table = LogRuleTable {
            pattern: pattern.into(),
            key: Some(Names::One("term".into())),
            determines: Some(Names::One(SERVER.into())),
            never_decreases: None,
            after_crash: AfterCrash::Keep,
        };
        Self::new("one-leader".into(), table).ok()
    }

    fn new(name: String, table: LogRuleTable) -> Result<Self, String> {
        if name.is_empty()
            || !name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
        {
            return Err("use letters, digits, - and _ in its name".into());
        }
        let pattern =
            RegexBuilder::new(&table.pattern).size_limit(PATTERN_BYTES_MAX).build().map_err(|error| {
                format!("`pattern` is not usable: {error}; write a short regular expression in single quotes")
            })?;
        let (relation, value, key) = match (table.determines, table.never_decreases, table.key) {
            (Some(value), None, Some(key)) => (Relation::Equal, value, key),
            (None, Some(value), key) => {
                (Relation::NeverDecreases, value, key.unwrap_or(Names::One(SERVER.into())))
            }
            (Some(_), None, None) => return Err("`determines` needs a `key`, as in key = \"term\"".into()),
            _ => return Err("it needs either `determines` or `never_decreases`".into()),
        };
        let (key, value) = (key.into_list(), value.into_list());
        let is_capture = |name: &str| pattern.capture_names().any(|known| known == Some(name));
        if let Some(name) = key.iter().chain(&value).find(|name| *name != SERVER && !is_capture(name)) {
            return Err(format!("`pattern` has no capture {name:?}; write one as (?<{name}>\\w+)"));
        }
        if value.iter().all(|name| key.contains(name)) {
            return Err("it can never fail; compare a capture that is not part of `key`".into());
        }
        Ok(Self { name, pattern, key, value, relation, after_crash: table.after_crash })
    }

    pub fn pattern(&self) -> &str {
        self.pattern.as_str()
    }

    /// Returns the key and the value of a line, or `None` unless the pattern and all the rule's captures match it.
    pub fn apply(&self, server: &str, line: &str) -> Option<[Vec<String>; 2]> {
        let captures = self.pattern.is_match(line).then(|| self.pattern.captures(line))??;
        let text = |name: &String| match captures.name(name) {
            Some(found) => Some(found.as_str().to_owned()),
            None => (name == SERVER).then(|| server.to_owned()),
        };
        let of = |names: &[String]| names.iter().map(text).collect::<Option<Vec<_>>>();
        Some([of(&self.key)?, of(&self.value)?])
    }
}

/// Validates the tables of a cluster file.
pub(crate) fn rules(tables: BTreeMap<String, LogRuleTable>) -> Result<Vec<LogRule>, ConfigError> {
    if tables.len() > RULES_MAX {
        return Err(ConfigError(
            "log_rules".into(),
            format!("it has more than {RULES_MAX} log rules; remove some"),
        ));
    }
    let rule = |(name, table): (String, LogRuleTable)| {
        LogRule::new(name.clone(), table)
            .map_err(|words| ConfigError(format!("log_rules.{name}"), format!("log rule {name:?}: {words}")))
    };
    tables.into_iter().map(rule).collect()
}
