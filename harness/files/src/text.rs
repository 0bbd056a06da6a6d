//! Reads the text of a user's file: UTF-8, or what its byte order mark says.

use std::borrow::Cow;
use std::io;
use std::path::Path;

/// Decodes a file's contents, and removes their byte order mark.
///
/// # Errors
///
/// Returns an error with the first line that does not decode. A replacement character could make two keys equal.
pub fn decode(bytes: &[u8]) -> io::Result<Cow<'_, str>> {
    let (text, encoding, has_errors) = encoding_rs::UTF_8.decode(bytes);
    if text.bytes().take(2).any(|byte| byte == 0) {
        let message =
            "it begins with a zero byte, as UTF-16 without a byte order mark does; save the file as UTF-8";
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    if !has_errors {
        return Ok(text);
    }
    let line = text.lines().take_while(|line| !line.contains(char::REPLACEMENT_CHARACTER)).count() + 1;
    let message = format!("line {line} is not {}; save the file as UTF-8", encoding.name());
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

/// Reads and [decodes](decode) a file.
///
/// # Errors
///
/// Returns an error if the file cannot be read or decoded.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(decode(&std::fs::read(path)?)?.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_decides_the_encoding_and_nothing_is_guessed() {
        let utf16 =
            |order: fn(u16) -> [u8; 2]| "\u{feff}a\né".encode_utf16().flat_map(order).collect::<Vec<u8>>();
        for bytes in ["a\né".into(), "\u{feff}a\né".into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
        {
            assert_eq!(decode(&bytes).unwrap(), "a\né");
        }
        assert_eq!(
            decode(b"a\n\xe9").unwrap_err().to_string(),
            "line 2 is not UTF-8; save the file as UTF-8"
        );
    }
}
