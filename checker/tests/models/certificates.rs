//! Certificate tests for checks that have a dedicated verifier.

use squall_checker::{Bounds, CheckOutcome, NotProven, Proof, Reduction, Verdict};

use crate::common::Random;

/// Returns the default bounds with certificates enabled.
pub(crate) fn with_certificates() -> Bounds<'static> {
    Bounds { certificates: true, ..Bounds::default() }
}

/// Asserts that an outcome's certificates prove that outcome and do not prove a modified one.
pub(crate) fn assert_proven(
    outcome: &CheckOutcome,
    random: &mut Random,
    verify: impl Fn(&CheckOutcome) -> Result<(), NotProven>,
) {
    verify(outcome).unwrap_or_else(|error| panic!("{error}: {outcome:#?}"));
    let assert_refused = |change: &dyn Fn(&mut CheckOutcome)| {
        let mut lie = outcome.clone();
        change(&mut lie);
        assert!(lie == *outcome || verify(&lie).is_err(), "{lie:#?}");
    };
    let other = |verdict| if verdict == Verdict::Invalid { Verdict::Valid } else { Verdict::Invalid };
    assert_refused(&|lie| lie.verdict = other(lie.verdict));
    let Some(at) = outcome.partitions.len().checked_sub(1).map(|last| random.pick(last + 1)) else { return };
    assert_refused(&|lie| lie.partitions[at].verdict = other(lie.partitions[at].verdict));
    assert_refused(&|lie| lie.partitions[at].certificate = None);
    assert_refused(&|lie| drop(lie.partitions.remove(at)));
    assert_refused(&|lie| match &mut lie.partitions[at].certificate.as_mut().unwrap().proof {
        // An order without the completed operations, if there are any.
        Proof::Order(order) if outcome.verdict != Verdict::Vacuous => order.clear(),
        Proof::Order(_) => {}
        // Reductions without the witness.
        Proof::Reductions(reductions) => reductions.iter_mut().for_each(|reduction| match reduction {
            Reduction::ReadOnly { kept } | Reduction::Blind { kept } => kept.clear(),
            other => panic!("{other:?}"),
        }),
        other @ (Proof::Anomaly(_) | Proof::Refutation(_)) => panic!("{other:?}"),
    });
}
