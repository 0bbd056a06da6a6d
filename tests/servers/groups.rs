//! Whole soaks of a store with planted bugs: one bug gives one group, and a hint that gets past it.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::common::needs::has_program;
use crate::common::replicas::Replicas;

const CLIENT: &str =
    "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";
const SOAK: &str = "soak --nemesis crash,lose-unsynced,failed-sync --duration 1s --clients 3 --seeds 0..12";

/// Builds `machines/flawed.c`, and writes a cluster file that plants these bugs.
pub(super) fn store(bugs: &str) -> Option<Replicas> {
    let server = Replicas::with_client(1, "PROGRAM", "", CLIENT).filter(|_| has_program("cc"))?;
    let (program, cluster) = (server.0.path().join("flawed"), server.0.path().join("cluster.toml"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines/flawed.c");
    assert!(Command::new("cc").args(["-g", "-O1", source, "-o"]).arg(&program).status().unwrap().success());
    let text = std::fs::read_to_string(&cluster).unwrap();
    std::fs::write(cluster, text.replace("PROGRAM", &format!("{} {bugs}", program.display()))).unwrap();
    Some(server)
}

/// Returns the groups of the latest soak that are not known.
fn new_groups(server: &Replicas) -> Vec<Value> {
    let summary: Value = serde_json::from_str(&server.file("summary.json")).expect("JSON");
    summary["groups"].as_array().unwrap().iter().filter(|group| group["is_known"] != true).cloned().collect()
}

/// Runs a command line that a soak has printed. Returns its exit code and output.
pub(super) fn in_shell(server: &Replicas, line: &str) -> (i32, String) {
    let binaries = Path::new(env!("CARGO_BIN_EXE_squall")).parent().unwrap();
    let output = Command::new("sh")
        .args(["-c", &format!("exec 2>&1; {line}")])
        .current_dir(server.0.path())
        .env("PATH", format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap()))
        .env_remove("SQUALL_RESULTS")
        .output()
        .unwrap();
    (output.status.code().expect("a code"), String::from_utf8_lossy(&output.stdout).into())
}

/// Returns the command of a soak's first hint.
pub(super) fn hint(text: &str) -> Option<String> {
    let mut lines = text.lines().skip_while(|line| !line.starts_with("  next "));
    lines.find(|line| line.contains("squall soak ")).map(Into::into)
}

/// Runs a soak that must have these groups, and returns its output.
fn soak_with_groups(soak: &str, bugs: &str, causes: &[&str]) -> Option<String> {
    let server = store(bugs)?;
    let (_, text) = server.squall(soak);
    let groups = new_groups(&server);
    assert_eq!(groups.iter().map(|group| &group["cause"]).collect::<Vec<_>>(), causes, "{bugs}: {text}");
    Some(text)
}

fn assert_groups(soak: &str, bugs: &str, causes: &[&str]) {
    let Some(text) = soak_with_groups(soak, bugs, causes) else { return };
    assert_eq!(text.matches("\n  replay: ").count(), causes.len(), "each is explained once: {text}");
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn one_bug_gives_one_group() {
    assert_groups(SOAK, "", &[]);
    assert_groups(SOAK, "unsynced", &["acknowledged-without-sync"]);
    // The power must fail before the next write, as it does in one seed of thirty.
    assert_groups(&SOAK.replace("0..12", "0..36"), "ignores-eio", &["acknowledged-after-failed-sync"]);
    soak_with_groups(&SOAK.replace(",failed-sync", ""), "drops-last", &["lost-write"]);
    assert_groups(SOAK, "bad-index", &["exit"]);
    // An overflow needs 40 writes without a crash.
    assert_groups(&SOAK.replace("--duration 1s", "--duration 2s"), "overflows", &["exit"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn two_bugs_give_two_groups_with_lost_data_first() {
    let soak = format!("{SOAK} --shrink 100runs");
    assert_groups(&soak, "overflows unsynced", &["acknowledged-without-sync", "exit"]);
    // An overflow needs 40 writes without a crash.
    assert_groups(
        &soak.replace("--duration 1s", "--duration 2s"),
        "overflows bad-index",
        &[
            r#"exit message "rebuilding * records | the index is corrupt""#,
            r#"exit message "the write buffer is full""#,
        ],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn failures_are_announced_at_once_diagnosed_after_the_search_and_linked() {
    let Some(server) = store("unsynced drops-last") else { return };
    let (_, text) = server.squall(&format!("{SOAK} --jobs 1 --verbose --shrink 60runs"));
    let groups = new_groups(&server);
    let causes: Vec<_> = groups.iter().map(|group| group["cause"].as_str().unwrap()).collect();
    assert!(
        causes.contains(&"acknowledged-without-sync")
            && causes.iter().any(|cause| cause.starts_with("lost-write")),
        "{text}"
    );
    let first_diagnosis = text.find("is not linearizable").expect(&text);
    assert!(text.rfind("its diagnosis follows the search").expect(&text) < first_diagnosis, "{text}");
    let page = server.file("index.html");
    for entry in std::fs::read_dir(server.0.path().join("results/latest/failures")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(page.contains(&format!("href=\"failures/{name}/")), "the page does not link {name}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn bugs_with_one_symptom_are_told_apart_by_the_faults_that_they_need() {
    let Some(server) = store("drops-last tidy") else { return };
    let cluster = server.0.path().join("cluster.toml");
    let text = std::fs::read_to_string(&cluster).unwrap();
    std::fs::write(cluster, format!("operator.stop = 'SIGTERM'\n{text}")).unwrap();
    let soak = "soak --nemesis crash,stop,-power-loss --duration 1s --clients 2 --seeds 0..5 --jobs 1 --shrink 100runs";
    let causes = || -> BTreeSet<String> {
        new_groups(&server).iter().map(|group| group["cause"].as_str().unwrap().into()).collect()
    };
    let [crash, stop] = ["crash", "stop"].map(|kind| format!("lost-write needs \"{kind}\""));
    let (_, text) = server.squall(soak);
    assert_eq!(causes(), [crash.clone(), stop.clone()].into(), "{text}");

    let with_known = |lines: &str| {
        std::fs::write(server.0.path().join("known.txt"), lines).unwrap();
        server.squall(&format!("{soak} --known known.txt"))
    };
    let (code, text) = with_known(&format!("servers {stop} exactly"));
    assert!(code == 1 && causes() == [crash].into(), "{text}");
    // A condition that no failure meets must not widen its line to the whole name.
    let (code, text) = with_known(r#"servers lost-write message "the write is still in a file" exactly"#);
    assert!(code == 1 && text.contains("no seed failed with"), "{text}");
}

#[test]
fn a_server_that_exits_at_its_first_request_ends_the_soak() {
    let Some(server) = store("typo") else { return };
    let (code, text) = server.squall("soak --seeds 0..30 --jobs 1 --shrink 0s");
    assert!(code == 1 && text.contains("has not answered in any seed"), "{text}");
    assert!(hint(&text).is_none() && !text.contains("run more seeds"), "{text}");
    assert!(server.file("seeds.jsonl").lines().count() < 30);
}

#[test]
#[ignore = "slow: .ci/run"]
fn files_with_random_names_are_one_step() {
    let Some(server) = store("drafts") else { return };
    let (code, text) = server.squall("soak --nemesis crash --clients 2 --seeds 0..8 --jobs 1");
    let records = server.file("seeds.jsonl");
    let steps: BTreeSet<_> = records.split('"').filter(|text| text.starts_with("create draft")).collect();
    assert!(code == 0 && steps == ["create draft.*"].into(), "{steps:?}: {text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_advised_line_covers_its_own_exit_and_no_other() {
    let soak = "soak --nemesis none --duration 1s --seeds 0..2 --jobs 1 --shrink 0s";
    for layout in ["", "usage", "indented"] {
        let Some(server) = store(&format!("overflows curt {layout}")) else { return };
        let (_, text) = server.squall(soak);
        assert!(text.contains(r#"'servers exit message "EOF" exactly'"#), "{text}");
        let (code, text) = in_shell(&server, &hint(&text).expect(&text));
        assert!(code == 0 && !text.contains("no seed failed with"), "{text}");

        let cluster = server.0.path().join("cluster.toml");
        std::fs::write(&cluster, std::fs::read_to_string(&cluster).unwrap().replace("curt", "wordy"))
            .unwrap();
        let (code, text) = server.squall(&format!("{soak} --known known-causes.txt"));
        assert!(code == 1 && text.contains("no seed failed with"), "{text}");
        // A line of an earlier release matches a part of the message, as it always has.
        std::fs::write(server.0.path().join("old.txt"), "servers exit message \"EOF\"").unwrap();
        assert_eq!(server.squall(&format!("{soak} --known old.txt")).0, 0);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn following_the_first_hint_reaches_three_bugs() {
    let Some(server) = store("unsynced overflows bad-index") else { return };
    let mut command = Some(format!("squall {SOAK} --shrink 100runs cluster.toml"));
    let mut transcript = String::new();
    for _ in 0..4 {
        let Some(line) = command else { break };
        let (_, text) = in_shell(&server, &line);
        transcript += &format!("$ {line}\n{text}");
        command = hint(&text);
    }
    let known = std::fs::read_to_string(server.0.path().join("known-causes.txt")).expect(&transcript);
    assert!(known.contains("index is corrupt") && known.contains("buffer is full"), "{transcript}");
    let last = transcript.rsplit("\n$ ").next().unwrap();
    assert!(command.is_none() && last.contains("--assume-synced=log"), "{transcript}");
    assert!(!transcript.contains("--assume-synced=."), "the directory is synced: {transcript}");
    assert!(!last.contains("shrinking"), "a known failure is not diagnosed: {last}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_second_bug_does_not_suppress_the_advice_for_the_first() {
    let Some(server) = store("unsynced drops-last") else { return };
    let (_, text) = server.squall(&format!("{SOAK} --jobs 1 --shrink 100runs"));
    assert!(text.contains("--assume-synced=log"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_replay_records_its_coverage() {
    let Some(server) = store("bad-index") else { return };
    let (code, text) = server.squall(SOAK);
    assert_eq!(code, 1, "{text}");
    let directory = new_groups(&server)[0]["example"]["results"].as_str().unwrap().to_owned();
    let (code, text) = server.squall(&format!("replay {directory}/shrunk --coverage run.lcov"));
    assert_eq!(code, 1, "{text}");
    assert!(std::fs::read_to_string(server.0.path().join("run.lcov")).unwrap().contains("FNDA:1,fail\n"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_assumed_fsync_hides_no_failed_one_and_warns_of_an_unused_pattern() {
    let Some(server) = store("ignores-eio") else { return };
    let (code, text) = server.squall(&format!(
        "{} --shrink 60runs --assume-synced log --assume-synced lgo",
        SOAK.replace("0..12", "0..40")
    ));
    assert!(code == 1 && text.contains("acknowledged-after-failed-sync"), "{text}");
    assert!(text.contains("-failed-sync --clients") && !text.contains("missing fsync"), "{text}");
    assert!(text.contains("no file or directory matched --assume-synced lgo"), "{text}");
}
