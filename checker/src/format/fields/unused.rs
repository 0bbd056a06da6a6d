//! Reports unused fields, and records an ambiguity for each one that could affect the verdict.
//!
//! ```text
//! op,key,write_value,read_value,start,end      no field holds the value, and `write_value` is filled for writes:
//! write,x,1,,0,5                               reject, and suggest --map value=write_value,output=read_value
//! ```
//!
//! A field is ambiguous if its values look like an operation attribute that the file is missing, such as the key. A
//! history is meaningless without arguments and results, so the file is rejected immediately if an unused field might
//! contain them.

use super::columns::Columns;
use super::names::{Part, hinted_part, normalized};
use super::profile::{Fact, Profile, Tally};
use super::record::Scope;
use crate::format::ambiguity::{Ambiguity, Choice, Rejection, Strictness};
use crate::format::error::{quote, shortened};
use crate::format::source::Source;
use crate::hash::{IndexMap, IndexSet};
use crate::sort::SharedSort;

/// The maximum number of fields listed in a message.
const NAMED_MAX: usize = 4;
/// The minimum number of operations needed to conclude that a field with no repeated values is an id rather than a key.
/// No test uses each key only once.
const IDENTIFIERS_MIN: usize = 12;

/// Tracks a file's fields and how they were used.
#[derive(Debug, Default)]
pub(crate) struct FieldUsage {
    /// Statistics for each field, in order of first appearance.
    pub(crate) fields: IndexMap<(Scope, String), Profile>,
    /// A bit set of the operation attributes (key, value and so on) present in at least one record.
    pub(crate) parts: u32,
    /// Combined statistics for all client records.
    pub(crate) tally: Tally,
}

impl FieldUsage {
    /// Merges in the field statistics from a later chunk of the file.
    pub(crate) fn merge(&mut self, later: Self) {
        self.parts |= later.parts;
        self.tally.add(later.tally);
        for (name, profile) in later.fields {
            self.fields.entry(name).or_default().merge(profile);
        }
    }

    /// Returns true if the attribute `part` is missing from every record.
    pub(crate) fn lacks(&self, part: Part) -> bool {
        self.parts & part.bit() == 0
    }

    /// Returns the names of the fields that had unused values.
    pub(crate) fn unused(&self) -> Vec<String> {
        let unused =
            self.fields.iter().filter(|(_, profile)| profile.offset.is_some() && !profile.is_numbering());
        unused.map(|((scope, name), _)| shortened(&scope.qualified(name), 40)).collect()
    }

    /// Returns an ambiguity for each unused field that may contain a missing operation attribute, such as the key.
    /// `has_intervals` is true if each record is a whole operation.
    ///
    /// # Errors
    /// Rejects the file if an unused field may contain an argument or a result.
    pub(crate) fn ambiguities(
        &self,
        source: Source<'_>,
        given: &Columns,
        has_intervals: bool,
    ) -> Result<Vec<Ambiguity>, Rejection> {
        let (mut ambiguities, mut needed) = (Vec::new(), Vec::new());
        for ((scope, short_name), profile) in &self.fields {
            if profile.tally.records == 0 || profile.is_numbering() {
                continue;
            }
            let Some(offset) = profile.offset else { continue };
            let (field, name) = (profile.tally, scope.qualified(short_name));
            if profile.is_position {
                let is_key = self.label(field, true) == Some(Part::Key);
                ambiguities.extend(is_key.then(|| ambiguity(offset, &name, &[Part::Key])));
                continue;
            }
            // Alongside `swapped`, an `ok` that is never false only means that a reply arrived.
            let is_flag = given.role(*scope, short_name).part() == Some(Part::Success)
                && !field.facts.has(Fact::NoFlag);
            let is_counter = normalized(short_name) == "id" && !field.facts.has(Fact::Repeats);
            if is_counter || (is_flag && !field.facts.has(Fact::Denial)) {
                continue;
            }
            let (outcome, value) = (self.outcome(field), self.value(*scope, field));
            let others = [outcome, self.label(field, has_intervals), self.detail(*scope, field)];
            // An operation's input cannot indicate its outcome.
            let flags = self.flags(field).into_iter().filter(|_| *scope != Scope::Input);
            let parts: IndexSet<Part> = others.into_iter().flatten().chain(flags).collect();
            let mut parts: Vec<Part> = parts.into_iter().collect();
            let hint = hinted_part(short_name).or(is_flag_of_swaps(field).then_some(Part::Success));
            parts.sort_shared_by_key(|part| Some(*part) != hint);
            // A number or flag inside the input or output belongs to the operation, but no model would see it.
            let is_quantity = *scope != Scope::Top && field.facts.has(Fact::Quantity);
            if value.is_some() || is_quantity {
                let value = value.map(|part| value_part(part, hint, field));
                let part = outcome.or(value).or(parts.first().copied());
                needed.push(NeededField { profile, offset, name, part });
            } else if !parts.is_empty() {
                ambiguities.push(ambiguity(offset, &name, &parts));
            }
        }
        if !needed.is_empty() {
            return Err(needed_field_rejection(source, &needed, given));
        }
        let lacks_values = [Part::Value, Part::New].into_iter().all(|part| self.lacks(part));
        if lacks_values && self.tally.facts.has(Fact::Stores) {
            let rejection = Rejection::from(source.error(0, "no field holds the values that are written"));
            return Err(rejection.with_advice(format!("name it: {}", given.flag_with("value=FIELD"))));
        }
        Ok(ambiguities)
    }

    /// Guesses whether an unknown field is the error or the status, based on the outcome keywords or codes in it.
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

