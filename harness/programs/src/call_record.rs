//! The record of all system calls of a run. Where the records of two runs diverge, something of the host has got in.

use std::cell::RefCell;
use std::sync::{Arc, Mutex};

/// The most calls of a record. Later ones are left out.
const CALLS_MAX: usize = 1_000_000;

thread_local! {
    /// The record for the runs that this thread starts.
    static WANTED: RefCell<Option<CallRecord>> = const { RefCell::new(None) };
}

/// A system call that has returned.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordedCall {
    /// The simulated time, in microseconds.
    pub time_us: u64,
    /// The number of its node, from 1.
    pub node: u64,
    /// The program, the thread, the call and its result.
    pub text: String,
}

/// The calls of a run, in their order.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallRecord(Arc<Mutex<Vec<RecordedCall>>>);

/// Executes a function that starts a run, and returns the first million system calls of its programs.
pub fn record_calls(run: impl FnOnce()) -> Vec<RecordedCall> {
    let record = CallRecord::default();
    WANTED.set(Some(record.clone()));
    run();
    WANTED.set(None);
    std::mem::take(&mut record.0.lock().expect("no panic while it is in use"))
}

impl CallRecord {
    /// Returns the record for a run that begins now, if one is wanted.
    pub(crate) fn wanted() -> Option<Self> {
        WANTED.with_borrow(Clone::clone)
    }

    pub(crate) fn add(&self, node: u64, program: &str, lines: &[String]) {
        let time_us = u64::try_from(squall_engine::sim::elapsed().as_micros()).expect("simulated time fits");
        let mut calls = self.0.lock().expect("no panic while it is in use");
        let lines = lines.iter().take(CALLS_MAX - calls.len());
        calls.extend(lines.map(|line| RecordedCall { time_us, node, text: format!("{program} {line}") }));
    }
}
