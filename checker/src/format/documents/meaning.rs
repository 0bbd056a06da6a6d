//! The interpretation of a Porcupine JSON document as an operation.

use std::sync::Arc;

use super::entries::Document;
use crate::format::raw::Ending;
use crate::json_text::compact;
use crate::value::Value;

/// The operation fields derived from a Porcupine JSON document.
pub(super) struct Meaning {
    pub(super) function: &'static str,
    pub(super) key: Option<Arc<str>>,
    pub(super) input: Value,
    pub(super) output: Value,
    pub(super) ending: Ending,
}

impl Meaning {
    /// Keeps the input and output as raw JSON strings. The output is nil if none was recorded.
    pub(super) fn untouched(function: &'static str, document: &Document<'_>) -> Self {
        let output = document.output.map_or(Value::Nil, |output| Value::text(compact(output)));
        Self { function, key: None, input: Value::text(compact(document.input)), output, ending: Ending::Ok }
    }
}
