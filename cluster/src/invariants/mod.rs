//! The invariants of the protocols, checked by monitors that observe the events of all nodes.
//!
//! A monitor sees an event only after its step is durable, and in the order in which events leave their nodes. So it
//! never judges state that a crash can still undo. Each invariant has a letter and a number: X and E are in
//! [`agreement`], P in [`primary_backup`], and C, S and T in [`shards`]. Memory is bounded: monitors forget the
//! oldest entries and no longer judge them.

pub mod agreement;
mod monitors;
pub mod primary_backup;
pub mod shards;

use alloc::string::String;

pub use agreement::Monitor;
pub use monitors::Monitors;
pub use shards::ShardMonitor;

pub use squall_model::breach::{Breach, breach_name};

fn require(holds: bool, invariant: &'static str, message: impl FnOnce() -> String) -> Result<(), Breach> {
    if holds { Ok(()) } else { Err(Breach { invariant, message: message() }) }
}
