//! Accounts for the fields that were not used: names them, and refuses a file in which one of them may decide the verdict.
//!
//! ```text
//! op,key,write_value,read_value,start,end      no field holds the value, and `write_value` is filled for writes:
//! write,x,1,,0,5                               refuse, and suggest --map value=write_value,output=read_value
//! ```
//!
//! A field is in doubt if the file lacks a part, and the content of the field fits that part.

use super::columns::Columns;
use super::names::{Part, normalized};
use super::profile::{Fact, Profile, Tally};
use super::record::Scope;
use crate::format::error::{FormatError, quote, shortened};
use crate::format::source::Source;
use crate::hash::IndexMap;

/// The largest number of fields that a message names.
const NAMED_MAX: usize = 3;
/// A field that differs in at least this many operations, and in all, names them: no test uses each key only once.
const IDENTIFIERS_MIN: usize = 12;

/// The fields of a file, and what has been read from them.
#[derive(Debug, Default)]
pub(crate) struct FieldUsage {
    /// The profile of every field, in the order of their first appearance.
    pub(crate) fields: IndexMap<(Scope, String), Profile>,
    /// The set of the parts that have a field in some record.
    pub(crate) parts: u32,
    /// All records of clients.
    pub(crate) tally: Tally,
}

impl FieldUsage {
    /// Adds the usage of a later part of the file.
    pub(crate) fn merge(&mut self, later: Self) {
        self.parts |= later.parts;
        self.tally.add(later.tally);
        for (name, profile) in later.fields {
            self.fields.entry(name).or_default().merge(profile);
        }
    }

    /// Returns true if no record has a field for a part.
    pub(crate) fn lacks(&self, part: Part) -> bool {
        self.parts & part.bit() == 0
    }

    /// Returns the names of the fields with a content that was not used.
    pub(crate) fn unused(&self) -> Vec<String> {
        let unused = self.fields.iter().filter(|(_, profile)| profile.offset.is_some());
        unused.map(|((scope, name), _)| shortened(&scope.qualified(name), 40)).collect()
    }

    /// Refuses the file if an unused field may hold a part that it lacks. `has_intervals` is true if a record is an operation.
    pub(crate) fn check(
        &self,
        source: Source<'_>,
        given: &Columns,
        has_intervals: bool,
    ) -> Result<(), FormatError> {
        let mut doubts: Vec<(usize, String, Option<Part>)> = Vec::new();
        for ((scope, name), profile) in &self.fields {
            let Some(offset) = profile.offset.filter(|_| profile.tally.records > 0) else { continue };
            let is_counter = normalized(name) == "id" && !profile.tally.facts.has(Fact::Repeats);
            let part = self.doubt(*scope, profile.tally, has_intervals).filter(|_| !is_counter);
            // A number or a flag in the input or the output of an operation is a part of it that no model would see.
            if part.is_some()
                || (*scope != Scope::Top && !is_counter && profile.tally.facts.has(Fact::Quantity))
            {
                doubts.push((offset, scope.qualified(name), part));
            }
        }
        doubts.truncate(NAMED_MAX);
        if let Some((offset, ..)) = doubts.first() {
            return Err(source.error(*offset, refusal(&doubts, given)));
        }
        let lacks_values = [Part::Value, Part::New].into_iter().all(|part| self.lacks(part));
        if lacks_values && self.tally.facts.has(Fact::Stores) {
            let message = format!(
                "no field holds the values that are written; name it: {}",
                given.flag_with("value=FIELD")
            );
            return Err(source.error(0, message));
        }
        Ok(())
    }

    /// Returns the part that a field with this tally may hold.
    fn doubt(&self, scope: Scope, field: Tally, has_intervals: bool) -> Option<Part> {
        let label = || self.label(field, has_intervals);
        self.outcome(field)
            .or_else(|| self.value(scope, field))
            .or_else(label)
            .or_else(|| self.detail(scope, field))
    }

    /// Returns the part if a field has words that say how operations ended.
    fn outcome(&self, field: Tally) -> Option<Part> {
        let is = |fact| field.facts.has(fact);
        if is(Fact::MismatchWord) {
            return Some(Part::Error);
        }
        let is_error = self.lacks(Part::Error) && field.records < self.tally.records;
        let has_words = is(Fact::FailureWord) || (is(Fact::SuccessWord) && is(Fact::Varies));
        let has_codes = is(Fact::ErrorNumber) && is(Fact::Denial);
        (has_words || has_codes).then_some(if is_error { Part::Error } else { Part::Status })
    }

