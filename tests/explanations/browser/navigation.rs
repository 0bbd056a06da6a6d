//! Every pane shows the state at the selected event. Events can be searched and followed, and a proof is drawn whole.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use squall_pipeline::explanation::find_explanation;
use squall_pipeline::replay::{read_files, read_recording};
use squall_pipeline::report::{Shrinking, run_page};

use super::client::{Browser, Page};
use super::{HEIGHT, WIDTH, assert_harmless, assert_visible, directory, saved};
use crate::common::command::{self, done, stderr};

/// Writes the page of a failure in `tests/explanations/stored`.
fn stored_page(name: &str) -> PathBuf {
    let run = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/explanations/stored").join(name);
    let (_, plan, record) = read_files(&run).expect("a stored run");
    let outcome = read_recording(&run, &plan, &record.expect("a record")).expect("a recording").result;
    let explanation = find_explanation(&plan.config, &outcome);
    saved(name, &run_page(&plan, &outcome, explanation, Shrinking::None, "squall replay report.html", None))
}

/// Replaces the search of a list, and returns the last cell of each row.
fn search(page: &Page<'_>, list: &str, query: &str) -> Vec<String> {
    let field = format!("document.getElementById('{list}-search')");
    page.evaluate(&format!("{field}.value = {}; {field}.dispatchEvent(new Event('input'))", json!(query)));
    page.texts(&format!("#{list}-rows tr[data-target] td:last-child"))
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_is_down_from_its_crash_on_and_not_a_step_earlier() {
    let Some(browser) = Browser::start() else { return };
    for name in ["storage-crash-point", "trial-sans-io-missing-sync"] {
        let page = browser.open(&stored_page(name), WIDTH, HEIGHT, false);
        page.screenshot(&directory().join(format!("{name}.png")));
        page.press("/");
        let crash = search(&page, "events", "\"n1 crashes\" -down -power").pop().expect("a crash");
        page.click("#events-rows tr[data-target]:last-child");
        page.click("#tab-moment");
        let is_down = || page.lines("#server-states tbody tr:first-child").contains("down");
        assert!(page.lines("#selected strong") == crash && is_down(), "{}", page.lines("#panel-moment"));
        let time = page.lines("#selected .time");
        page.press("ArrowLeft");
        assert!(page.lines("#selected .time") == time && !is_down(), "{}", page.lines("#panel-moment"));
        assert_harmless(&page);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn messages_are_searched_and_followed_and_back_undoes_a_click() {
    let Some(browser) = Browser::start() else { return };
    let file = stored_page("server-deposed-leader");
    let page = browser.open(&file, WIDTH, HEIGHT, false);
    assert_eq!(page.text("copy.title"), format!("squall replay {}", file.display()));
    let opened = page.lines("#selected strong");
    page.press("/");
    assert_eq!(page.text("document.activeElement.id"), "events-search");
    let replies = search(&page, "events", "sends reply done");
    assert!(!replies.is_empty() && replies.iter().all(|row| row.ends_with(": done")), "{replies:?}");
    assert!(search(&page, "events", "Ok(*").is_empty() && search(&page, "events", "repl").is_empty());
    assert!(!search(&page, "events", "repl*").is_empty());

    // A written value is in the content of the messages that replicate it, and not in their text.
    let value = replies[0].split([' ', ')']).find(|word| word.starts_with("900")).expect("a value");
    page.choose("events-node", "n2");
    let carriers = search(&page, "events", &format!("{value} -client receives"));
    assert!(!carriers.is_empty() && carriers.iter().all(|row| row.starts_with("n2 ")), "{carriers:?}");
    page.screenshot(&directory().join("events.png"));
    page.click("#events-rows tr[data-target]");
    page.click("#tab-moment");
    assert_visible(&page, "#content");
    let arrival = page.lines("#selected strong");
    page.press("m");
    assert!(page.lines("#selected strong").ends_with(" to n2") && page.lines("#content").contains(value));
    page.press("m");
    assert_eq!(page.lines("#selected strong"), arrival);
    let target = || page.text("document.querySelector('.around .current').dataset.target");
    for _ in 0..5 {
        let previous = target();
        page.evaluate("document.body.dispatchEvent(new KeyboardEvent('keydown', { key: 'ArrowRight', shiftKey: true, bubbles: true }))");
        let selected = page.lines("#selected strong");
        assert!(target() != previous && selected.trim_start_matches("on ").starts_with("n2"), "{selected}");
    }

    let before = page.lines("#selected strong");
    page.click("#steps li:last-child button");
    assert_eq!(page.lines("#selected strong"), opened);
    page.evaluate("history.back()");
    page.wait(&format!("document.querySelector('#selected strong').textContent === {}", json!(before)));
    assert_harmless(&page);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_long_run_shades_what_it_leaves_out_and_shows_no_state_there() {
    let Some(browser) = Browser::start() else { return };
    let results = command::directory();
    fs::write(results.path().join("plan"), "at 3s: duplication 100% on requests for 300ms").expect("a plan");
    let flags = "--workload append --bug no-deduplication --clients 12 --duration 4s --shrink 0s --plan plan";
    let output = done(results.path(), &format!("run {flags} --simulator event-loop"));
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let page = browser.open(&results.path().join("results/latest/report.html"), WIDTH, HEIGHT, false);
    assert!(page.lines("#server-states").contains("last write") && page.count("#overview .gap") > 0);
    let [left, top, right, bottom] = page.edges("#overview .gap");
    let middle = [f64::midpoint(left, right), f64::midpoint(top, bottom)];
    page.drag(middle, middle);
    page.screenshot(&directory().join("gap.png"));
    assert!(page.lines("#panel-moment > .cut-note").starts_with("This page leaves out"));
    assert!(page.count("#diagram .gap") > 0 && !page.lines("#server-states").contains("last write"));
    page.click("#tab-events");
    assert!(page.count("#events-rows .cut-note") > 0);

    page.click("#tab-operations");
    search(&page, "operations", "client 1");
    let clients = page.texts("#operations-rows td:nth-child(4)");
    assert!(!clients.is_empty() && clients.iter().all(|client| client == "client 1"), "{clients:?}");
    assert!(search(&page, "operations", "k1").iter().all(|row| row.contains(" k1 ")));
    assert_harmless(&page);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_long_cycle_opens_with_all_of_its_arrows() {
    let Some(browser) = Browser::start() else { return };
    for count in [3, 6] {
        let event = |(process, is_done): (u64, bool)| {
            let seen = if is_done { json!([]) } else { json!(null) };
            let next = format!("account-{}", (process + 1) % count);
            let own = ["account", "audit", "limit"].map(|name| format!("{name}-{process}"));
            let steps =
                json!([["r", own[0], seen], ["append", own[1], 1], ["r", own[2], seen], ["append", next, 1]]);
            let (kind, time_ms) = (if is_done { "ok" } else { "invoke" }, 2 * process + u64::from(is_done));
            format!(
                "{}\n",
                json!({"process": process, "type": kind, "f": "txn", "value": steps, "time_ms": time_ms})
            )
        };
        let history: String =
            (0..count).flat_map(|process| [(process, false), (process, true)]).map(event).collect();
        let results = command::directory();
        fs::write(results.path().join("cycle.jsonl"), history).expect("a file");
        done(results.path(), "check cycle.jsonl --level serializable --report report.html");
        let page = browser.open(&results.path().join("report.html"), WIDTH, HEIGHT, false);
        page.screenshot(&directory().join(format!("cycle-{count}.png")));
        assert_eq!(["#diagram .edge", "#diagram .operation"].map(|part| page.count(part)), [count; 2]);
        assert_visible(&page, "#diagram .operation, #diagram .number");
        assert!(page.lines("#panel-moment").contains("lines 5 and 6"));
        page.press("+");
        assert!(page.count("#diagram .edge") >= 2, "an arrow leads to the edge of the view");
        assert_harmless(&page);
    }
}
