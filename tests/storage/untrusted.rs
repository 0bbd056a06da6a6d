//! Tests untrusted results and output paths that collide with other files. Squall must not lose data, or access
//! anything outside the given directories.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::common::command::{directory, done, squall, stderr, wrapped};

const SECRET: &str = "the key of the vault";
const RUN: &str = "run --nodes 3 --duration 500ms --clients 4 --nemesis none";

/// Stores a failing soak in the `soak` subdirectory, and returns the directory of its first failure.
fn soak(directory: &TempDir) -> PathBuf {
    let output = done(
        directory.path(),
        "soak --nodes 3 --clients 3 --duration 300ms --bug no-deduplication --nemesis duplication --seeds 0..8 --shrink 0s",
    );
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    fs::rename(
        directory.path().join("results/latest").canonicalize().expect("a soak"),
        directory.path().join("soak"),
    )
    .expect("moved");
    let failures = fs::read_dir(directory.path().join("soak/failures")).expect("failures");
    failures.map(|entry| entry.expect("an entry").path()).min().expect("a failure")
}

/// Stores a run in the `run` subdirectory.
fn run(directory: &TempDir) -> PathBuf {
    let output = done(directory.path(), RUN);
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let run = directory.path().join("run");
    fs::rename(directory.path().join("results/latest").canonicalize().expect("a run"), &run).expect("moved");
    run
}

/// Asserts that the command exits with code 2 and this message within 30 seconds.
fn assert_refused(directory: &TempDir, arguments: &str, message: &str) {
    let output = wrapped(&["timeout", "30"], &squall(directory.path(), arguments)).output().expect("it runs");
    let text = stderr(&output);
    assert_eq!(output.status.code(), Some(2), "{arguments}: {text}");
    assert!(text.contains(message) && !text.contains("panicked"), "{arguments}: {text}");
}

