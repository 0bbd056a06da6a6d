//! Progress counters. Asking the kernel whether a blocked syscall can complete is expensive, so the tracer asks only
//! after something has happened.

/// A program's activity counters.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    /// The number of events so far that could have unblocked a syscall.
    events: u64,
    turns: u64,
    /// True if the program may have written to stdout or stderr since they were last drained.
    has_written: bool,
}

impl Progress {
    pub(crate) fn events(&self) -> u64 {
        self.events
    }

    pub(crate) fn turns(&self) -> u64 {
        self.turns
    }

    /// Records an event that could unblock a syscall.
    pub(crate) fn note_event(&mut self) {
        self.events += 1;
    }

    pub(crate) fn note_slice(&mut self) {
        self.turns += 1;
    }

    /// Records that the program may have written to stdout or stderr.
    pub(crate) fn note_write(&mut self) {
        self.has_written = true;
    }

    /// Returns and clears the flag that indicates a possible write to stdout or stderr.
    pub(crate) fn take_write(&mut self) -> bool {
        std::mem::take(&mut self.has_written)
    }
}
