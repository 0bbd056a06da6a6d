//! `squall check` must respect its time and memory limits on any history.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
#[cfg(target_os = "linux")]
use std::sync::Mutex;
use std::time::Duration;

#[cfg(unix)]
use crate::common::command::{done, squall, stderr};

/// The memory limit passed to `squall check`.
const MEMORY_MB: u64 = 200;
/// The hard memory limit enforced by the OS.
const MEMORY_GRANTED_MB: u64 = 300;

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).expect("memory");
    encoder.finish().expect("memory")
}

/// Returns a gzip file that decompresses to `first`, many copies of `middle`, and `last`.
fn compressed(first: &str, middle: &str, mebibytes: usize, last: &str) -> Vec<u8> {
    let middle = gzip(&middle.repeat((1 << 20) / middle.len()));
    [gzip(first), middle.repeat(mebibytes), gzip(last)].concat()
}

fn lines(count: u64, line: impl Fn(u64) -> String) -> Vec<u8> {
    (0..count).map(|number| line(number) + "\n").collect::<String>().into_bytes()
}

/// Returns a number that rustc-hash hashes to a small value.
fn colliding(number: u64) -> u64 {
    const FACTOR: u64 = 0xf135_7aea_2e62_a9c5;
    // Newton's method doubles the number of correct bits with each step.
    let inverse = (0..6)
        .fold(FACTOR, |inverse, _| inverse.wrapping_mul(2u64.wrapping_sub(FACTOR.wrapping_mul(inverse))));
    number.wrapping_mul(inverse)
}

/// Returns small files that decompress to gigabytes, or to a very deep or wide value.
fn compression_bombs() -> Vec<(&'static str, Vec<u8>)> {
    let json = r#"{"process":0,"type":"invoke","f":"write","key":"x","value":"#;
    let edn = "{:process 0, :type :invoke, :f :read, :value ";
    let json_event = format!("{json}1}}\n{}1}}\n", json.replace("invoke", "ok"));
    let edn_event = format!("{edn}1}}\n{}1}}\n", edn.replace("invoke", "ok"));
    vec![
        ("zeros.jsonl.gz", compressed("", "\0", 4_000, "")),
        ("spaces.edn.gz", compressed("", " ", 1_000, "")),
        ("empty-lines.tsv.gz", compressed("", "\n", 1_000, "")),
        ("comments.edn.gz", compressed("", ";\n", 150, "")),
        ("comments.tsv.gz", compressed("", "# nothing\n", 150, "")),
        ("events.jsonl.gz", compressed("", &json_event, 400, "")),
        ("events.edn.gz", compressed("", &edn_event, 100, "")),
        ("events.json.gz", compressed("[", &json_event.replace("}\n", "},"), 100, "{}]")),
        ("rows.tsv.gz", compressed("", "0\t0\t10\tw\tx\t1\n", 150, "")),
        ("log.txt.gz", compressed("", "INFO jepsen.util - 0\t:invoke\t:read\tnil\n", 150, "")),
        ("brackets.json.gz", compressed("", "[", 150, "")),
        ("brackets.edn.gz", compressed("", "(", 150, "")),
        ("discards.edn.gz", compressed(edn, "#_", 60, "1}")),
        ("tags.edn.gz", compressed(edn, "#a ", 60, "1}")),
        ("vector.edn.gz", compressed(&format!("{edn}["), "1 ", 60, "]}")),
        ("vector.jsonl.gz", compressed(&format!("{json}["), "1,", 60, "1]}")),
        ("map.jsonl.gz", compressed(&format!("{json}{{"), "\"a\":1,", 60, "\"a\":1}}")),
        ("string.jsonl.gz", compressed(&format!("{json}\""), "\\n", 60, "\"}")),
        ("key.tsv.gz", compressed("0\t0\t10\tw\t", "k", 150, "\t1\n")),
    ]
}

