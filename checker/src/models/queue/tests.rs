//! Compares the shortcuts for repeated values, and the replay of packed operations, with the plain search.

use std::collections::BTreeMap;

use super::counting::{self, CountRefutation};
use super::exhaustion::first_impossible;
use super::ordered::{Ordered, OrderedAction};
use super::repeated_values::Collection;
use super::{Action, Queue, QueueAction, QueueRet, beam};
use crate::history::{Completion, OpId, Operation, ProcessId};
use crate::models::packed::{Packable, PackedHistory, Takes};
use crate::models::refutation::{Explainer, Refutation};
use crate::models::tests::{Random, cases, legal_history};
use crate::models::{KeyedAction, narrow};
use crate::recheck::{MonitorFailure, is_linearization};
use crate::search::{Decision, Search};
use crate::value::Value;
use crate::verdict::Bounds;

type Operations<A> = Vec<Operation<KeyedAction<A>, QueueRet>>;

const ORDERED: [Ordered; 4] = [Ordered::Oldest, Ordered::Newest, Ordered::Smallest, Ordered::Largest];

/// Returns a valid history, whose values are the first `values` multiples of `scale`.
fn valid_history<A: Action>(
    random: &mut Random,
    size: (u64, u64),
    (values, scale): (u64, i64),
    takes: Takes,
    peek: Option<A>,
) -> Operations<A> {
    let mut held = Vec::<i64>::new();
    legal_history(random, size, |random, _, takes_effect| {
        if random.one_in(2) {
            let value = scale * random.below(values).cast_signed();
            held.extend(takes_effect.then_some(value));
            return (A::insert(value.into()).into(), QueueRet::Done);
        }
        let next = match takes {
            Takes::Oldest => (0..held.len()).min(),
            Takes::Newest => (0..held.len()).max(),
            Takes::Smallest => (0..held.len()).min_by_key(|at| held[*at]),
            Takes::Largest => (0..held.len()).max_by_key(|at| held[*at]),
            Takes::Any | Takes::Named => (!held.is_empty()).then(|| random.pick(held.len())),
        };
        let ret = next.map_or(QueueRet::Empty, |at| QueueRet::Taken(held[at].into()));
        if let Some(peek) = peek.as_ref().filter(|_| random.one_in(4)) {
            return (peek.clone().into(), ret);
        }
        next.filter(|_| takes_effect).map(|at| held.remove(at));
        (A::REMOVE.into(), ret)
    })
}

/// Returns a short history of few values, in which some results may have been exchanged or replaced.
fn history<A: Action>(random: &mut Random, takes: Takes, peek: Option<A>) -> Operations<A> {
    let size = (4 + random.below(14), 1 + random.below(12));
    // Large values are interned, and small ones are their own numbers.
    let (values, scale) = (2 + random.below(3), [1, -1_000][random.pick(2)]);
    let mut operations = valid_history(random, size, (values, scale), takes, peek);
    let is_result = |ret: &QueueRet| *ret != QueueRet::Done;
    let results: Vec<usize> =
        (0..operations.len()).filter(|at| operations[*at].ret().is_some_and(is_result)).collect();
    for _ in 0..random.below(3).min(results.len() as u64) {
        let (one, other) = (results[random.pick(results.len())], results[random.pick(results.len())]);
        let replaced = operations[other].completion.clone();
        let replaced = std::mem::replace(&mut operations[one].completion, replaced);
        let guessed = Completion::Ok(QueueRet::Taken(Value::Int(scale * random.below(values).cast_signed())));
        operations[other].completion = if random.one_in(3) { guessed } else { replaced };
    }
    operations.sort_by_key(|operation| operation.invoked);
    operations
}

