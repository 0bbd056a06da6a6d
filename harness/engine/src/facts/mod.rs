//! The facts of a run as data: what happened on its servers, what passed between them, and what was found.
//!
//! Every fact that a rule needs is a field. Sentences are made from the fields, last, and no code reads them. All types can be
//! stored and read again, so a failure is explained without a second run.

mod colours;
mod event;
mod finding;
mod line_shape;
mod trace;

pub use colours::without_colours;
pub(crate) use event::SERVER_EVENTS_MAX;
pub use event::{Happening, ServerEvent, Stream};
pub use finding::{Assertion, Finding, Findings, GapCause, Unmet};
pub use line_shape::line_shape;
pub use squall_model::machine::{DiskAct, DiskError, Loss, RareCall, Spared, StallPlace, Wait, WaitReason};
pub(crate) use trace::TRACE_EVENTS_MAX;
pub use trace::{Content, Excerpt, TraceEvent, TraceStep, packed_events};
