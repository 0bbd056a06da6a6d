//! Expands Rust enums, as serde writes them, into the fields of a record.
//!
//! ```text
//! "op": {"Put": {"key": "x", "value": 1}}          op = Put, Input.key = x, Input.value = 1
//! "op": {"type": "Get", "key": "x"}                Input.type = Get, Input.key = x
//! "result": {"Ok": {"Value": 1}}                   status = ok, result = 1
//! "result": {"Redirect": 2}                        status = Redirect, result = 2
//! ```
//!
//! A variant of a result that is not known to mean success becomes the status, so its content is never silently taken
//! for the value of a read.

use std::borrow::Cow;

use super::enum_layout::{COMPLETION, Content, EnumLayout, RawFields, Variant, is_fault};
use crate::format::fields::names::{Part, normalized};
use crate::format::fields::record::{Field, Record, Scope};
use crate::format::fields::words::{ErrorKind, StatusWord};
use crate::format::functions::Signature;
use crate::format::raw::Ending;
use crate::format::syntax::cell;
use crate::format::syntax::datum::Datum;
use crate::format::syntax::json::parse_datum;
use crate::json_text::{fields, items};

/// Replaces the operation and the result in `record`, which was parsed from `text`, by their parts.
pub(super) fn expand<'a>(layout: &EnumLayout, text: &'a str, record: &mut Record<'a>) {
    let Some(object) = fields(text.trim_start()).filter(|object| !is_fault(object, &layout.given)) else {
        return;
    };
    let mut expansion = Expansion { layout, record, function: "", signature: Signature::Other };
    if let Some((name, json)) = object.iter().find(|(name, _)| *name == layout.operation) {
        expansion.operation(name, json);
    }
    let result = object.iter().find(|(name, _)| Some(*name) == layout.result.as_deref());
    if let Some((name, json)) = result {
        expansion.result(name, json);
    }
    // Beside `Some(Ok(1))`, `None` may mean that no response arrived, rather than that a key is absent.
    if layout.has_rust_results && result.is_none_or(|(_, json)| *json == "null") {
        expansion.set_status(r#""no result""#);
    }
}

/// Returns true for the name of a response such as `ReadOk` or `write_ok`.
fn is_named_ok(variant: &str) -> bool {
    let request = variant.strip_suffix("Ok").or_else(|| variant.strip_suffix("_ok"));
    request.is_some_and(|request| !normalized(request).ends_with("not"))
}

/// Adds the parts of one record's enums to it.
struct Expansion<'e, 'a> {
    layout: &'e EnumLayout,
    record: &'e mut Record<'a>,
    /// The name of the operation, if the record has one.
    function: &'a str,
    signature: Signature,
}

