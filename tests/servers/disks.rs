//! Tests low-level faults in programs: every disk fault reaches the server, crashes target its fsyncs, and threads
//! stall.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::Value;

use crate::common::command::{self, stderr, stdout};
use crate::common::needs::{can_simulate_programs, has_program};
use crate::common::replicas::{CAUSES_ONLY, Replicas, assert_in_order};

const SAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines");
fn can_run() -> bool {
    can_simulate_programs() && has_program("python3")
}

/// Runs the sample store in `mode`, with `keys` added to its cluster file. `faults` is a plan if it contains a colon,
/// and command-line options otherwise. Returns the exit code, and the output together with the log.
fn run(mode: &str, keys: &str, faults: &str) -> (i32, String) {
    run_seed(mode, keys, faults, 1)
}

/// Like `run`, but runs a plan with the given seed.
fn run_seed(mode: &str, keys: &str, faults: &str, seed: u64) -> (i32, String) {
    run_with(mode, keys, faults, &format!("--seed {seed}"))
}

/// Like `run`, but runs a plan with the given flags.
fn run_with(mode: &str, keys: &str, faults: &str, flags: &str) -> (i32, String) {
    let directory = command::directory();
    let client =
        "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";
    let server = format!("python3 -S {SAMPLES}/store.py {mode} {{client-port}}");
    fs::write(
        directory.path().join("cluster.toml"),
        format!("nodes = 1\ncommand = {server:?}\n{keys}\n[client]\n{client}"),
    )
    .expect("a file");
    fs::write(directory.path().join("faults"), faults).expect("a file");
    let options = if faults.contains(':') { &format!("run {flags} --plan faults") } else { faults };
    let shrink = if options.contains("--shrink") { "" } else { "--shrink 0s" };
    let line = format!("{options} --programs cluster.toml --duration 1500ms --clients 5 {shrink}");
    let output = command::squall(directory.path(), &line).output().expect("it runs");
    let log = fs::read_to_string(directory.path().join("results/latest/log.txt")).unwrap_or_default();
    (output.status.code().expect("an exit code"), stdout(&output) + &stderr(&output) + &log)
}

