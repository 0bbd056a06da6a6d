//! The readiness of the servers in a run. A run says nothing about a cluster of which a part never came up.
//!
//! A server is ready when it has listened, and has not stayed silent on everything that clients have asked it.

use std::collections::BTreeMap;
use std::sync::Mutex;

use squall_checker::{Verdict, Violation};
use squall_engine::trial::Outcome;
use squall_workloads::OpError;

/// The number of requests from which a server that has answered none counts as silent, in a run with faults. Without faults, one
/// is enough.
const SILENT_REQUESTS_MIN: u64 = 8;

/// What the servers of a run have shown, by their numbers.
#[derive(Debug, Default)]
pub(crate) struct Readiness(Mutex<BTreeMap<u32, Signs>>);

/// The signs of life of one server, over all its starts.
#[derive(Debug, Default)]
pub(crate) struct Signs {
    /// The thing that the server must do and has not done yet, such as "listened at 127.0.0.1:22002".
    pub(crate) missing: Option<String>,
    /// The end of its output, to follow a sentence.
    pub(crate) last_words: String,
    pub(crate) requests: u64,
    has_answered: bool,
    has_served: bool,
    last_error: Option<String>,
}

impl Signs {
    /// Notes the result of a request.
    pub(crate) fn note_result<T>(&mut self, result: &Result<T, OpError>) {
        self.has_served |= result.is_ok();
        self.has_answered |= !matches!(result, Err(OpError::Indeterminate(_)));
        self.note_error(result.as_ref().err());
    }

    /// Notes the error of a client, which need not have reached the server.
    pub(crate) fn note_error(&mut self, error: Option<&OpError>) {
        if let Some(OpError::Definite(text) | OpError::Indeterminate(text)) =
            error.filter(|_| !self.has_served)
        {
            self.last_error = Some(text.to_string());
        }
    }

    /// Returns the reason why the server does not count as ready.
    fn lack(&self, has_faults: bool) -> Option<String> {
        match &self.missing {
            Some(missing) => Some(format!("it has not {missing}")),
            None if !self.has_answered
                && self.requests >= if has_faults { SILENT_REQUESTS_MIN } else { 1 } =>
            {
                Some(format!("it has answered none of {} requests", self.requests))
            }
            None => None,
        }
    }
}

impl Readiness {
    /// Creates the record of servers, each with its number and what it must do to be ready.
    pub(crate) fn new(duties: impl Iterator<Item = (u32, String)>) -> Self {
        let signs = duties.map(|(node, duty)| (node, Signs { missing: Some(duty), ..Signs::default() }));
        Self(Mutex::new(signs.collect()))
    }

    /// Reads or changes the signs of a node. `None` if it is no server.
    pub(crate) fn with<R>(&self, node: u32, act: impl FnOnce(&mut Signs) -> R) -> Option<R> {
        self.0.lock().expect("no panic while the signs are in use").get_mut(&node).map(act)
    }

    /// Takes the verdict from a run in which a server never became ready, unless the run has shown a bug nonetheless.
    pub(crate) fn complete(&self, mut outcome: Outcome) -> Outcome {
        let is_late_start = |violation: &Violation| violation.check == "start";
        if outcome.verdict == Verdict::Unknown || !outcome.violations.iter().all(is_late_start) {
            return outcome;
        }
        let mut sentences = Vec::new();
        for (node, signs) in self.0.lock().expect("no panic while the signs are in use").iter() {
            if let Some(lack) = signs.lack(!outcome.faults.is_empty()) {
                (outcome.verdict, outcome.violations) = (Verdict::Unknown, Vec::new());
                sentences.push(format!("n{node} never became ready: {lack}{}", signs.last_words));
            } else if let Some(error) = signs.last_error.as_ref().filter(|_| !signs.has_served) {
                outcome
                    .remarks
                    .push(format!("n{node} has served no operation; the last error of a client: {error}"));
            }
        }
        outcome.remarks.splice(0..0, sentences);
        outcome
    }
}
