//! The report's keys, zoom, filters and tables, in light, dark, narrow and printed windows.

use super::client::Browser;
use super::{HEIGHT, WIDTH, assert_harmless, assert_visible, directory, page_file, visit_tabs};
use crate::explanations::commands;
use crate::explanations::report_sample::{recorded, stale_read};

const GROUND: &str = "getComputedStyle(document.body).backgroundColor";
const WHITE: &str = "rgb(255, 255, 255)";
const SELECTED_ROW: &str = "#operations-rows .current td:first-child";

#[test]
#[ignore = "slow: .ci/long browsers"]
fn a_failure_is_drawn_in_light_dark_and_narrow_windows() {
    let Some(browser) = Browser::start() else { return };
    let results = commands::stale_read();
    let file = results.path().join("results/latest/shrunk/report.html");
    for (name, width, dark) in [("light", WIDTH, false), ("dark", WIDTH, true), ("phone", 390, false)] {
        let page = browser.open(&file, width, HEIGHT, dark);
        page.screenshot(&directory().join(format!("{name}.png")));
        for part in [".message.wrong", ".operation.wrong", ".number.wrong", ".span.leader"] {
            assert!(page.count(&format!("#diagram {part}")) > 0, "no {part} in {name}");
        }
        visit_tabs(&page);
        assert_eq!(page.evaluate("document.documentElement.scrollWidth"), width, "{name} scrolls sideways");
        let ground = page.text(GROUND);
        assert_eq!(ground == WHITE, !dark, "{name} has the ground {ground}");
        page.click("#theme");
        assert_ne!(page.text(GROUND), ground, "the toggle does nothing");
        assert_harmless(&page);
    }
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn the_keys_move_between_events_and_the_diagram_shows_their_causes() {
    let Some(browser) = Browser::start() else { return };
    let results = commands::stale_read();
    let page = browser.open(&results.path().join("results/latest/shrunk/report.html"), WIDTH, HEIGHT, false);
    for part in [".message.involved", ".operation.involved", ".fault"] {
        assert!(page.count(&format!("#diagram {part}")) > 0, "no {part}");
    }
    let answer = page.lines(".around .current");
    assert!(answer.contains("answers read"), "{answer}");
    let server = &page.lines("#selected strong")[1..2];
    let row = format!("#server-states tbody tr:nth-child({server})");
    let (stale, write) = (page.lines(&row), page.texts("#diagram .label.inside.involved").remove(0));
    assert!(stale.contains("leader") && !stale.contains(&write), "{stale}");
    page.press("ArrowRight");
    assert_ne!(page.lines(".around .current"), answer);
    page.press("ArrowLeft");
    assert_eq!(page.lines(".around .current"), answer);
    let related = |button: &str| {
        page.click(button);
        page.texts("#diagram .message.related")
    };
    // The election lies two steps before the answer.
    page.press("ArrowUp");
    page.press("ArrowUp");
    let (causes, effects) = (related("#show-causes"), related("#show-effects"));
    assert!(!effects.is_empty() && causes != effects, "{causes:?} {effects:?}");
    assert!(related("#show-effects").is_empty());
    page.click("#steps li:last-child button");
    assert!(page.lines(&row).contains(&write), "the late execution shows in {}", page.lines(&row));
    page.click("#tab-passing");
    assert!(page.count("#differences .added") > 0 && page.count(".windows li") >= 2);
    assert_harmless(&page);
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn the_page_shows_the_counts_of_the_data() {
    let Some(browser) = Browser::start() else { return };
    let data = stale_read(700);
    let page = browser.open(&page_file("golden", &data), WIDTH, HEIGHT, false);
    assert!(page.lines("#verdict").starts_with("invalid: append, 6 keys is not linearizable"));
    assert!(page.lines("#evidence").starts_with("Read u by process 15 returned"));
    let drawn = ["#steps li", "#diagram .operation:is(.involved, .wrong)", "#diagram .edge"];
    assert_eq!(drawn.map(|part| page.count(part)), [4, 3, 3]);
    assert_eq!(visit_tabs(&page), ["At this moment", "Operations", "Details"]);
    let total = |column: usize| -> u64 {
        let cells = page.texts(&format!("#outcome-table td:nth-child({column})"));
        cells.iter().map(|cell| cell.parse::<u64>().expect("a count")).sum()
    };
    let counts = data.meta.counts;
    assert_eq!([2, 3, 4].map(total), [counts.ok, counts.fail, counts.info].map(|count| count as u64));
    assert_eq!(page.count("#fault-table tbody tr"), data.faults.len() as u64);
    assert_eq!(page.count("#message-table tbody tr"), data.statistics.messages.len() as u64);
    assert_eq!(page.count("#latency-table tbody tr"), 2);
    page.press("0");
    assert_eq!(["#diagram .dots", "#diagram .rate"].map(|part| page.count(part)), [2, 2]);
    assert!(page.count("#diagram .crosses") > 0, "some operations did not succeed");
    assert!(page.lines("#operations-count").ends_with(&format!(" of {}", data.operations.len())));
    assert_harmless(&page);
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn keys_and_the_pointer_select_zoom_and_filter() {
    let Some(browser) = Browser::start() else { return };
    let data = stale_read(700);
    let stale = data.violations[0].operations[2].0;
    let page = browser.open(&page_file("keys", &data), WIDTH, HEIGHT, false);
    page.click("#tab-operations");
    page.click("#diagram .operation.wrong");
    assert_eq!(page.lines(SELECTED_ROW), format!("#{stale}"));
    for (key, id) in [("ArrowRight", stale + 1), ("ArrowLeft", stale), ("ArrowLeft", stale - 1)] {
        page.press(key);
        assert_eq!(page.lines(SELECTED_ROW), format!("#{id}"));
        assert_eq!(page.count(&format!("#diagram .current[data-target='operation={id}']")), 1);
    }
    let ticks = |key: &str| {
        page.press(key);
        page.lines("#diagram .tick")
    };
    let (steps, whole) = (ticks("v"), ticks("0"));
    assert_ne!(whole, steps, "0 shows the whole run");
    let zoomed = ticks("+");
    assert_ne!(zoomed, whole, "+ zooms in");
    page.drag([900.0, 400.0], [600.0, 400.0]);
    assert_ne!(page.lines("#diagram .tick"), zoomed, "dragging moves the view");
    assert_eq!(ticks("-"), whole, "- zooms out again");
    assert_eq!(ticks("v"), steps, "v returns to the violation");

    page.press("/");
    assert_eq!(page.text("document.activeElement.id"), "operations-search");
    "append -> -read".chars().for_each(|letter| page.press(&letter.to_string()));
    assert_eq!(page.lines("#operations-count"), "no matches");
    page.evaluate("document.getElementById('operations-search').value = ''");
    for (choice, count) in [("outcome unknown", data.meta.counts.info), ("in the proof", 3)] {
        page.choose("operations-filter", choice);
        assert_eq!(page.lines("#operations-count"), format!("1 to {count} of {count}"));
    }
    page.press("Escape");
    page.press("0");
    page.click("#tab-moment");
    let fault = page.texts("#diagram .fault").remove(0);
    page.click("#diagram .fault");
    assert_eq!(page.lines("#selected strong"), format!("fault: {fault}"));
    assert_harmless(&page);
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn a_valid_history_is_shown_without_steps_or_servers() {
    let Some(browser) = Browser::start() else { return };
    let mut data = recorded();
    let page = browser.open(&page_file("recorded", &data), WIDTH, HEIGHT, false);
    page.screenshot(&directory().join("recorded.png"));
    assert_eq!(page.lines("#verdict"), "valid: append, 6 keys · recorded history");
    assert_eq!(page.count(":is(#copy, #steps-pane, #cause)[hidden]"), 3);
    page.press("v");
    page.press("ArrowRight");
    assert_eq!(page.lines(SELECTED_ROW), "#0");
    visit_tabs(&page);
    assert_eq!(page.count("#message-table, .lane-name.server, .wrong"), 0);
    assert_harmless(&page);
    data.operations.clear();
    let page = browser.open(&page_file("empty", &data), WIDTH, HEIGHT, false);
    assert_eq!(visit_tabs(&page), ["At this moment", "Details"]);
    assert_harmless(&page);
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn the_number_of_elements_does_not_grow_with_the_operations() {
    let Some(browser) = Browser::start() else { return };
    let page = browser.open(&page_file("large", &stale_read(20_000)), WIDTH, HEIGHT, false);
    assert_visible(&page, "#diagram .operation.wrong");
    visit_tabs(&page);
    page.press("0");
    page.screenshot(&directory().join("large.png"));
    assert!(page.count("*") < 3_000, "{} elements", page.count("*"));
    let [left, top, right, bottom] = page.edges("#diagram .merged.ok");
    let point = [left + (right - left) / 4.0, f64::midpoint(top, bottom)];
    page.drag(point, point);
    assert_eq!(
        page.count("#diagram .operation.current"),
        1,
        "a click in a crowded lane selects an operation"
    );
    assert_harmless(&page);
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn the_printed_page_is_light_and_has_the_whole_diagram() {
    let Some(browser) = Browser::start() else { return };
    let page = browser.open(&page_file("print", &stale_read(700)), WIDTH, HEIGHT, true);
    page.print(&directory().join("print.pdf"));
    let printed = std::fs::metadata(directory().join("print.pdf")).expect("the document").len();
    assert!(printed > 20_000, "{printed} bytes of print");
    page.resize(760, 1400);
    page.as_paper();
    page.screenshot(&directory().join("print.png"));
    assert_eq!(page.text(GROUND), WHITE);
    assert_visible(&page, "#diagram > svg");
    assert_harmless(&page);
}
