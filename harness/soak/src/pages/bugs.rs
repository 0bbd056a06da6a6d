//! Renders the HTML page that explains the planted bugs to readers who are learning the protocols.

use askama::Template;
use squall_report::{STYLE, hash};

use crate::mutants::Lesson;
use crate::pages::SOAK_STYLE;

#[derive(Template)]
#[template(path = "bugs.html", config = "src/pages/askama.toml")]
struct BugsPage<'a> {
    style: &'a str,
    style_hash: &'a str,
    lessons: &'a [Lesson],
}

/// Renders the HTML page, with one section per bug tutorial.
pub fn bugs_page(lessons: &[Lesson]) -> String {
    let style = [STYLE, SOAK_STYLE].concat();
    BugsPage { style: &style, style_hash: &hash(&style), lessons }
        .render()
        .expect("a template writes to memory")
}
