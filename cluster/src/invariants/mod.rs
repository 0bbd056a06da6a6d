//! Protocol invariants, checked by monitors that observe the events of all nodes.
//!
//! A monitor sees events in the order in which nodes release them, and only once their steps are durable. It therefore
//! never checks state that a crash could still roll back. Each invariant is named by a letter and a number: X and E are
//! in [`agreement`], P in [`primary_backup`], and C, S and T in [`shards`]. To bound memory use, monitors evict their
//! oldest entries and stop checking them.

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
