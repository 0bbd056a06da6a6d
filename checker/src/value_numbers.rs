//! Gives numbers to values, in the order in which they first occur.
//!
//! Most recorded keys and values are counters. They are found by their position in a list, which needs no hash, and in which
//! successive ones share a line of the CPU's cache.

use crate::hash::HashMap;
use crate::value::Value;

/// The list covers the whole numbers from zero up to this many for each value, so that it takes no more room than a hash map.
const SLOTS_PER_VALUE: usize = 8;
/// The number of slots that the list may have in any case.
const SLOTS_MIN: usize = 1 << 12;

/// Different values with their numbers. There must be fewer than 2^32 - 1.
#[derive(Debug, Default)]
pub(crate) struct ValueNumbers {
    values: Vec<Value>,
    /// For each small whole number, its number plus one. Zero if it has not occurred since the list has covered it.
    small: Vec<u32>,
    /// The numbers of the whole numbers that the list did not cover when they first occurred.
    integers: HashMap<i64, u32>,
    others: HashMap<Value, u32>,
}

impl ValueNumbers {
    /// Returns the number of a value, which is added if it is new.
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

    /// Returns the values in the order of their numbers.
    pub(crate) fn values(&self) -> &[Value] {
        &self.values
    }

    /// Returns the values in the order of their numbers, and frees the rest.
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
