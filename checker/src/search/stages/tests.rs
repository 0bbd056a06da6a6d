//! Compares each stage with the plain search, on small histories with many indeterminate operations.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Decision, NumberedSearch, Techniques, Timeouts};
use crate::history::{Completion, Operation};
use crate::kv::{KvOp, KvRet, KvSpec};
use crate::models::tests::{Random, cases, legal_history};
use crate::numbered::StateTable;
use crate::recheck::is_linearization;
use crate::search::Search;
use crate::shrink::{reducible, suspects_near};
use crate::spec::Spec;
use crate::value::Value;
use crate::verdict::Bounds;

/// Returns a history of one key, in which some reads are wrong.
fn history(random: &mut Random, count: u64) -> Vec<Operation<KvOp, KvRet>> {
    let (key, mut state): (Arc<str>, _) = ("k".into(), Value::Nil);
    let (stretch, kinds) = (1 + random.below(12), 4 + random.below(3));
    let mut operations = legal_history(random, (count, stretch), |random, _, takes_effect| {
        let mut number = || Value::Int(random.below(3).cast_signed());
        let (key, value, other) = (Arc::clone(&key), number(), number());
        let (op, ret) = match random.below(kinds) {
            0 | 1 => (KvOp::Get { key }, KvRet::Value(if random.one_in(6) { value } else { state.clone() })),
            2 | 3 => (KvOp::Put { key, value }, KvRet::Done),
            4 if other == state => (KvOp::Cas { key, expected: other, new: value }, KvRet::Done),
            4 => (KvOp::Cas { key, expected: other, new: value }, KvRet::Mismatch(None)),
            _ => (KvOp::Append { key, value }, KvRet::Done),
        };
        if takes_effect {
            state = KvSpec::default().step(&state, &op, None).unwrap();
        }
        (op, ret)
    });
    for operation in &mut operations {
        if random.one_in(8) && operation.ret().is_some() {
            (operation.returned, operation.completion) = (None, Completion::Info);
        }
    }
    operations.sort_by_key(|operation| operation.invoked);
    operations
}

fn is_legal(operations: &[&Operation<KvOp, KvRet>]) -> bool {
    let spec = KvSpec::default();
    match Search::new(&spec).with_techniques(Techniques::NONE).decide(operations, &Bounds::default()) {
        Decision::Undecided(limit) => panic!("{limit}"),
        decision => matches!(decision, Decision::Legal(_)),
    }
}

#[test]
fn a_conclusive_stage_agrees_with_the_plain_search() {
    let (spec, mut seen) = (KvSpec::default(), BTreeSet::new());
    for number in cases(8_000) {
        let operations = history(&mut Random(number), 4 + number % 12);
        let operations = Vec::from_iter(&operations);
        let is_legal = is_legal(&operations);
        for (name, timeouts) in
            [("expiring", Timeouts::Expiring { durations: 1 }), ("repeatable", Timeouts::Repeatable)]
        {
            let (mut search, mut states) = (NumberedSearch::default(), StateTable::new(&spec));
            let found = search.run_stage(&mut states.number(&operations), &Bounds::default(), timeouts, None);
            let is_found = matches!(found, Decision::Legal(_));
            seen.insert((name, is_legal, is_found));
            if search.is_conclusive(timeouts, &found) {
                assert_eq!(is_found, is_legal, "case {number}, {name}: {operations:#?}");
                if let Decision::Legal(order) = found {
                    assert!(is_linearization(&spec, &operations, &order), "case {number}, {name}: {order:?}");
                }
            }
        }
    }
    // Each approximation is sometimes wrong, in its own direction.
    assert!(
        seen.contains(&("expiring", true, false)) && seen.contains(&("repeatable", false, true)),
        "{seen:?}"
    );
}

#[test]
fn only_an_illegal_history_has_suspects() {
    let (spec, mut refuted) = (KvSpec::default(), 0);
    for number in cases(2_000) {
        let operations = history(&mut Random(number), 24);
        let indexed: Vec<_> = (0..).map(crate::history::op_id).zip(&operations).collect();
        let all = reducible(&spec, &indexed);
        let mut stamps = operations.iter().filter_map(|operation| operation.returned).skip(12);
        if stamps.any(|stamp| !suspects_near(&all, stamp, &Bounds::default(), &mut 0).is_empty()) {
            assert!(!is_legal(&Vec::from_iter(&operations)), "case {number}: {operations:#?}");
            refuted += 1;
        }
    }
    assert!(refuted > 10, "{refuted}");
}
