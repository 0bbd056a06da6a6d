//! Quotes the words of the commands that messages suggest.

/// Quotes a word for a shell, if that is necessary.
pub fn shell_quote(word: &str) -> String {
    let plain = |letter: char| letter.is_alphanumeric() || "/._-+:=,@%".contains(letter);
    if !word.is_empty() && word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
