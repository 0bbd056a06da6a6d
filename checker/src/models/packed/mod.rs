//! The operations of a queue, stack, bag or set, with integers for elements.
//!
//! Monitors work on this form, which takes a quarter of the memory of typed operations and needs no hashing. It is built
//! from typed operations, or straight from a recording's table.

#[cfg(feature = "formats")]
mod replay;
#[cfg(feature = "formats")]
pub(super) mod shapes;
#[cfg(feature = "formats")]
pub(super) mod table;

use super::narrow;
use crate::ending::Ending;
use crate::hash::IndexSet;
use crate::history::Operation;
use crate::kv::access::ValueRef;
use crate::spec::Spec;
use crate::value::Value;
#[cfg(feature = "formats")]
pub(super) use replay::Contents;

/// The sentinel for a missing operation or element.
pub(super) const NONE: u32 = u32::MAX;

/// Integers below this multiple of the number of operations are their own element numbers.
const ELEMENTS_PER_OPERATION_MAX: usize = 4;

/// A kind of collection, named after the element that a removal takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(feature = "formats"), expect(dead_code, reason = "some models only check recordings"))]
pub(super) enum Takes {
    Oldest,
    Newest,
    Smallest,
    Largest,
    /// Any element, as in a bag.
    Any,
    /// The element that the removal names, as in a set.
    Named,
}

/// The effect of an operation on a collection, given its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(feature = "formats"), expect(dead_code, reason = "some models only check recordings"))]
pub(super) enum Method {
    /// Inserts its element. A set may hold it already.
    Insert,
    /// Inserts its element into a set that lacks it.
    InsertNew,
    /// Removes its element, which is present.
    Remove,
    /// A removal without a result. It takes the next element, or in a set its own, if there is one.
    Discard,
    /// Finds that its element is next, or that a set holds it.
    Peek,
    /// Finds no element, or that a set lacks its own.
    Miss,
    /// Has no packed form, like a drain or a read of a whole set.
    Other,
}

/// An operation on a collection.
#[derive(Clone, Copy, Debug)]
pub(super) struct PackedOperation {
    pub(super) invoked: u64,
    /// The timestamp of the return, or [`u64::MAX`] if the operation is indeterminate.
    pub(super) returned: u64,
    /// The element that the operation names or returned, or [`NONE`].
    pub(super) element: u32,
    pub(super) method: Method,
    pub(super) ending: Ending,
}

/// A collection whose operations can be packed.
pub(super) trait Packable: Spec {
    fn takes(&self) -> Takes;

    /// Returns what an operation does, and the element that it names or returned.
    fn unpack<'o>(op: &'o Self::Op, ret: Option<&'o Self::Ret>) -> (Method, Option<&'o Value>);

    /// Returns the indices of `values` in removal order, if that order depends on the values.
    fn by_priority(&self, _values: &IndexSet<ValueRef<'_>>) -> Option<Vec<u32>> {
        None
    }

    /// Returns a linearization if the monitor finds one in `O(n log n)` time. It has not been replayed.
    #[cfg(feature = "formats")]
    fn find_order(&self, history: &PackedHistory) -> Option<Vec<u32>>;
}

/// The operations of one collection, in invocation order.
#[derive(Debug)]
pub(super) struct PackedHistory {
    pub(super) takes: Takes,
    pub(super) operations: Vec<PackedOperation>,
    /// An upper bound on the element numbers. In a priority queue, the lowest number is removed first.
    pub(super) elements: usize,
}

impl PackedHistory {
    pub(super) fn new<S: Packable>(spec: &S, operations: &[&Operation<S::Op, S::Ret>]) -> Self {
        let pack = |operation: &&Operation<S::Op, S::Ret>| PackedOperation {
            invoked: operation.invoked,
            returned: operation.returned.unwrap_or(u64::MAX),
            element: NONE,
            method: S::unpack(&operation.op, operation.ret()).0,
            ending: Ending::from(&operation.completion),
        };
        let value = |index: usize| S::unpack(&operations[index].op, operations[index].ret()).1;
        Self::numbered(spec, operations.iter().map(pack).collect(), |index| value(index).map(ValueRef::new))
    }

    /// Numbers the elements of `operations`. `value` returns the element of the operation at an index.
    fn numbered<'v>(
        spec: &impl Packable,
        operations: Vec<PackedOperation>,
        value: impl Fn(usize) -> Option<ValueRef<'v>>,
    ) -> Self {
        let mut history = Self { takes: spec.takes(), operations, elements: 0 };
        if history.number_small_integers(&value).is_none() {
            history.intern(&value, &|values| spec.by_priority(values));
        }
        history
    }

    /// Uses each element as its own number. Returns `None` unless all are small integers.
    fn number_small_integers<'v>(&mut self, value: impl Fn(usize) -> Option<ValueRef<'v>>) -> Option<()> {
        let limit = (ELEMENTS_PER_OPERATION_MAX * self.operations.len()).min(NONE as usize);
        for (index, operation) in self.operations.iter_mut().enumerate() {
            let Some(value) = value(index) else { continue };
            let ValueRef::Int(number) = value else { return None };
            operation.element = u32::try_from(number).ok().filter(|number| (*number as usize) < limit)?;
            self.elements = self.elements.max(operation.element as usize + 1);
        }
        if self.takes == Takes::Largest {
            let elements = narrow(self.elements);
            self.renumber(|element| elements - 1 - element);
        }
        Some(())
    }

    fn intern<'v>(
        &mut self,
        value: &dyn Fn(usize) -> Option<ValueRef<'v>>,
        by_priority: &dyn Fn(&IndexSet<ValueRef<'v>>) -> Option<Vec<u32>>,
    ) {
        let mut values = IndexSet::default();
        for (index, operation) in self.operations.iter_mut().enumerate() {
            operation.element = value(index).map_or(NONE, |value| narrow(values.insert_full(value).0));
        }
        self.elements = values.len();
        if let Some(order) = by_priority(&values) {
            let mut ranks = vec![NONE; order.len()];
            order.into_iter().zip(0..).for_each(|(element, rank)| ranks[element as usize] = rank);
            self.renumber(|element| ranks[element as usize]);
        }
    }

    fn renumber(&mut self, number: impl Fn(u32) -> u32) {
        for operation in self.operations.iter_mut().filter(|operation| operation.element != NONE) {
            operation.element = number(operation.element);
        }
    }

    pub(super) fn get(&self, index: u32) -> &PackedOperation {
        &self.operations[index as usize]
    }

    /// Iterates over the operations that did not fail, with their indices.
    pub(super) fn effective(&self) -> impl Iterator<Item = (u32, &PackedOperation)> + Clone {
        (0..).zip(&self.operations).filter(|(_, operation)| operation.ending != Ending::Fail)
    }
}
