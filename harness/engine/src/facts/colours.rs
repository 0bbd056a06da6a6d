//! Strips ANSI colour codes from program output.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex_lite::Regex;

static COLOUR: LazyLock<Regex> = LazyLock::new(|| Regex::new("\x1b\\[[0-9;:]*m").expect("a valid pattern"));

/// Returns `text` without ANSI colour codes. Other control characters remain and must still be escaped.
pub fn without_colours(text: &str) -> Cow<'_, str> {
    // Few lines have colours, and this search is much faster than the pattern's.
    if text.contains('\x1b') { COLOUR.replace_all(text, "") } else { Cow::Borrowed(text) }
}
