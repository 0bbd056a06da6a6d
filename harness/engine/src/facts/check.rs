//! The checks of a run, and how each has ended: it held, it failed, or it was not performed.
//!
//! A valid verdict says nothing about a check that was not performed, so everything that reports a verdict names those.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use super::suspicion::SuspicionKind;

/// Something that a run can check.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "check", content = "name")]
pub enum Check {
    /// A check of the history, such as `linearizable`.
    History(String),
    /// The invariants of the nodes. A node must also neither panic nor exit.
    Monitor,
    /// A generated plan's faults, one of which should have an effect.
    Faults,
    /// A fault that a test has selected by name. It is listed only if it cannot be injected.
    Fault(String),
    /// Operations and the final reads succeed once the faults have ended.
    Recovery,
    /// Operations succeed during a fault that the system should tolerate.
    Availability,
    /// Each server answers its own final reads.
    EveryServer,
    /// The servers' own copies of the data are equal.
    Replicas,
    /// All services stay up after the faults.
    Health,
    /// The health check of a role passes after the faults.
    HealthCheck(String),
    /// A page that has worked before the faults works after them.
    Page(String),
    LogRule(String),
    /// An invariant or an operation that an application's client declares, such as `the invariant balanced`.
    Function(String),
    /// One of a project's existing tests, which passes during and after the faults.
    Test(String),
    /// An Antithesis test command.
    Command(String),
    /// A kind of suspicion that the cluster file makes a violation.
    Suspicion(SuspicionKind),
    /// Data on a shared volume, such as `/data of db`, survives power losses. It is listed only because they cannot reach it.
    Durability(String),
    /// A second run of a plan of programs equals the first.
    Determinism,
}

impl Display for Check {
    /// Formats the subject of the check as a noun phrase.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::History(name) => write!(f, "the check {name}"),
            Self::Monitor => f.write_str("the nodes' invariants"),
            Self::Faults => f.write_str("behavior under faults"),
            Self::Fault(name) => write!(f, "the fault {name}"),
            Self::Recovery => f.write_str("recovery"),
            Self::Availability => f.write_str("availability during an outage"),
            Self::EveryServer => f.write_str("an answer from every server"),
            Self::Replicas => f.write_str("the followers' own data"),
            Self::Health => f.write_str("the services' health"),
            Self::HealthCheck(role) => write!(f, "the health check of {role}"),
            Self::Page(url) => write!(f, "the page {url}"),
            Self::LogRule(name) => write!(f, "the log rule {name}"),
            Self::Function(description) => f.write_str(description),
            Self::Test(name) => write!(f, "the test {name}"),
            Self::Command(name) => write!(f, "the test command {name}"),
            Self::Suspicion(kind) => write!(f, "the suspicion {}", kind.name()),
            Self::Durability(volume) => write!(f, "the durability of {volume}"),
            Self::Determinism => f.write_str("determinism"),
        }
    }
}

/// The change that would let a check be performed. A later variant is the more useful one to report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Remedy {
    /// The run must get past whatever ended it.
    FixFailure,
    /// Another seed may perform it.
    MoreSeeds,
    /// No seed performs it until the cluster file, a client or a flag changes.
    Configuration,
    /// The system's simulation lacks the fault.
    OtherFaults,
    /// The user's project has asked for the check, and must repair or remove what prevents it. It is always an unmet entry.
    RepairOrRemove,
}

/// The reason why a check was not performed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Omission {
    pub remedy: Remedy,
    /// A clause that can follow "because".
    pub reason: String,
}

/// How a check has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "result")]
pub enum CheckState {
    Held,
    Failed,
    NotPerformed(Omission),
}

impl CheckState {
    pub fn not_performed(remedy: Remedy, reason: impl Into<String>) -> Self {
        Self::NotPerformed(Omission { remedy, reason: reason.into() })
    }

    /// Returns the state of a check until the run reaches it.
    pub fn unreached() -> Self {
        Self::not_performed(Remedy::FixFailure, "the run ended early")
    }

    pub fn omission(&self) -> Option<&Omission> {
        if let Self::NotPerformed(omission) = self { Some(omission) } else { None }
    }
}

/// A check with its end in one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckResult {
    #[serde(flatten)]
    pub check: Check,
    #[serde(flatten)]
    pub state: CheckState,
}

/// The checks that apply to a run, each once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CheckResults(pub Vec<CheckResult>);

impl CheckResults {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the state of a check, or `None` if it does not apply to the run.
    pub fn get(&self, check: &Check) -> Option<&CheckState> {
        self.0.iter().find(|result| result.check == *check).map(|result| &result.state)
    }

    /// Adds a check, or replaces its state.
    pub fn set(&mut self, check: Check, state: CheckState) {
        match self.0.iter_mut().find(|result| result.check == check) {
            Some(result) => result.state = state,
            None => self.0.push(CheckResult { check, state }),
        }
    }

    /// Returns the checks that were not performed, with their reasons.
    pub fn omissions(&self) -> impl Iterator<Item = (&Check, &Omission)> {
        self.0.iter().filter_map(|result| Some((&result.check, result.state.omission()?)))
    }

    /// Adds the checks of another branch of the same run. A check counts as performed if either branch has performed it.
    pub fn merge(&mut self, other: &Self) {
        for CheckResult { check, state } in &other.0 {
            if self.get(check).is_none_or(|own| own.omission().is_some() && state.omission().is_none()) {
                self.set(check.clone(), state.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_one_flat_object() {
        let mut results = CheckResults::default();
        results.set(Check::Recovery, CheckState::unreached());
        results.set(Check::LogRule("one-vote".into()), CheckState::not_performed(Remedy::MoreSeeds, "why"));
        results.set(Check::Recovery, CheckState::Held);
        let text = serde_json::to_string(&results).unwrap();
        assert_eq!(
            text,
            r#"[{"check":"recovery","result":"held"},{"check":"log-rule","name":"one-vote","result":"not-performed","remedy":"more-seeds","reason":"why"}]"#
        );
        assert_eq!(serde_json::from_str::<CheckResults>(&text).unwrap(), results);
    }
}
