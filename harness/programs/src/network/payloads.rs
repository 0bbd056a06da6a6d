//! Renders the payloads that servers exchange as human-readable text.

use squall_engine::facts::{Excerpt, Segment, traceable};
use squall_secrets::Secrets;

/// The maximum number of payload bytes to inspect.
const READ_BYTES_MAX: usize = 4_096;
/// The maximum number of payload characters to display.
const SHOWN_CHARS_MAX: usize = 400;

/// Returns a payload's readable text and the written values in it. `segment` says where it lies in its stream.
pub(crate) fn excerpt(bytes: &[u8], mut segment: Segment) -> Excerpt {
    segment.prefix = bytes[..bytes.len().min(READ_BYTES_MAX)].to_vec();
    Excerpt { values: traceable::find(bytes), segment: Some(Box::new(segment)), ..readable(bytes) }
}

/// Returns a readable excerpt of a payload: the start line and body for HTTP, or the arguments for Redis. Non-printable
/// bytes are shown as a dot.
pub(crate) fn readable(bytes: &[u8]) -> Excerpt {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(READ_BYTES_MAX)]);
    let commands = of_http(&text).map(|request| vec![request]).or_else(|| of_redis(&text));
    let commands = commands.or_else(|| of_lines(&text)).unwrap_or_else(|| vec![text.into()]);
    let (mut shown, mut boundaries) = (String::new(), Vec::new());
    for command in commands.iter().map(|command| printable(command)).filter(|command| !command.is_empty()) {
        if !shown.is_empty() {
            shown.push(' ');
            boundaries.push(shown.len());
        }
        shown.push_str(&command);
    }
    let end = shown.char_indices().nth(SHOWN_CHARS_MAX).map_or(shown.len(), |(end, _)| end);
    let is_cut = end < shown.len() || bytes.len() > READ_BYTES_MAX;
    shown.truncate(end);
    boundaries.retain(|start| *start < end);
    Excerpt { bytes: bytes.len(), text: shown, is_cut, boundaries, ..Excerpt::default() }
}

/// Replaces each sequence of line breaks with a space, and each sequence of other control characters with a dot.
fn printable(text: &str) -> String {
    let mut shown = String::new();
    for letter in text.trim().chars() {
        let letter = match letter {
            '\r' | '\n' => ' ',
            _ if letter.is_control() || letter == char::REPLACEMENT_CHARACTER => '·',
            _ => letter,
        };
        if !(matches!(letter, ' ' | '·') && shown.ends_with(letter)) {
            shown.push(letter);
        }
    }
    shown
}

/// Returns a payload's excerpt as a string without credentials, with an ellipsis if it was truncated.
pub(crate) fn payload_text(bytes: &[u8]) -> String {
    let inspected = &bytes[..bytes.len().min(READ_BYTES_MAX + 1)];
    readable(&Secrets::default().mask_payload(inspected)).to_string()
}

fn of_http(text: &str) -> Option<String> {
    let (head, body) = text.split_once("\r\n\r\n")?;
    let first = head.lines().next()?;
    let first = match first.strip_prefix("HTTP/1.") {
        Some(status) => format!("HTTP{}", status.get(1..)?),
        None => first.rsplit_once(" HTTP/1.")?.0.to_owned(),
    };
    Some(format!("{first} {body}"))
}

/// Returns the words of each command or reply in the Redis protocol.
fn of_redis(text: &str) -> Option<Vec<String>> {
    let length = |line: &str, marker: char| line.strip_prefix(marker)?.parse::<usize>().ok();
    let mut lines = text.split_terminator("\r\n").peekable();
    let first = lines.peek()?;
    length(first, '*').or(length(first, '$'))?;
    let mut commands = Vec::new();
    while lines.peek().is_some() {
        let (mut words, mut elements_left) = (Vec::new(), 1_usize);
        while elements_left > 0
            && let Some(line) = lines.next()
        {
            elements_left = (elements_left - 1).saturating_add(length(line, '*').unwrap_or(0));
            if length(line, '$').is_some() {
                words.extend(lines.next().map(|word| if word.is_empty() { "\"\"" } else { word }));
            } else if length(line, '*') == Some(0) {
                words.push("[]");
            } else if length(line, '*').is_none() {
                words.push(line);
            }
        }
        commands.push(words.join(" "));
    }
    Some(commands)
}

/// Returns the lines of a payload that is text and ends with a line break, such as JSON Lines.
fn of_lines(text: &str) -> Option<Vec<String>> {
    let is_text = text.chars().all(|letter| !letter.is_control() || letter.is_whitespace());
    (is_text && text.ends_with('\n')).then(|| text.lines().map(Into::into).collect())
}

#[cfg(test)]
mod tests {
    use super::{payload_text, readable};

    #[test]
    fn a_chunk_is_split_into_its_commands() {
        let cases: [(&[u8], &[&str]); 5] = [
            (
                b"*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\n*5\r\n",
                &["INCR n", "SET k *5"],
            ),
            (b"$1\r\n7\r\n+OK\r\n*2\r\n*1\r\n:1\r\n:2\r\n", &["7", "+OK", ":1 :2"]),
            (b"*2\r\n$3\r\nGET\r\n$9\r\nk", &["GET k"]),
            (b"{\"a\":1}\n\n{\"\xc3\xa4\":2}\n", &["{\"a\":1}", "{\"ä\":2}"]),
            (b"\0a\nb\n", &["·a b"]),
        ];
        for (bytes, expected) in cases {
            assert_eq!(readable(bytes).commands().collect::<Vec<_>>(), expected);
        }
        let long = readable("ä\n".repeat(999).as_bytes());
        assert!(long.is_cut && long.commands().all(|command| command == "ä"));
    }

    #[test]
    fn protocols_are_shown_as_text() {
        let cases: [(&[u8], &str); 7] = [
            (b"*0\r\n", "[]"),
            (b"$0\r\n\r\n", "\"\""),
            (b"PUT /k1 HTTP/1.1\r\nHost: n1\r\n\r\n{\"a\": 1}", "PUT /k1 {\"a\": 1}"),
            (b"HTTP/1.0 404 Not Found\r\nA: b\r\n\r\n", "HTTP 404 Not Found"),
            (b"*3\r\n$5\r\nRPUSH\r\n$2\r\nk1\r\n$1\r\n7\r\n", "RPUSH k1 7"),
            (b"{\"term\":\"\xc3\xa4\"}\n", "{\"term\":\"ä\"}"),
            (b"\0\0\x1b\xffk1\x12\x017", "·k1·7"),
        ];
        for (bytes, expected) in cases {
            assert_eq!(payload_text(bytes), expected);
        }
    }
}
