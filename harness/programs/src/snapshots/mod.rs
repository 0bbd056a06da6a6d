//! Lets a run that shares a prefix with an earlier run resume from its snapshot instead of re-executing the prefix.
//!
//! A tracer snapshot contains only programs and machines. The remaining state, such as the nemesis and connection
//! endpoints, is cheap to recompute. Every run therefore starts from the beginning, with the earlier run's [`tape`]
//! standing in for the tracer up to the snapshot. This also validates the snapshot: a run that makes a different tracer
//! call has diverged, and is retried from an earlier snapshot.
//!
//! To make this work, the crate accesses the tracer only through [`taped_program`] and [`taped`]. A [`session`] takes
//! and resumes the snapshots of one run, and the [`shelf`] keeps them between runs.

pub(crate) mod session;
pub(crate) mod shelf;
pub(crate) mod tape;
pub(crate) mod taped;
pub(crate) mod taped_program;
