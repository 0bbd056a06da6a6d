//! An incremental linearizability checker for the client history.
//!
//! Storing the history itself would make every global state distinct. All that matters is the set of states the object
//! could be in, each with the replies already determined for pending operations. Each reply eliminates the
//! possibilities that contradict it. If none remain, the history is not linearizable.
//!
//! ```text
//! c0 appends 1 ……………        the list may be [] or [1]
//!        c1 reads [1]         the list is [1], and c0 will see "done"
//! ```

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;

use squall_model::vec_map::VecMap;

/// A sequential specification: an object that executes one operation at a time.
pub trait Object: Clone + Ord + Hash + Debug + 'static {
    /// An operation on the object.
    type Operation: Clone + Ord + Hash + Debug + 'static;
    /// The result of an operation.
    type Reply: Clone + Ord + Hash + Debug + 'static;

    /// Executes an operation.
    fn apply(&mut self, operation: &Self::Operation) -> Self::Reply;
}

/// A possible object state, with the replies of the pending operations that have already taken effect in it.
type Possibility<O> = (O, VecMap<u32, <O as Object>::Reply>);

/// An incremental linearizability checker that tracks every object state consistent with the history so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Allowed<O: Object> {
    /// The pending operations, by client. Abandoned operations use keys starting at [`ABANDONED`].
    open: VecMap<u32, O::Operation>,
    possibilities: BTreeSet<Possibility<O>>,
}

/// The first key used for operations that their clients have abandoned.
const ABANDONED: u32 = 1 << 16;

impl<O: Object> Allowed<O> {
    /// Creates a checker with an empty history and `object` as the initial state.
    pub fn new(object: O) -> Self {
        Self { open: VecMap::new(), possibilities: [(object, VecMap::new())].into() }
    }

    /// Records that a client invoked an operation.
    pub fn invoke(&mut self, client: u32, operation: O::Operation) {
        let earlier = self.open.insert(client, operation);
        assert!(earlier.is_none(), "a client has one operation at a time");
    }

    /// Returns the client's pending operation, if any.
    pub fn operation_of(&self, client: u32) -> Option<&O::Operation> {
        self.open.get(&client)
    }

    /// Returns the number of pending operations. The checker tries every ordering of them.
    pub fn open_operations(&self) -> usize {
        self.open.len()
    }

    /// Records a reply. Returns false if the history is now not linearizable.
    #[must_use]
    pub fn reply(&mut self, client: u32, reply: &O::Reply) -> bool {
        self.let_open_operations_run();
        self.open.remove(&client);
        let agrees = |(object, mut settled): Possibility<O>| {
            (settled.remove(&client).as_ref() == Some(reply)).then_some((object, settled))
        };
        self.possibilities = std::mem::take(&mut self.possibilities).into_iter().filter_map(agrees).collect();
        !self.possibilities.is_empty()
    }

    /// Records that a client's operation definitely had no effect. Returns false if earlier replies contradict that.
    #[must_use]
    pub fn fail(&mut self, client: u32) -> bool {
        self.open.remove(&client);
        self.possibilities.retain(|(_, settled)| !settled.contains_key(&client));
        !self.possibilities.is_empty()
    }

    /// Records that a client abandoned its operation, which may still take effect at any time.
    pub fn abandon(&mut self, client: u32) {
        let Some(operation) = self.open.remove(&client) else { return };
        let free = |number: &u32| !self.open.contains_key(number);
        let number = (ABANDONED..).find(free).expect("few clients give up");
        self.open.insert(number, operation);
        let renamed = |(object, mut settled): Possibility<O>| {
            if let Some(reply) = settled.remove(&client) {
                settled.insert(number, reply);
            }
            (object, settled)
        };
        self.possibilities = std::mem::take(&mut self.possibilities).into_iter().map(renamed).collect();
    }

    /// Adds every possibility reachable by applying any subset of the pending operations in any order.
    fn let_open_operations_run(&mut self) {
        let mut unfinished: Vec<Possibility<O>> = self.possibilities.iter().cloned().collect();
        while let Some((object, settled)) = unfinished.pop() {
            for (client, operation) in self.open.iter().filter(|(client, _)| !settled.contains_key(client)) {
                let (mut object, mut settled) = (object.clone(), settled.clone());
                settled.insert(*client, object.apply(operation));
                if self.possibilities.insert((object.clone(), settled.clone())) {
                    unfinished.push((object, settled));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A list of numbers. An operation optionally appends a number, and returns the previous contents.
    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    struct List(Vec<u8>);

    impl Object for List {
        type Operation = Option<u8>;
        type Reply = Vec<u8>;

        fn apply(&mut self, operation: &Option<u8>) -> Vec<u8> {
            let before = self.0.clone();
            self.0.extend(operation);
            before
        }
    }

    fn begin(operations: &[Option<u8>]) -> Allowed<List> {
        let mut allowed = Allowed::new(List(Vec::new()));
        (0..).zip(operations).for_each(|(client, operation)| allowed.invoke(client, *operation));
        allowed
    }

    #[test]
    fn concurrent_operations_may_run_in_either_order() {
        for (first, second) in [(vec![], vec![1]), (vec![2], vec![])] {
            let mut allowed = begin(&[Some(1), Some(2)]);
            assert!(allowed.reply(0, &first) && allowed.reply(1, &second));
        }
        let mut allowed = begin(&[Some(1), Some(2)]);
        assert!(allowed.reply(0, &vec![]));
        assert!(!allowed.reply(1, &vec![]), "one of the two came first");
    }

    #[test]
    fn a_later_read_sees_an_acknowledged_append() {
        let mut allowed = begin(&[Some(1)]);
        assert!(allowed.reply(0, &vec![]));
        allowed.invoke(1, None);
        assert!(!allowed.clone().reply(1, &vec![]) && allowed.reply(1, &vec![1]));
    }

    #[test]
    fn an_abandoned_operation_takes_effect_at_any_time_and_once() {
        let mut allowed = begin(&[Some(1)]);
        allowed.abandon(0);
        for (expected, fits) in [(vec![], true), (vec![1], true), (vec![], false)] {
            allowed.invoke(1, None);
            assert_eq!(allowed.reply(1, &expected), fits);
        }
        let mut failed = begin(&[Some(1), None]);
        assert!(failed.reply(1, &vec![1]) && !failed.fail(0), "a failed append was seen");
    }
}
