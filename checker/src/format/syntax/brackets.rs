//! Finds the closing bracket of a JSON collection before a parser sees it. This bounds depth and size, and
//! reports a missing bracket at the beginning of the collection.

/// The maximum nesting depth of collections.
pub(crate) const DEPTH_MAX: usize = 32;

/// Returns the end offset of the first collection in `text`, or an error and its offset. Ignores brackets in strings.
pub(crate) fn collection_end(text: &str, bytes_max: usize) -> Result<usize, (usize, String)> {
    let mut expected: Vec<u8> = Vec::new();
    let mut bytes = text.bytes().enumerate();
    while let Some((index, byte)) = bytes.next() {
        if index >= bytes_max {
            return Err((
                0,
                format!("the event has more than {bytes_max} bytes, the maximum size (line_bytes_max)"),
            ));
        }
        match byte {
            b'"' => {
                while let Some((_, byte)) = bytes.next() {
                    match byte {
                        b'\\' => drop(bytes.next()),
                        b'"' => break,
                        _ => {}
                    }
                }
            }
            b'{' | b'[' => {
                if expected.len() >= DEPTH_MAX {
                    return Err((index, format!("more than {DEPTH_MAX} nested collections")));
                }
                expected.push(if byte == b'{' { b'}' } else { b']' });
            }
            b'}' | b']' => {
                if expected.pop() != Some(byte) {
                    return Err((index, format!("`{}` has no opening bracket", char::from(byte))));
                }
                if expected.is_empty() {
                    return Ok(index + 1);
                }
            }
            _ => {}
        }
    }
    Err((0, "the closing bracket is missing".to_owned()))
}
