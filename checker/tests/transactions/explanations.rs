//! Snapshot tests for each anomaly's explanation and violated levels, plus minimal histories whose verdict depends on a
//! single detail.

use std::fmt::Write;

use squall_checker::transactions::{Datatype, IsolationLevel, verify};
use squall_checker::{Bounds, EdgeKind, OpId, Verdict};

use super::script::script;
use super::verified::check_verified;

/// Returns the explanation of a history's single violation and a summary of its isolation levels.
fn explanation(datatype: Datatype, kind: &str, lines: &str) -> String {
    let history = script(datatype, lines);
    let checked = check_verified(&history, IsolationLevel::StrictSerializable);
    assert_eq!(checked.outcome.verdict, Verdict::Invalid, "{checked:#?}");
    let kinds: Vec<&str> = checked.outcome.violations.iter().map(|one| one.kind.as_str()).collect();
    assert_eq!(kinds, [kind], "{checked:#?}");
    let violation = &checked.outcome.violations[0];
    verify::violation(&history, IsolationLevel::StrictSerializable, violation, &Bounds::default()).unwrap();
    let mut text = format!("{}: {}\n", violation.kind, violation.message);
    for (number, step) in (1..).zip(&violation.steps) {
        writeln!(text, "{number}. {step}").unwrap();
    }
    text + &checked.levels.to_string()
}

macro_rules! anomalies {
    ($datatype:expr, $($name:ident: $kind:literal = $lines:literal;)*) => {
        $(
            #[test]
            fn $name() {
                insta::assert_snapshot!(explanation($datatype, $kind, $lines));
            }
        )*
    };
}

mod lists {
    use super::*;

    anomalies! {
        Datatype::ListAppend,
        duplicate_elements: "duplicate-elements" = "0 0 9 a x 1\n1 0 9 r x 1 1";
        phantom_element: "phantom-element" = "0 0 9 a x 1\n1 0 9 r x 1 7";
        aborted_read: "G1a" = "0 0 9 ! a x 1\n1 0 9 r x 1";
        intermediate_read: "G1b" = "0 0 9 a x 1, a x 2\n1 0 9 r x 1\n2 0 9 r x 1 2";
        dirty_update: "dirty-update" = "0 0 9 ! a x 1\n1 0 9 a x 2\n2 0 9 r x 1 2";
        incompatible_order: "incompatible-order" = "0 0 9 a x 1\n1 0 9 a x 2\n2 0 9 r x 1 2\n3 0 9 r x 2 1";
        own_appends_out_of_order: "incompatible-order" = "0 0 9 a x 1, a x 2\n1 0 9 r x 2 1";
        internal: "internal" = "0 0 9 a x 1, r x";
        own_future: "future-read" = "0 0 9 r x 1, a x 1";
        two_reads_differ: "internal" = "0 0 9 r x, r x 1\n1 0 9 a x 1";
        lost_update: "lost-update" = "0 0 9 r x, a x 1\n1 0 9 r x, a x 2\n2 0 9 r x 1 2";
        lost_update_unseen: "lost-update" = "0 0 9 r x 3, a x 1\n1 0 9 r x 3, a x 2\n2 0 9 a x 3";
        lost_append: "lost-append" = "0 0 9 a x 17\n1 10 20 r x";
        lost_append_of_one_process: "lost-append" = "0 0 9 a x 17\n0 9 20 r x";
        write_cycle: "G0" = "0 0 9 a x 1, a y 2\n1 0 9 a x 3, a y 4\n2 0 9 r x 1 3\n3 0 9 r y 4 2";
        circular_information: "G1c" = "0 0 9 a x 1, r y 2\n1 0 9 a y 2, r x 1";
        read_skew: "G-single" = "0 0 9 a x 1, a y 2\n1 0 9 r x 1, r y\n2 0 9 r y 2";
        long_fork: "G-nonadjacent" = "0 0 9 a x 1\n1 0 9 a y 2\n2 0 9 r x 1, r y\n3 0 9 r x, r y 2";
        write_skew: "G2-item" = "0 0 9 r x, a y 1\n1 0 9 r y, a x 2\n2 0 9 r x 2, r y 1";
        write_cycle_of_a_process: "G0-process" = "0 0 9 a x 1\n0 9 18 a x 2\n1 0 18 r x 2 1";
        write_cycle_in_time: "G0-realtime" = "0 0 9 a x 1\n1 10 18 a x 2\n2 0 18 r x 2 1";
        future_read_of_a_process: "G1c-process" = "0 0 9 r x 1\n0 9 18 a x 1";
        future_read: "G1c-realtime" = "0 0 9 r x 1\n1 10 18 a x 1";
        stale_read_of_a_process: "G-single-process" = "0 0 9 a x 1\n0 9 18 r x\n1 0 18 r x 1";
        stale_read: "G-single-realtime" = "0 0 9 a k5 17\n1 0 9 r k5 17\n2 20 29 r k5";
        two_stale_reads: "G-nonadjacent-realtime" =
            "0 0 9 a x 1\n1 10 18 r y\n2 0 18 a y 2\n3 0 18 r x, r y 2";
        two_stale_reads_of_a_process: "G-nonadjacent-process" =
            "0 0 9 a x 1\n0 9 18 r y\n1 0 18 a y 2\n2 0 18 r x, r y 2";
        write_skew_of_a_process: "G2-item-process" =
            "0 0 9 r x, a y 1\n1 0 9 a x 2\n1 9 18 r y\n2 0 18 r x 2, r y 1";
        write_skew_in_time: "G2-item-realtime" =
            "0 0 18 r x, a y 1\n1 0 9 a x 2\n2 10 18 r y\n3 0 18 r x 2, r y 1";
        an_indeterminate_transaction_that_was_seen: "G-single-realtime" =
            "0 0 - a x 1, a y 2\n1 0 9 r x 1\n2 10 18 r y";
    }
}

