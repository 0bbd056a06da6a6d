//! The progress of a program. Asking the kernel whether a call can finish is costly, so the tracer asks only after progress.

/// The counts of what has happened in a program.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    /// The number of events after which a blocked call may succeed.
    events: u64,
    turns: u64,
    /// True if the program may have written to its streams since they were emptied.
    has_written: bool,
}

impl Progress {
    pub(crate) fn events(&self) -> u64 {
        self.events
    }

    pub(crate) fn turns(&self) -> u64 {
        self.turns
    }

    /// Notes an event after which a blocked call may succeed.
    pub(crate) fn note_event(&mut self) {
        self.events += 1;
    }

    pub(crate) fn note_turn(&mut self) {
        self.turns += 1;
    }

    /// Notes that the program may have written to its streams.
    pub(crate) fn note_write(&mut self) {
        self.has_written = true;
    }

    /// Returns true if the program may have written to its streams since the last call.
    pub(crate) fn take_write(&mut self) -> bool {
        std::mem::take(&mut self.has_written)
    }
}
