//! Detects whether the operations of a JSON file are Rust enums, as serde writes them, and how they are laid out.
//!
//! JSON does not tell a variant from a struct with one field, a unit variant from a string, or a tuple from a list. A
//! sample of the file decides.

use super::json_objects::JsonObjects;
use crate::format::fields::columns::Columns;
use crate::format::fields::names::{Part, Role, normalized};
use crate::format::fields::record::Scope;
use crate::format::fields::words::StatusWord;
use crate::format::functions::{Signature, is_nemesis, known_name};
use crate::hash::HashSet;
use crate::json_text::{fields, items, split_value};

/// The field names recognized for an operation's input object.
pub(super) const INPUT_NAMES: [&str; 4] = ["input", "request", "args", "in"];
/// The maximum number of objects and bytes in which the first enum must appear.
const SEARCHED_MAX: (usize, usize) = (200, 1 << 16);
/// The number of objects that show how the enums are laid out. More are sampled until one is a read.
const SAMPLED_MIN: usize = 1_000;
/// The number of objects around a returned value, including itself, as in `{"Ok": {"Value": {"id": 1}}}`.
const RESULT_DEPTH_MAX: usize = 3;
/// The field of Squall's `Operation` that holds its `Completion`.
pub(super) const COMPLETION: &str = "completion";

/// The names and the JSON text of an object's fields.
pub(super) type RawFields<'a> = Vec<(&'a str, &'a str)>;

/// A value of an enum. Its parts are JSON text.
pub(super) struct Variant<'a> {
    /// The name in quotation marks.
    pub(super) tag: &'a str,
    /// The field that holds an internal tag.
    pub(super) tag_field: Option<&'a str>,
    pub(super) content: Content<'a>,
}

pub(super) enum Content<'a> {
    /// The only field of a newtype variant, the array of a tuple variant, or the object of a struct variant. It is
    /// `null` for a unit variant.
    Whole(&'a str),
    /// The fields beside an internal tag.
    Fields(RawFields<'a>),
}

impl<'a> Variant<'a> {
    pub(super) fn unit(json: &'a str) -> Option<Self> {
        json.starts_with('"').then_some(Self { tag: json, tag_field: None, content: Content::Whole("null") })
    }

    /// Parses an object that has an internal tag, or whose only field may be an external tag.
    pub(super) fn tagged(json: &'a str, given: &Columns) -> Option<Self> {
        let mut all = fields(json)?;
        let is_tag = |(name, value): &(&str, &str)| {
            given.role(Scope::Input, name).part() == Some(Part::F) && value.starts_with('"')
        };
        if let Some(position) = all.iter().position(is_tag) {
            let (field, tag) = all.remove(position);
            return Some(Self { tag, tag_field: Some(field), content: Content::Fields(all) });
        }
        match all[..] {
            [(name, content)] if name.starts_with(char::is_alphabetic) => {
                let (tag, _) = split_value(&json[1..]).ok()?;
                Some(Self { tag, tag_field: None, content: Content::Whole(content) })
            }
            _ => None,
        }
    }

    pub(super) fn name(&self) -> &'a str {
        self.tag.trim_matches('"')
    }

    pub(super) fn signature(&self, given: &Columns) -> Signature {
        Signature::from_name(given.function(self.name()).unwrap_or(&known_name(self.name())))
    }
}

/// Returns the name and the JSON text of the field that is preferred for `part`.
fn field_for<'a>(part: Part, object: &RawFields<'a>, given: &Columns) -> Option<(&'a str, &'a str)> {
    let ranked = object.iter().filter_map(|field| match given.role(Scope::Top, field.0) {
        Role::Holds { part: held, rank, .. } if held == part => Some((rank, *field)),
        _ => None,
    });
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, field)| field)
}

/// Returns true if a record is a fault event, whose fields may hold anything.
pub(super) fn is_fault(object: &RawFields<'_>, given: &Columns) -> bool {
    field_for(Part::Process, object, given).is_some_and(|(_, name)| is_nemesis(name.trim_matches('"')))
}

