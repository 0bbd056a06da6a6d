//! Finds the ids of an application's operations in messages, log lines and files.

use std::collections::BTreeMap;

use serde_json::Value;
use squall_checker::SharedSort;
use squall_engine::facts::{ChangedBy, TraceEvent, TraceStep, traceable};

use crate::claims::FileChange;
use crate::explanation::logs;
use crate::explanation::record::{RecordedOperation, RecordedRun};
use crate::explanation::step::Step;
use crate::explanation::traffic::{excerpt, payload_text, quote_around, segment, values};

/// A shorter result could occur by chance, so it is not taken for an id.
const ID_CHARS_MIN: usize = 8;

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
    File { change: FileChange, file: &'a str },
    Sends { to: &'a str, is_reply: bool },
}

#[derive(Clone, Debug)]
pub(super) struct Appearance<'a> {
    pub(super) step: Step,
    pub(super) node: &'a str,
    pub(super) action: Action<'a>,
    /// The log line or message, and whether it was recorded in full.
    pub(super) text: String,
    pub(super) is_whole: bool,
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

    pub(super) fn is_in_message(&self, entry: &TraceEvent) -> bool {
        self.number.map_or_else(|| self.is_in(payload_text(entry)), |number| values(entry).contains(&number))
    }

    /// Returns everything that nodes did with the id until `to_us`, in order.
    pub(super) fn appearances<'a>(&self, run: &RecordedRun<'a>, to_us: u64) -> Vec<Appearance<'a>> {
        let (outcome, mut all, mut segments) = (run.outcome, Vec::new(), BTreeMap::new());
        let sent = run
            .traffic
            .between_servers(0, to_us)
            .filter(|one| one.what == TraceStep::Send && self.is_in_message(one));
        for message in sent {
            let (to, segment) = (message.peer.as_deref().unwrap_or_default(), segment(message));
            // A retransmission is not an action of the program. It only replaces a copy that was dropped.
            let (index, is_open) =
                segments.entry(segment.map_or(all.len(), |own| own.id)).or_insert((all.len(), true));
            let appearance = Appearance {
                step: Step::message(run, message, Some(self.text.clone())),
                node: &message.node,
                action: Action::Sends { to, is_reply: segment.is_some_and(|segment| segment.is_reply) },
                text: payload_text(message).trim_matches('·').into(),
                is_whole: excerpt(message).is_some_and(|excerpt| !excerpt.is_cut),
            };
            if *index == all.len() {
                all.push(appearance);
            } else if *is_open && !message.arrivals.is_empty() {
                all[*index] = appearance;
            }
            *is_open &= message.arrivals.is_empty();
        }
        for event in &outcome.node_events {
            let Some(text) = logs::line(event).filter(|line| self.is_in(line)) else { continue };
            let node = &outcome.nodes[event.server];
            let step =
                Step::event(run, event).worded(logs::in_words(node, &quote_around(&text, Some(&self.text))));
            all.push(Appearance { step, node, action: Action::Logs, text, is_whole: true });
        }
        for stored in outcome.stored_values.iter().flat_map(|stored| &stored.changes) {
            let Some((number, node)) = self.number.zip(outcome.nodes.get(stored.server)) else { continue };
            let change = match (stored.by, stored.values.removed.contains(&number)) {
                (ChangedBy::Program, _) if stored.values.added.contains(&number) => FileChange::Written,
                (ChangedBy::Program, true) => FileChange::Removed,
                (_, true) => FileChange::Lost,
                (_, false) => continue,
            };
            let file = &stored.values.file;
            let step = Step::file((node, stored.time_us), change, number, file);
            all.push(Appearance {
                step,
                node,
                action: Action::File { change, file },
                text: String::new(),
                is_whole: false,
            });
        }
        all.retain(|one| one.step.at_us <= to_us);
        all.sort_shared_by_key(|one| (one.step.at_us, one.action));
        all
    }
}

impl Appearance<'_> {
    pub(super) fn is_write(&self) -> bool {
        matches!(self.action, Action::File { change: FileChange::Written, .. })
    }

    /// Returns true if the id leaves a file.
    pub(super) fn is_removal(&self) -> bool {
        matches!(self.action, Action::File { .. }) && !self.is_write()
    }
}
