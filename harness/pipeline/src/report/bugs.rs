//! Renders the HTML page that explains planted bugs, for people who learn the protocols.

use askama::Template;

use crate::mutants::Lesson;

use super::html::{STYLE, hash};
use super::soak::SOAK_STYLE;

#[derive(Template)]
#[template(path = "bugs.html", config = "src/report/askama.toml")]
struct BugsPage<'a> {
    style: &'a str,
    style_hash: &'a str,
    lessons: &'a [Lesson],
}

/// Returns the HTML page with a section for each lesson.
pub fn bugs_page(lessons: &[Lesson]) -> String {
    let style = [STYLE, SOAK_STYLE].concat();
    BugsPage { style: &style, style_hash: &hash(&style), lessons }
        .render()
        .expect("a template writes to memory")
}
