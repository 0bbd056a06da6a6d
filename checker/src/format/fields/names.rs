//! Operation attributes (process, key, value and so on) and the field names recognized for each. Matching ignores case,
//! whitespace and punctuation.

use std::sync::LazyLock;

use super::record::Scope;
use crate::format::syntax::times::UNITS;
use crate::hash::HashMap;

/// An attribute of an operation or event, such as its key, value or start time, that a field can be mapped to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Part {
    Process,
    Type,
    Status,
    F,
    Key,
    Value,
    Expected,
    New,
    Output,
    Actual,
    Error,
    Success,
    Found,
    Changed,
    Unknown,
    Version,
    Id,
    Time,
    Start,
    End,
    Duration,
}

/// The `--map` key and recognized field names for each operation attribute. If two fields match, the name listed first
/// wins.
pub(crate) const PARTS: [(Part, &str, &str); 21] = [
    (
        Part::Process,
        "process",
        "process processid client clientid thread threadid worker workerid session sessionid pid who",
    ),
    (Part::Type, "type", "type event eventtype kind phase"),
    (Part::Status, "status", "status outcome"),
    (Part::F, "f", "f op operation function action command cmd method optype opname opcode operationtype"),
    (Part::Key, "key", "key k register account object topic"),
    (Part::Value, "value", "value val v arg argument input element amount"),
    (Part::Expected, "expected", "expected expect old oldvalue expectedvalue from arg1"),
    (Part::New, "new", "new newvalue to arg2"),
    (Part::Output, "output", "output result returned response ret returns returnvalue retval reply"),
    (Part::Actual, "actual", "actual"),
    (Part::Error, "error", "error err reason exception errormessage errmsg errormsg"),
    (Part::Success, "success", "swapped success succeeded successful applied committed ok"),
    (Part::Found, "found", "found exists present existed deleted removed"),
    (Part::Changed, "changed", "changed added inserted isnew wasnew"),
    (Part::Unknown, "unknown", "unknown indeterminate timedout timeout"),
    (Part::Version, "version", "version revision rev modrevision newversion"),
    (Part::Id, "id", "pairid"),
    (Part::Time, "time", "time timestamp ts t"),
    (Part::Start, "start", "start call invoke invoked begin invocation started"),
    (Part::End, "end", "end return complete completed finish finished stop ended completion"),
    (Part::Duration, "duration", "duration latency elapsed"),
];

/// Maps each recognized field name to its operation attribute and its priority in `PARTS`. Precomputed because testing
/// `--map` suggestions performs many lookups.
static MEANINGS: LazyLock<HashMap<&str, (Part, usize)>> = LazyLock::new(|| {
    let meanings = |(part, _, names): (Part, &str, &'static str)| {
        names.split(' ').enumerate().map(move |(rank, name)| (name, (part, rank)))
    };
    PARTS.into_iter().flat_map(meanings).collect()
});

/// Fields that usually number the records. If a number repeats, it may be the position in an array, and so a key.
const POSITIONS: [&str; 4] = ["index", "idx", "row", "line"];

/// Metadata fields, which describe where and how an operation was recorded rather than what it did.
const HARMLESS: &str = "node nodeid server serverid host endpoint metadata note notes comment description \
                        requestid reqid opid operationid traceid seq seqno seqnum unnamed0 final seektobeginning";

impl Part {
    /// Returns the `--map` key for this attribute.
    pub(crate) fn name(self) -> &'static str {
        PARTS[self as usize].1
    }

    /// Returns the mask that represents this attribute in a bit set.
    pub(crate) const fn bit(self) -> u32 {
        1 << self as u32
    }
}

/// How a field is interpreted, based on its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The field is mapped to the operation attribute `part`. If several fields qualify, the lowest `rank` wins. For a
    /// time field, `unit_ns` is its unit in nanoseconds.
    Holds { part: Part, rank: u8, unit_ns: Option<u32> },
    /// The field cannot change a verdict.
    Harmless,
    /// The field numbers the records, unless it is the key that the file lacks.
    Position,
    /// The field name is not recognized at this nesting level.
    Unknown,
}

impl Role {
    /// Returns the operation attribute that the field is mapped to, if any.
    pub(crate) fn part(self) -> Option<Part> {
        if let Self::Holds { part, .. } = self { Some(part) } else { None }
    }

