//! Collects statistics about a file's records and unknown fields. Statistics from several chunks can be merged.

use super::outcome::Outcome;
use super::words::{ErrorKind, StatusWord, first_word};
use crate::format::assembly::events::Process;
use crate::format::functions::Signature;
use crate::format::raw::Ending;
use crate::format::syntax::datum::Datum;
use crate::format::syntax::times::Timestamp;
use crate::hash::{HashMap, HashSet};
use crate::value::Value;

/// A bit set of properties, each observed in at least one record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Facts(u32);

/// A property of a record or of one of its field values, used to guess what unknown fields mean.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fact {
    /// The record is an invocation.
    Invokes,
    /// The record starts an operation that stores or adds a single value.
    TakesValue,
    /// The record contains the argument of a store or add operation.
    HasArgument,
    /// The argument of a store or add operation is missing or zero.
    LacksArgument,
    /// The record is a compare-and-set that is missing its expected-value or new-value field.
    LacksSwap,
    /// The record starts a non-transactional operation whose value is not a key-value pair.
    LacksKey,
    /// The record completes a write or another operation that requires a value.
    Stores,
    /// The record contains a query result.
    HasResult,
    /// The record completes a query whose result is missing or zero.
    LacksResult,
    /// The record completes an operation but has no type or status giving the outcome.
    LacksStatus,
    /// The record completes an operation with any outcome other than a compare-and-set mismatch.
    IsNoMismatch,
    /// The record does not complete a compare-and-set.
    CompletesNoCas,
    /// The field value is a collection.
    Collection,
    /// The field value is non-zero and is not a string or keyword.
    Quantity,
    /// The field value contains several words.
    Sentence,
    /// The field value is not a timestamp.
    NoTime,
    /// The field value is not a boolean (true, false, 1 or 0).
    NoFlag,
    /// The field is false in a record where that could mean failure or an absent key.
    Denial,
    /// The field is false even though the status reports success. Applies to writes and to reads that returned a value.
    DeniesSuccess,
    /// The field value is a failure keyword, and the record has no status.
    FailureWord,
    /// The field value is a success keyword, and the record has no status.
    SuccessWord,
    /// The field value is a negative `errno`, and the record has no status.
    ErrorNumber,
    /// The field value is `true` or unrecognized text, and the record has no status.
    OtherWord,
    /// The field reports a compare-and-set mismatch that no other field in the record indicates.
    MismatchWord,
    /// The field value differs from the first value seen.
    Varies,
    /// The record starts an operation with the same field value as an earlier operation.
    Repeats,
    /// The field value is less than in an earlier record.
    GoesBack,
    /// The field value is less than the previous value from the same process.
    FallsInProcess,
    /// The field value differs between an invocation and its completion.
    ChangesInOperation,
}

impl Facts {
    /// Adds `fact` to the set if `is_true` is true.
    #[inline]
    pub(crate) fn note(&mut self, fact: Fact, is_true: bool) {
        self.0 |= u32::from(is_true) << fact as u32;
    }

    /// Returns true if the set contains `fact`.
    pub(crate) fn has(self, fact: Fact) -> bool {
        self.0 & (1 << fact as u32) != 0
    }
}

/// Statistics for a group of records: how many there are, and which properties were observed in them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) records: usize,
    /// The number of records that begin an operation.
    pub(crate) beginnings: usize,
    pub(crate) facts: Facts,
}

impl Tally {
    /// Adds the counts and observed properties from `other`.
    #[inline]
    pub(crate) fn add(&mut self, other: Self) {
        self.records += other.records;
        self.beginnings += other.beginnings;
        self.facts.0 |= other.facts.0;
    }
}

/// The properties of a mapped record, apart from its values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordSummary {
    /// The counts and observed properties for this record alone.
    pub(crate) tally: Tally,
    pub(crate) signature: Signature,
    /// The operation's outcome, or `None` for an invocation.
    pub(crate) outcome: Option<Outcome>,
}

/// Information about the record that a field value came from.
pub(crate) struct Context<'c> {
    pub(crate) summary: RecordSummary,
    pub(crate) offset: usize,
    pub(crate) process: &'c Process<'c>,
}

/// A set of field values. Integers that only rise, as those of a field that numbers the records, are not hashed.
#[derive(Debug, Default)]
struct DistinctValues {
    /// The integers that exceeded all earlier ones.
    rising: Vec<i64>,
    others: HashSet<Option<Value>>,
}

impl DistinctValues {
    /// Adds a value, and returns true if it is new.
    #[inline]
    fn insert(&mut self, value: Option<Value>) -> bool {
        match value {
            Some(Value::Int(number)) if self.rising.last().is_none_or(|last| *last < number) => {
                self.rising.push(number);
                true
            }
            Some(Value::Int(number)) if self.rising.binary_search(&number).is_ok() => false,
            other => self.others.insert(other),
        }
    }

