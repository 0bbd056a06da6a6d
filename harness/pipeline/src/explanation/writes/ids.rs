//! Finds the ids of an application's operations in messages, log lines and files.

use serde_json::Value;
use squall_checker::SharedSort;
use squall_engine::facts::{ChangedBy, TraceEvent, TraceStep, traceable};

use super::traffic::{Traffic, payload_text, values};
use crate::explanation::logs;
use crate::explanation::record::{RecordedOperation, RecordedRun, STEP_US};

/// A shorter result could occur by chance, so it is not taken for an id.
const ID_CHARS_MIN: usize = 8;
/// The maximum length of a quote, and of the part before the id, in characters.
const QUOTE_CHARS_MAX: usize = 120;
const BEFORE_CHARS_MAX: usize = 80;

/// A unique argument of an operation, or an id that the application has returned.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id {
    pub(super) text: String,
    /// The id as a number, if its binary encodings can be found too.
    number: Option<u32>,
}

/// An action of a node that involves an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action<'a> {
    Logs,
    Writes { file: &'a str },
    Sends { to: &'a str, is_reply: bool },
    Removes { file: &'a str },
    Loses { file: &'a str },
}

#[derive(Clone, Debug)]
pub(super) struct Appearance<'a> {
    pub(super) at_us: u64,
    pub(super) node: &'a str,
    pub(super) action: Action<'a>,
    /// The text around the id.
    pub(super) quote: String,
    is_dropped: bool,
}

impl Id {
    /// Returns the ids among an operation's arguments and in its result.
    pub(super) fn of(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Vec<Self> {
        let lines = &run.outcome.lines;
        let fields = |at: usize| lines[at].value.as_object().into_iter().flat_map(|fields| fields.values());
        let result = operation.success.into_iter().flat_map(|at| fields(at).chain([&lines[at].value]));
        fields(operation.invocation).chain(result).filter_map(Self::from_value).collect()
    }

    fn from_value(value: &Value) -> Option<Self> {
        let text = value.as_str().map(str::to_owned).or_else(|| Some(value.as_u64()?.to_string()))?;
        let number = text.parse().ok().filter(|number| traceable::VALUES.contains(number));
        // Words, sentences and timestamps are not ids.
        let is_token = text.contains(|letter: char| letter.is_ascii_digit())
            && text.chars().all(|letter| letter.is_ascii_graphic() && letter != ':');
        (number.is_some() || is_token && text.len() >= ID_CHARS_MIN).then_some(Self { text, number })
    }

    /// Returns true if the id occurs in `text`, other than as a part of a longer number.
    pub(super) fn is_in(&self, text: &str) -> bool {
        let is_digit = |letter: char| letter.is_ascii_digit();
        text.match_indices(&self.text)
            .any(|(at, id)| !text[..at].ends_with(is_digit) && !text[at + id.len()..].starts_with(is_digit))
    }

    /// Returns everything that nodes did with the id until `to_us`, in order.
    pub(super) fn appearances<'a>(&self, traffic: &Traffic<'a>, to_us: u64) -> Vec<Appearance<'a>> {
        let outcome = traffic.outcome;
        let mut all: Vec<_> =
            traffic.between_servers(0, to_us).filter_map(|one| self.in_message(one)).collect();
        // A retransmission is not an action of the program.
        all.sort_shared_by_key(|(segment, _)| *segment);
        all.dedup_by(|(later, again), (earlier, first)| {
            let is_same = later.is_some() && later == earlier;
            first.is_dropped &= !is_same || again.is_dropped;
            is_same
        });
        let mut all: Vec<_> = all.into_iter().map(|(_, appearance)| appearance).collect();
        let mut add = |at_us, server: usize, action, quote| {
            let node = outcome.nodes.get(server).filter(|_| at_us <= to_us);
            all.extend(node.map(|node| Appearance { at_us, node, action, quote, is_dropped: false }));
        };
        for event in &outcome.node_events {
            if let Some(line) = logs::line(event).filter(|line| self.is_in(line)) {
                add(event.time_us, event.server, Action::Logs, self.quote(&line));
            }
        }
        for change in outcome.stored_values.iter().flat_map(|stored| &stored.changes) {
            let (file, at_us) = (change.values.file.as_str(), change.time_us);
            let has = |numbers: &[u32]| self.number.is_some_and(|number| numbers.contains(&number));
            let (at_us, action) = match change.by {
                ChangedBy::Program if has(&change.values.added) => (at_us, Action::Writes { file }),
                ChangedBy::Program if has(&change.values.removed) => (at_us, Action::Removes { file }),
                _ if has(&change.values.removed) => (at_us + STEP_US, Action::Loses { file }),
                _ => continue,
            };
            add(at_us, change.server, action, String::new());
        }
        all.sort_shared_by_key(|one| (one.at_us, one.action));
        all
    }

    /// Returns the sending of a message with the id, after the number that its retransmissions share.
    fn in_message<'a>(&self, entry: &'a TraceEvent) -> Option<(Option<usize>, Appearance<'a>)> {
        let text = payload_text(entry);
        let has_id = self.number.map_or_else(|| self.is_in(text), |number| values(entry).contains(&number));
        let to = entry.peer.as_deref().filter(|_| has_id && entry.what == TraceStep::Send)?;
        let segment = super::traffic::segment(entry);
        let appearance = Appearance {
            at_us: entry.time,
            node: &entry.node,
            action: Action::Sends { to, is_reply: segment.is_some_and(|segment| segment.is_reply) },
            quote: self.quote(text),
            is_dropped: entry.arrivals.is_empty(),
        };
        Some((segment.map(|segment| segment.id), appearance))
    }

    /// Returns the part of `text` around the id, or its start if the id is encoded.
    fn quote(&self, text: &str) -> String {
        let before = text.find(&self.text).map_or(0, |at| text[..at].chars().count());
        let skipped = before.saturating_sub(BEFORE_CHARS_MAX);
        let shown: String = text.chars().skip(skipped).take(QUOTE_CHARS_MAX).collect();
        let ellipsis = |is_cut| if is_cut { "…" } else { "" };
        let has_more = text.chars().count() > skipped + QUOTE_CHARS_MAX;
        [ellipsis(skipped > 0), shown.trim_matches('·'), ellipsis(has_more)].concat()
    }
}

impl Appearance<'_> {
    pub(super) fn in_words(&self, Id { text: id, .. }: &Id) -> String {
        let Self { node, quote, .. } = self;
        match self.action {
            Action::Logs => logs::in_words(node, quote),
            Action::Sends { to, .. } => {
                let fate = if self.is_dropped { ", but the message is dropped" } else { "" };
                format!("{node} sends {id} to {to}{fate}: {quote}")
            }
            Action::Writes { file } => format!("{node} writes {id} to {file}"),
            Action::Removes { file } => format!("{node} removes {id} from {file}"),
            Action::Loses { file } => format!("{node} loses {id} from {file}"),
        }
    }
}
