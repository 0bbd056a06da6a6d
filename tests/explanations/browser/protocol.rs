//! Tests the views of a server's protocol in a real browser: roles, message types, the write's path and logs.
//!
//! The server puts markup into its logs and messages.

use super::client::{Browser, Page};
use super::picture::{count, text};
use super::{assert_harmless, directory};
use crate::explanations::observed::failover;
use crate::explanations::report_sample::HOSTILE;

const REPORT: &str = "results/latest/report.html";

/// Returns the text of all matching elements, one per line.
fn texts(page: &Page<'_>, selector: &str) -> String {
    page.text(&format!(
        "[...document.querySelectorAll('{selector}')].map((one) => one.textContent).join('\\n')"
    ))
}

#[test]
fn a_failover_is_drawn_with_roles_message_types_and_the_path_of_the_write() {
    let Some(cluster) = failover("loud", "") else { return };
    let browser = Browser::start();
    for (width, dark) in [(1400, false), (390, true)] {
        let page = browser.open(&cluster.0.path().join(REPORT), width, 1100, dark);
        page.screenshot(&directory().join(format!("failover-{width}.png")));
        for (selector, expected) in [
            ("#picture .label.leads", "leader, term 41"),
            ("#picture .type", "append"),
            ("#picture .type", "</script><img"),
            ("#logs-lines", HOSTILE[0]),
            ("#write-path tbody th", "n1\nn2\nn3"),
            ("#write-path tr:first-child .stage-acknowledged", " ms"),
        ] {
            let found = texts(&page, selector);
            assert!(found.contains(expected), "{selector} at {width}: {found}");
        }
        assert_eq!(count(&page, "#write-path tr:last-child .stage-none"), 7, "n3 never saw the write");
        assert_eq!(count(&page, "img, main script"), 0);
        assert_eq!(page.evaluate("document.documentElement.scrollWidth"), width);
        assert_harmless(&page);
    }
}

#[test]
fn an_election_that_the_explanation_omits_is_not_folded_away() {
    let Some(cluster) = failover("loud", "") else { return };
    let mut record: serde_json::Value = serde_json::from_str(&cluster.file("run.json")).expect("JSON");
    let steps = record["story"]["steps"].as_array_mut().expect("steps");
    steps.drain(..steps.len() - 1);
    std::fs::write(cluster.0.path().join("results/latest/run.json"), record.to_string()).expect("a file");
    assert_eq!(cluster.squall("report results/latest").0, 0);
    let browser = Browser::start();
    let page = browser.open(&cluster.0.path().join(REPORT), 1400, 1100, false);
    assert_eq!(count(&page, "#picture .number"), 1);
    // Events inside a fold are not drawn.
    let drawn = texts(&page, "#picture .step");
    assert!(drawn.contains("n2 becomes leader in term 42") && drawn.contains("n1 steps down"), "{drawn}");
    assert_harmless(&page);
}

/// True if the selected step's row, its marker in the diagram and the lane names are all on screen.
const SELECTION_IS_VISIBLE: &str = "['#story-steps .current', '#picture .number.current', '#picture .names']
    .every((selector) => [...document.querySelectorAll(selector)].some((part) => {
        const { x, y, width, height } = part.getBoundingClientRect();
        return document.elementsFromPoint(x + width / 2, y + height / 2).some((hit) => part.contains(hit));
    }))";

#[test]
fn thirty_steps_are_rows_and_the_diagram_follows_the_selected_one() {
    let Some(cluster) = failover("loud", "") else { return };
    let mut record: serde_json::Value = serde_json::from_str(&cluster.file("run.json")).expect("JSON");
    let steps = record["story"]["steps"].as_array_mut().expect("steps");
    let last = steps.last().expect("a step").clone();
    let end_us = last["at_us"].as_u64().expect("a time");
    *steps = vec![last; 30];
    for (step, number) in steps.iter_mut().zip(1_u64..) {
        step["at_us"] = (end_us * number / 30).into();
    }
    std::fs::write(cluster.0.path().join("results/latest/run.json"), record.to_string()).expect("a file");
    assert_eq!(cluster.squall("report results/latest").0, 0);
    let browser = Browser::start();
    for width in [1000, 390] {
        let page = browser.open(&cluster.0.path().join(REPORT), width, 1000, false);
        let are_rows = "[...document.querySelectorAll('#story-steps li')].every((row) => row.offsetWidth === row.parentElement.clientWidth)";
        assert_eq!(page.evaluate(are_rows), true, "at {width}");
        page.evaluate("document.getElementById('story-steps').scrollIntoView()");
        page.settle();
        assert_eq!(page.evaluate(SELECTION_IS_VISIBLE), true, "on opening at {width}");
        for step in [0, 15, 29] {
            page.evaluate("scrollTo(0, 0)");
            page.evaluate(&format!("document.querySelectorAll('#story-steps button')[{step}].click()"));
            page.settle();
            assert_eq!(page.evaluate(SELECTION_IS_VISIBLE), true, "step {step} at {width}");
        }
        assert_harmless(&page);
    }
}

#[test]
fn logs_are_searched_and_lead_to_the_diagram() {
    let Some(cluster) = failover("loud", "") else { return };
    let browser = Browser::start();
    let page = browser.open(&cluster.0.path().join(REPORT), 1400, 1100, false);
    let type_in = |query: &str| query.chars().for_each(|letter| page.press(&letter.to_string()));
    page.evaluate("document.getElementById('logs-search').focus()");
    // The slash and the minus are also shortcuts of the timeline.
    type_in("</SCR -=41");
    let expected = format!("INFO election_won note=\"{}\" term=42", HOSTILE[0]);
    assert_eq!(texts(&page, "#logs-lines td:last-child"), expected);
    page.evaluate("document.querySelector('#logs-lines a').click()");
    assert!(text(&page, "moment-event").starts_with("n2 "));
    assert!(text(&page, "moment-log").contains("election_won"));
    page.evaluate("{ const node = document.getElementById('logs-node'); node.value = 'n3'; node.dispatchEvent(new Event('change')); }");
    assert_eq!(text(&page, "logs-count"), "no matching lines");
    assert_harmless(&page);
}
