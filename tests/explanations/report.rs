//! Tests a run's HTML report: its structure, embedded data and protection against markup injection.
//!
//! `tests/explanations/browser` tests the page in a browser.

use std::collections::BTreeMap;
use std::fs;

use base64::Engine as _;
use hmac_sha256::Hash;
use serde_json::{Value, json};
use squall_engine::trial::{EnabledBug, Simulator};
use squall_pipeline::explanation::find_explanation;
use squall_pipeline::report::{Shrinking, run_page};
use squall_report::{PageData, render_page};
use squall_soak::mutants::planted_failures;

use crate::common::command::{directory, done, stderr};
use crate::common::experiments::experiment_of;
use crate::common::page::{DATA, between, embedded};
use crate::explanations::report_sample::{REGISTER, WRITE_SKEW, hostile, recorded, stale_read};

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
    insta::assert_snapshot!(skeleton(&render_page(&stale_read(700))));
}

#[test]
fn the_report_of_a_valid_history_has_no_explanation() {
    let page = render_page(&recorded());
    let data = embedded(&page);
    assert_eq!([&data["title"], &data["cause"]], [&json!("No violation was found"), &Value::Null]);
    assert!(page.contains("<header id=\"banner\" class=\"banner valid\">"));
}

#[test]
fn the_policy_admits_only_the_embedded_script_and_style() {
    let page = render_page(&stale_read(60));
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
    let benign = render_page(&stale_read(120));
    let page = render_page(&hostile());
    assert_eq!(skeleton(&page), skeleton(&benign), "values of a run appear only in the data block");
    let block = between(&page, DATA, "</script>");
    assert!(!block.contains('<') && !block.contains('\u{2028}') && !block.contains('\u{2029}'));
    assert!(block.contains("\\u003c/script>\\u003cimg src=x onerror=alert(1)>"));
    assert!(block.contains("\\u003c!--\\u003cscript>") && block.contains("a\\u2028b\\u2029c"));
    assert_eq!(page.matches("</script>").count(), 2);
}

/// Decodes the report's columnar operation data, as `data.js` does.
fn decoded(data: &Value) -> Vec<Value> {
    let columns = &data["operations"];
    let number = |name: &str, id: usize| columns[name][id].as_i64().expect("an integer");
    let index = |name: &str, id: usize| usize::try_from(number(name, id)).ok();
    let word = |name: &str, id: usize| index(name, id).map(|index| &columns["words"][index]);
    let (mut time, mut sequence) = (0, 0);
    let (mut operations, mut processes, mut texts) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for id in 0..columns["process"].as_array().expect("a column").len() {
        time += number("invoke_us", id);
        sequence += number("invoke_sequence", id);
        let process = columns["process"][id].as_str().expect("a string").parse::<u64>();
        processes.extend(process.map(|process| (number("client", id), process)));
        let text: &mut Vec<u16> = texts.entry((number("function", id), number("key", id))).or_default();
        text.truncate(index("text_shared", id).expect("a length"));
        text.extend(columns["text_rest"][id].as_str().expect("a string").encode_utf16());
        let after = number("complete_us", id);
        let moment = |time: i64, sequence: i64| json!({ "time_us": time, "sequence": sequence });
        let complete = (after >= 0).then(|| moment(time + after, sequence + number("complete_sequence", id)));
        let outcome = ["ok", "fail", "info"][index("outcome", id).expect("an outcome")];
        operations.push(json!({
            "id": id, "process": processes[&number("client", id)], "client": number("client", id),
            "function": word("function", id), "key": word("key", id),
            "text": String::from_utf16(text).expect("whole characters"),
            "invoke": moment(time, sequence), "complete": complete, "outcome": outcome,
            "error": word("error", id), "node": word("node", id), "attempts": word("attempts", id),
        }));
    }
    operations
}

/// Returns the words for each operation of a report.
fn operation_words(data: &Value) -> Value {
    decoded(data).iter().map(|operation| operation["text"].clone()).collect()
}

#[test]
fn the_page_holds_all_operations_of_the_run() {
    let mut echoed = recorded();
    echoed.operations.iter_mut().for_each(|operation| operation.output = Some(operation.input.clone()));
    for data in [stale_read(700), hostile(), recorded(), echoed] {
        let embedded = embedded(&render_page(&data));
        let operations = decoded(&embedded);
        assert_eq!(operations.len(), data.operations.len());
        for (found, operation) in operations.iter().zip(&data.operations) {
            let call = format!("{} {}", operation.function, operation.key.as_deref().expect("a key"));
            let input =
                if operation.input.is_empty() { String::new() } else { format!(" {}", operation.input) };
            let output = operation.output.as_ref().map(|output| format!(" -> {output}")).unwrap_or_default();
            let mut expected = serde_json::to_value(operation).expect("plain data");
            expected["text"] = format!("{call}{input}{output}").into();
            expected.as_object_mut().expect("fields").retain(|name, _| name != "input" && name != "output");
            assert_eq!(found, &expected);
        }
        assert_eq!(embedded["meta"], serde_json::to_value(&data.meta).expect("plain data"));
        // The page has the wrong operation as a mark, and not as a step.
        let proofs: Vec<_> =
            data.violations.iter().map(squall::checker::Violation::without_wrong_operation).collect();
        assert_eq!(embedded["violations"], serde_json::to_value(proofs).expect("plain data"));
        assert_eq!(embedded["faults"], serde_json::to_value(&data.faults).expect("plain data"));
    }
}

#[test]
fn the_same_run_gives_the_same_bytes() {
    assert_eq!(render_page(&stale_read(700)), render_page(&stale_read(700)));
}

