//! Derives the pattern of a log rule from a line in which a server announces that it leads a term.

/// The words of which every announcement of leadership has one.
const STEMS: [&str; 4] = ["leader", "primary", "master", "elect"];
/// How many plain words before and after the stem the pattern includes, which set "became leader" apart from "lost leader".
const CONTEXT_WORDS: usize = 3;

/// Returns a regular expression with the capture `term` for the part of `line` that names the role and the term.
pub(super) fn leader_pattern(line: &str, term: u64) -> Option<String> {
    let pieces = pieces(line);
    let has = |index: usize, stem: &str| pieces[index].to_ascii_lowercase().contains(stem);
    let number =
        (2..pieces.len()).rfind(|index| pieces[*index] == term.to_string() && has(index - 2, "term"))?;
    let stems = (0..pieces.len()).filter(|index| STEMS.iter().any(|stem| has(*index, stem)));
    let stem = stems.min_by_key(|index| index.abs_diff(number))?;
    let is_plain = |word: usize, space: usize| {
        pieces.get(word).is_some_and(|word| word.chars().all(char::is_alphabetic))
            && [" ", "_"].contains(&pieces[space])
    };
    let before = (1..=CONTEXT_WORDS.min(stem / 2))
        .take_while(|nth| is_plain(stem - 2 * nth, stem - 2 * nth + 1))
        .count();
    let after = (1..=CONTEXT_WORDS).take_while(|nth| is_plain(stem + 2 * nth, stem + 2 * nth - 1)).count();
    let mut pattern = String::new();
    for (index, piece) in pieces
        .iter()
        .enumerate()
        .take((stem + 2 * after).max(number) + 1)
        .skip((stem - 2 * before).min(number - 2))
    {
        if index == number {
            pattern += r"(?<term>\d+)";
        } else if piece.contains(char::is_numeric) {
            pattern += r"\w+";
        } else {
            piece.chars().for_each(|sign| pattern += &escaped(sign));
        }
    }
    Some(pattern)
}

/// Splits a line into words and the text between them, which alternate.
fn pieces(line: &str) -> Vec<&str> {
    let (mut pieces, mut rest) = (Vec::new(), line);
    while let Some(first) = rest.chars().next() {
        let end = rest.find(|sign: char| sign.is_alphanumeric() != first.is_alphanumeric());
        let piece;
        (piece, rest) = rest.split_at(end.unwrap_or(rest.len()));
        pieces.push(piece);
    }
    pieces
}

/// Escapes a character for a pattern that stands between single quotes in a cluster file.
fn escaped(sign: char) -> String {
    match sign {
        _ if sign == '\'' || sign.is_control() => format!(r"\x{{{:x}}}", u32::from(sign)),
        _ if r"\.+*?()|[]{}^$".contains(sign) => format!(r"\{sign}"),
        _ => sign.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pattern_spans_the_role_and_the_term_and_nothing_that_varies() {
        let cases = [
            (
                r#"{"ts":"12:00:07","msg":"8e9e05c5 became leader at term 7"}"#,
                r"became leader at term (?<term>\d+)",
            ),
            ("12:00 [INFO]  raft: election won: term=7 tally=2", r"election won: term=(?<term>\d+)"),
            ("[term 7] it's n2: I am the leader.", r"term (?<term>\d+)\] it\x{27}s \w+: I am the leader"),
        ];
        for (line, expected) in cases {
            assert_eq!(leader_pattern(line, 7).as_deref(), Some(expected));
        }
        assert_eq!(leader_pattern("became leader", 7), None);
    }
}
