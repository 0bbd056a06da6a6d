//! Tests unmodified TCP servers: the example server with its planted bugs, etcd and Redis.
//!
//! `SQUALL_MORE_SEEDS=100` runs more seeds of each correct server.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use squall::Trial;
use squall::checker::Verdict;
use squall::programs::{ClusterFile, ServerSystem};
use squall::workloads::{KeyValue, register};

use crate::common::command::{self, stderr};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::programs::languages::{assert_repeats, seeds};

/// The number of seeds within which a bug must be found.
const SEEDS_MAX: u64 = 50;

/// Returns a trial for a cluster in `examples/servers`. `mistake` is passed to the servers as an argument.
fn trial(name: &str, mistake: &str) -> Trial<ServerSystem, KeyValue> {
    trial_of(name, mistake, false)
}

fn trial_of(name: &str, mistake: &str, is_in_real_time: bool) -> Trial<ServerSystem, KeyValue> {
    let description = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/servers").join(name);
    let text = std::fs::read_to_string(description).expect("the description of a cluster");
    let client = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/servers/client.py");
    let text = text
        .replace("../../target/debug/examples", &command::examples().to_string_lossy())
        .replace("client.py", client)
        .replace("{n1.client}\"", &format!("{{n1.client}} {mistake}\""));
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("cluster.toml");
    std::fs::write(&path, text).expect("a file");
    let cluster = ClusterFile::read(&path).expect("a cluster");
    let system = ServerSystem::new(cluster);
    let system = if is_in_real_time { system.in_real_time() } else { system };
    squall::trial(system, register(3)).recovery_timeout(Duration::from_secs(10)).shrink_limit(Duration::ZERO)
}

/// Asserts that the trial finds a bug, and returns the violation message.
fn finds(trial: &Trial<ServerSystem, KeyValue>) -> String {
    let outcomes = (0..SEEDS_MAX).map(|seed| (seed, trial.clone().seed(seed).run()));
    let mut failing = outcomes.filter(|(_, outcome)| outcome.verdict == Verdict::Invalid);
    let (seed, outcome) = failing.next().unwrap_or_else(|| panic!("nothing was found in {SEEDS_MAX} seeds"));
    println!("found by seed {seed}: {}", outcome.violations[0].message);
    outcome.violations[0].message.clone()
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_correct_server_survives_all_faults() {
    if can_simulate_servers() {
        trial("register.toml", "").seeds(0..seeds(2)).assert_valid();
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_gives_the_same_run_twice() {
    if can_simulate_servers() {
        assert_repeats("register_server", |seed| {
            trial("register.toml", "").duration(Duration::from_secs(2)).seed(seed).run()
        });
    }
}

/// A forked child holds copies of its parent's descriptors until it calls `exec`. They must not keep connections open.
#[test]
#[ignore = "slow: .ci/run"]
fn a_run_repeats_while_another_thread_starts_processes() {
    if !can_simulate_servers() {
        return;
    }
    let digest = || trial("register.toml", "").nemesis("crash").duration(Duration::from_secs(2)).run().digest;
    let alone = digest();
    let disturbed = std::thread::spawn(digest);
    while !disturbed.is_finished() {
        Command::new("true").status().expect("it runs");
    }
    assert_eq!(disturbed.join().expect("no panic"), alone);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_forgotten_sync_is_found() {
    if can_simulate_servers() {
        let message = finds(&trial("register.toml", "no-sync").nemesis("crash"));
        assert!(message.contains("acknowledged"), "{message}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn reads_from_a_cache_are_found() {
    if can_simulate_servers() {
        finds(&trial("register.toml", "cached-reads").nemesis("none"));
    }
}

#[test]
fn a_server_that_exits_is_reported_with_its_last_log_lines() {
    if can_simulate_servers() {
        let message = finds(&trial("register.toml", "no-such-mistake").nemesis("none"));
        assert!(message.contains("exited with code 101") && message.contains("unknown mistake"), "{message}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_program_can_be_the_client() {
    if can_simulate_servers() && has_program("python3") {
        trial("register-client.toml", "")
            .duration(Duration::from_millis(1_500))
            .nemesis("crash,isolate")
            .seeds(0..1)
            .assert_valid();
        finds(
            &trial("register-client.toml", "cached-reads").duration(Duration::from_secs(2)).nemesis("none"),
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn servers_can_run_in_real_time() {
    let outcome = |mistake| {
        trial_of("register.toml", mistake, true)
            .duration(Duration::from_secs(2))
            .nemesis("crash,isolate")
            .run()
    };
    let correct = outcome("");
    // On a busy machine, too few operations may complete in time.
    assert!(matches!(correct.verdict, Verdict::Valid | Verdict::Vacuous), "{:?}", correct.violations);
    assert!(!correct.is_repeatable && correct.lines.iter().any(|line| line.kind == "ok"));
    assert_eq!(outcome("cached-reads").verdict, Verdict::Invalid);
}

/// Runs the given named shell scripts as a project's test commands.
fn test_commands(scripts: &[(&str, &str)]) -> String {
    let directory = command::directory();
    let tests = directory.path().join("tests");
    std::fs::create_dir(&tests).expect("a directory");
    for (name, script) in scripts {
        let path = tests.join(name);
        std::fs::write(&path, format!("#!/bin/sh\n{script}\n")).expect("a script");
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).expect("a permission");
    }
    let cluster = format!(
        "nodes = 1\ntests = 'tests'\nenvironment = {{ SERVER = '{{client}}' }}\n\
         command = '{}/register_server {{name}} {{client}} {{n1.client}}'",
        command::examples().display()
    );
    std::fs::write(directory.path().join("cluster.toml"), cluster).expect("a file");
    let run = "run --programs cluster.toml --shrink 0s --nemesis none --duration 1s";
    stderr(&command::done(directory.path(), run)).lines().take(2).collect::<Vec<_>>().join("\n")
}

#[test]
#[ignore = "slow: .ci/run"]
fn test_commands_judge_the_servers() {
    if !can_simulate_servers() {
        return;
    }
    let driver = ("parallel_driver_work", "test -f ready && echo done >> work && test -n \"$SERVER\"");
    let commands = |last| test_commands(&[("first_prepare", "touch ready"), driver, ("finally_look", last)]);
    let valid = commands("test $(wc -l < work) -ge 20");
    assert!(valid.starts_with("valid: commands"), "{valid}");
    let failed = commands("echo something is lost >&2; exit 3");
    assert!(failed.contains("finally_look exited with code 3; last output: something is lost"), "{failed}");
    let assertion = r#"{"antithesis_assert":{"hit":true,"must_hit":true,"assert_type":"always","condition":false,"message":"all is well"}}"#;
    let broken = commands(&format!("echo '{assertion}' >> \"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl\""));
    assert!(broken.contains("failed its assertion \"all is well\""), "{broken}");
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn etcd_is_linearizable_only_with_quorum_reads() {
    if can_simulate_servers() && has_program("etcd") {
        trial("etcd.toml", "").seeds(0..seeds(3)).assert_valid();
        finds(&trial("etcd-local-reads.toml", ""));
    }
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn replicas_of_redis_answer_with_old_values() {
    if can_simulate_servers() && has_program("redis-server") {
        finds(&trial("redis.toml", "").nemesis("none"));
    }
}
