//! Tests that no interval refutes a legal history, regardless of where the monitor stops.

use super::super::{MutexAction, MutexOperation};
use super::MutexRefutation;
use crate::models::tests::{Random, cases, legal_history};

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
