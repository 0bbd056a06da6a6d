//! Fuzzes every format. A mutated sample must parse or produce an error located inside the file, and never panic.
//!
//! Each round is seeded by its number, and `SQUALL_FUZZ_ROUNDS` sets the round count. Histories that parse are also
//! checked and converted. Memory use must be proportional to the input size.

use std::fmt::Write as _;

use squall_checker::format::{Format, FormatError, Limits, Recording, read};
use squall_checker::judge::{JudgeError, JudgeOptions, judge_recording};
use squall_checker::{Bounds, Verdict};

use crate::common::{Random, is_alone};

/// The number of fuzzing rounds. Each round parses its input in every format.
const ROUNDS: u64 = 20_000;
/// The memory limit for parsing and checking, in bytes per input byte.
const BYTES_PER_BYTE_MAX: u64 = 60;

const SAMPLES: [&str; 21] = [
    r#"{"index":0,"time":1,"process":3,"type":"invoke","f":"cas","key":"k3","value":[null,7],"node":"n1"}
{"index":1,"process":"nemesis","type":"info","f":"kill","value":{"node":"n3"}}
{"index":2,"process":4,"type":"invoke","f":"read","key":"k3","value":null}
{"index":3,"process":4,"type":"ok","f":"read","key":"k3","value":[1,"a;"]}
{"index":4,"process":3,"type":"fail","f":"cas","key":"k3","value":[null,7],"error":"precondition","actual":3}
"#,
    r#"[{"type":"invoke","f":"txn","value":[["append","x",3],["r","y",null]],"process":0},
 {"type":"ok","f":"txn","value":[["append","x",3],["r","y",[1,2]]],"process":0}]"#,
    r#"{"process":0,"type":"invoke","f":"enqueue","value":1}
{"process":0,"type":"ok","f":"enqueue","value":1}
{"process":1,"type":"invoke","f":"dequeue","value":null}
{"process":1,"type":"ok","f":"dequeue","value":1}
"#,
    "[#jepsen.history.Op{:index 0, :process 0, :type :invoke, :f :read, :value [6 nil]}
 {:process 1, :type :invoke, :f :cas, :value [6 [1 2]]} ; comment
 {:process :nemesis, :type :info, :f :start, :value #{1 \"x\\n\" \\a}}
 {:process 0, :type :ok, :f :read, :value [6 1]}]",
    "{:process 0, :type :invoke, :f :append, :key \"0\", :value \"x 0 0 y\"}
{:process 0, :type :ok, :f :append, :key \"0\", :value \"x 0 0 y\", :time 1.5e3}
",
    "{:type :invoke :process 1 :value [[:append 7 1]]}\n{:type :ok :process 1 :f :txn :value [[:append 7 1]]}\n",
    "[0 :invoke :write 3]\n[1 :invoke :read nil]\n[0 :ok :write 3]\n[1 :ok :read 3]\n",
    "{:process 0 :type :invoke :f :transfer :value {:from 0 :to 1 :amount 5}}
{:process 0 :type :ok :f :transfer :value {:from 0 :to 1 :amount 5}}
{:process 1 :type :invoke :f :read}\n{:process 1 :type :ok :f :read :value {0 5 1 15}}
",
    "INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.core - x\nINFO  jepsen.util - 1   :invoke :cas [1 2]
2021-02-26 23:39:01,300{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:fail\t:cas\t[1 2]\n",
    "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n1\t:invoke\t:read\tnil\n1\t:info\t:read\t:timed-out\n",
    "# comment\n0\t0\t10\ta\tx\t0.6;\n1\t5\t-1\tc\ty\t1:2\n2\t20\t30\tg\tx\t0.6;\n",
    "0\t0\t10\tw\tx\t1\n1\t10\t12\tr\tx\t1\n0\t10\t10\tc\tx\t1:2\n2\t20\t30\tr\tx\t\n",
    "process,type,f,key,value\na,invoke,write,x,1\nb,invoke,cas,x,1:2\na,ok,write,x,\nb,fail,cas,x,1:2\n",
    "client;op;key;value;output;start;end\n0;put;x;\"a;b\";;1.5;2\n0;get;x;;\"a;b\";1.75;-1\n",
    r#"[{"ClientId":0,"Input":{"Op":1,"Key":"x","Value":"1"},"Call":0,"Output":null,"Return":5},
 {"ClientId":0,"Input":{"Op":"Get","Key":"x"},"Call":6,"Output":{"Value":"1"},"Return":9223372036854775807}]"#,
    r#"{"ClientId":1,"Kind":false,"Value":{"op":false,"value":3},"Id":0}
{"ClientId":1,"Kind":true,"Value":null,"Id":0}"#,
    r#"[[{"events":[{"Write":{"variable":0,"version":1}}],"committed":true}],
 [{"events":[{"Read":{"variable":0,"version":null}},["w",1,2]],"committed":false}]]"#,
    r#"{"client":0,"op":"SET","key":"x","value":"a","start":0,"end":5}
{"client":1,"op":"GET","key":"x","result":"a","start":3,"end":null}"#,
    "w(1,5,0,0)\nr(1,5,1,1)\nr(2,0,1,1)\n",
    "{:type :ok :value [[:append 7 1] [:r 8 [2.5 true]]]}\n{:type :ok :value [[:r 7 nil]]}\n",
    "{:process 0 :type :invoke :f :send :value [x 7]}\n{:process 0 :type :ok :f :send :value [x 0]}
{:process 1 :type :invoke :f :poll}\n{:process 1 :type :ok :f :poll :value {x [[0 7] [1 8]]}}\n",
];

