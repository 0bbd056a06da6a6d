//! A record with all fields preserved as JSON, for a model program to interpret.

/// The placeholder name for an operation recorded with a numeric opcode or no name.
pub(crate) const UNNAMED_FUNCTION: &str = "operation";

/// The fields of an event or row. Each value is raw JSON, or `None` if the record has no such field.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeptRecord {
    pub(crate) process: Option<String>,
    pub(crate) function: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) value: Option<String>,
    pub(crate) result: Option<String>,
    /// The event's timestamp, or the row's start time.
    pub(crate) start: Option<String>,
    /// The event's timestamp, or the row's end time.
    pub(crate) end: Option<String>,
    /// The duration, for a row without an end time.
    pub(crate) duration: Option<String>,
    /// True if the argument is spread over several fields, as the two values of a compare-and-set may be.
    pub(crate) has_several_arguments: bool,
    /// True if the type or status field states the outcome: `ok`, `fail` or `info`.
    pub(crate) states_ending: bool,
    /// All fields except the process and timestamps.
    pub(crate) fields: Vec<KeptField>,
}

/// A field with its original name and JSON value.
#[derive(Clone, Debug)]
pub(crate) struct KeptField {
    pub(crate) name: String,
    pub(crate) json: String,
    pub(crate) side: FieldSide,
}

/// Whether a field of a row belongs to the operation's input or output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldSide {
    Input,
    Output,
    /// The name of the field does not say whether it is an argument or a result.
    Both,
}
