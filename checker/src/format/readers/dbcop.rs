//! Reads dbcop's JSON histories: sessions of transactions that read and write versioned variables.

use serde::Deserialize;

use crate::format::assembly::sessions;
use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::recording::Recording;
use crate::format::session_table::{SessionSteps, SessionTransaction};
use crate::format::source::{LineCounter, Source};
use crate::format::syntax::json;
use crate::value::Value;

/// Returns true if the input starts like a dbcop history.
pub(crate) fn recognizes(beginning: &str) -> bool {
    let text: String = beginning.split_whitespace().collect();
    text.starts_with(r#"[[{"events""#)
        || (text.starts_with(r#"{"params""#) && text.contains(r#""data":[["#))
        || (text.starts_with('{') && text.contains(r#""n_variable""#))
}

type Sessions = Vec<Vec<StoredTransaction>>;

#[derive(Deserialize)]
struct Wrapped {
    data: Sessions,
}

#[derive(Deserialize)]
struct StoredTransaction {
    events: Vec<StoredEvent>,
    /// Older histories call this `success`.
    #[serde(alias = "success", default = "yes")]
    committed: bool,
}

fn yes() -> bool {
    true
}

/// An event in any of dbcop's three serialization formats.
#[derive(Deserialize)]
#[serde(untagged)]
enum StoredEvent {
    Flat {
        write: bool,
        variable: Value,
        #[serde(alias = "value")]
        version: Value,
        #[serde(default = "yes")]
        success: bool,
    },
    Tagged(TaggedEvent),
    Compact(String, Value, Value),
}

#[derive(Deserialize)]
enum TaggedEvent {
    Read { variable: Value, version: Value },
    Write { variable: Value, version: Value },
}

impl StoredEvent {
    /// Appends this read or write to `steps`, unless it failed.
    fn add_to(self, steps: &mut SessionSteps) {
        let (is_write, key, value) = match self {
            Self::Flat { success: false, .. } => return,
            Self::Flat { write, variable, version, .. } => (write, variable, version),
            Self::Tagged(TaggedEvent::Read { variable, version }) => (false, variable, version),
            Self::Tagged(TaggedEvent::Write { variable, version }) => (true, variable, version),
            Self::Compact(kind, variable, version) => (kind == "w", variable, version),
        };
        steps.push(is_write, &key, value);
    }
}

/// Reads a dbcop history.
pub(crate) fn read(source: Source<'_>) -> Result<Recording<'_>, FormatError> {
    let is_bare = source.text.trim_start().starts_with('[');
    let parsed = match is_bare {
        true => serde_json::from_str::<Sessions>(source.text),
        false => serde_json::from_str::<Wrapped>(source.text).map(|wrapped| wrapped.data),
    };
    let sessions = parsed.map_err(|error| {
        let (offset, cause) = json::cause(source.text, &error);
        source.error(offset, format!("{cause}; expected sessions such as {}", Format::DBCOP.example()))
    })?;
    // Each transaction has this field once.
    let (mut offsets, mut lines) =
        (memchr::memmem::find_iter(source.text.as_bytes(), r#""events""#), LineCounter::new(0));
    let mut steps = SessionSteps::default();
    let mut transaction = |stored: StoredTransaction| {
        let offset = offsets.next().unwrap_or(source.text.len());
        let first = steps.steps.len();
        stored.events.into_iter().for_each(|event| event.add_to(&mut steps));
        SessionTransaction {
            steps: first..steps.steps.len(),
            is_committed: stored.committed,
            line: lines.line(source.text, offset),
            offset,
        }
    };
    let sessions = sessions.into_iter().map(|all| all.into_iter().map(&mut transaction).collect()).collect();
    sessions::recording(source, Format::DBCOP, sessions, steps)
}
