//! Histories of an ordinary size, with repeated values and timeouts, are decided within few steps, and their
//! certificates verify. `tests/benchmark/grid` has many more.

use std::sync::Arc;

use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::models::counter::{Counter, CounterAction, CounterRet};
use squall_checker::models::multi_register::{MultiRegister, RegisterStep};
use squall_checker::{Bounds, Completion, Operation, ProcessId, Spec, Value, Verdict};

use crate::common::{Random, history, verified};

const OPERATIONS: u64 = 2_000;
/// The operation that returns a wrong result in an invalid history.
const WRONG: u64 = 1_800;
/// The value that only the first operation writes.
const FIRST: i64 = 99;

/// Asserts the verdict on a valid and an invalid history of about ten clients, in which 5% of the operations time out.
/// `next` returns the operation with a given number and its result, which must be wrong if its flag is set.
fn assert_decided<S: Spec>(spec: &S, next: impl Fn(&mut Random, u64, &S::State, bool) -> (S::Op, S::Ret)) {
    for verdict in [Verdict::Valid, Verdict::Invalid] {
        let (mut random, mut state, mut operations) = (Random(1), spec.init(), Vec::new());
        for number in 0..OPERATIONS {
            let (op, ret) = next(&mut random, number, &state, verdict == Verdict::Invalid && number == WRONG);
            let times_out = number > 0 && number != WRONG && random.one_in(20);
            if !times_out || random.one_in(2) {
                state = spec.step(&state, &op, None).unwrap();
            }
            let invoked = (10 * number).saturating_sub(random.below(100));
            let returned = (!times_out).then_some(10 * number + random.below(100));
            let completion = if times_out { Completion::Info } else { Completion::Ok(ret) };
            operations.push(Operation { process: ProcessId(number), op, invoked, returned, completion });
        }
        let bounds = Bounds { steps_max: 3_000_000, ..Bounds::default() };
        let outcome = verified::linearizable(spec, &history(&operations), &bounds);
        assert_eq!(outcome.verdict, verdict, "{:?}", outcome.reason);
        assert!(outcome.violations.iter().all(|violation| violation.operations.len() <= 12), "{outcome:#?}");
    }
}

fn value(random: &mut Random, number: u64) -> Value {
    Value::Int(if number == 0 { FIRST } else { 1 + random.below(5).cast_signed() })
}

#[test]
fn a_register_with_five_values() {
    assert_decided(&KvSpec::default(), |random, number, state, is_wrong| {
        let key = Arc::from("k");
        match random.below(3) {
            _ if is_wrong => (KvOp::Get { key }, KvRet::Value(FIRST.into())),
            0 if number > 0 => (KvOp::Get { key }, KvRet::Value(state.clone())),
            1 if number > 0 => {
                (KvOp::Cas { key, expected: state.clone(), new: value(random, number) }, KvRet::Done)
            }
            _ => (KvOp::Put { key, value: value(random, number) }, KvRet::Done),
        }
    });
}

#[test]
fn a_counter_with_five_amounts() {
    assert_decided(&Counter, |random, _, sum, is_wrong| {
        // The lost additions hide this error from the bounds on a single read.
        let sum = i64::try_from(*sum).unwrap() - if is_wrong { 60 } else { 0 };
        if is_wrong || random.one_in(3) {
            return (CounterAction::Read.into(), CounterRet::Sum(sum));
        }
        (CounterAction::Add { amount: 1 + random.below(5).cast_signed() }.into(), CounterRet::Done)
    });
}

#[test]
fn several_registers_with_five_values() {
    assert_decided(&MultiRegister::default(), |random, number, state, is_wrong| {
        let first = if number == 0 || is_wrong { 0 } else { random.below(8) };
        let (mut steps, mut results) = (Vec::new(), Vec::new());
        for key in [first, (first + 1 + random.below(7)) % 8].map(|key| Arc::<str>::from(key.to_string())) {
            if is_wrong || (number > 0 && random.one_in(2)) {
                results.push(if is_wrong {
                    FIRST.into()
                } else {
                    state.get(&key).cloned().unwrap_or_default()
                });
                steps.push(RegisterStep::Read { key });
            } else {
                steps.push(RegisterStep::Write { key, value: value(random, number) });
            }
        }
        (steps.into(), results.into())
    });
}
