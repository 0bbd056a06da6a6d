//! Replaces some written numbers with long strings, and converts them back when a server returns them.
//!
//! A string depends only on its number, so the history shows numbers and a compare-and-set can rebuild its expected
//! value. A truncated or corrupt string stays a string, which the checks report as a value that no client wrote.

use std::ops::RangeInclusive;

use serde::Deserialize;
use serde_json::{Value as Json, json};
use squall_checker::Value;
use squall_workloads::Decide;

use crate::calls::Call;

/// The allowed values of `value_bytes_max`.
const LIMITS: RangeInclusive<u64> = 64..=1 << 20;
/// The share of the numbers that become large values.
const LARGE_PPM: u32 = 250_000;
/// How often the size limit may be halved for one value, so that sizes fall on both sides of common buffer sizes.
const HALVINGS_MAX: u64 = 4;
/// The start of a large value. It keeps a truncated value from looking like a number.
const PREFIX: &str = "v-";
/// The number of characters of a corrupt value that the history shows.
const SHOWN_MAX: usize = 24;

/// The conversion between numbers and large values.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "u64")]
pub struct LargeValues {
    bytes_max: u64,
}

impl TryFrom<u64> for LargeValues {
    type Error = String;

    fn try_from(bytes_max: u64) -> Result<Self, String> {
        if LIMITS.contains(&bytes_max) {
            return Ok(Self { bytes_max });
        }
        Err(format!("value_bytes_max must be between {} and {}", LIMITS.start(), LIMITS.end()))
    }
}

impl LargeValues {
    /// Returns `call` with its values as the server stores them.
    pub fn expand(self, mut call: Call) -> Call {
        let expand = |value: &mut Value| {
            if let Value::Int(number) = *value
                && let Some(text) = self.text(number)
            {
                *value = Value::text(text);
            }
        };
        match &mut call {
            Call::Write(_, value) | Call::OfProgram { stored: Some(value), .. } => expand(value),
            Call::Cas { from, to, .. } => {
                expand(from);
                expand(to);
            }
            _ => {}
        }
        call
    }

    /// Replaces each intact large value in a response with its number, and abbreviates any other long string.
    pub fn restore(self, response: &mut Json) {
        match response {
            Json::Array(items) => items.iter_mut().for_each(|item| self.restore(item)),
            Json::String(text) => {
                if let Some(number) = self.number(text) {
                    *response = json!(number);
                } else if text.len() > SHOWN_MAX {
                    // A later compare-and-set may send this string, so it must need no escaping.
                    let printable = |c: char| if c.is_ascii_alphanumeric() { c } else { '-' };
                    let start: String = text.chars().take(SHOWN_MAX).map(printable).collect();
                    *text = format!("corrupt-{}-bytes-{start}", text.len());
                }
            }
            _ => {}
        }
    }

    /// Returns the large value for `number`, or `None` if the number is stored as it is.
    fn text(self, number: i64) -> Option<String> {
        let mut draw = Decide::new(number.try_into().ok()?).at("large-value", &[]);
        if !draw.chance(LARGE_PPM) {
            return None;
        }
        let limit = (self.bytes_max >> draw.range(0..=HALVINGS_MAX)).max(*LIMITS.start());
        let length = usize::try_from(draw.range(limit / 2..=limit)).expect("within the limits");
        let mut text = format!("{PREFIX}{number}-");
        // Random digits stay large under compression, and reveal a block that is in the wrong place.
        while text.len() < length {
            text += &draw.u64().to_string();
        }
        text.truncate(length);
        Some(text)
    }

    /// Returns the number whose large value is exactly `text`.
    fn number(self, text: &str) -> Option<i64> {
        let (digits, _) = text.strip_prefix(PREFIX)?.split_once('-')?;
        let number = digits.parse().ok()?;
        (self.text(number)? == text).then_some(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calls::integer;

    #[test]
    fn only_an_intact_value_becomes_its_number() {
        let values = LargeValues::try_from(200).unwrap();
        let restored = |text: &str| {
            let mut response = json!([text, 1]);
            values.restore(&mut response);
            integer(&response[0])
        };
        let large: Vec<_> = (1..100).filter_map(|number| Some((number, values.text(number)?))).collect();
        assert!((10..40).contains(&large.len()));
        for (number, text) in large {
            assert!(text.len() <= 200);
            assert_eq!(restored(&text), Some(number));
            for end in 0..text.len() {
                assert_eq!(restored(&text[..end]), None);
                assert_eq!(restored(&format!("{}x{}", &text[..end], &text[end + 1..])), None);
            }
        }
    }
}
