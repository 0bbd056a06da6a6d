//! Parses the leading digits of a string in one pass.

/// The number of digits that always fit into 64 bits.
const DIGITS_MAX: usize = 19;

/// A word in which each byte is one.
const ONES: u64 = u64::from_le_bytes([1; 8]);

/// Returns the length and value of the leading digits in `text`, or `None` if there are none or they overflow an `i64`.
#[inline(always)]
#[expect(clippy::inline_always, reason = "the result stays in registers")]
pub(crate) fn leading_number(text: &[u8]) -> Option<(usize, i64)> {
    let (mut length, mut number) = text.first_chunk().map_or((0, 0), |bytes| leading_digits(*bytes));
    if length % 8 == 0 {
        while let Some(digit @ b'0'..=b'9') = text.get(length) {
            number = number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
            length += 1;
        }
    }
    (1..=DIGITS_MAX).contains(&length).then_some((length, i64::try_from(number).ok()?))
}

/// Returns the length and value of the leading digits among eight bytes, without a branch that depends on the length.
#[inline]
fn leading_digits(bytes: [u8; 8]) -> (usize, u64) {
    let digits = u64::from_le_bytes(bytes) ^ (ONES * 0x30);
    // Adding 0x76 sets the top bit of a byte above 9. A carry reaches only bytes after one that is no digit.
    let length = ((digits.wrapping_add(ONES * 0x76) | digits) & (ONES * 0x80)).trailing_zeros() / 8;
    let padded = digits.unbounded_shl(64 - 8 * length);
    // Each step joins neighbors: digits to pairs, pairs to fours, and fours to all eight.
    let pairs = (padded.wrapping_mul(10 << 8 | 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = (pairs.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    (length as usize, fours.wrapping_mul(10_000 << 32 | 1) >> 32)
}

/// Parses the most common kind of cell without the general parser's checks.
#[inline]
pub(crate) fn positive_integer(cell: &[u8]) -> Option<i64> {
    let (length, number) = leading_number(cell)?;
    (length == cell.len() && cell[0] != b'0').then_some(number)
}

/// Like [`leading_number`], but also accepts a minus sign, and only the form in which Rust prints an integer.
#[inline(always)]
#[expect(clippy::inline_always, reason = "the result stays in registers")]
pub(crate) fn leading_integer(text: &[u8]) -> Option<(usize, i64)> {
    match text {
        [b'0', b'0'..=b'9', ..] => None,
        [b'0'..=b'9', ..] => leading_number(text),
        [b'-', b'1'..=b'9', ..] => leading_negative(&text[1..]),
        _ => None,
    }
}

/// Parses the digits after a minus sign, whose byte counts towards the length.
#[cold]
fn leading_negative(digits: &[u8]) -> Option<(usize, i64)> {
    leading_number(digits).map(|(length, number)| (length + 1, -number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_end_at_any_other_byte_and_parse_as_in_the_standard_library() {
        for digits in ["09182736455463728190", "92233720368547758070", "99999999999999999999"] {
            for (length, next) in (0..=digits.len()).flat_map(|at| (0..=u8::MAX).map(move |it| (at, it))) {
                let expected = digits[..length].parse().ok().map(|it| (length, it)).filter(|_| length < 20);
                for rest in [&b""[..], b"12345678"].into_iter().filter(|_| !next.is_ascii_digit()) {
                    let text = [&digits.as_bytes()[..length], &[next], rest].concat();
                    assert_eq!(leading_number(&text), expected, "{text:?}");
                }
            }
        }
    }
}
