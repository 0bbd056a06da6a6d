//! Sequential specifications, which define how each operation may change the state.
//!
//! A new object type only needs to implement [`Spec`]. [`Pruning`] and [`Monitor`] are optional: they speed up checking
//! and improve explanations, but never change a verdict. Specifications do not deal with concurrency.

mod monitor;
mod pruning;

use std::borrow::Cow;
use std::fmt::Debug;
use std::hash::Hash;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::value::Value;

pub use monitor::{Monitor, MonitorVerdict};
pub use pruning::{Call, Effect, Pruning, without_unobserved};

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

    /// Returns the initial state.
    fn init(&self) -> Self::State;

    /// Returns the initial state of the partition that `op` belongs to. Defaults to [`Spec::init`].
    fn init_for(&self, _op: &Self::Op) -> Self::State {
        self.init()
    }

    /// Returns the next state if `op` may return `ret` in `state`, otherwise `None`.
    ///
    /// `ret` is `None` if the operation is indeterminate. Any return value is then acceptable, and the next state
    /// follows from whatever the object would return in `state`.
    fn step(&self, state: &Self::State, op: &Self::Op, ret: Option<&Self::Ret>) -> Option<Self::State>;

    /// The in-place version of [`Spec::step`]. Returns false and leaves the state unchanged if `op` may not return
    /// `ret`. It is used to replay long orders, so override it if states are large and operations make small changes.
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
    /// Operations in different partitions must not affect each other. Each partition is checked independently, starting
    /// from its own [`Spec::init`], because linearizability is a local property (Herlihy and Wing, 1990, theorem 1).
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

    /// Returns the values or elements that `op` stores, so that an explanation can trace a value to another partition.
    fn values_written<'a>(&self, _op: &'a Self::Op) -> &'a [Value] {
        &[]
    }

    /// Returns the values or elements in a result that some operation must have stored. See [`Spec::values_written`].
    fn values_observed<'a>(&self, _op: &'a Self::Op, _ret: &'a Self::Ret) -> Vec<&'a Value> {
        Vec::new()
    }

    /// Returns the pruning rules that speed up the search for this object. By default there are none.
    fn pruning(&self) -> &impl Pruning<Self> {
        &()
    }

    /// Returns the decision procedure that is specific to this object. By default there is none.
    fn monitor(&self) -> &impl Monitor<Self> {
        &()
    }
}

/// Returns a partition's initial state. `first` is one of its operations, or `None` if the partition is empty.
pub(crate) fn initial_state<S: Spec + ?Sized>(spec: &S, first: Option<&S::Op>) -> S::State {
    first.map_or_else(|| spec.init(), |op| spec.init_for(op))
}
