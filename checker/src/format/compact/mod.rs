//! Holds the rows of the compact TSV without a copy of their values.

pub(crate) mod rows;
pub(crate) mod table;
