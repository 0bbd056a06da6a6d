//! The shape of a line that a program has written, by which lines of the same kind are recognized.

/// The most words of a shape.
const WORDS_MAX: usize = 16;

/// Returns the words of a line that stay the same when its numbers, times and identifiers change.
pub fn line_shape(line: &str) -> String {
    let is_fixed = |word: &&str| {
        word.len() > 1
            && word.chars().all(char::is_alphabetic)
            && !word.chars().all(|one| one.is_ascii_hexdigit())
    };
    let words = line.split(|letter: char| !letter.is_alphanumeric()).filter(is_fixed);
    words.take(WORDS_MAX).collect::<Vec<_>>().join(" ")
}
