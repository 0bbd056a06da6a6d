//! Tests that verification rejects every refutation of a legal history.

use super::super::{Counter, CounterAction, CounterOperation, CounterRet};
use super::{CounterRefutation, SumAnomaly};
use crate::models::refutation::Refutation;
use crate::models::tests::{Random, cases, legal_history};

fn legal(random: &mut Random) -> Vec<CounterOperation> {
    let size = (1 + random.below(9), 1 + random.below(8));
    let amounts = 1 + random.below(3);
    let mut sum = 0;
    legal_history(random, size, |random, _, takes_effect| {
        if random.one_in(2) {
            let amount = 2 + random.below(amounts).cast_signed() - i64::from(random.one_in(6)) * 5;
            sum += if takes_effect { amount } else { 0 };
            (CounterAction::Add { amount }.into(), CounterRet::Done)
        } else {
            (CounterAction::Read.into(), CounterRet::Sum(sum))
        }
    })
}

#[test]
fn no_refutation_of_a_legal_history_holds() {
    for number in cases(5_000) {
        let operations = legal(&mut Random(number));
        let bare: Vec<&CounterOperation> = operations.iter().collect();
        let all = || (0u32..).take(bare.len());
        for (before, after) in
            all().flat_map(|after| all().map(Some).chain([None]).map(move |before| (before, after)))
        {
            for anomaly in [SumAnomaly::TooLow, SumAnomaly::TooHigh, SumAnomaly::NoMultiple] {
                let refutation = CounterRefutation { before, after, anomaly };
                assert!(
                    !refutation.holds(&Counter, &bare),
                    "case {number}: {refutation:?} of {operations:#?}"
                );
            }
        }
    }
}
