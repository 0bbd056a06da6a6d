//! Collects facts about the records of a file and about its unknown fields. The facts of several parts can be merged.

use super::names::Part;
use super::outcome::Outcome;
use super::words::{ErrorKind, StatusWord, first_word};
use crate::format::assembly::events::Process;
use crate::format::functions::Signature;
use crate::format::raw::Ending;
use crate::format::syntax::datum::Datum;
use crate::format::syntax::times::Moment;
use crate::hash::{HashMap, HashSet};
use crate::value::Value;

/// A set of facts, each of which is true of at least one record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Facts(u32);

/// A fact about a record.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fact {
    /// The record is an invocation.
    Invokes,
    /// It begins an operation that stores or adds one value.
    TakesValue,
    /// It has the argument of an operation that stores or adds something.
    HasArgument,
    /// It lacks such an argument, or has zero for it.
    LacksArgument,
    /// It is a compare-and-set without a field for the expected or for the new value.
    LacksSwap,
    /// It begins an operation that is no transaction, and whose value is no pair of a key and a value.
    LacksKey,
    /// It completes a write or another operation that is pointless without a value.
    Stores,
    /// It has the result of a query.
    HasResult,
    /// It completes a query without a result, or with zero.
    LacksResult,
    /// It completes an operation, and no type or status says how.
    LacksStatus,
    /// It is not that of a failure with a mismatch.
    IsNoMismatch,
    /// It does not complete a compare-and-set.
    CompletesNoCas,
    /// The content of the field is a collection.
    Collection,
    /// It is neither a word nor zero.
    Quantity,
    /// It has several words.
    Sentence,
    /// It is no time.
    NoTime,
    /// It is neither true nor false, neither 1 nor 0.
    NoFlag,
    /// It is false where that may mean a failure or an absent key.
    Denial,
    /// It is false in a write or a read with a result, whose status says that it succeeded.
    DeniesSuccess,
    /// It is a word for a failure, in a record without a status.
    FailureWord,
    /// It is a word for a success, in a record without a status.
    SuccessWord,
    /// It is a negative `errno`, in a record without a status.
    ErrorNumber,
    /// It is another word, or true, in a record without a status.
    OtherWord,
    /// It says that a compare-and-set saw another value, which its record does not say otherwise.
    MismatchWord,
    /// It differs from the first content.
    Varies,
    /// It begins an operation, and an earlier one began with the same content.
    Repeats,
    /// It is less than the content of an earlier record.
    GoesBack,
    /// It is less than the last content of the same process.
    FallsInProcess,
    /// It differs between an invocation and its completion.
    ChangesInOperation,
}

impl Facts {
    /// Adds a fact if it is true.
    #[inline]
    pub(crate) fn note(&mut self, fact: Fact, is_true: bool) {
        self.0 |= u32::from(is_true) << fact as u32;
    }

    /// Returns true if a fact was noted.
    pub(crate) fn has(self, fact: Fact) -> bool {
        self.0 & (1 << fact as u32) != 0
    }
}

/// The number of some records, and the facts about them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) records: usize,
    /// The number of records that begin an operation.
    pub(crate) beginnings: usize,
    pub(crate) facts: Facts,
}

impl Tally {
    /// Adds other records.
    #[inline]
    pub(crate) fn add(&mut self, other: Self) {
        self.records += other.records;
        self.beginnings += other.beginnings;
        self.facts.0 |= other.facts.0;
    }
}

/// A record as it was understood.
pub(crate) struct Context<'c> {
    /// The tally of this one record.
    pub(crate) tally: Tally,
    pub(crate) offset: usize,
    pub(crate) process: &'c Process<'c>,
    pub(crate) signature: Signature,
    /// The end of the operation. `None` for an invocation.
    pub(crate) outcome: Option<Outcome>,
}

/// The first contents of a field in some records, each with the byte offset of its record.
#[derive(Debug, Default)]
pub(crate) struct Sample(Vec<(usize, Value)>);

impl Sample {
    const RECORDS_MAX: usize = 256;

    #[inline]
    pub(crate) fn add(&mut self, offset: usize, value: &Value) {
        if self.0.len() < Self::RECORDS_MAX {
            self.0.push((offset, value.clone()));
        }
    }

    /// Adds the sample of a later part of the file.
    pub(crate) fn merge(&mut self, later: &Self) {
        later.0.iter().for_each(|(offset, value)| self.add(*offset, value));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if a record is in both samples.
    pub(crate) fn meets(&self, other: &Self) -> bool {
        self.0.iter().any(|(offset, _)| other.0.binary_search_by_key(offset, |(own, _)| *own).is_ok())
    }

    /// Returns the contents, with the elements of a list in its place.
    pub(crate) fn values(&self) -> impl Iterator<Item = &Value> {
        self.0.iter().flat_map(|(_, value)| value.as_list().unwrap_or(std::slice::from_ref(value)))
    }
}

/// The facts about a field that the reader does not use.
#[derive(Debug, Default)]
pub(crate) struct Profile {
    /// The byte offset of the first record in which the field has a content that is not used.
    pub(crate) offset: Option<usize>,
    /// The records in which the field is filled. Empty if its name is known.
    pub(crate) tally: Tally,
    /// The contents in the records that lack an argument, a result, and a value of a compare-and-set.
    arguments: Sample,
    results: Sample,
    swaps: Sample,
    first: Option<Option<Value>>,
    /// The first and the latest time.
    times: Option<(Moment, Moment)>,
    /// The contents in the records that begin an operation, until one repeats.
    begun: HashSet<Option<Value>>,
    /// The last content of each process.
    last: HashMap<Process<'static>, (Option<Value>, Option<Moment>)>,
}

impl Profile {
    /// Returns the contents in the records that lack a part, which is an argument or a result.
    pub(crate) fn where_lacking(&self, part: Part) -> &Sample {
        match part {
            Part::Value => &self.arguments,
            Part::Output => &self.results,
            _ => &self.swaps,
        }
    }

