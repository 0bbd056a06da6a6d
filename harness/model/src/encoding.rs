//! The encoding of messages, records and snapshots: postcard, appended to a byte vector.
//!
//! A run encodes everything it sends, stores or snapshots, mostly as integers of one to five bytes. Copying such short
//! slices byte by byte is several times faster than calling `memcpy`.

use alloc::vec::Vec;
use core::convert::Infallible;

use postcard::ser_flavors::Flavor;
use serde::Serialize;

/// Slices up to this length are copied byte by byte.
const SHORT_BYTES_MAX: usize = 10;

struct End<'a>(&'a mut Vec<u8>);

impl Flavor for End<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        if bytes.len() > SHORT_BYTES_MAX {
            self.0.extend_from_slice(bytes);
        } else {
            bytes.iter().for_each(|byte| self.0.push(*byte));
        }
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Appends the postcard encoding of `value` to `bytes`.
///
/// # Panics
///
/// If postcard cannot encode the value. It can encode every message, record and state of this crate.
pub fn encode_onto<T: Serialize + ?Sized>(value: &T, bytes: &mut Vec<u8>) {
    postcard::serialize_with_flavor(value, End(bytes)).expect("values of this crate can always be encoded");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_that_of_postcard() {
        let value = (u64::MAX, -3_i64, "k".repeat(40), [Some(300_u16), None], "short");
        let mut bytes = [7].to_vec();
        encode_onto(&value, &mut bytes);
        assert_eq!(bytes[1..], postcard::to_vec(&value).expect("encoded"));
        assert_eq!(bytes[0], 7, "earlier bytes stay");
    }
}