    /// Guesses which argument or result an unknown field contains, based on what is missing from the records that set
    /// it.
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

    /// Guesses whether an unknown field is the timestamp, process or key that the file is missing.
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

    /// Returns the possible meanings of an unknown boolean field, such as "succeeded" or "found", most likely first.
    fn flags(&self, field: Tally) -> Vec<Part> {
        let is = |fact| field.facts.has(fact);
        // Jepsen's tests add flags to operations that have simply succeeded.
        let is_note = is(Fact::DeniesSuccess) && self.tally.facts.has(Fact::Invokes);
        match is(Fact::LacksResult) && !is(Fact::Stores) {
            // Go leaves out a flag that is false.
            _ if !is(Fact::Denial) && is_flag_of_swaps(field) => vec![Part::Success],
            _ if !is(Fact::Denial) || is(Fact::NoFlag) || is_note => Vec::new(),
            true => vec![Part::Found, Part::Success, Part::Unknown],
            false => vec![Part::Success, Part::Found, Part::Unknown],
        }
    }

    /// Guesses whether an unknown field that only some completions set is an error message or the value that a failed
    /// compare-and-set observed.
    fn detail(&self, scope: Scope, field: Tally) -> Option<Part> {
        let is = |fact| field.facts.has(fact);
        let is_sparse = is(Fact::OtherWord) && field.records < self.tally.records;
        if is_sparse && scope != Scope::Input && self.lacks(Part::Error) {
            return Some(Part::Error);
        }
        let is_seen = !is(Fact::IsNoMismatch) && !is(Fact::Collection) && !is(Fact::Sentence);
        (is_seen && self.lacks(Part::Actual)).then_some(Part::Actual)
    }
}

/// Returns true if the field is a flag that appears only in compare-and-set completions.
fn is_flag_of_swaps(field: Tally) -> bool {
    !field.facts.has(Fact::NoFlag)
        && !field.facts.has(Fact::CompletesNoCas)
        && field.facts.has(Fact::IsNoMismatch)
}

/// Returns the ambiguity of an unknown field that may hold one of `parts`.
fn ambiguity(offset: usize, name: &str, parts: &[Part]) -> Ambiguity {
    let ignored = Choice::new(vec![("ignore", name.to_owned())]);
    let choices = [ignored].into_iter().chain(parts.iter().map(|part| read_as(*part, name))).collect();
    let question = format!("the field {} is not known", quote(name));
    Ambiguity { likely: 1, drops_field: true, ..Ambiguity::new(offset, question, choices) }
}

/// Returns the interpretation that maps the unknown field `name` to the attribute `part`.
fn read_as(part: Part, name: &str) -> Choice {
    let strictness = match part {
        Part::Error | Part::Status => Strictness::OtherOutcomes,
        _ => Strictness::Unrelated,
    };
    Choice { pairs: vec![(part.name(), name.to_owned())], strictness }
}

/// An unknown field that must be mapped or ignored before the file can be read.
struct NeededField<'p> {
    profile: &'p Profile,
    offset: usize,
    name: String,
    /// The operation attribute that the field most likely holds.
    part: Option<Part>,
}

/// Refines the guess `part` for an unknown field. A field that only compare-and-sets use holds one or both operands.
fn value_part(part: Part, hint: Option<Part>, field: Tally) -> Part {
    match part {
        _ if !field.facts.has(Fact::LacksSwap) || field.facts.has(Fact::TakesValue) => part,
        _ if field.facts.has(Fact::Collection) => Part::Value,
        _ if part == Part::New || hint == Some(Part::New) => Part::New,
        _ => Part::Expected,
    }
}

/// Returns the field whose name and shape fit `part` better than those of all other fields, if there is one.
fn best_field<'f>(fields: &'f [NeededField<'_>], part: Part) -> Option<&'f str> {
    let support = |field: &NeededField<'_>| {
        let is_only_in_reads = part == Part::Output && !field.profile.tally.facts.has(Fact::Stores);
        usize::from(hinted_part(&field.name) == Some(part)) + usize::from(is_only_in_reads)
    };
    let candidates = fields.iter().filter(|field| field.part == Some(part));
    let best = candidates.clone().max_by_key(|field| support(field))?;
    (candidates.filter(|field| support(field) == support(best)).count() == 1).then_some(&best.name)
}

/// Builds the error for a file whose unknown fields may hold arguments or results. It proposes one field, because
/// rereading the file shows which others are still needed.
fn needed_field_rejection(source: Source<'_>, fields: &[NeededField<'_>], given: &Columns) -> Rejection {
    let ignored = fields.iter().map(|field| ("ignore", field.name.clone())).collect();
    let names = fields.iter().take(NAMED_MAX).map(|field| quote(&field.name)).collect::<Vec<_>>().join(", ");
    let (subject, it, purposes) = match fields.len() {
        1 => (format!("field {names} is"), "it", ["to use it", "to check without it"]),
        _ => (format!("fields {names} are"), "them", ["to use them", "to check without them"]),
    };
    let cause = format!("the {subject} not known, and may change the verdict");
    let mut rejection = Rejection::from(source.error(fields[0].offset, cause));
    if let Some(part) = fields.iter().filter_map(|field| field.part).min() {
        let Some(name) = best_field(fields, part) else {
            let flag = given.flag_with(&format!("{}=FIELD,ignore=FIELD", part.name()));
            return rejection.with_advice(format!("name or ignore them: {flag}"));
        };
        rejection = rejection.with_remedies(purposes[0], [vec![(part.name(), name.to_owned())]]);
    } else {
        rejection.error.message += &format!(", because no built-in model has {it}");
    }
    rejection.with_remedies(purposes[1], [ignored])
}
