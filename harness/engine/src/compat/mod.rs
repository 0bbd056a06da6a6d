//! The compatibility layer: the stable types and functions of past releases, implemented on the internal ones.
//!
//! The stable structs and enums cannot gain fields or variants, so newer data is encoded in their names and strings.
//! Only this module encodes and decodes that data. Other modules re-export its items under their public paths.

#[cfg(feature = "built-in")]
pub(crate) mod built_in;
pub(crate) mod commands;
pub(crate) mod fault_conversions;
pub(crate) mod fault_families;
pub(crate) mod faults;
pub(crate) mod machines;
pub(crate) mod nemesis;
pub(crate) mod outcome;
pub mod plan;
#[cfg(feature = "built-in")]
pub(crate) mod planted_bug;
pub mod runs;
pub(crate) mod selection;
pub mod sentences;
pub(crate) mod surface;
pub(crate) mod topology;
