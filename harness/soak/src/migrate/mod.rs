//! Reads the soaks that earlier releases have stored. No other code in this crate parses data out of messages.

pub(crate) mod assertion_notes;
pub(crate) mod guided_runs;
pub(crate) mod seeds;
#[cfg(test)]
mod stored_data_tests;
