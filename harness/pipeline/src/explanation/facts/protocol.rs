//! Queries on the trace of state machines: what prompted an output, and what the built-in cluster's entries are about.

use squall_engine::facts::{Content, LogEntry, Prompt, Topic, TraceEvent, TraceKind, TraceStep};
use squall_model::ids::{Ballot, GroupId, Slot, TransactionId};

use super::RecordedRun;
use super::sequence::index_in;

/// The maximum number of log entries that the description of a message names.
const ENTRIES_NAMED_MAX: usize = 2;

/// Returns the replica group that a trace entry belongs to, in a sharded cluster.
pub(crate) fn group(entry: &TraceEvent) -> Option<GroupId> {
    entry.topics.iter().find_map(|topic| if let Topic::Group(group) = topic { Some(*group) } else { None })
}

pub(crate) fn ballot(entry: &TraceEvent) -> Option<Ballot> {
    entry.topics.iter().find_map(|topic| if let Topic::Ballot(ballot) = topic { Some(*ballot) } else { None })
}

pub(crate) fn slots(entry: &TraceEvent) -> impl Iterator<Item = Slot> {
    entry.topics.iter().filter_map(|topic| if let Topic::Slot(slot) = topic { Some(*slot) } else { None })
}

fn digest(entry: &TraceEvent) -> Option<u64> {
    entry.topics.iter().find_map(|topic| if let Topic::Entry(digest) = topic { Some(*digest) } else { None })
}

/// Returns true if both trace entries belong to the same replica.
pub(crate) fn is_same_replica(one: &TraceEvent, other: &TraceEvent) -> bool {
    one.node == other.node && group(one) == group(other)
}

/// Returns true if a trace entry is a server's own event of one of these kinds.
pub(crate) fn is_event(entry: &TraceEvent, kinds: &[TraceKind]) -> bool {
    entry.what == TraceStep::Event && entry.is_one_of(kinds)
}

