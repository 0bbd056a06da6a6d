//! The CLI's help, flags and lists. `project::reference` compares each visible command's `--help` with the manual.

use std::process::Command;

use crate::common::command::{directory, done, stderr};
use crate::common::needs::can_simulate_programs;

pub(crate) fn text(arguments: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    let output =
        command.env("COLUMNS", "100").env("NO_COLOR", "1").args(arguments).output().expect("it runs");
    assert_eq!(output.status.code(), Some(0), "{arguments:?}");
    assert!(output.stderr.is_empty(), "{arguments:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Returns the names of the commands that `squall -h` lists.
pub(crate) fn commands() -> Vec<String> {
    let help = text(&["-h"]);
    let (_, rest) = help.split_once("Commands:\n").expect("a list of commands");
    let groups = rest.lines().map_while(|line| line.rsplit_once("  "));
    let names: Vec<String> = groups.flat_map(|(_, names)| names.split(", ")).map(str::to_owned).collect();
    assert!(names.len() > 20, "{help}");
    names
}

#[test]
fn short_help_fits_on_one_screen() {
    let mut pages = vec![text(&["-h"])];
    pages.extend(commands().iter().map(|name| text(&[name, "-h"])));
    pages.retain(|page| page.lines().count() > 24);
    assert!(pages.is_empty(), "{}", pages.join("\n"));
}

#[test]
fn short_help_has_the_flags_of_the_readme() {
    let readme = include_str!("../../README.md");
    let command = readme.lines().find(|line| line.starts_with("squall run ")).expect("a first run");
    let help = text(&["run", "-h"]);
    for flag in command.split(' ').filter(|word| word.starts_with("--")) {
        assert!(help.contains(flag), "{flag}: {help}");
    }
}

#[test]
fn help_names_no_file_of_the_checkout() {
    for name in commands() {
        let help = text(&[&name, "--help"]);
        assert!(!["docs/", "examples/", ".md"].iter().any(|path| help.contains(path)), "{help}");
    }
}

#[test]
fn help_of_hidden_commands() {
    assert!(!text(&["--help"]).contains("bench"), "measuring Squall is no job of its users");
    insta::assert_snapshot!("help_bench", text(&["bench", "--help"]));
}

#[test]
fn a_flag_accepts_the_spelling_of_other_commands() {
    for (command, spellings) in [
        ("check", ["--output", "--output-file"]),
        ("export", ["--output", "--output-file"]),
        ("report", ["--output", "--output-file"]),
        ("merge", ["--output", "--into"]),
        ("shrink", ["--shrink", "--budget"]),
        ("explore", ["--timeout", "--budget"]),
        ("bench", ["--programs", "--servers"]),
        ("soak", ["-w", "--workload"]),
    ] {
        let [first, second] =
            spellings.map(|flag| stderr(&done(directory().path(), &format!("{command} {flag}"))));
        assert!(first.contains("a value is required"), "{first}");
        assert_eq!(first, second);
    }
}

#[test]
fn errors_name_flags_as_they_were_typed() {
    let mut cases = vec![
        ("run --recovery 601s", "--recovery is 601s; it must be between 1ms and 10m"),
        ("soak --duration=1h", "--duration is 1h; it must be between 1ms and 10m"),
        ("run --keys 0", "--keys is 0;"),
        ("mutants --clients 1", "--clients is 1;"),
        ("job slurm -- --nodes 17", "--nodes is 17;"),
        ("explore --compaction 0", "--compaction is 0;"),
    ];
    if can_simulate_programs() {
        cases.extend([
            ("maelstrom test --bin cat --node-count 999", "--node-count is 999;"),
            ("maelstrom test --bin cat --concurrency 999n", "--concurrency is 999n;"),
            (
                "maelstrom test --bin cat --time-limit 601",
                "--time-limit is 601; it must be between 1 and 600\n",
            ),
        ]);
    }
    for (arguments, expected) in cases {
        let output = done(directory().path(), arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments}");
        assert!(stderr(&output).contains(expected), "{arguments}: {}", stderr(&output));
    }
}

#[test]
fn list_prints_every_topic() {
    for kind in ["modes", "workloads", "faults", "models", "formats", "levels", "scenarios"] {
        insta::assert_snapshot!(format!("list_{kind}"), text(&["list", kind]));
    }
    let bugs = text(&["list", "bugs"]);
    assert!(bugs.lines().all(|line| line.split("  ").filter(|part| !part.is_empty()).count() == 4), "{bugs}");
    let all = text(&["list"]);
    for heading in ["modes", "workloads", "faults", "bugs", "models", "formats", "levels", "scenarios"] {
        assert!(all.lines().any(|line| line == heading), "{heading}");
    }
}

#[test]
fn bugs_as_json_keep_their_keys() {
    let json = text(&["list", "bugs", "--json"]);
    assert!(
        json.starts_with(
            r#"{"schema":1,"bugs":[{"name":"no-deduplication","id":"B01","modes":["single","paxos","primary-backup"],"layer":"rpc","summary":""#
        ),
        "{json}"
    );
    assert_eq!(json.lines().count(), 1);
}

#[test]
fn completions_exist_for_common_shells() {
    for shell in ["bash", "zsh", "fish", "powershell", "elvish"] {
        assert!(text(&["completions", shell]).contains("squall"), "{shell}");
    }
}

#[test]
fn the_man_page_describes_the_subcommands() {
    let page = text(&["manual"]);
    assert_eq!(page.matches(".TH ").count(), 1);
    assert!(page.contains(".SH \"SQUALL SOAK\"") && page.contains("known"), "{page}");
}
