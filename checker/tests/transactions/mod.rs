//! Transaction isolation tests: comparisons with brute force, forged proofs, and explanation snapshots.

mod brute_force;
mod commit_orders;
mod dirty_repeats;
mod event_orders;
mod explanations;
mod forged_proofs;
mod further_levels;
mod known_levels;
mod random_history;
pub(crate) mod script;
mod single_objects;
mod verified;
