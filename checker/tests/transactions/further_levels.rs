//! Tests Elle's consistency levels beyond `IsolationLevel`: their names, histories that distinguish them, and
//! certificates.

use std::collections::BTreeSet;

use squall_checker::certificate::{Proof, Reduction};
use squall_checker::judge::{CertifiedVerdict, JudgeError, JudgeOptions, judge, judge_at_level};
use squall_checker::transactions::{
    ConsistencyLevel, Datatype, IsolationLevel, Transaction, TransactionHistory, verify,
};
use squall_checker::{Bounds, Completion, OpId, ProcessId, Value, Verdict};

use super::brute_force::PrintedCase;
use super::random_history::{history, random_transactions};
use super::script::script;
use super::verified::check_level_verified;
use crate::common::{Random, cases};

const WRITE_SKEW: &str = "0 0 9 r a, w b 1\n1 0 9 r b, w a 1";
const LOST_UPDATE: &str = "0 0 9 r x, w x 1\n1 0 9 r x, w x 2";
const READ_SKEW: &str = "0 0 9 w x 1, w y 1\n1 0 9 r x, r y 1";
const LONG_FORK: &str = "0 0 9 w x 1\n1 0 9 w y 1\n2 0 9 r x 1, r y\n3 0 9 r x, r y 1";
const OWN_WRITE_MISSED: &str = "0 0 1 w x 1\n0 2 3 r x";

fn level(name: &str) -> ConsistencyLevel {
    name.parse().unwrap()
}

#[test]
fn levels_have_the_names_that_elle_gives_them() {
    for level in ConsistencyLevel::all() {
        assert_eq!(level.name().parse(), Ok(level));
        assert_eq!(
            serde_json::from_str::<ConsistencyLevel>(&serde_json::to_string(&level).unwrap()).unwrap(),
            level
        );
        assert!(
            include_str!("../../../docs/models.md").contains(&format!("`{level}`")),
            "{level} is documented"
        );
    }
    for classic in IsolationLevel::ALL {
        assert_eq!(
            serde_json::to_string(&classic).unwrap(),
            serde_json::to_string(&ConsistencyLevel::from(classic)).unwrap()
        );
    }
    assert_eq!(level(":PL-2+"), level("consistent-view"));
    assert_eq!("strong-serializable".parse(), Ok(IsolationLevel::StrictSerializable));
    assert!("strong-snapshot-isolation".parse::<IsolationLevel>().is_err(), "never a weaker level instead");
}

#[test]
fn textbook_histories_tell_the_levels_apart() {
    let histories = [
        ("write skew", WRITE_SKEW),
        ("lost update", LOST_UPDATE),
        ("read skew", READ_SKEW),
        ("long fork", LONG_FORK),
        ("a process misses its write", OWN_WRITE_MISSED),
        ("a stale read", "0 0 1 w x 1\n1 2 3 r x"),
        ("a process reads its later write", "0 0 1 r x 1\n0 2 3 w x 1"),
        ("a read of a later write", "0 0 1 r x 1\n1 2 3 w x 1"),
        ("an aborted read", "0 0 9 ! w x 1\n1 0 9 r x 1"),
    ];
    let further = || {
        ConsistencyLevel::all().filter(|level| {
            *level == self::level("snapshot-isolation") || ConsistencyLevel::from(level.base()) != *level
        })
    };
    let describe = |(name, lines): (&str, &str)| {
        let history = script(Datatype::Register, lines);
        let with = |verdict: Verdict| {
            let levels =
                further().filter(|level| check_level_verified(&history, *level).outcome.verdict == verdict);
            levels.map(|level| format!(" {level}")).collect::<String>()
        };
        format!("{name}\n  invalid:{}\n  unknown:{}", with(Verdict::Invalid), with(Verdict::Unknown))
    };
    insta::assert_snapshot!(histories.map(describe).join("\n"));
}