/// How a file uses enums.
#[derive(Debug)]
pub(crate) struct EnumLayout {
    pub(super) given: Columns,
    /// True if a model program interprets the results, which are then only taken out of their `Result`.
    pub(super) keeps_results: bool,
    /// The field that holds the operation.
    pub(super) operation: String,
    /// The field that holds the result. If there is none, the content of a read is the value that it returned.
    pub(super) result: Option<String>,
    /// True if the first unnamed field of each operation is its key, as in `Get("x")` and `Put("x", 1)`.
    pub(super) is_keyed: bool,
    /// True if results are Rust's `Result`s.
    pub(super) has_rust_results: bool,
    /// Whether results are enums, so that a string is a unit variant: outside of `Ok`, and inside of it.
    has_variants: [bool; 2],
    /// The field names of the objects that operations write. A result with such a field is a value, not a variant.
    written_names: HashSet<String>,
    /// The field names of the objects in results. Inside an operation, they belong to a value, not to its arguments.
    returned_names: HashSet<String>,
}

impl EnumLayout {
    /// Returns the layout of a file whose operations are enums, or `None` for any other file.
    pub(super) fn detect(mut objects: JsonObjects<'_>, given: &Columns, keeps_results: bool) -> Option<Self> {
        let (mut sample, mut operation, mut has_read) = (Vec::new(), None, false);
        while let Ok(Some(line)) = objects.next() {
            let is_late = sample.len() >= SEARCHED_MAX.0 || line.offset > SEARCHED_MAX.1;
            if (operation.is_none() && is_late) || (sample.len() >= SAMPLED_MIN && has_read) {
                break;
            }
            let text = line.text.trim_start();
            sample.push(text);
            if operation.is_none() && text.rfind('{') == Some(0) {
                continue;
            }
            let Some(object) = fields(text).filter(|object| !is_fault(object, given)) else { continue };
            operation = operation.or_else(|| operation_field(&object, given, keeps_results));
            let variant = operation.and_then(|name| operation_in(&object, name, given));
            has_read |= variant.is_some_and(|variant| variant.signature(given) == Signature::Query);
        }
        let operation = operation?.to_owned();
        let sample = sample.into_iter().filter_map(fields).filter(|object| !is_fault(object, given));
        Some(Self::from_sample(&sample.collect::<Vec<_>>(), operation, given, keeps_results))
    }

    fn from_sample(
        sample: &[RawFields<'_>],
        operation: String,
        given: &Columns,
        keeps_results: bool,
    ) -> Self {
        let operations: Vec<Variant<'_>> =
            sample.iter().filter_map(|object| operation_in(object, &operation, given)).collect();
        let result = result_field(sample, &operation, given);
        let mut layout = Self {
            given: given.clone(),
            keeps_results,
            is_keyed: is_keyed(&operations, result.is_some(), given),
            operation,
            result: result.map(str::to_owned),
            has_rust_results: false,
            has_variants: [false; 2],
            written_names: HashSet::default(),
            returned_names: HashSet::default(),
        };
        let results =
            || sample.iter().flatten().filter(|(name, _)| Some(*name) == result).map(|field| field.1);
        let mut nested: Vec<&str> = results().collect();
        for _ in 0..RESULT_DEPTH_MAX {
            let named: RawFields<'_> = nested.into_iter().filter_map(fields).flatten().collect();
            layout.returned_names.extend(named.iter().map(|(name, _)| (*name).to_owned()));
            nested = named.into_iter().map(|(_, json)| json).collect();
        }
        for variant in &operations {
            let arguments = match &variant.content {
                Content::Fields(named) => named.iter().map(|(_, json)| *json).collect(),
                Content::Whole(json) => match fields(json) {
                    Some(named) if layout.are_arguments(&named) => named.iter().map(|it| it.1).collect(),
                    _ => items(json).unwrap_or_else(|| vec![json]),
                },
            };
            let names = arguments.into_iter().filter_map(fields).flatten();
            layout.written_names.extend(names.map(|(name, _)| name.to_owned()));
        }
        for json in results() {
            let Some(outer) = layout.result_variant(json, 0) else { continue };
            layout.has_variants[0] = true;
            layout.has_rust_results |= outer.name() == "Ok";
            if let Content::Whole(content) = outer.content
                && outer.name().eq_ignore_ascii_case("ok")
            {
                layout.has_variants[1] |= layout.result_variant(content, 1).is_some();
            }
        }
        layout
    }

    /// Returns the variant that a result is, or `None` if it is a value or a struct. `depth` is 1 inside of `Ok`.
    pub(super) fn result_variant<'a>(&self, json: &'a str, depth: usize) -> Option<Variant<'a>> {
        let Some(all) = fields(json) else {
            let has_variants = self.has_variants[depth] || (depth == 0 && self.has_completions());
            return if has_variants { Variant::unit(json) } else { None };
        };
        if self.is_written(&all) {
            return None;
        }
        let variant = Variant::tagged(json, &self.given)?;
        // A struct with one field looks like a variant.
        let is_struct = match (&variant.content, self.given.role(Scope::Output, variant.name()).part()) {
            _ if ["Ok", "Err"].contains(&variant.name()) || (depth == 0 && self.has_completions()) => false,
            (Content::Whole(flag), Some(Part::Success | Part::Found | Part::Changed | Part::Unknown)) => {
                ["true", "false"].contains(flag)
            }
            (Content::Whole(error), Some(Part::Error)) => ["null", r#""""#].contains(error),
            (Content::Whole(_), Some(Part::Version | Part::Status)) => true,
            _ => false,
        };
        if is_struct { None } else { Some(variant) }
    }

