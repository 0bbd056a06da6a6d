//! Very large or adversarial histories must be checked within the default limits, with short, printable explanations.

use std::fmt::Write as _;

use squall_checker::format::Recording;
use squall_checker::judge::{JudgeOptions, RecordingVerdict};
use squall_checker::render::WIDTH;
use squall_checker::{Bounds, Verdict};

use crate::common::Random;
use crate::common::judged;

/// The maximum size of a rendered violation, in bytes.
const RENDERED_BYTES_MAX: usize = 20_000;

/// Checks a history and renders its violations.
fn judge<'a>(name: &'a str, text: &'a str) -> (Recording<'a>, RecordingVerdict<'a>, String) {
    let (recorded, judged) = judged::judged(name, text, &JudgeOptions::default(), &Bounds::default())
        .unwrap_or_else(|error| panic!("{error}"));
    let rendered: Vec<String> =
        judged.outcome.violations.iter().map(|violation| judged.history.render(violation)).collect();
    for text in &rendered {
        assert!(text.len() <= RENDERED_BYTES_MAX, "{} bytes", text.len());
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "too wide: {text}");
        assert!(text.chars().all(|c| c == '\n' || !c.is_control()), "a control character: {text:?}");
    }
    (recorded, judged, rendered.concat())
}

fn verdict(name: &str, text: &str) -> Verdict {
    judge(name, text).1.outcome.verdict
}

#[test]
fn an_empty_history_is_vacuous() {
    for (name, text) in
        [("h.jsonl", ""), ("h.edn", "[]"), ("h.log", "\n"), ("h.tsv", "# nothing\n"), ("h.edn", "")]
    {
        assert_eq!(verdict(name, text), Verdict::Vacuous, "{name}");
    }
}

#[test]
fn a_single_operation_is_judged() {
    let rows = [
        ("0\t0\t0\tw\tx\t1", Verdict::Vacuous),
        ("0\t0\t18446744073709551614\tr\tx\t", Verdict::Valid),
        ("18446744073709551614\t1\t2\tr\tx\t1", Verdict::Invalid),
        ("0\t0\t-1\ta\tx\t1;", Verdict::Vacuous),
        ("0\t5\t5\tc\tx\t:1", Verdict::Valid),
        ("0\t5\t5\tc\tx\t1:2", Verdict::Invalid),
        ("0\t5\t5\tg\tx\t1;", Verdict::Invalid),
    ];
    for (row, expected) in rows {
        assert_eq!(verdict("h.tsv", row), expected, "{row}");
    }
}

