//! Tests soaks that are killed and resumed, sharded and merged, or run across all modes and workloads.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::Value;
use squall_workloads::decide::Decide;

use crate::common::command::{directory, done, squall, stderr};

#[cfg(unix)]
use std::process::{Command, Output};

/// The number of times that a soak is killed.
const KILLS: u64 = 100;
/// The command for a soak in which each seed takes a few milliseconds and some seeds fail.
const SMALL: &str =
    "soak --nodes 3 --clients 3 --duration 300ms --bug no-deduplication --shrink 0s --vacuous-max 100";

/// Returns the directories of the soaks in `results`.
fn soaks(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(directory.join("results")) else { return Vec::new() };
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let name = |path: &PathBuf| path.file_name().expect("a name").to_string_lossy().into_owned();
    let mut soaks: Vec<_> = paths.filter(|path| name(path).starts_with("soak-")).collect();
    soaks.sort();
    soaks
}

/// Returns a soak's result lines, keyed by seed, with times and directories removed. Panics on a duplicate seed.
fn lines(soak: &Path) -> BTreeMap<u64, Value> {
    let text = std::fs::read_to_string(soak.join("seeds.jsonl")).expect("lines");
    let mut lines = BTreeMap::new();
    for line in text.lines() {
        let mut line: Value = serde_json::from_str(line).expect("a whole line");
        for key in ["elapsed_ms", "cpu_us", "results", "replay"] {
            line.as_object_mut().expect("an object").remove(key);
        }
        let seed = line["seed"].as_u64().expect("a seed");
        assert!(lines.insert(seed, line).is_none(), "seed {seed} has two lines");
    }
    lines
}

/// Returns the parts of a summary that do not depend on times, directories and the choice of stored failures.
fn counts(soak: &Path) -> Value {
    let text = std::fs::read_to_string(soak.join("summary.json")).expect("a summary");
    let summary: Value = serde_json::from_str(&text).expect("JSON");
    let keys = [
        "verdict",
        "mode",
        "workload",
        "seed_first",
        "seeds",
        "verdicts",
        "vacuous_percent",
        "operations",
        "faults",
        "simulated_ms",
        "completed_operations_per_seed_median",
        "recovery_first_ms",
        "recovery_all_ms",
        "coverage",
    ];
    keys.iter().map(|key| serde_json::json!([key, summary[key]])).collect()
}

/// Returns the only soak in `results`.
fn only_soak(directory: &Path) -> PathBuf {
    let mut soaks = soaks(directory);
    assert_eq!(soaks.len(), 1, "one soak: {soaks:?}");
    soaks.remove(0)
}

fn assert_complete(soak: &Path) {
    for name in ["soak.json", "seeds.jsonl", "summary.json", "junit.xml", "index.html"] {
        assert!(soak.join(name).is_file(), "{name}");
    }
    let failures = std::fs::read_dir(soak.join("failures")).expect("failures");
    for failure in failures.map(|entry| entry.expect("an entry").path()) {
        assert!(failure.join("run.json").is_file(), "{} is not complete", failure.display());
    }
}

