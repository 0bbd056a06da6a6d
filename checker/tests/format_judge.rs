//! Checks recorded histories from raw bytes, with automatic format and model detection.

use insta::assert_snapshot;
use squall_checker::format::{Format, Recording};
use squall_checker::judge::{FailedCas, JudgeOptions, Model, RecordingVerdict, judge};
use squall_checker::{Bounds, Verdict};

use crate::common::judged as verified;

fn read_and_judged<'a>(
    name: &'a str,
    text: &'a str,
    options: &JudgeOptions,
) -> (Recording<'a>, RecordingVerdict<'a>) {
    verified::judged(name, text, options, &Bounds::default()).unwrap_or_else(|error| panic!("{error}"))
}

fn judged<'a>(name: &'a str, text: &'a str, options: &JudgeOptions) -> RecordingVerdict<'a> {
    read_and_judged(name, text, options).1
}

/// Lists the verdict, the model and the violations.
fn summary(name: &str, text: &str) -> String {
    let (recorded, judged) = read_and_judged(name, text, &JudgeOptions::default());
    let operations = judged.operations;
    let mut lines = vec![format!(
        "{} ({}, {}): {} ok, {} fail, {} info",
        judged.outcome.verdict,
        recorded.format(),
        judged.model,
        operations.ok,
        operations.fail,
        operations.info
    )];
    lines.extend(judged.outcome.reason.clone());
    lines.extend(judged.outcome.violations.iter().map(|violation| {
        // Other tests check the explanations of the search.
        if violation.check != "exactly-once" {
            return violation.check.clone();
        }
        let places: Vec<_> = violation.operations.iter().map(|id| recorded.line(*id)).collect();
        format!("{} {}, lines {places:?}", violation.check, violation.kind)
    }));
    lines.extend(judged.outcome.partitions.iter().map(|partition| {
        format!("{:?}: {}, {} operations", partition.key, partition.verdict, partition.operations)
    }));
    lines.join("\n")
}

