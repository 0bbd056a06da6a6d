//! Groups the files that `mkstemp` names at random.
//!
//! File names are of one kind if they differ only in words that contain a digit. A third of these random words have none.

use squall_model::machine::CrashPoint;

/// The number of random characters in a name from `mkstemp` or `mkdtemp`.
const RANDOM_LENGTH: usize = 6;

/// Returns a crash point in which each word of the path that looks random is replaced with a number.
pub fn with_numbered_name(call: &CrashPoint) -> CrashPoint {
    let mut call = call.clone();
    call.file = numbered(&call.file);
    call
}

fn numbered(path: &str) -> String {
    let is_sign = |letter: char| !letter.is_ascii_alphanumeric();
    let mut numbered = String::new();
    for piece in path.split_inclusive(is_sign) {
        let word = piece.trim_end_matches(is_sign);
        numbered += if looks_random(word) { "0" } else { word };
        numbered += &piece[word.len()..];
    }
    numbered
}

fn looks_random(word: &str) -> bool {
    let word = word.strip_prefix("tmp").unwrap_or(word);
    word.len() == RANDOM_LENGTH && word.contains(char::is_lowercase) && word[1..].contains(char::is_uppercase)
}

#[cfg(test)]
mod tests {
    use super::numbered;

    #[test]
    fn only_random_words_become_numbers() {
        assert_eq!(numbered("sentinel.conf.CfDuhg"), "sentinel.conf.0");
        assert_eq!(numbered("größe/.tmpECFmOA"), "größe/.0");
        for name in ["currentEpoch.tmp", "WiredTiger.turtle", "Backup/LOCKED", ""] {
            assert_eq!(numbered(name), name);
        }
    }
}
