//! Tests real-world server behaviors that affect verdicts. Correct behaviors pass, incorrect ones are detected, and
//! unsupported ones are reported with a workaround.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::common::command::{self, stderr, stdout};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::common::replicas::{CAUSES_ONLY, assert_in_order};

const POWER_LOSS: &str = "at 200ms: crash n1 losing unsynced for 50ms";
const REQUESTS: &str =
    "read = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}', failed = 503 }";

/// A directory with the server `machines/behaviors.py` and its cluster file.
struct Server(TempDir);

impl Server {
    /// Writes a cluster file for the server with the given behavior, plus the TOML in `keys`. Returns `None` if the
    /// test must be skipped.
    fn new(behavior: &str, keys: &str) -> Option<Self> {
        let server = Self(command::directory());
        server.write("behaviors.py", include_str!("../machines/behaviors.py"));
        server.write("main.py", "import behaviors");
        let text = format!(
            "nodes = 1\nport = 80\ncommand = 'python3 -S main.py {behavior}'\n{keys}\n[client]\nkind = 'http'\n{REQUESTS}"
        );
        server.write("cluster.toml", &text);
        (can_simulate_servers() && has_program("python3")).then_some(server)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).expect("a file");
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap_or_default()
    }

    fn replace(&self, name: &str, old: &str, new: &str) {
        assert!(self.read(name).contains(old), "{name} lacks {old}");
        self.write(name, &self.read(name).replace(old, new));
    }

    fn command(&self, line: &str) -> Command {
        command::squall(self.0.path(), &format!("{line} --programs cluster.toml"))
    }

    /// Runs a command, and returns its exit code and its output together with the latest run's log.
    fn finish(&self, mut command: Command) -> (i32, String) {
        let output = command.output().expect("it runs");
        (
            output.status.code().expect("a code"),
            stdout(&output) + &stderr(&output) + &self.read("results/latest/log.txt"),
        )
    }

    /// Runs a seed under a fault plan, which may be empty.
    fn run(&self, plan: &str, seed: u64) -> (i32, String) {
        self.run_with(plan, seed, "--shrink 0s")
    }

    fn run_with(&self, plan: &str, seed: u64, budget: &str) -> (i32, String) {
        self.write("faults", plan);
        let faults = if plan.is_empty() { "--nemesis none" } else { "--plan faults" };
        self.finish(
            self.command(&format!("run {faults} --seed {seed} --duration 1200ms --clients 5 {budget}")),
        )
    }
}

#[track_caller]
fn expect(behavior: &str, keys: &str, plan: &str, code: i32, words: &[&str]) {
    let Some(server) = Server::new(behavior, keys) else { return };
    let (found, text) = server.run(plan, 0);
    assert_eq!(found, code, "{behavior}: {}", text.chars().take(3_000).collect::<String>());
    assert_in_order(&text, words);
}

