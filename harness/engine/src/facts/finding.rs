//! A run's findings, and the verdict derived from them.
//!
//! Findings are append-only. A violation that may be a false positive stays in the list, but does not count if the list
//! also contains a simulation gap.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use squall_checker::{CheckKind, Verdict, Violation};

use super::suspicion::Suspicion;
use super::test_results::TestResults;

/// An observation about the system under test or about the run itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Finding {
    /// A correctness violation. If the violation is a panic, `server` is the index of the server that panicked.
    Violation {
        violation: Box<Violation>,
        server: Option<usize>,
    },
    /// A gap in the simulation or test setup makes the run inconclusive, because it may have caused any violations.
    Gap {
        cause: GapCause,
        words: String,
    },
    /// A check or the run reached a limit. Any violations found still count.
    Undecided {
        words: String,
    },
    /// The run had too little activity for a pass to be meaningful.
    TooLittle {
        words: String,
    },
    /// An assertion in a program that must be met in at least one run of a soak.
    Assertion(Assertion),
    Suspicion(Suspicion),
    /// The log lines that contradict each other in the violation of this kind.
    Contradiction {
        kind: String,
        lines: [QuotedLine; 2],
    },
    /// The replicas in the violation `replicas-differ`, grouped by their answers.
    Disagreement {
        groups: Vec<AgreeingReplicas>,
    },
    LeaderPattern(LeaderPattern),
    Tests(TestResults),
    /// An informational note that does not affect the verdict.
    #[serde(rename = "remark")]
    Note {
        words: String,
    },
}

/// A pattern for the lines in which the servers announce that they lead a term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderPattern {
    pub pattern: String,
    /// True unless two servers have logged matching lines with the same term.
    pub is_obeyed: bool,
}

/// The replicas that gave the same answer in a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgreeingReplicas {
    pub servers: Vec<String>,
    /// The [written values](super::traceable) in the answer, sorted.
    pub values: Vec<u32>,
}

/// A line that a server has logged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotedLine {
    pub server: usize,
    pub time_us: u64,
    pub text: String,
}

/// Why a run is inconclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GapCause {
    /// A node escaped the simulation.
    Escape,
    /// A node uses a thread-local variable, and the system's checks may read a different copy of it.
    ThreadLocal,
    /// The test is misconfigured.
    Setup,
    /// The software uses turmoil's sockets under a different simulator.
    NeedsTurmoil,
    /// The software prevented simulated time from advancing.
    Stall,
    /// A program needs something that is not simulated.
    NotSimulated,
    /// A client wrote output that is not a valid response.
    Client,
    /// A server never became ready or never served a request.
    NotReady,
}

/// An assertion inside a program that must hold, or be reached, at least once.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Assertion {
    /// The message that identifies the assertion.
    pub message: String,
    /// Why the assertion was not met in this run, or `None` if it was met.
    pub unmet: Option<Unmet>,
}

/// Why an assertion was not met in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unmet {
    NeverHeld,
    NeverReached,
}

impl Assertion {
    /// Returns the assertion that stands for a log rule where assertions are required.
    pub fn of_log_rule(name: &str, unmet: Option<Unmet>) -> Self {
        Self { message: format!("a line matches the log rule {name}"), unmet }
    }

    /// Returns the assertion's display name: `the assertion "a leader is elected"`.
    pub fn name(&self) -> String {
        format!("the assertion {:?}", self.message)
    }
}

impl Display for Unmet {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NeverHeld => "never held",
            Self::NeverReached => "was never reached",
        })
    }
}

impl From<Violation> for Finding {
    fn from(violation: Violation) -> Self {
        Self::Violation { violation: Box::new(violation), server: None }
    }
}

impl Finding {
    pub fn note(words: String) -> Self {
        Self::Note { words }
    }

    pub fn violation(&self) -> Option<&Violation> {
        if let Self::Violation { violation, .. } = self { Some(violation) } else { None }
    }

    pub fn is_gap(&self) -> bool {
        matches!(self, Self::Gap { .. })
    }
}

/// All findings of a run. Client-visible violations come before internal ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Findings(pub Vec<Finding>);

impl Findings {
    /// Derives the run's verdict. This is the only place where it is computed.
    pub fn verdict(&self) -> Verdict {
        if self.has_gap() {
            return Verdict::Unknown;
        }
        let verdict = |finding: &Finding| match finding {
            Finding::Violation { .. } => Verdict::Invalid,
            Finding::Gap { .. } | Finding::Undecided { .. } => Verdict::Unknown,
            Finding::TooLittle { .. } => Verdict::Vacuous,
            Finding::Assertion(_)
            | Finding::Suspicion(_)
            | Finding::Contradiction { .. }
            | Finding::Disagreement { .. }
            | Finding::LeaderPattern(_)
            | Finding::Tests(_)
            | Finding::Note { .. } => Verdict::Valid,
        };
        self.0.iter().map(verdict).max().unwrap_or(Verdict::Valid)
    }

    pub fn has_gap(&self) -> bool {
        self.0.iter().any(Finding::is_gap)
    }

    /// Returns the description of the first gap.
    pub fn first_gap(&self) -> Option<String> {
        self.0.iter().find_map(|finding| {
            if let Finding::Gap { words, .. } = finding { Some(words.clone()) } else { None }
        })
    }

