//! The kernel's description of a thread in `/proc`: its state, its numbers and its signals.

use std::fs::File;
use std::io::Read;

use libc::{c_int, pid_t};

/// The room for a usual description, so that one call reads it.
const TEXT_BYTES: usize = 4_096;
/// The signals that do nothing unless a program catches them.
const HARMLESS: u64 = bit(libc::SIGCHLD) | bit(libc::SIGCONT) | bit(libc::SIGURG) | bit(libc::SIGWINCH);

/// The description of a thread at one moment; empty if the thread is gone.
#[derive(Debug)]
pub(crate) struct Status(String);

impl Status {
    pub(crate) fn read(thread: pid_t) -> Self {
        // The name of the thread may be any bytes.
        let mut bytes = Vec::with_capacity(TEXT_BYTES);
        let _ = File::open(format!("/proc/{thread}/status"))
            .and_then(|file| file.take(u64::MAX).read_to_end(&mut bytes));
        Self(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn field(&self, name: &str) -> &str {
        let rest = self.0.split_once(name).map_or("", |(_, rest)| rest);
        rest.lines().next().unwrap_or_default().trim()
    }

    fn signals(&self, name: &str) -> u64 {
        u64::from_str_radix(self.field(name), 16).unwrap_or_default()
    }

    /// Returns the letter of the state: `S` for a sleep that a signal ends, `D` for another one, `R` for running.
    pub(crate) fn state(&self) -> Option<char> {
        self.field("\nState:").chars().next()
    }

    /// Returns the number of the thread's process, as the tracer sees it.
    pub(crate) fn process(&self) -> Option<pid_t> {
        self.field("\nTgid:").parse().ok()
    }

    /// Returns the number that the thread has in its own namespace.
    pub(crate) fn own_id(&self) -> Option<pid_t> {
        self.field("\nNSpid:").split_whitespace().last()?.parse().ok()
    }

    fn ignored(&self) -> u64 {
        self.signals("\nSigIgn:") | HARMLESS & !self.signals("\nSigCgt:")
    }

    /// Returns true if a signal has no effect on the process.
    pub(crate) fn ignores(&self, signal: c_int) -> bool {
        self.ignored() & bit(signal) != 0
    }

    /// Returns true if a signal waits for the thread or its process.
    pub(crate) fn is_pending(&self, signal: c_int) -> bool {
        (self.signals("\nSigPnd:") | self.signals("\nShdPnd:")) & bit(signal) != 0
    }

    /// Returns true if a signal waits that the thread neither blocks nor ignores.
    pub(crate) fn has_signal(&self) -> bool {
        let pending = self.signals("\nSigPnd:") | self.signals("\nShdPnd:");
        pending != 0 && pending & !self.signals("\nSigBlk:") & !self.ignored() != 0
    }
}

const fn bit(signal: c_int) -> u64 {
    1 << ((signal - 1) & 63)
}
