//! Reduces log lines to templates ("shapes"), so that lines of the same kind can be grouped.

/// The maximum number of words in a log line template.
const WORDS_MAX: usize = 16;

/// Returns a log line's template: its words without numbers, timestamps and identifiers.
pub fn line_shape(line: &str) -> String {
    let is_fixed = |word: &&str| {
        word.len() > 1
            && word.chars().all(char::is_alphabetic)
            && !word.chars().all(|one| one.is_ascii_hexdigit())
    };
    let words = line.split(|letter: char| !letter.is_alphanumeric()).filter(is_fixed);
    words.take(WORDS_MAX).collect::<Vec<_>>().join(" ")
}
