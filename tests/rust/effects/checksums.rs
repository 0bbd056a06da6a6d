//! Checksums for the test systems' datagrams and log records.

/// Prefixes a string with its checksum.
pub(super) fn with_checksum(text: &str) -> String {
    format!("{:08x} {text}", crc32fast::hash(text.as_bytes()))
}

/// Strips a line's checksum. Returns `None` on a mismatch, unless `is_trusted` is true.
pub(super) fn verified(line: &str, is_trusted: bool) -> Option<&str> {
    let (sum, text) = line.split_once(' ')?;
    (is_trusted || sum == format!("{:08x}", crc32fast::hash(text.as_bytes()))).then_some(text)
}
