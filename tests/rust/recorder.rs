//! Tests the recorder in threaded, tokio and turmoil tests. `examples/turmoil` tests it with a whole store.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall::Recorder;
use squall::checker::{KvSpec, Spec, Verdict};

use crate::common::command::{directory, done, stderr};
use crate::common::page::embedded;

/// Returns the verdict, after asserting that `squall check` gives the same one for the saved history.
#[track_caller]
fn verdict<S: Spec + 'static>(history: &Recorder<S>) -> Verdict {
    let (verdict, directory) = (history.judge().verdict, directory());
    history.save(directory.path().join("history.jsonl"));
    let text = stderr(&done(directory.path(), "check history.jsonl"));
    assert!(text.starts_with(&format!("{verdict}:")), "{verdict}: {text}\n{}", history.history_outline());
    verdict
}

fn failure<S: Spec + 'static>(history: &Recorder<S>, results: &Path) -> String {
    let history = history.clone().results(results);
    *catch_unwind(AssertUnwindSafe(|| history.assert_valid()))
        .expect_err("it fails")
        .downcast()
        .expect("a message")
}

#[test]
fn only_a_dropped_write_may_or_may_not_take_effect() {
    let seen_after = |end: fn(squall_recorder::PendingOperation<()>)| {
        [1, 2].map(|seen| {
            let history = Recorder::new();
            history.write("x", 1).complete(());
            end(history.write("x", 2));
            history.read("x").complete(seen);
            verdict(&history)
        })
    };
    assert_eq!(seen_after(|write| write.complete(())), [Verdict::Invalid, Verdict::Valid]);
    assert_eq!(
        seen_after(|write| write.fail("timeout while connecting")),
        [Verdict::Valid, Verdict::Invalid]
    );
    assert_eq!(seen_after(drop), [Verdict::Valid; 2]);
    assert_eq!(seen_after(std::mem::forget), [Verdict::Valid; 2]);
}

#[test]
fn a_compare_and_set_observes_the_value_unless_it_fails() {
    for (expected, swapped, correct) in
        [(1, true, true), (1, false, false), (7, true, false), (7, false, true)]
    {
        let history = Recorder::new();
        history.cas(5, (), 1).complete(true);
        history.cas(5, 1, 9).fail("mismatch of protocol versions");
        history.cas(5, expected, 2).complete(swapped);
        history.delete(5).complete(());
        history.read(5).complete(None::<u8>);
        assert_eq!(verdict(&history), if correct { Verdict::Valid } else { Verdict::Invalid });
    }
}

#[test]
fn appended_strings_are_elements_or_suffixes_as_the_reads_show() {
    fn after_appends(empty: impl Serialize, seen: impl Serialize) -> Verdict {
        let history = Recorder::new();
        history.read("x").complete(empty);
        history.append("x", "a").complete(());
        history.append("x", String::from("b")).complete(());
        history.read("x").complete(seen);
        verdict(&history)
    }
    let verdicts = [
        after_appends([""; 0], ["a", "b"]),
        after_appends("", "ab"),
        after_appends((), ["a", "b", "b"]),
        after_appends((), ["ab"]),
        after_appends((), "abb"),
    ];
    assert_eq!(verdicts.map(|verdict| verdict == Verdict::Valid), [true, true, false, false, false]);
}

#[test]
fn values_are_compared_as_json_and_may_start_as_anything() {
    let user = |age: u64| BTreeMap::from([("age", age)]);
    for (first, last, expected) in
        [(0, u64::MAX, Verdict::Valid), (3, u64::MAX, Verdict::Invalid), (0, 1, Verdict::Invalid)]
    {
        let history = Recorder::with_spec(KvSpec { initial: 0.into(), ..KvSpec::default() });
        history.read("x").complete(first);
        history.write("x", user(u64::MAX)).complete(());
        history.read("x").complete(Some(&user(last)));
        assert_eq!(verdict(&history), expected);
    }
}

#[test]
fn a_history_that_shows_nothing_fails_the_test() {
    let (history, results) = (Recorder::new(), directory());
    let assert_vacuous = |reason: &str| {
        let message = failure(&history, results.path());
        assert!(message.starts_with("vacuous: ") && message.contains(reason), "{message}");
    };
    assert_vacuous("the history is empty");
    drop(history.append("x", 1));
    assert_vacuous("none of 1 operations completed");
    history.read("x").complete(());
    assert_vacuous("no write has completed");
    history.append("x", 2).complete(());
    history.assert_valid();

    let unread = Recorder::new();
    unread.write("x", 1).complete(());
    drop(unread.read("x"));
    assert_eq!(unread.judge().reason.as_deref(), Some("no read has completed, so nothing was observed"));
}

/// A queue, whose operations have the names of a built-in model.
struct Queue;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum QueueOp {
    Enqueue(u32),
    Dequeue,
}

impl Spec for Queue {
    type Op = QueueOp;
    type Ret = Option<u32>;
    type State = VecDeque<u32>;

