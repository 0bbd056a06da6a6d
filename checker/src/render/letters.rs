//! Replaces operation descriptions in an explanation with letter labels.

use std::cmp::Reverse;

use super::Lane;
use crate::history::OpId;
use crate::phrases::brief;
use crate::sort::SharedSort;

/// The letter labels assigned to a violation's operations.
pub(super) struct Letters {
    /// The id, letter label and description of each operation.
    operations: Vec<(OpId, String, String)>,
}

/// Returns the label for the operation at index `number`: A, B, …, Z, A2, B2, …
pub(super) fn letter(number: usize) -> String {
    let round = number / 26;
    let letter = char::from(b'A' + u8::try_from(number % 26).expect("less than 26"));
    if round == 0 { letter.to_string() } else { format!("{letter}{}", round + 1) }
}

impl Letters {
    pub(super) fn new(lanes: &[Lane]) -> Self {
        let operation = |(number, lane): (usize, &Lane)| {
            (lane.id, letter(number), format!("{} by process {}", brief(&lane.words), lane.process))
        };
        Self { operations: lanes.iter().enumerate().map(operation).collect() }
    }

    /// Replaces descriptions with letters, and also elides the values returned by reads to keep the sentence short.
    pub(super) fn replace_with_values(&self, message: &str) -> String {
        let mut message = message.to_owned();
        for (_, letter, described) in &self.operations {
            let Some((invocation, rest)) = described.split_once(" -> ") else { continue };
            let Some((value, process)) = rest.rsplit_once(" by process ") else { continue };
            let returned = format!("{invocation} by process {process} returned {value}");
            message =
                replace_first(&message, &returned, &format!("{letter} returned the value shown"), usize::MAX);
        }
        self.replace(&message, None)
    }

    /// Replaces operation descriptions and ids with letters. `ends` are the endpoints of a precedence edge. If both
    /// have the same description, its first occurrence refers to the first endpoint.
    pub(super) fn replace(&self, words: &str, ends: Option<[OpId; 2]>) -> String {
        let rank = |id: OpId| ends.and_then(|ends| ends.iter().position(|end| *end == id)).unwrap_or(2);
        let mut operations: Vec<_> = self.operations.iter().collect();
        // Replace longer descriptions first, because one may contain another.
        operations.sort_shared_by_key(|(id, _, described)| (Reverse(described.len()), rank(*id)));
        let mut words = words.to_owned();
        for (id, letter, described) in &operations {
            words = replace_first(&words, &format!("{id} {described}"), letter, usize::MAX);
        }
        for (at, (_, letter, described)) in operations.iter().enumerate() {
            let again = operations.get(at + 1).is_some_and(|(.., next)| next == described);
            words = replace_first(&words, described, letter, if again { 1 } else { usize::MAX });
        }
        for (id, letter, _) in self.operations.iter().rev() {
            words = replace_first(&words, &id.to_string(), letter, usize::MAX);
        }
        words
    }
}

/// Replaces the first `count_max` occurrences of `old`, except where a digit follows, as in `#12` for `#1`.
fn replace_first(words: &str, old: &str, new: &str, count_max: usize) -> String {
    let (mut done, mut rest, mut count) = (String::new(), words, 0);
    while let Some(at) = rest.find(old)
        && count < count_max
    {
        let after = &rest[at + old.len()..];
        done += &rest[..at];
        if after.starts_with(|next: char| next.is_ascii_digit()) {
            done += old;
        } else {
            done += new;
            count += 1;
        }
        rest = after;
    }
    done + rest
}
