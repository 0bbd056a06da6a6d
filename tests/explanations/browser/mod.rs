//! Tests the report in a real browser, which must show no errors, make no requests, and keep users' text as text.
//!
//! These tests need Chromium, and are all slow: `cargo test --test all browser:: -- --ignored`. They save screenshots to
//! `tmp/report` in the target directory.

mod book;
mod client;
mod controls;
mod first_screen;
mod markup;
mod navigation;
mod protocol;

use std::path::{Path, PathBuf};

use client::Page;
use squall_report::{PageData, render_page};

/// The window of a small laptop.
const WIDTH: u32 = 1366;
const HEIGHT: u32 = 768;

/// Returns the output directory for pages and screenshots.
fn directory() -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("report");
    std::fs::create_dir_all(&directory).expect("a directory for pages and pictures");
    directory
}

fn saved(name: &str, page: &str) -> PathBuf {
    let file = directory().join(format!("{name}.html"));
    std::fs::write(&file, page).expect("the page is written");
    file
}

fn page_file(name: &str, data: &PageData) -> PathBuf {
    saved(name, &render_page(data))
}

fn assert_harmless(page: &Page<'_>) {
    assert_eq!(page.problems(), Vec::<String>::new());
}

/// Asserts that a selector matches something, and that all of it can be seen without scrolling the page or a pane.
fn assert_visible(page: &Page<'_>, selector: &str) {
    assert!(page.count(selector) > 0, "there is no {selector}");
    let hidden = page.evaluate(&format!(
        "[...document.querySelectorAll('{selector}')].filter((element) => {{
            const inner = element.getBoundingClientRect();
            const frames = [new DOMRect(0, 0, innerWidth, innerHeight)];
            const pane = element.closest('#banner, #steps-pane, #diagram, .scroller, .panel');
            if (pane) frames.push(pane.getBoundingClientRect());
            const holds = (outer) => inner.left >= outer.left - 1 && inner.right <= outer.right + 1
                && inner.top >= outer.top - 1 && inner.bottom <= outer.bottom + 1;
            return inner.width + inner.height === 0 || !frames.every(holds);
        }}).map((element) => element.textContent)"
    ));
    assert_eq!(hidden, serde_json::json!([]), "{selector} is out of sight");
}

/// Shows each tab in turn, and returns their titles.
fn visit_tabs(page: &Page<'_>) -> Vec<String> {
    let titles = page.texts("#tabs button");
    for (number, title) in (1..).zip(&titles) {
        page.click(&format!("#tabs button:nth-child({number})"));
        assert_eq!(&page.lines("#tabs [aria-selected=true]"), title);
        assert!(!page.lines(".panel:not([hidden])").is_empty(), "the tab {title} is empty");
    }
    titles
}
