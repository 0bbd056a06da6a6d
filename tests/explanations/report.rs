//! Tests a run's HTML report: its structure, embedded data and protection against markup injection.
//!
//! `tests/explanations/browser` tests the page in a browser.

use std::collections::BTreeMap;

use crate::common::page::{DATA, between, embedded};
use crate::explanations::report_sample::{hostile, recorded, stale_read};
use base64::Engine as _;
use hmac_sha256::Hash;
use serde_json::Value;
use squall::report::data::{ReportData, ReportOperation};
use squall::report::render;

const SCRIPT: &str = "<script type=\"module\">";

/// Returns the page without the embedded style, script and data.
fn skeleton(page: &str) -> String {
    let mut shown = page.to_owned();
    for (open, close) in [("<style>", "</style>"), (DATA, "</script>"), (SCRIPT, "</script>")] {
        let embedded = between(&shown, open, close).to_owned();
        shown = shown.replace(&format!("{open}{embedded}"), &format!("{open}…"));
    }
    for source in ["script-src 'sha256-", "style-src 'sha256-"] {
        let hash = between(&shown, source, "'").to_owned();
        shown = shown.replace(&hash, "…");
    }
    shown
}

#[test]
fn skeleton_of_a_failure() {
    insta::assert_snapshot!(skeleton(&render(&stale_read(700))));
}

#[test]
fn the_report_of_a_valid_history_has_no_explanation() {
    let page = skeleton(&render(&recorded()));
    assert!(!page.contains("id=\"why\""));
    assert!(page.contains("<header id=\"banner\" class=\"banner valid\">"));
}

#[test]
fn a_run_without_operations_has_no_timeline() {
    let mut data = recorded();
    data.operations.clear();
    let page = skeleton(&render(&data));
    assert!(!page.contains("<canvas"));
    assert!(page.contains("id=\"statistics\""));
}

#[test]
fn the_policy_admits_only_the_embedded_script_and_style() {
    let page = render(&stale_read(60));
    let hash = |text: &str| base64::engine::general_purpose::STANDARD.encode(Hash::hash(text.as_bytes()));
    let script = hash(between(&page, SCRIPT, "</script>"));
    let style = hash(between(&page, "<style>", "</style>"));
    let policy = format!(
        "default-src 'none'; script-src 'sha256-{script}'; style-src 'sha256-{style}'; img-src data:"
    );
    assert_eq!(between(&page, "http-equiv=\"Content-Security-Policy\" content=\"", "\""), policy);
    assert!(!page.contains(" style=\""), "the policy forbids style attributes");
    assert!(
        !page.contains("://") || !between(&page, SCRIPT, "</script>").contains("fetch("),
        "nothing is loaded"
    );
}

#[test]
fn values_of_a_run_cannot_change_the_page() {
    let benign = render(&stale_read(120));
    let page = render(&hostile());
    assert_eq!(skeleton(&page), skeleton(&benign), "values of a run appear only in the data block");
    let block = between(&page, DATA, "</script>");
    assert!(!block.contains('<') && !block.contains('\u{2028}') && !block.contains('\u{2029}'));
    assert!(block.contains("\\u003c/script>\\u003cimg src=x onerror=alert(1)>"));
    assert!(block.contains("\\u003c!--\\u003cscript>") && block.contains("a\\u2028b\\u2029c"));
    assert_eq!(page.matches("</script>").count(), 2);
}