#[track_caller]
fn expect(mode: &str, keys: &str, faults: &str, code: i32, words: &str) {
    let (found, text) = run(mode, keys, faults);
    assert!(found == code && text.contains(words), "{mode}, {faults}: exit {found}\n{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_may_stop_at_an_error_of_its_disk_but_must_not_ignore_it() {
    if !can_run() {
        return;
    }
    let (failed, full) = ("at 300ms: failed-sync n1 for 200ms", "at 300ms: disk-full n1 for 200ms");
    expect("correct", "", failed, 0, "the fsync of data fails with EIO");
    // Enough operations must succeed before the server hangs.
    expect("hangs-on-error", "", "at 900ms: failed-sync n1 for 200ms", 0, "the fsync of data fails with EIO");
    // The seed chooses the fault's variant, and not every variant affects a server with short records.
    let finds = |mode, plan, code, words| {
        let mut runs = (0..6).map(|seed| run_seed(mode, "", plan, seed));
        runs.find(|(found, text)| *found == 1 || text.contains(words))
            .is_some_and(|(found, text)| found == code && text.contains(words))
    };
    assert!(finds("correct", full, 0, "pwrite64 fails with ENOSPC"));
    assert!(finds("ignores-errors", failed, 1, "not linearizable"));
    assert!(finds("ignores-errors", full, 1, "not linearizable"));
}

/// Runs seeds until one has a disk error, and returns its exit code and output. Not every variant of a fault has one.
fn after_disk_error(mode: &str, keys: &str, plan: &str) -> (i32, String) {
    let mut runs = (0..8).map(|seed| run_seed(mode, keys, plan, seed));
    runs.find(|(_, text)| text.contains(" fails with E")).expect("a seed with a disk error")
}

/// Returns the number of boots in which the server has logged its start.
fn boots(text: &str) -> usize {
    text.lines().filter_map(|line| Some(line.split_once("starts in boot ")?.1)).collect::<BTreeSet<_>>().len()
}

const FULL: &str = "at 300ms: disk-full n1 for 200ms";

#[test]
fn a_server_keeps_writing_after_its_disk_was_full() {
    if !can_run() {
        return;
    }
    let (code, text) = after_disk_error("carries-on", "", FULL);
    assert!(code == 0 && boots(&text) == 1, "{text}");
    let (code, text) = after_disk_error("leaves-gap", "", &format!("{FULL}\nat 1s: crash n1 for 10ms"));
    assert!(code == 1 && text.contains("not linearizable"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_that_stops_serving_after_a_disk_error_is_restarted() {
    if !can_run() {
        return;
    }
    for (mode, keys) in [("read-only", ""), ("exits-later", ""), ("exits-later", "restart = true")] {
        let (code, text) = after_disk_error(mode, keys, FULL);
        assert!(code == 0 && boots(&text) == 2, "{mode}, {keys}: {text}");
    }
    // This one is restarted only if a check needs the key that it refuses.
    let (code, text) = after_disk_error("read-only-key", "", FULL);
    assert_eq!(code, 0, "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_never_starts_on_the_cached_pages_of_an_fsync_that_it_has_outlived() {
    if !can_run() {
        return;
    }
    let plan = "at 300ms: failed-sync n1 for 200ms\nat 1s: crash n1 for 10ms";
    // In some seeds, the server does not outlive the fault, and so starts three times.
    let mut runs = (0..8).map(|seed| run_seed("carries-on", "", plan, seed));
    let has_outlived =
        |text: &str| text.contains(" fails with E") && text.matches("starts in boot").count() == 2;
    let (code, text) = runs.find(|(_, text)| has_outlived(text)).expect("a seed");
    assert!(code == 0 && boots(&text) == 2, "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_header_outlives_the_growth_of_its_file() {
    if !can_run() {
        return;
    }
    let plan = "at 300ms: torn-write n1 by 30ms for 90ms";
    for keys in ["", "disk = 'strict'"] {
        let mut runs = (0..40).map(|seed| run_seed("grows", keys, plan, seed));
        let (_, text) = runs.find(|(code, _)| *code == 1).expect("a seed that fails");
        assert!(text.contains("the file is shorter than its header says"), "{text}");
    }
}

#[test]
fn a_server_may_stop_at_a_read_error_but_must_not_start_without_its_data() {
    if !can_run() {
        return;
    }
    let error = "at 400ms: read-error n1 after 0 reads for 600ms";
    expect("correct", "", error, 0, "a read of data fails with EIO");
    expect("unreadable-is-empty", "", error, 1, "not linearizable");
    expect("unreadable-is-empty", "", "at 400ms: read-error n1 after 1 reads for 600ms", 0, "valid");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_finds_a_mishandled_read_error_if_the_fault_is_named() {
    if !can_run() {
        return;
    }
    let soak = "soak --seeds 0..6 --fail-fast --nemesis read-error";
    expect("unreadable-is-empty", "", soak, 1, "not linearizable");
    expect("correct", "", &format!("{soak} --vacuous-max 100"), 0, " 0 invalid, 0 unknown");
}

#[test]
#[ignore = "slow: .ci/run"]
fn corruption_destroys_synced_data() {
    if !can_run() {
        return;
    }
    expect("correct", "", "at 500ms: wipe n1 for 100ms", 1, "all files are gone");
    expect("correct", "", "at 500ms: truncate n1 by 9 records for 100ms", 1, "data loses the last");
    expect("correct", "", "at 100ms: lying-sync n1 for 800ms", 1, "not linearizable");
    assert!(run("correct", "", "at 500ms: bit-flip n1 for 100ms").1.contains("a bit flips in byte"));
    expect("correct", "survives = 'fire'", "run", 2, "\"fire\" is not a fault that corrupts a disk");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_strict_disk_loses_a_file_whose_directory_was_not_synced() {
    if !can_run() {
        return;
    }
    let loss = "at 300ms: crash n1 losing unsynced for 50ms";
    expect("no-directory-sync", "", loss, 0, "valid");
    expect("no-directory-sync", "disk = 'strict'", loss, 1, "invalid");
    expect("correct", "disk = 'strict'", loss, 0, "valid");
    expect("correct", "disk = 'xfs'", "run", 2, "expected `ext4` or `strict`");
}

#[test]
#[ignore = "slow: .ci/run"]
fn crashes_target_fsyncs() {
    if !can_run() {
        return;
    }
    let crashes = |event: &str| {
        [100, 600, 1_100]
            .map(|from| format!("on {event} from {from}ms: crash it losing unsynced for 50ms\n"))
            .concat()
    };
    // In about half of the seeds, the lost writes are overwritten before a read.
    let (plan, flags) = (crashes("reply-during-sync"), |seed| format!("--seed {seed} {CAUSES_ONLY}"));
    let mut runs = (1..16).map(|seed| run_with("answer-first", "", &plan, &flags(seed)));
    let (_, explanation) = runs.find(|(code, _)| *code != 0).expect("a seed that fails");
    let cause = "was acknowledged before n1 had finished the fsync of data";
    assert_in_order(&explanation, &[cause, "syncs data for", ", in ", "of data, which held write"]);
    expect("rewrite", "", &crashes("sync-begun"), 1, "not linearizable");
    expect("correct", "", "on sync-begun nth 9: crash it losing unsynced for 50ms", 0, "valid");
    expect(
        "correct",
        "",
        "on sync-begun before send: crash it for 1s",
        2,
        "a fault can only start after sync-begun",
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_selected_fault_that_cannot_happen_is_named() {
    if !can_run() {
        return;
    }
    let note = "no seed tested the fault ring, because it cannot happen to 1 server";
    expect("correct", "", "soak --nemesis pause,ring --seeds 0..1", 4, note);
    expect("correct", "", "run --real-time --nemesis disk,clock", 2, "or remove --real-time");
    let note =
        "not tested: the fault disk, because it cannot happen to 1 server in servers mode in real time";
    expect("correct", "", "run --real-time --nemesis disk,pause", 0, note);
}

#[test]
fn a_failure_whose_bytes_differ_is_shrunk_and_the_first_different_call_is_named() {
    if !can_run() {
        return;
    }
    let (code, text) = run("leaks", "", "run --nemesis none --ops 3 --shrink 8runs");
    assert_eq!(code, 5, "{text}");
    assert!(
        text.contains("the first system call that differs is at 0.0") && text.contains("shrunk"),
        "{text}"
    );
    assert!(text.contains("in one run     call: n1 server [3] readlink("), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn stalls_of_threads_show_a_race_and_spare_a_lock() {
    if !can_run() {
        return;
    }
    for (mode, nemesis, expected) in
        [("racing", "none", "invalid"), ("racing", "stall", "invalid"), ("locked", "stall", "valid")]
    {
        let run = |seed| -> Value {
            let directory = command::directory();
            let options = "--workload unique-ids --nodes 1 --clients 20 --duration 1s --shrink 20runs";
            let line = format!(
                "maelstrom {options} --seed {seed} --nemesis {nemesis} -- python3 -S {SAMPLES}/ids.py {mode}"
            );
            let output = command::squall(directory.path(), &line).output().expect("it runs");
            let record = fs::read_to_string(directory.path().join("results/latest/run.json"));
            serde_json::from_str(&record.unwrap_or_else(|_| panic!("{}", stderr(&output)))).expect("JSON")
        };
        // A long stall may set the counter back, so that a later pair of operations fails, which does not show the race.
        let decides = |record: &Value| mode == "locked" || record["story"]["name"] == "race";
        let record = (1..9).map(run).find(decides).unwrap_or_else(|| panic!("no race under {nemesis}"));
        assert_eq!(record["run"]["verdict"], expected, "{mode}, {nemesis}");
        assert_eq!(record["story"]["name"] == "race", mode == "racing", "{}", record["story"]);
    }
}

/// Python recompiles any module whose mtime differs from the one in its bytecode cache.
#[test]
#[ignore = "slow: .ci/run"]
fn files_of_the_host_keep_their_times() {
    let Some(servers) = Replicas::new(1, "correct", "ready = 'stat -c %Y old'") else { return };
    let file = fs::File::create(servers.0.path().join("old")).expect("a file");
    file.set_modified(UNIX_EPOCH + Duration::from_secs(1_750_000_000)).expect("a time");
    servers.run("at 1s: pause n1 for 1ms", "--ops 4");
    assert!(servers.file("log.txt").contains("stdout: 1750000000"), "{}", servers.file("log.txt"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_traced_run_has_the_same_stalls_in_a_library_that_is_loaded_late() {
    if !can_run() {
        return;
    }
    let directory = command::directory();
    let server = format!("python3 -S {SAMPLES}/late_library.py {SAMPLES}/store.py plain {{client-port}}");
    let client =
        "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";
    let file = format!("nodes = 1\ncommand = {server:?}\n[client]\n{client}");
    fs::write(directory.path().join("cluster.toml"), file).expect("a file");
    fs::write(directory.path().join("faults"), "at 0ms: slow n1 by 20000us for 1s").expect("a file");
    for seed in 1..=4 {
        let [plain, traced] = ["warn", "debug"].map(|level| {
            let line = format!(
                "run --programs cluster.toml --plan faults --seed {seed} --duration 1s --clients 5 --json"
            );
            let output =
                command::squall(directory.path(), &line).env("SQUALL_LOG", level).output().expect("it runs");
            serde_json::from_slice::<Value>(&output.stdout).expect("JSON")["digest"].clone()
        });
        assert!(plain.is_string() && plain == traced, "seed {seed}: {plain} and {traced}");
    }
}