fn appended(read: &str) -> String {
    [
        r#"{"process":1,"type":"invoke","f":"append","key":"k","value":4}"#,
        r#"{"process":1,"type":"ok","f":"append","key":"k","value":4}"#,
        r#"{"process":1,"type":"invoke","f":"append","key":"k","value":17}"#,
        r#"{"process":1,"type":"ok","f":"append","key":"k","value":17}"#,
        r#"{"process":2,"type":"invoke","f":"read","key":"k","value":null}"#,
        &format!(r#"{{"process":2,"type":"ok","f":"read","key":"k","value":{read}}}"#),
    ]
    .join("\n")
}

#[test]
fn verdicts_of_append_histories() {
    assert_snapshot!(summary("h.jsonl", &appended("[4,17]")), @r#"
    valid (jsonl, append): 3 ok, 0 fail, 0 info
    "k": valid, 3 operations
    "#);
    assert_snapshot!(summary("h.jsonl", &appended("[4]")), @r#"
    invalid (jsonl, append): 3 ok, 0 fail, 0 info
    exactly-once lost, lines [3, 5]
    "k": invalid, 3 operations
    "#);
    assert_snapshot!(summary("h.jsonl", &appended("[4,17,4]")), @r#"
    invalid (jsonl, append): 3 ok, 0 fail, 0 info
    exactly-once duplicated, lines [1, 5]
    exactly-once reordered, lines [1, 3, 5]
    "k": invalid, 3 operations
    "#);
    assert_snapshot!(summary("h.jsonl", &appended("[]")), @r#"
    invalid (jsonl, append): 3 ok, 0 fail, 0 info
    exactly-once lost, lines [1, 5]
    "k": invalid, 3 operations
    "#);
}

#[test]
fn a_verdict_of_a_monitor_needs_no_search_steps() {
    let text = appended("[4,17]");
    let bounds = Bounds { steps_max: 0, ..Bounds::default() };
    let verdict = |text: &str| {
        let (_, judged) = verified::judged("h.jsonl", text, &JudgeOptions::default(), &bounds).unwrap();
        judged.outcome.verdict
    };
    assert_eq!(verdict(&text), Verdict::Valid);
    let written = text.replace("append", "write").replace("[4,17]", "17");
    assert_eq!(verdict(&written), Verdict::Valid);
    let repeated = written.replace(":4}", ":17}");
    assert_eq!(verdict(&repeated), Verdict::Unknown);
}

#[test]
fn empty_histories_are_vacuous() {
    assert_snapshot!(summary("h.jsonl", ""), @r#"
    vacuous (jsonl, register): 0 ok, 0 fail, 0 info
    the history is empty: nothing to check
    "#);
    assert_snapshot!(summary("h.log", "INFO  jepsen.util - 0\t:invoke\t:read\tnil"), @r#"
    vacuous (jepsen-log, register): 0 ok, 0 fail, 1 info
    none of 1 operations completed: nothing to check
    "": vacuous, 1 operations
    "#);
    let faults = r#"{"process":"nemesis","type":"info","f":"kill","value":null}"#;
    let (recorded, judged) = read_and_judged("h.jsonl", faults, &JudgeOptions::default());
    assert_eq!((judged.outcome.verdict, recorded.fault_events()), (Verdict::Vacuous, 1));
}

#[test]
fn a_failed_cas_proves_that_the_value_differed() {
    let log = "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n1\t:invoke\t:cas\t[1 2]\n1\t:fail\t:cas\t[1 2]\t:precondition\n";
    assert_snapshot!(summary("h.log", log), @r#"
    invalid (jepsen-log, cas-register): 2 ok, 0 fail, 0 info
    linearizable
    "": invalid, 2 operations
    "#);
    assert_snapshot!(summary("h.log", &log.replace("[1 2]", "[3 2]")), @r#"
    valid (jepsen-log, cas-register): 2 ok, 0 fail, 0 info
    "": valid, 2 operations
    "#);
    let options = JudgeOptions { failed_cas: FailedCas::Ignore, ..JudgeOptions::default() };
    let judged = judged("h.log", log, &options);
    assert_eq!((judged.outcome.verdict, judged.operations.fail), (Verdict::Vacuous, 1));
}

/// The same run gets the same verdict, whether it is read from a log or from EDN.
#[test]
fn a_failed_cas_without_a_reason_proves_nothing_by_itself() {
    let log = "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n1\t:invoke\t:cas\t[1 2]\n1\t:fail\t:cas\t[1 2]\n";
    let map = |line: &str| {
        let words: Vec<&str> = line.splitn(4, '\t').collect();
        format!("{{:process {}, :type {}, :f {}, :value {}}}\n", words[0], words[1], words[2], words[3])
    };
    let edn: String = log.lines().map(map).collect();
    for (name, text) in [("h.log", log), ("h.edn", &edn)] {
        let verdict = |failed_cas| {
            let options = JudgeOptions { failed_cas, ..JudgeOptions::default() };
            judged(name, text, &options).outcome.verdict
        };
        assert_eq!(verdict(FailedCas::Evidence), Verdict::Vacuous, "{name}");
        assert_eq!(verdict(FailedCas::Always), Verdict::Invalid, "{name}");
    }
}

#[test]
fn an_empty_value_is_nil_unless_a_write_wrote_it() {
    let rows = |written: &str| {
        format!(
        "{{:process 1 :type :invoke :f :put :key 1 :value {written}}}\n{{:process 2 :type :invoke :f :get :key 2}}
         {{:process 2 :type :ok :f :get :key 2 :value \"\"}}"
    )
    };
    let verdict = |written| judged("h.edn", &rows(written), &JudgeOptions::default()).outcome.verdict;
    assert_eq!(verdict("\"a\""), Verdict::Vacuous);
    assert_eq!(verdict("\"\""), Verdict::Invalid);
}

#[test]
fn a_model_is_detected_or_checked() {
    let guessed = |kinds: &[&str]| {
        let row = |kind: &&str| format!("0\t{0}\t{0}\t{kind}\t{kind}\t1:1", kind.as_bytes()[0]);
        let text: Vec<_> = kinds.iter().map(row).collect();
        let text = text.join("\n");
        let judged = judged("h.tsv", &text, &JudgeOptions::default());
        assert!(judged.model_guessed);
        judged.model
    };
    assert_eq!(guessed(&["r", "w"]), Model::REGISTER);
    assert_eq!(guessed(&["c", "r", "w"]), Model::CAS_REGISTER);
    assert_eq!(guessed(&["a", "g"]), Model::APPEND);
    assert_eq!(guessed(&["a", "g", "p"]), Model::KEY_VALUE);
    let rows = "# rows\n0\t0\t10\tw\tx\t1\n0\t20\t30\tc\tx\t1:2\n";
    let options = JudgeOptions { model: Some(Model::REGISTER), ..JudgeOptions::default() };
    let error = judge("h.tsv", rows.as_bytes(), &options, &Bounds::default()).unwrap_err();
    assert_snapshot!(error, @"h.tsv:3: the model register does not support the operation `cas x [1, 2]`; use --model cas-register, or rename it with --map OPERATION=NAME");
    let options =
        JudgeOptions { model: Some(Model::KEY_VALUE), format: Some(Format::COMPACT_TSV), ..options };
    let judged = judged("history", rows, &options);
    assert_eq!((judged.outcome.verdict, judged.model_guessed), (Verdict::Valid, false));
}

#[test]
fn models_have_names() {
    for model in Model::all() {
        assert_eq!(model.name().parse(), Ok(*model));
        for alias in model.aliases() {
            assert_eq!(alias.parse(), Ok(*model));
        }
        assert!(!model.description().is_empty());
    }
    assert_snapshot!("mutexes".parse::<Model>().unwrap_err(), @"unknown model `mutexes`; expected one of register, cas-register, append, kv, log, exactly-once-log, list-append, rw-register, queue, unordered-queue, total-queue, priority-queue, max-priority-queue, stack, set, set-full, final-set, causal-reverse, counter, counter-bounds, eventual-counter, unique-ids, mutex, named-mutex, fenced-mutex, bank, strict-bank, multi-register, long-fork, versioned-register, etcd, echo, per-key");
}

#[test]
fn the_verifier_rejects_the_opposite_verdict_on_transactions() {
    let events = |seen: &str| {
        let event = |process: u8, kind: &str, value: &str| {
            format!("{{:process {process}, :type :{kind}, :f :txn, :value [{value}]}}\n")
        };
        let (append, read) = ("[:append :x 1]", format!("[:r :x {seen}]"));
        let events =
            [(0, "invoke", append), (0, "ok", append), (1, "invoke", "[:r :x nil]"), (1, "ok", &read)];
        events.map(|(process, kind, value)| event(process, kind, value)).concat()
    };
    for (seen, verdict) in [("[1]", Verdict::Valid), ("[]", Verdict::Invalid), ("[2]", Verdict::Invalid)] {
        let text = events(seen);
        let options = JudgeOptions { model: Some(Model::LIST_APPEND), ..JudgeOptions::default() };
        let judged = judged("h.edn", &text, &options);
        assert_eq!(judged.outcome.verdict, verdict, "{seen}");
        let mut lie = judged.outcome.clone();
        lie.verdict = if verdict == Verdict::Valid { Verdict::Invalid } else { Verdict::Valid };
        assert!(judged.history.verify(&lie, &Bounds::default()).is_err(), "{seen}");
        if verdict == Verdict::Invalid {
            lie.verdict = verdict;
            lie.partitions[0].certificate = None;
            let unproven = judged.history.verify(&lie, &Bounds::default());
            assert!(unproven.is_err(), "{seen}: an invalid outcome without a certificate");
        }
    }
}
