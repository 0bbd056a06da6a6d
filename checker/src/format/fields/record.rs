//! Uninterpreted records: the named fields of a table row or a JSON or EDN object.

use std::borrow::Cow;

use crate::format::error::FormatError;
use crate::format::syntax::datum::{Datum, PlainDatum};
use crate::format::syntax::tokens::Syntax;

/// Where a field is nested within its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Scope {
    /// At the top level of the record.
    Top,
    /// In the operation's input object, as in Porcupine's JSON.
    Input,
    /// In the operation's output object.
    Output,
}

impl Scope {
    /// Returns the qualified field name used in messages and `--map`, such as `Input.Key`.
    pub(crate) fn qualified(self, name: &str) -> String {
        match self {
            Self::Top => name.to_owned(),
            Self::Input => format!("Input.{name}"),
            Self::Output => format!("Output.{name}"),
        }
    }
}

/// A field of a record.
#[derive(Clone, Debug)]
pub(crate) struct Field<'a> {
    pub(crate) scope: Scope,
    pub(crate) name: Cow<'a, str>,
    pub(crate) datum: Datum<'a>,
    /// The value's source text, or empty if the reader does not provide it.
    pub(crate) written: &'a str,
    /// True for an empty table cell. Table rows cannot omit a field.
    pub(crate) is_blank: bool,
}

impl Field<'_> {
    const NIL: Self =
        Self { scope: Scope::Top, name: Cow::Borrowed(""), datum: Datum::NIL, written: "", is_blank: false };

    /// Returns the value as human-readable text, or `None` if it is nil.
    pub(crate) fn text(&self) -> Option<String> {
        Some(match (self.datum.scalar(), self.datum.to_value()) {
            _ if self.datum.is_nil() => return None,
            (Some(scalar), _) => scalar.into_owned(),
            (None, Some(value)) if self.written.is_empty() => value.to_string(),
            (None, _) => self.written.to_owned(),
        })
    }
}

/// An event or operation as parsed from the file, before its fields are interpreted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record<'a> {
    /// The line on which the record starts, relative to the current chunk.
    pub(crate) line: u64,
    /// The byte offset of the record in the whole text.
    pub(crate) offset: usize,
    pub(crate) fields: Vec<Field<'a>>,
}

impl<'a> Record<'a> {
    /// Clears the record so it can be reused for the one starting at `line` and `offset`.
    pub(crate) fn begin(&mut self, line: u64, offset: usize) {
        (self.line, self.offset) = (line, offset);
        self.fields.clear();
    }

    /// Adds a field.
    #[inline]
    pub(crate) fn push(&mut self, scope: Scope, name: Cow<'a, str>, datum: Datum<'a>) {
        self.fields.push(Field { scope, name, datum, written: "", is_blank: false });
    }

    /// Adds a top-level field. The field is built in place, because copying freshly written data stalls the CPU.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the arguments stay in registers")]
    pub(crate) fn push_plain(&mut self, name: &'a str, datum: PlainDatum<'a>, written: &'a str) {
        let field = self.fields.push_mut(Field::NIL);
        // Neither of the replaced values owns anything.
        std::mem::forget(std::mem::replace(&mut field.name, name.into()));
        std::mem::forget(std::mem::replace(&mut field.datum, datum.into()));
        field.written = written;
    }

    /// Returns the value of the field called exactly `name`, as text.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.fields.iter().find(|field| field.name == name)?.text()
    }
}

/// A record that has not been parsed yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Offer<'a> {
    pub(crate) syntax: Syntax,
    /// The source from the start of the record. For JSON, it is only the record.
    pub(crate) text: &'a str,
    /// The line on which the record starts, relative to the current chunk.
    pub(crate) line: u64,
    /// The byte offset of the record in the whole text.
    pub(crate) offset: usize,
}

/// A function that may consume a record before it is parsed, and then returns its length in bytes. Except in JSON,
/// such a record has no line break.
pub(crate) type RecordFilter<'f, 'a> = &'f mut dyn FnMut(&Offer<'a>) -> Option<usize>;

/// A stream of records from one chunk of a source.
pub(crate) trait Records<'a> {
    /// Reads the next record into `record`. Returns false after the last.
    fn next(&mut self, record: &mut Record<'a>) -> Result<bool, FormatError>;

    /// Like [`Self::next`], but may first offer each record to `takes`, and skips those that it consumes.
    fn next_unless(
        &mut self,
        record: &mut Record<'a>,
        _takes: RecordFilter<'_, 'a>,
    ) -> Result<bool, FormatError> {
        self.next(record)
    }
}
