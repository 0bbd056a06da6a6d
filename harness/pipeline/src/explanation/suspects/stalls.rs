//! Suspects a thread stall, either before a checkpoint and a crash, or between two racing operations.

use std::collections::BTreeSet;

use squall_checker::CheckKind;
use squall_engine::facts::{StallPlace, WaitReason};
use squall_engine::trial::Counterfactual;

use super::Suspect;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::spans::Span;
use crate::explanation::facts::{RecordedOperation, RecordedRun};
use crate::explanation::hypothesis::{Hypothesis, Kind};
use crate::explanation::statement::say;
use crate::explanation::step::Step;

/// The maximum gap between the end of a stall and a crash for the two to count as related, in microseconds.
const AFTER_STALL_US: u64 = 200_000;
/// The maximum number of fsyncs to mention.
const SYNCS_MAX: usize = 3;

pub(super) fn suspect(failure: &Failure<'_>) -> Option<Suspect> {
    let missing = if failure.violation.is_duplicate() { Vec::new() } else { failure.writes() };
    let crash =
        missing.into_iter().find_map(|write| crash_after_stall(failure.run, write, failure.reader()?));
    // Transactions are meant to overlap, so a stall that lets them do so explains nothing.
    if crash.is_some() || failure.violation.is_from(CheckKind::Transactions) {
        crash
    } else {
        race(failure.run, &failure.named)
    }
}

/// Suspects a stall. `harm_us` is the time by which it has had its effect.
fn suspected(stall: Span<'_>, harm_us: u64, hypothesis: Hypothesis) -> Suspect {
    let (server, at_ms) = (stall.event.server, stall.event.time_us / 1_000);
    Suspect {
        counterfactual: Counterfactual::Stall { server, at_ms, last_ms: harm_us / 1_000 },
        hypothesis,
        at_ms,
    }
}

/// Detects a server that lost a write after it fsynced a file while one of its threads was stalled, and then crashed.
fn crash_after_stall(
    run: &RecordedRun<'_>,
    write: &RecordedOperation,
    reader: &RecordedOperation,
) -> Option<Suspect> {
    let answer = reader.answer.as_ref()?;
    let (server, call) = (&answer.server, &write.call);
    let spans = |from_us, to_us| run.spans(from_us, to_us).filter(|span| span.server == server);
    let crashes = run.events_of(server, write.invoked_us, answer.at_us).filter(|event| event.what.is_crash());
    let (crash, stall) = crashes.take(2).find_map(|crash| {
        let is_recent_stall =
            |span: &Span<'_>| span.is_stall() && span.end_us() + AFTER_STALL_US >= crash.time_us;
        let stalls = spans(write.invoked_us, crash.time_us).filter(is_recent_stall);
        Some((crash, stalls.max_by_key(|stall| stall.wait.length_ns)?))
    })?;
    let mut files = BTreeSet::new();
    let syncs = spans(stall.event.time_us + 1, crash.time_us)
        .filter(|span| span.synced().is_some_and(|file| files.insert(file)));
    let syncs: Vec<_> = syncs.take(SYNCS_MAX).collect();
    let place = stall.wait.stack.first().map_or(String::new(), |function| format!(" in {function}"));
    let files = syncs.iter().filter_map(|sync| sync.synced()).collect::<Vec<_>>().join(" and ");
    let sentence = say!(
        "after {call} had begun, a thread of {server} stalled{place}; {server} then synced {files}, \
         crashed, and later answered without that write"
    );
    let waits = [&stall].into_iter().chain(&syncs).map(|span| Step::event(run, span.event));
    let sentence = sentence.citing(waits).citing([Step::crash(run, crash)]);
    let hypothesis = Hypothesis::new(Kind::CrashAfterStall, (server, crash.time_us), sentence);
    (!syncs.is_empty()).then(|| suspected(stall, crash.time_us, hypothesis))
}

/// Detects a race in which one operation reached a server while a thread was stalled in the middle of another.
fn race(run: &RecordedRun<'_>, named: &[&RecordedOperation]) -> Option<Suspect> {
    let pairs = named.iter().flat_map(|first| named.iter().map(move |second| (*first, *second)));
    let mut pairs = pairs
        .filter(|(first, second)| first.client != second.client && first.invoked_us <= second.invoked_us);
    pairs.find_map(|(first, second)| {
        let (one, other) = (first.answer.as_ref()?, second.answer.as_ref()?);
        let server = if one.server == other.server { &one.server } else { return None };
        let mut during = run.spans(first.invoked_us, one.at_us.min(other.at_us));
        let stall = during
            .find(|span| span.server == server && span.is_stall() && span.end_us() >= second.invoked_us)?;
        let place = match &stall.wait.reason {
            WaitReason::Stall { before: place @ StallPlace::Function { .. }, .. } => {
                format!(" before {place}")
            }
            _ => String::new(),
        };
        let sentence =
            say!("a thread of {server} stalled{place} while it had both {first} and {second} in progress");
        let sentence =
            sentence.citing([Step::event(run, stall.event), Step::begins(first), Step::begins(second)]);
        let suspect = suspected(
            stall,
            one.at_us.max(other.at_us),
            Hypothesis::new(Kind::Race, (server, other.at_us), sentence),
        );
        // New timing before the second operation would move it out of a long stall in the control group too.
        Some(Suspect { at_ms: suspect.at_ms.max(second.invoked_us / 1_000), ..suspect })
    })
}
