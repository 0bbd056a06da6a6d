//! Trial settings that concern the host machine or the test's code: wall-clock limits, allowed simulation escapes
//! and the scenario.

use std::panic::{Location, RefUnwindSafe};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::task::Poll;
use std::time::Duration;

use super::scenario::{Fault, ScenarioFunction};
use crate::nemesis::FaultSelection;
use squall_checker::Violation;
use squall_checker::verdict::Progress;

/// Trial settings that are not part of a plan.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TrialRules {
    /// The names of the simulation escapes that nodes are allowed to make.
    pub allowed_escapes: Vec<String>,
    /// True if nodes, clients and checks run on one thread, so that they share thread-local variables.
    pub has_one_thread: bool,
    /// The maximum wall-clock time that one simulated millisecond may take.
    pub stall_max: Duration,
    /// The checker's CPU time limit per history, or `None` for its default limits.
    pub check_max: Option<Duration>,
    /// Counters that the trial's runs update for progress reporting.
    pub activity: Arc<Activity>,
    /// The scenario that a scripted plan runs.
    pub scenario: Option<Arc<ScenarioFunction>>,
    /// The one-time setup of a system whose nodes run as processes.
    pub external_setup: Option<Arc<dyn ExternalSetup>>,
    /// Parts of the messages of panics that nodes may survive.
    pub allowed_panics: Vec<String>,
    /// The faults that a scenario starts with, each with the line that asked for it.
    pub boot_faults: Vec<(Fault, &'static Location<'static>)>,
    /// The faults that each server may get, by index. A server without an entry may get all.
    pub server_faults: Vec<FaultSelection>,
    /// The check of all services that follows the clients' last operation.
    pub final_health: Option<Arc<dyn FinalHealth>>,
    /// The comparison of the servers' own states. It starts anew whenever it is polled after a result.
    pub replicas: Option<Arc<dyn FinalHealth>>,
}

/// A check that the services of a system have recovered, including those that no client reaches.
pub trait FinalHealth: std::fmt::Debug + Send + Sync + RefUnwindSafe {
    /// Starts or continues the check, given the simulated time at which the faults ended. It has its own time limit.
    fn poll(&self, healed_at: Duration) -> Poll<Option<Violation>>;

    /// Returns the key on which the servers disagree, once the check has failed for that reason.
    fn disputed_key(&self) -> Option<Arc<str>> {
        None
    }
}

/// A one-time setup that runs in another process.
pub trait ExternalSetup: std::fmt::Debug + Send + Sync + RefUnwindSafe {
    /// Returns true until the setup has succeeded.
    fn is_pending(&self) -> bool;
}

/// The checker's progress across all runs of a trial.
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
            stall_max: Duration::from_secs(20),
            check_max: None,
            activity: Arc::default(),
            scenario: None,
            external_setup: None,
            allowed_panics: Vec::new(),
            boot_faults: Vec::new(),
            server_faults: Vec::new(),
            final_health: None,
            replicas: None,
        }
    }
}