/// Starts a soak, waits for `lines_more` new result lines and the delay `then`, and kills it. Returns true if the soak
/// had already exited.
fn killed_after(directory: &Path, arguments: &str, lines_more: u64, then: Duration) -> bool {
    let lines = || soaks(directory).first().map_or(0, |soak| complete_lines(soak) as u64);
    let enough = lines() + lines_more;
    let mut command = squall(directory, arguments);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
    while lines() < enough {
        if child.try_wait().expect("a child").is_some() {
            return true;
        }
        std::thread::sleep(Duration::from_micros(300));
    }
    std::thread::sleep(then);
    child.kill().expect("killed");
    let has_left = child.wait().expect("it is gone").code().is_some();
    has_left || soaks(directory).iter().any(|soak| soak.join("summary.json").exists())
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_that_is_killed_loses_and_repeats_no_seed() {
    assert_survives_kills(5, 60);
}

#[test]
#[ignore = "slow: .ci/long resuming"]
fn a_soak_that_is_killed_a_hundred_times_loses_and_repeats_no_seed() {
    assert_survives_kills(KILLS, 250);
}

/// Kills and resumes soaks of `seeds` seeds, `kills_max` times in total, and compares each with an uninterrupted soak.
fn assert_survives_kills(kills_max: u64, seeds: u64) {
    let (mut kills, mut round) = (0, 0);
    while kills < kills_max {
        let directory = directory();
        let arguments = format!("{SMALL} --seeds {}..{} --jobs 2", round * 1_000, round * 1_000 + seeds);
        let mut is_over = false;
        while !is_over && kills < kills_max {
            let mut draw = Decide::new(7).at("test.kill", &[kills]);
            let (lines_more, then) = (draw.range(0..=12), Duration::from_micros(draw.range(0..=9_000)));
            is_over = killed_after(directory.path(), &arguments, lines_more, then);
            kills += u64::from(!is_over);
        }
        let lines_before = soaks(directory.path()).first().map_or(0, |soak| complete_lines(soak));
        if soaks(directory.path()).iter().all(|soak| !soak.join("summary.json").exists()) {
            let text = stderr(&done(directory.path(), &arguments));
            let expected = format!("{lines_before} seeds are finished");
            assert!(lines_before == 0 || text.contains(&expected), "{expected}: {text}");
        }
        let soak = only_soak(directory.path());
        assert_complete(&soak);

        let alone = self::directory();
        done(alone.path(), &arguments.replace("--jobs 2", "--jobs 1"));
        let uninterrupted = only_soak(alone.path());
        assert_eq!(lines(&soak), lines(&uninterrupted), "round {round}");
        assert_eq!(counts(&soak), counts(&uninterrupted), "round {round}");
        round += 1;
    }
}

/// Returns the runs and the summary of a guided soak, without times and directories. Fails unless the stored failures are
/// complete, and are exactly those that its lines and its summary name.
fn search(soak: &Path) -> (Vec<Value>, Value) {
    let name = |path: &Value| Some(path.as_str()?.rsplit_once("/failures/")?.1.to_owned());
    let (mut runs, mut failed) = (Vec::new(), BTreeSet::new());
    for line in std::fs::read_to_string(soak.join("seeds.jsonl")).expect("lines").lines() {
        let mut run: Value = serde_json::from_str(line).expect("a whole line");
        failed.extend(name(&run["results"]));
        let fields = ["number", "verdict", "digest", "is_changed", "states", "reached"];
        runs.push(fields.map(|field| run[field].take()).into());
    }
    runs.sort_by_key(|run: &Value| run[0].as_u64());
    let stored = std::fs::read_dir(soak.join("failures")).expect("failures").map(|entry| entry.expect("one"));
    let stored: BTreeSet<_> = stored.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    assert!(stored.len() >= squall_soak::soak::FAILURES_PER_CAUSE_MAX, "{stored:?}");
    assert_eq!(stored, failed);
    for name in &stored {
        assert!(soak.join("failures").join(name).join("run.json").is_file(), "{name} is not complete");
    }
    let text = std::fs::read_to_string(soak.join("summary.json")).expect("a summary");
    let summary: Value = serde_json::from_str(&text).expect("JSON");
    let listed = summary["failures"]
        .as_array()
        .expect("a list")
        .iter()
        .filter_map(|line| name(&line["results"]))
        .collect::<Vec<_>>();
    assert_eq!(BTreeSet::from_iter(listed.clone()), stored);
    assert!(summary["states"].as_u64() > Some(1), "{summary}");
    let fields = ["verdict", "runs", "corpus", "states", "verdicts", "coverage"];
    let mut summary: Value = fields.iter().map(|field| (*field, summary[field].clone())).collect();
    summary["failures"] = listed.len().into();
    (runs, summary)
}

/// Fails if runs are not recorded individually, if a resumed search duplicates or loses a failure, or if it does not
/// restore the known cluster states.
#[test]
#[ignore = "slow: .ci/run"]
fn a_guided_soak_that_is_killed_repeatedly_makes_the_same_search() {
    const GUIDED: &str =
        "soak --guided --nodes 3 --clients 3 --duration 300ms --bug no-deduplication --seeds 0..240 --jobs 2";
    // A soak can end before it has been killed often enough. The next one is then killed sooner.
    let killed_repeatedly = |attempt: u32| {
        let (directory, mut kills, mut is_over) = (directory(), 0, false);
        while !is_over && kills < KILLS / 4 {
            let mut draw = Decide::new(8).at("test.kill", &[kills]);
            let (lines_more, then_us) = (draw.range(0..=16), draw.range(0..=40_000));
            is_over = killed_after(
                directory.path(),
                GUIDED,
                lines_more >> attempt,
                Duration::from_micros(then_us >> attempt),
            );
            kills += u64::from(!is_over);
        }
        (kills >= 5).then_some(directory)
    };
    let directory = (0..16).find_map(killed_repeatedly).expect("a soak that is killed at once does not end");
    let soak = only_soak(directory.path());
    if !soak.join("summary.json").exists() {
        let done_before = complete_lines(&soak);
        let text = stderr(&done(directory.path(), GUIDED));
        assert!(text.contains(&format!("{done_before} seeds are finished")), "{done_before}: {text}");
    }
    let alone = self::directory();
    let output = done(alone.path(), &GUIDED.replace("--jobs 2", "--jobs 1"));
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let (killed, uninterrupted) = (search(&only_soak(directory.path())), search(&only_soak(alone.path())));
    assert_eq!(killed, uninterrupted);
    assert_eq!((killed.0.len(), &killed.1["runs"]), (240, &240.into()));
}

#[test]
fn a_guided_soak_stops_at_a_new_failure_and_passes_a_known_one() {
    let directory = directory();
    let soak = "soak --guided --nodes 3 --clients 3 --duration 300ms --bug no-deduplication --seeds 0..24 --jobs 1 --shrink 0s --fail-fast";
    assert_eq!(done(directory.path(), soak).status.code(), Some(1));
    assert!(complete_lines(&directory.path().join("results/latest")) < 24);
    std::fs::write(directory.path().join("known.txt"), "paxos executed-twice\n").expect("a file");
    let output = done(directory.path(), &format!("{soak} --known known.txt"));
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    assert_eq!(complete_lines(&directory.path().join("results/latest")), 24);
}

#[test]
fn a_budget_of_cpu_time_ends_a_soak_of_unlimited_seeds() {
    let directory = directory();
    let output =
        done(directory.path(), "soak --mode single --duration 1s --jobs 1 --budget 300ms-cpu --json");
    let text = String::from_utf8_lossy(&output.stdout);
    let summary: Value = serde_json::from_str(text.lines().last().expect("a summary")).expect("JSON");
    assert!(summary["cpu_time"]["total_ms"].as_u64() >= Some(300), "{summary}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_shards_of_a_guided_soak_search_apart_and_are_merged() {
    let directory = directory();
    let soak = "soak --guided --nodes 3 --clients 3 --duration 300ms --bug no-deduplication --seeds 0..32";
    let shards = [0, 1].map(|index| {
        done(directory.path(), &format!("{soak} --shard {index}/2 --results s{index}"));
        directory.path().join(format!("s{index}/latest"))
    });
    let read = |soak: &Path| {
        let text = |name| std::fs::read_to_string(soak.join(name)).expect("a file");
        let digest = |line| serde_json::from_str::<Value>(line).expect("a whole line")["digest"].to_string();
        let summary: Value = serde_json::from_str(&text("summary.json")).expect("JSON");
        let failures = summary["failures"].as_array().expect("a list").len();
        (text("seeds.jsonl").lines().map(digest).collect::<BTreeSet<_>>(), failures)
    };
    let [(first, one), (second, other)] = shards.each_ref().map(|shard| read(shard));
    assert_eq!((first.len(), second.len()), (16, 16));
    assert!(first.is_disjoint(&second) && one > 0);
    let output = done(directory.path(), "merge s0/latest s1/latest s0/latest --into all");
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let (lines, merged) = read(&directory.path().join("all"));
    assert_eq!((lines, merged), (&first | &second, one + other));
    std::fs::write(directory.path().join("known.txt"), "paxos executed-twice\n").expect("a file");
    let output = done(directory.path(), "merge s0/latest s1/latest --known known.txt");
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
}

/// A child process that is killed on drop.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a soak, and waits until it has written `lines` result lines.
fn started(directory: &Path, arguments: &str, lines: usize) -> Running {
    let mut command = squall(directory, arguments);
    command.env("GITHUB_STEP_SUMMARY", directory.join("step"));
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    let mut running = Running(child);
    while soaks(directory).first().is_none_or(|soak| complete_lines(soak) < lines) {
        assert!(running.0.try_wait().expect("a child").is_none(), "it ended early");
        std::thread::sleep(Duration::from_millis(1));
    }
    running
}

#[test]
fn a_soak_can_end_at_its_first_failure() {
    let directory = directory();
    let output = done(directory.path(), &format!("{SMALL} --seeds 0..2000 --jobs 1 --fail-fast"));
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let lines = lines(&only_soak(directory.path()));
    let first_failure = lines.values().position(|line| line["verdict"] == "invalid");
    assert_eq!(first_failure, Some(lines.len() - 1));
}

#[test]
fn a_soak_runs_in_one_process_at_a_time() {
    let directory = directory();
    let arguments = format!("{SMALL} --seeds 0..1000000 --jobs 1");
    let _running = started(directory.path(), &arguments, 1);
    let output = done(directory.path(), &format!("{arguments} --budget 1s"));
    assert_eq!(output.status.code(), Some(2));
    assert!(
        stderr(&output).contains("another process is running the same `squall soak`, in results/soak-"),
        "{}",
        stderr(&output)
    );
    only_soak(directory.path());
}

#[cfg(unix)]
impl Running {
    fn signal(&self, name: &str) {
        let sent = Command::new("kill").args(["-s", name, &self.0.id().to_string()]).status();
        assert!(sent.expect("it runs").success());
    }

    /// Sends a signal and returns the output of the command.
    fn end_by(mut self, name: &str) -> Output {
        self.signal(name);
        let mut text = Vec::new();
        std::io::Read::read_to_end(self.0.stderr.as_mut().expect("a pipe"), &mut text).expect("text");
        Output { status: self.0.wait().expect("it ended"), stdout: Vec::new(), stderr: text }
    }
}

#[cfg(unix)]
#[test]
#[ignore = "slow: .ci/run"]
fn an_interrupted_soak_summarizes_its_seeds_and_can_be_resumed() {
    for flags in ["", "--guided"] {
        for (signal, code) in [("INT", 130), ("TERM", 143)] {
            let directory = directory();
            let arguments = format!("{SMALL} {flags} --seeds 0..1000000 --jobs 2");
            let output = started(directory.path(), &arguments, 20).end_by(signal);
            let text = stderr(&output);
            assert_eq!(output.status.code(), Some(code), "{text}");
            assert!(text.ends_with("interrupted: the same command resumes this soak\n"), "{text}");
            let soak = only_soak(directory.path());
            assert!(text.contains(" seeds ") && !soak.join("summary.json").exists(), "{text}");
            let finished = complete_lines(&soak);
            let text = stderr(&done(directory.path(), &format!("{arguments} --budget 1ms")));
            assert!(text.contains(&format!("{finished} seeds are finished")), "{text}");
            assert!(only_soak(directory.path()).join("summary.json").exists());
        }
    }
}

#[cfg(unix)]
#[test]
fn an_interrupted_soak_does_not_wait_for_slow_seeds() {
    let directory = directory();
    let slow = "soak --duration 600s --clients 200 --nodes 15";
    let running = started(directory.path(), slow, 0);
    std::thread::sleep(Duration::from_millis(300));
    let output = running.end_by("TERM");
    assert_eq!(output.status.code(), Some(143), "{}", stderr(&output));
    assert_eq!(complete_lines(&only_soak(directory.path())), 0, "it has waited for a seed");
}

/// After the first signal, the soak blocks until its summary is read.
#[cfg(unix)]
#[test]
fn a_second_signal_ends_a_soak_at_once() {
    let directory = directory();
    let made = Command::new("mkfifo").arg(directory.path().join("step")).status().expect("it runs");
    assert!(made.success());
    let mut running = started(directory.path(), &format!("{SMALL} --seeds 0..1000000"), 1);
    running.signal("INT");
    while !only_soak(directory.path()).join("index.html").exists() {
        assert!(running.0.try_wait().expect("a child").is_none(), "it ended early");
        std::thread::sleep(Duration::from_millis(1));
    }
    std::thread::sleep(Duration::from_millis(100));
    assert!(running.0.try_wait().expect("a child").is_none(), "it waits");
    assert_eq!(running.end_by("TERM").status.code(), Some(143));
}

/// Counts the complete lines in a soak's `seeds.jsonl`.
fn complete_lines(soak: &Path) -> usize {
    let bytes = std::fs::read(soak.join("seeds.jsonl")).expect("lines");
    bytes.iter().filter(|byte| **byte == b'\n').count()
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_incomplete_line_is_reported_and_its_seed_runs_again() {
    let directory = directory();
    let arguments = format!("{SMALL} --seeds 0..20 --jobs 1");
    done(directory.path(), &arguments);
    let soak = only_soak(directory.path());
    let (before, summary) = (lines(&soak), soak.join("summary.json"));
    // The soak was killed while it wrote its last line.
    let text = std::fs::read_to_string(soak.join("seeds.jsonl")).expect("lines");
    std::fs::write(soak.join("seeds.jsonl"), &text[..text.len() - 40]).expect("written");
    std::fs::remove_file(summary).expect("removed");
    let output = stderr(&done(directory.path(), &arguments));
    assert!(
        output.contains("19 seeds are finished\n") && output.contains("stored results is incomplete"),
        "{output}"
    );
    assert_eq!(lines(&only_soak(directory.path())), before);
    // Corruption in any line but the last aborts the soak.
    std::fs::write(soak.join("seeds.jsonl"), format!("{{}}\n{text}")).expect("written");
    std::fs::remove_file(soak.join("summary.json")).expect("removed");
    let output = done(directory.path(), &arguments);
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("seeds.jsonl:1: missing field"), "{}", stderr(&output));
}

#[test]
#[ignore = "slow: .ci/run"]
fn two_merged_shares_equal_one_soak() {
    let (apart, whole) = (directory(), directory());
    let arguments = format!("{SMALL} --seeds 3..73");
    done(whole.path(), &arguments);
    for share in ["0/2", "1/2"] {
        done(apart.path(), &format!("{arguments} --shard {share}"));
    }
    let shares = soaks(apart.path());
    assert_eq!(shares.iter().map(|share| lines(share).len()).collect::<Vec<_>>(), [35, 35]);
    let names: Vec<_> = shares.iter().map(|share| share.display().to_string()).collect();
    let output = done(apart.path(), &format!("merge {} --into merged", names.join(" ")));
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let (merged, one) = (apart.path().join("merged"), only_soak(whole.path()));
    assert_eq!(lines(&merged), lines(&one));
    assert_eq!(counts(&merged), counts(&one));
    assert_complete(&merged);

    // Merging the result again with its sources changes nothing.
    let before = std::fs::read_to_string(merged.join("seeds.jsonl")).expect("lines");
    let output = done(apart.path(), &format!("merge merged {} --into again", names.join(" ")));
    assert!(
        stderr(&output).contains("70 additional lines for seeds that were in several directories"),
        "{}",
        stderr(&output)
    );
    let merged = apart.path().join("again");
    let after = std::fs::read_to_string(merged.join("seeds.jsonl")).expect("lines");
    assert_eq!(after.replace("again/failures", "merged/failures"), before);
    let failures = std::fs::read_dir(merged.join("failures")).expect("failures").count();
    assert!((1..=5).contains(&failures), "{failures} failures of one cause");

    // Different soaks cannot be merged, and two result lines for the same seed must describe the same run.
    done(apart.path(), &format!("{arguments} --keys 2"));
    let other = soaks(apart.path()).pop().expect("a soak").display().to_string();
    let output = done(apart.path(), &format!("merge merged {other}"));
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("differ in mode, workload, faults or sizes"), "{}", stderr(&output));
    let lines = shares[0].join("seeds.jsonl");
    let text = std::fs::read_to_string(&lines).expect("lines");
    let digest = text.split("\"digest\":\"").nth(1).expect("a digest")[..32].to_owned();
    std::fs::write(&lines, text.replace(&digest, &"0".repeat(32))).expect("written");
    let output = done(apart.path(), &format!("merge merged {} --json", names[0]));
    let summary: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(summary["not_deterministic"].as_array().map(Vec::len), Some(1), "{summary}");
}

#[test]
fn a_soak_with_absurd_times_can_be_merged() {
    let directory = directory();
    done(directory.path(), "soak --seeds 0..3 --nodes 3 --clients 2 --duration 200ms --vacuous-max 100");
    let soak = only_soak(directory.path());
    let text = std::fs::read_to_string(soak.join("seeds.jsonl")).expect("lines");
    let absurd = text.replace(r#""cpu_us":"#, r#""cpu_us":18446744073709551615,"was":"#);
    assert_ne!(absurd, text);
    std::fs::write(soak.join("seeds.jsonl"), absurd).expect("written");
    let output = done(directory.path(), &format!("merge {} --into merged", soak.display()));
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_over_everything_lists_each_mode_and_workload() {
    let directory = directory();
    let output = done(
        directory.path(),
        "soak --mode all --workload all --duration 500ms --clients 4 --seeds 0..120 --vacuous-max 100 --json -v",
    );
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let text = String::from_utf8(output.stdout.clone()).expect("text");
    let summary: Value = serde_json::from_str(text.lines().last().expect("a summary")).expect("JSON");
    assert_eq!((&summary["mode"], &summary["workload"]), (&"all".into(), &"all".into()));
    let configurations = summary["configurations"].as_array().expect("configurations");
    let coverage = summary["coverage"].as_array().expect("tables");
    for (_, mode, _) in squall_pipeline::experiment::MODES {
        assert!(configurations.iter().any(|line| line["mode"] == *mode), "{mode}");
        let table = coverage.iter().find(|table| table["mode"] == *mode).expect("a table per mode");
        assert!(table["coverage"]["executed"]["none"].as_u64() > Some(5), "{table}");
        assert!(stderr(&output).contains(&format!("coverage     {mode}: ")), "{}", stderr(&output));
    }
    assert!(!stderr(&output).contains("but seen"), "{}", stderr(&output));
    assert!(
        summary["simulated_ms"].as_u64() > Some(0)
            && summary["faults"]["partition"]["injected"].as_u64() > Some(0)
    );
    // The replay command in a result line reruns the seed and produces the same digest.
    let line: Value = serde_json::from_str(text.lines().next().expect("a line")).expect("JSON");
    let replay = line["replay"].as_str().expect("a command").strip_prefix("squall ").expect("of ours");
    let again = done(directory.path(), &format!("{replay} --json"));
    let again: Value = serde_json::from_slice(&again.stdout).expect("JSON");
    assert_eq!(again["digest"], line["digest"]);
}

#[test]
fn a_share_takes_its_index_from_the_environment_and_github_gets_a_summary() {
    let directory = directory();
    let arguments = format!("{SMALL} --seeds 0..40 --shard 4 -q");
    let output = done(directory.path(), &arguments);
    assert_eq!(output.status.code(), Some(2));
    assert!(
        stderr(&output).contains("--shard 4 needs the variable JOB_COMPLETION_INDEX"),
        "{}",
        stderr(&output)
    );
    let step = directory.path().join("step.md");
    let mut command = squall(directory.path(), &arguments);
    command.env("JOB_COMPLETION_INDEX", "2").env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", &step);
    let output = command.output().expect("it runs");
    let soak = only_soak(directory.path());
    assert_eq!(lines(&soak).keys().copied().collect::<Vec<_>>(), [2, 6, 10, 14, 18, 22, 26, 30, 34, 38]);
    let failed = output.status.code() == Some(1);
    assert_eq!(stderr(&output).contains("::error title=paxos executed-twice"), failed, "{}", stderr(&output));
    assert!(failed, "some of these seeds must fail");
    let step = std::fs::read_to_string(step).expect("a summary");
    assert!(
        step.contains("### squall soak: invalid (10 seeds") && step.contains("| paxos | append |"),
        "{step}"
    );
}

/// Returns the resident memory of a process, in kibibytes.
#[cfg(target_os = "linux")]
fn resident_kib(process: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with("VmRSS:"))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: .ci/long resuming"]
fn memory_does_not_grow_over_ten_thousand_seeds() {
    const SEEDS: usize = 10_000;
    let directory = directory();
    let arguments = format!(
        "soak --mode single --clients 2 --ops 4 --duration 20ms --bug no-deduplication --shrink 0s --vacuous-max 100 \
         --seeds 0..{SEEDS} --jobs 2"
    );
    let mut command = squall(directory.path(), &arguments);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
    let mut samples = Vec::new();
    while child.try_wait().expect("a child").is_none() {
        std::thread::sleep(Duration::from_millis(20));
        let seeds = soaks(directory.path()).first().map_or(0, |soak| complete_lines(soak));
        samples.extend(resident_kib(child.id()).map(|kib| (seeds, kib)));
    }
    assert_eq!(complete_lines(&only_soak(directory.path())), SEEDS);
    let most = |from: usize, to: usize| {
        samples.iter().filter(|(seeds, _)| (from..to).contains(seeds)).map(|(_, kib)| *kib).max()
    };
    // Most memory is used at the beginning, when failures are recorded.
    let (early, late) = (most(0, SEEDS / 2), most(SEEDS / 2, SEEDS + 1));
    let (early, late) = (early.expect("samples"), late.expect("samples"));
    assert!(
        late <= early + early / 20,
        "{early} KiB in the first half, {late} KiB in the second: {samples:?}"
    );
}
