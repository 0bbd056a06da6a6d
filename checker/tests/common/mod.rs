//! Helpers for the property tests: random numbers, a brute-force oracle, and assertions on linearizations and edges.

use squall_checker::{Completion, EdgeKind, History, Operation, Spec, Violation};

mod cases;
mod certified;
pub(crate) mod forged;
pub(crate) mod judged;
mod random;
pub(crate) mod verified;
pub(crate) use cases::{all_cases, cases, share};
pub(crate) use random::Random;

/// Returns true if the operations have a linearization. Tries all orders.
pub(crate) fn brute_force<S: Spec>(spec: &S, operations: &[Operation<S::Op, S::Ret>]) -> bool {
    let step = |state: &S::State, operation: &Operation<S::Op, S::Ret>| {
        spec.step(state, &operation.op, operation.ret()).into_iter().collect()
    };
    brute_force_by(&spec.init(), &step, operations)
}

/// Like `brute_force`, for nondeterministic operations with several possible successor states.
pub(crate) fn brute_force_by<T, O, R>(
    start: &T,
    step: &impl Fn(&T, &Operation<O, R>) -> Vec<T>,
    operations: &[Operation<O, R>],
) -> bool
where
    R: PartialEq,
{
    fn extend<T, O, R: PartialEq>(
        step: &impl Fn(&T, &Operation<O, R>) -> Vec<T>,
        operations: &[Operation<O, R>],
        used: u32,
        state: &T,
    ) -> bool {
        let left = |index: usize| used >> index & 1 == 0;
        let required = |operation: &Operation<O, R>| matches!(operation.completion, Completion::Ok(_));
        if operations.iter().enumerate().all(|(index, operation)| !left(index) || !required(operation)) {
            return true;
        }
        operations.iter().enumerate().any(|(index, operation)| {
            let free = left(index)
                && operation.completion != Completion::Fail
                && !operations.iter().enumerate().any(|(other, earlier)| {
                    left(other) && required(earlier) && earlier.returned.unwrap() < operation.invoked
                });
            free && step(state, operation)
                .iter()
                .any(|next| extend(step, operations, used | 1 << index, next))
        })
    }
    extend(step, operations, 0, start)
}

pub(crate) fn history<O: Clone, R: Clone>(operations: &[Operation<O, R>]) -> History<O, R> {
    let placed = operations.iter().cloned().enumerate();
    History::from_intervals(placed.map(|(place, operation)| (place as u64, operation)).collect()).unwrap()
}

/// Checks that an order is a linearization: legal, in real-time order, with every completed operation once.
pub(crate) fn verify_order<S: Spec>(spec: &S, operations: &[&Operation<S::Op, S::Ret>], order: &[u32]) {
    let mut state = spec.init();
    for (position, index) in order.iter().enumerate() {
        let operation = operations[*index as usize];
        assert_ne!(operation.completion, Completion::Fail);
        assert!(!order[..position].contains(index), "once");
        let later = &order[position + 1..];
        assert!(!later.iter().any(|other| operations[*other as usize].precedes(operation)), "in real time");
        state = spec.step(&state, &operation.op, operation.ret()).expect("legal");
    }
    for (index, operation) in operations.iter().enumerate() {
        let required = matches!(operation.completion, Completion::Ok(_));
        assert!(!required || order.contains(&u32::try_from(index).unwrap()), "all");
    }
}

/// Checks the parts of a violation that do not depend on its kind.
pub(crate) fn verify_edges<O, R>(history: &History<O, R>, violation: &Violation) {
    assert!(violation.operations.is_sorted() && !violation.operations.is_empty());
    assert!(!violation.message.is_empty() && !violation.steps.is_empty());
    if let Some(wrong) = violation.wrong_operation() {
        assert!(history.get(wrong).ret().is_some(), "only a result can be wrong: {violation:#?}");
    }
    for (edge, next) in violation.edges.iter().zip(violation.edges.iter().cycle().skip(1)) {
        assert_eq!(edge.to, next.from, "a cycle: {violation:#?}");
        assert!(violation.operations.contains(&edge.from));
        assert!(edge.evidence.iter().all(|id| violation.operations.contains(id)));
        let (from, to) = (history.get(edge.from), history.get(edge.to));
        assert!(edge.kind != EdgeKind::RealTime || from.precedes(to), "{violation:#?}");
    }
}

/// Reruns the named test in a child process, so that other tests do not affect its memory or time, and asserts that it
/// passes. Returns true in the child, which must then run the test body.
pub(crate) fn is_alone(test: &str) -> bool {
    const ALONE: &str = "SQUALL_TEST_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let program = std::env::current_exe().expect("a test program has a path");
    let output = std::process::Command::new(program)
        .args(["--include-ignored", "--exact", test])
        .env(ALONE, "1")
        .output();
    let output = output.expect("the test program runs again");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
    false
}