    /// Returns true if the run is inconclusive for the given cause.
    pub fn has_gap_of(&self, wanted: GapCause) -> bool {
        self.0.iter().any(|finding| matches!(finding, Finding::Gap { cause, .. } if *cause == wanted))
    }

    pub fn add(&mut self, finding: impl Into<Finding>) {
        self.0.push(finding.into());
    }

    /// Inserts simulation gaps at the front of the list, so that they are reported first.
    pub fn add_gaps(&mut self, cause: GapCause, sentences: impl IntoIterator<Item = String>) {
        self.0.splice(0..0, sentences.into_iter().map(|words| Finding::Gap { cause, words }));
    }

    pub fn add_notes(&mut self, sentences: impl IntoIterator<Item = String>) {
        self.0.extend(sentences.into_iter().map(Finding::note));
    }

    /// Returns the violations, or nothing if a simulation gap makes the run inconclusive.
    pub fn violations(&self) -> impl Iterator<Item = &Violation> + Clone {
        let counted = if self.has_gap() { &[] } else { &self.0[..] };
        counted.iter().filter_map(Finding::violation)
    }

    /// Returns the index of the server that panicked, if the first violation is a panic.
    pub fn panicking_server(&self) -> Option<usize> {
        let server = |finding: &Finding| {
            if let Finding::Violation { server, .. } = finding { Some(*server) } else { None }
        };
        self.0.iter().find_map(server)?
    }

    pub fn assertions(&self) -> impl Iterator<Item = &Assertion> {
        self.0.iter().filter_map(|finding| {
            if let Finding::Assertion(assertion) = finding { Some(assertion) } else { None }
        })
    }

    /// Returns what the run has judged of a project's existing tests, if it ran any.
    pub fn tests(&self) -> Option<&TestResults> {
        self.0
            .iter()
            .find_map(|finding| if let Finding::Tests(results) = finding { Some(results) } else { None })
    }

    pub fn suspicions(&self) -> impl Iterator<Item = &Suspicion> {
        self.0.iter().filter_map(|finding| {
            if let Finding::Suspicion(suspicion) = finding { Some(suspicion) } else { None }
        })
    }

    /// Returns the messages of all findings except violations and assertions, simulation gaps first. Reasons for a
    /// verdict other than the final one are omitted.
    pub fn notes(&self) -> Vec<String> {
        let (verdict, has_gap) = (self.verdict(), self.has_gap());
        let (gaps, others): (Vec<_>, Vec<_>) = self.0.iter().partition(|finding| finding.is_gap());
        let words = |finding: &Finding| match finding {
            Finding::Gap { words, .. } | Finding::Note { words } => Some(words.clone()),
            Finding::Undecided { words } => (!has_gap).then(|| words.clone()),
            Finding::TooLittle { words } => (verdict == Verdict::Vacuous).then(|| words.clone()),
            Finding::Suspicion(suspicion) => Some(suspicion.to_string()),
            Finding::Violation { .. }
            | Finding::Assertion(_)
            | Finding::Contradiction { .. }
            | Finding::Disagreement { .. }
            | Finding::LeaderPattern(_)
            | Finding::Tests(_) => None,
        };
        gaps.into_iter().chain(others).filter_map(words).collect()
    }

    /// Moves the violations that are listed as `known` behind the others, and the unlisted ones that are independent of
    /// the others to the front. The first violation names a failure, so a known one would otherwise hide the rest.
    pub fn put_known_last(&mut self, known: &[String]) {
        let rank = |finding: &Finding| match finding.violation().filter(|violation| is_independent(violation))
        {
            Some(violation) if is_listed(known, &violation.kind) => 2,
            Some(_) => 0,
            None => 1,
        };
        if !known.is_empty() {
            self.0.sort_by_key(rank);
        }
    }
}

/// Returns true for a violation of something that the user has declared by name, which no other violation implies.
fn is_independent(violation: &Violation) -> bool {
    [CheckKind::LogRule, CheckKind::Suspicion, CheckKind::Application]
        .into_iter()
        .any(|check| violation.is_from(check))
}

/// Returns true if a kind of violation is among the `known` ones, which are in lowercase and have `-` for `_`.
pub fn is_listed(known: &[String], kind: &str) -> bool {
    known.contains(&kind.to_lowercase().replace('_', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_outweighs_a_violation_which_outweighs_everything_else() {
        let words = || "words".to_owned();
        let ascending = [
            (
                Finding::Assertion(Assertion { message: words(), unmet: Some(Unmet::NeverHeld) }),
                Verdict::Valid,
            ),
            (Finding::note(words()), Verdict::Valid),
            (Finding::TooLittle { words: words() }, Verdict::Vacuous),
            (Finding::Undecided { words: words() }, Verdict::Unknown),
            (Violation::new("check", "kind", words()).into(), Verdict::Invalid),
            (Finding::Gap { cause: GapCause::Client, words: words() }, Verdict::Unknown),
        ];
        let mut findings = Findings::default();
        for (finding, verdict) in ascending {
            findings.add(finding);
            for _ in 0..findings.0.len() {
                findings.0.rotate_left(1);
                assert_eq!(findings.verdict(), verdict, "{findings:?}");
                assert_eq!(findings.violations().count(), usize::from(verdict == Verdict::Invalid));
            }
        }
    }
}
