//! Documents, comments and messages use the field's terms, and all commands and reports use the same wording.

use std::fs;
use std::path::Path;

use super::tidy::{complain, files, root};
use crate::common::command::{directory, done, stderr};
use crate::common::page::embedded;

/// The extensions of the files that contain prose.
const EXTENSIONS: [&str; 11] = ["rs", "md", "txt", "html", "js", "py", "go", "sh", "toml", "yaml", "plan"];

/// Files that may use retired terms, because they contain released names and stored keys, or test this rule.
const EXCEPTIONS: [&str; 4] =
    ["store/host_file.rs", "/compat/", "tests/released/", "tests/project/vocabulary.rs"];

/// The retired terms, each with its replacement.
const RETIRED: &[(&str, &str)] = &[
    ("story", "explanation"),
    ("stories", "explanation"),
    ("conductor", "tracer"),
    ("driven node", "sans-IO node"),
    ("remark", "note"),
    ("sealed machine", "sandbox"),
    ("kind of seed", "the ingredients of a seed"),
    ("kinds of seeds", "the ingredients of a seed"),
    ("lean seed", "the ingredients of a seed"),
    ("heavy seed", "the ingredients of a seed"),
    ("relay seed", "the ingredients of a seed"),
    ("rare call", "crash point"),
    ("rare work", "crash point"),
    ("aimed fault", "targeted fault"),
    ("aimed crash", "targeted fault"),
    ("aimed crashes", "targeted fault"),
    ("undoing", "counterfactual run"),
    ("proof of a cause", "counterfactual run"),
    ("plausible reading", "interpretation"),
    ("doubt", "ambiguity"),
    ("disturbance", "fault"),
    ("blow", "fault"),
    ("cue", "trigger"),
    ("a happening", "event kind"),
    ("happenings", "event kind"),
    ("sights", "coverage features"),
    ("the shelf", "snapshot cache"),
    ("tape", "replay log, diverged"),
    ("derailed", "replay log, diverged"),
    ("card", "network interface"),
    ("equipment", "machine configuration, placement"),
    ("seat", "machine configuration, placement"),
    ("errand", "helper command"),
    ("nap", "short sleep"),
    ("last words", "last log lines"),
    ("texts", "strings"),
    ("folder", "directory"),
    ("processor", "CPU"),
    ("damaged", "corrupt"),
    ("packed", "compressed"),
    ("under way", "in flight"),
    ("loss of power", "power loss"),
    ("error of the disk", "disk error"),
    ("errors of the disk", "disk error"),
    ("error of its disk", "disk error"),
    ("every order of events", "every interleaving"),
    ("not repeat", "not be reproducible"),
];

/// Returns the comments and messages in Rust code. A string without a space is a name, such as a JSON key.
fn comments_and_messages(code: &str) -> String {
    let code = code.replace("\\\\", " ").replace("\\\"", "`").replace("'\"'", "").replace("\\n", " ");
    let mut prose = String::new();
    let mut rest = code.as_str();
    while let Some(start) = rest.find(['"', '/']) {
        let (before, token) = rest.split_at(start);
        rest = &token[1..];
        let terminator = match token.as_bytes() {
            [b'/', b'/', ..] => "\n",
            [b'"', ..] if before.ends_with('#') => "\"#",
            [b'"', ..] => "\"",
            _ => continue,
        };
        let (text, after) = rest.split_once(terminator).unwrap_or((rest, ""));
        if text.contains(' ') {
            prose += text.trim_start_matches(['/', '!']);
            prose += "\n";
        }
        rest = after;
    }
    // Examples in doc comments are code.
    prose.split("```").step_by(2).collect()
}

/// Returns the retired terms in a file. A word that is quoted or part of a longer name does not count.
fn find_retired(name: &str, text: &str) -> Vec<String> {
    let prose = match Path::new(name).extension().and_then(|extension| extension.to_str()) {
        Some("rs") => comments_and_messages(text),
        Some("html") => text.replace(['<', '>'], " "),
        _ => text.replace("](", " "),
    };
    let words: Vec<&str> = prose
        .split_whitespace()
        .map(|word| word.trim_matches(|character| "()[]*,.:;!?\\".contains(character)))
        .map(|word| word.trim_end_matches("'s"))
        .filter(|word| !word.is_empty())
        .collect();
    let words = format!(" {} ", words.join(" ").to_lowercase());
    RETIRED
        .iter()
        .filter(|(term, _)| words.contains(&format!(" {term} ")) || words.contains(&format!(" {term}s ")))
        .map(|(term, replacement)| format!("{name}: write {replacement:?}, not {term:?}"))
        .collect()
}

#[test]
fn documents_comments_and_messages_use_no_retired_term() {
    let exempt = fs::read_to_string(root().join(".ci/exempt")).expect("the list of exempt files");
    let mut found = Vec::new();
    for (name, text) in files(&EXTENSIONS) {
        if !EXCEPTIONS.iter().any(|part| name.contains(part)) && !exempt.lines().any(|line| line == name) {
            found.extend(find_retired(&name, &text));
        }
    }
    complain("use the field's terms", &found);
}

#[test]
fn retired_terms_are_found_in_prose_but_not_in_released_names() {
    for (name, text, expected) in [
        ("a.md", "Read the [Story](b.md), and the conductor's log.", 2),
        ("a.md", "The history is in the field `story`.", 0),
        ("a.rs", "/// Starts two sealed\n/// machines.", 1),
        ("a.rs", r#"let quote = '"'; bail!("\"{path}\" is no folder")"#, 1),
        ("a.rs", r#"let story = json["story"]; format!("in {folder}")"#, 0),
        ("a.html", r#"<h2 id="story">Remarks</h2>"#, 1),
    ] {
        assert_eq!(find_retired(name, text).len(), expected, "{text}");
    }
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
    assert!(report["heading"].as_str().expect("a string").starts_with(verdict), "{}", report["heading"]);
    let sentence =
        run.lines().nth(1).expect("an explanation").trim_end_matches('.').replace("client", "process");
    assert!(check.starts_with("invalid: append is not ") && check.contains(&sentence), "{run}\n{check}");

    let counts = report["meta"]["counts"].as_object().expect("counts").values();
    let shrunk: u64 = counts.map(|count| count.as_u64().expect("a number")).sum();
    let original = &report["meta"]["shrunk_from"]["operations"];
    let (before, after) = run.split_once("; shrunk to ").expect("a shrunk run");
    assert!(before.contains(&format!(" {original} operations, ")), "{original}: {run}");
    assert!(after.contains(&format!(" {shrunk} operations (1 planned), ")), "{shrunk}: {run}");
    assert!(check.contains(&format!("({shrunk} operations, ")), "{shrunk}: {check}");
}