    fn add_to_samples(&mut self, value: &Value, context: &Context<'_>) {
        let is = |fact| context.tally.facts.has(fact);
        if is(Fact::LacksArgument) && is(Fact::TakesValue) {
            self.arguments.add(context.offset, value);
        }
        if is(Fact::LacksResult) {
            self.results.add(context.offset, value);
        }
        if is(Fact::LacksSwap) {
            self.swaps.add(context.offset, value);
        }
    }

    /// Adds the content of the field in a record.
    pub(crate) fn add(&mut self, datum: &Datum<'_>, context: &Context<'_>) {
        if datum.is_nil() || datum.word() == Some("") {
            return;
        }
        self.offset.get_or_insert(context.offset);
        self.tally.add(context.tally);
        let (value, time) = (datum.to_value(), Moment::parse(datum));
        if let Some(value) = &value {
            self.add_to_samples(value, context);
        }
        let facts = &mut self.tally.facts;
        facts.note(Fact::CompletesNoCas, context.signature != Signature::Cas || context.outcome.is_none());
        facts.note(Fact::Collection, datum.scalar().is_none());
        facts.note(Fact::Quantity, datum.word().is_none() && !datum.is_zero());
        facts.note(Fact::Sentence, datum.word().is_some_and(|word| word.contains(' ')));
        facts.note(Fact::NoTime, time.is_none());
        facts.note(Fact::Varies, *self.first.get_or_insert_with(|| value.clone()) != value);
        note_words(facts, datum, context);
        if let Some(time) = time {
            let (_, latest) = self.times.get_or_insert((time, time));
            facts.note(Fact::GoesBack, time < *latest);
            *latest = time.max(*latest);
        }
        if facts.has(Fact::Collection) {
            return;
        }
        if context.tally.beginnings > 0 && !facts.has(Fact::Repeats) {
            facts.note(Fact::Repeats, !self.begun.insert(value.clone()));
        }
        if let Some((before, then)) = self.last.insert(context.process.to_static(), (value.clone(), time)) {
            facts.note(Fact::FallsInProcess, time < then);
            facts.note(Fact::ChangesInOperation, context.tally.beginnings == 0 && before != value);
        }
    }

    /// Adds the profile of the same field in a later part of the file.
    pub(crate) fn merge(&mut self, later: Self) {
        self.offset = self.offset.or(later.offset);
        self.tally.add(later.tally);
        self.arguments.merge(&later.arguments);
        self.results.merge(&later.results);
        self.swaps.merge(&later.swaps);
        let known = self.begun.len() + later.begun.len();
        self.begun.extend(later.begun);
        self.tally.facts.note(Fact::Repeats, self.begun.len() < known);
        if let Some(other) = later.first {
            self.tally.facts.note(Fact::Varies, *self.first.get_or_insert_with(|| other.clone()) != other);
        }
        if let Some((first, last)) = later.times {
            let (_, latest) = self.times.get_or_insert((first, first));
            self.tally.facts.note(Fact::GoesBack, first < *latest);
            *latest = last.max(*latest);
        }
    }
}

/// Notes whether a content may tell the end of an operation.
fn note_words(facts: &mut Facts, datum: &Datum<'_>, context: &Context<'_>) {
    let flag = datum.flag();
    facts.note(Fact::NoFlag, flag.is_none());
    let Some(outcome) = context.outcome else { return };
    let lacks_status = context.tally.facts.has(Fact::LacksStatus);
    let has_flags = matches!(context.signature, Signature::Cas | Signature::Lock)
        || context.tally.facts.has(Fact::LacksResult);
    facts.note(
        Fact::Denial,
        flag == Some(false) && (lacks_status || (has_flags && outcome.ending == Ending::Ok)),
    );
    let has_succeeded = context.tally.facts.has(Fact::HasResult) || context.tally.facts.has(Fact::Stores);
    facts.note(Fact::DeniesSuccess, flag == Some(false) && !lacks_status && has_succeeded);
    let word = first_word(datum);
    let is_failed_cas =
        context.signature == Signature::Cas && outcome.ending == Ending::Fail && !outcome.mismatch;
    facts.note(
        Fact::MismatchWord,
        is_failed_cas
            && matches!(
                word.map(ErrorKind::from_text),
                Some(ErrorKind::Mismatch | ErrorKind::HintsAtMismatch)
            ),
    );
    if !lacks_status {
        return;
    }
    match (datum, word.and_then(StatusWord::parse)) {
        (_, Some(StatusWord::Ended(Ending::Ok))) | (Datum::Value(Value::Int(200)), _) => {
            facts.note(Fact::SuccessWord, true)
        }
        (_, Some(StatusWord::Ended(_) | StatusWord::Unsuccessful | StatusWord::Error(_))) => {
            facts.note(Fact::FailureWord, true)
        }
        (Datum::Value(Value::Int(number)), _) => facts.note(Fact::ErrorNumber, (-4095..0).contains(number)),
        _ => facts.note(Fact::OtherWord, flag != Some(false) && Moment::parse(datum).is_none()),
    }
}
