//! Checks a history and verifies every claim in the result.

use squall_checker::transactions::{
    self, ConsistencyLevel, IsolationLevel, IsolationOutcome, TransactionHistory, verify,
};
use squall_checker::{Bounds, OpId};

/// Asserts that the history has each order that a violation's message states.
fn assert_order_is_true(history: &TransactionHistory, message: &str) {
    for clause in
        message.split(", ").map(|clause| clause.trim_start_matches("although ").trim_start_matches("and "))
    {
        let named = |name: &str| history.get(OpId(name[1..].parse().expect("a transaction")));
        let (earlier, later) = match clause.split(' ').collect::<Vec<_>>()[..] {
            [earlier, "finished", "before", later, "began"] => (named(earlier), named(later)),
            [earlier, "preceded", later, "in", "the", "same", "process"] => {
                assert_eq!(named(earlier).process, named(later).process, "{message}");
                assert!(named(earlier).invoked <= named(later).invoked, "{message}");
                continue;
            }
            _ => continue,
        };
        assert!(earlier.returned.is_some_and(|returned| returned < later.invoked), "{message}");
    }
}

/// Returns the verified result of checking a history against a level.
pub(crate) fn check_verified(history: &TransactionHistory, level: IsolationLevel) -> IsolationOutcome {
    check_level_verified(history, level.into())
}

/// Like `check_verified`, for any consistency level.
pub(crate) fn check_level_verified(
    history: &TransactionHistory,
    level: ConsistencyLevel,
) -> IsolationOutcome {
    let checked =
        transactions::check_level(history, level, &Bounds { certificates: true, ..Bounds::default() });
    let proven = verify::outcome_of_level(history, level, &checked.outcome, &Bounds::default());
    assert_eq!(proven, Ok(()), "{level}: {:#?}", checked.outcome);
    if let Some((proven, order)) = &checked.order {
        assert_eq!(verify::serial_order(history, *proven, order), Ok(()));
    }
    for violation in &checked.outcome.violations {
        assert!(violation.operations.is_sorted() && !violation.operations.is_empty());
        assert!(!violation.message.is_empty() && !violation.steps.is_empty());
        assert_order_is_true(history, &violation.message);
        // An exhaustive search leaves no proof that the verifier could check.
        let is_search =
            ["no-serial-order", "no-snapshot-order"].iter().any(|kind| violation.kind.starts_with(kind));
        if let (Err(invalid), false) =
            (verify::violation_of_level(history, level, violation, &Bounds::default()), is_search)
        {
            panic!("{invalid}: {violation:#?}");
        }
    }
    checked
}
