//! Classifies a program's exit as orderly or as caused by a bug, based on its exit status and recent output.
//!
//! Many correct servers, including PostgreSQL and etcd, panic or abort after a failed fsync. A panic therefore counts
//! as a bug only if the program did not report a disk error. An invalid memory access is always a bug.

use std::time::Duration;

use squall_engine::facts::PanicSign;
use squall_model::machine::DISK_ERROR_PATTERNS;
use squall_tracer::End;

/// Only output written this recently before an exit is used to classify it.
const RECENT: Duration = Duration::from_secs(1);

/// The Linux signal numbers of SIGILL, SIGTRAP, SIGBUS, SIGFPE and SIGSEGV.
const TRAPS: [i32; 5] = [4, 5, 7, 8, 11];
const ABORT: i32 = 6;
/// A shell reports death by signal as this value plus the signal number.
const SHELL_OFFSET: i32 = 128;

/// Why a program exited, when it was not killed by Squall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExitReason {
    /// The program exited normally, with any exit code.
    Orderly,
    /// The program aborted, or panicked and reported a disk error. This is acceptable only after a disk error.
    Abrupt,
    /// The program hit a CPU trap, failed a sanitizer check, or panicked without reporting a disk error.
    Defect,
}

/// When a program's output last mentioned a CPU trap, a panic or a disk error.
#[derive(Debug, Default)]
pub(crate) struct CrashIndicators {
    trap: Option<Duration>,
    panic: Option<Duration>,
    disk_error: Option<Duration>,
}

impl CrashIndicators {
    /// Scans the output, possibly empty, of the program's time slice at `now`.
    pub(crate) fn add(&mut self, bytes: &[u8], now: Duration) {
        let text = String::from_utf8_lossy(bytes);
        for time in [&mut self.trap, &mut self.panic, &mut self.disk_error] {
            time.take_if(|time| now > *time + RECENT);
        }
        // Most time slices have no output.
        if text.is_empty() {
            return;
        }
        if PanicSign::Trap.is_in(&text) {
            self.trap = Some(now);
        }
        if PanicSign::Panic.is_in(&text) {
            self.panic = Some(now);
        }
        if DISK_ERROR_PATTERNS.iter().any(|pattern| text.contains(pattern)) {
            self.disk_error = Some(now);
        }
    }

    /// Classifies an exit. `stop_signal` is the signal with which Squall has asked for it, if it has.
    pub(crate) fn judge(&self, end: &End, stop_signal: Option<i32>) -> ExitReason {
        let signal = match *end {
            End::Exited(0) | End::Stuck(_) => return ExitReason::Orderly,
            End::Exited(status) => status - SHELL_OFFSET,
            End::Killed(signal) => signal,
        };
        if stop_signal == Some(signal) && self.trap.is_none() {
            ExitReason::Orderly
        } else if TRAPS.contains(&signal)
            || self.trap.is_some()
            || self.panic.is_some() && self.disk_error.is_none()
        {
            ExitReason::Defect
        } else if signal == ABORT || self.panic.is_some() {
            ExitReason::Abrupt
        } else {
            ExitReason::Orderly
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ExitReason::{Abrupt, Defect, Orderly};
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
            let mut indicators = CrashIndicators::default();
            indicators.add(output.as_bytes(), Duration::ZERO);
            assert_eq!(indicators.judge(&end, None), expected, "{output}");
            indicators.add(b"", 2 * RECENT);
            assert_eq!(indicators.judge(&End::Exited(1), None), Orderly, "it has survived {output}");
        }
    }
}
