//! Parses seeds from command-line flags and environment variables.

use std::ops::Range;

/// Parses a decimal seed, or a hexadecimal one that begins with `0x`.
pub fn parse_seed(text: &str) -> Option<u64> {
    match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}

/// Parses a range of seeds such as `0..100`, which may be empty.
pub fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let (from, to) = text.split_once("..")?;
    Some(parse_seed(from)?..parse_seed(to)?)
}
