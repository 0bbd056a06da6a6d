//! Tests of lenient parsing: aliases, letter case, spaces before units, and line endings.

use proptest::prelude::*;

use super::*;
use crate::nemesis::aliases::without_alias;

fn faults(text: &str) -> Vec<PlannedFaultSpec> {
    read_plan(text).unwrap_or_else(|error| panic!("{error}\n{text}")).faults
}

#[test]
fn every_alias_selects_its_fault_and_hides_no_name() {
    for (name, _) in list() {
        assert_eq!(without_alias(name), name);
        for alias in aliases(name) {
            let shouted = alias.to_uppercase().replace('-', "_");
            assert_eq!(shouted.parse::<FaultSelection>().expect("an alias").to_string(), name);
        }
    }
    let common: FaultSelection = "kill, drop,Latency,clock-skew,fsync,crash".parse().expect("aliases");
    assert_eq!(common.to_string(), "clock-jump,crash,delay,lose-unsynced,loss");
    assert_eq!(("None".parse(), "ALL".parse()), (Ok(FaultSelection::NONE), Ok(FaultSelection::ALL)));
}

#[test]
fn an_unknown_fault_gets_the_name_that_it_most_likely_means() {
    let meant = [
        ("kil", "crash"),
        ("Latancy", "delay"),
        ("kill-node", "crash"),
        ("network_delay", "delay"),
        ("corrupt", "corruption"),
        ("clockskew", "clock-jump"),
    ];
    for (typed, name) in meant {
        let error = typed.parse::<FaultSelection>().expect_err("it is no fault").to_string();
        assert!(error.starts_with(&format!("unknown fault {typed:?}; did you mean {name}? ")), "{error}");
    }
}

#[test]
fn typed_lines_mean_their_printed_form() {
    let same = [
        ("At 1.2 s: Kill Leader for 300 ms", "at 1.2s: crash leader for 300ms"),
        ("at 1 second: drop 5 % on replies for 2 seconds", "at 1s: loss 5% on replies for 2s"),
        ("at 1s: latency 5 ms .. 20 ms to N2 for 1s", "at 1s: delay 5ms..20ms to n2 for 1s"),
        ("at 1s: latency 50ms to n2 for 1s", "at 1s: delay 50ms..50ms to n2 for 1s"),
        ("at 1s: clock_skew n1 by -1.5 s for 1s", "at 1s: clock-jump n1 by -1500ms for 1s"),
        ("ON Leader_Elected: freeze IT for 1\u{a0}s", "on leader-elected: pause it for 1s"),
        // `split` and `reconfigure` are aliases in selections, and faults of their own in plans.
        ("at 1s: Split n1 | rest for 1s", "at 1s: split n1 | rest for 1s"),
        ("at 1s: Reconfigure move S3 to g1 for 1s", "at 1s: reconfigure move s3 to g1 for 1s"),
        ("at 1s: Filter Append_Entries to n1 for 1s", "at 1s: filter Append_Entries to n1 for 1s"),
    ];
    for (typed, printed) in same {
        assert_eq!(in_words(&faults(typed)).trim_end(), printed);
    }
}

#[test]
fn every_fault_is_read_in_any_spelling_and_with_any_line_ending() {
    let has_message_kinds = |line: &&str| line.contains(" only ") || line.contains(" filter ");
    let printed = in_words(&one_of_each());
    let plain: Vec<&str> = printed.lines().filter(|line| !has_message_kinds(line)).collect();
    let respelled = |line: &&str| {
        let spaced =
            line.replace("ms", " ms").replace('%', " %").replace("0us", "0 us").replace("ppm", " ppm");
        spaced.to_uppercase() + " # a comment"
    };
    for ending in ["\n", "\r\n", "\r"] {
        let typed = plain.iter().map(respelled).collect::<Vec<_>>().join(ending);
        assert_eq!(faults(&typed), faults(&plain.join("\n")), "{typed}");
        let wrong = format!("# ä{ending}{ending}at 1 s: kill n1 for 3 ms ä");
        let error = read_plan(&wrong).expect_err("the last word means nothing");
        assert_eq!((error.line, error.column), (3, 26), "{error}");
    }
}

proptest! {
    #[test]
    fn no_spelling_makes_the_reader_panic(text in "([ \r0-9.%+_İä-]|ms|s|by|\\.\\.){0,12}") {
        for fault in ["delay", "loss", "clock-jump n1 by", "slow n1 by", "filter"] {
            let _ = read_plan(&format!("at 1s: {fault} {text} to n1 for 5ms"));
        }
        let _ = text.parse::<FaultSelection>();
    }
}
