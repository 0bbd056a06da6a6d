//! Boundary tests for the rules, with histories that are barely legal or barely illegal. `tests/servers/guarantees.rs`
//! tests buggy servers.

use squall_checker::history::{Event, EventKind};
use squall_checker::{Bounds, Completion, History, ProcessId, Value};

use super::Request::{Acquire, Dequeue, Enqueue, Get, Put, Release, Remove, Renew, Watch};
use super::*;

/// A sentinel timestamp that marks a final read.
const END: u64 = u64::MAX;

/// A timestamp, a request, and its response (`None` if indeterminate).
type Line = (u64, Request, Option<Answer>);

fn workload(guarantee: Guarantee) -> GuaranteeWorkload {
    GuaranteeWorkload { guarantee, capabilities: Capabilities::default() }
}

/// Checks a sequential history, and returns the kind of its first violation, or the verdict if there is none.
fn judged(guarantee: Guarantee, lines: &[Line]) -> String {
    judged_by(&*workload(guarantee).checks()[0], lines, false)
}

/// Like `judged`, for any check. If `overlaps` is true, the first two operations are concurrent.
fn judged_by(check: &dyn Check<VersionedStore>, lines: &[Line], overlaps: bool) -> String {
    let events = (0..).zip(lines).flat_map(|(process, (at_ms, request, answer))| {
        let occasion = if *at_ms == END {
            Occasion::Final { further_max: 1 }
        } else {
            Occasion::Scripted { at_ms: *at_ms }
        };
        let op = GuaranteeOp { key: "x".into(), request: *request, occasion };
        [EventKind::Invoke(op), EventKind::Complete(answer.clone().map_or(Completion::Info, Completion::Ok))]
            .map(|kind| Event { process: ProcessId(process), kind, place: process })
    });
    let mut events: Vec<_> = events.collect();
    if overlaps {
        events.swap(1, 2);
    }
    let history = History::from_events(events).unwrap();
    let outcome = check.check(&VersionedStore, &history, &Bounds::default());
    outcome.violations.first().map_or(outcome.verdict.to_string(), |violation| violation.kind.clone())
}

fn put(value: i64, version: i64) -> Line {
    (0, Put { value }, Some(Answer::Version(version)))
}

#[test]
fn a_get_settles_the_version_of_an_indeterminate_put() {
    let get = |version| (0, Get, Some(Answer::Entry { value: 2.into(), version }));
    let is_valid = |rest: &[Line]| {
        judged(Guarantee::Versions, &[&[put(1, 5), (0, Put { value: 2 }, None)], rest].concat()) == "valid"
    };
    assert!(is_valid(&[get(9), get(9), put(3, 10)]));
    assert!(!is_valid(&[get(5)]) && !is_valid(&[get(8), get(9)]) && !is_valid(&[get(9), put(3, 9)]));
    let remove = || (0, Remove, Some(Answer::Removed { existed: true }));
    assert!(is_valid(&[remove(), remove(), put(3, 1)]));
    assert!(!is_valid(&[remove(), remove(), remove()]));
}

#[test]
fn a_watch_may_lag_and_must_agree_with_the_puts() {
    let watch = |at_ms, after, events: &[(i64, i64)]| {
        let events = events.iter().map(|(revision, value)| (*revision, (*value).into())).collect();
        (at_ms, Watch { after }, Some(Answer::Events(events)))
    };
    let remove = |answer| (0, Remove, answer);
    let poll_removal = |after, revision| {
        let events = vec![(revision, Value::Nil)];
        (0, Request::PollWatch { after: 0 }, Some(Answer::Polled { after, events }))
    };
    let compacted = (END, Watch { after: 0 }, Some(Answer::Compacted(6)));
    for (rest, expected) in [
        (vec![watch(0, 0, &[(4, 1)]), watch(0, 4, &[])], "valid"),
        (vec![watch(0, 0, &[])], "vacuous"),
        (vec![watch(END, 0, &[(4, 1)]), watch(END, 4, &[])], "missed-event"),
        (vec![watch(0, 4, &[(6, 2)]), compacted, watch(END, 6, &[])], "valid"),
        (vec![watch(0, 0, &[(6, 2)])], "missed-event"),
        (vec![watch(0, 0, &[(6, 2), (4, 1)])], "event-out-of-order"),
        (vec![watch(0, 0, &[(4, 2)])], "forked"),
        (vec![watch(0, 6, &[(7, 2)])], "duplicated"),
        (vec![watch(0, 6, &[(7, 3)]), put(3, 7)], "phantom"),
        (vec![put(3, 5)], "revision-fell"),
        (vec![remove(Some(Answer::RemovedAt(7))), poll_removal(6, 7)], "valid"),
        (vec![remove(None), remove(None), poll_removal(6, 7), poll_removal(7, 8)], "valid"),
        (vec![remove(None), poll_removal(6, 7), poll_removal(7, 8)], "phantom"),
        (vec![poll_removal(6, 7), remove(None)], "phantom"),
        (vec![remove(None), poll_removal(4, 7)], "missed-event"),
        (vec![remove(Some(Answer::RemovedAt(7))), put(3, 8), watch(0, 6, &[(8, 3)])], "missed-event"),
    ] {
        assert_eq!(
            judged(Guarantee::Watch, &[&[put(1, 4), put(2, 6)], &rest[..]].concat()),
            expected,
            "{rest:?}"
        );
    }
}

