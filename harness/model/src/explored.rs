//! What a search of all schedules may assume about a node.
//!
//! Such a search takes two situations for the same one if all states in them are equal. A counter that no later step
//! reads makes equal situations look different, and the search does not end. Every default is safe: it only makes the
//! search larger.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Debug;

use crate::node::ComparableNode;

/// A node whose equal situations can be recognised.
pub trait Explored: ComparableNode {
    /// Returns true if the node behaves the same after every start, whatever its `incarnation`.
    fn ignores_incarnation(_config: &Self::Config) -> bool {
        false
    }

    /// Sets everything that no later step reads to a fixed value.
    fn forget_unread(&mut self, _config: &Self::Config) {}

    /// Returns the records in a form that is the same for all disks from which the node boots to the same state.
    fn canonical_disk(_config: &Self::Config, records: Vec<Self::Record>) -> Vec<Self::Record> {
        records
    }
}

/// Returns the names in the debug output of a timer or message, such as `paxos election` for `Paxos(Election)`.
pub fn name_of(value: &impl Debug) -> String {
    let mut name = String::new();
    let mut is_within_word = false;
    for letter in format!("{value:?}").chars() {
        if !letter.is_alphanumeric() {
            if !name.is_empty() && !name.ends_with(' ') {
                name.push(' ');
            }
            is_within_word = false;
            continue;
        }
        if letter.is_uppercase() && is_within_word {
            name.push('-');
        }
        name.extend(letter.to_lowercase());
        is_within_word = true;
    }
    name.truncate(name.trim_end().len());
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_the_words_of_the_debug_output() {
        assert_eq!(name_of(&Some("ViewService")), "some view-service");
    }
}
