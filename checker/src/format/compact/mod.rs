//! Zero-copy storage for the rows of a compact TSV file.

pub(crate) mod rows;
pub(crate) mod table;
