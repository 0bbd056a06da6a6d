//! An explicit-state model checker that tries every schedule of a small distributed system.
//!
//! A simulation tries one schedule per seed, whereas this crate tries all of them: messages can be reordered, delayed,
//! duplicated or lost, timers can fire at any time, and servers can crash and restart. A small system has few
//! *distinct* local states, so states are interned and each node step is computed once and memoized. A global state
//! (`world` in the code) is then a short list of ids, and the search visits more than half a million new states per
//! second.
//!
//! ```text
//! Model ──► Explorer: interned states, memoized steps         model.rs, interner.rs, step_table.rs, explorer.rs
//!            ├─► search: all states, fewest faults first       search.rs, seen.rs, frontier.rs, dead_messages.rs
//!            └─► walk: random schedules; a failing one is shrunk  walk.rs, shrink.rs, trail.rs
//! ```
//!
//! The crate uses no clock and only seeded randomness, so the same model always produces the same counts and the same
//! counterexample.
//!
//! This crate is internal to Squall. Depend on `squall`, which re-exports the user-facing parts.
#![forbid(unsafe_code)]

mod allowed;
#[cfg(feature = "built-in")]
mod built_in;
mod dead_messages;
mod differences;
mod explorer;
mod frontier;
mod hosted;
mod interner;
mod model;
mod own;
mod search;
mod seen;
mod shrink;
mod step_table;
mod trail;
mod walk;

pub use allowed::{Allowed, Object};
#[cfg(feature = "built-in")]
pub use built_in::{ClusterExplorer, ClusterFact, ClusterSettings, ClusterStart, Goal, OPEN_OPERATIONS_MAX};
pub use explorer::{Action, Counterexample, Explorer};
pub use hosted::{
    ArmedTimer, Cause, Disk, DiskAfterCrash, Explanation, ExplanationStep, Fact, FactOf, FaultKinds, Hosted,
    Local, MessageOf, PartyTimer, RecordOf, SentMessage, System, TimerOf, TimerPurpose,
};
pub use model::{Choice, Input, Model, Start, Step};
pub use own::{OperationOf, OwnExploration, Protocol, ReplyOf, check_all_schedules, explore};
pub use search::{End, FaultLevel, Limits, Progress, Search};
pub use walk::{Walk, WalkLimits};
