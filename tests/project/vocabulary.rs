//! Checks that Squall uses standard terminology, and the same messages and counts in every command and report.

use std::fs;

use crate::common::command::{directory, done, stderr};
use crate::common::page::embedded;
use crate::project::tidy::{complain, root};

/// Nonstandard terms and their standard replacements.
const REPLACEMENTS: [(&str, &str); 9] = [
    ("damaged", "corrupted"),
    ("folder", "directory"),
    ("processor time", "CPU time"),
    ("per processor", "per CPU"),
    (" packed", "compressed"),
    ("under way", "in flight"),
    ("loss of power", "power loss"),
    ("every order of events", "every interleaving"),
    ("not repeat", "not be reproducible"),
];

#[test]
fn the_manual_and_the_help_use_the_words_of_the_field() {
    let files = |directory: &str| {
        fs::read_dir(root().join(directory))
            .expect("a directory")
            .map(|entry| entry.expect("an entry").path())
    };
    let pages = files("docs").filter(|path| path.extension().is_some_and(|extension| extension == "md"));
    let help = files("tests/snapshots").filter(|path| path.to_string_lossy().contains("cli_texts"));
    let guides =
        ["README.md", "examples/README.md", "examples/systems/README.md"].map(|name| root().join(name));
    let mut found = Vec::new();
    for path in pages.chain(help).chain(guides) {
        let text = fs::read_to_string(&path).expect("a text").to_lowercase();
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let used = REPLACEMENTS.iter().filter(|(word, _)| text.contains(word));
        found
            .extend(used.map(|(word, better)| format!("{}: write {better:?}, not {word:?}", path.display())));
    }
    complain("the manual and the help use the words that engineers search for", &found);
}

#[test]
fn run_check_and_the_report_say_and_count_the_same() {
    let directory = directory();
    let printed = |arguments: &str| stderr(&done(directory.path(), arguments));
    let run = printed("run --mode single --bug no-deduplication --nemesis duplicate --duration 300ms");
    let check = printed("check results/latest/shrunk/history.jsonl");
    let page =
        fs::read_to_string(directory.path().join("results/latest/shrunk/report.html")).expect("a page");
    let report = embedded(&page);

    let verdict = "invalid: append is not exactly-once";
    assert!(run.starts_with(verdict), "{run}");
    assert!(report["heading"].as_str().expect("a text").starts_with(verdict), "{}", report["heading"]);
    let sentence = run.lines().nth(1).expect("a story").trim_end_matches('.').replace("client", "process");
    assert!(check.starts_with("invalid: append is not ") && check.contains(&sentence), "{run}\n{check}");

    let counts = report["meta"]["counts"].as_object().expect("counts").values();
    let shrunk: u64 = counts.map(|count| count.as_u64().expect("a number")).sum();
    let original = &report["meta"]["shrunk_from"]["operations"];
    let (before, after) = run.split_once("; shrunk to ").expect("a shrunk run");
    assert!(before.contains(&format!(" {original} operations, ")), "{original}: {run}");
    assert!(after.contains(&format!(" {shrunk} operations (1 planned), ")), "{shrunk}: {run}");
    assert!(check.contains(&format!("({shrunk} operations, ")), "{shrunk}: {check}");
}
