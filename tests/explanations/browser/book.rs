//! The manual's search, in the book that `.ci/book` has built.

use super::client::Browser;

#[test]
#[ignore = "slow: .ci/long browsers"]
fn the_first_search_result_is_the_right_page() {
    let book = std::env::var("SQUALL_BOOK").expect("SQUALL_BOOK is the book's directory");
    let Some(browser) = Browser::start() else { return };
    for (query, expected) in [
        ("fsync", "faults.html"),
        ("clock skew", "faults.html"),
        ("docker", "containers.html"),
        ("stale read", "verdicts.html"),
        ("exit code", "commands.html"),
    ] {
        let page = browser.navigate(&format!("file://{book}/index.html?search={query}"), 1280, 900, false);
        let first = "document.querySelector('#mdbook-searchresults a')";
        page.wait(&format!("{first} !== null"));
        assert_eq!(page.text(&format!("{first}.pathname.split('/').pop()")), expected, "{query}");
    }
}
