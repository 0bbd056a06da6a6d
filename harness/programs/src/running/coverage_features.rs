//! Collects coverage features from programs: the kinds of log lines, messages and assertions seen in a run. Guided
//! search counts them as states.

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::sync::Mutex;

use siphasher::sip::SipHasher13;
use squall_engine::facts::line_shape;
use squall_engine::trial::RunResult;

/// The maximum number of coverage features per run.
const COVERAGE_FEATURES_MAX: usize = 4_096;
/// The number of leading message bytes used to derive a coverage feature.
const MESSAGE_BYTES: usize = 24;

/// The hashes of the coverage features seen in a run.
#[derive(Debug, Default)]
pub(crate) struct CoverageFeatures(Mutex<BTreeSet<u64>>);

impl CoverageFeatures {
    fn note(&self, feature: impl Hash) {
        let mut hasher = SipHasher13::new();
        feature.hash(&mut hasher);
        let mut all = self.0.lock().expect("no panic while they are in use");
        if all.len() < COVERAGE_FEATURES_MAX {
            all.insert(hasher.finish());
        }
    }

    pub(crate) fn note_line(&self, line: &str) {
        self.note(("line", line_shape(line)));
    }

    /// Records a feature for a server-to-server message: the log2 of its size, and its first words if it is text.
    pub(crate) fn note_message(&self, bytes: &[u8]) {
        let head = str::from_utf8(&bytes[..bytes.len().min(MESSAGE_BYTES)]).ok();
        let head = head
            .filter(|head| head.bytes().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace()));
        self.note(("message", bytes.len().checked_ilog2(), head.map(line_shape)));
    }

    /// Adds the collected features to the run's coverage, along with its message kinds and satisfied assertions.
    pub(crate) fn complete(&self, outcome: &mut RunResult) {
        outcome
            .messages
            .iter()
            .for_each(|(kind, counts)| self.note(("kind", kind, counts.sent.checked_ilog2())));
        outcome
            .all_checks()
            .iter()
            .for_each(|check| self.note(("check", &check.check, check.reason.is_some())));
        outcome.coverage.states.extend(self.0.lock().expect("no panic while they are in use").iter());
    }
}

#[cfg(test)]
mod tests {
    use super::line_shape;

    #[test]
    fn numbers_and_identifiers_are_no_part_of_a_shape() {
        let lines = ["12:01 8e9e05c5 became leader at term 2", "12:44 fade became leader at term 17"];
        assert_eq!(lines.map(line_shape), ["became leader at term"; 2]);
    }
}
