//! Tests that verification rejects every refutation of a legal history.

use std::collections::VecDeque;

use super::super::{Discipline, Queue, QueueAction, QueueOperation, QueueRet};
use super::{ElementOperations, NONE, QueueRefutation};
use crate::models::refutation::Refutation;
use crate::models::tests::{Random, cases, legal_history};
use crate::value::Value;

fn legal(random: &mut Random, discipline: Discipline) -> Vec<QueueOperation> {
    let size = (1 + random.below(9), 1 + random.below(8));
    let mut elements: VecDeque<Value> = VecDeque::new();
    legal_history(random, size, |random, number, takes_effect| {
        if random.one_in(2) {
            // Occasionally reuse a previously inserted value.
            let value = if random.one_in(6) { random.below(number + 1) } else { number };
            let value = Value::Int(value.cast_signed());
            if takes_effect {
                elements.push_back(value.clone());
            }
            return (QueueAction::Insert { value }.into(), QueueRet::Done);
        }
        let removed = match discipline {
            _ if !takes_effect => None,
            Discipline::Fifo => elements.pop_front(),
            Discipline::Lifo => elements.pop_back(),
            Discipline::Unordered if elements.is_empty() => None,
            Discipline::Unordered => elements.remove(random.pick(elements.len())),
        };
        (QueueAction::Remove.into(), removed.map_or(QueueRet::Empty, QueueRet::Taken))
    })
}

/// Returns a random element, usually paired with the removal that returned it.
fn element(random: &mut Random, operations: &[QueueOperation]) -> ElementOperations {
    let insert = random.pick(operations.len());
    let returned = |operation: &QueueOperation| match operation.ret() {
        Some(QueueRet::Taken(returned)) => {
            matches!(&operations[insert].op.action, QueueAction::Insert { value } if value == returned)
        }
        _ => false,
    };
    let remove = match operations.iter().position(returned) {
        Some(remove) if !random.one_in(8) => remove,
        None if random.one_in(2) => NONE as usize,
        _ => random.pick(operations.len()),
    };
    let index = |index: usize| u32::try_from(index).unwrap();
    ElementOperations { insert: index(insert), remove: index(remove) }
}

fn refutation(random: &mut Random, operations: &[QueueOperation]) -> QueueRefutation {
    let mut chain = Vec::new();
    for _ in 0..1 + random.below(3) {
        chain.push(element(random, operations));
    }
    let (first, second) = (element(random, operations), element(random, operations));
    let kind = random.below(6);
    let mut any = || u32::try_from(random.pick(operations.len())).unwrap();
    match kind {
        0 => QueueRefutation::Phantom { remove: any(), failed: None },
        1 => QueueRefutation::Duplicated { insert: any(), one: any(), other: any() },
        2 => QueueRefutation::Premature { insert: any(), remove: any() },
        3 => QueueRefutation::OutOfOrder { first, second },
        4 => QueueRefutation::NeverEmpty { removal: any(), chain },
        _ => QueueRefutation::NoLowest { chain },
    }
}

#[test]
fn no_refutation_of_a_legal_history_holds() {
    for discipline in [Discipline::Fifo, Discipline::Lifo, Discipline::Unordered] {
        for number in cases(3_000) {
            let random = &mut Random(number);
            let operations = legal(random, discipline);
            let bare: Vec<&QueueOperation> = operations.iter().collect();
            for _ in 0..200 {
                let refutation = refutation(random, &operations);
                let holds = refutation.holds(&Queue { discipline }, &bare);
                assert!(!holds, "case {number}, {discipline:?}: {refutation:?} of {operations:#?}");
            }
        }
    }
}
