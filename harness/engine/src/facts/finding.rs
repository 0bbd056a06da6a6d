//! The findings of a run, and the one function that derives its verdict from them.
//!
//! Findings are only added. A violation that Squall cannot vouch for stays in the list, and a gap beside it takes its effect away.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use squall_checker::{Verdict, Violation};

/// Something that a run has shown about its system or about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Finding {
    /// The system has done something wrong. `server` is the index of the server that has panicked, if that is the violation.
    Violation { violation: Box<Violation>, server: Option<usize> },
    /// The run shows nothing about the system: its violations may be consequences of this gap.
    Gap { cause: GapCause, words: String },
    /// A check or the run has reached a bound. A violation that was found nonetheless counts.
    Undecided { words: String },
    /// Too little has happened for a valid run to count.
    TooLittle { words: String },
    /// A program has an assertion that must be met in some run of a soak.
    Assertion(Assertion),
    /// A fact for people that does not change the verdict.
    Remark { words: String },
}

/// The reason why a run shows nothing about its system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GapCause {
    /// A node has left the simulation.
    Escape,
    /// A node has a thread-local variable, and a check of the system may read another copy of it.
    ThreadLocal,
    /// The test is set up wrongly.
    Setup,
    /// The software uses the sockets of turmoil in another simulator.
    NeedsTurmoil,
    /// The software has kept simulated time from passing.
    Stall,
    /// A program needs something that is not simulated.
    NotSimulated,
    /// A client has written something else than an answer.
    Client,
    /// A server never became ready, or never served.
    NotReady,
}

/// An assertion inside a program that must hold, or be reached, at least once.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Assertion {
    /// The message by which the program names the assertion.
    pub message: String,
    /// The way in which the run has not met it; `None` if it has.
    pub unmet: Option<Unmet>,
}

/// The way in which a run has not met an assertion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unmet {
    NeverHeld,
    NeverReached,
}

impl Assertion {
    /// Returns the words that name the assertion: `the assertion "a leader is elected"`.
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
    pub fn remark(words: String) -> Self {
        Self::Remark { words }
    }

    pub fn violation(&self) -> Option<&Violation> {
        if let Self::Violation { violation, .. } = self { Some(violation) } else { None }
    }

    pub fn is_gap(&self) -> bool {
        matches!(self, Self::Gap { .. })
    }
}

/// All findings of a run. The violations that clients saw come before those inside the system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Findings(pub Vec<Finding>);

impl Findings {
    /// Derives the verdict of the run. No other code does.
    pub fn verdict(&self) -> Verdict {
        if self.has_gap() {
            return Verdict::Unknown;
        }
        let verdict = |finding: &Finding| match finding {
            Finding::Violation { .. } => Verdict::Invalid,
            Finding::Gap { .. } | Finding::Undecided { .. } => Verdict::Unknown,
            Finding::TooLittle { .. } => Verdict::Vacuous,
            Finding::Assertion(_) | Finding::Remark { .. } => Verdict::Valid,
        };
        self.0.iter().map(verdict).max().unwrap_or(Verdict::Valid)
    }

    pub fn has_gap(&self) -> bool {
        self.0.iter().any(Finding::is_gap)
    }

    /// Returns true if the run has a gap with this cause.
    pub fn has_gap_of(&self, wanted: GapCause) -> bool {
        self.0.iter().any(|finding| matches!(finding, Finding::Gap { cause, .. } if *cause == wanted))
    }

    pub fn add(&mut self, finding: impl Into<Finding>) {
        self.0.push(finding.into());
    }

    /// Adds gaps that people read before all earlier ones.
    pub fn add_gaps(&mut self, cause: GapCause, sentences: impl IntoIterator<Item = String>) {
        self.0.splice(0..0, sentences.into_iter().map(|words| Finding::Gap { cause, words }));
    }

    pub fn add_remarks(&mut self, sentences: impl IntoIterator<Item = String>) {
        self.0.extend(sentences.into_iter().map(Finding::remark));
    }

    /// Returns the violations that count: none in a run with a gap.
    pub fn violations(&self) -> impl Iterator<Item = &Violation> + Clone {
        let counted = if self.has_gap() { &[] } else { &self.0[..] };
        counted.iter().filter_map(Finding::violation)
    }

    /// Returns the server that has panicked, if that is the first violation.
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

    /// Returns the sentences about everything but violations and assertions, the gaps first. A reason for a verdict that the run does
    /// not have is left out.
    pub fn notes(&self) -> Vec<String> {
        let (verdict, has_gap) = (self.verdict(), self.has_gap());
        let (gaps, others): (Vec<_>, Vec<_>) = self.0.iter().partition(|finding| finding.is_gap());
        let words = |finding: &Finding| match finding {
            Finding::Gap { words, .. } | Finding::Remark { words } => Some(words.clone()),
            Finding::Undecided { words } => (!has_gap).then(|| words.clone()),
            Finding::TooLittle { words } => (verdict == Verdict::Vacuous).then(|| words.clone()),
            Finding::Violation { .. } | Finding::Assertion(_) => None,
        };
        gaps.into_iter().chain(others).filter_map(words).collect()
    }

    /// Returns the [notes](Self::notes), and a sentence for each assertion that the run has not met.
    pub fn remarks(&self) -> Vec<String> {
        let unmet = |assertion: &Assertion| Some(format!("{} {}", assertion.name(), assertion.unmet?));
        self.notes().into_iter().chain(self.assertions().filter_map(unmet)).collect()
    }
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
            (Finding::remark(words()), Verdict::Valid),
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
