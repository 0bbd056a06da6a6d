//! The settings of a trial that concern the machine on which it runs: bounds of real time, and allowed escapes.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use super::settings::SystemRules;
use squall_checker::verdict::Progress;

/// The settings of a trial beside its plans. Only `SystemUnderTest::run_by` reads the rules of disks and the simulated times here,
/// because a released `Plan` has no fields for them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TrialRules {
    /// The names of the escapes that are allowed.
    pub allowed_escapes: Vec<String>,
    /// True if nodes, clients and checks run on one thread, so that they share thread-local variables.
    pub has_one_thread: bool,
    /// True if disks keep only what POSIX promises.
    pub has_strict_disks: bool,
    /// The simulated time in which the system must answer for the first time, in milliseconds.
    pub start_ms: u64,
    /// The simulated time in which the final reads must end, in milliseconds.
    pub final_reads_ms: u64,
    /// The wall time that one simulated millisecond may take.
    pub stall_max: Duration,
    /// The CPU time that the checker has for one history; `None` for its own bounds.
    pub check_max: Option<Duration>,
    /// The work of the trial's runs, for reports of progress.
    pub activity: Arc<Activity>,
}

/// The work of the checker in all runs of a trial.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Activity {
    /// The number of histories that are being checked.
    pub checks: AtomicUsize,
    /// The progress of all checks.
    pub search: Progress,
}

impl Default for TrialRules {
    fn default() -> Self {
        Self {
            allowed_escapes: Vec::new(),
            has_one_thread: false,
            has_strict_disks: false,
            start_ms: SystemRules::START_MS,
            final_reads_ms: SystemRules::FINAL_READS_MS,
            stall_max: Duration::from_secs(20),
            check_max: None,
            activity: Arc::default(),
        }
    }
}
