//! Markup in a user's values, logs, messages and annotations stays text in every pane.

use squall_engine::trial::Simulator;
use squall_pipeline::explanation::find_explanation;
use squall_pipeline::report::{Shrinking, run_page};
use squall_soak::mutants::planted_failures;

use super::client::{Browser, Page};
use super::{HEIGHT, WIDTH, assert_harmless, assert_visible, page_file, saved, visit_tabs};
use crate::checking::bindings;
use crate::common::experiments::experiment_of;
use crate::explanations::report_sample::{HOSTILE, hostile, recorded};

/// Shows every tab and both views, and asserts that no markup has become an element.
pub(super) fn assert_stays_text(page: &Page<'_>) {
    visit_tabs(page);
    for key in ["0", "v"] {
        page.press(key);
        assert_eq!(page.count("img, header script, main script, [onload], [onerror]"), 0);
    }
    assert_harmless(page);
}

#[test]
#[ignore = "slow: .ci/run"]
fn markup_in_values_stays_text() {
    let Some(browser) = Browser::start() else { return };
    let page = browser.open(&page_file("hostile", &hostile()), WIDTH, HEIGHT, false);
    assert_stays_text(&page);
    assert_eq!(page.lines("#evidence"), format!("{}.", HOSTILE.concat()));
    assert_eq!(page.lines("#run-facts code"), HOSTILE[3]);
    for text in HOSTILE {
        for pane in ["#steps", "#operations-rows"] {
            assert!(page.lines(pane).contains(text), "{pane} lacks {text}");
        }
    }
    page.press("0");
    assert!(page.lines("#diagram .fault").contains(HOSTILE[3]));
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn annotations_are_drawn_and_stay_text() {
    let Some(browser) = Browser::start() else { return };
    let markup = HOSTILE.concat();
    let annotation = serde_json::json!(
        {"tag": markup, "start": 5, "end": 45, "text": markup, "details": markup, "background_color": markup}
    );
    let task = serde_json::json!({"draw": {
        "model": "register", "check": "linearizable", "verdict": "valid", "violations": [],
        "annotations": [annotation], "has_nanoseconds": false,
    }});
    let mut operations = bindings::stale_read();
    operations[1]["description"] = markup.as_str().into();
    let answer = bindings::exchange(2, &task, &operations, &mut |_| None);
    let file = saved("annotated", answer["page"].as_str().expect("a page"));
    let page = browser.open(&file, WIDTH, HEIGHT, false);
    assert_stays_text(&page);
    assert_eq!(page.texts("#annotation-table td"), [markup.as_str(); 3], "no times are shown");
    assert_eq!(page.lines("#diagram .note"), markup);
    assert_eq!(page.texts("#operations-rows tr:first-child td"), ["#0", "process 0", "succeeded", &markup]);
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn failures_of_every_mode_are_drawn_and_their_texts_stay_text() {
    let Some(browser) = Browser::start() else { return };
    for plan in planted_failures().iter().step_by(13) {
        let experiment = experiment_of(plan).expect("a plan").with_simulator(Simulator::EventLoop);
        let mut outcome = experiment.execute_traced(plan);
        for entry in &mut outcome.trace {
            entry.words += HOSTILE[0];
            entry.detail += HOSTILE[3];
            entry.shows.iter_mut().for_each(|(_, value)| *value += HOSTILE[0]);
        }
        let report =
            run_page(plan, &outcome, find_explanation(&plan.config, &outcome), Shrinking::None, "", None);
        let page = browser.open(&saved(&plan.config.bugs[0].to_string(), &report), WIDTH, HEIGHT, false);
        assert_visible(&page, "#diagram .number.current");
        assert_stays_text(&page);
    }
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn problems_of_a_page_are_detected() {
    let Some(browser) = Browser::start() else { return };
    let page = browser.open(&page_file("watched", &recorded()), WIDTH, HEIGHT, false);
    assert_harmless(&page);
    page.evaluate(
        "{ const image = new Image(); image.src = 'http://127.0.0.1:9/x.png'; document.body.append(image); }",
    );
    page.settle();
    assert!(!page.problems().is_empty(), "a blocked request must be detected");
}