/// Decodes the report's columnar operation data, as `model.js` does.
fn decoded(data: &Value) -> Vec<ReportOperation> {
    let columns = &data["operations"];
    let number = |name: &str, id: usize| columns[name][id].as_i64().expect("an integer");
    let word = |name: &str, id: usize| {
        usize::try_from(number(name, id))
            .ok()
            .map(|index| columns["words"][index].as_str().expect("a word").to_owned())
    };
    let mut outputs: Vec<(Option<String>, Vec<u16>)> = Vec::new();
    let (mut time, mut sequence) = (0, 0);
    let (mut operations, mut processes) = (Vec::new(), BTreeMap::new());
    let (mut numbers, mut written) = (BTreeMap::new(), BTreeMap::new());
    for id in 0..columns["process"].as_array().expect("a column").len() {
        time += number("invoke_us", id);
        sequence += number("invoke_sequence", id);
        let process = columns["process"][id].as_str().expect("a string").parse::<u64>();
        processes.extend(process.map(|process| (number("client", id), process)));
        let key = word("key", id);
        let position = outputs.iter().position(|(of, _)| *of == key).unwrap_or_else(|| {
            outputs.push((key.clone(), Vec::new()));
            outputs.len() - 1
        });
        let mut input = columns["input"][id].clone();
        if let Some(difference) = input.as_i64() {
            let last: &mut i64 = numbers.entry(number("client", id)).or_default();
            *last += difference;
            written.insert(key.clone(), last.to_string());
            input = last.to_string().into();
        }
        let output = Some(number("output_shared", id)).filter(|shared| *shared != -1).map(|shared| {
            match usize::try_from(shared) {
                Ok(shared) => outputs[position].1.truncate(shared),
                Err(_) => outputs[position].1 = written[&key].encode_utf16().collect(),
            }
            outputs[position].1.extend(columns["output_rest"][id].as_str().expect("a string").encode_utf16());
            String::from_utf16(&outputs[position].1).expect("whole characters")
        });
        let after = number("complete_us", id);
        let moment = |time: i64, sequence: i64| serde_json::json!({ "time_us": time, "sequence": sequence });
        let complete = (after >= 0).then(|| moment(time + after, sequence + number("complete_sequence", id)));
        let outcome = ["ok", "fail", "info"][usize::try_from(number("outcome", id)).expect("an outcome")];
        let operation = serde_json::json!({
            "id": id, "process": processes[&number("client", id)], "client": number("client", id),
            "function": word("function", id), "key": key, "input": input, "output": output,
            "invoke": moment(time, sequence), "complete": complete,
            "outcome": outcome, "error": word("error", id), "node": word("node", id),
        });
        operations.push(serde_json::from_value(operation).expect("an operation"));
    }
    operations
}

#[test]
fn the_page_holds_all_operations_of_the_run() {
    let mut echoed = recorded();
    echoed.operations.iter_mut().for_each(|operation| operation.output = Some(operation.input.clone()));
    for data in [stale_read(700), hostile(), recorded(), echoed] {
        let embedded = embedded(&render(&data));
        assert_eq!(decoded(&embedded), data.operations);
        assert_eq!(embedded["meta"], serde_json::to_value(&data.meta).expect("plain data"));
        assert_eq!(embedded["violations"], serde_json::to_value(&data.violations).expect("plain data"));
        assert_eq!(embedded["faults"], serde_json::to_value(&data.faults).expect("plain data"));
    }
}

#[test]
fn the_same_run_gives_the_same_bytes() {
    assert_eq!(render(&stale_read(700)), render(&stale_read(700)));
}

#[test]
fn the_page_stays_small_with_ten_thousand_operations() {
    let few = render(&stale_read(700)).len();
    let many = render(&stale_read(10_000)).len();
    println!("{few} bytes with 700 operations, {many} with 10,000");
    assert!(few < 220_000, "{few} bytes for 700 operations");
    assert!(many < 400_000, "{many} bytes for 10,000 operations");
}

#[test]
fn the_heading_is_a_sentence_with_the_key() {
    let heading = |mut data: ReportData| {
        data.meta.workload = "register".into();
        embedded(&render(&data))["heading"].clone()
    };
    assert_eq!(heading(stale_read(50)), "invalid: register is not linearizable (a stale read on key u)");
    let mut general = stale_read(50);
    (general.violations[0].kind, general.violations[0].key) = ("not-linearizable".into(), None);
    assert_eq!(heading(general), "invalid: register is not linearizable");
}
