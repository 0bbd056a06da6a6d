//! Tests that sharing a server boot across seeds and resuming from snapshots do not change a run.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;

use crate::common::command::{squall, stderr};
use crate::common::needs::{can_take_snapshots, has_program};
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

const NO_FAULTS: &str = "--nemesis none --clients 4 --duration 1s";

fn stateful(mode: &str, keys: &str) -> Option<Replicas> {
    let listener =
        r#"python3 -Sc "import socket, time; own = socket.create_server((str(), 9)); time.sleep(900)""#;
    let keys = format!("{keys}\nmonitors = {{ nodes = 1, command = '{listener}' }}");
    Replicas::of_command(1, &format!("{SAMPLES}/stateful.py {mode}"), &keys).filter(|_| can_take_snapshots())
}

/// Runs three seeds, asserts that none fails, and returns their result lines.
fn soak(servers: &Replicas, options: &str) -> Vec<Value> {
    let (_, text) = servers.squall(&format!("soak --seeds 0..3 --shrink 0s {NO_FAULTS} {options}"));
    let mut lines: Vec<Value> =
        servers.file("seeds.jsonl").lines().map(|line| line.parse().expect("JSON")).collect();
    let has_passed = |line: &Value| line["verdict"] == "valid" || line["verdict"] == "vacuous";
    assert!(lines.len() == 3 && lines.iter().all(has_passed), "{text}");
    lines.sort_by_key(|line| line["seed"].as_u64());
    lines
}

