//! The released functions and types that Squall itself does not use.

pub(crate) mod names;
