//! Tracks the progress of active runs in this process. A run can take minutes, so the CLI displays this while waiting.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use squall_engine::facts::without_colours;

/// The maximum number of characters to keep from an output line.
const LINE_CHARS_MAX: usize = 160;

/// The active runs, oldest first.
static ALL: Mutex<Vec<Weak<Mutex<RunProgress>>>> = Mutex::new(Vec::new());

/// The current progress of a run.
#[derive(Clone, Debug, Default)]
pub struct RunProgress {
    /// The purpose of the run, if it prepares the runs that the user asked for.
    purpose: Option<&'static str>,
    pub(crate) stage: Stage,
    pub(crate) names: squall_engine::nemesis::ServerNames,
    /// The node whose program is currently running.
    pub(crate) node: u64,
    pub(crate) time: Duration,
    /// The number of system calls intercepted so far.
    pub(crate) calls: u64,
    /// The most recent line of server output, and the node that printed it.
    last_line: Option<(u64, String)>,
}

/// The current phase of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Stage {
    Setup,
    /// The servers are starting, and clients are waiting for them.
    Boot,
    #[default]
    Work,
}

impl RunProgress {
    /// Registers a progress record for a new run. [`progress_of_runs`] reports it until it is dropped.
    pub(crate) fn begin(purpose: Option<&'static str>) -> Arc<Mutex<Self>> {
        let progress = Arc::new(Mutex::new(Self { purpose, ..Self::default() }));
        let mut all = lock(&ALL);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&progress));
        progress
    }

    /// Drops the servers' last line of output, unless they are still starting, when it shows what they wait for.
    #[must_use]
    pub fn abridged(mut self) -> Self {
        if matches!(self.stage, Stage::Work) {
            self.last_line = None;
        }
        self
    }

    pub(crate) fn note_line(&mut self, node: u64, line: &str) {
        self.last_line = Some((node, without_colours(line).chars().take(LINE_CHARS_MAX).collect()));
    }
}

/// Returns the progress of all active program runs in this process, oldest first.
pub fn progress_of_runs() -> Vec<RunProgress> {
    lock(&ALL).iter().filter_map(Weak::upgrade).map(|progress| lock(&progress).clone()).collect()
}

pub(crate) fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().expect("no panic while it is in use")
}

impl fmt::Display for RunProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { purpose, stage, node, time, calls, last_line, names } = self;
        let node = names.of((*node).max(1));
        if let Some(purpose) = purpose {
            write!(f, "in an extra run that {purpose}, ")?;
        }
        match stage {
            Stage::Setup => write!(f, "the setup of {node} is at")?,
            Stage::Boot => write!(f, "the cluster is starting, and {node} is at")?,
            Stage::Work if purpose.is_some() => write!(f, "{node} is at")?,
            Stage::Work => write!(f, "in the current run, {node} is at")?,
        }
        write!(f, " {:.3} s of simulated time, after {calls} system calls", time.as_secs_f64())?;
        last_line
            .iter()
            .try_for_each(|(node, line)| write!(f, "; last output from {}: {line}", names.of(*node)))
    }
}
