//! Extracts the data embedded in an HTML report.

use base64::Engine as _;
use serde_json::{Map, Value};

/// The opening tag of a report's embedded data.
pub(crate) const DATA: &str = "<script type=\"application/json\" id=\"data\">";

/// Returns the text between the first `open` and the next `close`.
pub(crate) fn between<'a>(page: &'a str, open: &str, close: &str) -> &'a str {
    let start = page.find(open).unwrap_or_else(|| panic!("the page has no {open}")) + open.len();
    let length = page[start..].find(close).unwrap_or_else(|| panic!("{open} is never closed by {close}"));
    &page[start..start + length]
}

/// Returns a report's embedded data, with its compressed sections expanded.
pub(crate) fn embedded(page: &str) -> Value {
    let mut data: Map<String, Value> = serde_json::from_str(between(page, DATA, "</script>")).expect("JSON");
    let packed = data.remove("packed").expect("compressed parts");
    let bytes =
        base64::engine::general_purpose::STANDARD.decode(packed.as_str().expect("a string")).expect("base64");
    let json = std::io::read_to_string(flate2::read::ZlibDecoder::new(bytes.as_slice())).expect("zlib");
    data.append(&mut serde_json::from_str(&json).expect("JSON"));
    data.into()
}
