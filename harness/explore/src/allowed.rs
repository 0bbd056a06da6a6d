//! Judges the clients' history while it grows: which futures does it still allow?
//!
//! The history itself would make every world different. What matters is only in which states the object can be, and which
//! replies are settled for operations that still run. Each reply keeps the possibilities that agree with it; if none is
//! left, the history is not linearizable.
//!
//! ```text
//! c0 appends 1 ……………        the list may be [] or [1]
//!        c1 reads [1]         the list is [1], and c0 will see "done"
//! ```

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;

use squall_model::vec_map::VecMap;

/// An object that executes one operation after the other.
pub trait Object: Clone + Ord + Hash + Debug + 'static {
    /// An operation on the object.
    type Operation: Clone + Ord + Hash + Debug + 'static;
    /// The result of an operation.
    type Reply: Clone + Ord + Hash + Debug + 'static;

    /// Executes an operation.
    fn apply(&mut self, operation: &Self::Operation) -> Self::Reply;
}

/// A possible state of the object, with the replies of operations that have taken effect and are still open.
type Possibility<O> = (O, VecMap<u32, <O as Object>::Reply>);

/// The futures that a history allows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Allowed<O: Object> {
    /// The operations without an answer, by client. Those whose clients gave up have numbers from [`ABANDONED`].
    open: VecMap<u32, O::Operation>,
    possibilities: BTreeSet<Possibility<O>>,
}

/// The number of the first operation whose client gave up.
const ABANDONED: u32 = 1 << 16;

impl<O: Object> Allowed<O> {
    /// Creates the judgement of an empty history.
    pub fn new(object: O) -> Self {
        Self { open: VecMap::new(), possibilities: [(object, VecMap::new())].into() }
    }

    /// Records that a client begins an operation.
    pub fn invoke(&mut self, client: u32, operation: O::Operation) {
        let earlier = self.open.insert(client, operation);
        assert!(earlier.is_none(), "a client has one operation at a time");
    }

    /// Returns the operation for whose answer a client waits.
    pub fn operation_of(&self, client: u32) -> Option<&O::Operation> {
        self.open.get(&client)
    }

    /// Returns the number of operations without an answer. The judgement tries every order of them.
    pub fn open_operations(&self) -> usize {
        self.open.len()
    }

    /// Records a reply. Returns false if no order of the operations explains it.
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

    /// Records the promise that an operation has had no effect. Returns false if replies contradict it.
    #[must_use]
    pub fn fail(&mut self, client: u32) -> bool {
        self.open.remove(&client);
        self.possibilities.retain(|(_, settled)| !settled.contains_key(&client));
        !self.possibilities.is_empty()
    }

    /// Records that a client gives up. Its operation may still take effect at any time.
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

    /// Adds the possibilities in which any of the open operations have taken effect by now, in any order.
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

    /// A list of numbers. An operation appends a number and returns the list before.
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
