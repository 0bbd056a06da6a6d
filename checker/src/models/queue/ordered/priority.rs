//! Orders numbers of any size and spelling exactly, by their decimal digits.
//!
//! Readers keep `2.50`, `1e-05` and integers beyond 64 bits as strings, because elsewhere they may be identifiers.

use std::cmp::Reverse;

use crate::value::Value;

/// The number of decimal digits that always fit into a `u64`.
const LEADING_DIGITS: u32 = 19;
/// The number of decimal places that tell any two ratios of 64-bit integers apart, since 2^128 < 10^39.
const RATIO_PLACES: usize = 40;

/// A number. Equal numbers have equal representations.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Priority {
    Negative(Reverse<Magnitude>),
    Zero,
    Positive(Magnitude),
}

/// A positive number in scientific notation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Magnitude {
    /// The power of ten of the first digit, or `i32::MAX` for infinity.
    exponent: i32,
    /// The first [`LEADING_DIGITS`] significant digits.
    leading: u64,
    /// The remaining digits, without trailing zeros.
    rest: Box<str>,
}

impl Priority {
    /// Returns the number that `value` denotes, if any.
    pub(crate) fn new(value: &Value) -> Option<Self> {
        let (is_negative, absolute) = match value {
            Value::Int(0) => return Some(Self::Zero),
            Value::Int(number) => {
                let exponent = number.unsigned_abs().ilog10();
                let leading = number.unsigned_abs() * 10u64.pow(LEADING_DIGITS - 1 - exponent);
                (
                    *number < 0,
                    Self::Positive(Magnitude { exponent: exponent.cast_signed(), leading, rest: "".into() }),
                )
            }
            Value::Literal(text) | Value::Text(text) => {
                // EDN writes `##Inf` and `##-Inf`.
                let text = text.strip_prefix("##").unwrap_or(text);
                (text.starts_with('-'), Self::unsigned(text.strip_prefix(['-', '+']).unwrap_or(text))?)
            }
            Value::Nil | Value::List(_) => return None,
        };
        Some(if is_negative { absolute.negated() } else { absolute })
    }

    pub(super) fn negated(self) -> Self {
        match self {
            Self::Negative(Reverse(magnitude)) => Self::Positive(magnitude),
            Self::Zero => Self::Zero,
            Self::Positive(magnitude) => Self::Negative(Reverse(magnitude)),
        }
    }

    /// Parses infinity, a ratio or a decimal number.
    fn unsigned(text: &str) -> Option<Self> {
        if text.eq_ignore_ascii_case("inf") || text.eq_ignore_ascii_case("infinity") {
            return Some(Self::Positive(Magnitude {
                exponent: i32::MAX,
                leading: u64::MAX,
                rest: "".into(),
            }));
        }
        let Some((numerator, denominator)) = text.split_once('/') else { return Self::decimal(text) };
        let (mut remainder, denominator) =
            (numerator.parse::<u128>().ok()?, u128::from(denominator.parse::<u64>().ok()?));
        let mut quotient = format!("{}.", remainder.checked_div(denominator)?);
        for _ in 0..RATIO_PLACES {
            remainder = remainder % denominator * 10;
            quotient += &(remainder / denominator).to_string();
        }
        Self::decimal(&quotient)
    }

    /// Parses a number such as `007`, `2.50`, `2,5` or `1e-05`.
    fn decimal(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent: i32 = exponent.parse().ok()?;
        let (whole, fraction) = mantissa.split_once(['.', ',']).unwrap_or((mantissa, ""));
        // In `1,234`, the comma may be a decimal or a thousands separator.
        let is_ambiguous = mantissa.contains(',') && fraction.len() == 3 && whole.len() <= 3 && whole != "0";
        let digits = [whole, fraction].concat();
        if is_ambiguous || digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let Some(zeros) = digits.find(|digit| digit != '0') else { return Some(Self::Zero) };
        let shift = i32::try_from(whole.len()).ok()? - i32::try_from(zeros).ok()? - 1;
        let significant = digits.trim_matches('0');
        let (leading, rest) = significant.split_at(significant.len().min(LEADING_DIGITS as usize));
        let padding = 10u64.pow(LEADING_DIGITS - u32::try_from(leading.len()).ok()?);
        let leading = leading.parse::<u64>().ok()? * padding;
        Some(Self::Positive(Magnitude { exponent: exponent.checked_add(shift)?, leading, rest: rest.into() }))
    }
}
