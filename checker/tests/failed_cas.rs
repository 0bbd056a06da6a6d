//! Compares the zone algorithm with brute force and the search on compare-and-sets that fail without returning a value.
//!
//! An indeterminate write may explain such a failure. Only a few histories may remain undecided. `SQUALL_ORACLE_CASES`
//! sets the number of cases.

use std::sync::Arc;

use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::search::{Decision, Search};
use squall_checker::{
    Bounds, Completion, Monitor, MonitorVerdict, Operation, ProcessId, Spec, Value, Verdict,
};

use crate::common::verified;
use crate::common::{Random, brute_force, cases, history, verify_edges, verify_order};

type KvOperation = Operation<KvOp, KvRet>;

/// Generates a register history with unique values and many failed compare-and-sets. One in `lies` operations returns a
/// wrong value.
fn case(random: &mut Random, count: usize, lies: u64) -> Vec<KvOperation> {
    let key: Arc<str> = "k".into();
    let spec = KvSpec::default();
    let stretch = 1 + random.below(8);
    let info = 2 + random.below(10);
    let mut states = vec![Value::Nil];
    let mut operations = Vec::new();
    for number in 0..count {
        let state = states[states.len() - 1].clone();
        let recent =
            |random: &mut Random| states[states.len() - 1 - random.pick(states.len().min(3))].clone();
        let written = Value::Int(i64::try_from(number).unwrap());
        let op = match random.below(8) {
            0 | 1 => KvOp::Get { key: Arc::clone(&key) },
            2 | 3 => KvOp::Put { key: Arc::clone(&key), value: written },
            _ => KvOp::Cas { key: Arc::clone(&key), expected: recent(random), new: written },
        };
        let lie = random.one_in(lies);
        let ret = match &op {
            KvOp::Get { .. } => KvRet::Value(if lie { recent(random) } else { state.clone() }),
            KvOp::Cas { expected, .. } if *expected != state || lie => KvRet::Mismatch(None),
            _ => KvRet::Done,
        };
        let ambiguous = random.one_in(info);
        if !(ambiguous && random.one_in(2) || lie) {
            let after = spec.step(&state, &op, None).expect("any outcome is acceptable");
            if after != state {
                states.push(after);
            }
        }
        let effect_time = 3 * number as u64;
        let invoked = effect_time.saturating_sub(random.below(stretch * 2));
        let returned = (!ambiguous).then_some(effect_time + random.below(stretch * 2));
        let completion = if ambiguous { Completion::Info } else { Completion::Ok(ret) };
        operations.push(Operation { process: ProcessId(number as u64), op, invoked, returned, completion });
    }
    operations.sort_by_key(|operation| operation.invoked);
    operations
}

/// Returns the zone algorithm's verdict, after validating any linearization by replaying it.
fn verdict_of_zones(spec: &KvSpec, operations: &[&KvOperation]) -> Option<bool> {
    Some(match spec.monitor().decide(operations)? {
        MonitorVerdict::Legal(order) => {
            verify_order(spec, operations, &order);
            true
        }
        MonitorVerdict::Illegal(_) => false,
    })
}

/// Builds an operation, which is indeterminate if `returned` is `None`.
fn operation(invoked: u64, returned: Option<u64>, op: KvOp, ret: KvRet) -> KvOperation {
    let completion = if returned.is_some() { Completion::Ok(ret) } else { Completion::Info };
    Operation { process: ProcessId(invoked), op, invoked, returned, completion }
}

