//! Assembles a reader's output into a recording: matches completions with invocations, numbers the processes, and
//! assigns each event a logical timestamp.

pub(crate) mod event_stream;
pub(crate) mod event_survey;
pub(crate) mod event_times;
pub(crate) mod events;
pub(crate) mod independent_keys;
pub(crate) mod intervals;
pub(crate) mod pairing;
pub(crate) mod parts;
pub(crate) mod processes;
pub(crate) mod sessions;
