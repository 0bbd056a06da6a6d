//! Classifies the recorded operations of a collection, so that only one of each shape has to be interpreted.
//!
//! ```text
//! add 7 -> true,  add 9 -> true      one shape
//! add 7 -> 7,     add 7 -> 9         two more
//! ```
//!
//! Operations of one shape differ only in their place and in integers other than 0 and 1, to which no collection gives
//! a meaning.

use std::borrow::Cow;

use crate::format::OperationTable;
use crate::format::{Ending, RawOperation, Recording};
use crate::history::op_id;
use crate::kv::access::ValueRef;

/// The number of results of [`form`].
const FORMS: usize = 6;

#[inline]
fn form(value: ValueRef<'_>) -> Option<usize> {
    Some(match value {
        ValueRef::Nil => 0,
        ValueRef::Int(0) => 1,
        ValueRef::Int(1) => 2,
        ValueRef::Int(_) => 3,
        ValueRef::Literal("true") => 4,
        ValueRef::Literal("false") => 5,
        ValueRef::Literal(_) | ValueRef::Text(_) | ValueRef::List(_) => return None,
    })
}

/// Returns an upper bound on the shapes in a table.
pub(super) fn shapes(table: &OperationTable) -> usize {
    table.function_names().len() * FORMS * FORMS * 2
}

/// Returns the shape of an operation, or `None` if it is unsuccessful or has any other value.
#[inline]
pub(super) fn shape(table: &OperationTable, index: usize) -> Option<usize> {
    if table.ending(index) != Ending::Ok {
        return None;
    }
    let (input, output) = (table.input(index)?, table.output(index)?);
    let is_echo = matches!((input, output), (ValueRef::Int(one), ValueRef::Int(other)) if one == other);
    Some(((table.function(index) * FORMS + form(input)?) * FORMS + form(output)?) * 2 + usize::from(is_echo))
}

/// Iterates over the operations and their indices, but skips those that have the shape of an earlier one.
pub(in crate::models) fn distinct_operations<'r>(
    recording: &'r Recording<'_>,
) -> impl Iterator<Item = (usize, Cow<'r, RawOperation>)> {
    let table = recording.table().map(|table| &**table);
    let (mut is_seen, mut indices) = (vec![false; table.map_or(0, shapes)], 0..recording.len());
    std::iter::from_fn(move || {
        let index = match table {
            Some(table) => next_distinct(table, &mut indices, &mut is_seen),
            None => indices.next(),
        }?;
        Some((index, recording.operation(op_id(index))))
    })
}

#[inline(never)]
fn next_distinct(
    table: &OperationTable,
    indices: &mut std::ops::Range<usize>,
    is_seen: &mut [bool],
) -> Option<usize> {
    indices
        .find(|index| shape(table, *index).is_none_or(|shape| !std::mem::replace(&mut is_seen[shape], true)))
}
