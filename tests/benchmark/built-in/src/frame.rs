//! The framing of log records and peer messages: a length, a CRC-32 and a postcard-encoded value.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Appends a frame that holds `value` to `bytes`.
pub fn put(value: &impl Serialize, bytes: &mut Vec<u8>) {
    let body = postcard::to_vec(value).expect("messages and records can be encoded");
    let length = u32::try_from(body.len()).expect("a frame is smaller than 4 GiB");
    bytes.extend(length.to_le_bytes());
    bytes.extend(crc32fast::hash(&body).to_le_bytes());
    bytes.extend(body);
}

/// Consumes the first frame of `bytes` and returns its value, unless the frame is incomplete or corrupt.
pub fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> Option<T> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let (body, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    if crc32fast::hash(body) != u32::from_le_bytes(*checksum) {
        return None;
    }
    let value = postcard::from_bytes(body).ok()?;
    *bytes = rest;
    Some(value)
}