/// Returns true if some commit order for `base` also respects session order and, if required, real-time order.
fn has_timely_order(
    history: &TransactionHistory,
    base: IsolationLevel,
    real_time: bool,
    order: &[OpId],
) -> bool {
    let must_precede = |(id, one): &(OpId, Transaction), (later, other): &(OpId, Transaction)| {
        let is_earlier =
            (one.process == other.process && id < later) || (real_time && one.returned < Some(other.invoked));
        one.completion == Completion::Ok(()) && is_earlier
    };
    let left: Vec<_> = history.iter().filter(|(id, _)| !order.contains(id)).collect();
    let mut ready = left.iter().filter(|next| !left.iter().any(|other| must_precede(other, next)));
    verify::commit_order(history, base, order, &Bounds::default()).is_ok()
        || ready.any(|(next, _)| has_timely_order(history, base, real_time, &[order, &[*next]].concat()))
}

#[test]
fn strong_levels_without_snapshots_agree_with_brute_force() {
    let names = [
        "strong-session-read-uncommitted",
        "strong-session-read-committed",
        "strong-read-uncommitted",
        "strong-read-committed",
    ];
    let mut kinds = BTreeSet::new();
    for number in cases(3_000) {
        let random = &mut Random(number);
        let datatype = if random.one_in(3) { Datatype::Register } else { Datatype::ListAppend };
        let mut all = random_transactions(random, datatype, 4, false);
        // The store ran the transactions in order. Swap the timestamps of two of them.
        let (one, other) = (random.pick(all.len()), random.pick(all.len()));
        if all[one].completion == all[other].completion {
            let steps = all[one].micro_operations.clone();
            all[one].micro_operations = std::mem::replace(&mut all[other].micro_operations, steps);
        }
        let (history, at) = (history(datatype, &all), random.pick(4));
        let _case = PrintedCase(number, &history);
        let outcome = check_level_verified(&history, level(names[at])).outcome;
        let holds = has_timely_order(&history, level(names[at]).base(), at >= 2, &[]);
        assert_eq!(outcome.verdict < Verdict::Unknown, holds, "{}: {outcome:#?}", names[at]);
        assert_ne!(outcome.verdict, Verdict::Unknown);
        kinds.extend(outcome.violations.into_iter().map(|violation| violation.kind));
    }
    assert!(
        ["G0-process", "G0-realtime", "G1c-process", "G1c-realtime"].iter().all(|kind| kinds.contains(*kind)),
        "{kinds:?}"
    );
}

#[test]
fn no_level_holds_without_those_that_it_implies() {
    for number in cases(3_000).step_by(20) {
        let random = &mut Random(number);
        let datatype = if random.one_in(2) { Datatype::Register } else { Datatype::ListAppend };
        let mut all = random_transactions(random, datatype, 5, number % 3 == 0);
        // Half of the registers begin with a value that transactions also write.
        let initial =
            if datatype == Datatype::Register && random.one_in(2) { Value::Int(1) } else { Value::Nil };
        let mut builder = TransactionHistory::builder(datatype).with_initial(initial.clone().into());
        for step in all.iter_mut().flat_map(|transaction| &mut transaction.micro_operations) {
            if let squall_checker::transactions::MicroOperation::Read {
                value: Some(value @ Value::Nil),
                ..
            } = step
            {
                *value = initial.clone();
            }
        }
        all.iter().for_each(|transaction| builder.push(transaction).unwrap());
        let history = builder.build().unwrap();
        let _case = PrintedCase(number, &history);
        let verdicts: Vec<_> = ConsistencyLevel::all()
            .map(|level| (level, check_level_verified(&history, level).outcome.verdict))
            .collect();
        for (held, _) in verdicts.iter().filter(|(_, verdict)| *verdict == Verdict::Valid) {
            let broken =
                verdicts.iter().find(|(level, verdict)| held.implies(*level) && *verdict == Verdict::Invalid);
            assert_eq!(broken, None, "{held} holds");
        }
    }
}

