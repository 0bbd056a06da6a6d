//! Tests the views of a server's protocol in a real browser: roles, message types, the write's path and logs.
//!
//! The server puts markup into its logs and messages.

use std::path::PathBuf;

use serde_json::Value;

use super::client::Browser;
use super::markup::assert_stays_text;
use super::{HEIGHT, WIDTH, assert_harmless, assert_visible, directory};
use crate::common::replicas::Replicas;
use crate::explanations::observed::failover;
use crate::explanations::report_sample::HOSTILE;

fn report(cluster: &Replicas) -> PathBuf {
    cluster.0.path().join("results/latest/report.html")
}

/// Changes the steps of the stored explanation, and writes the report again.
fn edit_steps(cluster: &Replicas, edit: impl FnOnce(&mut Vec<Value>)) {
    let mut record: Value = serde_json::from_str(&cluster.file("run.json")).expect("JSON");
    edit(record["story"]["steps"].as_array_mut().expect("steps"));
    std::fs::write(cluster.0.path().join("results/latest/run.json"), record.to_string()).expect("a file");
    assert_eq!(cluster.squall("report results/latest").0, 0);
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn a_failover_is_drawn_with_roles_message_types_and_the_path_of_the_write() {
    let Some((browser, cluster)) = Browser::start().zip(failover("loud", "")) else { return };
    for (width, dark) in [(WIDTH, false), (390, true)] {
        let page = browser.open(&report(&cluster), width, HEIGHT, dark);
        page.screenshot(&directory().join(format!("failover-{width}.png")));
        assert_stays_text(&page);
        page.click("#steps li:first-child button");
        for (selector, expected) in [
            ("#diagram .span.leader", "leader, term 41"),
            ("#write-path td:first-child", "n1\nn2\nn3"),
            ("#write-path tr:first-child .stage-acknowledged", " ms"),
        ] {
            let found = page.lines(selector);
            assert!(found.contains(expected), "{selector} at {width}: {found}");
        }
        assert_eq!(page.count("#write-path tr:last-child .stage-none"), 7, "n3 never saw the write");
        // A message has its type as a label once it is selected.
        for expected in ["append", "</script>"] {
            let events = crate::common::page::embedded(&cluster.file("report.html"));
            let labels = events["observations"]["labels"].as_object().expect("labels");
            let is_wanted = |label: &Value| label.as_str().is_some_and(|label| label.starts_with(expected));
            let (id, _) = labels.iter().find(|(_, label)| is_wanted(label)).expect("such a message");
            page.evaluate(&format!("location.hash = 'event={id}'"));
            page.settle();
            assert!(page.lines("#diagram .type.current").starts_with(expected), "{expected} at {width}");
        }
        assert_eq!(page.count("img, main script"), 0);
        assert_eq!(page.evaluate("document.documentElement.scrollWidth"), width);
        assert_harmless(&page);
    }
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn an_election_that_the_explanation_omits_is_drawn() {
    let Some((browser, cluster)) = Browser::start().zip(failover("loud", "")) else { return };
    edit_steps(&cluster, |steps| drop(steps.drain(..steps.len() - 1)));
    let page = browser.open(&report(&cluster), WIDTH, HEIGHT, false);
    assert_eq!(page.count("#diagram .number"), 1);
    let drawn = page.lines("#diagram .span.leader");
    assert!(drawn.contains("n1: leader, term 41") && drawn.contains("n2: leader, term 42"), "{drawn}");
    assert_harmless(&page);
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn the_list_and_the_diagram_scroll_to_each_of_sixty_steps() {
    let Some((browser, cluster)) = Browser::start().zip(failover("loud", "")) else { return };
    edit_steps(&cluster, |steps| {
        let last = steps.last().expect("a step").clone();
        let end_us = last["at_us"].as_u64().expect("a time");
        *steps = vec![last; 60];
        for (step, number) in steps.iter_mut().zip(1_u64..) {
            step["at_us"] = (end_us * number / 60).into();
        }
    });
    for (width, height) in [(1000, HEIGHT), (390, 1600)] {
        let page = browser.open(&report(&cluster), width, height, false);
        for step in [None, Some(1), Some(30), Some(60)] {
            if let Some(step) = step {
                page.evaluate(&format!(
                    "document.querySelector('#steps li:nth-child({step}) button').click()"
                ));
            }
            assert_visible(&page, "#steps .current");
            assert_visible(&page, "#diagram .number.current");
            assert_visible(&page, "#diagram .lane-name.server");
        }
        assert_harmless(&page);
    }
}

#[test]
#[ignore = "slow: .ci/long browsers"]
fn logs_are_searched_and_lead_to_the_diagram() {
    let Some((browser, cluster)) = Browser::start().zip(failover("loud", "")) else { return };
    let page = browser.open(&report(&cluster), WIDTH, HEIGHT, false);
    page.click("#tab-logs");
    // The slash and the minus are also keys of the page.
    "/</SCR* -=41".chars().for_each(|letter| page.press(&letter.to_string()));
    let expected = format!("INFO election_won note=\"{}\" term=42", HOSTILE[0]);
    assert_eq!(page.lines("#logs-rows td:last-child"), expected);
    page.click("#logs-rows button");
    assert_eq!(page.lines("#diagram .event.current"), format!("n2 logs: {expected}"));
    page.choose("logs-filter", "n3");
    assert_eq!(page.lines("#logs-count"), "no matches");
    assert_harmless(&page);
}
