//! The ways in which files write values: JSON, EDN, the cells of tables, and times. Nothing here knows of operations.

pub(crate) mod brackets;
pub(crate) mod cell;
pub(crate) mod datum;
pub(crate) mod digits;
pub(crate) mod edn;
pub(crate) mod json;
pub(crate) mod times;
pub(crate) mod values;
