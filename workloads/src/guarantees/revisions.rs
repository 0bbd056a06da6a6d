//! Store-wide revisions: a write gets a higher revision than any that a client had seen before, on any key.
//!
//! ```text
//! remove x -> revision 9      put y 7 -> revision 9       illegal: the store forgot the removal's revision
//! ```
//!
//! Concurrent writes may share a revision, because a store may commit them together.

use std::borrow::Cow;

use squall_checker::{Bounds, Check, CheckOutcome, History, Verdict, Violation, ViolationKind};

use super::rules::first_non_increase;
use super::{Answer, GuaranteeOp, VersionedStore};

const NAME: &str = "revisions";

/// Checks the order of revisions across all keys.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoreWideRevisions;

impl Check<VersionedStore> for StoreWideRevisions {
    fn name(&self) -> Cow<'static, str> {
        NAME.into()
    }

    fn check(
        &self,
        _: &VersionedStore,
        history: &History<GuaranteeOp, Answer>,
        _: &Bounds<'_>,
    ) -> CheckOutcome {
        let violations = Vec::from_iter(first_violation(history));
        let verdict = if violations.is_empty() { Verdict::Valid } else { Verdict::Invalid };
        CheckOutcome { check: NAME.into(), verdict, violations, reason: None, partitions: Vec::new() }
    }
}

fn first_violation(history: &History<GuaranteeOp, Answer>) -> Option<Violation> {
    let numbered = |revision: fn(&Answer) -> Option<i64>| -> Vec<_> {
        history.iter().filter_map(|recorded| Some((recorded, revision(recorded.1.ret()?)?))).collect()
    };
    let [(earlier, before), (later, revision)] =
        first_non_increase(&numbered(highest_revision), &numbered(Answer::created_revision))?;
    let message = format!("a write got revision {revision}, after the store had reached revision {before}");
    Some(Violation {
        operations: vec![earlier, later],
        ..Violation::new(NAME, ViolationKind::RevisionFell.name(), message).with_wrong_operation(Some(later))
    })
}

/// Returns the highest revision of a write that a response reports.
fn highest_revision(answer: &Answer) -> Option<i64> {
    match answer {
        Answer::Entry { version, .. } => Some(*version),
        _ => answer.events().iter().map(|(revision, _)| *revision).chain(answer.created_revision()).max(),
    }
}
