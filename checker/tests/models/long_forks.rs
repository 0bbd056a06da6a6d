//! Compares long fork detection with its definition, which examines every pair of reads of the same registers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_checker::models::{LongFork, MultiRegister, MultiRegisterOp, RegisterStep};
use squall_checker::{Bounds, Check, Completion, Value, Verdict};

use super::all_cases;
use super::certificates::{assert_proven, with_certificates};
use super::objects::{KEYS, RegisterOperation, int, random_completion, random_operation};
use crate::common::{Random, history, verify_edges};

/// Generates register writes, usually one per register, and multi-register reads. Reads observe the writes in one of
/// two orders, with occasional errors.
fn random_history(random: &mut Random) -> Vec<RegisterOperation> {
    let mut operations = Vec::new();
    for (number, key) in (0..).zip(KEYS) {
        let op: MultiRegisterOp = [RegisterStep::Write { key: key.into(), value: int(number) }].into();
        let completion = random_completion(random, [].into(), 12, 12);
        operations.push(random_operation(random, (number, 4), op, completion));
        if random.one_in(60) {
            let again = KEYS[random.pick(4)];
            let op: MultiRegisterOp = [RegisterStep::Write { key: again.into(), value: int(9) }].into();
            let completion = random_completion(random, [].into(), 2, 4);
            operations.push(random_operation(random, (20 + number, 4), op, completion));
        }
    }
    let order = if random.one_in(2) { [0, 1, 2, 3] } else { [2, 0, 3, 1] };
    for number in 0..random.below(7) {
        let group = &KEYS[..1 + random.pick(4)];
        let reached = random.pick(5);
        let mut saw: Vec<bool> = (0..4).map(|key| order[..reached].contains(&key)).collect();
        if random.one_in(3) {
            let key = random.pick(4);
            saw[key] = !saw[key];
        }
        let shown = (0u64..).zip(&saw).map(|(key, saw)| match saw {
            true if random.one_in(60) => int(7),
            true => int(key),
            false => Value::Nil,
        });
        let ret: Arc<[Value]> = shown.take(group.len()).collect();
        let mut reads: Vec<(RegisterStep, Value)> = group
            .iter()
            .zip(ret.iter())
            .map(|(key, value)| (RegisterStep::Read { key: (*key).into() }, value.clone()))
            .collect();
        if random.one_in(3) {
            reads.reverse();
        }
        let (op, ret): (Vec<RegisterStep>, Vec<Value>) = reads.into_iter().unzip();
        let completion = random_completion(random, ret.into(), 20, 20);
        operations.push(random_operation(random, (10 + number, 4), op.into(), completion));
    }
    operations
}

/// Returns a map from register to value for each completed multi-register read.
fn group_reads(operations: &[RegisterOperation]) -> Vec<BTreeMap<Arc<str>, Value>> {
    let reads = operations.iter().filter(|operation| operation.op.len() > 1);
    let shown = reads.filter_map(|operation| {
        let keys = operation.op.iter().map(|step| step.key().clone());
        Some(keys.zip(operation.ret()?.iter().cloned()).collect())
    });
    shown.collect()
}

/// Computes the expected verdict directly from the definition of a long fork.
fn expected_verdict(operations: &[RegisterOperation]) -> Verdict {
    let happened = operations.iter().filter(|operation| operation.completion != Completion::Fail);
    let mut written = Vec::new();
    for step in happened.flat_map(|operation| operation.op.iter()) {
        if let RegisterStep::Write { key, value } = step {
            written.push((key.clone(), value.clone()));
        }
    }
    let keys: BTreeSet<_> = written.iter().map(|(key, _)| key).collect();
    if keys.len() < written.len() {
        return Verdict::Unknown;
    }
    let reads = group_reads(operations);
    let real = |(key, value): (&Arc<str>, &Value)| {
        *value == Value::Nil || written.contains(&(key.clone(), value.clone()))
    };
    let fork = |one: &BTreeMap<Arc<str>, Value>, other: &BTreeMap<Arc<str>, Value>| {
        let only = |one: &BTreeMap<Arc<str>, Value>, other: &BTreeMap<Arc<str>, Value>| {
            one.iter().any(|(key, value)| *value != Value::Nil && other[key] == Value::Nil)
        };
        one.keys().eq(other.keys()) && only(one, other) && only(other, one)
    };
    match () {
        () if reads.is_empty() => Verdict::Vacuous,
        () if !reads.iter().flatten().all(real) => Verdict::Invalid,
        () if reads.iter().any(|one| reads.iter().any(|other| fork(one, other))) => Verdict::Invalid,
        () => Verdict::Valid,
    }
}

#[test]
fn two_reads_that_see_writes_in_opposite_orders_are_a_long_fork() {
    let mut tally = BTreeMap::<(Verdict, String), u64>::new();
    for number in all_cases(10_000) {
        let mut random = Random(number);
        let operations = random_history(&mut random);
        let history = history(&operations);
        let spec = MultiRegister::default();
        let outcome = LongFork.check(&spec, &history, &with_certificates());
        assert_proven(&outcome, &mut random, |outcome| {
            LongFork::verify(&spec, &history, outcome, &Bounds::default())
        });
        let verdict = expected_verdict(&operations);
        assert_eq!(outcome.verdict, verdict, "case {number}: {outcome:#?} {history:#?}");
        outcome.violations.iter().for_each(|violation| verify_edges(&history, violation));
        let kind = outcome.violations.first().map_or(String::new(), |violation| violation.kind.clone());
        *tally.entry((verdict, kind)).or_default() += 1;
    }
    println!("{tally:?}");
    assert!(tally.values().all(|count| *count > 100) && tally.len() == 5, "{tally:?}");
}
