//! Converts the bytes of a saved file to the text that the readers take: UTF-8 with line feeds.
//!
//! Different texts stay different, so no verdict depends on the conversion.

use std::borrow::Cow;

use memchr::{memchr, memchr_iter};

/// Converts a history in UTF-16 or Latin-1 to UTF-8, and ends lines that end in a carriage return with a line feed. Returns
/// other bytes as they are, without a copy. A byte order mark stays, and the readers skip it.
///
/// ```
/// assert_eq!(*squall_checker::format::to_utf8(b"\xff\xfea\0\r\0b\0".into()), *"\u{feff}a\nb".as_bytes());
/// ```
pub fn to_utf8(bytes: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
    let mut bytes = match from_utf16(&bytes).or_else(|| from_latin1(&bytes)) {
        Some(text) => Cow::Owned(text.into_bytes()),
        None => bytes,
    };
    let is_alone = |at: &usize| !matches!(bytes.get(at + 1), Some(b'\n' | b'\r'));
    let line_ends: Vec<usize> = memchr_iter(b'\r', &bytes).filter(is_alone).collect();
    for at in line_ends {
        bytes.to_mut()[at] = b'\n';
    }
    bytes
}

/// Returns the function that reads a unit of UTF-16, if a text has its byte order mark or begins with two letters of ASCII.
pub(crate) fn utf16_unit(bytes: &[u8]) -> Option<fn([u8; 2]) -> u16> {
    match bytes {
        [0xff, 0xfe, ..] | [1..0x80, 0, 1..0x80, 0, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..0x80, 0, 1..0x80, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

fn from_utf16(bytes: &[u8]) -> Option<String> {
    let unit = utf16_unit(bytes).filter(|_| bytes.len().is_multiple_of(2))?;
    char::decode_utf16(bytes.chunks_exact(2).map(|pair| unit([pair[0], pair[1]])))
        .collect::<Result<_, _>>()
        .ok()
}

/// Decodes a text that has bytes above 127, none of which belong to a character of UTF-8. Binary files have zeros.
fn from_latin1(bytes: &[u8]) -> Option<String> {
    let is_latin1 = !bytes.is_ascii()
        && bytes.utf8_chunks().all(|chunk| chunk.valid().is_ascii())
        && memchr(0, bytes).is_none();
    is_latin1.then(|| bytes.iter().copied().map(char::from).collect())
}
