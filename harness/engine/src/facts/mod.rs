//! Structured data about a run: server events, the message trace, and findings.
//!
//! Everything that analysis needs is a field. Descriptions are generated from the fields for display and are never
//! parsed. All types are serializable, so a failure can be explained without rerunning it.

mod announcements;
mod check;
mod colours;
mod disk_record;
mod event;
mod finding;
mod json_line;
mod line_shape;
mod minor_event;
mod panic_patterns;
mod python_traceback;
mod stored_values;
mod suspicion;
mod test_results;
mod timestamp;
mod topic;
mod trace;
mod trace_kind;
mod trace_log;

pub use announcements::{Announcement, AnnouncementParser, Role};
pub use check::{Check, CheckResult, CheckResults, CheckState, Omission, Remedy};
pub use colours::without_colours;
pub use disk_record::DiskRecord;
pub(crate) use event::SERVER_EVENTS_MAX;
pub use event::{ServerEvent, ServerEventKind, Stream};
pub use finding::{
    AgreeingReplicas, Assertion, Finding, Findings, GapCause, LeaderPattern, QuotedLine, Unmet, is_listed,
};
pub use json_line::json_parts;
pub use line_shape::line_shape;
pub use minor_event::{MinorEvent, MinorEventKind};
pub use panic_patterns::PanicSign;
pub use python_traceback::{PythonFrame, PythonTraceback};
pub use squall_model::machine::{
    CrashPoint, DiskError, FileOperation, Loss, Spared, StallPlace, Wait, WaitReason,
};
pub use squall_model::traceable;
pub use stored_values::{ChangedBy, StoredChange, StoredValues};
pub use suspicion::{Suspicion, SuspicionKind, kind_of_broken_rule};
pub use test_results::{Judged, TestResults, TestTotals, name_tests};
pub use timestamp::without_timestamp;
pub use topic::{LogEntry, Recovered, Topic};
pub use trace::{Content, Excerpt, Prompt, Segment, TraceEvent, TraceStep, compressed_events};
pub use trace_kind::TraceKind;
pub(crate) use trace_log::TraceLog;
pub use trace_log::{RecordingCuts, TraceCut};
