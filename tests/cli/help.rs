//! Snapshot tests for the CLI's help and list output.

use std::process::Command;

fn text(arguments: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    let output =
        command.env("COLUMNS", "100").env("NO_COLOR", "1").args(arguments).output().expect("it runs");
    assert_eq!(output.status.code(), Some(0), "{arguments:?}");
    assert!(output.stderr.is_empty(), "{arguments:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn help_of_every_subcommand() {
    insta::assert_snapshot!("help", text(&["--help"]));
    let help = text(&["--help"]);
    let commands = help.split("Commands:\n").nth(1).expect("a list of commands").split("\n\n").next();
    let names = commands.into_iter().flat_map(str::lines).filter_map(|line| line.split_whitespace().next());
    assert!(!help.contains("bench"), "measuring Squall is no job of its users");
    for name in names.filter(|name| *name != "help").chain(["bench", "bench-check"]) {
        insta::assert_snapshot!(format!("help_{name}"), text(&[name, "--help"]));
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
