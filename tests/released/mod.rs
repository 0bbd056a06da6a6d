//! Tests the two compatibility guarantees: the command lines of a release keep working, and its stored data stays
//! readable.
//!
//! `README.md` in this directory describes the files.

mod assertions;
mod fields;
mod ignored_flags;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use squall::programs::ClusterFile;
use tempfile::TempDir;

use crate::common::command::{self, stderr, stdout};
use crate::common::needs::can_simulate_servers;
use crate::project::tidy::root;

const RELEASES: [&str; 9] =
    ["9e9413f", "3ce1c2e", "c2abf95", "c160ee2", "0aedd2c9", "5eac1b0e", "afb5f028", "ce9ce184", "afa88845"];

/// The releases called these runs of the correct cluster vacuous, only because its operations were slow or the plan was
/// short. They are valid.
const CORRECTED: [&str; 3] = [
    "run --mode sharded --workload bank --clients 3 --duration 600ms --seed 4 ",
    "run --nodes 3 --plan inputs/faults.plan --clients 3 --duration 600ms --seed 5 ",
    "soak --guided --nodes 3 --clients 3 --duration 600ms --seeds 0..8 ",
];

fn released(path: &str) -> PathBuf {
    root().join("tests/released").join(path)
}

fn text(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Returns all files below a directory, sorted.
fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<_> =
        paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    files.sort();
    files
}

/// Returns a new directory with the inputs, and with the results of a release if one is named.
fn workspace(release: Option<&str>) -> TempDir {
    let directory = command::directory();
    let sources = [released("inputs")].into_iter().chain(release.map(|name| released(name).join("results")));
    assert!(
        Command::new("cp").arg("-r").args(sources).arg(directory.path()).status().expect("it runs").success()
    );
    fs::create_dir_all(directory.path().join("results")).expect("a directory");
    directory
}

/// Returns the first file with this name below a subdirectory of the workspace's results.
fn stored_file(directory: &TempDir, subdirectory: &str, name: &str) -> PathBuf {
    let paths = files(&directory.path().join("results").join(subdirectory));
    paths.into_iter().find(|path| path.ends_with(name)).expect("a stored file")
}

/// Runs `squall` with the example binaries on `PATH`.
fn squall(directory: &TempDir, arguments: &str) -> Output {
    let path = std::env::var_os("PATH").expect("a search path");
    let path = std::env::join_paths(std::env::split_paths(&path).chain([command::examples()]));
    let path = path.expect("plain paths");
    if arguments.contains("contained.toml") {
        let image = Command::new(directory.path().join("inputs/image.sh")).env("PATH", &path).status();
        assert!(image.expect("it runs").success());
    }
    command::squall(directory.path(), arguments).env("PATH", path).output().expect("it runs")
}

/// Returns false if the command simulates external programs and this machine does not support that.
fn can_run(command: &str) -> bool {
    !(command.contains(" -- ") || command.contains(".toml")) || can_simulate_servers()
}

