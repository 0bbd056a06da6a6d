//! A sentence or a clause, together with the claims that it makes and the events that it mentions.
//!
//! A statement has no `Display`. It gets into a longer one only through [`say`], which carries its claims and its
//! evidence along, so the checker sees whatever the user reads, and the steps show whatever a sentence mentions.

use super::step::Step;
use crate::claims::Claim;

#[derive(Clone, Debug, Default)]
pub(super) struct Statement {
    pub(super) text: String,
    /// The claims that are no steps, each with its time.
    pub(super) claims: Vec<(u64, Claim)>,
    pub(super) evidence: Vec<Step>,
}

/// Formats a statement. Each `{}` takes a statement or an optional one, and plain values are named in the string.
macro_rules! say {
    ($format:literal) => { $crate::explanation::statement::Statement::from(format!($format)) };
    ($format:literal, $($part:expr),+ $(,)?) => {{
        let mut statement = $crate::explanation::statement::Statement::default();
        let text = format!($format, $(statement.absorb($part)),+);
        statement.text = text;
        statement
    }};
}
pub(super) use say;

impl Statement {
    /// Takes over the claims and the evidence of a part, and returns its text.
    pub(super) fn absorb(&mut self, part: impl Into<Self>) -> String {
        let Self { text, claims, evidence } = part.into();
        self.claims.extend(claims);
        self.evidence.extend(evidence);
        text
    }

    pub(super) fn claiming(mut self, at_us: u64, claim: Claim) -> Self {
        self.claims.push((at_us, claim));
        self
    }

    pub(super) fn citing(mut self, steps: impl IntoIterator<Item = Step>) -> Self {
        self.evidence.extend(steps);
        self
    }

    /// Returns true if both statements mention the same event.
    pub(super) fn shares_evidence(&self, other: &Self) -> bool {
        self.evidence.iter().any(|own| other.evidence.iter().any(|step| own.repeats(step)))
    }

    /// Joins clauses with `, and`. Returns `None` if there are none.
    pub(super) fn all(clauses: impl IntoIterator<Item = Option<Self>>) -> Option<Self> {
        clauses.into_iter().flatten().reduce(|first, next| say!("{}, and {}", first, next))
    }
}

impl From<String> for Statement {
    fn from(text: String) -> Self {
        Self { text, ..Self::default() }
    }
}

impl From<Option<Self>> for Statement {
    fn from(clause: Option<Self>) -> Self {
        clause.unwrap_or_default()
    }
}
