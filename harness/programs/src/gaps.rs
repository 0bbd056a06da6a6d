//! The gaps of a run: what its programs needed and Squall did not simulate. A verdict never covers them.

use std::sync::{Mutex, MutexGuard};

use squall_checker::Verdict;
use squall_conductor::LaunchError;
use squall_engine::trial::Outcome;

/// The gaps that the nodes of a run have found.
#[derive(Debug, Default)]
pub(crate) struct Gaps(Mutex<Vec<String>>);

impl Gaps {
    fn sentences(&self) -> MutexGuard<'_, Vec<String>> {
        self.0.lock().expect("no panic while they are in use")
    }

    /// Notes that a program of a node was ended because it uses something that is not simulated.
    pub(crate) fn note_unsupported(&self, node: u64, what: &str) {
        self.note(format!(
            "a program of n{node} uses {what}, which Squall does not simulate; turn that off in the program, or use --real-time"
        ));
    }

    /// Notes that a program of a node did not start, if the host is to blame. Returns the text of the error.
    pub(crate) fn note_launch(&self, node: u64, error: &LaunchError) -> String {
        if matches!(error, LaunchError::Untraceable(_)) {
            self.note(format!("n{node} did not start: {error}; see `squall doctor`"));
        }
        error.to_string()
    }

    /// Notes a gap in a sentence.
    pub(crate) fn note(&self, sentence: String) {
        let mut sentences = self.sentences();
        if !sentences.contains(&sentence) {
            sentences.push(sentence);
        }
    }

    /// Takes the verdict from a run that has gaps. Its violations may follow from the end of the program.
    pub(crate) fn complete(&self, outcome: &mut Outcome) {
        let sentences = self.sentences();
        if !sentences.is_empty() {
            outcome.verdict = Verdict::Unknown;
            outcome.violations.clear();
            outcome.remarks.splice(0..0, sentences.iter().cloned());
        }
    }
}
