//! Tests that verification rejects every refutation of a legal history.

use super::super::{Set, SetAction, SetOperation, SetRet};
use super::SetRefutation;
use crate::models::refutation::Refutation;
use crate::models::tests::{Random, cases, legal_history};
use crate::value::Value;

fn legal(random: &mut Random) -> Vec<SetOperation> {
    let size = (1 + random.below(9), 1 + random.below(8));
    let elements = 1 + random.below(8);
    let mut members: Vec<Value> = Vec::new();
    legal_history(random, size, |random, _, takes_effect| {
        if random.one_in(2) {
            let element = Value::Int(random.below(elements).cast_signed());
            if takes_effect && !members.contains(&element) {
                members.push(element.clone());
            }
            (SetAction::Add { element }.into(), SetRet::Done)
        } else {
            (SetAction::Read.into(), SetRet::Elements(members.clone().into()))
        }
    })
}

fn refutation(random: &mut Random, operations: usize) -> SetRefutation {
    let kind = random.below(7);
    let mut any = || u32::try_from(random.pick(operations)).unwrap();
    match kind {
        0 => {
            let (read, at, failed) = (any(), any() % 4, any());
            SetRefutation::Phantom { read, at, failed: (failed % 2 == 0).then_some(failed) }
        }
        1 => SetRefutation::Premature { read: any(), add: any() },
        2 => SetRefutation::Duplicated { read: any(), add: any() },
        3 => SetRefutation::Forked { one: any(), only_one: any(), other: any(), only_other: any() },
        4 => SetRefutation::Missing { add: any(), read: any(), shown_by: None },
        5 => SetRefutation::Gone { add: any(), shows: any(), lacks: any() },
        _ => SetRefutation::Overtaken { add: any(), later: any(), read: any(), shown_by: None },
    }
}

#[test]
fn no_refutation_of_a_legal_history_holds() {
    for number in cases(2_000) {
        let random = &mut Random(number);
        let operations = legal(random);
        let bare: Vec<&SetOperation> = operations.iter().collect();
        for _ in 0..200 {
            let refutation = refutation(random, bare.len());
            assert!(!refutation.holds(&Set, &bare), "case {number}: {refutation:?} of {operations:#?}");
        }
    }
}