fn count_resumed(lines: &[Value]) -> usize {
    lines.iter().filter(|line| line["reached"]["servers"]["has_resumed"] == true).count()
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_kind_of_state_is_as_in_a_run_from_the_boot() {
    let (Some(with), Some(without)) = (stateful("plain", ""), stateful("plain", "limits.snapshots_mib = 0"))
    else {
        return;
    };
    let (with, without) = (soak(&with, "--jobs 2"), soak(&without, "--jobs 1"));
    assert_eq!((count_resumed(&with), count_resumed(&without)), (2, 0), "{with:?}");
    for (one, other) in with.iter().zip(&without) {
        assert_eq!(one["digest"].as_str().expect("a digest"), other["digest"]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_benchmark_compares_seeds_with_crashes_in_both_ways() {
    let Some(server) = Replicas::compacting("correct", "").filter(|_| can_take_snapshots()) else { return };
    let output = squall(server.0.path(), "bench --servers cluster.toml --seeds 5..9 --json")
        .output()
        .expect("it runs");
    let figures: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", stderr(&output)));
    assert!(output.status.success() && figures["resumed"].as_u64() > Some(1), "{figures}");
    assert!(figures["lean"]["with_snapshots"]["effective_faults"].as_u64() > Some(0), "{figures}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_process_that_is_not_dumpable_stays_so() {
    let Some(server) = stateful("hides", "") else { return };
    assert_eq!(count_resumed(&soak(&server, "--jobs 1")), 2);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_that_only_a_snapshot_causes_is_unknown() {
    let Some(server) = stateful("needs-its-peer", "") else { return };
    let (code, text) = server.squall(&format!("soak --seeds 0..3 --shrink 0s {NO_FAULTS} --jobs 1"));
    assert!(code == 3 && text.contains("0 invalid, 1 unknown"), "{text}");
    let lines: Vec<Value> =
        server.file("seeds.jsonl").lines().map(|line| line.parse().expect("JSON")).collect();
    assert_in_order(&lines[1].to_string(), &["the first run failed", "the run from a snapshot differed"]);
    assert_in_order(
        &lines[2].to_string(),
        &["boots the servers from scratch, because seed 1 ran differently"],
    );
    let bench =
        squall(server.0.path(), &format!("bench --servers cluster.toml --seeds 0..2 {NO_FAULTS}")).output();
    assert_in_order(&stderr(&bench.expect("it runs")), &["seeds [1] produced two different runs"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn servers_that_cannot_be_saved_boot_each_time_and_the_soak_says_why() {
    for (mode, keys, reason) in [
        ("watches", "", "a descriptor of type inotify"),
        ("restricts-itself", "", "Landlock rules"),
        ("plain", "limits.snapshots_mib = 1", "`snapshots_mib`"),
    ] {
        let Some(server) = stateful(mode, keys) else { return };
        assert_eq!(count_resumed(&soak(&server, "--jobs 2")), 0);
        assert_in_order(
            &server.file("summary.json"),
            &["boots the servers from scratch", reason, "some seeds had no snapshot"],
        );
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_snapshot_that_changes_a_run_shows_in_the_summary_and_fails_no_soak() {
    // A violation that the rerun does not repeat leaves its seed unknown.
    for (mode, options, difference, expected) in [
        ("needs-its-peer", "", "from boot", 3),
        ("prints-its-peer", "--check-determinism", "knows its peer: False", 0),
    ] {
        let Some(server) = stateful(mode, "") else { return };
        let (code, text) =
            server.squall(&format!("soak --seeds 0..2 --jobs 1 --vacuous-max 100 {NO_FAULTS} {options}"));
        assert_eq!(code, expected, "{text}");
        let warning = "the run from boot counts";
        assert_in_order(&text, &["2 seeds of", warning]);
        assert_in_order(&server.file("seeds.jsonl"), &["with snapshot", difference]);
        assert_in_order(&server.file("summary.json"), &[warning]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_resumed_run_makes_the_same_system_calls() {
    let Some(server) = stateful("plain", "") else { return };
    let lines = soak(&server, "--jobs 1 --check-determinism");
    assert!(count_resumed(&lines) == 2 && lines.iter().all(|line| line["differs"].is_null()), "{lines:?}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn state_that_would_be_lost_prevents_the_snapshot_and_its_owner_is_named() {
    for (mode, state) in [
        ("scan", "an unfinished scan of the directory /squall/data"),
        ("closed-queue", "a POSIX message queue"),
        ("unlinked-queue", "a POSIX message queue"),
        ("mapped-lock", "a mapped file with a lock"),
        ("nested-epoll", "pending events in an epoll"),
        ("lost-directory", "a deleted working directory"),
        ("private-thread", "a thread with its own"),
        ("peek", "a socket with SO_PEEK_OFF"),
        ("cork", "a socket with UDP_CORK"),
        ("filter", "a socket filter"),
    ] {
        let server = Replicas::of_command(1, &format!("{SAMPLES}/unsavable.py {mode}"), "");
        let Some(server) = server.filter(|_| can_take_snapshots()) else { return };
        let (_, text) = server.squall("soak --seeds 0..1 --nemesis none --clients 2 --duration 50ms");
        let program = format!("`python3 -uS unsavable.py {mode}`");
        let owner = if mode == "closed-queue" {
            format!("n1, which runs {program},")
        } else {
            format!("{program} on n1")
        };
        assert_in_order(&text, &[&format!("from scratch, because {owner} has {state}")]);
    }
}

#[test]
fn a_killed_soak_leaves_no_process() {
    let mark = format!("mark-{}", std::process::id());
    let Some(server) = stateful(&mark, "") else { return };
    let mut command = squall(
        server.0.path(),
        &format!("soak cluster.toml --jobs 1 --seeds 0..900 {NO_FAULTS} --results {mark}"),
    );
    let mut soak = command.stderr(Stdio::null()).spawn().expect("it starts");
    let is_marked = |entry: &fs::DirEntry| {
        fs::read_to_string(entry.path().join("cmdline")).is_ok_and(|line| line.contains(&mark))
    };
    let processes = || fs::read_dir("/proc").expect("/proc").flatten().filter(is_marked).count();
    let has_resumed = || {
        let mut directories = fs::read_dir(server.0.path().join(&mark)).into_iter().flatten().flatten();
        directories.any(|directory| {
            fs::read_to_string(directory.path().join("seeds.jsonl"))
                .is_ok_and(|lines| lines.contains("has_resumed"))
        })
    };
    let becomes_true = |condition: &dyn Fn() -> bool| {
        (0..6_000).inspect(|_| std::thread::sleep(Duration::from_millis(10))).any(|_| condition())
    };
    let was_running = becomes_true(&|| has_resumed() && processes() > 3);
    soak.kill().and_then(|()| soak.wait()).expect("it ends");
    assert!(was_running && becomes_true(&|| processes() == 0));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_is_shrunk_in_few_runs_and_has_a_point_of_no_return() {
    let Some(server) = Replicas::compacting("no-sync", "") else { return };
    let later: String = (10..19).map(|nth| format!("at {nth}00ms: pause n1 for 5ms\n")).collect();
    let plan = format!("at 700ms: crash n1 losing unsynced for 50ms\n{later}");
    // The short form keeps the loss, although many faults follow it.
    assert_in_order(
        &server.run(&plan, "--shrink 0s").1,
        &["ms  n1 crashes", "n1 loses bytes", "steps are shown"],
    );
    assert_in_order(&server.run(&plan, "--shrink 8runs").1, &["shrunk to", ", 1 fault)"]);

    let (_, text) = server.run(&plan, "--ops 40 --shrink 200runs");
    assert_in_order(&text, &["n1 crashes", "no return: 4 of 4 runs fail", " ms, 0 of 4"]);
    let time_ms = |words| {
        text.lines().find(|line| line.contains(words))?.split_whitespace().next()?.parse::<u64>().ok()
    };
    assert_eq!(time_ms("ms  n1 crashes").map(|at_ms| at_ms + 1), time_ms("no return"), "{text}");
    assert_in_order(
        &server.file("shrunk/report.html"),
        &["The point of no return", " ms: 0 of 4", " ms: 4 of 4"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_client_outlives_its_server_unless_it_cannot_connect_again() {
    let sidecar = r#"sidecars = ['python3 -Sc "import socket, time; own = socket.create_server((str(), 81)); time.sleep(900)"']"#;
    for (mode, is_replaced) in [("reconnects", false), ("exits", true), ("stays-broken", true)] {
        let client = format!("kind = 'command'\ncommand = '{SAMPLES}/lasting_client.py {mode} {{host}}'");
        let Some(server) =
            Replicas::with_client(1, &format!("{SAMPLES}/compacting.py correct"), sidecar, &client)
        else {
            return;
        };
        fs::write(server.0.path().join("faults"), "at 1s: crash n1 for 50ms").expect("a file");
        let (code, text) = server.squall("run --workload append --plan faults --clients 2 --duration 3s");
        // Two clients may be too few for a valid verdict.
        assert!(matches!(code, 0 | 4), "{text}");
        let log = server.file("log.txt");
        let at_ms = |line: &str| line.split_whitespace().next()?.parse::<u64>().ok();
        let last_ms =
            log.lines().rfind(|line| line.contains("a client starts")).and_then(at_ms).expect("a start");
        assert_eq!(last_ms > 1_000, is_replaced, "{mode}: {log}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_measurement_is_kept_until_a_file_of_the_server_changes() {
    let Some(servers) = Replicas::of_command(2, "python3 -uS server.py correct {name} {each:{name}| }", "")
    else {
        return;
    };
    let source = include_str!("../machines/replicas.py");
    let write =
        |more| fs::write(servers.0.path().join("server.py"), format!("{source}{more}")).expect("a file");
    let cache = crate::common::command::directory();
    let duration_ms = || {
        let mut run = squall(servers.0.path(), "run cluster.toml --seed 8 --nemesis pause --shrink 0s");
        let output = run.env("SQUALL_CACHE", cache.path()).output().expect("it runs");
        assert!(output.status.success(), "{}", stderr(&output));
        servers.file("plan.json").parse::<Value>().expect("a plan")["config"]["duration_ms"].as_u64()
    };
    write("");
    let measured = duration_ms();
    for entry in fs::read_dir(cache.path().join("measurements")).expect("a directory").flatten() {
        let mut kept: Value = fs::read_to_string(entry.path()).expect("a file").parse().expect("JSON");
        if let Some(failover_ms) = kept["squall_measurement"].get_mut("failover_ms") {
            *failover_ms = 2_222.into();
        }
        fs::write(entry.path(), kept.to_string()).expect("a file");
    }
    assert!(duration_ms() > measured);
    write("\n");
    assert_eq!(duration_ms(), measured);
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn zookeeper_starts_with_the_same_archive_of_classes_in_every_command() {
    if !has_program("java") || !can_take_snapshots() {
        return;
    }
    let (servers, examples) = (
        Replicas(crate::common::command::directory()),
        crate::project::tidy::root().join("examples/servers"),
    );
    let file = fs::read_to_string(examples.join("zookeeper.toml"))
        .expect("a file")
        .replace("-Xmx", "-Xlog:class+load -Xmx");
    fs::write(servers.0.path().join("cluster.toml"), file).expect("a file");
    fs::copy(examples.join("zookeeper_client.py"), servers.0.path().join("zookeeper_client.py"))
        .expect("a file");
    servers.squall("run --nemesis none --clients 2 --duration 50ms");
    assert!(servers.file("log.txt").contains("FastLeaderElection source: shared objects file"));
    assert_in_order(&servers.squall("replay results/latest").1, &["same run as stored"]);
}

#[cfg(unix)]
#[test]
#[ignore = "slow: .ci/run"]
fn a_script_that_starts_a_recent_erlang_gets_its_flag() {
    use std::os::unix::fs::PermissionsExt;
    let cases = [
        ("erl", 25, "", "+IOs false"),
        ("erl", 21, "", ""),
        ("perl", 25, "", ""),
        ("erl", 25, "environment.ERL_AFLAGS = 'own'", "own"),
    ];
    for (program, release, keys, flags) in cases {
        let Some(server) = Replicas::of_command(1, "start.sh", keys) else { return };
        let directory = server.0.path();
        fs::create_dir_all(directory.join(format!("otp/releases/{release}"))).unwrap();
        fs::create_dir(directory.join("otp/bin")).unwrap();
        fs::write(directory.join("otp/bin/erl"), "").unwrap();
        fs::write(directory.join("start.sh"), format!("#!/bin/sh\necho \"{program} <$ERL_AFLAGS>\"; exit 1"))
            .unwrap();
        fs::set_permissions(directory.join("start.sh"), fs::Permissions::from_mode(0o755)).unwrap();
        let mut command = squall(directory, &format!("run {NO_FAULTS} cluster.toml"));
        command.env("PATH", directory.join("otp/bin")).output().unwrap();
        assert_in_order(&server.file("log.txt"), &[&format!("{program} <{flags}>")]);
    }
}
