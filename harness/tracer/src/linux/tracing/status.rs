//! Parses `/proc/PID/status` for a thread's state, IDs and signal masks.

use std::fs::File;
use std::io::Read;

use libc::{c_int, pid_t};

/// The initial buffer size, large enough to read a typical status file in one call.
const TEXT_BYTES: usize = 4_096;
/// The signals that are ignored by default.
const IGNORED_BY_DEFAULT: u64 =
    bit(libc::SIGCHLD) | bit(libc::SIGCONT) | bit(libc::SIGURG) | bit(libc::SIGWINCH);

/// The contents of a thread's `/proc/PID/status`. Empty if the thread is gone.
#[derive(Debug)]
pub(crate) struct Status(String);

impl Status {
    pub(crate) fn read(thread: pid_t) -> Self {
        // The thread name may contain arbitrary bytes.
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

    /// Returns the state letter, such as `S` for interruptible sleep, `D` for uninterruptible sleep or `R` for running.
    pub(crate) fn state(&self) -> Option<char> {
        self.field("\nState:").chars().next()
    }

    /// Returns the PID of the thread's process, as seen by the tracer.
    pub(crate) fn process(&self) -> Option<pid_t> {
        self.field("\nTgid:").parse().ok()
    }

    /// Returns the thread's ID in its own PID namespace.
    pub(crate) fn own_id(&self) -> Option<pid_t> {
        self.field("\nNSpid:").split_whitespace().last()?.parse().ok()
    }

    fn ignored(&self) -> u64 {
        self.signals("\nSigIgn:") | IGNORED_BY_DEFAULT & !self.signals("\nSigCgt:")
    }

    /// Returns true if the process ignores `signal`, explicitly or by default.
    pub(crate) fn ignores(&self, signal: c_int) -> bool {
        self.ignored() & bit(signal) != 0
    }

    /// Returns true if `signal` is pending for the thread or its process.
    pub(crate) fn is_pending(&self, signal: c_int) -> bool {
        (self.signals("\nSigPnd:") | self.signals("\nShdPnd:")) & bit(signal) != 0
    }

    /// Returns true if the thread has a pending signal that is neither blocked nor ignored.
    pub(crate) fn has_signal(&self) -> bool {
        let pending = self.signals("\nSigPnd:") | self.signals("\nShdPnd:");
        pending != 0 && pending & !self.signals("\nSigBlk:") & !self.ignored() != 0
    }
}

const fn bit(signal: c_int) -> u64 {
    1 << ((signal - 1) & 63)
}

/// The syscall in which a running thread is blocked, from `/proc/PID/syscall`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SleepingCall {
    pub(crate) number: libc::c_long,
    pub(crate) arguments: [u64; 6],
    /// The address of the instruction after the syscall.
    #[cfg_attr(target_arch = "x86_64", expect(dead_code, reason = "the registers keep this address"))]
    pub(crate) return_address: u64,
}

impl SleepingCall {
    /// Returns `None` if the thread is not blocked in a syscall.
    pub(crate) fn read(thread: pid_t) -> Option<Self> {
        let text = std::fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
        let (number, rest) = text.trim_end().split_once(" 0x")?;
        let words: Vec<u64> =
            rest.split(" 0x").map_while(|word| u64::from_str_radix(word, 16).ok()).collect();
        Some(Self {
            number: number.parse().ok()?,
            arguments: *words.first_chunk()?,
            return_address: *words.last()?,
        })
    }
}
