//! Forged transaction proofs. The verifier must reject every wrong serial order, and every claimed violation of a level
//! that the history satisfies. It is the only safeguard against bugs in dependency inference.

use std::collections::BTreeMap;

use squall_checker::transactions::{Datatype, IsolationLevel, Transaction, TransactionHistory, verify};
use squall_checker::{Bounds, Completion, Edge, EdgeKind, OpId, Violation};

use super::brute_force::{PrintedCase, apply, has_serial_order, has_snapshot_order};
use super::commit_orders::has_commit_order;
use super::random_history::{history, random_transactions};
use super::script::script;
use super::verified::check_verified;
use crate::common::{Random, cases};

const READ_ANOMALIES: [&str; 9] = [
    "duplicate-elements",
    "phantom-element",
    "G1a",
    "G1b",
    "dirty-update",
    "incompatible-order",
    "internal",
    "future-read",
    "rewritten-list",
];
/// Anomalies in which a read misses a write, including cycles of such reads.
const MISSED_WRITES: [&str; 8] = [
    "non-monotonic-read",
    "non-monotonic-write",
    "missed-own-write",
    "write-before-read",
    "non-monotonic-view",
    "fractured-read",
    "fractured-session",
    "missed-cause",
];
const CYCLE_ANOMALIES: [&str; 18] = [
    "G0",
    "G0-process",
    "G0-realtime",
    "G1c",
    "G1c-process",
    "G1c-realtime",
    "G-single",
    "G-single-process",
    "G-single-realtime",
    "G-nonadjacent",
    "G-nonadjacent-process",
    "G-nonadjacent-realtime",
    "G2-item",
    "G2-item-process",
    "G2-item-realtime",
    "lost-update",
    "lost-append-process",
    "lost-append-realtime",
];
const EDGE_KINDS: [EdgeKind; 6] = [
    EdgeKind::WriteWrite,
    EdgeKind::WriteRead,
    EdgeKind::ReadWrite,
    EdgeKind::Process,
    EdgeKind::RealTime,
    EdgeKind::MustPrecede,
];

/// Returns a claimed violation that cites every transaction in a history.
fn claim(history: &TransactionHistory, kind: &str, key: Option<&str>, edges: Vec<Edge>) -> Violation {
    Violation {
        check: "transactions".to_owned(),
        kind: kind.to_owned(),
        key: key.map(str::to_owned),
        message: String::new(),
        operations: history.iter().map(|(id, _)| id).collect(),
        edges,
        steps: Vec::new(),
        longest_order: Vec::new(),
    }
}

/// Returns a cycle over the transactions in `through`, with random edge kinds. Most edges cite the whole history as
/// evidence.
fn random_cycle(history: &TransactionHistory, random: &mut Random, through: &[OpId]) -> Vec<Edge> {
    let all: Vec<OpId> = history.iter().map(|(id, _)| id).collect();
    let next = through.iter().cycle().skip(1);
    let edges = through.iter().zip(next).map(|(from, to)| {
        let is_partial = random.one_in(4);
        let evidence = all.iter().copied().filter(|_| !is_partial || random.one_in(2)).collect();
        let kind = EDGE_KINDS[random.pick(EDGE_KINDS.len())];
        Edge { from: *from, to: *to, kind, reason: String::new(), evidence }
    });
    edges.collect()
}

