//! What a file leaves open, and the reasons to refuse one. Both come with the pairs of `--map` that would settle them.
//!
//! A reader only proposes such pairs. The judge reads the file again with each, so no message names a flag that was not tried.

use super::error::FormatError;
use super::source::Source;

/// Pairs of `--map`, such as `("key", "region")`.
pub(crate) type MapPairs = Vec<(&'static str, String)>;

/// A question about a file that has several plausible answers.
#[derive(Clone, Debug)]
pub(crate) struct Doubt {
    /// The byte offset of the first record that the question is about.
    pub(crate) offset: usize,
    /// The question as a statement, such as "the field `region` is not known".
    pub(crate) question: String,
    /// The answers. The reader has taken the first one.
    pub(crate) choices: Vec<Choice>,
    /// The index of the answer that a message names first.
    pub(crate) likely: usize,
    /// True if a field is left out under the first answer. Only a check of all answers may then use the recording.
    pub(crate) drops_field: bool,
}

/// An answer to a [`Doubt`].
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    pub(crate) pairs: MapPairs,
    pub(crate) strictness: Strictness,
}

/// The relation of an answer to the one that the reader has taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strictness {
    /// It demands less of the system: a valid history stays valid, unless it then observes nothing.
    Laxer,
    /// It demands more: an invalid history stays invalid.
    Stricter,
    /// It is checked only if the history is invalid. The file proves no more than the laxer of the two answers demands.
    Excusing,
    /// Neither verdict carries over.
    Unrelated,
    /// It takes the outcomes from words that the reader has left out. Neither verdict carries over, and what was observed under the
    /// reader's answer may have been no reply.
    OtherOutcomes,
}

impl Doubt {
    /// Returns a doubt whose first answer is the likely one.
    pub(crate) fn new(offset: usize, question: String, choices: Vec<Choice>) -> Self {
        assert!(choices.len() > 1, "a doubt has several answers");
        Self { offset, question, choices, likely: 0, drops_field: false }
    }

    /// Returns true if a valid history is judged under the first answer alone.
    pub(crate) fn only_excuses(&self) -> bool {
        self.choices[1..].iter().all(|choice| choice.strictness == Strictness::Excusing)
    }

    /// Returns the refusal of a file whose readings are not all checked.
    pub(crate) fn refusal(&self, source: Source<'_>) -> Refusal {
        let refusal = Refusal::from(
            source.error(self.offset, format!("{}, and may change the verdict", self.question)),
        );
        let mut answers = self.choices.iter().map(|choice| choice.pairs.clone());
        if !self.drops_field {
            return refusal.with_remedies("to take its likely meaning", answers.nth(self.likely));
        }
        let ignored = answers.next();
        refusal.with_remedies("to use it", answers).with_remedies("to judge without it", ignored)
    }
}

impl Choice {
    /// Returns an answer of which nothing is known without a check.
    pub(crate) fn new(pairs: MapPairs) -> Self {
        Self { pairs, strictness: Strictness::Unrelated }
    }
}

/// The reason why a file is not read, with the remedies that are worth a try.
#[derive(Clone, Debug)]
pub(crate) struct Refusal {
    /// The place and the cause.
    pub(crate) error: Box<FormatError>,
    /// The remedies, the most likely first.
    pub(crate) remedies: Vec<Remedy>,
    /// The advice for the case that no remedy works.
    pub(crate) advice: Option<String>,
    /// True if the file has readings with different verdicts. The error names them, and the remedy is only the likely one.
    pub(crate) is_ambiguous: bool,
}

/// Pairs of `--map` that may let a file be read.
#[derive(Clone, Debug)]
pub(crate) struct Remedy {
    /// The beginning of the sentence, such as "to use it". A message names one remedy for each purpose.
    pub(crate) purpose: &'static str,
    pub(crate) pairs: MapPairs,
}

impl Refusal {
    /// Adds remedies that have the same purpose.
    pub(crate) fn with_remedies(
        mut self,
        purpose: &'static str,
        remedies: impl IntoIterator<Item = MapPairs>,
    ) -> Self {
        self.remedies.extend(remedies.into_iter().map(|pairs| Remedy { purpose, pairs }));
        self
    }

    /// Sets the advice for the case that no remedy works.
    pub(crate) fn with_advice(self, advice: String) -> Self {
        Self { advice: Some(advice), ..self }
    }

    /// Returns the error with the advice, and without a remedy.
    pub(crate) fn untried(self) -> FormatError {
        let mut error = *self.error;
        error.message.extend(self.advice.map(|advice| format!("; {advice}")));
        error
    }
}

impl From<FormatError> for Refusal {
    fn from(error: FormatError) -> Self {
        Self { error: Box::new(error), remedies: Vec::new(), advice: None, is_ambiguous: false }
    }
}
