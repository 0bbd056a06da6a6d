//! Checking recorded histories with `squall check`, `squall verify` and the language bindings.

pub(crate) mod bindings;
mod bounds;
mod certificates;
mod check;
mod conversion;
mod inputs;
mod jepsen_translations;
mod model_programs;