#[test]
fn an_element_with_several_appends_proves_no_rewritten_list() {
    // The first append of 2 may have been read and then rolled back.
    let undone = "0 0 - a x 2\n1 1 2 r x 2\n1 3 4 a x 5, r x 5\n1 5 6 a x 2";
    let committed = "0 0 1 a x 2, r x 2\n1 6 7 a x 5, r x 5\n0 8 9 a x 2";
    for (lines, wrong) in [(undone, Verdict::Invalid), (committed, Verdict::Valid)] {
        let history = script(Datatype::ListAppend, lines);
        assert_ne!(
            check_level_verified(&history, level("read-uncommitted")).outcome.verdict,
            wrong,
            "{lines}"
        );
    }
}

/// Returns true if the verifier accepts a proof for a register history.
fn proves(lines: &str, name: &str, proof: Proof) -> bool {
    let history = script(Datatype::Register, lines);
    let mut outcome = check_level_verified(&history, level("read-uncommitted")).outcome;
    outcome.verdict = if matches!(proof, Proof::Order(_)) { Verdict::Valid } else { Verdict::Invalid };
    outcome.partitions[0].verdict = outcome.verdict;
    outcome.partitions[0].certificate.as_mut().unwrap().proof = proof;
    verify::outcome_of_level(&history, level(name), &outcome, &Bounds::default()).is_ok()
}

#[test]
fn the_verifier_refuses_orders_that_prove_less() {
    let order = |ids: &[u32]| Proof::Order(ids.iter().copied().map(OpId).collect());
    assert!(proves(WRITE_SKEW, "snapshot-isolation", order(&[0, 1, 0])));
    for wrong in [&[0, 1][..], &[0, 0, 1], &[0, 0], &[0, 1, 0, 0], &[0, 1, 0, 2]] {
        assert!(!proves(WRITE_SKEW, "snapshot-isolation", order(wrong)), "{wrong:?}");
    }
    assert!(!proves(WRITE_SKEW, "repeatable-read", order(&[0, 1, 0])));
    assert!(!proves(WRITE_SKEW, "update-serializable", order(&[0, 1, 0])));
    assert!(!proves(LOST_UPDATE, "snapshot-isolation", order(&[0, 1, 0])));
    assert!(!proves("0 0 9 w x 1\n1 0 9 r x 1", "snapshot-isolation", order(&[0, 1, 0])), "a dirty read");
    for ids in [&[1, 0][..], &[0, 1, 0]] {
        assert!(proves(OWN_WRITE_MISSED, "snapshot-isolation", order(ids)));
        for name in ["strong-session-snapshot-isolation", "causal", "read-your-writes"] {
            assert!(!proves(OWN_WRITE_MISSED, name, order(ids)), "{name} {ids:?}");
        }
    }
}

#[test]
fn the_verifier_refuses_anomalies_that_a_level_allows() {
    let both = || Proof::Reductions(vec![Reduction::Transactions { kept: vec![OpId(0), OpId(1)] }]);
    assert!(proves(LOST_UPDATE, "snapshot-isolation", both()) && proves(WRITE_SKEW, "serializable", both()));
    assert!(!proves(WRITE_SKEW, "strong-snapshot-isolation", both()));
    assert!(!proves(LOST_UPDATE, "prefix", both()));
    let renamed = |lines: &str, at: &str, kind: &str| {
        let outcome = check_level_verified(&script(Datatype::Register, lines), level(at)).outcome;
        let mut anomaly: squall_checker::certificate::ProvenAnomaly = (&outcome.violations[0]).into();
        anomaly.kind = kind.to_owned();
        Proof::Anomaly(anomaly)
    };
    assert!(proves(READ_SKEW, "consistent-view", renamed(READ_SKEW, "consistent-view", "G-single")));
    assert!(!proves(READ_SKEW, "cursor-stability", renamed(READ_SKEW, "consistent-view", "lost-update")));
    // Only snapshot levels require a write to directly follow the version that its transaction read.
    let blind = "0 0 1 w x 1\n0 2 3 r x, w x 2";
    let forged = renamed(blind, "strong-session-snapshot-isolation", "G0-process");
    assert!(proves(blind, "strong-session-snapshot-isolation", forged.clone()));
    assert!(!proves(blind, "strong-session-read-committed", forged));
}

