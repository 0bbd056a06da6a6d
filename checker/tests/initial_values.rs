//! Tests non-nil initial register values: specified explicitly, inferred from the first reads, or only suggested.

use insta::assert_snapshot;
use squall_checker::format::Recording;
use squall_checker::judge::{JudgeError, JudgeOptions, LikelyInitial, Model, RecordingVerdict};
use squall_checker::kv::InitialValues;
use squall_checker::{Bounds, Value, Verdict};

use crate::common::judged as verified;

fn judged<'a>(
    text: &'a str,
    initial: Option<InitialValues>,
) -> Result<(Recording<'a>, RecordingVerdict<'a>), JudgeError> {
    let options = JudgeOptions { initial, ..JudgeOptions::default() };
    verified::judged("h.tsv", text, &options, &Bounds::default())
}

/// Returns the verdict and the initial value inferred from the first reads.
fn verdict(text: &str) -> (Verdict, Option<LikelyInitial>) {
    let (_, judged) = judged(text, None).unwrap();
    (judged.outcome.verdict, judged.initial)
}

#[track_caller]
fn assert_asks(text: &str, value: i64) {
    let error = judged(text, None).unwrap_err().to_string();
    let choices =
        format!("with --initial={value} the history is valid; with --initial=nil the history is invalid");
    assert!(error.contains(&choices), "{error}");
}

fn likely(value: impl Into<Value>, is_assumed: bool) -> Option<LikelyInitial> {
    Some(LikelyInitial { value: value.into(), is_assumed })
}

/// The example from Porcupine's documentation.
const FROM_ZERO: &str = "0\t0\t100\tw\tx\t100\n1\t25\t75\tr\tx\t100\n2\t30\t60\tr\tx\t0\n";

#[test]
fn first_reads_of_zero_are_of_the_initial_value() {
    assert_asks(FROM_ZERO, 0);
    let stale = FROM_ZERO.to_owned() + "3\t200\t210\tr\tx\t0\n";
    assert_eq!(verdict(&stale), (Verdict::Invalid, likely(0, true)));
    let (_, judged) = judged(&stale, None).unwrap();
    assert_snapshot!(judged.outcome.violations[0].message);
}

#[test]
fn other_values_need_several_registers_that_agree() {
    let read = |key: &str, value: i64| {
        let client = key.as_bytes()[0];
        format!("{client}\t0\t5\tr\t{key}\t{value}\n1{client}\t1\t9\tw\t{key}\t1\n")
    };
    assert_eq!(verdict(&read("x", 7)), (Verdict::Invalid, likely(7, false)));
    assert_asks(&(read("x", 7) + &read("y", 7)), 7);
    assert_eq!(verdict(&(read("x", 7) + &read("y", 8))), (Verdict::Invalid, None));
    // The read of 8 is still a violation.
    let mixed = read("x", 0) + &read("y", 0) + &read("z", 8);
    assert_eq!(verdict(&mixed), (Verdict::Invalid, likely(0, true)));
}

#[test]
fn a_value_that_was_overwritten_or_written_is_not_the_initial_one() {
    let rows = |rows: &[&str]| rows.join("\n").replace(' ', "\t");
    assert_eq!(verdict(&rows(&["0 0 1 w x 1", "1 2 3 r x 0"])), (Verdict::Invalid, None));
    assert_eq!(verdict(&rows(&["0 0 9 r x 0", "1 1 8 w x 0"])), (Verdict::Valid, None));
    assert_eq!(verdict(&rows(&["0 0 1 r x ", "1 0 1 r y 0"])), (Verdict::Invalid, None), "x began as nil");
}

#[test]
fn given_values_decide() {
    let verdict = |text: &str, initial: InitialValues| {
        let (_, judged) = judged(text, Some(initial)).unwrap();
        assert_eq!(judged.initial, None);
        judged.outcome.verdict
    };
    assert_eq!(verdict(FROM_ZERO, 0.into()), Verdict::Valid);
    assert_eq!(verdict(FROM_ZERO, InitialValues::ABSENT), Verdict::Invalid, "nothing is assumed then");
    let two = "0\t0\t1\tr\tx\t7\n1\t0\t1\tr\ty\t8\n1\t2\t3\tc\ty\t8:9\n";
    let keys = [("x".into(), 7.into()), ("y".into(), 8.into())];
    assert_eq!(verdict(two, InitialValues { keys: keys.into(), ..InitialValues::ABSENT }), Verdict::Valid);
    assert_eq!(verdict(two, 7.into()), Verdict::Invalid);
    let lists = "0\t0\t1\tg\tx\t1;\n1\t2\t3\ta\tx\t2;\n0\t4\t5\tg\tx\t1;2;\n";
    assert_eq!(verdict(lists, "1;".into()), Verdict::Valid);
    assert_eq!(verdict(lists, "2;".into()), Verdict::Invalid);
}

#[test]
fn a_history_can_give_its_initial_values() {
    let event = |kind: &str, value: &str| {
        format!(r#"{{"process":0,"type":"{kind}","f":"read","key":"x","value":{value}}}"#) + "\n"
    };
    let events = event("invoke", "null") + &event("ok", "7");
    let verdict = |name: &str, text: &str| {
        let (_, judged) = verified::judged(name, text, &JudgeOptions::default(), &Bounds::default()).unwrap();
        judged.outcome.verdict
    };
    assert_eq!(verdict("h.jsonl", &events), Verdict::Invalid);
    assert_eq!(verdict("h.jsonl", &("{\"initial\":{\"x\":7}}\n".to_owned() + &events)), Verdict::Valid);
    assert_eq!(verdict("h.jsonl", &("{\"initial\":8}\n".to_owned() + &events)), Verdict::Invalid);
    assert_eq!(verdict("h.tsv", "# initial: 7\n0\t0\t1\tr\tx\t7\n"), Verdict::Valid);
    let edn =
        "; initial: 7\n{:process 0, :type :invoke, :f :read}\n{:process 0, :type :ok, :f :read, :value 7}\n";
    assert_eq!(verdict("h.edn", edn), Verdict::Valid);
}

#[test]
fn a_model_without_registers_has_no_initial_values() {
    let options =
        JudgeOptions { initial: Some(1.into()), model: Some(Model::LIST_APPEND), ..JudgeOptions::default() };
    let text = "{:process 0, :type :invoke, :f :txn, :value [[:append 1 1]]}";
    let error = verified::judged("h.edn", text, &options, &Bounds::default()).unwrap_err();
    assert_snapshot!(error, @"h.edn: the model list-append has no initial values; give them only for registers and counters");
}

#[test]
fn a_phantom_read_is_not_blamed_on_a_later_write() {
    let event = |process: u8, kind: &str, f: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    let events = [
        event(0, "invoke", "read", "nil"),
        event(0, "ok", "read", "7"),
        event(1, "invoke", "write", "7"),
        event(1, "fail", "write", "7"),
    ];
    let (_, judged) =
        verified::judged("h.edn", &events.concat().leak()[..], &JudgeOptions::default(), &Bounds::default())
            .unwrap();
    assert_snapshot!(judged.outcome.violations[0].message, @"read -> 7 by process 0 returned 7, which no operation wrote");
}
