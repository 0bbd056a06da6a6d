//! Reads the runs that early releases have stored. No other code in this crate parses data out of messages.

pub(crate) mod old_recording;
mod sentences;
