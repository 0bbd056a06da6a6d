//! Checks that the default faults find known bugs. Each test prints the seed and its cost.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{Cause, INSTALLED, StoredCause, Version};
use crate::common::command::{directory, stderr};
use crate::project::tidy::root;

/// A version of a server, with its cluster file in `examples` and any flags that all its commands need.
struct Server {
    version: Version,
    arguments: String,
}

impl Server {
    fn new((version, arguments): (&str, &str)) -> Option<Self> {
        let arguments = format!("--programs {}/examples/{arguments}", root().display());
        Some(Self { version: Version::new(version)?, arguments })
    }

    /// Runs a `squall` command against this server, and returns its output.
    fn run(&self, directory: &Path, command: &str) -> String {
        let line = format!("{command} {}", self.arguments);
        stderr(&self.version.squall(directory, &line).output().expect("it runs"))
    }

    /// Runs a soak, and returns its lines in `seeds.jsonl` and its output.
    fn soak(&self, directory: &Path, options: &str) -> (Vec<Value>, String) {
        let text = self.run(directory, &format!("soak {options}"));
        let lines = fs::read_to_string(directory.join("results/latest/seeds.jsonl")).unwrap_or_default();
        assert!(!lines.is_empty(), "{text}");
        (lines.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect(), text)
    }

    /// Returns one of `seeds` seeds that fails with this cause, and the CPU time until then in microseconds.
    fn search(&self, seeds: u64, expected: Cause, options: &str) -> (u64, u64) {
        let (mut untried, mut cpu_us, mut others) = ((0..seeds).collect::<BTreeSet<_>>(), 0, Vec::new());
        // A soak tests the cause of only one failure of a kind, so each failure gets its own soak.
        while let Some(&first) = untried.first() {
            // A soak postpones its aged seeds, so a failure can leave gaps.
            let end = (first..seeds).find(|seed| !untried.contains(seed)).unwrap_or(seeds);
            let directory = directory();
            // This budget all goes to counterfactual runs, apart from the soak's share for its hint.
            let shrink = if expected.needs_proof() { "25runs" } else { "0s" };
            let options = format!("--jobs 1 --shrink {shrink} --fail-fast --seeds {first}..{end} {options}");
            for line in self.soak(directory.path(), &options).0 {
                let seed = line["seed"].as_u64().expect("a seed");
                assert!(untried.remove(&seed), "seed {seed} has run twice");
                cpu_us += line["cpu_us"].as_u64().expect("a time");
                if line["verdict"] == "invalid" {
                    let failure = directory.path().join(line["results"].as_str().expect("a directory"));
                    let cause = StoredCause::read(&failure);
                    if expected.is(&cause) {
                        return (seed, cpu_us);
                    }
                    others.push((seed, cause));
                }
            }
        }
        panic!("none of {seeds} seeds fails with {expected:?}; the other failures are {others:#?}");
    }
}

/// Asserts that one of `seeds` seeds fails with this cause, and shrinks it. The fixed version must be valid under the
/// shrunk plan. Under the original plan it only needs to have no violation, because a slow server may complete too few
/// operations.
fn assert_found(server: (&str, &str), seeds: u64, cause: Cause, fixed: Option<(&str, &str)>) {
    assert_found_with("", server, seeds, cause, fixed);
}

