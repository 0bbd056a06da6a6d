//! Checks that every command in the guides under `examples` produces the documented output.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::common::command::stderr;
use crate::common::needs::{can_simulate_servers, has_program};

#[test]
#[ignore = "slow: .ci/long guides"]
fn every_command_of_the_guide_gives_the_verdict_shown() {
    if !can_simulate_servers() {
        return;
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let guide = fs::read_to_string(root.join("examples/README.md")).expect("the guide");
    let results = tempfile::tempdir().expect("a directory");
    let (mut lines, mut executed) = (guide.lines(), 0);
    if !["go", "node", "python3", "ruby"].into_iter().all(has_program) {
        return;
    }
    while let Some(line) = lines.next() {
        if let Some(words) = line.strip_prefix("$ go ") {
            let built =
                Command::new("go").args(words.split(' ')).current_dir(root).output().expect("it runs");
            assert!(built.status.success(), "{line}\n{}", stderr(&built));
        }
        let Some(words) = line.strip_prefix("$ squall ") else { continue };
        let expected = lines.next().expect("a command is followed by its verdict");
        let words: Vec<&str> = words.split(' ').collect();
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        let (subcommand, options) = words.split_first().expect("a subcommand");
        command.current_dir(root).env("SQUALL_RESULTS", results.path()).arg(subcommand);
        // Skip shrinking, which does not change the verdict.
        command.args((*subcommand != "doctor").then_some("--shrink=0s"));
        let output = command.args(options).output();
        let output = output.expect("it runs");
        let shown = String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(&output);
        // Progress lines may precede the verdict.
        assert!(shown.lines().any(|own| own.starts_with(expected)), "{line}\n{shown}");
        executed += 1;
    }
    assert!(executed >= 10, "only {executed} commands");
}

/// The arguments that the Rust guide uses to add its dependencies.
const BY_GIT: &str = r#"--git "$SQUALL""#;
const FEW_FEATURES: &str = "fs,io-util,net,rt";

fn guide_for_rust() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/systems/README.md");
    let guide = fs::read_to_string(path).expect("the guide");
    assert!(guide.contains(BY_GIT) && guide.contains(FEW_FEATURES));
    guide
}

/// Follows the Rust guide as a user with a checkout would, which builds Squall a second time.
#[test]
#[ignore = "slow: .ci/long guides"]
fn the_guide_for_rust_leads_to_a_bug_and_its_fix() {
    let guide = guide_for_rust().replace(BY_GIT, r#"--path "$SQUALL""#);
    follow(&guide, tempfile::tempdir().expect("a directory").path());
}

/// Tests the last commit, ignoring uncommitted changes.
#[test]
#[ignore = "slow: .ci/long packages"]
fn the_guide_for_rust_works_with_a_git_dependency_and_all_of_tokio() {
    let guide = guide_for_rust().replace(BY_GIT, r#"--git "file://$SQUALL""#).replace(FEW_FEATURES, "full");
    follow(&guide, tempfile::tempdir().expect("a directory").path());
}

#[test]
#[ignore = "slow: .ci/long packages"]
fn the_guide_for_rust_works_with_the_packaged_crates_in_a_workspace() {
    let (home, crates) =
        (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    in_shell(crates.path(), r#"for archive in "$SQUALL_ARCHIVES"/*.crate; do tar -xf "$archive"; done"#);
    // The crates are not published, so patch in their local paths.
    let mut manifest = String::from("[workspace]\nresolver = '3'\n[patch.crates-io]\n");
    let version = concat!("-", env!("CARGO_PKG_VERSION"));
    for entry in fs::read_dir(crates.path()).expect("a directory").flatten() {
        let name = entry.file_name().to_string_lossy().replace(version, "");
        manifest += &format!("{name}.path = '{}'\n", entry.path().display());
    }
    fs::write(home.path().join("Cargo.toml"), manifest).expect("a file");
    let guide =
        guide_for_rust().replace(BY_GIT, &format!("--path {}/squall{version}", crates.path().display()));
    // The compiler names files from the root of the workspace.
    let guide = guide.replace("in src/simulation.rs", "in lists/src/simulation.rs");
    // Skip the guide's last step. It builds the binaries, which the `packages` step has already built from these
    // archives.
    follow(guide.split_once("## 7.").expect("a seventh step").0, home.path());
}

/// Follows the Rust guide in an empty directory. Each documented output line must match a whole line of actual output,
/// in which `…` stands for any text.
fn follow(guide: &str, home: &Path) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (mut directory, mut output, mut missing) = (home.to_owned(), String::new(), Vec::new());
    for pair in guide.split("```").collect::<Vec<_>>().as_chunks::<2>().0 {
        let (language, block) = pair[1].split_once('\n').expect("a block has lines");
        // The last code span before a block is its file name.
        let file = directory.join(pair[0].rsplit('`').nth(1).unwrap_or_default());
        let old = fs::read_to_string(&file).unwrap_or_default();
        let side = |other| {
            block
                .lines()
                .filter(|line| !line.starts_with(other))
                .map(|line| format!("{}\n", &line[1..]))
                .collect::<String>()
        };
        match language {
            "rust" => fs::write(file, block).expect("a file"),
            "diff" => {
                assert_eq!(old.matches(&side('+')).count(), 1, "{block}");
                fs::write(file, old.replace(&side('+'), &side('-'))).expect("a file");
            }
            "toml" => {
                fs::write(file, old + block).expect("a file");
                assert!(in_shell(&directory, "cargo tree --depth 0").contains("lists v"));
            }
            _ => {
                for line in block.lines() {
                    if let Some(name) = line.strip_prefix("$ cd ") {
                        directory.push(name);
                        // A new release of a library must not change the result.
                        for project in [home, &directory] {
                            fs::copy(root.join("examples/systems/Cargo.lock"), project.join("Cargo.lock"))
                                .expect("a file");
                        }
                    } else if let Some(command) = line.strip_prefix("$ ") {
                        output = in_shell(&directory, command);
                        println!("{line}\n{output}");
                    } else if !output.lines().any(|shown| matches_line(line, shown)) {
                        missing.push(line);
                    }
                }
            }
        }
    }
    assert!(missing.is_empty(), "the output lacks {missing:#?}");
    let untracked = in_shell(&directory, "git status --porcelain");
    assert!(!untracked.contains("results"), "{untracked}");
}

/// Runs a command from the guide and returns all of its output.
fn in_shell(directory: &Path, command: &str) -> String {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", command])
        .current_dir(directory)
        .env("SQUALL", env!("CARGO_MANIFEST_DIR"))
        .env_remove("SQUALL_RESULTS");
    shell.env("CARGO_TARGET_DIR", Path::new(env!("CARGO_TARGET_TMPDIR")).join("guide"));
    let command = Path::new(env!("CARGO_BIN_EXE_squall")).parent().expect("a directory");
    shell.env("PATH", format!("{}:{}", command.display(), std::env::var("PATH").expect("a path")));
    let output = shell.output().expect("it runs");
    String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(&output)
}

fn matches_line(pattern: &str, line: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else { return pattern == line };
    line.strip_prefix(start).is_some_and(|line| {
        (0..=line.len()).any(|at| line.get(at..).is_some_and(|end| matches_line(rest, end)))
    })
}
