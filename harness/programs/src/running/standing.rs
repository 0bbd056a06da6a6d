//! The points that the runs of this process have reached. A run may take minutes, so the command shows them while it waits.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use squall_engine::facts::without_colours;

/// The most characters of a line of output that are kept.
const LINE_CHARS_MAX: usize = 160;

/// The runs that have not ended, the oldest first.
static ALL: Mutex<Vec<Weak<Mutex<Standing>>>> = Mutex::new(Vec::new());

/// The point that a run has reached.
#[derive(Clone, Debug, Default)]
pub struct Standing {
    pub(crate) stage: Stage,
    pub(crate) names: squall_engine::nemesis::ServerNames,
    /// The node whose program runs, and the simulated time then.
    pub(crate) node: u64,
    pub(crate) time: Duration,
    /// The system calls at which programs were stopped.
    pub(crate) calls: u64,
    /// The last line of a server's output, with its node.
    last_line: Option<(u64, String)>,
}

/// The work of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Stage {
    Setup,
    /// The servers start, and clients wait for them.
    Boot,
    #[default]
    Work,
}

impl Standing {
    /// Returns the standing of a new run, which [`standings`] shows for as long as it lives.
    pub(crate) fn begin() -> Arc<Mutex<Self>> {
        let (standing, mut all) = (Arc::default(), lock(&ALL));
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&standing));
        standing
    }

    pub(crate) fn note_line(&mut self, node: u64, line: &str) {
        self.last_line = Some((node, without_colours(line).chars().take(LINE_CHARS_MAX).collect()));
    }
}

/// Returns the points that the runs of programs in this process have reached, that of the oldest run first.
pub fn standings() -> Vec<Standing> {
    lock(&ALL).iter().filter_map(Weak::upgrade).map(|standing| lock(&standing).clone()).collect()
}

pub(crate) fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().expect("no panic while it is in use")
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { stage, node, time, calls, last_line, names } = self;
        let node = names.of((*node).max(1));
        match stage {
            Stage::Setup => write!(f, "the setup of {node} is at")?,
            Stage::Boot => write!(f, "the cluster is starting, and {node} is at")?,
            Stage::Work => write!(f, "in the current run, {node} is at")?,
        }
        write!(f, " {:.3} s of simulated time, after {calls} system calls", time.as_secs_f64())?;
        last_line.iter().try_for_each(|(node, line)| write!(f, "; {} wrote last: {line}", names.of(*node)))
    }
}
