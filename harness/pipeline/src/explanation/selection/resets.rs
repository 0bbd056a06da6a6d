//! Selects the messages that connection resets have destroyed, and what both ends sent next.

use std::cmp::Reverse;

use squall_checker::SharedSort;
use squall_engine::facts::{Content, TraceEvent, TraceKind, TraceStep};
use squall_engine::nemesis::{FaultSpec, LinkFaultSpec};
use squall_engine::trial::FaultEpisode;

use super::{Rank, Scope, Selection};
use crate::claims::Claim;
use crate::explanation::facts::RecordedRun;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::traffic::{payload_text, quote, quote_around, segment};
use crate::explanation::step::Step;

/// The maximum number of destroyed messages to show.
const MESSAGES_MAX: usize = 2;
/// The number of characters in which a similar request begins alike. A retry may have a new id or salt after them.
const START_CHARS: usize = 60;
/// Fewer letters in a row occur in binary data by chance.
const WORD_CHARS_MIN: usize = 5;

/// Adds the destroyed messages of the failing call, or else of the whole period: those that were repeated, then the latest.
pub(super) fn add(selection: &mut Selection, failure: &Failure<'_>, scope: &Scope) {
    let run = failure.run;
    let of_call =
        failure.assertion.as_ref().map(|failed| destroyed(run, failed.check.invoked_us, scope.to_us));
    let all = of_call.filter(|all| !all.is_empty());
    let all = all.unwrap_or_else(|| destroyed(run, scope.from_us, scope.to_us));
    let mut courses: Vec<_> = all.into_iter().rev().map(|lost| course(run, lost, scope.to_us)).collect();
    courses.sort_shared_by_key(|(is_repeated, _)| Reverse(*is_repeated));
    selection.add(Rank::Clue, courses.into_iter().take(MESSAGES_MAX).flat_map(|(_, steps)| steps));
}

/// Returns true for a reset that has destroyed none of the messages among the steps, if another reset has.
pub(super) fn is_unrelated(selection: &Selection, run: &RecordedRun<'_>, fault: &FaultEpisode) -> bool {
    let lost = selection.steps().filter_map(|step| match &step.claim {
        Claim::Traced { event, .. } if event.what == TraceStep::Drop => reset_of(run, event),
        _ => None,
    });
    let ids: Vec<_> = lost.map(|reset| reset.id).collect();
    is_reset(fault) && !ids.is_empty() && !ids.contains(&fault.id)
}

fn is_reset(fault: &FaultEpisode) -> bool {
    matches!(fault.fault, Some(FaultSpec::Link(LinkFaultSpec::Reset { .. } | LinkFaultSpec::ResetOne { .. })))
}

fn connection(entry: &TraceEvent) -> Option<[u64; 3]> {
    if let Some(Content::Bytes { connection, .. }) = &entry.content { Some(*connection) } else { None }
}

/// Returns the reset that was active while a dropped message travelled, if its receiver has answered it with a reset.
fn reset_of<'a>(run: &RecordedRun<'a>, dropped: &TraceEvent) -> Option<&'a FaultEpisode> {
    let is_refusal = |entry: &TraceEvent| {
        (entry.what, &entry.node, &entry.peer) == (TraceStep::Send, &dropped.node, &dropped.peer)
            && entry.kind == TraceKind::Reset
    };
    if !run.traffic.within(dropped.time, dropped.time).iter().any(is_refusal) {
        return None;
    }
    let sent_us = run.traffic.sending(dropped).map_or(dropped.time, |sent| sent.time);
    run.faults(sent_us, dropped.time).rfind(|fault| is_reset(fault) && fault.effective > 0)
}

fn destroyed<'a>(run: &RecordedRun<'a>, from_us: u64, to_us: u64) -> Vec<&'a TraceEvent> {
    let messages = run.traffic.between_servers(from_us, to_us);
    messages.filter(|entry| entry.what == TraceStep::Drop && reset_of(run, entry).is_some()).collect()
}

/// Quotes a message, even a binary one if it has a word such as `COMMIT`.
fn content(message: &TraceEvent) -> String {
    let text = payload_text(message).trim_matches('·');
    let has_word =
        text.split(|letter: char| !letter.is_ascii_alphabetic()).any(|word| word.len() >= WORD_CHARS_MIN);
    if has_word { quote_around(text, None) } else { quote(message, None) }
}

/// Returns whether the request of a destroyed message was sent again, and the steps: that request, the message itself,
/// the next request, and the response to it if the destroyed message was a response.
fn course(run: &RecordedRun<'_>, lost: &TraceEvent, to_us: u64) -> (bool, Vec<Step>) {
    let (receiver, sender) = (&lost.node, lost.peer.clone().unwrap_or_default());
    let text = format!("a reset destroys a message from {sender} to {receiver}: {}", content(lost));
    let mut steps = vec![Step::message(run, lost, None).worded(text)];
    let sending = |sent: &TraceEvent| {
        let text =
            format!("{} sends to {}: {}", sent.node, sent.peer.as_deref().unwrap_or_default(), content(sent));
        let step = Step::message(run, sent, None);
        if sent.arrivals.is_empty() { step } else { step.worded(text) }
    };
    let sends = |from_us, to_us| {
        run.traffic.between_servers(from_us, to_us).filter(|entry| entry.what == TraceStep::Send)
    };
    let is_response = segment(lost).is_some_and(|segment| segment.is_reply);
    let (asker, asked) = if is_response { (receiver, &sender) } else { (&sender, receiver) };
    let request = sends(0, lost.time).rfind(|one| one.node == *asker && connection(one) == connection(lost));
    let later = || {
        sends(lost.time, to_us).filter(|one| {
            one.node == *asker && one.peer.as_ref() == Some(asked) && connection(one) != connection(lost)
        })
    };
    let like = |is_alike: fn(&str, &str) -> bool| {
        request.and_then(|request| later().find(|one| is_alike(payload_text(one), payload_text(request))))
    };
    let has_same_start =
        |one: &str, other: &str| one.chars().take(START_CHARS).eq(other.chars().take(START_CHARS));
    let (next, suffix, is_repeated) = match (like(|one, other| one == other), like(has_same_start)) {
        (Some(same), _) => (Some(same), " (again)", true),
        (None, Some(similar)) => (Some(similar), " (a similar request)", true),
        (None, None) => (later().next(), " (its next message)", false),
    };
    steps.extend(next.map(|next| sending(next).with_suffix(suffix)));
    if is_response {
        let response = next.and_then(|next| {
            sends(next.time, to_us).find(|one| one.node == sender && connection(one) == connection(next))
        });
        steps.extend(request.into_iter().chain(response).map(sending));
    }
    (is_repeated, steps)
}
