//! Compares the fast path for records with the general mapping. A `#` in a table, or a map in JSON or EDN, forces the
//! latter, even in a field that is ignored.

use squall_checker::format::{Limits, read};

use crate::common::{Random, cases};

/// Stands for the value of the ignored field.
const HOST: &str = "@@";

/// The names that a field may have, its usual values and its rare values. `N` is a random number, and `-` omits the
/// field. Values are written as in EDN, but with `'` around strings.
type FieldChoices = (&'static str, &'static str, &'static str);

const FUNCTION: FieldChoices = (
    "f|op",
    ":read|:write|:cas|:add|:remove|:dequeue|:enqueue",
    ":contains|:delete|:send|:txn|:acquire|:increment",
);
const KEY: FieldChoices =
    ("key|key|comment|index", "'kN'|N", "'x'|:k|'none'|'timeout'|'NA'|'7a'|'N.0'|nil|''|true|'é'");
const DATA: [FieldChoices; 3] = [
    (
        "value",
        "N|N|nil|[N N]|'vN'",
        "0N|-N|N.0|'x'|'N'|'N:N'|'empty N'|[N nil]|[N [N N]]|[[:w N N] [:r N nil]]|[]|['N ' N]|[-N 07]|4611686018427387904",
    ),
    ("result|returned|note", "nil|nil|nil|N|true", "'OK'|false|'timeout'|3.0|'vN'|'50N'|50N|[N N]|''|1"),
    (
        "expected|new|found|ok|version|actual|other|row|added|latency|node|note",
        "nil|nil|-",
        "N|N|true|false|'aN'|N.5",
    ),
];
const OPERANDS: [FieldChoices; 2] = [("expected", "N|nil", "'vN'|0"), ("new", "N|nil", "'vN'|[N N]")];
const ERROR: FieldChoices =
    ("error|seq", "nil|-", ":timeout|'no key k1'|'not found'|[:precondition 'N']|'empty'");
const STATUS: FieldChoices = ("status|status|server", ":ok", ":info|:fail|:failed|nil|503");
const PROCESS: FieldChoices = ("client|process|description", "N", "'cN'|'N'|:nemesis|nil|-N");
/// The names of the two times of an operation, and how times are written. `T` is the time.
const TIMES: (&str, &str) = (
    "start end|start end|start_ms end_ms|start_ms end_us|start duration",
    "T|T|T|T.5|T.250|'Tms'|'2026-01-02T10:00:00.TZ'",
);

fn choose<'c>(random: &mut Random, choices: &'c str) -> &'c str {
    choices.split('|').nth(random.pick(choices.split('|').count())).unwrap()
}

fn usual_or_rare(random: &mut Random, (_, usual, rare): FieldChoices) -> &'static str {
    let choices = if random.one_in(5) { rare } else { usual };
    choose(random, choices)
}

/// Replaces each `N` that is not part of a word by a number.
fn with_numbers(random: &mut Random, value: &str) -> String {
    let number = |letter: char| if letter == 'N' { random.below(6).to_string() } else { letter.to_string() };
    if value == "'NA'" { value.to_owned() } else { value.chars().map(number).collect() }
}

