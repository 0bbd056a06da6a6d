//! Writes recorded histories in the formats that can hold them.

pub(crate) mod convert;
pub(crate) mod edn;
pub(crate) mod event;
pub(crate) mod json_lines;
pub(crate) mod tsv;