/// Returns the levels that brute force proves a history to satisfy.
fn proven_levels(datatype: Datatype, all: &[Transaction], repeats: bool) -> Vec<IsolationLevel> {
    let holds = |level: &IsolationLevel| match level {
        level if level.has_commit_order() => !repeats && has_commit_order(datatype, all, *level),
        IsolationLevel::SnapshotIsolation => all.len() <= 4 && has_snapshot_order(all),
        // Without predicates, repeatable read is the same as serializability.
        IsolationLevel::RepeatableRead => has_serial_order(all, IsolationLevel::Serializable),
        _ => has_serial_order(all, *level),
    };
    IsolationLevel::ALL.into_iter().filter(holds).collect()
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_verifier_refuses_all_claims_against_levels_that_a_history_has() {
    let mut tried = 0u64;
    for number in cases(1_000) {
        let mut random = Random(number ^ 0x0f04_6ed0);
        let datatype = if random.one_in(2) { Datatype::Register } else { Datatype::ListAppend };
        let repeats = random.one_in(4);
        let history = history(datatype, &random_transactions(&mut random, datatype, 4, repeats));
        let _case = PrintedCase(number, &history);
        let all: Vec<Transaction> = history.iter().map(|(_, transaction)| transaction).collect();
        for level in proven_levels(datatype, &all, repeats) {
            let mut refuse = |claim: Violation| {
                tried += 1;
                let answer = verify::violation(&history, level, &claim, &Bounds::default());
                assert!(answer.is_err(), "{level} holds, but the verifier accepts {claim:#?}");
            };
            for kind in READ_ANOMALIES.into_iter().chain(MISSED_WRITES) {
                for key in ["x", "y", "z"] {
                    refuse(claim(&history, kind, Some(key), Vec::new()));
                }
            }
            for _ in 0..150 {
                let mut ids: Vec<OpId> = history.iter().map(|(id, _)| id).collect();
                ids.rotate_left(random.pick(all.len()));
                ids.swap(0, random.pick(all.len()));
                ids.truncate(if random.one_in(4) { 3 } else { 2 });
                let edges = random_cycle(&history, &mut random, &ids);
                let (cycles, missed) = (random.pick(CYCLE_ANOMALIES.len()), random.pick(MISSED_WRITES.len()));
                let kind = if random.one_in(2) { CYCLE_ANOMALIES[cycles] } else { MISSED_WRITES[missed] };
                refuse(claim(&history, kind, None, edges));
            }
        }
    }
    println!("{tried} claims");
}

/// Regression cases: false claims that the verifier must not accept.
#[test]
fn the_verifier_refuses_known_false_claims() {
    use EdgeKind::{ReadWrite, RealTime, WriteWrite};
    use IsolationLevel::{Serializable, SnapshotIsolation, StrictSerializable};
    let (lists, registers) = (Datatype::ListAppend, Datatype::Register);
    let about_reads = [
        (lists, SnapshotIsolation, "G1b", "0 0 9 ! a x 2, a x 1\n1 10 19 a x 2\n2 20 29 r x 2"),
        (lists, StrictSerializable, "incompatible-order", "0 0 1 a x 2, a x 2\n1 2 5 r x 2 2"),
        (
            lists,
            StrictSerializable,
            "fractured-read",
            "0 0 3 a y 1, a x 1\n1 4 8 r y 1, r x 1\n2 9 14 a y 1, a x 2",
        ),
        (
            registers,
            StrictSerializable,
            "fractured-read",
            "0 0 3 w y 1, w x 1\n1 4 5 w x 2\n2 6 7 r y 1, r x 2",
        ),
        (registers, StrictSerializable, "incompatible-order", "0 0 1 w x 1, w x 2, r x 2\n1 0 9 r x"),
    ];
    for (datatype, level, kind, lines) in about_reads {
        let history = script(datatype, lines);
        let claim = claim(&history, kind, Some("x"), Vec::new());
        assert!(verify::violation(&history, level, &claim, &Bounds::default()).is_err(), "{kind} of {lines}");
    }
    let about_cycles = [
        // An edge of real-time order proves nothing about serializability, whatever the anomaly is called.
        (lists, Serializable, "G-single-realtime", (RealTime, ReadWrite), "0 0 9 a x 1\n1 10 20 r x"),
        (lists, Serializable, "G-single", (RealTime, ReadWrite), "0 0 9 a x 1\n1 10 20 r x"),
        // An anti-dependency is claimed to be a write dependency.
        (
            registers,
            SnapshotIsolation,
            "G-nonadjacent",
            (ReadWrite, WriteWrite),
            "0 0 2 w y 1, r x\n1 2 3 r x, w x 4, r y",
        ),
        // Two transactions wrote the observed value, and either may be the one that was read.
        (
            registers,
            StrictSerializable,
            "G-single-realtime",
            (RealTime, ReadWrite),
            "0 0 - w x 1\n1 2 3 r x 1\n2 6 7 w x 1\n3 8 9 r x 1",
        ),
        // The cycle contains an aborted transaction.
        (
            registers,
            StrictSerializable,
            "G0-realtime",
            (WriteWrite, RealTime),
            "0 0 2 w x 1\n1 3 3 w x 2\n2 6 7 r x 2\n1 9 9 ! w x 1",
        ),
    ];
    for (datatype, level, kind, kinds, lines) in about_cycles {
        let history = script(datatype, lines);
        let ids: Vec<OpId> = history.iter().map(|(id, _)| id).collect();
        let (from, to) = match kinds {
            (WriteWrite, _) => (ids[3], ids[1]),
            _ => (ids[ids.len() - 2], ids[ids.len() - 1]),
        };
        let edge = |from, to, kind| Edge { from, to, kind, reason: String::new(), evidence: ids.clone() };
        let edges = vec![edge(from, to, kinds.0), edge(to, from, kinds.1)];
        let claim = claim(&history, kind, None, edges);
        assert!(verify::violation(&history, level, &claim, &Bounds::default()).is_err(), "{kind} of {lines}");
    }
}

#[test]
fn the_verifier_refuses_wrong_names_and_unknown_transactions() {
    let aborted = script(Datatype::ListAppend, "0 0 9 ! a x 1\n1 0 9 r x 1");
    for kind in READ_ANOMALIES {
        let claim = claim(&aborted, kind, Some("x"), Vec::new());
        let answer =
            verify::violation(&aborted, IsolationLevel::StrictSerializable, &claim, &Bounds::default());
        assert_eq!(answer.is_ok(), kind == "G1a", "{kind}");
    }
    let skew = script(Datatype::ListAppend, "0 0 9 r x, a y 1\n1 0 9 r y, a x 2\n2 0 9 r x 2, r y 1");
    for (history, unknown) in [(&aborted, OpId(2)), (&skew, OpId(3))] {
        let level = IsolationLevel::StrictSerializable;
        let mut violation = check_verified(history, level).outcome.violations.remove(0);
        assert_eq!(verify::violation(history, level, &violation, &Bounds::default()), Ok(()));
        violation.operations.push(unknown);
        if let Some(edge) = violation.edges.first_mut() {
            edge.evidence.push(unknown);
        }
        assert!(
            verify::violation(history, level, &violation, &Bounds::default()).is_err(),
            "{unknown} is unknown: {violation:#?}"
        );
    }
}

/// Naively checks whether `order` is a valid serial order for the history at this level.
fn is_serial_order(all: &[Transaction], level: IsolationLevel, order: &[OpId]) -> bool {
    let mut state = BTreeMap::new();
    let is_committed = |id: &OpId| all[id.index()].completion == Completion::Ok(());
    for (place, id) in order.iter().enumerate() {
        let (before, transaction) = (&order[..place], &all[id.index()]);
        let is_too_late = |other: &OpId| {
            let earlier = &all[other.index()];
            let session_order = level >= IsolationLevel::StrongSessionSerializable
                && earlier.process == transaction.process
                && other > id;
            let real_time_order = level == IsolationLevel::StrictSerializable
                && transaction.returned.is_some_and(|returned| returned < earlier.invoked);
            is_committed(id) && (session_order || real_time_order)
        };
        if before.contains(id) || transaction.completion == Completion::Fail || before.iter().any(is_too_late)
        {
            return false;
        }
        let Some(next) = apply(transaction, &state) else { return false };
        state = next;
    }
    (0..).map(OpId).take(all.len()).all(|id| !is_committed(&id) || order.contains(&id))
}

#[test]
fn the_verifier_accepts_exactly_the_serial_orders() {
    let mut counts = [0u64; 2];
    let numbers = cases(10_000);
    let cases = numbers.end - numbers.start;
    for number in numbers {
        let mut random = Random(number ^ 0x04de4);
        let datatype = if random.one_in(2) { Datatype::Register } else { Datatype::ListAppend };
        let repeats = random.one_in(4);
        let history = history(datatype, &random_transactions(&mut random, datatype, 5, repeats));
        let _case = PrintedCase(number, &history);
        let all: Vec<Transaction> = history.iter().map(|(_, transaction)| transaction).collect();
        let ids: Vec<OpId> = history.iter().map(|(id, _)| id).collect();
        let found = check_verified(&history, IsolationLevel::StrictSerializable).order;
        for _ in 0..8 {
            let mut order = found.as_ref().map_or_else(|| ids.clone(), |(_, order)| order.clone());
            for _ in 0..random.pick(3) {
                let (at, other) = (random.pick(ids.len()), random.pick(ids.len()));
                match random.below(4) {
                    0 if at < order.len() && other < order.len() => order.swap(at, other),
                    1 if at < order.len() => drop(order.remove(at)),
                    2 => order.insert(at.min(order.len()), ids[other]),
                    _ if at < order.len() => order[at] = ids[other],
                    _ => {}
                }
            }
            let level = IsolationLevel::ALL[12 + random.pick(3)];
            let answer = verify::serial_order(&history, level, &order);
            assert_eq!(answer.is_ok(), is_serial_order(&all, level, &order), "{level}: {answer:?} {order:?}");
            counts[usize::from(answer.is_ok())] += 1;
        }
        let unknown = OpId(u32::try_from(ids.len()).unwrap());
        assert!(verify::serial_order(&history, IsolationLevel::Serializable, &[unknown]).is_err());
    }
    println!("{counts:?}");
    assert!(counts.iter().all(|count| *count > cases / 4), "both answers are common: {counts:?}");
}
