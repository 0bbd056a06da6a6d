//! The manual's search, in the book that `.ci/book` has built.

use super::client::Browser;

#[test]
#[ignore = "slow: .ci/long browsers"]
fn the_first_search_result_is_the_right_page() {
    let book = std::env::var("SQUALL_BOOK").expect("SQUALL_BOOK is the book's directory");
    let Some(browser) = Browser::start() else { return };
    let expected = [
        ("fsync", "faults.html"),
        ("clock skew", "fault-names.html"),
        ("docker", "containers.html"),
        ("stale read", "explanations.html"),
        ("exit code", "results.html"),
    ];
    let found = expected.map(|(query, _)| {
        let page = browser.navigate(&format!("file://{book}/index.html?search={query}"), 1280, 900, false);
        let first = "document.querySelector('#mdbook-searchresults a')";
        page.wait(&format!("{first} !== null"));
        (query, page.text(&format!("{first}.pathname.split('/').pop()")))
    });
    assert_eq!(found, expected.map(|(query, page)| (query, page.to_owned())));
}