/// Returns histories that take a lot of time or memory to check.
fn hard_bombs() -> Vec<(&'static str, Vec<u8>)> {
    let mut appended = "{:process 0, :type :invoke, :f :txn, :value [".to_owned();
    (0..100_000).for_each(|value| write!(appended, "[:append 0 {value}] ").expect("memory"));
    appended += "]}\n";
    appended += &appended.replacen("invoke", "ok", 1);
    appended += "{:process 1, :type :invoke, :f :txn, :value [[:r 0 nil]]}\n";
    appended += "{:process 1, :type :ok, :f :txn, :value [[:r 0 [";
    (0..100_000).for_each(|value| write!(appended, "{value} ").expect("memory"));
    appended += "]]]}\n";
    let event = |process: u64, kind: &str, f: &str, value: String| {
        format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#)
    };
    vec![
        ("appends.edn", appended.into_bytes()),
        ("keys.tsv", lines(200_000, |n| format!("{n}\t0\t10\tw\tkey{n}\t1"))),
        ("stale-keys.tsv", lines(100_000, |n| format!("{n}\t{n}\t{}\tg\tkey{}\t{}", n + 1, n / 4, n % 4))),
        ("open.tsv", lines(100_000, |n| format!("{n}\t{n}\t-1\tp\tx\t{n}"))),
        ("open-cas.tsv", lines(4_000, |n| format!("{n}\t{n}\t9999\tc\tx\t{}:{}", n % 60, n * 7 % 60))),
        (
            "concurrent.tsv",
            lines(4_000, |n| {
                let (call, kind) = (n / 40 * 100 + n % 40, if n % 3 == 0 { 'g' } else { 'p' });
                format!("{n}\t{call}\t{}\t{kind}\tx\t{}", call + 90, n * 7 % 5)
            }),
        ),
        (
            "queue.jsonl",
            lines(4_000, |n| match n / 1_000 {
                0 => event(n, "invoke", "enqueue", (n % 7).to_string()),
                1 => event(n, "invoke", "dequeue", "null".into()),
                2 => event(n - 2_000, "ok", "enqueue", ((n - 2_000) % 7).to_string()),
                _ => event(n - 2_000, "ok", "dequeue", (n % 5).to_string()),
            }),
        ),
        (
            "colliding-processes.jsonl",
            lines(100_000, |n| {
                event(colliding(n / 2) >> 1, ["invoke", "ok"][usize::from(n % 2 == 1)], "write", "1".into())
            }),
        ),
        (
            "colliding-values.tsv",
            lines(100_000, |n| format!("{n}\t{n}\t{}\tp\tx\t{}", n + 1, colliding(n) >> 1)),
        ),
    ]
}

/// The CPU time after which the OS kills the command. Squall's own time limit must expire much earlier.
const CPU_S_MAX: u64 = 10;

/// A finished command's exit code and resource usage.
struct Ended {
    code: Option<i32>,
    text: String,
    peak_mb: u64,
}

/// Runs `squall check` under hard memory and CPU time limits. Its stdin stays open and empty.
fn check(directory: &Path, name: &str, arguments: &str) -> Ended {
    let output = directory.join(format!("{}.output", name.replace(['/', ' '], "-")));
    let file = || File::options().create(true).append(true).open(&output).expect("a file");
    let limited = format!("ulimit -t {CPU_S_MAX}; ulimit -d {}; exec \"$0\" \"$@\"", MEMORY_GRANTED_MB << 10);
    let mut child = Command::new("sh")
        .args(["-c", &limited, env!("CARGO_BIN_EXE_squall"), "check"])
        .args(arguments.split(' '))
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(file())
        .stderr(file())
        .spawn()
        .expect("a shell");
    let input = child.stdin.take();
    let mut peak_mb = 0;
    let status = loop {
        if let Some(status) = child.try_wait().expect("a child") {
            break status;
        }
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
        peak_mb = peak_mb.max(peak.map_or(0, |peak| peak.parse::<u64>().expect("a number") >> 10));
        std::thread::sleep(Duration::from_millis(2));
    };
    drop(input);
    let text = String::from_utf8_lossy(&fs::read(&output).expect("written")).into_owned();
    Ended { code: status.code(), text, peak_mb }
}

