//! Records the system calls and output of a run's programs, so that two runs can be compared.
//!
//! The record is bounded, but its digest covers the whole run.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, MutexGuard};

use squall_model::machine::{LoggedCall, LoggedKind};

/// The maximum number of system calls to keep. Later ones only affect the digest.
const CALLS_MAX: usize = 1_000_000;
/// The maximum size of all kept data. Later system calls keep only their text.
const DATA_BYTES_MAX: usize = 64 << 20;

/// A system call that has returned.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordedCall {
    /// The simulated time, in microseconds.
    pub time_us: u64,
    /// The one-based number of the node that made the system call.
    pub node: u64,
    /// A description of the program, thread, system call and result.
    pub text: String,
}

/// A system call or a piece of output, with its time and its node.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PlacedCall {
    /// The simulated time, in microseconds.
    pub time_us: u64,
    /// The one-based number of the node.
    pub node: u64,
    /// The call. Its text begins with the program's name, and its action includes the time, node and program.
    pub call: LoggedCall,
}

/// The contents of a [`CallRecord`].
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct CallLog {
    /// The first system calls and pieces of output, in order.
    pub calls: Vec<PlacedCall>,
    /// The digest of all actions except incidental ones.
    pub digest: u64,
    data_bytes: usize,
}

impl CallLog {
    /// Returns true if further system calls are not kept.
    pub fn is_full(&self) -> bool {
        self.calls.len() == CALLS_MAX
    }
}

/// A run's system calls, in order. The point where two runs' records diverge shows where host nondeterminism leaked in.
#[derive(Clone, Debug, Default)]
pub struct CallRecord(Arc<Mutex<CallLog>>);

impl CallRecord {
    fn log(&self) -> MutexGuard<'_, CallLog> {
        self.0.lock().expect("no panic while it is in use")
    }

    /// Records system calls that `program` on `node` has just made, and its new stdout and stderr.
    pub fn add(&self, node: u64, program: &str, calls: Vec<LoggedCall>, streams: &[Vec<u8>; 2]) {
        let time_us = u64::try_from(squall_libc_shim::elapsed().as_micros()).expect("simulated time fits");
        let (mut log, hasher) = (self.log(), BuildHasherDefault::<DefaultHasher>::new());
        // Output can also be written without passing through the program's memory, as with `sendfile`.
        let output = ["stdout", "stderr"].into_iter().zip(streams).filter(|(_, bytes)| !bytes.is_empty());
        let output = output.map(|(name, bytes)| {
            LoggedCall::new(LoggedKind::Output, name, bytes, hasher.hash_one((name, bytes)), 0)
        });
        for mut call in calls.into_iter().chain(output) {
            call.action = hasher.hash_one((time_us, node, program, call.action));
            if call.kind != LoggedKind::Incidental {
                log.digest = hasher.hash_one((log.digest, call.action));
            }
            if log.is_full() {
                continue;
            }
            if log.data_bytes + call.data.len() > DATA_BYTES_MAX {
                call.data = Vec::new();
            }
            call.text = format!("{program} {}", call.text);
            log.data_bytes += call.data.len();
            log.calls.push(PlacedCall { time_us, node, call });
        }
    }

    /// Returns a function that discards everything that is recorded from now on.
    pub fn savepoint(&self) -> impl Fn() {
        let log = self.log();
        let (length, digest, data_bytes) = (log.calls.len(), log.digest, log.data_bytes);
        move || {
            let mut log = self.log();
            log.calls.truncate(length);
            (log.digest, log.data_bytes) = (digest, data_bytes);
        }
    }

    /// Drains the record and returns its contents.
    pub fn take_log(&self) -> CallLog {
        std::mem::take(&mut self.log())
    }

    /// Drains the record and returns its system calls.
    pub fn take(&self) -> Vec<RecordedCall> {
        let calls = self.take_log().calls.into_iter().filter(|placed| placed.call.kind != LoggedKind::Output);
        calls
            .map(|PlacedCall { time_us, node, call }| RecordedCall { time_us, node, text: call.text })
            .collect()
    }
}
