//! Finds named values in text of an unknown syntax: `name=value`, `name: value` and `"name": "value"`.

use std::ops::Range;

/// The limits on a name and on a value, which keep the search linear.
const NAME_BYTES_MAX: usize = 64;
const VALUE_BYTES_MAX: usize = 8 << 10;

/// A name, and the separator that follows it.
pub(crate) struct Field<'a> {
    bytes: &'a [u8],
    pub(crate) name: &'a str,
    name_start: usize,
    separator: usize,
}

/// Returns every name that a `:` or `=` follows.
pub(crate) fn fields(bytes: &[u8]) -> impl Iterator<Item = Field<'_>> {
    (0..bytes.len()).filter(|at| matches!(bytes[*at], b':' | b'=')).filter_map(|separator| {
        let from = separator.saturating_sub(NAME_BYTES_MAX);
        let before = &bytes[from..separator];
        let end = before.iter().rposition(|byte| !b" \"'\\".contains(byte))? + 1;
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte);
        let start = before[..end].iter().rposition(|byte| !is_part(byte)).map_or(0, |other| other + 1);
        let name = str::from_utf8(&before[start..end]).ok().filter(|name| !name.is_empty())?;
        Some(Field { bytes, name, name_start: from + start, separator })
    })
}

/// Returns the range from `start` to the first of the bytes in `ends`.
pub(crate) fn until(bytes: &[u8], start: usize, ends: &[u8]) -> Range<usize> {
    let rest = bytes.get(start..).unwrap_or_default().iter().take(VALUE_BYTES_MAX);
    start..start + rest.take_while(|byte| !ends.contains(byte)).count()
}

/// Returns the range of the word that begins at `start`, without its quotes.
pub(crate) fn word(bytes: &[u8], start: usize) -> Range<usize> {
    let quote @ (b'"' | b'\'') = bytes.get(start).copied().unwrap_or_default() else {
        return until(bytes, start, b" \t\r\n\0&;|\"'`)");
    };
    let mut is_escaped = false;
    let inner = bytes[start + 1..].iter().take(VALUE_BYTES_MAX).take_while(|byte| {
        let is_end = **byte == b'\n' || **byte == quote && !is_escaped;
        is_escaped = **byte == b'\\' && !is_escaped;
        !is_end
    });
    start + 1..start + 1 + inner.count()
}

impl Field<'_> {
    /// Returns true for the headers whose value begins with a scheme, such as `Bearer`.
    pub(crate) fn is_authorization(&self) -> bool {
        ["authorization", "proxy-authorization"].iter().any(|name| self.name.eq_ignore_ascii_case(name))
    }

    /// Returns true for `NAME=value` at the start of a shell word.
    pub(crate) fn is_assignment(&self) -> bool {
        let before = self.name_start.checked_sub(1).map_or(b' ', |at| self.bytes[at]);
        self.bytes[self.name_start + self.name.len()] == b'=' && b" \t\n;&|(\"'".contains(&before)
    }

    /// Returns the range of the value, which is empty if the separator seems to be part of a sentence or of code.
    pub(crate) fn value(&self) -> Range<usize> {
        let (bytes, after) = (self.bytes, self.separator + 1);
        let start =
            after + bytes[after..].iter().take(NAME_BYTES_MAX).take_while(|byte| **byte == b' ').count();
        let mut indentation =
            bytes[..self.name_start].iter().rev().take(NAME_BYTES_MAX).filter(|byte| !b" -".contains(byte));
        let is_header = indentation.next().is_none_or(|byte| *byte == b'\n')
            || self.is_authorization()
            || self.name.eq_ignore_ascii_case("cookie");
        let value = match (bytes[self.separator], &bytes[start..]) {
            (b'=', _) if start > after && self.is_assignment() => start..start,
            (_, [b'"' | b'\'', ..]) => word(bytes, start),
            // JSON inside a string has escaped quotes.
            (_, [b'\\', b'"', ..]) => until(bytes, start + 2, b"\\\n"),
            (b'=', _) if start == after => word(bytes, start),
            (b':', _) if is_header && self.name.to_ascii_lowercase().ends_with("cookie") => {
                until(bytes, start, b"\r\n'")
            }
            (b':', _) if is_header => until(bytes, start, b"\r\n\"'"),
            _ => start..start,
        };
        let scheme = bytes[value.clone()].iter().position(|byte| !byte.is_ascii_alphabetic());
        match scheme {
            Some(end) if self.is_authorization() && bytes[value.start + end] == b' ' => {
                value.start + end + 1..value.end
            }
            _ => value,
        }
    }
}
