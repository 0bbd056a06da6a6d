//! Turns a run into the data of its HTML report, which `squall-report` renders.

#[cfg(feature = "programs")]
mod decoder;
mod event_order;
#[cfg(feature = "programs")]
mod figures;
mod picture;
mod run_data;
mod stated_roles;

#[cfg(feature = "programs")]
pub use decoder::decode_messages;
pub use run_data::{Shrinking, run_data, run_page};
