//! Generates random legal histories. Tests fabricate refutations of them and expect verification to reject each one,
//! because verification is the only safeguard against a monitor bug causing a wrong verdict.

#[path = "../../../tests/common/cases.rs"]
mod cases;
#[path = "../../../tests/common/random.rs"]
mod random;

use crate::history::{Completion, Operation, ProcessId};

pub(crate) use cases::cases;
pub(crate) use random::Random;

/// Generates `count` operations that take effect sequentially. Each operation's interval extends less than `stretch`
/// ticks on either side of its linearization point. Most operations complete; some fail or are indeterminate.
///
/// `next` generates an operation and its return value from the operation's index and whether it takes effect.
pub(crate) fn legal_history<O, R>(
    random: &mut Random,
    (count, stretch): (u64, u64),
    mut next: impl FnMut(&mut Random, u64, bool) -> (O, R),
) -> Vec<Operation<O, R>> {
    let mut moment = 0;
    let mut operations = Vec::new();
    for number in 0..count {
        moment += random.below(3);
        let (completes, takes_effect) = match random.below(10) {
            0 => (true, false),
            1 => (false, random.one_in(2)),
            _ => (true, true),
        };
        let (op, ret) = next(random, number, takes_effect);
        let stamp = 20 + 4 * moment;
        let (invoked, returned) = (stamp - random.below(stretch), stamp + random.below(stretch));
        let completion = match (completes, takes_effect) {
            (false, _) => Completion::Info,
            (true, false) => Completion::Fail,
            (true, true) => Completion::Ok(ret),
        };
        let (process, returned) = (ProcessId(moment), completes.then_some(returned));
        operations.push(Operation { process, op, invoked, returned, completion });
    }
    operations
}
