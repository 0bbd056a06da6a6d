//! Normalizes file contents to what the readers expect: UTF-8 with line feeds.
//!
//! Distinct strings remain distinct, so the conversion cannot affect a verdict.

use std::borrow::Cow;

use memchr::{memchr, memchr_iter};

/// Converts a UTF-16 or Latin-1 history to UTF-8, and carriage-return line endings to line feeds. Other input is
/// returned unchanged, without copying. A byte order mark is preserved; the readers skip it.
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

/// Returns a UTF-16 code unit decoder if `bytes` starts with a UTF-16 byte order mark or two UTF-16 ASCII characters.
pub(crate) fn utf16_unit(bytes: &[u8]) -> Option<fn([u8; 2]) -> u16> {
    match bytes {
        [0xff, 0xfe, ..] | [1..0x80, 0, 1..0x80, 0, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..0x80, 0, 1..0x80, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

fn from_utf16(bytes: &[u8]) -> Option<String> {
    if !bytes.len().is_multiple_of(2) {
        return None;
    }
    let unit = utf16_unit(bytes)?;
    char::decode_utf16(bytes.as_chunks().0.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
}

/// Decodes `bytes` as Latin-1 if it has non-ASCII bytes and none of them form valid UTF-8. Input with NUL bytes counts
/// as binary.
fn from_latin1(bytes: &[u8]) -> Option<String> {
    let is_latin1 = !bytes.is_ascii()
        && bytes.utf8_chunks().all(|chunk| chunk.valid().is_ascii())
        && memchr(0, bytes).is_none();
    is_latin1.then(|| bytes.iter().copied().map(char::from).collect())
}