/// Returns the paths and contents of all files below a directory, hidden ones included. Links are not followed.
fn files(directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).expect("a directory") {
        let entry = entry.expect("an entry");
        let kind = entry.file_type().expect("a kind");
        if kind.is_dir() {
            found.extend(files(&entry.path()));
        } else if kind.is_file() {
            found.push((entry.path(), fs::read(entry.path()).expect("readable")));
        }
    }
    found.sort();
    found
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_text_of_a_stored_failure_names_no_other_directory() {
    let directory = directory();
    let record = soak(&directory).join("run.json");
    let text = fs::read_to_string(&record).expect("a record");
    let before = files(directory.path()).len();
    for mode in [&*directory.path().join("elsewhere/x").display().to_string(), "../../../elsewhere"] {
        let changed = text.replace("\"mode\": \"paxos\"", &format!("\"mode\": {mode:?}"));
        assert_ne!(changed, text);
        fs::write(&record, changed).expect("written");
        assert_refused(&directory, "merge soak --into united", "cannot be the name of a file");
        assert_eq!(files(directory.path()).len(), before, "{mode}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn links_and_pipes_among_results_are_refused() {
    let directory = directory();
    let failure = soak(&directory);
    let secret = directory.path().join("secret");
    fs::create_dir(&secret).expect("made");
    fs::write(secret.join("plan.json"), SECRET).expect("written");
    let soak = directory.path().join("soak");
    let places = [
        soak.join("soak.json"),
        soak.join("seeds.jsonl"),
        soak.join("failures"),
        failure.join("run.json"),
        failure.join("plan.json"),
        failure.join("extra"),
    ];
    for place in places {
        let kept = directory.path().join("kept");
        let is_there = fs::rename(&place, &kept).is_ok();
        for target in [secret.clone(), secret.join("plan.json")] {
            symlink(&target, &place).expect("a link");
            assert_refused(&directory, "merge soak --into united", "is a link, a pipe or a device");
            fs::remove_file(&place).expect("removed");
        }
        assert!(Command::new("mkfifo").arg(&place).status().expect("it runs").success());
        assert_refused(&directory, "merge soak --into united", "is a link, a pipe or a device");
        fs::remove_file(&place).expect("removed");
        if is_there {
            fs::rename(&kept, &place).expect("moved");
        }
    }
    assert!(!directory.path().join("united").exists());
    assert_eq!(
        done(directory.path(), "merge soak --into united").status.code(),
        Some(1),
        "the soak is whole again"
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stored_run_is_read_and_written_only_in_its_directory() {
    let directory = directory();
    let run = run(&directory);
    let outside = directory.path().join("outside");
    fs::write(&outside, SECRET).expect("written");
    for (name, commands) in
        [("report.html", &["report run"][..]), ("plan.json", &["replay run", "report run"])]
    {
        let (path, kept) = (run.join(name), directory.path().join("kept"));
        fs::rename(&path, &kept).expect("moved");
        symlink(&outside, &path).expect("a link");
        commands
            .iter()
            .for_each(|command| assert_refused(&directory, command, "is a link, a pipe or a device"));
        assert_eq!(fs::read_to_string(&outside).expect("valid UTF-8"), SECRET);
        fs::rename(&kept, &path).expect("moved");
    }

    // New runs are not written through a link, either.
    fs::create_dir(directory.path().join("other")).expect("made");
    fs::remove_dir_all(directory.path().join("results/append")).expect("removed");
    symlink("../other", directory.path().join("results/append")).expect("a link");
    assert_refused(&directory, RUN, "is a link, a pipe or a device");
    assert_eq!(files(&directory.path().join("other")), []);
}

#[test]
fn links_that_the_user_names_are_followed() {
    let directory = directory();
    assert_eq!(done(directory.path(), RUN).status.code(), Some(0));
    for command in ["replay results/latest", "report results/latest", "check results/latest"] {
        let output = done(directory.path(), command);
        assert_eq!(output.status.code(), Some(0), "{command}: {}", stderr(&output));
    }
    fs::write(directory.path().join("page.html"), "").expect("written");
    symlink("page.html", directory.path().join("link.html")).expect("a link");
    let output = done(directory.path(), "check results/latest --report link.html");
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    assert!(directory.path().join("link.html").is_symlink());
    assert!(fs::read_to_string(directory.path().join("page.html")).expect("a page").contains("</html>"));
}

#[test]
fn links_in_a_directory_of_histories_are_not_followed() {
    let directory = directory();
    fs::create_dir(directory.path().join("histories")).expect("made");
    fs::write(directory.path().join("secret.txt"), SECRET).expect("written");
    symlink("../secret.txt", directory.path().join("histories/history.txt")).expect("a link");
    assert_refused(&directory, "check histories", "no history found in histories");
}

#[test]
fn a_report_survives_a_full_disk() {
    let directory = directory();
    let run = run(&directory);
    let before = files(&run);
    // Larger files cannot be written under this limit, and the signal that would end the process is ignored.
    let limited = ["bash", "-c", r#"trap '' XFSZ; ulimit -f 2; exec "$0" "$@""#];
    let output = wrapped(&limited, &squall(directory.path(), "report run")).output().expect("it runs");
    assert_eq!(output.status.code(), Some(2), "{}", stderr(&output));
    assert!(stderr(&output).contains("cannot write run/report.html"), "{}", stderr(&output));
    assert!(files(&run) == before, "the report is still there, and nothing else is");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_history_is_not_replaced_by_an_output() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    let history = "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t1\n";
    fs::write(at("h.tsv"), history).expect("written");
    fs::hard_link(at("h.tsv"), at("hard.tsv")).expect("a link");
    symlink("h.tsv", at("soft.tsv")).expect("a link");
    for output in ["h.tsv", "./h.tsv", "hard.tsv", "soft.tsv"] {
        for flag in ["--report", "--certificate", "--convert", "--convert jsonl -o"] {
            assert_refused(
                &directory,
                &format!("check h.tsv {flag} {output}"),
                "because the command reads this file",
            );
            assert_eq!(fs::read_to_string(at("h.tsv")).expect("a history"), history);
        }
    }
    let plan = run(&directory).join("plan.json");
    let text = fs::read(&plan).expect("a plan");
    assert_refused(&directory, "report run -o run/plan.json", "is not a report that Squall wrote");
    assert!(fs::read(&plan).expect("a plan") == text);
}

#[test]
fn the_next_command_removes_what_killed_processes_left() {
    let directory = directory();
    assert_eq!(done(directory.path(), RUN).status.code(), Some(0));
    let names = |owner: &str| {
        ["", "append"]
            .map(|parent| directory.path().join("results").join(parent).join(format!(".unfinished-{owner}")))
    };
    for path in names("ended").iter().chain(&names("running")) {
        fs::create_dir(path).expect("made");
        fs::write(path.join("plan.json"), "{")
            .and_then(|()| fs::write(path.join(".squall-temporary"), ""))
            .expect("written");
    }
    let locks = names("running").map(|path| fs::File::open(path).expect("a directory"));
    locks.iter().for_each(|lock| lock.lock().expect("a lock"));
    let output = done(directory.path(), RUN);
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    assert_eq!(names("ended").map(|path| path.exists()), [false; 2]);
    assert_eq!(names("running").map(|path| path.exists()), [true; 2]);
}

/// Kills runs at various times, and checks that only complete results remain after the next run.
#[test]
#[ignore = "slow: .ci/run"]
fn a_killed_run_leaves_nothing_behind() {
    let directory = directory();
    for delay in 0..24 {
        let mut killed =
            squall(directory.path(), RUN).stderr(std::process::Stdio::null()).spawn().expect("it runs");
        std::thread::sleep(std::time::Duration::from_millis(delay * 8));
        killed.kill().and_then(|()| killed.wait()).expect("it ends");
    }
    assert_eq!(done(directory.path(), RUN).status.code(), Some(0));
    let hidden = |(path, _): &(PathBuf, Vec<u8>)| {
        path.strip_prefix(directory.path()).expect("below").to_string_lossy().contains("/.")
            && !path.ends_with("results/.gitignore")
    };
    let left: Vec<_> = files(directory.path()).into_iter().filter(hidden).map(|(path, _)| path).collect();
    assert_eq!(left, Vec::<PathBuf>::new());
}