#[test]
fn an_unread_write_can_be_the_reason_of_a_failed_cas() {
    let (spec, key): (_, Arc<str>) = (KvSpec::default(), "k".into());
    let put = |invoked, returned, value: i64| {
        operation(invoked, returned, KvOp::Put { key: key.clone(), value: value.into() }, KvRet::Done)
    };
    let failed = |invoked, returned, expected: Value| {
        let op = KvOp::Cas { key: key.clone(), expected, new: 9.into() };
        operation(invoked, Some(returned), op, KvRet::Mismatch(None))
    };
    let read = |invoked, returned, value: i64| {
        operation(invoked, Some(returned), KvOp::Get { key: key.clone() }, KvRet::Value(value.into()))
    };
    let answer = |operations: &[KvOperation]| verdict_of_zones(&spec, &operations.iter().collect::<Vec<_>>());
    assert_eq!(answer(&[put(0, None, 2), failed(5, 8, Value::Nil)]), Some(true));
    assert_eq!(answer(&[failed(5, 8, Value::Nil), put(8, None, 2)]), Some(true), "the intervals touch");
    assert_ne!(answer(&[failed(5, 8, Value::Nil), put(9, None, 2)]), Some(true), "the write began too late");
    let within = [put(0, Some(1), 2), failed(5, 8, 2.into()), read(9, 10, 2)];
    assert_eq!(answer(&within), Some(false));
    let touching = [put(0, Some(5), 2), put(1, None, 3), failed(5, 8, 2.into()), read(8, 10, 2)];
    assert_eq!(answer(&touching), Some(true), "neither end is certain");
    let history = history(&within);
    let indexed: Vec<_> = history.iter().collect();
    let violation = spec.monitor().explain("k", &indexed, &[]).expect("it is refuted");
    insta::assert_snapshot!(format!("{}\n{}", violation.message, violation.steps.join("\n")));
}

#[test]
fn zones_agree_with_brute_force() {
    let numbers = cases(30_000);
    let cases = numbers.end - numbers.start;
    let (mut legal, mut illegal, mut undecided) = (0, 0, [0, 0]);
    for number in numbers {
        let mut random = Random(number ^ 0x000f_a11e);
        let count = 2 + random.pick(7);
        let lies = 2 + random.below(8);
        let operations = case(&mut random, count, lies);
        let spec = KvSpec::default();
        let expected = brute_force(&spec, &operations);
        match verdict_of_zones(&spec, &operations.iter().collect::<Vec<_>>()) {
            Some(answer) => assert_eq!(answer, expected, "case {number}: {operations:#?}"),
            None => undecided[usize::from(expected)] += 1,
        }
        *(if expected { &mut legal } else { &mut illegal }) += 1;
        if !expected {
            let history = history(&operations);
            let outcome = verified::linearizable(&spec, &history, &Bounds::default());
            assert_eq!(outcome.verdict, Verdict::Invalid);
            outcome.violations.iter().for_each(|violation| verify_edges(&history, violation));
        }
    }
    println!("legal {legal}, illegal {illegal}, of these undecided: illegal and legal {undecided:?}");
    assert!(legal > cases / 4 && illegal > cases / 8);
    assert!(undecided[1] * 25 < legal, "of the legal ones nearly all are placed: {undecided:?}");
    assert!(undecided[0] * 3 < illegal, "of the others most are refuted: {undecided:?}");
}

#[test]
fn zones_agree_with_the_search_on_longer_histories() {
    let numbers = cases(30_000);
    let cases = (numbers.end - numbers.start) / 100;
    let (mut legal, mut illegal, mut undecided) = (0, 0, 0);
    for number in numbers.step_by(100) {
        let mut random = Random(number ^ 0x10e6);
        let lies = [40, 10_000][random.pick(2)];
        let operations = case(&mut random, 400, lies);
        let operations: Vec<&KvOperation> = operations.iter().collect();
        let spec = KvSpec::default();
        let bounds = Bounds { steps_max: 300_000, ..Bounds::default() };
        match (Search::new(&spec).decide(&operations, &bounds), verdict_of_zones(&spec, &operations)) {
            (Decision::Undecided(_), _) => {}
            (_, None) => undecided += 1,
            (decision, Some(answer)) => {
                assert_eq!(matches!(decision, Decision::Legal(_)), answer, "case {number}");
                *(if answer { &mut legal } else { &mut illegal }) += 1;
            }
        }
    }
    println!("legal {legal}, illegal {illegal}, undecided by blocks {undecided}");
    let common = legal > cases / 6 && illegal > cases / 6;
    assert!(common && undecided < cases / 5, "{legal} {illegal} {undecided}");
}