    /// Returns the part if a field is filled where an argument or a result is missing.
    fn value(&self, scope: Scope, field: Tally) -> Option<Part> {
        let (is, file_has) = (|fact| field.facts.has(fact), |fact| self.tally.facts.has(fact));
        let has_inputs = self.fields.keys().any(|(scope, _)| *scope == Scope::Input);
        let lacks_outputs =
            [Part::Output, Part::Status, Part::Error].into_iter().all(|part| self.lacks(part));
        if has_inputs && lacks_outputs && scope == Scope::Top && is(Fact::Collection) {
            return Some(Part::Output);
        }
        // A constant says nothing about any one operation, unless all of them have the same value.
        if field.records == self.tally.records && !is(Fact::Varies) && !self.lacks(Part::Value) {
            return None;
        }
        if scope != Scope::Output && is(Fact::LacksArgument) && !file_has(Fact::HasArgument) {
            return Some(Part::Value);
        }
        if scope != Scope::Input && is(Fact::LacksResult) && !file_has(Fact::HasResult) {
            return Some(Part::Output);
        }
        is(Fact::LacksSwap).then_some(if self.lacks(Part::Expected) { Part::Expected } else { Part::New })
    }

    /// Returns the part if a field behaves as a time, a process or a key does, and the file has none.
    fn label(&self, field: Tally, has_intervals: bool) -> Option<Part> {
        let (is, file_has) = (|fact| field.facts.has(fact), |fact| self.tally.facts.has(fact));
        let is_label = !is(Fact::Collection) && is(Fact::Varies) && !is(Fact::ChangesInOperation);
        if !has_intervals && field.records == self.tally.records {
            let is_clock = !is(Fact::NoTime) && !is(Fact::FallsInProcess) && is(Fact::Varies);
            let changes_order =
                !file_has(Fact::Invokes) || (is(Fact::GoesBack) && is(Fact::ChangesInOperation));
            if self.lacks(Part::Time) && is_clock && changes_order {
                return Some(Part::Time);
            }
            if self.lacks(Part::Process) && (is_label || !file_has(Fact::Invokes)) {
                return Some(Part::Process);
            }
        }
        let is_identifier = !is(Fact::Repeats) && field.beginnings >= IDENTIFIERS_MIN;
        let is_key = is_label && !is_identifier && field.beginnings == self.tally.beginnings;
        (is_key && self.lacks(Part::Key) && file_has(Fact::LacksKey)).then_some(Part::Key)
    }

    /// Returns the part if a field is a flag, or is filled only for some completions.
    fn detail(&self, scope: Scope, field: Tally) -> Option<Part> {
        let is = |fact| field.facts.has(fact);
        if is(Fact::Denial) && !is(Fact::NoFlag) {
            return Some(if is(Fact::LacksResult) && !is(Fact::Stores) {
                Part::Found
            } else {
                Part::Success
            });
        }
        let is_sparse = is(Fact::OtherWord) && field.records < self.tally.records;
        if is_sparse && scope != Scope::Input && self.lacks(Part::Error) {
            return Some(Part::Error);
        }
        let is_seen = !is(Fact::IsNoMismatch) && !is(Fact::Collection) && !is(Fact::Sentence);
        (is_seen && self.lacks(Part::Actual)).then_some(Part::Actual)
    }
}

/// Returns the message for fields in doubt, each with the part that it may hold.
fn refusal(doubts: &[(usize, String, Option<Part>)], given: &Columns) -> String {
    let list = |each: &dyn Fn(&str, Option<Part>) -> Option<String>, separator: &str| {
        doubts.iter().filter_map(|(_, name, part)| each(name, *part)).collect::<Vec<_>>().join(separator)
    };
    let names = list(&|name, _| Some(quote(name)), ", ");
    let meant = list(&|name, part| Some(format!("{}={name}", part?.name())), ",");
    let ignored = given.flag_with(&list(&|name, _| Some(format!("ignore={name}")), ","));
    let (subject, it) = if doubts.len() == 1 {
        (format!("field {names} is"), "it")
    } else {
        (format!("fields {names} are"), "them")
    };
    let cause = format!("the {subject} not known, and may change the verdict");
    match meant.is_empty() {
        true => format!("{cause}, because no built-in model has {it}; to judge without {it}, add {ignored}"),
        false => format!(
            "{cause}; to use {it}, add {}; to judge without {it}, add {ignored}",
            given.flag_with(&meant)
        ),
    }
}