#[test]
#[ignore = "slow: .ci/long histories"]
fn a_million_operations_of_one_client_on_one_key_are_judged() {
    let mut text = String::new();
    for number in 0..500_000u64 {
        let at = number * 10;
        let _ =
            write!(text, "7\t{at}\t{}\tw\tx\t{number}\n7\t{}\t{}\tr\tx\t{number}\n", at + 4, at + 5, at + 9);
    }
    assert_eq!(verdict("h.tsv", &text), Verdict::Valid);
    // The last read returns a value that was overwritten long before.
    text.truncate(text.trim_end().rfind('\t').unwrap());
    text += "\t0\n";
    let (_, judged, said) = judge("h.tsv", &text);
    assert_eq!(judged.outcome.verdict, Verdict::Invalid);
    assert_eq!(judged.outcome.violations[0].operations.len(), 3, "{said}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_operations_of_ten_thousand_clients_are_judged() {
    for repeated in [false, true] {
        let mut text = String::new();
        for round in 0..5u64 {
            for client in 0..10_000u64 {
                // Reads are slow, so hundreds of operations are in flight at any time.
                let (invoked, value) = (round * 10_000_000 + client * 1_000, round * 10_000 + client);
                let value = if repeated { value % 5 } else { value };
                let (kind, returned) =
                    if client % 2 == 0 { ("w", invoked + 900) } else { ("r", invoked + 400_000) };
                let value = if kind == "r" && !repeated { value - 1 } else { value };
                let _ = writeln!(text, "{client}\t{invoked}\t{returned}\t{kind}\tx\t{value}");
            }
        }
        let (_, judged, _) = judge("h.tsv", &text);
        if !repeated {
            assert_eq!(judged.outcome.verdict, Verdict::Valid);
        }
    }
}

#[test]
#[ignore = "slow: .ci/long histories"]
fn thousands_of_concurrent_operations_are_judged() {
    let mut text = String::new();
    for client in 0..20_000u64 {
        let kind = if client < 10_000 { "w" } else { "r" };
        let _ = writeln!(text, "{client}\t0\t1000\t{kind}\tx\t{}", client % 10_000);
    }
    assert_eq!(verdict("h.tsv", &text), Verdict::Valid);
    // Repeated values, which need the search, and compare-and-sets between them.
    let mut random = Random(1);
    let (mut few, mut cas) = (String::new(), String::new());
    for client in 0..300u64 {
        let _ = writeln!(
            few,
            "{client}\t0\t1000\t{}\tx\t{}",
            if random.one_in(2) { "w" } else { "r" },
            random.below(5)
        );
        let _ = writeln!(cas, "{client}\t0\t1000\tc\tx\t{}:{}", random.pick(5), random.pick(5));
    }
    for text in [few, cas] {
        let (_, judged, _) = judge("h.tsv", &text);
        assert!(judged.outcome.verdict != Verdict::Unknown || judged.outcome.reason.is_some());
    }
}

#[test]
fn indeterminate_operations_are_judged() {
    let mut text = String::new();
    for client in 0..100_000u64 {
        let (kind, value) = match client % 3 {
            0 => ("w", "1"),
            1 => ("r", ""),
            _ => ("c", "1:2"),
        };
        let _ = writeln!(text, "{client}\t{client}\t-1\t{kind}\tx\t{value}");
    }
    assert_eq!(verdict("h.tsv", &text), Verdict::Vacuous);
    // A read at the end, whose value several writes may have written.
    let mut text = String::new();
    for client in 0..50_000u64 {
        let _ = writeln!(text, "{client}\t{client}\t-1\tw\tx\t{}", client % 7);
    }
    assert_eq!(verdict("h.tsv", &format!("{text}60000\t60000\t60001\tr\tx\t3\n")), Verdict::Vacuous);
    let never = format!("{text}60000\t60000\t60001\tr\tx\t8\n");
    assert_eq!(verdict("h.tsv", &never), Verdict::Invalid);
}

#[test]
#[ignore = "slow: .ci/run"]
fn values_of_a_megabyte_are_judged() {
    let value = |number: u64| format!("{number}{}", "x".repeat(1 << 20));
    let mut text = String::new();
    for number in 0..10 {
        let at = number * 10;
        let _ = write!(
            text,
            "1\t{at}\t{}\tw\tx\t{v}\n1\t{}\t{}\tr\tx\t{v}\n",
            at + 4,
            at + 5,
            at + 9,
            v = value(number)
        );
    }
    assert_eq!(verdict("h.tsv", &text), Verdict::Valid);
    text += &format!("2\t100\t101\tr\tx\t{}\n", value(3));
    let (_, judged, said) = judge("h.tsv", &text);
    assert_eq!(judged.outcome.verdict, Verdict::Invalid, "{said}");
    let mut lists = String::new();
    for number in 0..6 {
        let _ = writeln!(lists, "1\t{}\t{}\ta\tx\t{};", number * 10, number * 10 + 5, value(number));
    }
    let all: String = (0..6).filter(|number| *number != 2).map(|number| value(number) + ";").collect();
    let lists = format!("{lists}2\t100\t101\tg\tx\t{all}\n");
    assert_eq!(verdict("h.tsv", &lists), Verdict::Invalid);
}

#[test]
fn control_characters_and_markup_in_keys_are_harmless() {
    for key in
        ["</script><script>alert(1)</script>", "\u{1b}[31mred\u{7}", "a\u{0}b\nc\td", "\u{202e}\u{feff}", ""]
    {
        let event = |process: u64, kind: &str, function: &str, value: u64| {
            serde_json::json!({"process": process, "type": kind, "f": function, "key": key, "value": value})
                .to_string()
        };
        let events = [
            event(0, "invoke", "write", 1),
            event(0, "ok", "write", 1),
            event(1, "invoke", "read", 0),
            event(1, "ok", "read", 7),
        ];
        let text = events.join("\n");
        let (_, judged, said) = judge("h.jsonl", &text);
        assert_eq!(judged.outcome.verdict, Verdict::Invalid, "{said}");
        assert_eq!(judged.outcome.partitions[0].key, key);
    }
}
