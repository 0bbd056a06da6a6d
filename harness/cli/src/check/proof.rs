//! Verifies each verdict's proof, using a verifier that shares no code with the checker.

use squall_checker::judge::RecordingVerdict;
use squall_checker::{Bounds, Certificate, Proof, Reduction, Verdict};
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
    let proofs: Vec<&Certificate> = partitions.iter().filter_map(|part| part.certificate.as_ref()).collect();
    let operations = |count: usize| pluralize(count as u64, "operation");
    let size = match proofs.as_slice() {
        [] if judged.outcome.verdict == Verdict::Unknown => {
            return "nothing, because an unknown verdict has no proof".to_owned();
        }
        [Certificate { partition, proof }] => match proof {
            Proof::Order(order) if !order.is_empty() => {
                return format!("1 proof, an order of {}", operations(order.len()));
            }
            Proof::Reductions(reductions) => match reductions.as_slice() {
                [Reduction::Transactions { kept }] => Some(kept.len()),
                _ => judged.history.reduced_size(partition, reductions),
            },
            Proof::Refutation(refutation) => Some(refutation.size),
            Proof::Order(_) | Proof::Anomaly(_) => None,
        },
        _ => None,
    };
    match size {
        Some(size) => format!("1 proof about {}", operations(size)),
        None => pluralize(proofs.len() as u64, "proof"),
    }
}

#[cfg(test)]
mod tests {
    use squall_checker::judge::{JudgeOptions, judge};

    use super::*;

    #[test]
    fn the_size_is_that_of_the_proof() {
        let bounds = Bounds { certificates: true, ..Bounds::default() };
        let size = |rows: &str| {
            describe(&judge("h.csv", rows.as_bytes(), &JudgeOptions::default(), &bounds).unwrap().1)
        };
        let additions: String = (0..20).map(|at| format!("0,add,1,,{},{}\n", 2 * at, 2 * at + 1)).collect();
        // The explanation names eight of the additions, but the refutation names only the read.
        let counter = format!("client,op,value,result,start,end\n{additions}1,read,,3,50,51\n");
        assert_eq!(size(&counter), "1 proof about 1 operation");
        let register =
            "client,op,value,start,end\n0,write,1,0,1\n0,write,2,2,3\n0,write,3,4,5\n1,read,1,6,7\n";
        assert_eq!(size(register), "1 proof about 3 operations");
    }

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
