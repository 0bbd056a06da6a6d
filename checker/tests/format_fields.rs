//! Tests alternative field names and encodings, real-world file quirks, and heuristics that must not hide a violation.

use insta::assert_snapshot;
use squall_checker::Bounds;
use squall_checker::format::{Limits, read};
use squall_checker::judge::JudgeOptions;

use crate::common::judged::judged;

/// Returns the verdict and the parser's notes, or the error message. `flags` holds a level, a field mapping, or both.
pub(crate) fn summary(text: &str, flags: &str) -> String {
    let mut options = JudgeOptions::default();
    for flag in flags.split_whitespace() {
        if flag.contains('=') {
            options.columns = flag.parse().unwrap()
        } else {
            options.level = flag.parse().unwrap()
        }
    }
    match judged("h", text, &options, &Bounds::default()) {
        Err(error) => error.to_string().lines().next().unwrap().to_owned(),
        Ok((recorded, judged)) => {
            let unused = recorded.unused_fields().iter().map(|field| format!("unused {field}"));
            let all = [judged.outcome.verdict.to_string()]
                .into_iter()
                .chain(unused)
                .chain(recorded.assumptions().to_vec());
            all.collect::<Vec<_>>().join("; ")
        }
    }
}

/// Returns the verdict for the history `text`, which is the first word of its [`summary`].
fn verdict(text: &str) -> String {
    let all = summary(text, "");
    if all.starts_with("h:") { all } else { all.split(';').next().unwrap().to_owned() }
}