#[test]
fn the_page_stays_small_with_ten_thousand_operations() {
    let few = render_page(&stale_read(700)).len();
    let many = render_page(&stale_read(10_000)).len();
    println!("{few} bytes with 700 operations, {many} with 10,000");
    assert!(few < 220_000, "{few} bytes for 700 operations");
    assert!(many < 400_000, "{many} bytes for 10,000 operations");
}

#[test]
fn the_header_names_the_violation_in_plain_words() {
    let header = |mut data: PageData| {
        data.meta.workload = "register".into();
        let data = embedded(&render_page(&data));
        json!([data["heading"], data["title"], data["notation"][0][0]])
    };
    let verdict = "invalid: register is not linearizable";
    assert_eq!(header(stale_read(50)), json!([verdict, "A read returned stale data", "u"]));
    let mut general = stale_read(50);
    (general.violations[0].kind, general.violations[0].key) = ("not-linearizable".into(), None);
    let first = general.violations[0].operations[0].to_string();
    assert_eq!(header(general), json!([verdict, "No order of the operations explains their results", first]));
}

/// Checks an invalid history, and returns the data of its report.
fn checked(name: &str, history: &str) -> Value {
    let directory = directory();
    fs::write(directory.path().join(name), history).expect("a file");
    let output = done(directory.path(), &format!("check {name} --report report.html"));
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    embedded(&fs::read_to_string(directory.path().join("report.html")).expect("a report"))
}

#[test]
fn a_write_skew_has_the_checkers_words_and_no_times() {
    // In a list, the checker reads nil as empty.
    let report = checked("skew.edn", &WRITE_SKEW.replace("[:r :y []]", "[:r :y nil]"));
    let words = operation_words(&report);
    let steps = &report["violations"][0]["steps"];
    for (id, words) in words.as_array().expect("words").iter().enumerate() {
        assert_eq!(steps[id], format!("T{id} by process {id}: {}", words.as_str().expect("a string")));
    }
    assert_eq!(words[0], "read x -> [], append y 1");
    assert_eq!([&report["clock"], &report["meta"]["simulated_us"]], [&json!("ordered"), &json!(0)]);
    let witness = &report["witness"];
    assert_eq!(witness["operations"][0]["parts"], json!(["read x -> []", "append y 1"]));
    // Each arrow leads from a read to the append that it missed.
    assert_eq!([&witness["arrows"][0]["parts"], &witness["arrows"][1]["parts"]], [&json!([0, 1]); 2]);
    assert_eq!([&witness["wrong"], &witness["is_cycle_wrong"]], [&json!([]), &json!(true)]);
}

#[test]
fn a_stale_read_is_blamed_and_follows_a_legal_order() {
    let report = checked("register.jsonl", REGISTER);
    let words = ["write 1", "read -> 1", "write 2", "read -> 2", "read -> 1", "read -> 2"];
    assert_eq!(operation_words(&report), json!(words));
    assert_eq!([&report["clock"], &report["witness"]["wrong"]], [&json!("timed"), &json!([4])]);
    let step = |(operation, state)| json!({ "operation": operation, "state": state });
    assert_eq!(report["witness"]["legal_order"], json!([(0, "1"), (1, "1"), (2, "2"), (3, "2")].map(step)));
}

#[test]
fn the_primaries_are_the_leaders_of_a_primary_backup_cluster() {
    let plan = planted_failures()
        .into_iter()
        .find(|plan| plan.config.bugs == [EnabledBug::everywhere("read-not-forwarded")])
        .expect("a plan");
    let experiment = experiment_of(&plan).expect("a plan").with_simulator(Simulator::EventLoop);
    let outcome = experiment.execute_traced(&plan);
    let report = embedded(&run_page(
        &plan,
        &outcome,
        find_explanation(&plan.config, &outcome),
        Shrinking::None,
        "",
        None,
    ));
    let roles = report["observations"]["roles"].as_array().expect("roles");
    assert_eq!(json!([roles[0]["node"], roles[0]["label"]]), json!(["n2", "primary in view 1"]));
    assert!(!report.to_string().contains("from traffic"), "the view service is no leader");
}

#[test]
fn the_faults_of_squalls_own_history_are_spans_and_none_is_called_the_cause() {
    let event = |(ms, process, kind, f, value): (u64, Value, &str, &str, Value)| {
        let time = ms * 1_000_000;
        format!(
            "{}\n",
            json!({"index": ms, "time": time, "process": process, "type": kind, "f": f, "value": value, "node": "n1"})
        )
    };
    let fault = |ms, phase, words: &str| (ms, json!("nemesis"), "info", phase, json!(words));
    let history = [
        (1, json!(0), "invoke", "write", json!(1)),
        (2, json!(0), "ok", "write", json!(1)),
        fault(3, "begin", "bit-flip n1"),
        fault(4, "begin", "isolate n2"),
        fault(5, "end", "bit-flip n1"),
        fault(6, "withheld", "crash n3: too many servers are down"),
        (7, json!(1), "invoke", "read", Value::Null),
        (8, json!(1), "ok", "read", Value::Null),
    ];
    let report = checked("history.jsonl", &history.map(event).concat());
    let span = |fault: &Value| {
        json!([fault["kind"], fault["start_us"], fault["end_us"], fault["withheld"].is_null()])
    };
    let spans: Value = report["faults"].as_array().expect("faults").iter().map(span).collect();
    let expected = json!([
        ["bit-flip", 3_000, 5_000, true],
        ["isolate", 4_000, null, true],
        ["crash", 6_000, 6_000, false]
    ]);
    assert_eq!(spans, expected);
    assert_eq!(report["faults"][0]["description"], "bit-flip n1");
    assert!(
        report["story"].is_null() && report["cause"].as_str().expect("a sentence").starts_with("Unknown")
    );
}
