//! Hooks that let the model checker recognize equivalent node states.
//!
//! The model checker merges two global states only if all their components are equal. A counter that is never read
//! again makes equivalent states look different, so the search never terminates. The default implementations are sound,
//! and only enlarge the state space.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Debug;

use crate::node::ComparableNode;

/// A node whose state can be canonicalized for model checking.
pub trait Explored: ComparableNode {
    /// Returns true if the node's behavior after a restart does not depend on its incarnation number.
    fn ignores_incarnation(_config: &Self::Config) -> bool {
        false
    }

    /// Resets all state that will never be read again to fixed values.
    fn forget_unread(&mut self, _config: &Self::Config) {}

    /// Canonicalizes the records, so that disks from which the node boots to the same state compare equal.
    fn canonical_disk(_config: &Self::Config, records: Vec<Self::Record>) -> Vec<Self::Record> {
        records
    }
}

/// Derives a readable name from the `Debug` output of a timer or message, such as `paxos election` for
/// `Paxos(Election)`.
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
