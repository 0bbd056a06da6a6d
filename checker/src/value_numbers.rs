//! Interns values, assigning ids in order of first occurrence.
//!
//! Most recorded keys and values are counters. These are looked up in a directly indexed array, which avoids hashing
//! and keeps consecutive values on the same cache line.

use crate::hash::HashMap;
use crate::value::Value;

/// The maximum number of array slots per interned value, so that the array uses no more memory than a hash map.
const SLOTS_PER_VALUE: usize = 8;
/// The number of array slots allowed regardless of how many values are interned.
const SLOTS_MIN: usize = 1 << 12;

/// A value interner. Holds fewer than 2^32 - 1 distinct values.
#[derive(Debug, Default)]
pub(crate) struct ValueNumbers {
    values: Vec<Value>,
    /// Maps each small integer to its id plus one, or to zero if it has not been seen since the array grew to cover it.
    small: Vec<u32>,
    /// The ids of integers that were outside the array's range when first seen.
    integers: HashMap<i64, u32>,
    others: HashMap<Value, u32>,
}

impl ValueNumbers {
    /// Returns the id of `value`, interning it if it is new.
    #[inline]
    pub(crate) fn number(&mut self, value: &Value) -> u32 {
        let slot = if let Value::Int(integer) = value { usize::try_from(*integer).ok() } else { None };
        let known = slot.and_then(|slot| self.small.get(slot)?.checked_sub(1));
        known.unwrap_or_else(|| self.find_or_add(value, slot))
    }

    fn find_or_add(&mut self, value: &Value, slot: Option<usize>) -> u32 {
        let next = u32::try_from(self.values.len()).expect("the caller bounds the number of values");
        let slot = slot.filter(|slot| *slot < SLOTS_MIN + SLOTS_PER_VALUE * self.values.len());
        let number = match (value, slot) {
            (Value::Int(integer), Some(slot)) => {
                let number = self.integers.get(integer).copied().unwrap_or(next);
                self.small.resize(self.small.len().max(slot + 1), 0);
                self.small[slot] = number + 1;
                number
            }
            (Value::Int(integer), None) => *self.integers.entry(*integer).or_insert(next),
            (other, _) => match self.others.get(other) {
                Some(number) => *number,
                None => *self.others.entry(other.clone()).or_insert(next),
            },
        };
        if number == next {
            self.values.push(value.clone());
        }
        number
    }

    /// Returns the values in id order.
    pub(crate) fn values(&self) -> &[Value] {
        &self.values
    }

    /// Consumes the interner and returns the values in id order.
    pub(crate) fn into_values(self) -> Vec<Value> {
        self.values
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::IndexSet;

    #[test]
    fn a_value_keeps_its_number_when_the_list_comes_to_cover_it() {
        let (mut numbers, mut expected) = (ValueNumbers::default(), IndexSet::default());
        for round in 0..60_000 {
            let integer = round * 7_919 % 20_011 * 3 - 50;
            let value = if round % 11 == 0 { Value::text(integer.to_string()) } else { Value::Int(integer) };
            assert_eq!(numbers.number(&value) as usize, expected.insert_full(value).0, "round {round}");
        }
        assert!(!numbers.integers.is_empty() && numbers.small.len() > 50_000);
        assert!(numbers.values().iter().eq(&expected));
    }
}
