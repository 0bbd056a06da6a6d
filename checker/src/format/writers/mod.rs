//! Writers that serialize recorded histories.

pub(crate) mod convert;
pub(crate) mod edn;
pub(crate) mod event;
pub(crate) mod json_lines;
pub(crate) mod tsv;