    /// Returns how a field called `name` is interpreted when `--map` does not mention it.
    pub(crate) fn from_name(scope: Scope, name: &str) -> Self {
        let name = normalized(name);
        let (stem, unit_ns) = without_unit(&name);
        let named = |name: &str| MEANINGS.get(name).copied();
        let timed = || {
            let short =
                ["timestamp", "time", "ts", "at"].into_iter().find_map(|ending| stem.strip_suffix(ending));
            [Some(stem), short]
                .into_iter()
                .flatten()
                .find_map(|stem| named(stem).filter(|(part, _)| *part >= Part::Time))
        };
        let (found, unit_ns) = named(&name).map_or_else(|| (timed(), unit_ns), |found| (Some(found), None));
        match found {
            Some((part, rank)) => {
                Self::within(scope, part, u8::try_from(rank + 1).unwrap_or(u8::MAX), unit_ns)
            }
            None if POSITIONS.contains(&&*name) => Self::Position,
            None if HARMLESS.split(' ').any(|known| known == name) => Self::Harmless,
            None => Self::Unknown,
        }
    }

    /// Returns the role of a field whose name denotes the attribute `part`, adjusted for where the field is nested. For
    /// example, `Value` inside an output object is the operation's output.
    pub(crate) fn within(scope: Scope, part: Part, rank: u8, unit_ns: Option<u32>) -> Self {
        use Part::{
            Actual, Changed, Error, Expected, F, Found, Key, New, Output, Process, Status, Success, Type,
            Unknown, Value, Version,
        };
        let part = match (scope, part) {
            (Scope::Input, Type) => F,
            (Scope::Output, Value) => Output,
            (Scope::Top, _)
            | (Scope::Input, F | Key | Value | Expected | New)
            | (
                Scope::Output,
                Output | Actual | Status | Error | Success | Found | Changed | Unknown | Version,
            ) => part,
            _ if rank == 0 => part,
            // These fields duplicate information from the record or its input.
            (Scope::Input | Scope::Output, Process) | (Scope::Output, F | Key) => return Self::Harmless,
            _ => return Self::Unknown,
        };
        Self::Holds { part, rank, unit_ns }
    }
}

/// Guesses what an unknown field contains from its name: `cas_applied` suggests the success flag. Used only to rank
/// suggestions.
pub(crate) fn hinted_part(name: &str) -> Option<Part> {
    let mut spaced = String::new();
    for letter in name.rsplit('.').next()?.chars() {
        if letter.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(letter);
    }
    let part = |word: &str| match word.to_lowercase().as_str() {
        "read" | "got" | "seen" | "observed" | "out" => Some(Part::Output),
        "next" | "swap" | "update" => Some(Part::New),
        "written" | "in" => Some(Part::Value),
        word => Some(MEANINGS.get(word)?.0),
    };
    // The last word determines the meaning, unless it is generic, like `value`.
    spaced
        .split(|letter: char| !letter.is_alphabetic())
        .filter_map(part)
        .max_by_key(|part| *part != Part::Value)
}

/// Lowercases a name and strips whitespace and punctuation.
pub(crate) fn normalized(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Splits a normalized name such as `startms` into its stem and its unit in nanoseconds.
pub(crate) fn without_unit(name: &str) -> (&str, Option<u32>) {
    let endings = UNITS.iter().flat_map(|(endings, unit)| endings.iter().map(move |ending| (*ending, *unit)));
    let mut stems = endings.filter_map(|(ending, unit)| Some((name.strip_suffix(ending)?, Some(unit))));
    // `start_ts` is a timestamp, and `start_s` is in seconds.
    stems.find(|(stem, _)| !name.ends_with("ts") || *stem == "start").unwrap_or((name, None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_is_at_its_index_and_each_name_has_one_meaning() {
        assert!(PARTS.iter().enumerate().all(|(index, (part, ..))| *part as usize == index));
        for (part, _, names) in PARTS {
            assert!(
                names.split(' ').all(|name| Role::from_name(Scope::Top, name).part() == Some(part)),
                "{names}"
            );
        }
    }

    #[test]
    fn times_may_have_units() {
        let role = |name| match Role::from_name(Scope::Top, name) {
            Role::Holds { part, unit_ns, .. } => Some((part, unit_ns)),
            _ => None,
        };
        assert_eq!(role("start_us"), Some((Part::Start, Some(1_000))));
        assert_eq!(role("End Time (ms)"), Some((Part::End, Some(1_000_000))));
        assert_eq!(role("startedAt"), Some((Part::Start, None)));
        assert_eq!(role("invoke_ts"), Some((Part::Start, None)));
        assert_eq!((role("keys"), role("status")), (None, Some((Part::Status, None))));
    }
}
