//! Run settings that do not affect what happens in the run: the simulator, wall-clock limits and observers.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::call_record::CallRecord;
use super::options::RunOptions;
use super::rules::TrialRules;

/// How a run is executed and observed, as opposed to the plan that determines what happens in it.
#[derive(Clone, Debug, Default)]
pub struct RunContext {
    /// The simulator to use and the recording options.
    pub options: RunOptions,
    /// The wall-clock limits and the allowed simulation escapes.
    pub rules: TrialRules,
    /// Where to record the system calls of all programs.
    pub calls: Option<CallRecord>,
    /// The point at which to hand a program to a debugger.
    pub debugger: Option<DebuggerStop>,
    /// Which server snapshots the run may restore and take.
    pub snapshots: SnapshotUse,
    /// True if native servers get the breakpoints that measure their code coverage.
    pub measures_coverage: bool,
    /// True if the result lists the code that this run alone has reached. The run must then use no snapshot.
    pub reports_coverage: bool,
    /// The number of system calls after which a run of programs is abandoned, with the verdict unknown.
    pub stops_max: Option<u64>,
    /// True if a calibration run ends with its chaos phase. Its verdict then means nothing.
    pub skips_recovery: bool,
    /// True if a calibration run's chaos phase ends as soon as its clients have finished their scripts.
    pub ends_with_scripts: bool,
    /// The time of the violation in an earlier run of the plan, in microseconds. A long trace is kept around it.
    pub violation_us: Option<u64>,
    /// The purpose of a preparatory run, such as "measures the failover time". Progress lines show it.
    pub purpose: Option<&'static str>,
}

/// Which server snapshots a run may restore and take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SnapshotUse {
    /// No snapshots. The servers boot from scratch.
    #[default]
    None,
    /// Only the boot snapshot that many seeds share.
    Boot,
    /// The boot snapshot, plus checkpoints from the last failing run with the same key. Used for variations of that
    /// run.
    Checkpoints,
}

impl From<RunOptions> for RunContext {
    fn from(options: RunOptions) -> Self {
        Self { options, ..Self::default() }
    }
}

/// A callback that receives the simulated time and a stopped program's process ids. The processes are killed when it
/// returns.
pub type Debugger = Box<dyn FnOnce(Duration, &[u32]) + Send>;

/// The point in a run at which a node's program is handed to a debugger.
#[derive(Clone)]
pub struct DebuggerStop {
    node: u64,
    at: Duration,
    /// The debugger callback, or `None` once it has been called.
    debugger: Arc<Mutex<Option<Debugger>>>,
}

impl DebuggerStop {
    /// Creates a stop in the first time slice of `node` (numbered from 1) at or after `at`.
    pub fn new(node: u64, at: Duration, debugger: Debugger) -> Self {
        Self { node, at, debugger: Arc::new(Mutex::new(Some(debugger))) }
    }

    /// Starts the debugger if the node matches and the stop is due. `stop` releases the node's program and returns its
    /// process ids.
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
