//! Recomputes the explanation and the group of each stored failure, and compares them with a snapshot.
//!
//! Each directory here holds the files of one failed run, so `squall explain --verify DIRECTORY` reads it too. No server
//! runs. `recipes.toml` says how each failure was made, and `record.py` makes it again.

mod trials;

use std::fs;
use std::path::{Path, PathBuf};

use squall_engine::trial::{RunResult, RunSpec};
use squall_pipeline::explanation::{CheckedExplanation, TextWidth, explain, name_of_mistake};
use squall_pipeline::replay::{read_files, read_recording};
use squall_soak::soak::Condition;

use crate::common::readable::{assert_readable, flaws};

/// The number of lines that an explanation usually gets on a terminal.
const SHORT_LINES_MAX: usize = 20;
/// The limit on the files of one failure. A recipe with fewer operations makes them smaller.
const BYTES_MAX: u64 = 100_000;
/// Parts of paths that belong to the recording machine. The last is the directory in which `record.py` works.
const MACHINE_PATHS: [&str; 5] =
    ["/home/", "/root/", "/Users/", env!("CARGO_MANIFEST_DIR"), "squall-recording-"];
/// The failures whose explanations fail the check of readability. A sans-IO message is quoted in its `Debug` form.
const KNOWN_FLAWS: [(&str, &str); 1] = [("trial-sans-io-stale-backup", "debug syntax: Append")];

/// A failed run, read from its directory.
pub(crate) struct StoredFailure {
    pub(crate) name: String,
    directory: PathBuf,
    pub(crate) plan: RunSpec,
    pub(crate) result: RunResult,
}

impl StoredFailure {
    fn read(directory: PathBuf) -> Self {
        let name = directory.file_name().expect("a name").to_string_lossy().into_owned();
        let (_, plan, record) = read_files(&directory).unwrap_or_else(|error| panic!("{error}"));
        let recording = read_recording(&directory, &plan, &record.expect("run.json"))
            .unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(recording.lacking, [""; 0], "{name}");
        Self { name, directory, plan, result: recording.result }
    }

    pub(crate) fn explain(&self) -> CheckedExplanation {
        explain(&self.plan.config, &self.result, None)
            .unwrap_or_else(|| panic!("{} has no explanation", self.name))
    }
}

fn collection() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/explanations/stored")
}

/// Returns all stored failures, ordered by name.
pub(crate) fn stored_failures() -> Vec<StoredFailure> {
    let entries = fs::read_dir(collection()).expect("the collection");
    let mut directories: Vec<PathBuf> =
        entries.map(|entry| entry.expect("an entry").path()).filter(|path| path.is_dir()).collect();
    directories.sort();
    directories.into_iter().map(StoredFailure::read).collect()
}

/// Returns everything that a user learns from an explanation, with the short form if that omits something.
fn snapshot_text(explained: &CheckedExplanation) -> String {
    let explanation = &explained.explanation;
    let culprit = Condition::of(explained).map(|culprit| format!(" {culprit}")).unwrap_or_default();
    let mut text = format!(
        "cause: {}\ngroup: {}{culprit}\nparty: {}\n\n{explanation}\n",
        explanation.name,
        name_of_mistake(&explanation.name),
        explanation.party.as_deref().unwrap_or("none"),
    );
    let short = explained.brief(SHORT_LINES_MAX, TextWidth::default());
    if short != explained.brief(100 * SHORT_LINES_MAX, TextWidth::default()) {
        text += &format!("\nshort form:\n{}\n", short.join("\n"));
    }
    text
}

#[test]
fn each_explanation_and_its_group_equal_their_snapshot() {
    for failure in stored_failures() {
        let explained = failure.explain();
        assert_eq!(explained.rejected, [""; 0], "{} has unsupported claims", failure.name);
        let text = explained.explanation.to_string();
        match KNOWN_FLAWS.iter().find(|(name, _)| *name == failure.name) {
            Some((_, flaw)) => assert_eq!(flaws(&text), [*flaw], "{text}"),
            None => assert_readable(&failure.name, &text),
        }
        let settings = {
            let mut settings = insta::Settings::clone_current();
            settings.set_snapshot_path(&failure.directory);
            settings.set_prepend_module_to_snapshot(false);
            settings.set_omit_expression(true);
            settings
        };
        settings.bind(|| insta::assert_snapshot!("explanation", snapshot_text(&explained)));
    }
}

#[test]
fn each_failure_has_a_recipe_is_small_and_names_no_machine() {
    let failures = stored_failures();
    let recipes = fs::read_to_string(collection().join("recipes.toml")).expect("the recipes");
    let mut names: Vec<&str> =
        recipes.lines().filter_map(|line| line.strip_circumfix("[failures.", ']')).collect();
    names.sort_unstable();
    assert_eq!(failures.iter().map(|failure| &failure.name).collect::<Vec<_>>(), names);

    for StoredFailure { name, directory, result, .. } in failures {
        let files = fs::read_dir(&directory).expect("a directory").map(|file| file.expect("a file").path());
        let contents: Vec<Vec<u8>> = files.map(|file| fs::read(file).expect("a file")).collect();
        let bytes: u64 = contents.iter().map(|content| content.len() as u64).sum();
        assert!(bytes <= BYTES_MAX, "{name} has {bytes} bytes");
        let mut text = String::from_utf8_lossy_owned(contents.concat());
        text += &serde_json::to_string(&(&result, &result.trace)).expect("plain data");
        for path in MACHINE_PATHS {
            assert!(!text.contains(path), "{name} contains the path {path}");
        }
    }
}
