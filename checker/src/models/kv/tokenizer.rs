//! Splits a string into the tokens that were appended to it.
//!
//! The tokens must be prefix-free (none is a prefix of another), which makes the split unique.
//!
//! ```text
//! append "3;"  append "17;"   "3;17;" is 3; and 17;
//! append "1"   append "12"    "112" is 1, 12 or 11, 2: not prefix-free
//! ```

use crate::sort::sorted_unique;

/// A strategy for finding the end of the first token in a string.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Tokenizer {
    /// Every token ends with this byte and contains it nowhere else. This is the fastest strategy.
    Terminator(u8),
    /// The possible token lengths in bytes, in ascending order.
    Lengths(Vec<usize>),
}

impl Tokenizer {
    /// Creates a tokenizer from its first token. Pass the rest to [`Tokenizer::add`], then call [`Tokenizer::finish`].
    pub(super) fn new(token: &[u8]) -> Self {
        let mut tokenizer = match token.last() {
            Some(last) if last.is_ascii() => Self::Terminator(*last),
            _ => Self::Lengths(Vec::new()),
        };
        tokenizer.add(token);
        tokenizer
    }

    /// Adds a token, falling back to length-based splitting if it does not use the common terminator.
    pub(super) fn add(&mut self, token: &[u8]) {
        if let Self::Terminator(terminator) = self
            && end(*terminator, token) != Some(token.len())
        {
            *self = Self::Lengths(Vec::new());
        }
    }

    /// Finalizes the tokenizer. `tokens` must yield the previously added tokens, which must be non-empty. Returns
    /// `None` if they are not prefix-free.
    pub(super) fn finish<'t>(self, tokens: impl Iterator<Item = &'t [u8]>) -> Option<Self> {
        if matches!(self, Self::Terminator(_)) {
            return Some(self);
        }
        let mut tokens: Vec<_> = tokens.into_iter().collect();
        tokens.sort_unstable();
        tokens.dedup();
        // In sorted order, a token that is a prefix of any other token is a prefix of the next one.
        if tokens.windows(2).any(|pair| pair[1].starts_with(pair[0])) {
            return None;
        }
        let lengths = sorted_unique(tokens.iter().map(|token| token.len()));
        Some(Self::Lengths(lengths))
    }

    /// Returns how many candidate lengths the tokenizer tries when matching a token.
    pub(super) fn lengths(&self) -> usize {
        match self {
            Self::Terminator(_) => 1,
            Self::Lengths(lengths) => lengths.len(),
        }
    }

    /// Returns the length of the token at the start of `text`, or `None` if there is none. `is_known` tests whether a
    /// token exists. Terminator-based splitting may return an unknown token.
    pub(super) fn first_length(&self, text: &[u8], is_known: impl Fn(&[u8]) -> bool) -> Option<usize> {
        match self {
            Self::Terminator(terminator) => end(*terminator, text),
            Self::Lengths(lengths) => {
                lengths.iter().copied().find(|length| text.get(..*length).is_some_and(&is_known))
            }
        }
    }
}

/// Returns the index after the first occurrence of the terminator. Tokens are short, so a loop over bytes is the fastest
/// search.
fn end(terminator: u8, text: &[u8]) -> Option<usize> {
    text.iter().position(|byte| *byte == terminator).map(|position| position + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tokenizer(tokens: &[&str]) -> Option<Tokenizer> {
        let tokens = || tokens.iter().map(|token| token.as_bytes());
        let mut tokenizer = Tokenizer::new(tokens().next()?);
        tokens().for_each(|token| tokenizer.add(token));
        tokenizer.finish(tokens())
    }

    #[test]
    fn a_terminated_token_ends_at_its_terminator() {
        let tokenizer = tokenizer(&["3.1;", "8.60;"]).unwrap();
        assert_eq!(tokenizer, Tokenizer::Terminator(b';'));
        assert_eq!(tokenizer.first_length(b"8.60;3.1;", |_| true), Some(5));
        assert_eq!(tokenizer.first_length(b"7;", |_| false), Some(2), "an unknown token");
        assert_eq!(tokenizer.first_length(b"7", |_| true), None);
    }

    #[test]
    fn prefix_free_tokens_are_found_by_their_lengths() {
        let tokens = ["x 0 1 y", "a", "bé"];
        let tokenizer = tokenizer(&tokens).unwrap();
        let is_known = |token: &[u8]| tokens.iter().any(|known| known.as_bytes() == token);
        assert_eq!(tokenizer, Tokenizer::Lengths(vec![1, 3, 7]));
        assert_eq!(tokenizer.first_length(b"x 0 1 ya", is_known), Some(7));
        assert_eq!(tokenizer.first_length("béa".as_bytes(), is_known), Some(3));
        assert_eq!(tokenizer.first_length(b"b", is_known), None);
    }

    #[test]
    fn tokens_that_begin_with_each_other_are_rejected() {
        assert_eq!(tokenizer(&["a", "ab"]), None);
        assert_eq!(tokenizer(&["1;", "1;2;"]), None);
        assert_eq!(tokenizer(&["1;", "1;2;", "3;"]), None, "one pair is enough");
        assert_eq!(tokenizer(&["b", "ab", "a"]), None);
        assert_eq!(tokenizer(&["a;", "a;"]), Some(Tokenizer::Terminator(b';')));
        assert_eq!(
            tokenizer(&["é", "aé"]),
            Some(Tokenizer::Lengths(vec![2, 3])),
            "the last byte is not ASCII"
        );
    }

    #[test]
    fn a_terminator_replaces_any_number_of_lengths() {
        let terminated: Vec<String> = (1..40).map(|length| format!("{}bc", "a".repeat(length))).collect();
        let terminated: Vec<&str> = terminated.iter().map(String::as_str).collect();
        assert_eq!(tokenizer(&terminated), Some(Tokenizer::Terminator(b'c')));
        let mixed: Vec<String> = (1..40).map(|length| format!("{}{length}x1", "a".repeat(length))).collect();
        let mixed: Vec<&str> = mixed.iter().map(String::as_str).chain(["b"]).collect();
        assert_eq!(tokenizer(&mixed).unwrap().lengths(), 40);
    }
}
