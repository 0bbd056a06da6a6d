//! A row of a table, or an object of JSON or EDN: fields with names, before it is known what they mean.

use std::borrow::Cow;

use crate::format::error::FormatError;
use crate::format::syntax::datum::{Datum, PlainDatum};

/// The place of a field in its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Scope {
    /// In the record itself.
    Top,
    /// In the object that is the input of the operation, as in Porcupine's JSON.
    Input,
    /// In the object that is its output.
    Output,
}

impl Scope {
    /// Returns the name by which messages and `--map` know a field of this scope, such as `Input.Key`.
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
    /// The content as it is written, if the reader knows it. Otherwise empty.
    pub(crate) written: &'a str,
    /// True for an empty cell of a table, which has every field in every row.
    pub(crate) is_blank: bool,
}

impl Field<'_> {
    const NIL: Self =
        Self { scope: Scope::Top, name: Cow::Borrowed(""), datum: Datum::NIL, written: "", is_blank: false };

    /// Returns the content as a text for people. `None` if it is nil.
    pub(crate) fn text(&self) -> Option<String> {
        Some(match (self.datum.scalar(), self.datum.to_value()) {
            _ if self.datum.is_nil() => return None,
            (Some(scalar), _) => scalar.into_owned(),
            (None, Some(value)) if self.written.is_empty() => value.to_string(),
            (None, _) => self.written.to_owned(),
        })
    }
}

/// An event or an operation as its format has it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record<'a> {
    /// The line at which the record begins, counted from the beginning of the part that is read.
    pub(crate) line: u64,
    /// The byte offset of the record in the whole text.
    pub(crate) offset: usize,
    pub(crate) fields: Vec<Field<'a>>,
}

impl<'a> Record<'a> {
    /// Empties the record for the one that begins at a line and a byte offset.
    pub(crate) fn begin(&mut self, line: u64, offset: usize) {
        (self.line, self.offset) = (line, offset);
        self.fields.clear();
    }

    /// Adds a field.
    #[inline]
    pub(crate) fn push(&mut self, scope: Scope, name: Cow<'a, str>, datum: Datum<'a>) {
        self.fields.push(Field { scope, name, datum, written: "", is_blank: false });
    }

    /// Adds a field of the record itself. It is built in its place, because copying what was just built stalls the CPU.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the arguments stay in registers")]
    pub(crate) fn push_plain(&mut self, name: &'a str, datum: PlainDatum<'a>, written: &'a str) {
        self.fields.push(Field::NIL);
        let field = self.fields.last_mut().expect("it was just added");
        // Neither of the replaced values owns anything.
        std::mem::forget(std::mem::replace(&mut field.name, name.into()));
        std::mem::forget(std::mem::replace(&mut field.datum, datum.into()));
        field.written = written;
    }

    /// Returns the text of the field with exactly this name.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.fields.iter().find(|field| field.name == name)?.text()
    }
}

/// The records of a part of a source.
pub(crate) trait Records<'a> {
    /// Reads the next record into `record`. Returns false after the last.
    fn next(&mut self, record: &mut Record<'a>) -> Result<bool, FormatError>;
}
