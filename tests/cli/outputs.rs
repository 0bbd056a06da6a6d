//! No command destroys a file that Squall did not write, whichever of its paths leads there.

use std::any::TypeId;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use crate::common::command::{directory, done, stderr};

const SMALL: &str = "--mode single --clients 2 --duration 300ms";
const MUTANTS: &str = "mutants --bug no-deduplication --mode single --finds 1 --seeds 0..2";

/// The arguments through which no command writes.
const INPUTS: [&str; 14] = [
    "assume_synced",
    "baseline",
    "cluster",
    "directories",
    "files",
    "first",
    "from",
    "histories",
    "include",
    "known",
    "path",
    "paths",
    "plan",
    "programs",
];
const OTHER_INPUTS: [&str; 4] = ["bench servers", "diff second", "verify history", "verify certificate"];

/// Returns the command line in which the flag `id` of `command` comes last.
fn command_line(command: &str, id: &str) -> String {
    let start = match (command, id) {
        ("check", "convert") => return "check h.tsv --convert".into(),
        ("check", "output_file") => return "check h.tsv --convert jsonl -o".into(),
        (_, "output_file") if command == "export" => return "export run --to jsonl -o".into(),
        (_, "output_file") => return format!("{command} run -o"),
        ("check", _) => "check h.tsv".into(),
        ("run", _) => format!("run {SMALL}"),
        ("soak", _) => format!("soak {SMALL} --seeds 0..1"),
        ("maelstrom", _) => "maelstrom --workload echo --bin absent".into(),
        ("explore", _) => "explore --mode single --bug no-deduplication --ops append;read --faults 1".into(),
        ("merge", _) => "merge soak".into(),
        ("replay" | "shrink", _) => format!("{command} run"),
        ("mutants", _) => MUTANTS.into(),
        ("list", _) => "list bugs no-deduplication".into(),
        ("binding", _) => "binding".into(),
        _ => panic!("add `squall {command}` to this test, or {id} to its inputs"),
    };
    format!("{start} --{}", id.replace('_', "-"))
}

/// Returns a command line for every path in the definition of the command line, except the known inputs.
fn command_lines() -> Vec<String> {
    let mut lines = Vec::new();
    for command in squall_cli::definition().get_subcommands() {
        for argument in command.get_arguments() {
            let (name, id) = (command.get_name(), argument.get_id().as_str());
            let is_path = argument.get_value_parser().type_id() == TypeId::of::<PathBuf>()
                || argument
                    .get_value_names()
                    .is_some_and(|names| ["FILE", "DIR", "PATH"].contains(&names[0].as_str()));
            let is_input = INPUTS.contains(&id) || OTHER_INPUTS.contains(&&*format!("{name} {id}"));
            if is_path && !is_input {
                lines.push(command_line(name, id));
            }
        }
    }
    assert!(lines.len() > 20, "{lines:?}");
    lines
}

/// Creates the inputs of all command lines.
fn prepare(directory: &Path) {
    fs::write(directory.join("h.tsv"), "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t1\n").unwrap();
    let failing =
        "run --mode single --clients 3 --duration 1s --bug no-deduplication --nemesis duplicate --shrink 0s";
    for (name, command) in [("run", failing.into()), ("soak", format!("soak {SMALL} --seeds 0..1"))] {
        done(directory, &format!("{command} --results first"));
        symlink(fs::canonicalize(directory.join("first/latest")).unwrap(), directory.join(name)).unwrap();
    }
}

/// Returns the contents of every file and the target of every link below a directory.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        match fs::read_link(&path) {
            Ok(target) => drop(found.insert(path, target.into_os_string().into_encoded_bytes())),
            Err(_) if path.is_dir() => found.extend(contents(&path)),
            Err(_) => drop(found.insert(path.clone(), fs::read(path).unwrap())),
        }
    }
    found
}

#[test]
fn every_output_path_leaves_foreign_data_unchanged() {
    let directory = directory();
    let own = directory.path().join("own");
    prepare(directory.path());
    // The names are those that Squall gives to its own files.
    let in_project = [
        "src/main.rs",
        ".git/HEAD",
        "soak.json",
        "seeds.jsonl",
        "run.json",
        "index.html",
        ".gitignore",
        ".unfinished-a-7/x",
    ];
    for name in ["file.jsonl", "taken.jsonl/latest"]
        .map(String::from)
        .into_iter()
        .chain(in_project.map(|name| format!("project.jsonl/{name}")))
    {
        fs::create_dir_all(own.join(&name).parent().unwrap()).unwrap();
        fs::write(own.join(&name), format!("{{\"mine\":\"{name}\"}}\n")).unwrap();
    }
    fs::create_dir(own.join("linked.jsonl")).unwrap();
    for (link, target) in [
        ("link.jsonl", "file.jsonl"),
        ("to-project.jsonl", "project.jsonl"),
        ("linked.jsonl/latest", "../project.jsonl"),
    ] {
        symlink(target, own.join(link)).unwrap();
    }
    let before = contents(&own);
    for line in command_lines() {
        for name in ["file", "link", "project", "to-project", "taken", "linked"] {
            let output = done(directory.path(), &format!("{line} own/{name}.jsonl"));
            let after = contents(&own);
            let lost: Vec<_> = before
                .iter()
                .filter(|(path, bytes)| after.get(*path) != Some(bytes))
                .map(|(path, _)| path)
                .collect();
            assert!(lost.is_empty(), "{line} own/{name}.jsonl has changed {lost:?}");
            // These add to a directory. `merge` and `replay` need no results directory here.
            let may_add = line.ends_with("--results") || line.ends_with("--save");
            assert!(
                may_add || output.status.code() == Some(2),
                "{line} own/{name}.jsonl: {}",
                stderr(&output)
            );
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_output_replaces_its_earlier_version() {
    let directory = directory();
    prepare(directory.path());
    let needs_servers =
        |line: &String| ["maelstrom", "binding", "--coverage"].iter().any(|word| line.contains(word));
    let lines = command_lines()
        .into_iter()
        .filter(|line| !needs_servers(line))
        .chain(["export run --to perfetto -o".into()]);
    for (number, line) in lines.enumerate() {
        let codes = [(); 2].map(|()| {
            let output = done(directory.path(), &format!("{line} {number}.jsonl"));
            assert!(matches!(output.status.code(), Some(0 | 1)), "{line}: {}", stderr(&output));
            output.status.code()
        });
        assert_eq!(codes[0], codes[1], "{line}");
    }
}

#[test]
fn a_merge_replaces_only_an_unchanged_merge() {
    let directory = directory();
    let merge = |arguments: &str| done(directory.path(), &format!("merge {arguments}"));
    prepare(directory.path());
    assert!(merge("soak --into merged").status.success() && merge("soak --into merged").status.success());
    assert!(stderr(&merge("merged soak --into merged")).contains("the command reads this file"));
    assert!(stderr(&merge("merged --into first/latest/")).contains("is not the result of an earlier merge"));
    fs::write(directory.path().join("merged/notes.txt"), "mine").unwrap();
    assert!(stderr(&merge("soak --into merged")).contains("merged/notes.txt was added or changed"));
    assert!(directory.path().join("merged/notes.txt").exists());
    let ignored: BTreeSet<_> = ["first", "merged"]
        .map(|name| fs::read(directory.path().join(name).join(".gitignore")).unwrap())
        .into();
    assert_eq!(ignored, [b"*\n".to_vec()].into());
}
