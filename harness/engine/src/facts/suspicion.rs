//! Observations that prove no violation, but that a correct system seldom causes.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

/// The kind of a suspicion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SuspicionKind {
    /// A server received far more messages from a peer than the clients' operations explain.
    Storm,
    /// Two servers announced in their logs that they lead the same term.
    TwoLeaders,
    /// An exception of Python, Node.js or the JVM ended a server or one of its threads.
    UncaughtException,
    /// A line contradicts a log rule, but only if a server had stored what it logged before it stopped.
    LogRule,
}

impl SuspicionKind {
    /// Returns the name in results and in the cluster file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Storm => "storm",
            Self::TwoLeaders => "two-leaders",
            Self::UncaughtException => "uncaught-exception",
            Self::LogRule => "log-rule",
        }
    }
}

/// An observation that does not change the verdict, unless the cluster file asks for that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspicion {
    pub kind: SuspicionKind,
    /// The key that groups suspicions of one kind, such as an exception's type and place. It may be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// One sentence about the first occurrence in the run.
    pub message: String,
}

impl Suspicion {
    /// Returns the name under which a soak groups the suspicion.
    pub fn title(&self) -> String {
        format!("{} {}", self.kind.name(), self.subject).trim_end().to_owned()
    }

    /// Returns the names by which a line of `--known` may list the suspicion, the most exact one first.
    pub fn known_names(&self) -> Vec<String> {
        let of_rule = (self.kind == SuspicionKind::LogRule).then(|| kind_of_broken_rule(&self.subject));
        [self.title(), self.kind.name().to_owned()].into_iter().chain(of_rule).collect()
    }
}

/// Returns the kind of the violations of a log rule.
pub fn kind_of_broken_rule(rule: &str) -> String {
    format!("rule-{rule}")
}

impl Display for Suspicion {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "suspicion of the kind {}: {}", self.kind.name(), self.message)
    }
}
