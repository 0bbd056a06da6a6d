//! Sequential specifications: what one operation may do to one state.
//!
//! [`Spec`] is all that a new object needs. [`Pruning`] and [`Monitor`] are optional; they make checking faster and
//! explanations more readable, and never change a verdict. A specification knows nothing of concurrency.

mod monitor;
mod pruning;

use std::borrow::Cow;
use std::fmt::Debug;
use std::hash::Hash;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use monitor::{Monitor, MonitorVerdict};
pub use pruning::{Call, Effect, Pruning, without_unobserved};

#[doc(hidden)]
pub use crate::released::in_spec::*;

/// The sequential specification of an object. [`Spec::init`] and [`Spec::step`] are required. The crate's
/// documentation has an example.
///
/// Partitions are checked on several threads if [`Bounds::threads`](crate::Bounds::threads) allows it, hence the `Sync`
/// and `Send` bounds.
pub trait Spec: Sync {
    /// An operation as a client invokes it, with its arguments.
    type Op: Clone + Debug + Send + Sync + Serialize + DeserializeOwned + 'static;
    /// The return value of an operation.
    type Ret: Clone + Debug + PartialEq + Send + Sync + Serialize + DeserializeOwned + 'static;
    /// The state of the object, or of one partition of it.
    type State: Clone + Eq + Hash + Debug + Send;

    /// Returns the state before any operation.
    fn init(&self) -> Self::State;

    /// Returns the state of one partition before any operation. `op` is an operation of that partition. By default it is
    /// [`Spec::init`].
    fn init_for(&self, _op: &Self::Op) -> Self::State {
        self.init()
    }

    /// Returns the next state if `op` may return `ret` in `state`, otherwise `None`.
    ///
    /// `ret` is `None` if the operation is indeterminate. Then every return value is acceptable, and the next state
    /// is the one that follows from the value that the object would return in `state`.
    fn step(&self, state: &Self::State, op: &Self::Op, ret: Option<&Self::Ret>) -> Option<Self::State>;

    /// Does the same as [`Spec::step`], in place. Returns false and leaves the state as it is if `op` may not return
    /// `ret`. Implement it if states are large and operations change little of them: long orders are replayed with
    /// it.
    fn advance(&self, state: &mut Self::State, op: &Self::Op, ret: Option<&Self::Ret>) -> bool {
        match self.step(state, op, ret) {
            Some(next) => {
                *state = next;
                true
            }
            None => false,
        }
    }

    /// Returns the partition that `op` belongs to, usually its key.
    ///
    /// Operations of different partitions must not affect each other. Each partition is checked by itself, from its
    /// own [`Spec::init`], because linearizability is local (Herlihy and Wing, 1990, theorem 1).
    fn partition<'a>(&self, _op: &'a Self::Op) -> Option<Cow<'a, str>> {
        None
    }

    /// Describes an operation and its return value, for example `append k3 17` or `read k3 -> [4, 17]`.
    fn describe(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> String {
        match ret {
            Some(ret) => format!("{op:?} -> {ret:?}"),
            None => format!("{op:?}"),
        }
    }

    /// Describes a state.
    fn describe_state(&self, state: &Self::State) -> String {
        format!("{state:?}")
    }

    /// Returns the rules that make a search over this object faster. By default there are none.
    fn pruning(&self) -> &impl Pruning<Self> {
        &()
    }

    /// Returns the decision procedure that is specific to this object. By default there is none.
    fn monitor(&self) -> &impl Monitor<Self> {
        &()
    }
}

/// Returns the state of a partition before its operations, of which `first` is one. `None` if it has none.
pub(crate) fn initial_state<S: Spec + ?Sized>(spec: &S, first: Option<&S::Op>) -> S::State {
    first.map_or_else(|| spec.init(), |op| spec.init_for(op))
}
