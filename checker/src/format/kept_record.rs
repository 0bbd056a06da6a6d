//! A record with all its fields as JSON, for a model program. Only the program knows what they mean.

/// The name of an operation that is recorded with a number or without a name.
pub(crate) const UNNAMED_FUNCTION: &str = "operation";

/// The fields of an event or a row. Each content is JSON, and is `None` if the record has no field for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeptRecord {
    pub(crate) process: Option<String>,
    pub(crate) function: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) value: Option<String>,
    pub(crate) result: Option<String>,
    /// The time of an event, or the start of a row.
    pub(crate) start: Option<String>,
    /// The time of an event, or the end of a row.
    pub(crate) end: Option<String>,
    /// The duration of a row that has no end.
    pub(crate) duration: Option<String>,
    /// True if the argument is spread over several fields, as the two values of a compare-and-set may be.
    pub(crate) has_several_arguments: bool,
    /// True if a type or a status says `ok`, `fail` or `info`.
    pub(crate) states_ending: bool,
    /// All fields but those that say which process the record belongs to, and when.
    pub(crate) fields: Vec<KeptField>,
}

/// A field under its recorded name.
#[derive(Clone, Debug)]
pub(crate) struct KeptField {
    pub(crate) name: String,
    pub(crate) json: String,
    pub(crate) side: FieldSide,
}

/// The half of an operation to which a field of a row belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldSide {
    Input,
    Output,
    /// The name of the field does not say whether it is an argument or a result.
    Both,
}
