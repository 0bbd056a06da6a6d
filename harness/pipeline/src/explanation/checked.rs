//! Turns a hypothesis into an explanation, without any statement that the claim checker rejects.

use squall_engine::trial::{CodeLead, RunResult};
use squall_report::{Explanation, ExplanationStep};

use super::facts::STEP_US;
use super::facts::failure::Failure;
use super::hypothesis::{Conclusion, Culprit, Hypothesis};
use super::rules::{self, witnesses};
use super::selection::{Rank, select};
use super::statement::Statement;
use super::words::sentence_about;
use super::{name_of_violation, suspects};
use crate::claims::{Claim, ClaimChecker};

/// The sentence that takes the place of rejected statements.
pub const WITHHELD: &str =
    "Squall withheld a statement that the trace does not support; please report this bug.";
/// The sentence added to an explanation that has neither a confirmed cause nor an observed mistake.
pub const OPEN_CAUSE: &str = "The cause is unconfirmed: the trace alone does not show it.";
/// The sentence added to an observed mistake that no counterfactual run has confirmed.
const ONLY_OBSERVED: &str = "The cause is unconfirmed: this is only what the trace shows.";

/// An explanation, with the result of its check and the structure that its [short form](Self::brief) needs.
#[derive(Clone, Debug)]
pub struct CheckedExplanation {
    pub explanation: Explanation,
    /// The number of claims that the recording supports.
    pub supported: usize,
    /// The other claims, in debug notation.
    pub rejected: Vec<String>,
    pub conclusion: Conclusion,
    /// The hypothesis, its certainty, the evidence of other operations, and the leads into the code.
    pub(super) paragraphs: [String; 4],
    /// The importance of each step.
    pub(super) ranks: Vec<Rank>,
}

impl CheckedExplanation {
    pub(super) fn new(failure: &Failure<'_>, headline: String, passing: Option<&RunResult>) -> Self {
        let (run, violation, mut hypothesis) = (failure.run, failure.violation, rules::observe(failure));
        let mut certainty = suspects::add_confirmed(&mut hypothesis, failure)
            .unwrap_or_else(|| unconfirmed(failure, &hypothesis));
        let mut witnesses =
            if run.has_programs { witnesses::add_to(&mut hypothesis, failure) } else { Vec::new() };

        let checker = ClaimChecker { run: run.outcome, clients: run.clients };
        let (mut supported, mut rejected) = (0, Vec::new());
        let mut check = |at_us: u64, claim: &Claim| {
            let holds = checker.holds(at_us, claim);
            supported += usize::from(holds);
            rejected.extend((!holds).then(|| format!("at {} ms: {claim:?}", at_us / 1_000)));
            holds
        };
        let statements = || hypothesis.sentences.iter().chain(&witnesses);
        let cited = witnesses.iter().flat_map(|statement| statement.evidence.clone()).collect();
        let are_claims_true =
            statements().flat_map(|statement| &statement.claims).all(|(at_us, claim)| check(*at_us, claim));
        let mut steps = select(failure, &hypothesis, cited, passing);
        let evidence_count =
            |steps: &[(Rank, _)]| steps.iter().filter(|(rank, _)| rank.supports_sentences()).count();
        let needed = evidence_count(&steps);
        steps.retain(|(_, step)| check(step.at_us, &step.claim));
        if !are_claims_true || evidence_count(&steps) < needed {
            // The name stays, because a user may have listed it as known.
            (hypothesis, witnesses) =
                (Hypothesis { kind: hypothesis.kind, ..Hypothesis::default() }, Vec::new());
        }
        if !rejected.is_empty() {
            certainty = WITHHELD.into();
        }

        let paragraph = |statements: &[Statement]| {
            let texts = statements.iter().map(|statement| &statement.text).filter(|text| !text.is_empty());
            texts.map(|text| sentence_about(&run.outcome.nodes, text)).collect::<Vec<_>>().join(" ")
        };
        // An invariant violation is self-explanatory, so avoid restating the headline.
        let described = paragraph(&hypothesis.sentences);
        let described = described.strip_prefix(&headline).unwrap_or(&described).trim_start().to_owned();
        let paragraphs = [described, certainty, paragraph(&witnesses), leads_in_words(&run.outcome.leads)];
        // An exit is placed after the last lines of its server, which may have a later time.
        let mut shown_us = 0;
        let (ranks, steps) = steps
            .into_iter()
            .map(|(rank, step)| {
                shown_us = step.at_us.max(shown_us);
                (rank, ExplanationStep { at_us: shown_us, text: step.text })
            })
            .unzip();
        let explanation = Explanation {
            name: match hypothesis.kind.name() {
                "" => name_of_violation(&violation.check, &violation.kind),
                name => name.into(),
            },
            headline,
            cause: joined(&paragraphs),
            party: Some(hypothesis.party).filter(|party| !party.is_empty()),
            steps,
            ..Explanation::default()
        };
        let conclusion = conclusion(failure, hypothesis.culprit);
        Self { explanation, supported, rejected, conclusion, paragraphs, ranks }
    }

    /// Takes over the cause that was confirmed only for the run from which this one was shrunk, and says so.
    pub(crate) fn cite_original(&mut self, original: &Self) {
        let [described, certainty, ..] = &original.paragraphs;
        self.paragraphs[1] =
            format!("The cause is unconfirmed here, but confirmed for the original run: {described}");
        self.paragraphs[2].clone_from(certainty);
        self.explanation.cause = joined(&self.paragraphs);
        self.explanation.name.clone_from(&original.explanation.name);
        self.conclusion.culprit.clone_from(&original.conclusion.culprit);
    }
}

fn conclusion(failure: &Failure<'_>, culprit: Option<Culprit>) -> Conclusion {
    let run = failure.run;
    let faults = || run.faults(0, failure.decided_us().saturating_add(STEP_US));
    let first_success_us =
        run.operations.iter().filter(|one| one.success.is_some()).find_map(|one| one.ended_us);
    Conclusion {
        culprit,
        faults: faults().map(|fault| fault.id).collect(),
        is_during_boot: faults().all(|fault| first_success_us.is_none_or(|at_us| fault.start_us < at_us)),
        fails_without_loss: run.outcome.fails_without_loss,
    }
}

/// Says that no counterfactual run has confirmed a hypothesis. What nodes have reported themselves needs none.
fn unconfirmed(failure: &Failure<'_>, hypothesis: &Hypothesis) -> String {
    let is_traced = failure.write.is_some() || failure.assertion.is_some();
    let sentence = match (failure.run.has_programs, is_traced) {
        (true, true) if hypothesis.is_conclusive => ONLY_OBSERVED,
        (true, _) => OPEN_CAUSE,
        (false, true) => ONLY_OBSERVED,
        (false, false) => "",
    };
    let loss = if failure.run.outcome.fails_without_loss {
        " The plan also fails if power losses discard nothing."
    } else {
        ""
    };
    format!("{sentence}{loss}")
}

fn leads_in_words(leads: &[CodeLead]) -> String {
    let lead = |CodeLead { function, place }: &CodeLead| match place {
        Some((file, line)) => format!("{function} ({}:{line})", file.rsplit('/').next().unwrap_or(file)),
        None => function.clone(),
    };
    let list = leads.iter().map(lead).collect::<Vec<_>>().join(", ");
    if leads.is_empty() {
        list
    } else {
        format!("As a lead, not a cause: this run reached code that similar passing runs did not, in {list}.")
    }
}

fn joined(paragraphs: &[String]) -> Option<String> {
    paragraphs.iter().filter(|text| !text.is_empty()).cloned().reduce(|text, more| text + " " + &more)
}