/// Formats sequential Porcupine operations from their input and output fields.
fn porcupine(operations: &[(&str, &str)]) -> String {
    let line = |(at, (input, output)): (usize, &(&str, &str))| {
        format!(r#"{{"ClientId":0,"Input":{{{input}}},"Call":{at}0,"Output":{{{output}}},"Return":{at}5}}"#)
    };
    format!("[\n{}\n]", (1..).zip(operations).map(line).collect::<Vec<_>>().join(",\n"))
}

/// Writes events in EDN, each as `process type f value`.
fn events(lines: &[&str]) -> String {
    let map = |line: &&str| {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        format!("{{:process {} :type :{} :f :{} :value {}}}\n", words[0], words[1], words[2], words[3])
    };
    lines.iter().map(map).collect()
}

#[test]
fn an_unknown_field_is_named_or_refused_with_the_map_that_settles_it() {
    let split = "op,key,put_value,got_value,start,end\nwrite,x,3,,0,5\nread,x,,4,8,9\n";
    assert_snapshot!(summary(split, ""), @"h:2:1: the fields `put_value`, `got_value` are not known, and may change the verdict; to use them, add --map value=put_value,output=got_value");
    assert_eq!(summary(split, "value=put_value,output=got_value"), "invalid");
    let regions = "op,key,value,start,end,node,region\nwrite,x,3,0,5,n1,north\nread,x,3,8,9,n2,south\n";
    assert_eq!(summary(regions, ""), "valid; unused region");
    let keyless = regions.replace("key,", "").replace("x,", "");
    assert_snapshot!(summary(&keyless, ""), @"h:2:1: the field `region` is not known, and the verdict depends on it; with --map key=region the history is invalid (line 3); with --map ignore=region the history is valid");
    assert_eq!(
        [summary(&keyless, "key=region"), summary(&keyless, "ignore=region"), summary(&keyless, "ignore=*")],
        ["invalid", "valid", "valid"]
    );
    assert_snapshot!(summary("op,key,start,end\nwrite,x,0,5\nread,x,8,9\n", ""), @"h:1:1: no field holds the values that are written; name it: --map value=FIELD");
    assert_snapshot!(summary("op,value,start,until\nwrite,3,0,5\n", ""), @"h:2:1: no field is known for end, the return time; the fields are op, value, start, until; to use \
     the likely one, add --map end=until");
    let lease = porcupine(&[(r#""Op":"put","Value":3,"Lease":9"#, ""), (r#""Op":"get""#, r#""Value":3"#)]);
    assert_snapshot!(summary(&lease, ""), @"h:2:1: the field `Input.Lease` is not known, and may change the verdict, because no built-in model \
     has it; to check without it, add --map ignore=Input.Lease");
    assert_eq!(summary(&lease, "ignore=Input.Lease"), "valid");
}

#[test]
fn the_result_of_a_write_is_understood_or_refused() {
    let table = |result: &str| {
        format!("op,value,result,start,end\nwrite,3,OK,0,1\nwrite,4,{result},2,3\nread,,3,4,5\n")
    };
    assert_eq!(["ok", "4", "true", ""].map(|result| verdict(&table(result))), ["invalid"; 4]);
    assert_eq!(["ErrMaybe", "false", "rejected"].map(|result| verdict(&table(result))), ["valid"; 3]);
    assert_snapshot!(summary(&table("fine"), ""), @r#"h:3:1: the write returns `"fine"`, which no built-in model checks; to check without it, add --map ignore=result-of-write"#);
    assert_eq!(summary(&table("fine"), "ignore=result-of-write"), "invalid");
    let acknowledged = ["0 invoke write 3", "0 ok write \"OK\"", "0 invoke cas [3 4]", "0 ok cas false"];
    assert_eq!(verdict(&events(&acknowledged)), "invalid", "the cas saw 3");
}

#[test]
fn objects_are_inputs_and_outputs_or_values() {
    let row = |op: &str, fields: &str, start: u8| {
        format!(r#"{{"op":"{op}",{fields},"start":{start},"end":{start}}}"#) + "\n"
    };
    let described = row("put", r#""input":{"key":"x","value":3}"#, 1)
        + &row("get", r#""input":{"key":"x"},"output":{"value":3}"#, 2);
    let answered = row("put", r#""value":3"#, 1) + &row("get", r#""result":{"value":3,"found":true}"#, 2);
    let stored = row("put", r#""value":{"value":3}"#, 1) + &row("get", r#""result":{"value":3}"#, 2);
    assert_eq!([described, answered, stored].map(|text| summary(&text, "")), ["valid"; 3]);
}

#[test]
fn zeros_of_go_are_values_or_unused_fields() {
    let dequeues = |last: &str| {
        let enqueue = (r#""Op":"enqueue","Value":8"#, r#""Value":0,"Ok":false"#);
        let dequeue = r#""Op":"dequeue","Value":0"#;
        verdict(&porcupine(&[enqueue, (dequeue, r#""Value":8,"Ok":true"#), (dequeue, last)]))
    };
    assert_eq!(
        [dequeues(r#""Value":0,"Ok":false"#), dequeues(r#""Value":0,"Ok":true"#)],
        ["valid", "invalid"]
    );
    let after_put = |output: &str| {
        verdict(&porcupine(&[(r#""Op":"put","Value":8,"Old":0,"New":0"#, ""), (r#""Op":"get""#, output)]))
    };
    assert_eq!(after_put(r#""Value":8,"Ok":false,"Exists":true"#), "valid");
    assert_eq!([r#""Value":0,"Ok":false"#, r#""Value":"","Err":"ErrNoKey""#].map(after_put), ["invalid"; 2]);
    assert_eq!(after_put(r#""Value":0,"Err":"timeout""#), "vacuous");
    assert_eq!(after_put(r#""Value":0,"Err":{}"#), "vacuous", "Go writes most errors so");
}

#[test]
fn numbers_name_operations_only_if_the_file_agrees() {
    let history = |[put, other, get]: [u8; 3], read: &str| {
        let inputs = [(put, "a"), (other, "b"), (get, "")]
            .map(|(op, value)| format!(r#""Op":{op},"Value":"{value}""#));
        porcupine(&[(&inputs[0], ""), (&inputs[1], ""), (&inputs[2], &format!(r#""Value":"{read}""#))])
    };
    assert_snapshot!(summary(&history([1, 2, 0], "ab"), ""), @"valid; operation 0 is read, 1 is write, 2 is append, as in Porcupine's examples; override with --map");
    assert_snapshot!(summary(&history([1, 2, 0], "b"), ""), @"h:3:1: the operation is named 2, and the file does not show what that means; name each number, as in --map read=NUMBER,write=NUMBER");
    assert_snapshot!(summary(&history([0, 0, 1], "b"), ""), @"h:2:1: the operation is named 0, and the file does not show what that means; name each number, as in --map read=NUMBER,write=NUMBER");
    assert_eq!(summary(&history([0, 0, 1], "b"), "write=0,read=1"), "valid");
    assert_eq!(verdict(&history([1, 2, 0], "a")), "invalid", "whether 2 appends or writes");
    assert!(verdict(&history([2, 1, 0], "ab")).contains("--map"), "1 appends and 2 writes");
    assert!(verdict(&history([1, 1, 0], "ab")).contains("--map"), "1 may append");
    assert_snapshot!(summary("op,value,start,end\n1,3,0,5\n", ""), @"h:2:1: no model has the operation `1`; if a model has it under another name, say so as in --map write=NAME; otherwise write a model for --model-command");
}

#[test]
fn clients_keep_their_names_and_a_level_of_sessions_needs_them() {
    let table = |second: &str| format!("client,op,value,start,end\nann,write,3,0,5\n{second},read,,8,9\n");
    assert_eq!(
        [summary(&table("bob"), "sequential"), summary(&table("ann"), "sequential")],
        ["valid", "invalid"]
    );
    assert_snapshot!(summary("op,value,start,end\nwrite,3,0,5\nread,,8,9\n", "sequential"), @"h:2:1: no field is known for process, and the level depends on the order of each client's operations; the fields are op, value, start, end; name it: --map process=FIELD");
}

#[test]
fn times_may_be_dates_fractions_and_durations() {
    // The read misses the write, which is a violation if it begins after the write has ended.
    let stale = |header: &str, write: &str, read: &str| {
        verdict(&format!("op;value;{header}\nwrite;3;{write}\nread;;{read}\n"))
    };
    let write = "2026-03-01T10:00:00Z;2026-03-01T11:00:00.5+01:00";
    assert_eq!(
        stale("start;end", write, "2026-03-01 10:00:00.6;2026-03-01 10:00:01 +0000 UTC m=+1.5"),
        "invalid"
    );
    assert_eq!(stale("start;end", write, "2026-03-01T05:30:00.4-0430;2026-03-01 10:00:01+00"), "valid");
    assert_eq!(
        ["1.6e3;2e3", "1500,5;2e3", "1500;2e3"].map(|read| stale("start;end", "1e3;1.5E+3", read)),
        ["invalid", "invalid", "valid"]
    );
    assert_eq!(
        ["6001;1", "6000;1"].map(|read| stale("start_us;latency_ms", "1000;5", read)),
        ["invalid", "valid"]
    );
    assert_snapshot!(stale("start;latency_ms", "1000;5", "6001;1"), @"h:2:1: the operation has a start and an end, but only one of them has a known time unit; name both \
     fields with their units, such as start_ns and duration_ms");
    assert_snapshot!(stale("start;end", "1.7E+18;1.7E+18", "1.7E+18;1.7E+18"), @"h:2:1: the times have lost precision, as in a spreadsheet; save them as text or as whole numbers");
}

#[test]
fn times_may_have_units() {
    let stale = |header: &str, write: &str, read: &str| {
        verdict(&format!("op,value,{header}\nwrite,3,{write}\nread,,{read}\n"))
    };
    for (header, write, [after, touching]) in [
        ("start,end", "0s,1.032ms", ["1033µs,1s", "1032 us,1s"]),
        ("start,end", "0,1h1m0.5s", ["3660.6s,2h", "3660500ms,2h"]),
        ("start,latency", "1s,500ns", ["1.000000501s,1ms", "1.0000005s,1ms"]),
        ("start_ms,latency", "7,1.5s", ["1508,9ns", "1507,9ns"]),
        ("start,latency_ms", "1s,5", ["1006ms,1", "1005ms,1"]),
        ("start,latency", "2026-03-01T10:00:00Z,1m", ["2026-03-01T10:01:01Z,1s", "2026-03-01T10:01:00Z,1s"]),
    ] {
        assert_eq!([after, touching].map(|read| stale(header, write, read)), ["invalid", "valid"], "{write}");
    }
    assert_eq!(verdict("op,value,start_ms,latency\nread,3,1,2ms\nwrite,3,9,\n"), "invalid");
    assert!(stale("start,end", "1ms,2ms", "3,4").contains("use one format"));
    assert!(stale("start,end", "1,2ms", "3,4ms").contains("only one of them has a known time unit"));
    assert!(stale("start,end", "1ms,2parsecs", "3ms,4ms").contains("such as 1.5ms"));
    let log = "process,type,f,value,time\n0,invoke,read,,1s\n0,ok,read,,2s\n1,invoke,write,3,5ms\n1,ok,write,3,6ms\n";
    assert_eq!(verdict(log), "invalid");
}

#[test]
fn times_that_contradict_the_lines_decide_unless_they_only_jitter() {
    let log = |times: [u64; 4]| {
        let lines = ["0 invoke read nil", "0 ok read nil", "1 invoke write 3", "1 ok write 3"];
        let timed: Vec<String> =
            lines.iter().zip(times).map(|(line, time)| format!("{line} :time {time}")).collect();
        events(&timed.iter().map(String::as_str).collect::<Vec<_>>())
    };
    assert_snapshot!(summary(&log([50, 60, 10, 20]), ""), @"invalid; the timestamps come from one clock and order the events, because they go backwards in \
     line 3; --map ignore=time uses line order");
    assert_eq!(summary(&log([50, 60, 10, 20]), "ignore=time"), "vacuous");
    assert_eq!(summary(&log([1_000, 2_000, 1_990, 3_000]), ""), "vacuous");
    assert_snapshot!(summary(&log([50, 10, 60, 70]), ""), @"h:2:1: the time of process 0 goes backwards; to use line order, add --map ignore=time");
}

#[test]
fn a_single_event_without_its_key_does_not_switch_keys_off() {
    let writes = [
        "0 invoke write [1 5]",
        "0 ok write [1 5]",
        "0 invoke cas [2 nil 6]",
        "0 ok cas nil",
        "0 invoke read [1 nil]",
    ];
    let then = |more: &[&str]| verdict(&events(&[&writes, more].concat()));
    assert_eq!([then(&["0 ok read 5"]), then(&["0 ok read nil"])], ["valid", "invalid"]);
    assert_snapshot!(then(&["0 ok read [1 5]", "0 invoke read nil"]), @"h:7:1: the value is not a [key value] pair, but the value in line 5 is; give a key to all \
     operations or to none");
}

#[test]
fn a_value_that_a_failed_write_explains_is_not_assumed_at_first() {
    let (failed, read) = (["0 invoke write 0", "0 fail write 0"], ["1 invoke read nil", "1 ok read 0"]);
    assert_eq!(verdict(&events(&[failed, read].concat())), "invalid");
    assert!(verdict(&events(&[read, failed].concat())).contains("the registers may have held it at first"));
}

#[test]
fn a_history_that_observed_nothing_is_vacuous() {
    for (f, value) in [("write", "3"), ("append", "3"), ("enqueue", "3"), ("txn", "[[:w 1 2] [:w 2 2]]")] {
        let (begin, end) = (format!("0 invoke {f} {value}"), format!("0 ok {f} {value}"));
        assert_eq!(verdict(&events(&[&begin, &end])), "vacuous", "{f}");
    }
    assert_eq!(
        verdict(&events(&["0 invoke write 3", "0 ok write 3", "0 invoke read nil", "0 info read nil"])),
        "vacuous"
    );
    assert_eq!(verdict(&events(&["0 invoke cas [nil 3]", "0 ok cas [nil 3]"])), "valid");
}

#[test]
fn a_reply_that_is_no_answer_is_a_violation() {
    let answered = |request: &str, reply: &str| {
        verdict(&events(&[&format!("0 invoke {request}"), &format!("0 ok {reply}")]))
    };
    for reply in
        ["[[:r 1 nil]]", "[[:r 1 nil] [:w 2 9]]", "[[:r 3 nil] [:w 2 1]]", "[[:w 2 1] [:r 1 nil]]", "nil"]
    {
        assert_eq!(answered("txn [[:r 1 nil] [:w 2 1]]", &format!("txn {reply}")), "invalid", "{reply}");
    }
    assert_eq!(answered("txn [[:append 1 1]]", "txn [[:append 1 2]]"), "invalid");
    assert_eq!(answered("write 3", "write 4"), "invalid");
    assert_eq!(answered("read nil :key 1", "read nil :key 2"), "invalid");
    // If all writes return something else, such as a revision, that is how they are recorded.
    assert_eq!(
        verdict(&events(&["0 invoke write 7", "0 ok write 1", "0 invoke write 8", "0 ok write 2"])),
        "valid"
    );
}

#[test]
fn tables_are_read_as_they_are_saved() {
    let plain = "client,op,key,value,start,end\n0,write,x,3,0,5\n1,read,x,,8,9\n";
    let quoted: String = plain.lines().map(|line| format!("\"{}\"\n", line.replace(',', "\",\""))).collect();
    let saved = [
        format!("sep=;\n{}", plain.replace(',', ";")),
        format!("Run of Monday\n,,,,,\n\n{plain},,,,,\n  \n{}", plain.lines().next().unwrap()),
        plain.to_uppercase().replace(",,", ",NULL,"),
        plain.replace(",,", ",<nil>,").replace(',', " , "),
        quoted,
        "\"0\"\t\"0\"\t\"5\"\t\"W\"\t\"x\"\t\"3\"\t\n1\t8\t9\tr\tx\t\t\n".to_owned(),
    ];
    for text in saved {
        assert_eq!(verdict(&text), "invalid", "{text}");
        assert_eq!(
            read("h", text.as_bytes(), None, Limits::default()).unwrap().operations().nth(1).unwrap().output,
            Some(Default::default())
        );
    }
    assert_snapshot!(summary(&format!("{plain}\n#REF!,read,x,3,10,11\n"), ""), @"h:5:1: the cell shows #REF!, a formula error; restore its value");
    assert_snapshot!(summary(&format!("{plain}\n\n1,cas,x,[3,4],10,11\n"), ""), @"h:6:1: the row has `11` beyond the 6 columns of the header; put a value with a separator in quotes");
    assert_snapshot!(summary("0\t0\t5\tw\tx\t3\n#REF!\t8\t9\tr\tx\t\n", ""), @"h:2:1: the client is `#REF!`; expected an integer");
    assert_snapshot!(summary("JEPSEN\0\0\0\u{1}", ""), @"h:1:1: this is the binary store of a Jepsen test; check history.edn in the same directory");
}

#[test]
fn operations_of_json_have_their_own_lines_wherever_they_are() {
    let lines = |text: &str| {
        let recorded = read("h", text.as_bytes(), None, Limits::default()).unwrap();
        recorded.operations().map(|raw| raw.invocation.line()).collect::<Vec<_>>()
    };
    let array = porcupine(&[(r#""Op":"put","Value":3"#, ""), (r#""Op":"get""#, r#""Value":3"#)]);
    let wrapped = format!("{{\"nodes\": [{{\"host\": \"n1\"}}],\n\"history\": {array}}}");
    assert_eq!([lines(&array), lines(&wrapped)], [[2, 3], [3, 4]]);
    assert_eq!(summary(&wrapped, ""), "valid; unused nodes");
    assert_eq!(
        lines(
            "{\n\"type\":\"INVOKE\",\"f\":\"read\",\"client\":1\n}\n{\n\"type\":\"invoke\",\"f\":\"read\",\"client\":2}"
        ),
        [1, 4]
    );
    assert_eq!(lines("[[{\"events\":[]}],\n\n[{\"events\":[]}]]"), [1, 3]);
}

#[test]
fn all_literals_of_edn_are_read() {
    let same = |written: &str, seen: &str| {
        let (begin, end) = (format!("0 invoke write {written}"), format!("0 ok read {seen}"));
        verdict(&events(&[&begin, "0 ok write nil", "0 invoke read nil", &end]))
    };
    let equal = [
        ("5N", "5"),
        ("3.50M", "3.5"),
        ("1e3", "1000M"),
        ("+7", "#_ 8 7"),
        ("0x10", "16"),
        (r#""\b\u00e4\ud83d\ude00""#, "\"\u{8}ä😀\""),
    ];
    assert_eq!(equal.map(|(written, seen)| same(written, seen)), ["valid"; 6]);
    let different = [
        ("18000000000000000001", "18000000000000000002"),
        ("99999999999999999999998N", "99999999999999999999999N"),
        ("0.10000000000000000001M", "0.1M"),
        ("#uuid \"0a\"", "#uuid \"0b\""),
        ("#inst \"2026\"", "#inst \"2027\""),
        ("##Inf", "##-Inf"),
        ("\\a", "\\newline"),
        ("[\\] 1 2]", "[\\) 1 2]"),
        ("1/3", "2/3"),
        ("#a.B{:c 1}", "#:a{:c 2}"),
    ];
    for (one, other) in different {
        assert_eq!([same(one, one), same(one, other)], ["valid", "invalid"], "{one}");
    }
}

#[test]
fn steps_of_plume_may_be_aborted_and_have_64_bits() {
    let text = "w(18000000000000000001,8,0,-1)\nr(18000000000000000001,8,1,1)\n";
    assert_eq!(
        [summary(text, "read-committed"), summary(&text.replace("-1", "0"), "read-committed")],
        ["invalid", "valid"]
    );
}
