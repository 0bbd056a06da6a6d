//! Model tests. Each specification and monitor is compared with brute force on small random histories that include
//! timestamp ties, indeterminate and failed operations, and wrong return values. Anomaly explanations are also tested.
//!
//! `SQUALL_ORACLE_CASES` sets the number of cases.

mod certificates;
mod collection_results;
mod collections;
mod convergence;
mod etcd;
mod jepsen;
mod ledger;
mod logs;
mod long_forks;
mod monotonic;
mod object_explanations;
mod objects;
mod ordinary;
mod programs;
mod queue_explanations;
mod queues;
mod recorded;
mod values;
mod versioned;

use std::cell::RefCell;

use squall_checker::search::{Decision, Search};
use squall_checker::{
    Bounds, Completion, History, Monitor, MonitorVerdict, Operation, Spec, Verdict, Violation,
};

use crate::common::forged::Forged;
use crate::common::verified;
use crate::common::{Random, all_cases, brute_force, cases, verify_edges, verify_order};

thread_local! {
    /// The forger of this test, which collects refutations from case to case.
    static FORGED: RefCell<Forged> = RefCell::default();
}

/// Returns a random interval around `effect_time`. Its ends often tie with those of other intervals.
fn interval(random: &mut Random, effect_time: u64, stretch: u64) -> (u64, u64) {
    (effect_time.saturating_sub(random.below(stretch)), effect_time + random.below(stretch))
}

/// Returns the completion timestamp, or `None` if the operation is indeterminate.
fn returned<R: PartialEq>(completion: &Completion<R>, stamp: u64) -> Option<u64> {
    (*completion != Completion::Info).then_some(stamp)
}

/// Asserts that brute force, the search, the monitor and the full check agree on a history, and that the verifier
/// rejects forged certificates. Returns whether the monitor reached a verdict, and the violations.
fn assert_agreement<S: Spec>(
    spec: &S,
    history: &History<S::Op, S::Ret>,
    is_legal: bool,
    number: u64,
) -> (bool, Vec<Violation>) {
    let case = || format!("case {number}, legal: {is_legal}: {history:#?}");
    assert_eq!(brute_force(spec, history.operations()), is_legal, "the specification: {}", case());
    let operations: Vec<&Operation<S::Op, S::Ret>> = history.operations().iter().collect();
    match Search::new(spec).decide(&operations, &Bounds::default()) {
        Decision::Legal(order) => {
            assert!(is_legal, "the search accepts {}", case());
            verify_order(spec, &operations, &order);
        }
        Decision::Illegal { .. } => assert!(!is_legal, "the search refuses {}", case()),
        Decision::Undecided(limit) => panic!("{limit}"),
    }
    let verdict = spec.monitor().decide(&operations);
    match &verdict {
        Some(MonitorVerdict::Legal(order)) => {
            assert!(is_legal, "the monitor accepts {}", case());
            verify_order(spec, &operations, order);
        }
        Some(MonitorVerdict::Illegal(witness)) => {
            assert!(!is_legal, "the monitor refuses {}", case());
            assert!(witness.is_sorted() && !witness.is_empty());
        }
        None => {}
    }
    let outcome = verified::linearizable(spec, history, &Bounds::default());
    let is_vacuous = operations.iter().all(|operation| operation.ret().is_none());
    let expected = match is_legal {
        _ if is_vacuous => Verdict::Vacuous,
        true => Verdict::Valid,
        false => Verdict::Invalid,
    };
    assert_eq!(outcome.verdict, expected, "{}", case());
    outcome.violations.iter().for_each(|violation| verify_edges(history, violation));
    let mut random = Random(number ^ 0x000f_046e);
    FORGED.with_borrow_mut(|forged| forged.forge(spec, history, (&outcome, is_legal), &mut random));
    (verdict.is_some(), outcome.violations)
}

/// Returns the explanations of a history's violations.
fn explanations<S: Spec>(spec: &S, history: &History<S::Op, S::Ret>) -> String {
    let outcome = verified::linearizable(spec, history, &Bounds::default());
    outcome.violations.iter().map(explanation).collect::<Vec<_>>().join("\n")
}

/// Returns the explanation of a violation as text.
fn explanation(violation: &Violation) -> String {
    let ids: Vec<String> = violation.operations.iter().map(ToString::to_string).collect();
    let mut text = format!("{}: {}\noperations {}", violation.kind, violation.message, ids.join(" "));
    for (number, step) in violation.steps.iter().enumerate() {
        text += &format!("\n{}. {step}", number + 1);
    }
    text
}
