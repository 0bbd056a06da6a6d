//! Checks that the default faults find the bugs in `docs/known-bugs.md`. Each test prints the seed and its cost.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::Value;

use crate::common::command::{build_of_squall, directory, stderr};
use crate::common::needs::{can_simulate_servers, skip};
use crate::project::tidy::root;

/// A specific server version and its cluster file.
struct Server {
    path: OsString,
    file: PathBuf,
    /// An optimised build of Squall.
    squall: PathBuf,
}

impl Server {
    /// Finds a version among the directories that `.ci/long known-bugs` has made. Returns `None` if the test must be skipped.
    fn new(version: &str, file: &str) -> Option<Self> {
        let Some(directory) = env::var_os("SQUALL_OLD_SERVERS") else {
            skip("SQUALL_OLD_SERVERS is not set");
            return None;
        };
        let directory = PathBuf::from(directory);
        let (own, squall) = (directory.join(version).join("bin"), directory.join("squall"));
        assert!(own.is_dir(), "{} is missing", own.display());
        let others = env::var_os("PATH").expect("a PATH");
        let path = env::join_paths([own].into_iter().chain(env::split_paths(&others))).expect("paths");
        can_simulate_servers().then(|| Self { path, squall, file: root().join("examples").join(file) })
    }

    /// Runs a `squall` command against this server version, and returns its output.
    fn run(&self, directory: &Path, command: &str) -> String {
        let line = format!("{command} --programs {}", self.file.display());
        stderr(
            &build_of_squall(&self.squall, directory, &line)
                .env("PATH", &self.path)
                .output()
                .expect("it runs"),
        )
    }

    /// Searches up to `seeds` seeds for an explanation that contains `words`. Returns the first matching seed and the
    /// cumulative CPU time in microseconds.
    fn search(&self, seeds: u64, words: &str, options: &str) -> Option<(u64, u64)> {
        let (mut first, mut cpu_us) = (0, 0);
        // A soak tests the cause of only one failure of a kind, so each failure gets its own soak.
        while first < seeds {
            let directory = directory();
            let text = self.run(
                directory.path(),
                &format!("soak --jobs 1 --shrink 0s --fail-fast --seeds {first}..{seeds} {options}"),
            );
            let read = |path: &str| {
                fs::read_to_string(directory.path().join(path)).unwrap_or_else(|_| panic!("{text}"))
            };
            let lines = read("results/latest/seeds.jsonl");
            assert!(!lines.is_empty(), "{text}");
            for (seed, line) in (first..).zip(lines.lines()) {
                let line: Value = serde_json::from_str(line).expect("JSON");
                first = seed + 1;
                cpu_us += line["cpu_us"].as_u64().expect("a time");
                let Some(stored) = line["results"].as_str() else { continue };
                let record: Value = serde_json::from_str(&read(&format!("{stored}/run.json"))).expect("JSON");
                if format!("{} {}", line["violations"][0]["check"], record["story"]).contains(words) {
                    return Some((seed, cpu_us));
                }
            }
        }
        None
    }

    /// Runs one seed, and returns its entry in `seeds.jsonl` and the command's output.
    fn soak(&self, directory: &Path, seed: u64, options: &str) -> (Value, String) {
        let text = self.run(directory, &format!("soak --seed {seed} {options}"));
        let line = fs::read_to_string(directory.join("results/latest/seeds.jsonl"));
        (serde_json::from_str(&line.unwrap_or_else(|_| panic!("{text}"))).expect("one line"), text)
    }
}

/// Asserts that one of `seeds` seeds fails with an explanation containing `words`, and shrinks it. The fixed version
/// must be valid under the shrunk plan. Under the original plan it only needs to have no violation, because a slow server
/// may complete too few operations.
fn assert_found(file: &str, version: &str, seeds: u64, words: &str, fixed: Option<(&str, &str)>) {
    assert_found_with("", file, version, seeds, words, fixed);
}