    /// Returns true if the records are Squall's own `Operation`s.
    fn has_completions(&self) -> bool {
        self.result.as_deref() == Some(COMPLETION)
    }

    /// Returns true for the fields of a struct variant, and false for those of a value inside a newtype variant.
    pub(super) fn are_arguments(&self, object: &RawFields<'_>) -> bool {
        let is_argument = |(name, _): &(&str, &str)| {
            !self.returned_names.contains(*name) || self.given.role(Scope::Input, name).part().is_some()
        };
        object.is_empty() || object.iter().any(is_argument)
    }

    /// Returns true if an object looks like the values that operations write.
    pub(super) fn is_written(&self, object: &RawFields<'_>) -> bool {
        object.iter().all(|(name, _)| self.written_names.contains(*name))
    }
}

/// Returns the name of the field that holds the operation, if this record shows that operations are enums.
fn operation_field<'a>(object: &RawFields<'a>, given: &Columns, keeps_results: bool) -> Option<&'a str> {
    if let Some((name, json)) = field_for(Part::F, object, given) {
        let is_completed = object.iter().any(|field| is_completion(field) && field.1.starts_with('{'));
        return (json.starts_with('{') || is_completed).then_some(name);
    }
    // A model program needs no operation name, and the type may be one.
    let has_name = field_for(Part::Type, object, given)
        .is_some_and(|(_, json)| StatusWord::parse(json.trim_matches('"')).is_none());
    if keeps_results || has_name {
        return None;
    }
    let (name, json) = object.iter().find(|(name, _)| INPUT_NAMES.contains(&normalized(name).as_str()))?;
    let variant = Variant::tagged(json, given)?;
    let is_external = matches!(variant.content, Content::Whole(_));
    (is_external && variant.signature(given) != Signature::Other).then_some(name)
}

fn operation_in<'a>(object: &RawFields<'a>, field: &str, given: &Columns) -> Option<Variant<'a>> {
    let (_, json) = object.iter().find(|(name, _)| *name == field)?;
    Variant::unit(json).or_else(|| Variant::tagged(json, given))
}

/// Returns true for the field of Squall's own `Operation` that says how it ended. Elsewhere, that name is a time.
fn is_completion((name, json): &(&str, &str)) -> bool {
    let is_ok = || matches!(fields(json).as_deref(), Some([("ok", _)]));
    *name == COMPLETION && ([r#""fail""#, r#""info""#].contains(json) || is_ok())
}

/// Returns the name of the field that holds the results.
fn result_field<'a>(sample: &[RawFields<'a>], operation: &str, given: &Columns) -> Option<&'a str> {
    if sample.iter().flatten().any(is_completion) {
        return Some(COMPLETION);
    }
    let holding = |part: Part| sample.iter().filter_map(move |object| field_for(part, object, given));
    let mut candidates = holding(Part::Output)
        .chain(holding(Part::Status).filter(|(_, json)| json.starts_with('{')))
        .chain(holding(Part::Value).filter(|(name, _)| *name != operation));
    candidates.next().map(|(name, _)| name)
}

/// Returns true if the unnamed fields of operations begin with a key.
fn is_keyed(operations: &[Variant<'_>], has_results: bool, given: &Columns) -> bool {
    let unnamed = |signatures: [Signature; 2]| {
        let fitting = operations.iter().filter(move |variant| signatures.contains(&variant.signature(given)));
        fitting.filter_map(|variant| match variant.content {
            Content::Whole(json) if json != "null" && !json.starts_with('{') => Some(json),
            _ => None,
        })
    };
    if has_results {
        return unnamed([Signature::Query, Signature::Delete]).next().is_some();
    }
    let mut contents = unnamed([Signature::Query, Signature::Store]).peekable();
    contents.peek().is_some() && contents.all(|json| items(json).is_some_and(|items| items.len() == 2))
}
