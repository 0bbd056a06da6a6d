//! Keeps secrets out of everything that people share: results, reports, stored commands and jobs.
//!
//! A secret is recognized in two ways. A setting gives its value away ([`in_settings`], [`is_secret_variable`]), and
//! [`Secrets`] then masks that value wherever it appears. Or a protocol marks it as a credential, whatever its value.
//! A mask has the length of what it hides, so offsets stay valid.
//!
//! This crate is internal to Squall; depend on `squall` instead.

mod credentials;
mod fields;
mod known;
mod names;
mod references;
mod settings;

pub use known::Secrets;
pub use names::{is_plain, is_secret_variable};
pub use references::SecretVariables;
pub use settings::{FoundSecret, in_settings};

#[cfg(test)]
mod tests;
