//! The codes by which a program colours its output on a terminal.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex_lite::Regex;

static COLOUR: LazyLock<Regex> = LazyLock::new(|| Regex::new("\x1b\\[[0-9;:]*m").expect("a valid pattern"));

/// Returns a program's text without its colours. Other control characters stay, and must still be escaped.
#[doc(hidden)]
pub fn without_colours(text: &str) -> Cow<'_, str> {
    COLOUR.replace_all(text, "")
}
