//! Tests that no interval refutes a legal history, regardless of where the monitor stops.

use super::super::{Mutex, MutexAction, MutexOperation};
use super::MutexRefutation;
use crate::history::{Completion, ProcessId};
use crate::models::tests::{Random, cases, legal_history};
use crate::spec::Monitor;

fn legal(random: &mut Random) -> Vec<MutexOperation> {
    let size = (1 + random.below(12), 1 + random.below(12));
    let mut is_held = false;
    let mut operations = legal_history(random, size, |random, _, takes_effect| {
        let acquires = if takes_effect { !is_held } else { random.one_in(2) };
        is_held = if takes_effect { acquires } else { is_held };
        let action = if acquires { MutexAction::Acquire } else { MutexAction::Release };
        (action.into(), ())
    });
    operations.sort_by_key(|operation| operation.invoked);
    operations
}

#[test]
fn two_intervals_cannot_share_an_indeterminate_release() {
    use MutexAction::{Acquire, Release};
    // Each action that is repeated needs an indeterminate one, and there is only one release for two acquisitions.
    let actions = [Release, Acquire, Acquire, Acquire, Release, Release, Acquire, Acquire];
    let operation = |(at, action): (u64, MutexAction)| MutexOperation {
        process: ProcessId(at),
        op: action.into(),
        invoked: 2 * at,
        returned: (at >= 2).then_some(2 * at + 1),
        completion: if at >= 2 { Completion::Ok(()) } else { Completion::Info },
    };
    let operations: Vec<_> = (0..).zip(actions).map(operation).collect();
    let refutation = Mutex.refute(&Vec::from_iter(&operations)).expect("a refutation");
    assert_eq!(refutation.pattern["within"], serde_json::json!([[2, 3], [6, 7]]));
}

#[test]
fn no_interval_refutes_a_legal_history() {
    for number in cases(20_000) {
        let operations = legal(&mut Random(number));
        let bare: Vec<&MutexOperation> = operations.iter().collect();
        for (last, operation) in (0u32..).zip(&operations) {
            if operation.ret().is_some() {
                let refutation = MutexRefutation::ending_with(&bare, last);
                assert!(refutation.is_none(), "case {number}: {refutation:?} of {operations:#?}");
            }
        }
    }
}