/// Like `assert_found`, with options for every soak.
fn assert_found_with(
    options: &str,
    file: &str,
    version: &str,
    seeds: u64,
    words: &str,
    fixed: Option<(&str, &str)>,
) {
    let Some(server) = Server::new(version, file) else { return };
    let (seed, cpu_us) = server
        .search(seeds, words, options)
        .unwrap_or_else(|| panic!("none of {seeds} seeds shows {words:?}"));
    let kept = directory();
    let (line, text) = server.soak(kept.path(), seed, options);
    println!("{file}, {version}: seed {seed}, after {} CPU seconds\n{text}", cpu_us / 1_000_000);
    if let Some(server) = fixed.and_then(|(version, file)| Server::new(version, file)) {
        // The seed would generate another plan for this version, because its calibration differs.
        let stored = line["results"].as_str().expect("a directory");
        let run = |plan| server.run(kept.path(), &format!("run --shrink 0s --plan {stored}/{plan}"));
        let text = run("shrunk/plan.json");
        assert!(text.starts_with("valid: "), "{text}");
        let text = run("plan.json");
        assert!(text.starts_with("valid: ") || text.starts_with("vacuous: "), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_etcd_answers_before_its_sync() {
    let file = "known-bugs/etcd-1.toml";
    assert_found(file, "etcd-3.5.1", 20, "before n1 had finished the fsync", Some(("etcd-3.5.16", file)));
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_etcd_stores_its_index_before_the_write() {
    let file = "servers/etcd.toml";
    assert_found(file, "etcd-3.5.1", 120, "stalled in etcdserver.", Some(("etcd-3.5.16", file)));
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_etcd_applies_entries_twice_after_a_defragmentation() {
    assert_found("known-bugs/etcd-maintained.toml", "etcd-3.5.1", 40, "twice", None);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_etcd_has_no_transaction_after_a_failed_defragmentation() {
    assert_found("known-bugs/etcd-maintained.toml", "gallery", 60, "nil pointer", None);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_redis_does_not_sync_the_directory_after_a_rewrite() {
    assert_found("known-bugs/redis-1.toml", "redis-6.2.5", 60, "directory was not synced", None);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_nats_answers_without_a_sync() {
    let fixed = Some(("nats-2.12.1", "known-bugs/nats-synced.toml"));
    assert_found("servers/nats.toml", "nats-2.12.1", 20, "had not synced it", fixed);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_nats_accepts_two_updates_of_one_revision() {
    assert_found(
        "known-bugs/nats-updates.toml",
        "nats-2.9.10",
        10,
        "overlapped, and both were acknowledged",
        None,
    );
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_a_failover_of_sentinels_loses_writes() {
    assert_found("servers/valkey.toml", "gallery", 20, "before any other server had received it", None);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_pysyncobj_forgets_its_term() {
    let (file, words) = ("known-bugs/pysyncobj.toml", "assert idx > self.__raftLastApplied");
    assert_found(file, "pysyncobj-0.3.11", 200, words, None);
    // The fixed version still loses writes in a power loss, so the two are compared without one.
    assert_found_with(
        "--nemesis all,-power-loss",
        file,
        "pysyncobj-0.3.11",
        200,
        words,
        Some(("pysyncobj-0.3.17", file)),
    );
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_mariadb_shows_other_transactions_through_its_snapshot() {
    let fixed = Some(("gallery", "known-bugs/mariadb-conflicts.toml"));
    assert_found("known-bugs/mariadb-1.toml", "gallery", 5, "begins T", fixed);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_consul_does_not_sync_its_identity() {
    assert_found("known-bugs/consul.toml", "gallery", 10, "of data/node-id", None);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_etcd_revokes_renewed_leases_after_a_hanging_sync() {
    assert_found(
        "servers/etcd-guarantees.toml --workload lease",
        "gallery",
        200,
        "while other servers kept responding",
        None,
    );
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_postgres_misses_a_conflict_with_a_new_row() {
    assert_found("known-bugs/postgres-1.toml", "postgres-12.3", 60, "write skew", None);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_zookeeper_stores_its_epoch_before_its_log() {
    assert_found("servers/zookeeper.toml", "gallery", 150, "Truncating log", None);
}

/// The server that crashes is not the one that answers without the write.
#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_zookeeper_is_traced_to_the_crash_of_another_server() {
    let Some(server) = Server::new("gallery", "servers/zookeeper.toml") else { return };
    let plan = root().join("examples/known-bugs/zookeeper-truncation.plan");
    let command = format!("run --plan {} --seed 0 --clients 3 --duration 9s --shrink 0s", plan.display());
    let text = server.run(directory().path(), &command);
    assert!(text.contains("rename version-2/currentEpoch.tmp.\n  The same plan passes"), "{text}");
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_postgres_retries_a_failed_sync() {
    assert_found("known-bugs/postgres-maintained.toml", "postgres-10.6", 200, "had failed on n1", None);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_etcd_grants_a_lock_whose_lease_has_expired() {
    assert_found("known-bugs/etcd-lock.toml", "etcd-3.4.3", 20, "token", None);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_etcd_panics_when_it_restarts_after_a_member_was_removed() {
    assert_found("known-bugs/etcd-members.toml", "etcd-3.5.0", 60, "unexpected removal", None);
}

#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_etcd_omits_a_deletion_at_the_compacted_revision_from_a_watch() {
    assert_found("known-bugs/etcd-compacted.toml", "gallery", 60, "skipped the removal", None);
}

/// The sample may wrap lines differently, and leave out text where it has `…`.
#[test]
#[ignore = "slow: .ci/long known-bugs"]
fn known_bug_in_the_readme_has_the_output_shown() {
    let Some(server) = Server::new("etcd-3.5.1", "known-bugs/etcd-1.toml") else { return };
    let readme = fs::read_to_string(root().join("README.md")).expect("the README");
    let sample = readme.split("```").find_map(|block| block.strip_prefix("text\n$ squall "));
    let (command, shown) = sample.and_then(|sample| sample.split_once('\n')).expect("a sample");
    let results = directory();
    let mut replay = build_of_squall(&server.squall, root(), command);
    replay.env("PATH", &server.path).arg("--results").arg(results.path());
    let output = stderr(&replay.output().expect("it runs"));

    let unwrapped = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let actual = unwrapped(&output);
    let mut rest = actual.as_str();
    for part in unwrapped(shown).split('…') {
        (_, rest) = rest.split_once(part).unwrap_or_else(|| panic!("the output lacks {part:?}:\n{output}"));
    }
}