impl<'a> RecordedRun<'a> {
    /// Returns the part of the trace that precedes one of its entries.
    pub(crate) fn before(&self, entry: &TraceEvent) -> &'a [TraceEvent] {
        &self.outcome.trace[..index_in(&self.outcome.trace, entry)]
    }

    /// Returns the arrival of the message that a node was handling when it produced an output.
    pub(crate) fn prompt_of(&self, output: &TraceEvent) -> Option<&'a TraceEvent> {
        let Prompt::Message(position) = output.prompt? else { return None };
        let arrival = self.before(output).get(position)?;
        (arrival.what == TraceStep::Receive && arrival.node == output.node).then_some(arrival)
    }

    /// Returns the later outputs of the step that produced `output`.
    pub(crate) fn rest_of_step(&self, output: &'a TraceEvent) -> impl Iterator<Item = &'a TraceEvent> {
        let later = &self.outcome.trace[self.before(output).len() + 1..];
        later.iter().take_while(|entry| is_same_step(entry, output))
    }

    /// Returns the last event of another group in the step that produced `output`. The groups of one server talk without
    /// messages, so that event may be what prompted it.
    pub(crate) fn neighbour_behind(&self, output: &TraceEvent) -> Option<&'a TraceEvent> {
        let own = group(output)?;
        let mut step = self.before(output).iter().rev().take_while(|entry| is_same_step(entry, output));
        step.find(|entry| {
            let is_decision = !is_of_consensus(entry) || entry.kind == TraceKind::ProposalSent;
            entry.what == TraceStep::Event && is_decision && group(entry).is_some_and(|other| other != own)
        })
    }

    /// Returns the application of the log entry that produced an output, such as an execution or a response.
    pub(crate) fn application_behind(&self, output: &TraceEvent) -> Option<&'a TraceEvent> {
        let mut step = self.before(output).iter().rev().take_while(|entry| is_same_step(entry, output));
        let is_own_group = |entry: &TraceEvent| group(output).is_none_or(|own| group(entry) == Some(own));
        step.find(|entry| is_event(entry, &[TraceKind::Applied]) && is_own_group(entry))
    }

    /// Returns the event at which a server decided on an output. For the effect of a log entry, that is the entry's first
    /// proposal, because every replica must apply what was chosen.
    pub(crate) fn origin_of(&self, output: &'a TraceEvent) -> &'a TraceEvent {
        if is_of_consensus(output) {
            return output;
        }
        let Some(application) = self.application_behind(output) else { return output };
        let is_proposal = |entry: &&TraceEvent| {
            is_event(entry, &[TraceKind::ProposalSent])
                && application.topics.iter().all(|topic| entry.topics.contains(topic))
        };
        self.before(application).iter().find(is_proposal).unwrap_or(output)
    }

    /// Returns the log entry that an event is about, if a message has shown its content.
    pub(crate) fn log_entry(&self, event: &TraceEvent) -> Option<&'a LogEntry> {
        let (digest, trace) = (digest(event)?, &self.outcome.trace);
        let carriers = self.carriers.get_or_init(|| {
            let carried = |(at, message)| entries(message).iter().map(move |entry| (entry.digest, at));
            trace.iter().enumerate().flat_map(carried).collect()
        });
        entries(&trace[*carriers.get(&digest)?]).iter().find(|entry| entry.digest == digest)
    }

    /// Describes a server's event, with the operation and the log entry that it concerns.
    pub(crate) fn in_words(&self, event: &TraceEvent) -> String {
        let (node, words) = (&event.node, self.naming(&event.words, event.requests.first()));
        match self.log_entry(event).map(|entry| self.naming(&entry.words, entry.request.as_ref())) {
            Some(entry) if event.kind == TraceKind::ProposalSent => {
                format!("{node} {}", words.replace("an entry", &entry))
            }
            Some(entry) if event.kind == TraceKind::Applied => format!("{node} {words}: {entry}"),
            _ => format!("{node} {words}"),
        }
    }

    /// Returns the event that violated an invariant, which precedes the entry of the violation.
    pub(crate) fn offending_event(&self, breach: &TraceEvent) -> &'a TraceEvent {
        let position = self.before(breach).len();
        &self.outcome.trace[position.saturating_sub(1)]
    }

    /// Returns the earlier event of another server that had a different state at the same position of the log.
    pub(crate) fn contradicted_state(&self, breach: &TraceEvent) -> Option<&'a TraceEvent> {
        let (place, digest) = breach.state.as_ref()?;
        self.before(breach).iter().find(|entry| {
            entry.node != breach.node
                && entry.state.as_ref().is_some_and(|(own, other)| own == place && other != digest)
        })
    }

    /// Describes the violation of an invariant. Monitors know neither the clients' operations nor who had which state.
    pub(crate) fn breach_in_words(&self, breach: &TraceEvent) -> String {
        let words = self.naming(&breach.detail, breach.requests.first());
        let executions = breach.requests.iter().flat_map(|request| self.executions(*request));
        let mut others = self.contradicted_state(breach).into_iter().chain(executions.copied());
        let words = match others.find(|other| other.node != breach.node) {
            Some(other) => words.replace("another server", &other.node),
            None => words,
        };
        match group(breach) {
            Some(GroupId::CONTROLLER) if is_of_consensus(breach) => format!("in the controller, {words}"),
            Some(group) if is_of_consensus(breach) => format!("in group {group}, {words}"),
            _ => words,
        }
    }

    /// Describes the content of a built-in message. Of many log entries, it names the one in the slot `focus`.
    pub(crate) fn content_in_words(&self, message: &TraceEvent, focus: Option<Slot>) -> String {
        let mut carried: Vec<_> = entries(message).iter().collect();
        if carried.iter().any(|entry| Some(entry.slot) == focus) {
            carried.retain(|entry| Some(entry.slot) == focus);
        }
        let named = self.naming(&message.words, message.requests.first());
        let is_unnamed = carried.is_empty() && named == message.words;
        let mut parts = vec![named];
        if is_unnamed {
            parts.extend(
                message.requests.first().and_then(|request| self.owner(*request)).map(ToString::to_string),
            );
        }
        for entry in carried.iter().take(ENTRIES_NAMED_MAX) {
            let (slot, words) = (entry.slot.0, self.naming(&entry.words, entry.request.as_ref()));
            parts.push(match entry.accepted_in {
                Some(ballot) => format!("it has accepted {words} for slot {slot} in ballot {ballot}"),
                None => format!("{words} for slot {slot}"),
            });
        }
        if carried.len() > ENTRIES_NAMED_MAX {
            parts.push(format!("{} entries in all", carried.len()));
        }
        parts.retain(|part| !part.is_empty());
        parts.join("; ")
    }

    /// Replaces `a request` or `a transaction` with the client's operation. Nodes know only its number.
    pub(crate) fn naming(&self, words: &str, request: Option<&TransactionId>) -> String {
        let Some(request) = request else { return words.into() };
        let client = self.name(&format!("c{}", request.client.number()));
        // Probes and the admin's requests are not in the history.
        let named = match self.owner(*request) {
            Some(operation) => operation.to_string(),
            None if client == "admin" => "a request of the admin".into(),
            None => format!("a request of {client}"),
        };
        let own = format!(" of client {}", request.client.number());
        let phrases = ["a request", "a transaction"].map(|noun| [format!("{noun}{own}"), noun.into()]);
        match phrases.iter().flatten().find(|phrase| words.contains(phrase.as_str())) {
            Some(phrase) => words.replacen(phrase, &named, 1),
            None => words.into(),
        }
    }
}

/// Returns true if an entry is about the replication of the log, rather than an effect of applying it.
fn is_of_consensus(entry: &TraceEvent) -> bool {
    slots(entry).next().is_some() || ballot(entry).is_some()
}

/// Returns true if two neighbouring trace entries are outputs of the same step.
fn is_same_step(one: &TraceEvent, other: &TraceEvent) -> bool {
    one.prompt.is_some() && (&one.node, one.time, one.prompt) == (&other.node, other.time, other.prompt)
}

fn entries(message: &TraceEvent) -> &[LogEntry] {
    if let Some(Content::Entries(entries)) = &message.content { entries } else { &[] }
}
