//! Turns a cause into an explanation, without any statement that the claim checker rejects.

use squall_engine::facts::{ServerEventKind, TraceStep};
use squall_engine::trial::{Explanation, ExplanationStep};

use super::cause::Cause;
use super::record::RecordedRun;
use super::step::Step;
use super::words::sentence_about;
use crate::claims::{Claim, ClaimChecker, FileChange};

/// The sentence that takes the place of rejected statements.
pub const WITHHELD: &str =
    "Squall withheld a statement that the trace does not support; please report this bug.";

/// An explanation, with the result of its check and the structure that its [short form](Self::brief) needs.
#[derive(Clone, Debug)]
pub struct CheckedExplanation {
    pub explanation: Explanation,
    /// The number of claims that the recording supports.
    pub supported: usize,
    /// The other claims, in debug notation.
    pub rejected: Vec<String>,
    /// The description of the cause, its certainty, and the evidence of other operations.
    pub(super) paragraphs: [String; 3],
    /// The importance of each step.
    pub(super) ranks: Vec<Rank>,
}

/// How important a step is, most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Decisive,
    /// Data is lost, or the cause takes effect.
    Causal,
    Outage,
    Context,
    Detail,
    Count,
}

impl CheckedExplanation {
    pub(super) fn new(run: &RecordedRun<'_>, headline: String, mut cause: Cause) -> Self {
        let checker = ClaimChecker { run: run.outcome, clients: run.clients };
        let (mut supported, mut rejected) = (0, Vec::new());
        let mut check = |at_us: u64, claim: &Claim| {
            let holds = checker.holds(at_us, claim);
            supported += usize::from(holds);
            rejected.extend((!holds).then(|| format!("at {} ms: {claim:?}", at_us / 1_000)));
            holds
        };
        if !run.claims.take().iter().all(|(at_us, claim)| check(*at_us, claim)) {
            cause = Cause { name: cause.name, steps: cause.steps, ..Cause::default() };
        }
        cause.steps.retain(|step| check(step.at_us, &step.claim));
        if !rejected.is_empty() {
            cause.certainty = WITHHELD.into();
        }
        let ranks = cause.steps.iter().map(|step| rank(step, &cause)).collect();
        let sentence = |text: &String| sentence_about(&run.outcome.nodes, text);
        // An invariant violation is self-explanatory, so avoid restating the headline.
        let described = sentence(&cause.text);
        let described = described.strip_prefix(&headline).unwrap_or(&described).trim_start().to_owned();
        let witnesses = cause.witnesses.iter().map(sentence).collect::<Vec<_>>().join(" ");
        let paragraphs = [described, cause.certainty, witnesses];
        let explanation = Explanation {
            name: cause.name.into(),
            headline,
            cause: joined(&paragraphs),
            party: Some(cause.party).filter(|party| !party.is_empty()),
            steps: cause
                .steps
                .into_iter()
                .map(|Step { at_us, text, .. }| ExplanationStep { at_us, text })
                .collect(),
            ..Explanation::default()
        };
        Self { explanation, supported, rejected, paragraphs, ranks }
    }

    /// Adds the cause that was confirmed only for the run from which this one was shrunk.
    pub(crate) fn cite_original(&mut self, original: &Self) {
        let [described, certainty, _] = &original.paragraphs;
        self.paragraphs[1] =
            format!("The cause is unconfirmed here, but confirmed for the original run: {described}");
        self.paragraphs[2].clone_from(certainty);
        self.explanation.cause = joined(&self.paragraphs);
    }
}

fn rank(step: &Step, cause: &Cause) -> Rank {
    match &step.claim {
        Claim::Summary => Rank::Count,
        Claim::Answers { .. } | Claim::Panics { .. } => Rank::Decisive,
        Claim::Server(event)
            if matches!(event.what, ServerEventKind::DiskError(_) | ServerEventKind::ReadError { .. }) =>
        {
            Rank::Decisive
        }
        Claim::Traced { event, .. } if event.what == TraceStep::Breach => Rank::Decisive,
        _ if step.at_us == cause.at_us || is_loss(step) => Rank::Causal,
        Claim::Fault(_) if cause.steps.iter().any(|other| other.at_us == step.at_us && is_loss(other)) => {
            Rank::Causal
        }
        Claim::Fault(_) => Rank::Outage,
        Claim::Role(_) | Claim::Server(_) | Claim::Begins { .. } | Claim::Ends { .. } => Rank::Context,
        _ => Rank::Detail,
    }
}

fn is_loss(step: &Step) -> bool {
    match &step.claim {
        Claim::File { change, .. } => *change != FileChange::Written,
        Claim::Server(event) => event.what.is_loss(),
        _ => false,
    }
}

fn joined(paragraphs: &[String]) -> Option<String> {
    paragraphs.iter().filter(|text| !text.is_empty()).cloned().reduce(|text, more| text + " " + &more)
}