/// Strings that mutations insert.
const HOSTILE: [&str; 24] = [
    "</script><script>",
    "<!--",
    "\u{0}",
    "\u{1b}[31m",
    "\u{feff}",
    "\u{202e}",
    "\r",
    "\n",
    "\t",
    "\\",
    "\"",
    "\\u0000",
    ":",
    ";",
    "#",
    "#_",
    "##Inf",
    "[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[",
    "{\"a\":{\"a\":{\"a\":{\"a\":",
    "99999999999999999999",
    "-9223372036854775808",
    "18446744073709551615",
    "1e400",
    "nil",
];

/// Returns a sample history with a few random mutations.
fn mutated_sample(random: &mut Random) -> Vec<u8> {
    let mut bytes = SAMPLES[random.pick(SAMPLES.len())].as_bytes().to_vec();
    for _ in 0..=random.pick(4) {
        let at = random.pick(bytes.len() + 1);
        let to = (at + random.pick(12)).min(bytes.len());
        match random.pick(9) {
            0 => bytes.truncate(at),
            1 => drop(bytes.splice(at..to, [])),
            2 => drop(bytes.splice(at..at, HOSTILE[random.pick(HOSTILE.len())].bytes())),
            3 => drop(bytes.splice(at..to, HOSTILE[random.pick(HOSTILE.len())].bytes())),
            4 if at < bytes.len() => bytes[at] ^= 1 << random.pick(8),
            5 if at < bytes.len() => bytes[at] = u8::try_from(random.pick(256)).expect("a byte"),
            6 => {
                // Splice a prefix of one sample with a suffix of another.
                let other = SAMPLES[random.pick(SAMPLES.len())].as_bytes();
                let from = random.pick(other.len());
                bytes.truncate(at);
                bytes.extend(&other[from..]);
            }
            _ => change_lines(&mut bytes, random),
        }
    }
    bytes
}

/// Removes, duplicates or moves a line, or copies a word from another line.
fn change_lines(bytes: &mut Vec<u8>, random: &mut Random) {
    let mut lines: Vec<Vec<u8>> = bytes.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect();
    if lines.is_empty() {
        return;
    }
    let (one, other) = (random.pick(lines.len()), random.pick(lines.len()));
    match random.pick(4) {
        0 => drop(lines.remove(one)),
        1 => lines.insert(other, lines[one].clone()),
        2 => lines.swap(one, other),
        _ => {
            let separator = b", \t:"[random.pick(4)];
            let words: Vec<&[u8]> = lines[other].split(|byte| *byte == separator).collect();
            let word = words[random.pick(words.len())].to_vec();
            let mut own: Vec<Vec<u8>> =
                lines[one].split(|byte| *byte == separator).map(<[u8]>::to_vec).collect();
            let place = random.pick(own.len());
            own[place] = word;
            lines[one] = own.join(&separator);
        }
    }
    *bytes = lines.concat();
}

/// Parses, checks and converts the input in every format.
fn check_input(bytes: &[u8]) {
    for format in [None].into_iter().chain(Format::ALL.map(Some)) {
        match read("fuzz", bytes, format, Limits::default()) {
            Ok(recorded) => {
                check_judging(&recorded, bytes);
                check_conversions(&recorded);
            }
            Err(error) => check_error(&error, bytes),
        }
    }
}

fn check_judging(recorded: &Recording<'_>, bytes: &[u8]) {
    let bounds = Bounds { steps_max: 1_000, memory_bytes_max: 1 << 22, ..Bounds::default() };
    match judge_recording(recorded, &JudgeOptions::default(), &bounds) {
        Ok(judged) => {
            assert_eq!(recorded.len(), judged.operations.total());
            assert_eq!(judged.outcome.verdict == Verdict::Invalid, !judged.outcome.violations.is_empty());
            for id in judged.outcome.violations.iter().flat_map(|violation| &violation.operations) {
                assert!(!judged.history.describe(*id).is_empty() && recorded.line(*id) > 0);
            }
        }
        Err(JudgeError::Format(error)) => check_error(&error, bytes),
        Err(JudgeError::Model { .. } | JudgeError::InitialValues { .. } | JudgeError::Level { .. }) => {
            unreachable!("no model, no values and no level were given")
        }
    }
}

