//! Tests anomaly explanations for queues, stacks and bags.

use squall_checker::models::{Queue, QueueAction, QueueRet};
use squall_checker::{Completion, Operation, ProcessId, Spec, Value};

use super::explanations;
use crate::common::history;

/// Explains a history of lines `process invoked returned operation`. `+3` inserts 3, `-3` removes it, and `-` finds
/// nothing. An operation is indeterminate if `returned` is `-`, and failed if it ends with `!`.
fn explain(queue: Queue, lines: &str) -> String {
    let mut operations = Vec::new();
    for line in lines.lines() {
        let mut words = line.split_whitespace();
        let mut word = || words.next().unwrap();
        let process = ProcessId(word().parse().unwrap());
        let invoked = word().parse().unwrap();
        let end = word();
        let (kind, value) = word().split_at(1);
        let (op, ret) = match (kind, value.parse::<i64>()) {
            ("+", value) => (QueueAction::Insert { value: Value::Int(value.unwrap()) }, QueueRet::Done),
            (_, Ok(value)) => (QueueAction::Remove, QueueRet::Taken(Value::Int(value))),
            (_, Err(_)) => (QueueAction::Remove, QueueRet::Empty),
        };
        let (returned, completion) = match end.strip_suffix('!') {
            Some(stamp) => (Some(stamp.parse().unwrap()), Completion::Fail),
            None if end == "-" => (None, Completion::Info),
            None => (Some(end.parse().unwrap()), Completion::Ok(ret)),
        };
        operations.push(Operation { process, op: op.into(), invoked, returned, completion });
    }
    explanations(&queue, &history(&operations))
}

#[test]
fn a_phantom_was_never_inserted_or_too_late() {
    insta::assert_snapshot!(explain(Queue::fifo(), "0 0 10 +3\n1 20 30 -4"));
    insta::assert_snapshot!(explain(Queue::fifo(), "0 0 10! +3\n1 20 30 -3"));
    insta::assert_snapshot!(explain(Queue::lifo(), "1 0 10 -3\n0 20 30 +3"));
}

#[test]
fn an_element_is_removed_once() {
    insta::assert_snapshot!(explain(Queue::unordered(), "0 0 10 +3\n1 20 30 -3\n2 25 35 -3"));
}

#[test]
fn queues_and_stacks_keep_their_order() {
    insta::assert_snapshot!(explain(Queue::fifo(), "0 0 10 +1\n0 20 30 +2\n1 40 50 -2\n1 60 70 -1"));
    insta::assert_snapshot!(explain(Queue::lifo(), "0 0 10 +1\n0 20 30 +2\n1 40 50 -1\n1 60 70 -2"));
}

#[test]
fn one_element_of_a_stack_lies_below_the_others() {
    let lines = "0 0 10 +1\n1 20 30 +2\n2 50 60 -1\n3 5 65 +3\n2 70 80 -2\n4 40 90 -3\n";
    insta::assert_snapshot!(explain(Queue::lifo(), lines));
    let lines = "0 0 10 +1\n1 0 20 +2\n0 30 40 -1\n1 35 50 +3\n0 60 70 -2\n0 80 90 -3\n";
    insta::assert_snapshot!(explain(Queue::lifo(), lines));
}

#[test]
fn an_acknowledged_element_is_not_lost() {
    insta::assert_snapshot!(explain(Queue::fifo(), "0 0 10 +1\n0 20 30 +2\n1 40 50 -2"));
    insta::assert_snapshot!(explain(Queue::lifo(), "0 0 10 +1\n0 20 30 +2\n1 40 50 -1"));
    insta::assert_snapshot!(explain(Queue::unordered(), "0 0 10 +1\n1 20 30 -\n2 40 - -?"));
}

#[test]
fn a_removal_finds_nothing_only_if_the_queue_can_be_empty() {
    insta::assert_snapshot!(explain(Queue::fifo(), "0 0 10 +1\n1 20 30 -\n1 40 50 -1"));
    let lines = "0 0 10 +1\n2 15 60 -\n0 20 30 +2\n1 40 50 -1\n1 70 80 -2";
    insta::assert_snapshot!(explain(Queue::fifo(), lines));
}

#[test]
fn states_and_operations_are_described() {
    let bag = Queue::unordered();
    let mut state = bag.init();
    for value in [7, 4, 7] {
        let insert = QueueAction::Insert { value: Value::Int(value) };
        assert!(bag.advance(&mut state, &insert.into(), Some(&QueueRet::Done)));
    }
    assert!(bag.advance(&mut state, &QueueAction::Remove.into(), None));
    insta::assert_snapshot!(bag.describe_state(&state), @"[4, 7, 7], of which 1 may be gone");
    let drained = QueueRet::Drained([Value::Int(4)].into());
    insta::assert_snapshot!(bag.describe(&QueueAction::Drain.into(), Some(&drained)), @"drain -> [4]");
    let pop = Queue::lifo().describe(&QueueAction::Remove.into(), Some(&QueueRet::Empty));
    insta::assert_snapshot!(pop, @"pop -> nothing");
}
