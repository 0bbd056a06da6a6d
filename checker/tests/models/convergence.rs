//! Tests eventually consistent sets and counters, where every replica must eventually reflect every update.

use std::sync::Arc;

use squall_checker::models::{Counter, CounterAction, CounterRet, KeyedAction, Set, SetAction, SetRet};
use squall_checker::{Bounds, Check, Completion, History, Operation, ProcessId, Spec, Value};

type Event<A, R> = (A, Completion<R>);

/// Checks a sequential history and returns its violation, or the verdict if there is none.
fn judge<S, A, R>(spec: &S, check: &dyn Check<S>, operations: Vec<Event<A, R>>) -> String
where
    S: Spec<Op = KeyedAction<A>, Ret = R>,
{
    let operation = |(index, (action, completion)): (u64, Event<A, R>)| {
        let operation = Operation {
            process: ProcessId(index),
            op: KeyedAction::from(action),
            invoked: 2 * index,
            returned: (!matches!(completion, Completion::Info)).then_some(2 * index + 1),
            completion,
        };
        (index, operation)
    };
    let operations = (0..).zip(operations).map(operation).collect();
    let history = History::from_intervals(operations).expect("a well-formed history");
    let outcome = check.check(spec, &history, &Bounds::default());
    match &outcome.violations[..] {
        [violation, ..] => format!("{}: {}", violation.kind, violation.message),
        [] => outcome.verdict.to_string(),
    }
}

fn set(operations: &[(Option<i64>, Completion<&[i64]>)]) -> String {
    let elements = |shown: &[i64]| {
        SetRet::Elements(shown.iter().map(|element| Value::from(*element)).collect::<Arc<[_]>>())
    };
    let event = |(added, completion): &(Option<i64>, Completion<&[i64]>)| {
        let action = added.map_or(SetAction::Read, |element| SetAction::Add { element: element.into() });
        let completion = match completion {
            Completion::Ok(_) if added.is_some() => Completion::Ok(SetRet::Done),
            Completion::Ok(shown) => Completion::Ok(elements(shown)),
            Completion::Fail => Completion::Fail,
            Completion::Info => Completion::Info,
        };
        (action, completion)
    };
    judge(&Set, &*Set::convergence(), operations.iter().map(event).collect())
}

#[test]
fn only_final_reads_must_show_every_element() {
    use Completion::{Fail, Info, Ok};
    let stale_before: &[i64] = &[];
    assert_eq!(
        set(&[(Some(1), Ok(&[])), (None, Ok(stale_before)), (Some(2), Ok(&[])), (None, Ok(&[2, 1]))]),
        "valid"
    );
    assert_eq!(set(&[(Some(1), Info), (Some(2), Ok(&[])), (None, Ok(&[2])), (None, Ok(&[1, 2]))]), "valid");
    assert_eq!(set(&[(Some(1), Ok(&[]))]), "vacuous");
    insta::assert_snapshot!(
        set(&[(Some(1), Ok(&[])), (Some(2), Ok(&[])), (None, Ok(&[1, 2])), (None, Ok(&[2]))]),
        @"lost: the final read by process 3 does not show 1, although add 1 by process 0 was acknowledged"
    );
    insta::assert_snapshot!(
        set(&[(Some(1), Ok(&[])), (None, Ok(&[1, 1]))]),
        @"duplicated: the final read by process 1 shows 1 more than once"
    );
    insta::assert_snapshot!(
        set(&[(Some(1), Fail), (None, Ok(&[1]))]),
        @"phantom: the final read by process 1 shows 1 although add 1 by process 0 had failed"
    );
    insta::assert_snapshot!(
        set(&[(Some(1), Ok(&[])), (None, Ok(&[1, 7]))]),
        @"phantom: the final read by process 1 shows 7, which no operation added"
    );
}

#[test]
fn a_final_sum_has_all_acknowledged_additions() {
    let judge = |added: &[(i64, Completion<CounterRet>)], sum| {
        let adds = added
            .iter()
            .map(|(amount, completion)| (CounterAction::Add { amount: *amount }, completion.clone()));
        let read = (CounterAction::Read, Completion::Ok(CounterRet::Sum(sum)));
        judge(&Counter, &*Counter::convergence(), adds.chain([read]).collect())
    };
    let done = Completion::Ok(CounterRet::Done);
    assert_eq!(judge(&[(2, done.clone()), (3, done.clone())], 5), "valid");
    assert_eq!(judge(&[(2, done.clone()), (3, Completion::Info)], 5), "valid");
    insta::assert_snapshot!(
        judge(&[(2, done.clone()), (3, done.clone())], 2),
        @"lost: the final read by process 2 shows 2, but the acknowledged additions sum to 5"
    );
    insta::assert_snapshot!(
        judge(&[(2, done), (3, Completion::Info)], 7),
        @"duplicated: the final read by process 2 shows 7, but the acknowledged additions sum to 2, or 2 \
         to 5 with indeterminate ones included"
    );
}