mod registers {
    use super::*;

    anomalies! {
        Datatype::Register,
        phantom_value: "phantom-element" = "0 0 9 w x 1\n1 0 9 r x 7";
        aborted_read: "G1a" = "0 0 9 ! w x 1\n1 0 9 r x 1";
        intermediate_read: "G1b" = "0 0 9 w x 1, w x 2\n1 0 9 r x 1";
        internal: "internal" = "0 0 9 w x 1, r x 2\n1 0 9 w x 2";
        lost_update: "lost-update" = "0 0 9 r x, w x 1\n1 0 9 r x, w x 2";
        circular_information: "G1c" = "0 0 9 w x 1, r y 2\n1 0 9 w y 2, r x 1";
        read_skew: "G-single" = "0 0 9 w x 1, w y 2\n1 0 9 r x 1, r y";
        write_skew: "G2-item" = "0 0 9 r x, w y 1\n1 0 9 r y, w x 2";
        stale_read: "G-single-realtime" = "0 0 9 w x 1\n1 10 19 w x 2\n2 20 29 r x 1";
        stale_nil: "G-single-realtime" = "0 0 9 w x 1\n1 10 19 r x";
        a_chain: "G-single" = "0 0 9 r x, w x 1\n1 0 9 r x 1, w x 2\n2 0 9 w x 3, w y 4\n3 0 9 r y 4, r x 2";
        a_chain_in_time: "G-single-realtime" =
            "0 0 9 w x 1\n1 0 9 r x 1, w x 2\n2 10 19 w x 3\n3 20 29 r x 2";
        an_indeterminate_write_that_its_reader_overwrote: "G-single-realtime" =
            "0 0 1 w y 5\n1 8 - w x 6, w y 7\n2 11 12 r x 6, w x 10, r x 10\n2 15 16 r y 5";
        writes_behind_a_chain: "G0-realtime" = "0 0 9 r x, w x 1\n1 0 9 w x 3\n2 10 19 r x 1, w x 2";
        of_the_key_that_both_wrote: "G0-realtime" =
            "0 0 3 r x, w y 2, w x 3\n1 0 12 r y 2, w x 8, w y 9\n2 14 19 r y 2, r x 3, w x 16";
        an_effect_shown_by_what_it_alone_wrote: "G-single-process" =
            "0 0 - w z 1, w x 3\n1 1 5 r x 3\n1 5 9 r z\n2 8 9 w z 1\n1 9 15 r z 1";
        versions_in_time: "G1c-realtime" = "0 0 9 w x 1\n1 10 19 r x 2\n2 20 29 w x 2";
    }
}

/// A list may hold an aborted element twice. That is a second anomaly, which violates more levels.
#[test]
fn an_aborted_element_is_also_reported_as_duplicated() {
    let history = script(Datatype::ListAppend, "0 0 9 ! a x 1\n1 0 9 r x 1\n2 0 9 r x 1 1");
    let checked = check_verified(&history, IsolationLevel::StrictSerializable);
    let kinds: Vec<&str> = checked.outcome.violations.iter().map(|one| one.kind.as_str()).collect();
    assert_eq!(kinds, ["G1a", "duplicate-elements"]);
    assert_eq!(checked.levels.weakest_violated(), [IsolationLevel::ReadUncommitted]);
}

/// Only read-atomic reports a fractured read: weaker levels allow it, and stronger levels report the cycle.
#[test]
fn a_fractured_read() {
    let history = script(Datatype::ListAppend, "0 0 9 a x 1, a y 2\n1 0 9 r x 1, r y\n2 0 9 r y 2");
    let checked = check_verified(&history, IsolationLevel::ReadAtomic);
    assert_eq!(checked.outcome.violations.len(), 1);
    insta::assert_snapshot!(checked.outcome.violations[0].message);
    assert_eq!(checked.levels.weakest_violated(), [IsolationLevel::ReadAtomic]);
    assert_eq!(check_verified(&history, IsolationLevel::ReadCommitted).outcome.verdict, Verdict::Valid);
}

