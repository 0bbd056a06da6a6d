//! Lets a run that shares a prefix with an earlier run resume from its snapshot instead of re-executing the prefix.
//!
//! A tracer snapshot contains only programs and machines. The remaining state, such as the nemesis and connection
//! endpoints, is cheap to recompute. Every run therefore starts from the beginning, with the earlier run's [`replay_log`]
//! standing in for the tracer up to the snapshot. This also validates the snapshot: a run that makes a different tracer
//! call has diverged, and is retried from an earlier snapshot.
//!
//! To make this work, the crate accesses the tracer only through [`logged_program`] and [`logged`]. A [`session`] takes
//! and resumes the snapshots of one run, and the [`cache`] keeps them between runs.

pub(crate) mod cache;
pub(crate) mod logged;
pub(crate) mod logged_program;
pub(crate) mod replay_log;
pub(crate) mod session;