type Fields = Vec<(&'static str, String)>;

/// Returns records of a few kinds, which recur with other numbers.
fn records(random: &mut Random) -> Vec<Fields> {
    let mut fields = vec![FUNCTION, KEY, DATA[0], DATA[1], ERROR];
    fields.extend_from_slice(if random.one_in(4) { &OPERANDS } else { &DATA[2..] });
    let has_events = random.one_in(2);
    fields.extend(if has_events { [("pair_id|reqid|reqid", "N", "'iN'"); 2] } else { [STATUS, PROCESS] });
    fields.truncate(fields.len() - usize::from(has_events));
    let names: Vec<&str> = fields.iter().map(|(names, ..)| choose(random, names)).collect();
    let kinds = [(); 3].map(|()| fields.iter().map(|it| usual_or_rare(random, *it)).collect::<Vec<_>>());
    let ((start, end), notation) =
        (choose(random, TIMES.0).split_once(' ').unwrap(), choose(random, TIMES.1));
    let time =
        |time: u64| notation.replace("02T", "02t").replace('T', &time.to_string()).replace("02t", "02T");
    let (process, clock) = (choose(random, "N|N|'cN'"), choose(random, "time|time_ms|line|start"));
    let mut records = Vec::new();
    for number in 0..24 {
        let kind = kinds[random.pick(3)].iter().map(|value| with_numbers(random, value));
        let mut record: Fields = names.iter().copied().zip(kind).collect();
        if has_events {
            record.push(("process", with_numbers(random, process)));
            let mut invocation = record.clone();
            invocation.retain(|(name, _)| !["result", "returned", "error"].contains(name));
            invocation.extend([("type", ":invoke".to_owned()), (clock, time(100 + 2 * number))]);
            records.push(invocation);
            if random.one_in(4) {
                record[2].1 = with_numbers(random, kinds[0][2]);
            }
            let ending = choose(random, ":ok|:ok|:ok|:fail|:info");
            record.extend([("type", ending.to_owned()), (clock, time(101 + 2 * number))]);
        } else {
            let never = choose(random, "nil|-1|0|9223372036854775807").to_owned();
            let ends = if random.one_in(8) { never } else { time(200_000 + random.below(9)) };
            record.extend([(start, time(random.below(20))), (end, ends)]);
        }
        records.push(record);
    }
    records
}

/// Writes records in a random format and field order.
fn written(random: &mut Random, records: &[Fields]) -> (&'static str, String) {
    let mut names: Vec<&str> = vec!["host"];
    for (name, _) in records.iter().flatten() {
        if !names.contains(name) {
            names.insert(random.pick(names.len()) + 1, name);
        }
    }
    let value = |record: &Fields, name: &str| match record.iter().find(|(known, _)| *known == name) {
        _ if name == "host" => Some(HOST.to_owned()),
        found => found.map(|(_, value)| value.clone()).filter(|value| value != "-"),
    };
    let lines = |entry: &dyn Fn(&str, Option<String>) -> Option<String>, between: &str| -> Vec<String> {
        let entries =
            |record| names.iter().filter_map(|name| entry(name, value(record, name))).collect::<Vec<_>>();
        records.iter().map(|record| entries(record).join(between)).collect()
    };
    let newline = choose(random, "\n|\n|\r\n|\n\n");
    match random.pick(3) {
        0 => {
            let (between, quote) = (choose(random, ",|,|;|\t|, "), choose(random, "||\""));
            let cell = |_: &str, value: Option<String>| {
                let value = value.filter(|value| value != "nil").unwrap_or_default();
                Some(format!("{quote}{}{quote}", value.trim_start_matches(':').replace('\'', "")))
            };
            (
                "history.csv",
                format!("{}{newline}{}", names.join(between), lines(&cell, between).join(newline)),
            )
        }
        1 => {
            let entry =
                |name: &str, value: Option<String>| Some(format!(":{name} {}", value?.replace('\'', "\"")));
            let (opening, maps) =
                (choose(random, "{|#jepsen.history.Op{"), lines(&entry, choose(random, ", | ")));
            let text = format!("{opening}{}}}", maps.join(&format!("}}{newline}{opening}")));
            ("history.edn", if random.one_in(4) { format!("[{text}]") } else { text })
        }
        _ => {
            let word =
                |word: &str| word.strip_prefix(':').map_or(word.to_owned(), |word| format!("'{word}'"));
            let entry = |name: &str, value: Option<String>| {
                let value =
                    word(&value?).replace("[:w", "['w'").replace("[:r", "['r'").replace("nil", "null");
                let value = if value.starts_with('[') {
                    value.replace(":precondition", "1").replace(' ', ", ")
                } else {
                    value
                };
                Some(format!("'{name}': {value}").replace('\'', "\""))
            };
            match random.one_in(4) {
                true => ("history.json", format!("[{{{}}}]", lines(&entry, ",\n  ").join("},\n{"))),
                false => {
                    ("history.jsonl", format!("{{{}}}", lines(&entry, ", ").join(&format!("}}{newline}{{"))))
                }
            }
        }
    }
}

/// Returns everything that reading a file reveals.
fn described(name: &str, text: &str) -> Result<Vec<String>, String> {
    let recording = read(name, text.as_bytes(), None, Limits::default())
        .map_err(|error| format!("{}:{}: {}", error.line, error.column, error.message))?;
    let questions: Vec<&str> = recording.open_questions().collect();
    let notes =
        (recording.outcomes(), recording.assumptions(), recording.unused_fields(), recording.fault_events());
    Ok(recording
        .operations()
        .map(|raw| format!("{raw:?}"))
        .chain([format!("{notes:?} {questions:?}")])
        .collect())
}

#[test]
fn records_that_follow_a_precedent_are_read_like_mapped_ones() {
    let mut readable = 0;
    for number in cases(2_000) {
        let random = &mut Random(number);
        let records = records(random);
        let (name, text) = written(random, &records);
        let hosts = if name == "history.csv" { ["n1", "n#"] } else { ["17", "{}"] };
        let [fast, general] = hosts.map(|host| described(name, &text.replace(HOST, host)));
        assert_eq!(fast, general, "case {number}:\n{text}");
        readable += usize::from(fast.is_ok());
    }
    assert!(readable > cases(2_000).count() / 3, "only {readable} files were readable");
}