/// Checks each shortcut on one history, and returns the name of the first one that decides it.
fn compare<S: Collection<Action: std::fmt::Debug>>(
    spec: &S,
    operations: &Operations<S::Action>,
    random: &mut Random,
) -> String {
    let bare: Vec<_> = operations.iter().collect();
    let case = || format!("{:?}: {operations:#?}", spec.takes());
    let packed = PackedHistory::new(spec, &bare);
    let order = match Search::new(spec).decide(&bare, &Bounds::default()) {
        Decision::Legal(order) => Some(order),
        Decision::Illegal { .. } => None,
        Decision::Undecided(limit) => panic!("{limit}"),
    };
    let (counted, searched) = (counting::refute(&packed), beam::linearize(&packed, &Bounds::default()));
    let exhausted = first_impossible(&packed).map(|observer| CountRefutation::Exhausted { observer });
    let Some(mut order) = order else {
        assert!(searched.is_err(), "the beam search accepts {}", case());
        assert!(
            counted.iter().chain(&exhausted).all(|it| it.holds(spec, &bare)),
            "{counted:?} of {}",
            case()
        );
        let refutation =
            counted.or(exhausted.filter(|_| matches!(searched, Err(MonitorFailure::Refuted(())))));
        return refutation.map_or("missed".to_owned(), |it| format!("{it:?}").split(' ').take(1).collect());
    };
    assert!(counted.or(exhausted).is_none(), "{counted:?} or {exhausted:?} of {}", case());
    for observer in 0..narrow(bare.len()) {
        let other = narrow(random.pick(bare.len()));
        for forged in [
            CountRefutation::Overdrawn { observer },
            CountRefutation::Blocked { observer },
            CountRefutation::Overtaken { observer, source: other },
            CountRefutation::Buried { observer, covered: Some(other) },
            CountRefutation::Buried { observer, covered: None },
        ] {
            assert!(!forged.holds(spec, &bare), "{forged:?} of {}", case());
        }
    }
    for _ in 0..4 {
        assert_eq!(
            packed.is_linearization(&order),
            is_linearization(spec, &bare, &order),
            "{order:?} of {}",
            case()
        );
        let at = random.pick(order.len() + 1);
        match random.below(4) {
            0 => order.insert(at, narrow(random.pick(bare.len() + 1))),
            1 if at < order.len() => _ = order.remove(at),
            _ if at + 1 < order.len() => order.swap(at, at + 1),
            _ => {}
        }
    }
    let Ok(order) = searched else { return "missed".to_owned() };
    assert!(is_linearization(spec, &bare, &order), "{order:?} of {}", case());
    "valid".to_owned()
}

#[test]
fn shortcuts_for_repeated_values_agree_with_the_search() {
    let mut tally = BTreeMap::<String, u64>::new();
    for number in cases(16_000) {
        let random = &mut Random(number);
        let finding = match ORDERED.get(random.pick(5)) {
            Some(spec) => {
                let peek = random.one_in(2).then_some(OrderedAction::Peek);
                compare(spec, &history(random, spec.takes(), peek), random)
            }
            None => compare(&Queue::unordered(), &history(random, Takes::Any, None), random),
        };
        *tally.entry(finding).or_default() += 1;
    }
    for finding in ["valid", "Overdrawn", "Overtaken", "Blocked", "Buried", "Exhausted"] {
        assert!(tally.contains_key(finding), "{finding} is missing: {tally:?}");
    }
    assert!(tally.get("missed").is_none_or(|missed| missed * 1_000 < tally["valid"]), "{tally:?}");
}

/// Asserts that nothing refutes a valid history in which a few operations are very slow.
fn assert_not_refuted<S: Collection<Action: std::fmt::Debug>>(
    spec: &S,
    peek: Option<S::Action>,
    random: &mut Random,
) {
    let (size, values) = ((8 + random.below(24), 1 + random.below(16)), 2 + random.below(3));
    let mut operations = valid_history(random, size, (values, 1), spec.takes(), peek);
    for operation in &mut operations {
        if let Some(returned) = &mut operation.returned
            && random.one_in(6)
        {
            *returned += random.below(40);
            operation.invoked = operation.invoked.saturating_sub(random.below(40));
        }
    }
    operations.sort_by_key(|operation| operation.invoked);
    let packed = PackedHistory::new(spec, &Vec::from_iter(&operations));
    let refuted = (counting::refute(&packed).is_some(), first_impossible(&packed));
    assert_eq!(refuted, (false, None), "{:?}: {operations:#?}", spec.takes());
}