    fn init(&self) -> VecDeque<u32> {
        VecDeque::new()
    }

    fn step(&self, queue: &VecDeque<u32>, op: &QueueOp, ret: Option<&Option<u32>>) -> Option<VecDeque<u32>> {
        let mut queue = queue.clone();
        match op {
            QueueOp::Enqueue(element) => queue.push_back(*element),
            QueueOp::Dequeue if ret.is_some_and(|ret| ret.as_ref() != queue.front()) => return None,
            QueueOp::Dequeue => _ = queue.pop_front(),
        }
        Some(queue)
    }
}

#[test]
fn a_failure_of_a_custom_spec_has_a_counterexample_and_a_report() {
    let (history, results) = (Recorder::with_spec(Queue).named("../seed 7"), directory());
    history.operation(QueueOp::Enqueue(1)).complete(None);
    let partition = history.annotation("partition </script>");
    history.operation(QueueOp::Enqueue(2)).complete(None);
    history.operation(QueueOp::Enqueue(3)).fail("full");
    drop(partition);
    history.annotate("crash\nn1");
    history.operation(QueueOp::Dequeue).complete(Some(2));
    assert_eq!(verdict(&history), Verdict::Invalid);

    let message = failure(&history, results.path());
    let (counterexample, links) = message.split_once("  report:").expect(&message);
    insta::assert_snapshot!(history.history_outline() + "\n" + counterexample);
    let path = Path::new(links.lines().next().expect("a path").trim());
    assert!(path.starts_with(results.path().join("histories")), "{message}");
    let page = embedded(&fs::read_to_string(path).expect("a page"));
    assert_eq!(page["heading"], "invalid: the history of ../seed 7 is not linearizable");
    assert_eq!(page["witness"]["wrong"], serde_json::json!([3]));
    let note = &page["notes"]["annotations"][0];
    assert!(note["text"] == "partition </script>" && note["start"] == 2 && note["end"] == 7, "{note}");

    fs::write(results.path().join("file"), "").expect("a file");
    let unstored = failure(&history, &results.path().join("file"));
    assert!(unstored.starts_with(counterexample) && unstored.contains("not stored: "), "{unstored}");
}

#[test]
fn a_check_that_reaches_its_limit_fails_the_test() {
    let history = Recorder::with_spec(Queue).check_limit(Duration::ZERO);
    let enqueues: Vec<_> = (0..20).map(|element| history.operation(QueueOp::Enqueue(element))).collect();
    enqueues.into_iter().for_each(|enqueue| enqueue.complete(None));
    history.operation(QueueOp::Dequeue).complete(Some(99));
    let message = failure(&history, directory().path());
    assert!(message.starts_with("unknown: ") && message.contains(".check_limit(…)"), "{message}");
}

#[test]
fn threads_share_a_history() {
    let (store, history) = (Mutex::new(Vec::new()), Recorder::new());
    let client = |number: u32| {
        for element in 100 * number..100 * number + 50 {
            let append = history.append("x", element);
            store.lock().expect("no panic").push(element);
            append.complete(());
            history.read("x").complete(store.lock().expect("no panic").clone());
        }
    };
    std::thread::scope(|scope| (0..4).for_each(|number| drop(scope.spawn(move || client(number)))));
    assert_eq!(verdict(&history), Verdict::Valid);
    assert_eq!(history.history_outline().matches("process 3: ").count(), 100);
}

#[tokio::test]
async fn a_task_with_two_operations_in_flight_is_two_processes() {
    fn sendable<T: Send>(future: T) -> T {
        future
    }
    let history = Recorder::new();
    let write = async |value: u8| {
        let write = history.write("x", value);
        tokio::task::yield_now().await;
        write.complete(());
    };
    tokio::join!(sendable(write(1)), write(2));
    history.read("x").complete(1);
    let outline = "process 0: write x 1 -> ok\nprocess 1: write x 2 -> ok\nprocess 0: read x -> 1\n";
    assert_eq!((history.history_outline().as_str(), verdict(&history)), (outline, Verdict::Valid));
}

#[test]
fn a_crashed_host_leaves_its_operation_indeterminate() {
    let (mut sim, history) = (turmoil::Builder::new().build(), Recorder::new());
    let recorder = history.clone();
    sim.host("writer", move || {
        let history = recorder.clone();
        async move {
            history.write("x", 1).complete(());
            let _write = history.write("x", 2);
            std::future::pending().await
        }
    });
    sim.step().expect("a step");
    sim.crash("writer");
    // The clock of this host starts later, and at zero.
    let reader = history.clone();
    sim.client("reader", async move {
        reader.read("x").complete(());
        Ok(())
    });
    sim.run().expect("a run");
    let outline =
        "process 0: write x 1 -> ok\nprocess 0: write x 2 -> indeterminate\nprocess 1: read x -> nil\n";
    assert_eq!((history.history_outline().as_str(), verdict(&history)), (outline, Verdict::Invalid));
}
