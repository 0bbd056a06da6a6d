//! Tests the recorder's counters, sets, queues, transactions, values, names and times.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use squall::Recorder;
use squall::checker::{Spec, Verdict};
use squall::recorder::IsolationLevel;

use crate::common::command::{directory, done, stderr};

/// Asserts the verdict of a history, and that `squall check` gives the saved file the same one. Returns the panic.
#[track_caller]
fn assert_verdict<S: Spec + 'static>(history: Recorder<S>, flags: &str, verdict: Verdict) -> String {
    let (directory, now) = (directory(), AtomicU64::new(0));
    let history =
        history.results(directory.path()).clock(move || Duration::from_millis(now.fetch_add(1, Relaxed)));
    assert_eq!(history.judge().verdict, verdict, "{}", history.history_outline());
    history.save(directory.path().join("h.jsonl"));
    let text = stderr(&done(directory.path(), &format!("check h.jsonl {flags}")));
    assert!(
        verdict == Verdict::Vacuous
            || text.contains(&format!("{verdict}: "))
                && text.contains("invalid") == (verdict == Verdict::Invalid),
        "{text}"
    );
    let panic = catch_unwind(AssertUnwindSafe(|| history.assert_valid())).err();
    assert_eq!(panic.is_some(), verdict != Verdict::Valid);
    panic.map(|panic| *panic.downcast::<String>().unwrap()).unwrap_or_default()
}

#[test]
fn a_counter_must_show_its_additions() {
    for (sum, verdict) in [
        (Some(3), Verdict::Valid),
        (Some(10), Verdict::Valid),
        (Some(5), Verdict::Invalid),
        (None, Verdict::Vacuous),
    ] {
        let history = Recorder::counters();
        history.add("hits", 5).complete(());
        history.client("alice").add("hits", -2).complete(());
        drop(history.add("hits", 7));
        sum.into_iter().for_each(|sum| history.read("hits").complete(sum));
        assert_verdict(history, "", verdict);
    }
}

#[test]
fn a_set_must_show_its_elements_in_any_order() {
    for (read, verdict) in
        [(&["b", "a"][..], Verdict::Valid), (&["b"], Verdict::Invalid), (&["a", "b", "c"], Verdict::Invalid)]
    {
        let history = Recorder::sets();
        history.read("tags").complete(());
        history.add("tags", "a").complete(());
        history.add("tags", "b").complete(());
        history.read("tags").complete(read);
        assert_verdict(history, "", verdict);
    }
}

#[test]
fn a_queue_must_keep_its_order() {
    for (taken, verdict) in [
        ([Some(1), Some(2), None], Verdict::Valid),
        ([Some(2), Some(1), None], Verdict::Invalid),
        ([Some(1), None, None], Verdict::Invalid),
    ] {
        let history = Recorder::queues();
        (1..=2).for_each(|job| history.enqueue("jobs", job).complete(()));
        taken.into_iter().for_each(|job| history.dequeue("jobs").complete(job));
        assert_verdict(history, "", verdict);
    }
}

#[test]
fn a_write_skew_breaks_only_the_levels_that_forbid_it() {
    for (level, verdict) in [
        (IsolationLevel::SnapshotIsolation, Verdict::Valid),
        (IsolationLevel::Serializable, Verdict::Invalid),
    ] {
        for has_lists in [false, true] {
            let history = Recorder::transactions(level);
            for (transaction, read, written) in [(history.begin(), "x", "y"), (history.begin(), "y", "x")] {
                transaction.read(read, ());
                if has_lists {
                    transaction.append(written, 1)
                } else {
                    transaction.write(written, 1)
                }
                transaction.commit();
            }
            let last = history.begin();
            ["x", "y"]
                .into_iter()
                .for_each(|key| if has_lists { last.read(key, [1]) } else { last.read(key, 1) });
            last.commit();
            let text = assert_verdict(history, &format!("--level {level}"), verdict);
            assert!(
                verdict == Verdict::Valid || text.contains("has transactions that are not isolated"),
                "{text}"
            );
        }
    }
}