#[test]
fn a_certificate_keeps_a_further_level() {
    let (text, options) = (b"w(1,5,0,1)\nr(1,0,0,2)\n", JudgeOptions::default());
    let (strong, bounds) =
        (ConsistencyLevel::STRONG_SNAPSHOT_ISOLATION, Bounds { certificates: true, ..Bounds::default() });
    let (recorded, judged) = judge_at_level("h.txt", text, &options, strong, &bounds).unwrap();
    assert_eq!(
        judged.outcome.reason.as_deref(),
        Some("serializable holds; strong-session-snapshot-isolation does not")
    );
    let certified = CertifiedVerdict::new(&recorded, &options, &judged);
    let verifies = |level: ConsistencyLevel| {
        let text = serde_json::to_string(&certified.clone().at_level(level)).unwrap();
        serde_json::from_str::<CertifiedVerdict>(&text)
            .unwrap()
            .verify(&recorded, judged.model, &bounds)
            .unwrap()
            .is_ok()
    };
    assert!(verifies(strong) && !verifies(level("snapshot-isolation")));
    let queue = br#"{"process":0,"type":"invoke","f":"enqueue","value":1}"#;
    assert!(matches!(
        judge_at_level("h.jsonl", queue, &options, strong, &bounds),
        Err(JudgeError::Level { .. })
    ));
}

#[test]
fn nothing_is_said_about_real_time_without_times() {
    let options = JudgeOptions { level: IsolationLevel::Serializable, ..JudgeOptions::default() };
    for text in ["r(1,5,0,1)\nw(2,1,1,2)\nw(1,5,1,3)\n", "w(1,5,0,1)\nr(1,5,0,2)\n"] {
        let (_, judged) = judge("h.txt", text.as_bytes(), &options, &Bounds::default()).unwrap();
        assert_eq!(judged.outcome.reason.as_deref(), Some("strong-session-serializable holds"));
    }
}

#[test]
fn every_verdict_has_a_proof_at_every_level_if_values_repeat() {
    let mut invalid = 0;
    for number in cases(600) {
        let random = &mut Random(number);
        let datatype = if random.one_in(4) { Datatype::ListAppend } else { Datatype::Register };
        let mut all = random_transactions(random, datatype, 5, true);
        // Few processes and values, so that sessions are long and most reads have several possible writers.
        for (transaction, stamp) in all.iter_mut().zip((0..).step_by(2)) {
            (transaction.process, transaction.invoked) = (ProcessId(random.below(2)), stamp);
            transaction.returned = transaction.returned.map(|_| stamp + 1);
        }
        let history = history(datatype, &all);
        let _case = PrintedCase(number, &history);
        for level in ConsistencyLevel::all() {
            invalid += usize::from(check_level_verified(&history, level).outcome.verdict == Verdict::Invalid);
        }
    }
    assert!(invalid > 100, "{invalid}");
}

#[test]
fn a_read_of_an_own_write_is_proven_although_the_value_repeats() {
    let reads = script(Datatype::Register, "0 0 1 w a 5, r a 5, w a 5\n0 2 3 r a");
    assert_eq!(check_level_verified(&reads, level("monotonic-reads")).outcome.verdict, Verdict::Invalid);
    let writes = script(Datatype::Register, "0 0 1 w a 5\n0 2 3 w a 6, r a 6\n1 4 5 w a 6\n0 6 7 r a 5");
    assert_eq!(check_level_verified(&writes, level("read-your-writes")).outcome.verdict, Verdict::Invalid);
}

#[test]
fn a_missing_earlier_append_is_proven_although_its_element_repeats() {
    let history = script(Datatype::ListAppend, "1 0 1 a x 1, a x 2\n0 2 3 r x 2, a x 1");
    assert_eq!(check_level_verified(&history, level("read-uncommitted")).outcome.verdict, Verdict::Invalid);
}
