//! Verifies each verdict's proof, using a verifier that shares no code with the checker.

use squall_checker::judge::RecordingVerdict;
use squall_checker::{Bounds, Proof, Verdict};
use squall_report::pluralize;

use crate::console::{Console, print_error, print_line};
use crate::exit::Exit;

/// Verifies the proofs of a history's verdicts. If verification fails, returns the exit code: unknown if a proof is
/// missing or too large to verify, and internal error if a proof is wrong.
pub(super) fn verify(
    console: &Console,
    name: &str,
    judged: &RecordingVerdict<'_>,
    bounds: &Bounds<'_>,
) -> Option<Exit> {
    match judged.history.verify(&judged.outcome, bounds) {
        Ok(()) => {
            console.say(format!("  verified:  {}", describe(judged)));
            None
        }
        Err(error) if error.is_undecided() => {
            print_line(&format!("unknown: the verdict of {name} is not verified: {error}"));
            Some(Exit::Unknown)
        }
        Err(error) => {
            print_error(&format!(
                "the proof for {name} is wrong: {error}. This is a bug in squall; please report it \
                 with the history"
            ));
            Some(Exit::Internal)
        }
    }
}

/// Summarizes a history's proofs: their count and, if there is only one, its size.
pub(super) fn describe(judged: &RecordingVerdict<'_>) -> String {
    let partitions = &judged.outcome.partitions;
    let proofs: Vec<&Proof> =
        partitions.iter().filter_map(|part| part.certificate.as_ref()).map(|it| &it.proof).collect();
    let operations = |count: usize| pluralize(count as u64, "operation");
    match proofs.as_slice() {
        [] if judged.outcome.verdict == Verdict::Unknown => {
            "nothing, because an unknown verdict has no proof".to_owned()
        }
        [Proof::Order(order)] if !order.is_empty() => {
            format!("1 proof, an order of {}", operations(order.len()))
        }
        [Proof::Reductions(_)] if judged.outcome.violations.len() == 1 => {
            let witnesses = judged.outcome.violations[0].operations.len();
            format!("1 proof about {}", operations(witnesses))
        }
        _ => pluralize(proofs.len() as u64, "proof"),
    }
}

#[cfg(test)]
mod tests {
    use squall_checker::judge::{JudgeOptions, judge};

    use super::*;

    #[test]
    fn a_forged_verdict_is_rejected() {
        let console = Console::new(true, false);
        let rows = "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t1\n";
        let bounds = Bounds { certificates: true, ..Bounds::default() };
        let honest = || judge("h.tsv", rows.as_bytes(), &JudgeOptions::default(), &bounds).unwrap().1;
        assert_eq!(verify(&console, "h.tsv", &honest(), &bounds), None);
        let mut forged = honest();
        forged.outcome.partitions[0].verdict = Verdict::Invalid;
        assert_eq!(verify(&console, "h.tsv", &forged, &bounds), Some(Exit::Internal));
        let mut forged = honest();
        forged.outcome.partitions[0].certificate = None;
        assert_eq!(verify(&console, "h.tsv", &forged, &bounds), Some(Exit::Unknown));
        let mut forged = honest();
        let Some(Proof::Order(order)) =
            forged.outcome.partitions[0].certificate.as_mut().map(|certificate| &mut certificate.proof)
        else {
            panic!("a valid key has an order")
        };
        order.reverse();
        assert_eq!(verify(&console, "h.tsv", &forged, &bounds), Some(Exit::Internal));
    }
}
