//! Jepsen's monotonic test is read as transactions on registers.

use squall_checker::judge::{JudgeOptions, Model, judge_at_level};
use squall_checker::{Bounds, Verdict};

use super::jepsen::{answer, assert_ambiguous, assert_verdict, sequence};
use super::recorded::events;
use crate::common::Random;

/// Returns the verdict at a level, after verifying its proof.
fn verdict_at(level: &str, history: &str) -> Verdict {
    let bounds = Bounds { certificates: true, ..Bounds::default() };
    let options = JudgeOptions::default();
    let (_, judged) =
        judge_at_level("h", history.as_bytes(), &options, level.parse().unwrap(), &bounds).unwrap();
    assert_eq!(judged.model, Model::RW_REGISTER);
    if judged.outcome.verdict != Verdict::Unknown {
        judged.history.verify(&judged.outcome, &bounds).unwrap_or_else(|error| panic!("{error}: {history}"));
    }
    judged.outcome.verdict
}

#[test]
fn increments_and_reads_are_transactions() {
    for (rest, verdict) in [
        ("read {0 nil, 1 nil} -> {0 0, 1 -1}", "valid"),
        ("read -> {0 0, 1 nil}", "valid"),
        ("inc 0 => info; inc 0 -> {0 2}", "valid"),
        ("inc 0 => info; read -> {0 0}; read -> {0 1}", "valid"),
        ("inc 0 -> {0 0}", "invalid"),
        ("inc 0 -> {0 2}", "invalid"),
        ("inc 0 => fail; read -> {0 1}", "invalid"),
        ("inc 1 => info; read -> {0 1}", "invalid"),
        ("read -> {0 1}; inc 0 => info", "invalid"),
        ("inc 0 => info; inc 0 => info; read -> {0 2}; read -> {0 1}", "invalid"),
        ("inc 0 => info; read -> {0 9223372036854775807}", "invalid"),
        ("read -> {0 -1}", "invalid"),
        ("read -> {0 \"xq7#\"}", "invalid"),
        // These results cannot be checked.
        ("inc 0 -> {}", "error"),
        ("inc 0 -> {1 0}", "error"),
        ("read {0 nil, 1 nil} -> {0 0}", "error"),
    ] {
        for flags in ["", "--model rw-register"] {
            assert_verdict(&format!("inc 0 -> {{0 0}}; {rest}"), flags, verdict);
        }
    }
    assert!(answer(&sequence("inc 0 -> {0 0}"), "").contains("assumed: an increment to v reads v-1"));
}

#[test]
fn counters_may_start_at_zero() {
    assert_ambiguous("inc 0 -> {0 1}; read -> {0 1}", "--initial=0");
    assert_verdict("read -> {0 -1}; inc 0 -> {0 1}", "", "invalid");
}

#[test]
fn an_inferred_value_causes_no_false_alarm_at_a_weaker_level() {
    let stale = sequence("inc 0 -> {0 0}; inc 0 -> {0 1}; read -> {0 0}");
    assert_eq!(verdict_at("serializable", &stale), Verdict::Valid);
    let aborted = sequence("inc 0 -> {0 0}; inc 0 => fail; read -> {0 1}");
    assert_eq!(verdict_at("read-uncommitted", &aborted), Verdict::Valid);
    assert_eq!(verdict_at("read-committed", &aborted), Verdict::Invalid);
    // Process 0 has seen 1, so the 0 came from the later of the two indeterminate increments.
    let reordered =
        events("0 invoke inc 7\n0 ok inc {7 1}\n0 invoke inc 7\n0 info inc 7\n1 invoke inc 7\n1 info inc 7");
    assert_eq!(verdict_at("sequential", &reordered), Verdict::Unknown);
    assert_eq!(verdict_at("serializable", &reordered), Verdict::Valid);
}

/// An operation on two counters, which runs during `invoked..returned`.
#[derive(Clone, Copy)]
struct Operation {
    invoked: u64,
    returned: u64,
    is_indeterminate: bool,
    /// The counter to increment, or `None` for a read.
    key: Option<usize>,
    /// The counters after the operation.
    seen: [i64; 2],
}

/// Returns true if some order of the remaining operations explains their results.
fn is_linearizable(counters: [i64; 2], remaining: &[Operation]) -> bool {
    let completed = || remaining.iter().filter(|it| !it.is_indeterminate);
    let Some(deadline) = completed().map(|it| it.returned).min() else { return true };
    remaining.iter().enumerate().any(|(index, operation)| {
        let mut next = counters;
        let fits = match operation.key {
            Some(key) => {
                next[key] += 1;
                operation.is_indeterminate || next[key] == operation.seen[key]
            }
            None => next == operation.seen,
        };
        let others = [&remaining[..index], &remaining[index + 1..]].concat();
        operation.invoked < deadline && fits && is_linearizable(next, &others)
    })
}

/// Returns operations of a correct store, of which a few have a wrong result. The first increments counter 0 to 0.
fn random_operations(random: &mut Random) -> Vec<Operation> {
    let mut counters = [-1; 2];
    let operation = |index: u64| {
        let key = if index == 0 { Some(0) } else { [Some(0), Some(0), Some(1), None, None][random.pick(5)] };
        let is_indeterminate = index > 0 && key.is_some() && random.one_in(2);
        if let Some(key) = key {
            counters[key] += i64::from(!is_indeterminate || !random.one_in(4));
        }
        let mut seen = counters;
        if index > 0 && random.one_in(6) {
            seen[random.pick(2)] += [-1, 1][random.pick(2)];
        }
        // The last digit keeps all timestamps distinct.
        let (invoked, returned) = (10 + 2 * index - random.below(4), 11 + 2 * index + random.below(4));
        Operation {
            invoked: 20 * invoked + index,
            returned: 20 * returned + 10 + index,
            is_indeterminate,
            key,
            seen,
        }
    };
    (0..7).map(operation).collect()
}

fn recorded(operations: &[Operation]) -> String {
    let mut lines = Vec::new();
    for (process, operation) in operations.iter().enumerate() {
        let (call, completion) = match (operation.key, operation.seen) {
            (Some(key), _) if operation.is_indeterminate => (format!("inc {key}"), format!("info inc {key}")),
            (Some(key), seen) => (format!("inc {key}"), format!("ok inc {{{key} {}}}", seen[key])),
            (None, [first, second]) => ("read".to_owned(), format!("ok read {{0 {first}, 1 {second}}}")),
        };
        lines.push((operation.invoked, format!("{process} invoke {call}\n")));
        lines.push((operation.returned, format!("{process} {completion}\n")));
    }
    lines.sort();
    events(&lines.into_iter().map(|(_, line)| line).collect::<String>())
}

#[test]
fn the_verdict_is_that_of_a_search_over_all_orders() {
    let mut counts = [0; 2];
    for seed in 0..500 {
        let operations = random_operations(&mut Random(seed));
        let (history, is_legal) = (recorded(&operations), is_linearizable([-1; 2], &operations));
        let expected = if is_legal { Verdict::Valid } else { Verdict::Invalid };
        assert_eq!(verdict_at("strict-serializable", &history), expected, "{history}");
        counts[usize::from(is_legal)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 50), "{counts:?}");
}

#[test]
fn a_client_may_go_on_after_an_indeterminate_increment() {
    let history = "0 invoke inc 7\n0 ok inc {7 0}\n0 invoke inc 7\n0 info inc 7\n0 invoke read\n0 ok read {7 0}\n\
                   0 invoke read\n0 ok read {7 1}";
    assert_eq!(verdict_at("strict-serializable", &events(history)), Verdict::Valid);
}
