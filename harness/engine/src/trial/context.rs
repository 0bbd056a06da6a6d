//! Everything about a run that does not decide what happens in it: the simulator, bounds of real time, and observers.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::options::RunOptions;
use super::rules::TrialRules;

/// The most calls of a record. Later ones are left out.
const CALLS_MAX: usize = 1_000_000;

/// The circumstances of one run.
#[derive(Clone, Debug, Default)]
pub struct RunContext {
    /// The simulator, and how much is recorded.
    pub options: RunOptions,
    /// The bounds of real time, and the allowed escapes.
    pub rules: TrialRules,
    /// The record that gets the system calls of all programs.
    pub calls: Option<CallRecord>,
    /// The stop at which a program goes to a debugger.
    pub debugger: Option<DebuggerStop>,
    /// The snapshots of servers that the run may resume and take.
    pub snapshots: SnapshotUse,
}

/// The snapshots of servers that a run may resume and take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SnapshotUse {
    /// The servers boot.
    #[default]
    None,
    /// That of a shared boot, for one of many seeds.
    Boot,
    /// Also those along the last failing run with the same key, for a variation of it.
    Moments,
}

impl From<RunOptions> for RunContext {
    fn from(options: RunOptions) -> Self {
        Self { options, ..Self::default() }
    }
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

/// The system calls of a run, in their order. Where the records of two runs diverge, something of the host has got in.
#[derive(Clone, Debug, Default)]
pub struct CallRecord(Arc<Mutex<Vec<RecordedCall>>>);

impl CallRecord {
    /// Adds calls that a program of the node with this number has just made.
    pub fn add(&self, node: u64, program: &str, lines: &[String]) {
        let time_us = u64::try_from(squall_libc_shim::elapsed().as_micros()).expect("simulated time fits");
        let mut calls = self.0.lock().expect("no panic while it is in use");
        let lines = lines.iter().take(CALLS_MAX - calls.len());
        calls.extend(lines.map(|line| RecordedCall { time_us, node, text: format!("{program} {line}") }));
    }

    /// Removes and returns the calls.
    pub fn take(&self) -> Vec<RecordedCall> {
        std::mem::take(&mut self.0.lock().expect("no panic while it is in use"))
    }
}

/// Gets the time and the processes of a stopped program. They end when it returns.
pub type Debugger = Box<dyn FnOnce(Duration, &[u32]) + Send>;

/// A stop of a run, at which the program of a node goes to a debugger.
#[derive(Clone)]
pub struct DebuggerStop {
    node: u64,
    at: Duration,
    /// The debugger, until it has had its turn.
    debugger: Arc<Mutex<Option<Debugger>>>,
}

impl DebuggerStop {
    /// Creates a stop at the first turn of a node, by its number from 1, that is not before a time.
    pub fn new(node: u64, at: Duration, debugger: Debugger) -> Self {
        Self { node, at, debugger: Arc::new(Mutex::new(Some(debugger))) }
    }

    /// Starts the debugger if this is the node and the time. `stop` gives the node's program away, and returns its processes.
    pub fn offer(&self, node: u64, stop: impl FnOnce() -> Vec<u32>) {
        let now = squall_libc_shim::elapsed();
        if node == self.node
            && now >= self.at
            && let Some(debugger) = self.debugger.lock().expect("no panic while it is in use").take()
        {
            debugger(now, &stop());
        }
    }
}

impl fmt::Debug for DebuggerStop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DebuggerStop").field("node", &self.node).field("at", &self.at).finish_non_exhaustive()
    }
}