#[test]
fn only_an_aborted_transaction_must_stay_unseen() {
    for (is_aborted, verdict) in [(true, Verdict::Invalid), (false, Verdict::Valid)] {
        let history = Recorder::transactions(IsolationLevel::StrictSerializable);
        let writer = history.begin();
        writer.read("y", 99);
        writer.write("x", 1);
        if is_aborted {
            writer.abort("conflict")
        } else {
            drop(writer)
        }
        let reader = history.begin();
        reader.read("x", 1);
        reader.commit();
        assert_verdict(history, "", verdict);
    }
}

#[test]
fn transactions_need_a_committed_read_and_an_empty_list_is_an_absent_key() {
    let history = Recorder::transactions(IsolationLevel::Serializable);
    history.begin().commit();
    assert_eq!(history.judge().verdict, Verdict::Vacuous);
    let reader = history.begin();
    reader.read("x", Vec::<u8>::new());
    reader.commit();
    assert_eq!(history.judge().verdict, Verdict::Valid);
}

#[test]
#[should_panic = "causal has rules for sessions; name each one"]
fn sessions_are_never_guessed() {
    let history = Recorder::transactions(IsolationLevel::Causal);
    history.client("alice").begin().commit();
    history.begin().commit();
}

#[test]
fn a_write_that_nothing_reads_back_is_vacuous() {
    let history = Recorder::new();
    history.read("x").complete(());
    history.write("x", 1).complete(());
    assert_eq!(history.judge().verdict, Verdict::Vacuous);
}

#[test]
#[should_panic = "it is a Result"]
fn a_result_must_be_unwrapped() {
    Recorder::new().read("x").complete(Ok::<_, String>(1));
}

#[test]
#[expect(clippy::disallowed_types, reason = "users record them")]
fn equal_hash_sets_are_equal_at_any_depth_and_lists_keep_their_order() {
    use std::collections::{HashMap, HashSet};

    #[derive(serde::Serialize)]
    enum Nested {
        Fields { sets: HashMap<u8, Option<(HashSet<u32>,)>> },
    }
    let set = || (0..100).collect::<HashSet<u32>>();
    let nested = || vec![Nested::Fields { sets: [(1, Some((set(),)))].into() }];
    let history = Recorder::new();
    history.write("set", set()).complete(());
    history.read("set").complete(set());
    history.read("set").complete((0..100).collect::<BTreeSet<u32>>());
    history.write("nested", nested()).complete(());
    history.read("nested").complete(nested());
    assert_eq!(history.judge().verdict, Verdict::Valid);
    history.write("list", [1, 2]).complete(());
    history.read("list").complete(vec![2, 1]);
    assert_eq!(history.judge().verdict, Verdict::Invalid);
}

#[test]
fn a_clock_that_stands_still_or_runs_backwards_hides_no_stale_read() {
    for step in [0, 1] {
        let now = AtomicU64::new(100);
        let history = Recorder::new().clock(move || Duration::from_millis(now.fetch_sub(step, Relaxed)));
        history.client("alice").write("x", 1).complete(());
        history.client("bob\n").read("x").complete(());
        assert_eq!(history.history_outline(), "alice: write x 1 -> ok\nbob\\n: read x -> nil\n");
        let text = assert_verdict(history, "", Verdict::Invalid);
        assert!(text.contains("clients:   process 0 is alice, process 1 is bob\\n"), "{text}");
    }
}

#[test]
fn the_first_read_of_an_unwritten_value_names_the_remedy() {
    let results = directory();
    let history = Recorder::new().results(results.path());
    history.read("x").complete(0);
    let panic = catch_unwind(AssertUnwindSafe(|| history.assert_valid())).unwrap_err();
    assert!(panic.downcast_ref::<String>().unwrap().contains("If keys have a value at first"));
}

#[test]
fn the_recorder_needs_no_simulator() {
    let mut command = std::process::Command::new(env!("CARGO"));
    command.args([
        "tree",
        "--offline",
        "--package",
        "squall-recorder",
        "--edges",
        "normal",
        "--prefix",
        "none",
        "--format",
        "{p}",
    ]);
    let output = command.current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let names = text.lines().filter_map(|line| line.split(' ').next());
    let own: BTreeSet<_> = names.filter(|name| name.starts_with("squall") || *name == "turmoil").collect();
    assert_eq!(Vec::from_iter(own), ["squall-checker", "squall-files", "squall-recorder", "squall-report"]);
}