#[test]
fn weaker_levels_allow_more() {
    let write_skew = script(Datatype::ListAppend, "0 0 9 r x, a y 1\n1 0 9 r y, a x 2\n2 0 9 r x 2, r y 1");
    for level in IsolationLevel::ALL {
        let checked = check_verified(&write_skew, level);
        let is_forbidden = level.implies(IsolationLevel::RepeatableRead);
        let verdict = if is_forbidden { Verdict::Invalid } else { Verdict::Valid };
        assert_eq!(checked.outcome.verdict, verdict, "{level}");
        let reason = if level.has_commit_order() {
            format!("{level} holds")
        } else {
            "snapshot-isolation holds; repeatable-read does not".to_owned()
        };
        assert_eq!(checked.outcome.reason, Some(reason));
    }
    let stale = script(Datatype::ListAppend, "0 0 9 a x 1\n1 0 9 r x 1\n2 20 29 r x");
    let checked = check_verified(&stale, IsolationLevel::Serializable);
    assert_eq!(checked.outcome.verdict, Verdict::Valid);
    let (level, order) = checked.order.unwrap();
    assert_eq!((level, order), (IsolationLevel::StrongSessionSerializable, vec![OpId(2), OpId(0), OpId(1)]));
}

#[test]
fn one_detail_decides_the_verdict() {
    let verdict = |lines| {
        check_verified(&script(Datatype::ListAppend, lines), IsolationLevel::StrictSerializable)
            .outcome
            .verdict
    };
    // An append that no read observed may come after a read that had not finished when the append began.
    assert_eq!(
        verdict("0 0 9 a x 1\n1 9 20 r x"),
        Verdict::Valid,
        "transactions that touch in time are concurrent"
    );
    assert_eq!(verdict("0 0 9 a x 1\n1 10 20 r x"), Verdict::Invalid);
    assert_eq!(
        verdict("0 0 - a x 1\n1 10 20 r x"),
        Verdict::Valid,
        "an indeterminate transaction need not take effect"
    );
    assert_eq!(verdict("0 0 - a x 1, a y 1\n1 10 20 r x\n2 30 40 r x 1\n3 50 60 r y"), Verdict::Invalid);
    // A retry appends the element of an aborted transaction again.
    assert_eq!(verdict("0 0 9 ! a x 1\n0 10 19 a x 1\n1 20 29 r x 1"), Verdict::Valid);
    // Elements that were appended twice give no version order, but the verifier may still accept a serial order.
    assert_eq!(verdict("0 0 9 a x 1\n1 10 19 a x 1\n2 20 29 r x 1 1"), Verdict::Valid);
    assert_eq!(verdict("0 0 9 a x 1\n1 0 9 a x 1\n2 0 9 r x 1"), Verdict::Unknown);
    assert_eq!(verdict("0 0 9 a x 1\n1 0 9 a x 1\n2 0 9 r x 1 1 1"), Verdict::Invalid);
    // The reads of a transaction that did not commit prove nothing.
    assert_eq!(verdict("0 0 9 ! a x 1, r x 7"), Verdict::Vacuous);
    assert_eq!(verdict(""), Verdict::Vacuous);
}

#[test]
fn a_false_edge_is_refuted() {
    let lines = "0 0 9 a x 1, a y 2\n1 0 9 r x 1, r y\n2 20 29 r y 2\n1 30 39 a x 3\n3 0 9 r x 1 3";
    let history = script(Datatype::ListAppend, lines);
    let honest = check_verified(&history, IsolationLevel::StrictSerializable).outcome.violations.remove(0);
    assert_eq!(
        verify::violation(&history, IsolationLevel::StrictSerializable, &honest, &Bounds::default()),
        Ok(())
    );
    let ids = || (0..5).map(OpId);
    let kinds = [
        EdgeKind::WriteWrite,
        EdgeKind::WriteRead,
        EdgeKind::ReadWrite,
        EdgeKind::Process,
        EdgeKind::RealTime,
    ];
    // The snapshot lists the edges that the history proves. The verifier must reject all others.
    let mut accepted = Vec::new();
    for (from, to) in ids().flat_map(|from| ids().map(move |to| (from, to))) {
        for kind in kinds {
            let mut violation = honest.clone();
            violation.operations = ids().collect();
            // Every cycle proves at least this anomaly.
            violation.kind = "G2-item-realtime".to_owned();
            let mut edge = violation.edges[0].clone();
            (edge.from, edge.to, edge.kind, edge.evidence) = (from, to, kind, ids().collect());
            // A second edge closes the cycle. The verifier reports the first wrong edge, so the second does not matter.
            let mut back = edge.clone();
            (back.from, back.to) = (to, from);
            violation.edges = vec![edge, back];
            let invalid = verify::violation(
                &history,
                IsolationLevel::StrictSerializable,
                &violation,
                &Bounds::default(),
            )
            .err()
            .map(|invalid| invalid.to_string());
            if from != to && invalid.is_none_or(|reason| reason.contains(&format!("follow: {to}"))) {
                accepted.push(format!("{} {kind:?} {}", from.0, to.0));
            }
        }
    }
    insta::assert_snapshot!(accepted.join("\n"));
}