/// These histories are too long for the plain search. They have the rare orders that a shortcut may wrongly omit.
#[test]
fn no_valid_history_is_refuted() {
    for number in cases(120_000) {
        let random = &mut Random(number);
        let peek = random.one_in(3).then_some(OrderedAction::Peek);
        match ORDERED.get(random.pick(5)) {
            Some(spec) => assert_not_refuted(spec, peek, random),
            None => assert_not_refuted(&Queue::unordered(), None, random),
        }
    }
}

#[test]
fn an_indeterminate_dequeue_may_make_way_for_a_more_urgent_copy() {
    let operation = |(action, ret, invoked, returned): (QueueAction, Option<QueueRet>, u64, Option<u64>)| {
        let completion = ret.map_or(Completion::Info, Completion::Ok);
        Operation { process: ProcessId(invoked), op: action.into(), invoked, returned, completion }
    };
    let enqueue = |value: i64, from, until| {
        (QueueAction::insert(value.into()), Some(QueueRet::Done), from, Some(until))
    };
    let dequeue = |value: i64, from, until| {
        (QueueAction::Remove, Some(QueueRet::Taken(value.into())), from, Some(until))
    };
    // The slow copy of 1 can be dequeued at once, but then the quick one is in the way of 2.
    let operations: Operations<QueueAction> = Vec::from(
        [
            (QueueAction::Remove, None, 0, None),
            enqueue(3, 1, 5),
            enqueue(1, 2, 20),
            dequeue(1, 3, 10),
            dequeue(2, 4, 9),
            enqueue(1, 6, 7),
            enqueue(2, 8, 11),
        ]
        .map(operation),
    );
    let packed = PackedHistory::new(&Queue::fifo(), &Vec::from_iter(&operations));
    let is_found = beam::linearize(&packed, &Bounds::default()).is_ok();
    assert_eq!((first_impossible(&packed), is_found), (None, true));
}

#[test]
fn the_beam_search_ends_at_each_limit_of_its_caller() {
    let mut held = Vec::new();
    let mut operations = legal_history(&mut Random(1), (20_000, 3), |random, _, takes_effect| {
        if held.is_empty() || random.one_in(2) {
            let value = random.below(3).cast_signed();
            held.extend(takes_effect.then_some(value));
            return (QueueAction::insert(value.into()).into(), QueueRet::Done);
        }
        let value = if takes_effect { held.remove(0) } else { held[0] };
        (QueueAction::REMOVE.into(), QueueRet::Taken(value.into()))
    });
    operations.sort_by_key(|operation| operation.invoked);
    let packed = PackedHistory::new(&Queue::unordered(), &Vec::from_iter(&operations));
    let finds_order = |bounds: Bounds<'_>| beam::linearize(&packed, &bounds).is_ok();
    assert!(finds_order(Bounds::default()));
    assert!(!finds_order(Bounds { steps_max: 1_000, ..Bounds::default() }));
    assert!(!finds_order(Bounds { memory_bytes_max: 10_000, ..Bounds::default() }));
    assert!(!finds_order(Bounds { should_stop: &|| true, ..Bounds::default() }));
}

#[test]
fn each_kind_of_refutation_is_explained() {
    let mut explanations = BTreeMap::new();
    for (number, spec) in (0..1_000).zip(ORDERED.iter().cycle()) {
        let takes = spec.takes();
        let operations = history(&mut Random(number), takes, Some(OrderedAction::Peek));
        let packed = PackedHistory::new(spec, &Vec::from_iter(&operations));
        let exhausted = || first_impossible(&packed).map(|observer| CountRefutation::Exhausted { observer });
        let Some(refutation) = counting::refute(&packed).or_else(exhausted) else { continue };
        let indexed: Vec<_> = (0..).map(OpId).zip(&operations).collect();
        let violation = refutation.explain(&Explainer { spec, key: "", operations: &indexed });
        let name: String = format!("{refutation:?}").split(' ').take(1).collect();
        let text = format!("{}: {}\n- {}", violation.kind, violation.message, violation.steps.join("\n- "));
        explanations.entry((name, violation.kind, violation.steps.len())).or_insert(text);
    }
    insta::assert_snapshot!(Vec::from_iter(explanations.into_values()).join("\n\n"));
}