impl<'a> Expansion<'_, 'a> {
    fn push(&mut self, scope: Scope, name: &'a str, json: &'a str) {
        let (name, datum) = (Cow::Borrowed(name), parse_datum(json));
        self.record.fields.push(Field { scope, name, datum, written: json, is_blank: false });
    }

    fn push_all(&mut self, scope: Scope, fields: RawFields<'a>) {
        fields.into_iter().for_each(|(name, json)| self.push(scope, name, json));
    }

    fn remove(&mut self, name: &str) {
        self.record.fields.retain(|field| field.scope != Scope::Top || field.name != name);
    }

    fn part(&self, name: &str) -> Option<Part> {
        self.layout.given.role(Scope::Top, name).part()
    }

    fn operation(&mut self, name: &'a str, json: &'a str) {
        let given = &self.layout.given;
        let Some(variant) = Variant::unit(json).or_else(|| Variant::tagged(json, given)) else {
            // The tag has an unusual name, which `--map` can select among these fields.
            if let Some(all) = fields(json) {
                self.remove(name);
                self.push_all(Scope::Input, all);
            }
            return;
        };
        self.remove(name);
        match variant.tag_field {
            Some(field) => self.push(Scope::Input, field, variant.tag),
            None if self.part(name) == Some(Part::F) => self.push(Scope::Top, name, variant.tag),
            None => self.push(Scope::Top, "op", variant.tag),
        }
        (self.function, self.signature) = (variant.name(), variant.signature(given));
        let named = match variant.content {
            Content::Fields(named) => named,
            Content::Whole(json) => match fields(json) {
                Some(named) if self.layout.are_arguments(&named) => named,
                _ => return self.unnamed_arguments(json),
            },
        };
        for (name, json) in named {
            let is_value = given.role(Scope::Input, name).part() == Some(Part::Value);
            self.push(if is_value { self.scope_of_value() } else { Scope::Input }, name, json);
        }
    }

    /// Returns whether the value inside an operation is its argument or its result.
    fn scope_of_value(&self) -> Scope {
        let is_result = self.signature == Signature::Query && self.layout.result.is_none();
        if is_result { Scope::Output } else { Scope::Input }
    }

    fn unnamed_arguments(&mut self, json: &'a str) {
        if !self.layout.is_keyed {
            return self.push(self.scope_of_value(), "value", json);
        }
        match items(json).unwrap_or_else(|| vec![json])[..] {
            [key] => self.push(Scope::Input, "key", key),
            [key, value] => {
                self.push(Scope::Input, "key", key);
                self.push(self.scope_of_value(), "value", value);
            }
            [key, expected, new] if self.signature == Signature::Cas => {
                self.push_all(Scope::Input, vec![("key", key), ("expected", expected), ("new", new)]);
            }
            _ => self.push(Scope::Input, "unnamed", json),
        }
    }

    fn result(&mut self, name: &'a str, json: &'a str) {
        self.remove(name);
        if name == COMPLETION {
            let returned = self.record.fields.iter_mut().find(|field| field.name == "returned");
            returned.into_iter().for_each(|field| field.name = Cow::Borrowed("end"));
        }
        let output = if self.part(name) == Some(Part::Output) { name } else { "result" };
        let layout = self.layout;
        match layout.result_variant(json, 0) {
            Some(Variant { tag: r#""Ok""# | r#""ok""#, content: Content::Whole(content), .. }) => {
                match layout.result_variant(content, 1) {
                    Some(inner) if !layout.keeps_results => self.variant(output, inner),
                    _ => {
                        self.set_status(r#""ok""#);
                        self.value(output, content);
                    }
                }
            }
            Some(variant) if !layout.keeps_results || name == COMPLETION || variant.name() == "Err" => {
                self.variant(output, variant);
            }
            _ => self.value(output, json),
        }
    }

    /// Adds a result that is a variant of the user's own enum.
    fn variant(&mut self, output: &'a str, variant: Variant<'a>) {
        let word = StatusWord::parse(variant.name());
        let content_name = if self.is_success(variant.name()) {
            self.set_status(r#""ok""#);
            output
        } else {
            self.retract_success();
            self.set_status(variant.tag);
            match word {
                Some(StatusWord::Error(ErrorKind::Mismatch | ErrorKind::HintsAtMismatch)) => "actual",
                Some(StatusWord::Error(ErrorKind::Unspecified)) => return self.error(&variant.content),
                // The name says what happened, as in `NotLeader(2)`.
                Some(_) => return,
                None => output,
            }
        };
        match variant.content {
            Content::Fields(named) => self.push_all(Scope::Output, named),
            // `Mismatch(None)` does not say which value the operation saw.
            Content::Whole("null") if content_name != output => {}
            Content::Whole(json) => self.value(content_name, json),
        }
    }

    /// Adds the content of a variant such as `Err` as the error message.
    fn error(&mut self, content: &Content<'a>) {
        let message = match content {
            Content::Whole(json) => Some(*json),
            Content::Fields(named) => named.iter().map(|(_, json)| *json).find(|json| json.starts_with('"')),
        };
        message.into_iter().for_each(|json| self.push(Scope::Output, "error", json));
    }

    /// Returns true for a variant such as `Value`, `Done`, `WriteOk`, or `Get` in response to `Get`.
    fn is_success(&self, variant: &str) -> bool {
        let (name, function) = (normalized(variant), normalized(self.function));
        let rest = name.strip_prefix(&function).unwrap_or(&name);
        matches!(StatusWord::parse(rest), Some(StatusWord::Ended(Ending::Ok) | StatusWord::Return))
            || ["value", "values", "some", "found", "result", "reply"].contains(&rest)
            || cell::is_absent(rest)
            || is_named_ok(variant)
    }

    /// Adds a result that is no variant: either a struct with fields such as `value` and `version`, or a plain value.
    fn value(&mut self, name: &'a str, json: &'a str) {
        let given = &self.layout.given;
        let is_known = |(name, _): &(&str, &str)| given.role(Scope::Output, name).part().is_some();
        match fields(json) {
            Some(named) if self.layout.keeps_results || self.layout.is_written(&named) => {
                self.push(Scope::Top, name, json);
            }
            Some(named) if named.iter().any(is_known) => self.push_all(Scope::Output, named),
            _ if self.is_acknowledgement(json) => {}
            _ => self.push(Scope::Top, name, json),
        }
    }

    /// Returns true for a unit variant such as `WriteOk` in response to a write.
    fn is_acknowledgement(&self, json: &str) -> bool {
        matches!(self.signature, Signature::Store | Signature::Delete)
            && Variant::unit(json).is_some_and(|variant| is_named_ok(variant.name()))
    }

    /// Returns the positions of the record's type and status fields.
    fn status_fields(&self) -> Vec<usize> {
        let is_status = |field: &Field<'_>| {
            field.scope == Scope::Top && matches!(self.part(&field.name), Some(Part::Type | Part::Status))
        };
        (0..self.record.fields.len()).filter(|position| is_status(&self.record.fields[*position])).collect()
    }

    /// Reduces a type or status of `ok` to the fact that a response arrived, because that response reports an error.
    fn retract_success(&mut self) {
        for position in self.status_fields() {
            let field = &mut self.record.fields[position];
            if field.datum.word().and_then(StatusWord::parse) == Some(StatusWord::Ended(Ending::Ok)) {
                (field.datum, field.written) = (Datum::Text("return".into()), r#""return""#);
            }
        }
    }

    /// Sets the record's status, unless another of its fields says how the operation ended.
    fn set_status(&mut self, json: &'a str) {
        let positions = self.status_fields();
        let is_silent = |position: &usize| {
            let datum = &self.record.fields[*position].datum;
            datum.is_nil() || datum.word().and_then(StatusWord::parse) == Some(StatusWord::Return)
        };
        if !positions.iter().all(is_silent) {
            return;
        }
        let is_status =
            |position: &usize| self.part(&self.record.fields[*position].name) == Some(Part::Status);
        match positions.into_iter().find(is_status) {
            Some(position) => {
                let field = &mut self.record.fields[position];
                (field.datum, field.written) = (parse_datum(json), json);
            }
            None => self.push(Scope::Top, "status", json),
        }
    }
}
