//! Tells a program that has ended in order from one that has met a defect of its own, by its status and its last output.
//!
//! Many correct servers answer a failed fsync with a panic or an abort: PostgreSQL and etcd do. So a panic is a defect only if the
//! program has not named an error of its disk. A bad access to memory is a defect in any case.

use std::time::Duration;

use squall_tracer::End;

/// The time before its end in which the output of a program counts.
const RECENT: Duration = Duration::from_secs(1);

/// SIGILL, SIGTRAP, SIGBUS, SIGFPE and SIGSEGV, and SIGABRT, by their numbers on Linux.
const TRAPS: [i32; 5] = [4, 5, 7, 8, 11];
const ABORT: i32 = 6;
/// The number that a shell adds to a signal, for its own status.
const SHELL_OFFSET: i32 = 128;

/// The words with which runtimes and sanitizers report such a signal, or a check that stands for one.
const TRAP_WORDS: [&str; 5] =
    ["panic: runtime error", "Sanitizer:", "SIGSEGV", "got signal 11", "fatal error: concurrent map"];
/// The words with which a panic or a failed assertion begins.
const PANIC_WORDS: [&str; 6] =
    ["panic: ", "panicked at", "Assertion", "ASSERTION", "assertion failed", "Check failed"];
/// The words for the errors of a disk, without a first letter whose case varies.
const DISK_ERROR_WORDS: [&str; 8] = [
    "o space left",
    "nput/output error",
    "I/O error",
    "IO error",
    "ENOSPC",
    "EIO",
    "hort write",
    "isk is full",
];

/// The way in which a program has ended by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MannerOfEnd {
    /// It has exited, with any status.
    Orderly,
    /// It has aborted, or has panicked about its disk. That is right only after a disk error.
    Abrupt,
    /// It has got a signal of the CPU, has failed a sanitizer, or has panicked for another reason.
    Defect,
}

/// The signs in the recent output of a program, each with its last time.
#[derive(Debug, Default)]
pub(crate) struct SignsOfEnd {
    trap: Option<Duration>,
    panic: Option<Duration>,
    disk_error: Option<Duration>,
}

impl SignsOfEnd {
    /// Notes what the program has written in its turn at this time, which may be nothing.
    pub(crate) fn add(&mut self, bytes: &[u8], now: Duration) {
        let text = String::from_utf8_lossy(bytes);
        let signs: [(_, &[&str]); 3] = [
            (&mut self.trap, &TRAP_WORDS),
            (&mut self.panic, &PANIC_WORDS),
            (&mut self.disk_error, &DISK_ERROR_WORDS),
        ];
        for (time, words) in signs {
            time.take_if(|time| now > *time + RECENT);
            if !text.is_empty() && words.iter().any(|word| text.contains(word)) {
                *time = Some(now);
            }
        }
    }

    pub(crate) fn judge(&self, end: &End) -> MannerOfEnd {
        let signal = match *end {
            End::Exited(0) | End::Stuck(_) => return MannerOfEnd::Orderly,
            End::Exited(status) => status - SHELL_OFFSET,
            End::Killed(signal) => signal,
        };
        if TRAPS.contains(&signal) || self.trap.is_some() || self.panic.is_some() && self.disk_error.is_none()
        {
            MannerOfEnd::Defect
        } else if signal == ABORT || self.panic.is_some() {
            MannerOfEnd::Abrupt
        } else {
            MannerOfEnd::Orderly
        }
    }
}

#[cfg(test)]
mod tests {
    use super::MannerOfEnd::{Abrupt, Defect, Orderly};
    use super::*;

    #[test]
    fn a_panic_is_a_defect_unless_it_is_about_the_disk() {
        let cases = [
            (End::Exited(1), "cannot write", Orderly),
            (End::Exited(0), "recovered from panic: oops", Orderly),
            (End::Killed(15), "", Orderly),
            (End::Killed(6), "PANIC: could not fsync", Abrupt),
            (End::Exited(2), "panic: write db: no space left on device", Abrupt),
            (End::Exited(101), "thread 'main' panicked at src/log.rs:3: index out of bounds", Defect),
            (End::Killed(6), "log.c:7: Assertion `tail > head' failed.", Defect),
            (End::Exited(2), "no space left on device\npanic: runtime error: nil pointer", Defect),
            (End::Exited(1), "==7==ERROR: AddressSanitizer: heap-use-after-free", Defect),
            (End::Killed(11), "No space left on device", Defect),
            (End::Exited(139), "", Defect),
        ];
        for (end, output, expected) in cases {
            let mut signs = SignsOfEnd::default();
            signs.add(output.as_bytes(), Duration::ZERO);
            assert_eq!(signs.judge(&end), expected, "{output}");
            signs.add(b"", 2 * RECENT);
            assert_eq!(signs.judge(&End::Exited(1)), Orderly, "it has survived {output}");
        }
    }
}
