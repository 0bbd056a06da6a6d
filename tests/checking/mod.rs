//! Checking recorded histories with `squall check`, `squall verify` and the language bindings.

pub(crate) mod bindings;
mod bounds;
mod certificates;
mod check;
mod conversion;
mod foreign_histories;
mod inputs;
mod jepsen_translations;
mod model_programs;
