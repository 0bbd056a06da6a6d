//! Tests that only Squall's own files are replaced or removed.

use std::fs;

use super::*;

#[test]
fn a_history_is_replaced_only_while_it_is_as_squall_wrote_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("history.jsonl");
    let save = |text: &str| write(&path, FileKind::History, text.as_bytes());
    save("one").and_then(|()| save("two")).unwrap();
    fs::write(&path, "edited").unwrap();
    assert!(save("edited").is_ok(), "the same contents lose nothing");
    assert!(save("three").is_err());
    assert_eq!(fs::read_to_string(&path).unwrap(), "edited");
}

#[test]
fn a_file_replaces_only_its_own_kind() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("out");
    fs::write(&path, "").unwrap();
    write(&path, FileKind::Coverage, b"TN:squall\n1").unwrap();
    write(&path, FileKind::Coverage, b"TN:squall\n2").unwrap();
    assert!(write(&path, FileKind::Graph, b"digraph").is_err());
    assert!(create(&path, b"new").is_err());
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1, "nothing staged is left");
}

#[cfg(unix)]
#[test]
fn only_marked_directories_without_an_owner_are_abandoned() {
    let parent = tempfile::tempdir().unwrap();
    let owned = TemporaryDirectory::hidden_in(parent.path()).unwrap();
    let [left, foreign] = [".unfinished-left", ".unfinished-thesis-2"].map(|name| parent.path().join(name));
    for file in [left.join(".squall-temporary"), foreign.join("chapter")] {
        fs::create_dir(file.parent().unwrap()).and_then(|()| fs::write(file, "")).unwrap();
    }
    remove_abandoned(parent.path());
    assert_eq!([owned.path(), &left, &foreign].map(Path::exists), [true, false, true]);
}

/// A process may be killed after it has published a result, so that the next one has nothing to write.
#[cfg(unix)]
#[test]
fn abandoned_directories_are_removed_even_if_the_result_exists() {
    let steps: [fn(&Path); 2] = [
        |parent| create_ignored_directory(&parent.join("results")).unwrap(),
        |parent| drop(results::Store::save_plan(parent, "plan", "{}").unwrap()),
    ];
    for (number, step) in steps.into_iter().enumerate() {
        let parent = tempfile::tempdir().unwrap();
        let left = parent.path().join(".unfinished-left");
        step(parent.path());
        fs::create_dir(&left).and_then(|()| fs::write(left.join(".squall-temporary"), "")).unwrap();
        step(parent.path());
        assert!(!left.exists(), "step {number}");
    }
}