    fn into_values(self) -> impl Iterator<Item = Option<Value>> {
        self.rising.into_iter().map(|number| Some(Value::Int(number))).chain(self.others)
    }
}

/// Statistics about a field that the reader does not use.
#[derive(Debug, Default)]
pub(crate) struct Profile {
    /// The byte offset of the first record with an unused value in this field.
    pub(crate) offset: Option<usize>,
    /// Statistics for the records that set this field. Empty if the field name is recognized.
    pub(crate) tally: Tally,
    /// True for a field such as `index`, which can only be a key.
    pub(crate) is_position: bool,
    first: Option<Option<Value>>,
    /// The first and the latest timestamp seen in the field.
    times: Option<(Timestamp, Timestamp)>,
    /// The values seen in records that start an operation, collected until the first duplicate.
    begun: DistinctValues,
    /// The field's most recent value in each process.
    last: HashMap<Process<'static>, (Option<Value>, Option<Timestamp>)>,
}

impl Profile {
    /// Updates the statistics with `datum`, the field's value in one record.
    pub(crate) fn add(&mut self, datum: &Datum<'_>, context: &Context<'_>) {
        if datum.is_nil() || datum.word() == Some("") {
            return;
        }
        self.offset.get_or_insert(context.offset);
        self.tally.add(context.summary.tally);
        let (value, time) = (datum.to_value(), Timestamp::parse(datum));
        let facts = &mut self.tally.facts;
        facts.note(
            Fact::CompletesNoCas,
            context.summary.signature != Signature::Cas || context.summary.outcome.is_none(),
        );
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
        if context.summary.tally.beginnings > 0 && !facts.has(Fact::Repeats) {
            facts.note(Fact::Repeats, !self.begun.insert(value.clone()));
        }
        if let Some((before, then)) = self.last.insert(context.process.to_static(), (value.clone(), time)) {
            facts.note(Fact::FallsInProcess, time < then);
            facts.note(Fact::ChangesInOperation, context.summary.tally.beginnings == 0 && before != value);
        }
    }

    /// Like [`add`](Self::add), for a field that matters only if operations share its values.
    pub(crate) fn add_position(&mut self, datum: &Datum<'_>, context: &Context<'_>) {
        let value = datum.to_value();
        self.is_position = true;
        self.offset.get_or_insert(context.offset);
        self.tally.add(context.summary.tally);
        self.tally.facts.note(Fact::Varies, *self.first.get_or_insert_with(|| value.clone()) != value);
        if !self.tally.facts.has(Fact::Repeats) {
            self.tally.facts.note(Fact::Repeats, !self.begun.insert(value));
        }
    }

    /// Returns true for a field that only numbers the records.
    pub(crate) fn is_numbering(&self) -> bool {
        self.is_position && !(self.tally.facts.has(Fact::Repeats) && self.tally.facts.has(Fact::Varies))
    }

    /// Merges in the same field's statistics from a later chunk of the file.
    pub(crate) fn merge(&mut self, later: Self) {
        (self.offset, self.is_position) =
            (self.offset.or(later.offset), self.is_position || later.is_position);
        self.tally.add(later.tally);
        let are_new = later.begun.into_values().all(|value| self.begun.insert(value));
        self.tally.facts.note(Fact::Repeats, !are_new);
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

/// Records whether a field value could indicate the operation's outcome.
fn note_words(facts: &mut Facts, datum: &Datum<'_>, context: &Context<'_>) {
    let flag = datum.flag();
    facts.note(Fact::NoFlag, flag.is_none());
    let Some(outcome) = context.summary.outcome else { return };
    let lacks_status = context.summary.tally.facts.has(Fact::LacksStatus);
    let has_flags = matches!(context.summary.signature, Signature::Cas | Signature::Lock)
        || context.summary.tally.facts.has(Fact::LacksResult);
    facts.note(
        Fact::Denial,
        flag == Some(false) && (lacks_status || (has_flags && outcome.ending == Ending::Ok)),
    );
    let has_succeeded =
        context.summary.tally.facts.has(Fact::HasResult) || context.summary.tally.facts.has(Fact::Stores);
    facts.note(Fact::DeniesSuccess, flag == Some(false) && !lacks_status && has_succeeded);
    let word = first_word(datum);
    let is_failed_cas =
        context.summary.signature == Signature::Cas && outcome.ending == Ending::Fail && !outcome.mismatch;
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
        _ => facts.note(Fact::OtherWord, flag != Some(false) && Timestamp::parse(datum).is_none()),
    }
}
