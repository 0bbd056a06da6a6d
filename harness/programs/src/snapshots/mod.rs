//! Runs that begin like an earlier one resume its snapshot, and do not execute that beginning again.
//!
//! A snapshot of the tracer has only programs and machines. The rest of a run, from the nemesis to the ends of connections, is cheap
//! to compute. So every run begins at its beginning, and a [`tape`] of the earlier run answers for the tracer until the moment of the
//! snapshot. That also proves that the snapshot fits: a run that asks anything else begins again, with an earlier one.
//!
//! For this, the crate reaches the tracer only through [`taped_program`] and [`taped`]. A [`session`] takes and resumes the snapshots
//! of one run, and the [`shelf`] keeps them between runs.

pub(crate) mod session;
pub(crate) mod shelf;
pub(crate) mod tape;
pub(crate) mod taped;
pub(crate) mod taped_program;