fn check_conversions(recorded: &Recording<'_>) {
    for format in Format::ALL {
        let Ok(text) = recorded.converted(format) else { continue };
        let again = read("again", text.as_bytes(), Some(format), Limits::default());
        let again =
            again.unwrap_or_else(|error| panic!("the converted history cannot be read: {error}\n{text}"));
        assert_eq!(again.len(), recorded.len(), "{text}");
        let words = |recorded: &Recording<'_>| -> Vec<String> {
            recorded.operations().map(|raw| format!("{raw} {:?} {:?}", raw.ending, raw.output)).collect()
        };
        if format != Format::COMPACT_TSV && recorded.format() != Format::COMPACT_TSV {
            assert_eq!(words(&again), words(recorded), "{text}");
        }
    }
}

/// Asserts that an error points inside the file, is short, and contains no control characters.
fn check_error(error: &FormatError, bytes: &[u8]) {
    let lines: Vec<&[u8]> = bytes.split(|byte| *byte == b'\n').collect();
    let line = usize::try_from(error.line).expect("a line of memory");
    assert!((1..=lines.len()).contains(&line), "{error:?}");
    let column = usize::try_from(error.column).expect("a column of memory");
    assert!((1..=lines[line - 1].len() + 1).contains(&column), "{error:?}");
    let text = error.to_string();
    assert!(!text.chars().any(|c| c.is_control() && c != '\n'), "{text:?}");
    assert!(text.len() < 4_000, "{} bytes: {text}", text.len());
}

/// Returns the peak memory of this process in bytes, if the system reports it.
fn peak_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find(|line| line.starts_with("VmHWM:"))?;
    line.split_whitespace().nth(1)?.parse::<u64>().ok().map(|kilobytes| kilobytes * 1024)
}

#[test]
fn samples_are_histories() {
    for sample in SAMPLES {
        let recorded = read("sample", sample.as_bytes(), None, Limits::default());
        assert!(!recorded.unwrap_or_else(|error| panic!("{error}")).is_empty());
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn mutated_samples_give_a_history_or_an_error() {
    let rounds = std::env::var("SQUALL_FUZZ_ROUNDS").ok().and_then(|text| text.parse().ok());
    for round in 0..rounds.unwrap_or(crate::common::share(ROUNDS)) {
        let bytes = mutated_sample(&mut Random(round));
        let result = std::panic::catch_unwind(|| check_input(&bytes));
        assert!(result.is_ok(), "round {round}: {:?}", String::from_utf8_lossy(&bytes));
    }
}

#[test]
#[ignore = "slow: .ci/long histories"]
fn long_and_deeply_nested_input_takes_little_time_and_memory() {
    if !is_alone("format_fuzz::long_and_deeply_nested_input_takes_little_time_and_memory") {
        return;
    }
    let megabyte = "x".repeat(1 << 20);
    let mut inputs = Vec::new();
    for text in
        ["[", "{", "(", "#{", "{:a ", "[[", "\"", "#a ", "\\", "#_", "{\"a\":", ";", "[{", ",", "\t", "\n"]
    {
        let many = text.repeat((1 << 18) / text.len());
        for head in [
            "",
            "{:process 1 :value ",
            "{\"process\":1,\"value\":",
            "0\t:invoke\t:write\t",
            "0\t1\t2\tw\tx\t",
        ] {
            inputs.push(format!("{head}{many}"));
        }
    }
    for value in [megabyte.as_str(), &"\u{1f600}".repeat(1 << 18), "</script>"] {
        let mut text = String::new();
        for (process, kind) in [(0, "invoke"), (0, "ok")] {
            let _ = writeln!(
                text,
                r#"{{"process":{process},"type":"{kind}","f":"append","key":"{value}","value":"{value}"}}"#
            );
        }
        inputs.push(text);
        inputs.push(format!("0\t0\t10\ta\t{value}\t{value}\n1\t20\t30\tg\t{value}\t\n"));
        inputs.push(format!("0\t:invoke\t:write\t\"{value}\"\n0\t:ok\t:write\t\"{value}\"\n"));
    }
    let largest = inputs.iter().map(String::len).max().unwrap_or(0) as u64;
    let before = peak_bytes();
    for input in &inputs {
        check_input(input.as_bytes());
    }
    if let (Some(before), Some(after)) = (before, peak_bytes()) {
        let taken = after - before;
        assert!(taken < BYTES_PER_BYTE_MAX * largest, "{taken} bytes for inputs of {largest}");
    }
}
