//! Rules that attribute a failure to a thread stall, either before a checkpoint and crash or between two racing
//! operations.

use std::collections::BTreeSet;

use squall_checker::CheckKind;
use squall_engine::facts::{StallPlace, WaitReason};
use squall_engine::trial::Counterfactual;

use super::events::{Span, events, name, spans};
use super::{Failure, SHOWN_MAX, Suspect};
use crate::explanation::cause::Cause;
use crate::explanation::cause_names::{AFTER_STALL, RACE};
use crate::explanation::record::{RecordedOperation, RecordedRun};

/// The maximum gap between the end of a stall and a crash for the two to count as related, in microseconds.
const AFTER_STALL_US: u64 = 200_000;

/// Returns the suspected stall.
pub(super) fn suspect(failure: &Failure<'_>) -> Option<Suspect> {
    let Failure { run, writes, reader, named, .. } = failure;
    // Transactions are meant to overlap, so a stall that lets them do so explains nothing.
    let may_race = !failure.violation.is_from(CheckKind::Transactions);
    let mut missing = writes.iter().filter(|_| !failure.is_duplicate());
    missing
        .find_map(|write| crash_after_stall(run, write, (*reader)?))
        .or_else(|| race(run, named).filter(|_| may_race))
}

/// Suspects a stall. `harm_us` is the time by which it has had its effect.
fn suspected(run: &RecordedRun<'_>, stall: Span<'_>, harm_us: u64, cause: Cause) -> Option<Suspect> {
    let server = run.outcome.nodes.iter().position(|node| node == stall.server)?;
    let at_ms = stall.start_us / 1_000;
    Some(Suspect {
        counterfactual: Counterfactual::Stall { server, at_ms, last_ms: harm_us / 1_000 },
        cause,
        at_ms,
    })
}

/// Detects a server that lost a write after it fsynced a file while one of its threads was stalled, and then crashed.
fn crash_after_stall(
    run: &RecordedRun<'_>,
    write: &RecordedOperation,
    reader: &RecordedOperation,
) -> Option<Suspect> {
    let answer = reader.answer.as_ref()?;
    let (server, call) = (&answer.server, &write.call);
    let crashes = events(run, (write.invoked_us, answer.at_us))
        .filter(|event| event.what.is_crash() && name(run, event) == server);
    let (crash, stall) = crashes.take(2).find_map(|crash| {
        let is_recent_stall =
            |span: &Span<'_>| span.is_stall() && span.end_us() + AFTER_STALL_US >= crash.time_us;
        let stalls =
            spans(run, server, (write.invoked_us, crash.time_us)).into_iter().filter(is_recent_stall);
        Some((crash, stalls.max_by_key(|stall| stall.wait.length_ns)?))
    })?;
    let mut files = BTreeSet::new();
    let mut syncs = spans(run, server, (stall.start_us + 1, crash.time_us));
    syncs.retain(|span| span.synced().is_some_and(|file| files.insert(file)));
    let place = stall.wait.stack.first().map_or(String::new(), |function| format!(" in {function}"));
    let files = syncs.iter().filter_map(|sync| sync.synced()).collect::<Vec<_>>().join(" and ");
    let text = format!(
        "after {call} had begun, a thread of {server} stalled{place}; {server} then synced {files}, \
         crashed, and later answered without that write"
    );
    let cause = Cause { name: AFTER_STALL.into(), ..Cause::new(server.clone(), text, crash.time_us) };
    let shown = [stall].into_iter().chain(syncs.iter().copied().take(SHOWN_MAX));
    let cause = shown.fold(cause, |cause, span| span.shown_in(run, cause));
    suspected(run, stall, crash.time_us, cause).filter(|_| !syncs.is_empty())
}

/// Detects a race in which one operation reached a server while a thread was stalled in the middle of another.
fn race(run: &RecordedRun<'_>, named: &[&RecordedOperation]) -> Option<Suspect> {
    let pairs = named.iter().flat_map(|first| named.iter().map(move |second| (*first, *second)));
    pairs
        .filter(|(first, second)| first.client != second.client && first.invoked_us <= second.invoked_us)
        .find_map(|(first, second)| {
            let (one, other) = (first.answer.as_ref()?, second.answer.as_ref()?);
            let during = spans(run, &one.server, (first.invoked_us, one.at_us.min(other.at_us)));
            let stall = during.into_iter().find(|span| {
                span.is_stall() && span.end_us() >= second.invoked_us && one.server == other.server
            })?;
            let place = match &stall.wait.reason {
                WaitReason::Stall { before: place @ StallPlace::Function { .. }, .. } => format!(" before {place}"),
                _ => String::new(),
            };
            let text = format!(
                "a thread of {} stalled{place} while it had both {} of client {} and {} of client {} in progress",
                one.server, first.call, first.client, second.call, second.client
            );
            let cause = Cause { name: RACE.into(), ..Cause::new(one.server.clone(), text, other.at_us) };
            let suspect = suspected(run, stall, one.at_us.max(other.at_us), stall.shown_in(run, cause))?;
            // New timing before the second operation would move it out of a long stall in the control group too.
            Some(Suspect { at_ms: suspect.at_ms.max(second.invoked_us / 1_000), ..suspect })
        })
}
