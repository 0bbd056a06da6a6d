//! Workloads, which define the operations that clients issue and the specification that their results are checked
//! against.
//!
//! A [`Workload`] generates a *script* for each client before the run starts, so that the run can be stored, replayed
//! and shrunk. Values known only at run time, such as the expected value of a compare-and-set, are placeholders that
//! are filled in when the step is issued. This crate knows nothing about nodes, faults or simulated networks.

#[cfg(feature = "promises")]
#[expect(missing_docs, reason = "its items serve only the other crates of Squall")]
pub mod application;
pub mod bank;
#[expect(missing_docs, reason = "its items serve only the other crates of Squall")]
pub mod choice;
pub mod client;
pub mod config;
pub mod counter;
mod custom;
pub mod decide;
#[cfg(feature = "promises")]
#[expect(missing_docs, reason = "its items serve only the other crates of Squall")]
pub mod guarantees;
pub mod key_value;
pub mod log;
mod lost_writes;
#[cfg(feature = "maelstrom")]
pub mod maelstrom;
pub mod mutex;
pub mod network_shape;
mod none;
pub mod planted_transactions;
mod queue;
pub mod registers;
mod script;
pub mod set;
pub mod simulated_history;
pub mod simulated_transactions;
#[expect(missing_docs, reason = "its items serve only the other crates of Squall")]
pub mod test_call;
pub mod test_commands;
pub mod transactions;
pub mod workload;

pub use bank::{BankWorkload, bank};
pub use client::{Client, OpError};
pub use config::{ConfigWorkload, config};
pub use counter::{CounterWorkload, counter};
pub use custom::{CustomWorkload, custom};
pub use decide::Decide;
pub use key_value::{Flavour, KeyValue, append, get_put, kv, register};
pub use log::{LogWorkload, log};
#[cfg(feature = "maelstrom")]
pub use maelstrom::{MaelstromTest, MaelstromWorkload};
pub use mutex::{MutexWorkload, mutex};
pub use none::{NoWorkload, none};
pub use queue::{QueueStep, QueueWorkload, queue};
pub use registers::{Registers, multi, swap};
pub use script::AddOrRead;
pub use set::{SetWorkload, set};
pub use transactions::{Transactions, transactions};
pub use workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

pub use script::KEY_LIFE_MS;
