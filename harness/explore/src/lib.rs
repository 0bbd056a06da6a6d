//! Tries every schedule of a small distributed system.
//!
//! A simulation tries one schedule per seed. This crate tries all of them: messages arrive in any order, late, twice or
//! never; timers fire when they like; servers crash and restart. A small system has few *different* local states, so
//! each is stored once and has a number, and each step of a node is computed once and remembered. A world is then a
//! short list of numbers, and more than half a million new ones are visited in a second.
//!
//! ```text
//! Model ──► Explorer: states as numbers, steps as a table     model.rs, interner.rs, step_table.rs, explorer.rs
//!            ├─► search: all worlds, fewest faults first       search.rs, seen.rs, frontier.rs, dead_messages.rs
//!            └─► walk: random schedules; a failing one is shrunk  walk.rs, shrink.rs, trail.rs
//! ```
//!
//! The crate has no clock and no randomness but keyed one: the same model gives the same counts and the same
//! counterexample in every run.
//!
//! This is an internal crate of Squall. Depend on `squall`, which offers what users need of it.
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
    ArmedTimer, Cause, Disk, DiskAfterCrash, Fact, FactOf, FaultKinds, Hosted, Local, MessageOf, PartyTimer,
    RecordOf, SentMessage, Story, StoryStep, System, TimerOf, TimerPurpose,
};
pub use model::{Choice, Input, Model, Start, Step};
pub use own::{OperationOf, OwnExploration, Protocol, ReplyOf, check_all_schedules, explore};
pub use search::{End, FaultLevel, Limits, Progress, Search};
pub use walk::{Walk, WalkLimits};