#[test]
#[ignore = "slow: .ci/run"]
fn whatever_was_synced_survives_a_power_loss() {
    for behavior in ["home", "attributes", "mprotect", "pid-file"] {
        expect(behavior, "", POWER_LOSS, 0, &[]);
    }
    expect("whole-records", "", "on sync-begun nth 9: crash it tearing unsynced for 50ms", 0, &[]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_power_loss_takes_data_outside_of_the_data_directory() {
    expect("home-unsynced", "", POWER_LOSS, 1, &["had not synced it", "/tmp/log"]);
    expect("shm", "", POWER_LOSS, 1, &["kept it in /dev/shm/log"]);
    expect("shm", "", "at 200ms: crash n1 for 50ms", 0, &[]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_sync_that_is_repeated_after_an_error_loses_data() {
    let Some(server) = Server::new("retries-sync", "") else { return };
    let mut runs =
        (0..8).map(|seed| server.run_with("at 200ms: failed-sync n1 for 100ms", seed, CAUSES_ONLY).1);
    assert!(runs.any(|text| text.contains("was acknowledged after an fsync of log had failed on n1")));
}

/// Runs seeds under a failed fsync. Stops at the first violation unless `is_sweep` is set.
fn failed_syncs(server: &Server, for_ms: u32, seeds: u64, is_sweep: bool) -> Vec<(i32, String)> {
    let mut runs = Vec::new();
    for seed in 0..seeds {
        runs.push(server.run_with(&format!("at 200ms: failed-sync n1 for {for_ms}ms"), seed, CAUSES_ONLY));
        if !is_sweep && runs.iter().any(|(code, _)| *code == 1) {
            break;
        }
    }
    runs
}

fn check_ignored_syncs() {
    let Some(server) = Server::new("ignores-errors", "") else { return };
    let texts: String = failed_syncs(&server, 100, 8, true).into_iter().map(|(_, text)| text).collect();
    assert!(texts.contains("was acknowledged after an fsync of log had failed on n1"), "{texts}");
    assert!(!texts.contains("had not synced") && !texts.contains("had finished the fsync"), "{texts}");
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn every_variant_of_a_failed_sync_is_explained() {
    check_ignored_syncs();
    check_unwritten_pages(true);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_sync_that_fails_after_the_answer_is_named() {
    let Some(server) = Server::new("syncs-late", "") else { return };
    let mut runs =
        (0..12).map(|seed| server.run_with("at 200ms: failed-sync n1 for 100ms", seed, CAUSES_ONLY).1);
    assert!(runs.any(|text| text.contains("fsync of log had failed on n1, and a power loss then discarded")));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_file_whose_sync_failed_is_suspected_before_harmless_losses() {
    let Some(server) = Server::new("many-files", "") else { return };
    let mut runs =
        (0..8).map(|seed| server.run_with("at 200ms: failed-sync n1 for 100ms", seed, CAUSES_ONLY).1);
    assert!(runs.any(|text| text.contains("fsync of log had failed on n1")));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_that_starts_again_without_a_reboot_trusts_pages_that_were_never_written() {
    check_unwritten_pages(false);
}

fn check_unwritten_pages(is_sweep: bool) {
    let Some(server) = Server::new("pages", "") else { return };
    let runs = failed_syncs(&server, 200, 6, is_sweep);
    let has_restarted = |text: &str| text.contains("n1 is restarted after a failed fsync, without a reboot");
    assert!(runs.iter().any(|(code, text)| *code == 1 && has_restarted(text)), "{runs:?}");
    assert!(runs.iter().all(|(code, text)| *code != 1 || has_restarted(text)), "{runs:?}");
}

#[test]
fn a_pid_file_serves_the_operator_and_is_stale_after_a_crash() {
    let stop = r#"operator = { stop = "sh -c 'kill $(readlink pid)'" }"#;
    expect(
        "pid-file",
        stop,
        "at 100ms: stop n1 for 50ms\nat 300ms: crash n1 for 50ms",
        0,
        &["stopped in order"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn clocks_agree_also_in_an_older_plan_whose_replay_says_that_it_is_one() {
    let keys = "monitors = { nodes = 4, command = 'python3 -S main.py tells-time' }";
    let Some(server) = Server::new("correct", keys) else { return };
    let seconds = |text: &str| {
        let all: Vec<_> =
            text.lines().filter_map(|line| Some(line.split_once("second ")?.1.to_owned())).collect();
        assert_eq!(all.len(), 4, "{text}");
        all.into_iter().collect::<std::collections::BTreeSet<_>>().len()
    };
    assert_eq!(seconds(&server.run("", 0).1), 1);
    let mut old: serde_json::Value = server.read("results/latest/plan.json").parse().expect("a plan");
    (old["schema"], old["config"]["rules"]) = (1.into(), serde_json::json!({}));
    server.write("old.json", &old.to_string());
    let replayed = server.finish(server.command("replay old.json"));
    assert_eq!(seconds(&replayed.1), 1);
    assert!(replayed.1.contains("this plan has schema 1 and runs in today's simulation"), "{}", replayed.1);
    assert!(server.read("results/latest/plan.json").contains(r#""schema": 6"#));
}

#[test]
#[ignore = "slow: .ci/run"]
fn messages_name_the_keys_for_the_date_and_the_timeout() {
    expect("has-certificate", "", "", 3, &["not yet valid at 2023-11-26", "`date`"]);
    expect("has-certificate", "date = 2031-05-17", "", 0, &[]);
    expect("has-certificate", "date = 'today'", "", 2, &["line 4", "such as 2030-01-31"]);
    expect("slow", "", "", 3, &["`operation_timeout_s`"]);
    let Some(server) = Server::new("slow", "operation_timeout_s = 30\nrecovery_timeout_s = 30") else {
        return;
    };
    let (code, text) = server.run("", 0);
    assert!([0, 4].contains(&code), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn clients_wait_for_the_first_write() {
    expect(
        "read-only",
        "ready_timeout_s = 1",
        "",
        3,
        &["never became ready", "it has not accepted any write", "status 503"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn limits_protect_the_host_and_count_shared_memory_once() {
    expect("fills-disk", "limits = { disk_mib = 20 }", "", 3, &["the files on n1", "`disk_mib`"]);
    expect("floods", "limits = { output_mib = 1 }", "", 3, &["a program on n1", "`output_mib`"]);
    for (behavior, code) in [("shares-memory", 0), ("hoards", 1)] {
        let Some(server) = Server::new(behavior, "limits = { memory_mib = 200 }") else { return };
        let (found, text) = server.finish(server.command("run --nemesis none --duration 10s --shrink 0s"));
        assert!(
            [code, 3 * code].contains(&found) && text.contains("more than 200 MB") == (code == 1),
            "{behavior}: {text}"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_that_ends_without_io_uring_has_the_call_named() {
    expect("needs-io-uring", "", "", 3, &["exited with code 1", "io_uring_setup"]);
    expect("misses-io-uring", "", "", 3, &["exited with code 1", "io_uring_setup"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_that_works_without_io_uring_is_not_excused_by_it() {
    let Some(server) = Server::new("probes-io-uring", "") else { return };
    let (_, text) = server.run("", 0);
    assert!(text.contains("bad configuration") && !text.contains("io_uring"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn requests_have_headers_and_only_the_functions_of_the_file() {
    let Some(server) = Server::new("needs-headers", "") else { return };
    let requests = "headers = { Authorization = 'secret' }
        read = { get = '/{key}', missing = { contains = 'no rows' }, error = { contains = 'Error' } }
        write = { put = '/{key}/{value}', headers = { Key = '{key}' } }";
    server.replace("cluster.toml", REQUESTS, requests);
    let (code, text) = server.run("", 0);
    assert_eq!(code, 0, "{text}");
    let history = server.read("results/latest/history.jsonl");
    assert!(
        history.contains(r#""write""#) && !history.contains(r#""cas""#) && !history.contains(r#""fail""#),
        "{history}"
    );
    server.replace("cluster.toml", "'secret'", r#""a\r\nb""#);
    assert_in_order(&server.run("", 0).1, &["Authorization has a control character"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_long_boot_shows_progress_and_a_signal_stores_its_log() {
    let Some(server) = Server::new("boots-for-ever", "ready_timeout_s = 1000000") else { return };
    let mut run = server.command("run --nemesis none").stderr(Stdio::piped()).spawn().expect("it starts");
    let mut errors = BufReader::new(run.stderr.take().expect("a pipe"));
    let mut text = String::new();
    while !text.contains("last output from n1: loading")
        && errors.read_line(&mut text).expect("valid UTF-8") > 0
    {}
    assert!(Command::new("kill").arg(run.id().to_string()).status().expect("it runs").success());
    errors.read_to_string(&mut text).expect("valid UTF-8");
    assert_eq!(run.wait().expect("it ends").code(), Some(143), "{text}");
    assert_in_order(
        &text,
        &["the cluster is starting, and n1 is at", "unknown", "a signal interrupted the run"],
    );
    assert!(server.read("results/latest/log.txt").contains("stdout: loading"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_replay_that_differs_names_what_has_changed() {
    let Some(server) = Server::new("home-unsynced", "") else { return };
    assert_eq!(server.run(POWER_LOSS, 0).0, 1);
    server.replace("behaviors.py", r#"if habit != "home-unsynced""#, "if True");
    let replay = server.command("replay results/latest");
    let (code, text) =
        server.finish(command::wrapped(&["sh", "-c", r#"ulimit -Sn 1111 && exec "$0" "$@""#], &replay));
    assert_eq!(code, 6, "{text}");
    assert_in_order(
        &text,
        &[
            "two runs here are equal",
            "no longer fails",
            "behaviors.py has changed",
            "Max open files",
            "is 1111",
        ],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_program_in_real_time_leaves_no_process_behind() {
    let Some(server) = Server::new("", "") else { return };
    let script =
        "(setsid sleep 60 & echo $! >$0/orphan); setsid env -i sleep 60 & echo $! >$0/child; exec sleep 60";
    let directory = server.0.path().display();
    server.replace(
        "cluster.toml",
        "port = 80\ncommand = 'python3 -S main.py '",
        &format!("command = \"sh -c '{script}' {directory}\"\nready_timeout_s = 1"),
    );

    let (code, text) =
        server.finish(server.command("run --real-time --nemesis none --duration 100ms --shrink 0s"));
    assert_eq!(code, 3, "{text}");
    for name in ["orphan", "child"] {
        let process: u32 = server.read(name).trim().parse().expect("a number");
        let state = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
        assert!(!state.contains("(sleep) S"), "{name}: {state}");
    }
}
