//! Parses the leading digits of a string in one pass.

/// The number of digits that always fit into 64 bits.
const DIGITS_MAX: usize = 19;

/// Returns the length and value of the leading digits in `text`, or `None` if there are none or they overflow an `i64`.
#[inline]
pub(crate) fn leading_number(text: &[u8]) -> Option<(usize, i64)> {
    let (mut length, mut number) = (0, 0u64);
    while let Some(digit @ b'0'..=b'9') = text.get(length) {
        number = number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
        length += 1;
    }
    (1..=DIGITS_MAX).contains(&length).then_some((length, i64::try_from(number).ok()?))
}

/// Parses the most common kind of cell without the general parser's checks.
#[inline]
pub(crate) fn positive_integer(cell: &[u8]) -> Option<i64> {
    let (length, number) = leading_number(cell)?;
    (length == cell.len() && cell[0] != b'0').then_some(number)
}