#[test]
fn a_lease_counts_from_its_request_and_an_answer_until_the_next_request() {
    let acquire = |at_ms, holder| (at_ms, Acquire { holder }, Some(Answer::Granted { token: Some(holder) }));
    let renew = |answer| (1_000, Renew { holder: 2 }, answer);
    for (rest, next_ms, expected) in [
        (vec![acquire(1_000, 3)], 1_599, "lease-cut-short"),
        (vec![acquire(1_000, 3)], 1_600, "valid"),
        (vec![renew(Some(Answer::Denied))], 1_599, "lease-cut-short"),
        (vec![renew(Some(Answer::Denied))], 1_600, "valid"),
        (vec![renew(Some(Answer::Granted { token: None })), acquire(2_100, 3)], 2_200, "lease-cut-short"),
        (vec![renew(None), acquire(2_100, 3)], 2_200, "valid"),
        (vec![(5, Release { holder: 2 }, None), acquire(10, 3)], 20, "valid"),
        (vec![acquire(3_000, 1)], 3_100, "token-fell"),
    ] {
        let lines = [&[acquire(0, 2)], &rest[..], &[(next_ms, Acquire { holder: 9 }, None)]].concat();
        assert_eq!(judged(Guarantee::Lease, &lines), expected, "{rest:?}, {next_ms}");
    }
}

#[test]
fn a_dequeue_without_an_answer_excuses_one_message() {
    let take = |acknowledges, is_confirmed| {
        (0, Dequeue { acknowledges }, Some(Answer::Delivered { message: 1.into(), is_confirmed }))
    };
    let defer = |(_, _, answer): Line| (0, Request::Defer { delay_ms: 1 }, answer);
    let late_ack = |(_, _, answer): Line| (0, Request::AckDeferred, answer);
    let unknown = |acknowledges| (0, Dequeue { acknowledges }, None);
    for (rest, expected) in [
        (vec![take(true, true), unknown(true)], "valid"),
        (vec![take(true, true), unknown(false)], "lost"),
        (vec![take(false, false), unknown(true)], "lost"),
        (vec![take(true, false), take(true, true), unknown(true)], "valid"),
        (vec![take(true, true), take(false, false)], "redelivered"),
        (vec![defer(take(false, false)), defer(unknown(true))], "valid"),
        (vec![defer(take(false, false)), late_ack(unknown(true))], "lost"),
        (
            vec![defer(take(false, false)), take(true, true), late_ack(take(true, true)), unknown(true)],
            "valid",
        ),
        (vec![defer(take(false, false)), late_ack(take(true, true)), take(true, true)], "redelivered"),
    ] {
        let enqueues = [1, 2].map(|message| (0, Enqueue { message }, Some(Answer::Done)));
        let lines =
            [&enqueues, &rest[..], &[(END, Dequeue { acknowledges: true }, Some(Answer::Nothing))]].concat();
        assert_eq!(judged(Guarantee::Queue, &lines), expected, "{rest:?}");
    }
}

#[test]
fn the_final_reads_of_a_queue_that_is_never_empty_end() {
    let (queue, answer) =
        (workload(Guarantee::Queue), Answer::Delivered { message: 1.into(), is_confirmed: false });
    let first = queue.final_reads(&[queue.unrecorded_write(1)]).pop();
    assert_eq!(std::iter::successors(first, |read| queue.next_final_read(read, &answer)).take(9).count(), 3);
}

#[test]
fn tokens_order_overlapping_holders_and_only_the_last_may_renew() {
    for (tokens, overlaps, expected) in [
        ([Some(5), Some(5)], true, "double-grant"),
        ([Some(5), Some(6)], true, "not-held"),
        ([Some(6), Some(5)], true, "valid"),
        ([None, None], true, "valid"),
        ([None, None], false, "not-held"),
    ] {
        let lines = [
            (0, Acquire { holder: 1 }, Some(Answer::Granted { token: tokens[0] })),
            (3_000, Acquire { holder: 2 }, Some(Answer::Granted { token: tokens[1] })),
            (9_000, Renew { holder: 1 }, Some(Answer::Granted { token: None })),
        ];
        assert_eq!(judged_by(&leases::RULES, &lines, overlaps), expected, "{tokens:?}");
    }
}

#[test]
fn a_store_wide_revision_exceeds_all_that_were_seen_before() {
    let get = (0, Get, Some(Answer::Entry { value: 1.into(), version: 5 }));
    for seen in [put(1, 5), (0, Remove, Some(Answer::RemovedAt(5))), get] {
        for (revision, overlaps, expected) in
            [(6, false, "valid"), (5, true, "valid"), (5, false, "revision-fell")]
        {
            let lines = [seen.clone(), put(2, revision)];
            assert_eq!(judged_by(&StoreWideRevisions, &lines, overlaps), expected, "{lines:?}");
        }
    }
}