/// Returns the paths of the fields in `then` that are missing from `now` or have a different type.
fn lost_fields(then: &Value, now: &Value, place: &str) -> Vec<String> {
    match (then, now) {
        (Value::Object(then), Value::Object(now)) => {
            let lost = |(name, then)| match now.get(name) {
                Some(now) => lost_fields(then, now, &format!("{place}/{name}")),
                None => vec![format!("{place}/{name}")],
            };
            then.iter().flat_map(lost).collect()
        }
        (Value::Array(then), Value::Array(now)) => {
            then.iter().zip(now).flat_map(|(then, now)| lost_fields(then, now, place)).collect()
        }
        (Value::Null, _) => Vec::new(),
        // This bound has always been optional, and a soak of two seeds has none.
        (_, Value::Null) if place.ends_with("/failure_probability_max") => Vec::new(),
        _ if std::mem::discriminant(then) == std::mem::discriminant(now) => Vec::new(),
        _ => vec![place.to_owned()],
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn command_lines_give_their_exit_codes_and_json_fields() {
    // Later releases repeat most commands, so each runs once and is compared with every release that has it.
    let (directory, mut finished) = (workspace(None), BTreeMap::new());
    for release in RELEASES {
        let [commands, outputs] =
            ["commands.txt", "outputs.jsonl"].map(|name| text(&released(release).join(name)));
        assert!(commands.lines().count() >= 20 && commands.lines().count() == outputs.lines().count());
        for (command, then) in
            commands.lines().zip(outputs.lines().map(json)).filter(|(line, _)| can_run(line))
        {
            let output = &*finished.entry(command.to_owned()).or_insert_with(|| squall(&directory, command));
            // Beside the file that `init` writes, a command must say that it means the built-in cluster.
            fs::remove_file(directory.path().join("cluster.toml")).ok();
            let is_corrected = then[0] == 4 && CORRECTED.iter().any(|start| command.starts_with(start));
            // An assertion that no seed meets makes a soak vacuous.
            let code = match is_corrected {
                true => &Value::from(0),
                false if command.contains("assertions.toml") => &Value::from(4),
                false => &then[0],
            };
            assert_eq!(&Value::from(output.status.code()), code, "{release}: {command}\n{}", stderr(output));
            if !then[1].is_null() {
                let now = json(stdout(output).lines().last().expect("a line of JSON"));
                let mut lost = lost_fields(&then[1], &now, "");
                // A guided soak has the ordinary summary now, which has these fields in `coverage`.
                lost.retain(|field| {
                    !command.contains("--guided") || now["coverage"][0].get(&field[1..]).is_none()
                });
                assert_eq!(lost, [""; 0], "{release}: {command}");
            }
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_flag_is_known() {
    let directory = command::directory();
    let lines = RELEASES.map(|release| text(&released(release).join("flags.txt"))).concat();
    assert!(text(&released(RELEASES[RELEASES.len() - 1]).join("flags.txt")).contains("soak -h --help"));
    // The manual has never shown this command, which is a program of its own now.
    let pairs = lines.lines().filter(|line| !line.starts_with("bench-check ")).flat_map(|line| {
        let (command, flags) = line.split_once(' ').expect("a command with flags");
        flags.split(' ').map(move |flag| format!("{command} {flag}"))
    });
    let pairs: BTreeSet<String> = pairs.collect();
    assert!(pairs.len() > 250, "{}", pairs.len());
    for pair in pairs {
        // A known flag either takes no value, so the help is shown, or reports a missing value.
        let output = squall(&directory, &format!("{pair} --help"));
        let text = stderr(&output);
        assert!(output.status.success() || text.contains("value"), "{pair}: {text}");
        assert!(!text.contains("unexpected argument") && !text.contains("unrecognized"), "{pair}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn stored_runs_replay_to_their_verdicts() {
    for (release, count) in RELEASES.into_iter().zip([7, 11, 13, 16, 18, 20, 22, 24, 29]) {
        let directory = workspace(Some(release));
        let mut records = files(&directory.path().join("results"));
        records.retain(|path| path.ends_with("run.json"));
        assert_eq!(records.len(), count, "{release}");
        for path in records {
            let (stored, run) = (json(&text(&path)), path.parent().expect("a directory").display());
            let replay = stored["run"]["replay"].as_str().expect("a command");
            if replay.starts_with("SQUALL_REPLAY=") {
                assert_rust_system_fails_again(&directory, &stored, &run.to_string());
                continue;
            }
            // The stored command names the programs after the directory.
            let programs = replay.splitn(4, ' ').nth(3).map_or(String::new(), |words| format!(" {words}"));
            if !can_run(&programs) {
                continue;
            }
            let output = squall(&directory, &format!("replay {run} --json{programs}"));
            let now = json(&stdout(&output));
            // These are the runs of the first two corrected commands.
            let is_corrected = stored["run"]["verdict"] == "vacuous"
                && ["-sharded-0x4", "-paxos-0x5"].iter().any(|name| run.to_string().ends_with(name));
            let verdict = if is_corrected { &Value::from("valid") } else { &stored["run"]["verdict"] };
            assert_eq!(&now["verdict"], verdict, "{run}\n{}", stderr(&output));
            // Improvements to the Linux simulation change the digests of programs, but not of the built-in cluster.
            if programs.is_empty() {
                assert_eq!(now["digest"], stored["run"]["digest"], "{run}");
                let explain = (now["verdict"] == "invalid").then_some("explain");
                for command in ["report"].into_iter().chain(explain) {
                    let output = squall(&directory, &format!("{command} {run}"));
                    assert!(output.status.success(), "{command} {run}\n{}", stderr(&output));
                }
            }
        }
    }
}

/// Replays a stored run with the program that has recorded it.
fn assert_rust_system_fails_again(directory: &TempDir, stored: &Value, run: &str) {
    let mut program = Command::new(command::examples().join("record_release"));
    let output = program.env("SQUALL_REPLAY", run).current_dir(directory).output().expect("it runs");
    let same = format!("same run as stored: digest {}", stored["run"]["digest"].as_str().expect("a digest"));
    let text = stderr(&output);
    assert!(text.contains("invalid: append is not exactly-once") && text.contains(&same), "{run}\n{text}");
}

#[test]
fn the_results_of_rust_tests_open_without_the_tests() {
    let directory = workspace(Some("afa88845"));
    let history = stored_file(&directory, "recorder", "history.jsonl");
    let output = squall(&directory, &format!("check {}", history.display()));
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let plan = stored_file(&directory, "rust", "plan.json");
    for command in ["explain", "report"] {
        let output = squall(&directory, &format!("{command} {}", plan.display()));
        assert!(output.status.success(), "{command}: {}", stderr(&output));
    }
}

/// A doctest of the library compiles one of these files. They fail for good, because their plans have a planted bug.
#[test]
fn stored_replay_tests_fail_with_their_violation() {
    for release in RELEASES {
        let test =
            files(&released(release)).into_iter().find(|path| path.ends_with("replay.rs")).expect("a test");
        let source = text(&test);
        assert!(source.contains("    squall::replay::assert_valid(PLAN);\n"), "{source}");
        let plan =
            source.split_once("r###\"").and_then(|(_, rest)| rest.rsplit_once("\"###")).expect("a plan").0;
        let panic = std::panic::catch_unwind(|| squall::replay::assert_valid(plan)).expect_err("it fails");
        let message = panic.downcast_ref::<String>().expect("a message");
        assert!(message.starts_with("invalid: append is not exactly-once"), "{release}: {message}");
    }
}

#[test]
fn stored_failures_of_programs_open_without_the_programs() {
    let mut opened = 0;
    for release in RELEASES {
        let directory = workspace(Some(release));
        for path in
            files(&directory.path().join("results")).into_iter().filter(|path| path.ends_with("run.json"))
        {
            let (stored, run) = (json(&text(&path)), path.parent().expect("a directory").display());
            if stored["run"]["verdict"] != "invalid"
                || !["servers", "maelstrom"].map(Value::from).contains(&stored["run"]["mode"])
            {
                continue;
            }
            let message = stored["story"]["headline"].as_str().expect("an explanation");
            for (command, expected) in [
                ("explain", message),
                ("export --to jsonl", r#""type":"send""#),
                ("report", ""),
                (&format!("diff {run}"), "the same"),
            ] {
                let output = squall(&directory, &format!("{command} {run}/plan.json"));
                assert!(
                    output.status.success() && stdout(&output).contains(expected),
                    "{command} {run}\n{}",
                    stderr(&output)
                );
            }
            assert!(path.with_file_name("report.html").exists());
            opened += 1;
        }
    }
    assert_eq!(opened, 32);
}

#[test]
fn a_schema_1_plan_keeps_its_action_and_its_targeted_crash() {
    let mut plans = files(&released("c2abf95/results/operated"));
    plans.retain(|path| {
        path.ends_with("plan.json") && !path.parent().is_some_and(|directory| directory.ends_with("shrunk"))
    });
    let stored = text(&plans[0]);
    assert!(stored.contains("operator-stop") && stored.contains(r#""schema": 1"#));
    let (_, plan, _) = squall_pipeline::replay::read_files(&plans[0]).expect("a plan");
    let faults: Vec<String> = plan.faults.iter().map(ToString::to_string).collect();
    assert_eq!(faults, text(&released("inputs/operated.plan")).lines().collect::<Vec<_>>());
    let migrated = squall_pipeline::store::spec_text(&plan);
    assert!(migrated.contains(r#""schema": 6"#) && !migrated.contains("operator-stop"));
    let again: squall_engine::trial::RunSpec = serde_json::from_str(&migrated).expect("a plan");
    assert_eq!(again, plan);
}

#[test]
fn former_and_current_crash_point_keywords_fire_the_same_faults() {
    if !can_simulate_servers() {
        return;
    }
    let directory = workspace(Some("c160ee2"));
    let former = text(&released("inputs/rare_calls.plan"));
    let current = former.replace("rare-call", "crash-point").replace("new-call", "new-crash-point");
    fs::write(directory.path().join("current.plan"), current).expect("a file");
    let stored = stored_file(&directory, "rare_calls", "plan.json");
    let [former, current, stored] = [
        "run --plan inputs/rare_calls.plan --clients 2 --duration 700ms",
        "run --plan current.plan --clients 2 --duration 700ms",
        &format!("replay {}", stored.display()),
    ]
    .map(|command| json(&stdout(&squall(&directory, &format!("{command} inputs/maintained.toml --json")))));
    for run in [&former, &current, &stored] {
        assert_eq!(run["faults"]["effective"], 6, "three maintenance commands and three crashes: {run}");
    }
    assert_eq!(former["digest"], current["digest"]);
}

#[test]
fn a_stored_counterfactual_plan_passes() {
    if !can_simulate_servers() {
        return;
    }
    let directory = workspace(Some("c160ee2"));
    let proof = stored_file(&directory, "known", "proof.json");
    assert!(text(&proof).contains(r#""undone""#) && proof.with_file_name("result.json.zst").exists());
    let output = squall(&directory, &format!("replay {} inputs/no_sync.toml", proof.display()));
    assert!(output.status.success(), "{}", stderr(&output));
}

#[test]
fn stored_soaks_merge_to_their_sum() {
    for release in RELEASES {
        let directory = workspace(Some(release));
        let soak = |name: &str| {
            let mut soaks = fs::read_dir(directory.path().join("results").join(name)).expect("a directory");
            soaks.next().expect("a soak").expect("an entry").path()
        };
        let shards = ["first", "second"].map(soak);
        let output =
            squall(&directory, &format!("merge {} {} --json", shards[0].display(), shards[1].display()));
        assert!(output.status.success(), "{release}: {}", stderr(&output));
        let (merged, parts) =
            (json(&stdout(&output)), shards.map(|soak| json(&text(&soak.join("summary.json")))));
        for field in ["/seeds", "/simulated_ms", "/operations/ok", "/verdicts/valid"] {
            let number = |summary: &Value| summary.pointer(field).and_then(Value::as_u64).expect("a number");
            assert_eq!(number(&merged), parts.iter().map(number).sum::<u64>(), "{release}: {field}");
        }
        let output = squall(&directory, &format!("merge {} --json", soak("guided").display()));
        let (merged, stored) = (json(&stdout(&output)), json(&text(&soak("guided").join("summary.json"))));
        for field in ["verdict", "runs", "states"] {
            assert_eq!(merged[field], stored[field], "{release}: {field}");
        }
    }
    let lines =
        files(&released("3ce1c2e/results/guided")).into_iter().find(|path| path.ends_with("seeds.jsonl"));
    for line in text(&lines.expect("the lines of the soak")).lines() {
        let run: squall_soak::guided::GuidedRun = serde_json::from_str(line).expect("a run");
        assert_eq!(lost_fields(&json(line), &serde_json::to_value(run).expect("plain data"), ""), [""; 0]);
    }
}

#[test]
fn certificates_verify_and_prove_nothing_else() {
    for release in RELEASES {
        let directory = workspace(Some(release));
        let mut proofs = files(&directory.path().join("results"));
        proofs.retain(|path| path.extension().is_some_and(|extension| extension == "proof"));
        assert!(proofs.len() >= 3, "{release}");
        for proof in proofs {
            let history = proof.file_stem().expect("a name").display();
            let output = squall(&directory, &format!("verify inputs/{history} {}", proof.display()));
            assert!(output.status.success(), "{release}: {history}: {}", stderr(&output));
        }
        let output = squall(&directory, "verify inputs/stale.tsv results/valid.tsv.proof");
        assert_eq!(output.status.code(), Some(1), "{release}: {}", stderr(&output));
    }
}

#[test]
fn flags_give_the_settings_that_a_first_certificate_lacks() {
    let directory = workspace(Some("3ce1c2e"));
    let mut certificate = json(&text(&directory.path().join("results/late_read.edn.proof")));
    for field in ["format", "level", "failed_cas"] {
        certificate.as_object_mut().expect("an object").remove(field).expect("a setting");
    }
    fs::write(directory.path().join("first"), certificate.to_string()).expect("a file");
    let code =
        |flags| squall(&directory, &format!("verify inputs/late_read.edn first {flags}")).status.code();
    assert_eq!(["", "--level serializable"].map(code), [Some(1), Some(0)]);
}

#[test]
fn cluster_files_are_read() {
    assert_cluster_files_are_read("3ce1c2e/cluster_files", "servers", 7);
    assert_cluster_files_are_read("c160ee2/cluster_files/servers", "servers", 16);
    assert_cluster_files_are_read("c160ee2/cluster_files/known-bugs", "known-bugs", 15);
    assert_cluster_files_are_read("0aedd2c9/cluster_files/known-bugs", "known-bugs", 22);
    assert_cluster_files_are_read("0aedd2c9/cluster_files/servers", "servers", 15);
    assert_cluster_files_are_read("5eac1b0e/cluster_files/known-bugs", "known-bugs", 2);
    assert_cluster_files_are_read("5eac1b0e/cluster_files/servers", "servers", 1);
    assert_cluster_files_are_read("afb5f028/cluster_files/known-bugs", "known-bugs", 1);
    assert_cluster_files_are_read("afb5f028/cluster_files/servers", "servers", 4);
    assert_cluster_files_are_read("ce9ce184/cluster_files/known-bugs", "known-bugs/redis-py", 1);
    assert_cluster_files_are_read("ce9ce184/cluster_files/servers", "servers", 2);
}

/// Reads each of the `count` files in `fixtures` as if it were in this subdirectory of `examples`.
fn assert_cluster_files_are_read(fixtures: &str, subdirectory: &str, count: usize) {
    // Cluster files refer to clients and tests in the same directory.
    let directory = command::directory();
    let copied = Command::new("cp")
        .arg("-r")
        .args(["examples/servers", "examples/known-bugs"].map(|path| root().join(path)))
        .arg(directory.path())
        .status();
    assert!(copied.expect("it runs").success());
    let paths = files(&released(fixtures));
    assert_eq!(paths.len(), count);
    for path in paths {
        let copy = directory.path().join(subdirectory).join("released.toml");
        fs::copy(&path, &copy).expect("a file");
        ClusterFile::read(&copy).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}
