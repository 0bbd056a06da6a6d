//! Checks a history and verifies every claim in the result.

use squall_checker::Bounds;
use squall_checker::transactions::{
    self, ConsistencyLevel, IsolationLevel, IsolationOutcome, TransactionHistory, verify,
};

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