/// Without limits, each history would take gigabytes or hours. Use `--nocapture` to see the actual time and memory.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow: .ci/run"]
fn no_history_exceeds_the_limits() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    let mut arguments = vec!["-".to_owned(), "/dev/zero".to_owned(), "/dev/urandom".to_owned()];
    for (name, bytes) in compression_bombs().into_iter().chain(hard_bombs()) {
        fs::write(path.join(name), bytes).expect("written");
        arguments.push(name.to_owned());
    }
    File::create(path.join("sparse.jsonl")).and_then(|file| file.set_len(1 << 40)).expect("a sparse file");
    assert!(Command::new("mkfifo").arg(path.join("pipe.edn")).status().expect("it runs").success());
    for more in [
        "sparse.jsonl",
        "pipe.edn",
        "events.jsonl.gz --convert tsv",
        "stale-keys.tsv --explain --verify --json",
        "concurrent.tsv --explain --verify",
    ] {
        arguments.push(more.to_owned());
    }
    assert!(arguments.len() >= 30, "{}", arguments.len());
    arguments.reverse();
    let (left, wrong) = (Mutex::new(arguments), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        let work = || {
            loop {
                let Some(bomb) = left.lock().expect("no panic").pop() else { return };
                let limits = format!("{bomb} --memory {MEMORY_MB}M --timeout 1s");
                let Ended { code, text, peak_mb } = check(path, &bomb, &limits);
                println!("{bomb:45} {peak_mb:4} MB  exit {code:?}");
                let is_named = ["limit of", "out of memory"].iter().any(|name| text.contains(name));
                let is_right = code.is_some_and(|code| code <= 4 && (code != 3 || is_named));
                if !is_right || peak_mb > MEMORY_MB + 20 {
                    let text: String = text.chars().take(1_000).collect();
                    wrong.lock().expect("no panic").push(format!("{bomb}: {peak_mb} MB, {code:?}: {text}"));
                }
            }
        };
        scope.spawn(work);
        scope.spawn(work);
    });
    let wrong = wrong.into_inner().expect("no panic");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A history that hits a limit must not affect the verdicts for other histories.
#[test]
#[cfg(unix)]
fn the_histories_after_a_limit_are_checked() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    fs::write(path.join("a.tsv"), "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t1\n").expect("written");
    fs::write(path.join("c.tsv"), "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t2\n").expect("written");
    assert!(Command::new("mkfifo").arg(path.join("b.tsv")).status().expect("it runs").success());
    let output = done(path, "check none a.tsv b.tsv c.tsv --timeout 2s");
    insta::assert_snapshot!(stderr(&output), @"
    error: cannot read none; pass the path of a recorded history: No such file or directory (os error 2)
    valid: register, a.tsv (2 operations, 1 key, format tsv, model register, guessed)
    unknown: b.tsv
      the time limit of 2s was reached
    invalid: register is not linearizable, c.tsv (2 operations, 1 key, format tsv, model register, guessed)
      Read x -> 2 by process 1 returned 2, which no operation wrote (line 2).
    4 histories, 4 operations: 1 invalid, 1 unreadable, 1 unknown, 1 valid
    ");
    assert_eq!(output.status.code(), Some(1));
    let output = squall(path, "check a.tsv b.tsv --timeout 2s --json -q").output().expect("it runs");
    let data = String::from_utf8_lossy(&output.stdout).into_owned();
    insta::assert_snapshot!(data.lines().skip(1).collect::<Vec<_>>().join("\n"), @r#"
    {"schema":1,"verdict":"unknown","file":"b.tsv","reason":"the time limit of 2s was reached"}
    {"schema":1,"verdict":"unknown","files":2,"operations":2,"valid":1,"vacuous":0,"unknown":1,"invalid":0,"unreadable":0}
    "#);
    assert_eq!(output.status.code(), Some(3));
}