/// Like `assert_found`, with options for every soak.
fn assert_found_with(
    options: &str,
    (version, file): (&str, &str),
    seeds: u64,
    cause: Cause,
    fixed: Option<(&str, &str)>,
) {
    let Some(server) = Server::new((version, file)) else { return };
    let (seed, cpu_us) = server.search(seeds, cause, options);
    let kept = directory();
    let (lines, text) = server.soak(kept.path(), &format!("--seed {seed} {options}"));
    println!("{file}, {version}: seed {seed}, after {} CPU seconds\n{text}", cpu_us / 1_000_000);
    assert_eq!(lines[0]["verdict"], "invalid", "the seed fails on its own too");
    if let Some(server) = fixed.and_then(Server::new) {
        // The seed would generate another plan for this version, because its calibration differs.
        let stored = lines[0]["results"].as_str().expect("a directory");
        let run = |plan| server.run(kept.path(), &format!("run --shrink 0s --plan {stored}/{plan}"));
        let text = run("shrunk/plan.json");
        assert!(text.starts_with("valid: "), "{text}");
        let text = run("plan.json");
        assert!(text.starts_with("valid: ") || text.starts_with("vacuous: "), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/long searches-etcd"]
fn known_bug_etcd_answers_before_its_sync() {
    let cause = Cause::named("acknowledged-before-sync").confirmed_by("loss");
    let fixed = Some(("etcd-3.5.16", "known-bugs/etcd-1.toml"));
    assert_found(("etcd-3.5.1", "known-bugs/etcd-1.toml"), 20, cause, fixed);
}

#[test]
#[ignore = "slow: .ci/long searches-etcd"]
fn known_bug_etcd_stores_its_index_before_the_write() {
    let cause = Cause::named("crash-after-stall").confirmed_by("stall");
    let fixed = Some(("etcd-3.5.16", "servers/etcd.toml"));
    assert_found(("etcd-3.5.1", "servers/etcd.toml"), 300, cause, fixed);
}

#[test]
#[ignore = "slow: .ci/long searches-etcd"]
fn known_bug_etcd_applies_entries_twice_after_a_defragmentation() {
    let cause = Cause::named("duplicated");
    assert_found(("etcd-3.5.1", "known-bugs/etcd-maintained.toml"), 40, cause, None);
}

#[test]
#[ignore = "slow: .ci/long searches-etcd"]
fn known_bug_etcd_has_no_transaction_after_a_failed_defragmentation() {
    let cause = Cause::exit("nil pointer");
    assert_found((INSTALLED, "known-bugs/etcd-maintained.toml"), 60, cause, None);
}

#[test]
#[ignore = "slow: .ci/long searches"]
fn known_bug_redis_does_not_sync_the_directory_after_a_rewrite() {
    let cause = Cause::named("directory-not-synced").confirmed_by("loss");
    assert_found(("redis-server-6.2.5", "known-bugs/redis-1.toml"), 60, cause, None);
}

#[test]
#[ignore = "slow: .ci/long searches"]
fn known_bug_nats_answers_without_a_sync() {
    let cause = Cause::named("acknowledged-without-sync").confirmed_by("loss");
    let fixed = Some(("nats-2.12.1", "known-bugs/nats-synced.toml"));
    assert_found(("nats-2.12.1", "servers/nats.toml"), 20, cause, fixed);
}

#[test]
#[ignore = "slow: .ci/long searches"]
fn known_bug_nats_accepts_two_updates_of_one_revision() {
    let cause = Cause::named("lost-write").with_detail("overlapped, and both were acknowledged");
    assert_found((INSTALLED, "known-bugs/nats-updates.toml"), 10, cause, None);
}

#[test]
#[ignore = "slow: .ci/long searches"]
fn known_bug_a_failover_of_sentinels_loses_writes() {
    let cause = Cause::named("acknowledged-before-replication");
    assert_found((INSTALLED, "servers/valkey.toml"), 20, cause, None);
}

#[test]
#[ignore = "slow: .ci/long searches"]
fn known_bug_pysyncobj_forgets_its_term() {
    let file = "known-bugs/pysyncobj.toml";
    // The assertion ends only a thread, so the process stays up and stops answering.
    let cause = Cause::named("no-answer").with_detail("assert idx > self.__raftLastApplied");
    assert_found(("pysyncobj-0.3.11", file), 200, cause, None);
    // The fixed version still loses writes in a power loss, so the two are compared without one.
    let fixed = Some(("pysyncobj-0.3.17", file));
    assert_found_with("--nemesis all,-power-loss", ("pysyncobj-0.3.11", file), 200, cause, fixed);
}

#[test]
#[ignore = "slow: .ci/long searches"]
fn known_bug_mariadb_loses_an_update() {
    let cause = Cause::named("lost-update");
    let fixed = Some((INSTALLED, "known-bugs/mariadb-conflicts.toml"));
    assert_found((INSTALLED, "known-bugs/mariadb-1.toml"), 20, cause, fixed);
}

#[test]
#[ignore = "slow: .ci/long searches"]
fn known_bug_consul_does_not_sync_its_identity() {
    let cause = Cause::named("exit").losing("data/node-id").confirmed_by("loss");
    assert_found((INSTALLED, "known-bugs/consul.toml"), 10, cause, None);
}

#[test]
#[ignore = "slow: .ci/long searches-etcd"]
fn known_bug_etcd_revokes_renewed_leases_after_a_hanging_sync() {
    let cause = Cause::named("lease-cut-short").confirmed_by("fault");
    assert_found((INSTALLED, "servers/etcd-guarantees.toml --workload lease"), 200, cause, None);
}

#[test]
#[ignore = "slow: .ci/long searches"]
fn known_bug_postgres_misses_a_conflict_with_a_new_row() {
    let cause = Cause::named("G2-item");
    assert_found(("postgresql-12.3", "known-bugs/postgres-1.toml"), 200, cause, None);
}

#[test]
#[ignore = "slow: .ci/long searches-etcd"]
fn known_bug_etcd_grants_a_lock_whose_lease_has_expired() {
    // The waiter without a lease and the next one are granted the lock at the same revision.
    let cause = Cause::named("double-grant");
    let fixed = Some(("etcd-3.5.16", "known-bugs/etcd-lock.toml"));
    assert_found(("etcd-3.4.3", "known-bugs/etcd-lock.toml"), 20, cause, fixed);
}

#[test]
#[ignore = "slow: .ci/long searches-etcd"]
fn known_bug_etcd_panics_when_it_restarts_after_a_member_was_removed() {
    let cause = Cause::exit("unexpected removal");
    assert_found(("etcd-3.5.0", "known-bugs/etcd-members.toml"), 60, cause, None);
}

#[test]
#[ignore = "slow: .ci/long searches-etcd"]
fn known_bug_etcd_omits_a_deletion_at_the_compacted_revision_from_a_watch() {
    let cause = Cause::named("missed-event");
    assert_found((INSTALLED, "known-bugs/etcd-compacted.toml"), 60, cause, None);
}
