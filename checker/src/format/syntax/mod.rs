//! Value syntax: JSON, EDN, table cells and timestamps. This layer knows nothing about operations.

pub(crate) mod brackets;
pub(crate) mod cell;
pub(crate) mod datum;
pub(crate) mod digits;
pub(crate) mod edn;
pub(crate) mod json;
pub(crate) mod points;
pub(crate) mod times;
pub(crate) mod tokens;
pub(crate) mod values;
