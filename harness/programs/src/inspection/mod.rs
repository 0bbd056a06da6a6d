//! Looks inside the servers, through their logs and their own copies of the data. Clients see only the leader's state.

mod leader_pattern;
mod log_watch;
pub(crate) mod observers;
pub(crate) mod replica_comparison;
pub(crate) mod replica_evidence;
mod rule_state;
