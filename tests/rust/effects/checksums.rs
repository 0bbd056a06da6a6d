//! Checksums of the datagrams and records of the systems under test.

/// Returns a text with its checksum in front.
pub(super) fn sealed(text: &str) -> String {
    format!("{:08x} {text}", crc32fast::hash(text.as_bytes()))
}

/// Returns the text behind a checksum; `None` if they do not match, unless the line is trusted.
pub(super) fn unsealed(line: &str, is_trusted: bool) -> Option<&str> {
    let (sum, text) = line.split_once(' ')?;
    (is_trusted || sum == format!("{:08x}", crc32fast::hash(text.as_bytes()))).then_some(text)
}
