//! The vocabulary in which every generated plan is written: a start, episodes, an environment and an ending.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use squall_engine::nemesis::{FaultSpec, ServerFault, TriggerSpec};

use super::clients::Clients;
use super::ending::Ending;
use super::environment::Environment;

/// The whole configuration of a seed, from which its plan is compiled.
#[derive(Clone, Debug)]
pub(crate) struct Outline {
    pub(super) start: Start,
    pub(super) episodes: Vec<Episode>,
    pub(super) clients: Clients,
    pub(super) environment: Environment,
    pub(super) ending: Ending,
}

/// The state of the cluster at the first episode.
#[derive(Clone, Debug)]
pub(super) enum Start {
    /// The servers are only just starting.
    FirstBoot,
    /// The cluster has formed, and holds no data.
    Fresh,
    /// The cluster has been through a load.
    Aged(Load),
}

/// The part of the aging load that a plan contains.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Load {
    /// The time at which the plan's own randomness and faults begin, in milliseconds.
    pub(super) aged_at_ms: u64,
    /// The number of operations of each client. A client that is not listed issues its share of the largest load.
    pub(super) steps: Vec<usize>,
}

/// Work that the system can be made to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Activity {
    Boot,
    /// Ordinary service, which for an application means the path of each request.
    Requests,
    /// A server is unavailable, and another one may take over.
    Outage,
    /// Each new leader becomes unavailable at its election, or shortly afterwards.
    Chain,
    /// A bare majority works, and then trades places with the absent minority.
    Handover,
    Restart,
    /// A server returns that has missed many writes.
    CatchUp,
    /// The background work that a load causes.
    Compaction,
    /// The work of timers while no client is active. The episode includes the writes and restarts around that time.
    Idle,
    /// A maintenance task or an operator's action. The target is a placeholder.
    Job(ServerFault),
}

/// One activity, and the faults that hit it. Its times are in milliseconds from its start.
#[derive(Clone, Debug)]
pub(super) struct Episode {
    pub(super) activity: Activity,
    /// The faults that provoke the activity.
    pub(super) causes: Vec<Strike>,
    /// The time from which the activity's steps occur.
    pub(super) steps_from_ms: u64,
    /// The faults at those steps.
    pub(super) strikes: Vec<Strike>,
    /// The operations that the activity needs, besides the clients' steady ones.
    pub(super) traffic: Vec<Traffic>,
    /// The time at which the next episode starts. Faults may last longer.
    pub(super) length_ms: u64,
}

/// A fault at a point of an episode.
#[derive(Clone, Debug)]
pub(super) struct Strike {
    pub(super) point: Point,
    pub(super) fault: FaultSpec,
    pub(super) for_ms: u64,
}

/// A time within an episode, or the first event after that time.
#[derive(Clone, Debug)]
pub(super) struct Point {
    pub(super) from_ms: u64,
    pub(super) trigger: Option<TriggerSpec>,
}

/// A number of operations at random times within a period.
#[derive(Clone, Debug)]
pub(super) struct Traffic {
    pub(super) period: Range<u64>,
    pub(super) operations: u64,
    /// True if they are all writes, by clients that no earlier timeout has delayed.
    pub(super) is_burst: bool,
}

impl Outline {
    /// Returns true if most writes should have keys of their own, so that a later one cannot mask a lost one.
    pub(crate) fn spreads_keys(&self) -> bool {
        !self.clients.is_steady() || matches!(self.start, Start::Aged(_))
    }
}

impl Episode {
    /// Returns true if clients issue their steady operations during the episode, and the environment's faults may begin.
    pub(super) fn is_busy(&self) -> bool {
        !matches!(self.activity, Activity::Boot | Activity::Idle)
    }

    /// Returns an episode without any fault.
    pub(super) fn new(activity: Activity, length_ms: u64) -> Self {
        Self {
            activity,
            causes: Vec::new(),
            steps_from_ms: 0,
            strikes: Vec::new(),
            traffic: Vec::new(),
            length_ms,
        }
    }

    pub(super) fn faults(&self) -> impl Iterator<Item = &Strike> {
        self.causes.iter().chain(&self.strikes)
    }

    pub(super) fn add_operations(&mut self, operations: u64, period: Range<u64>) {
        self.traffic.push(Traffic { period, operations, is_burst: false });
    }

    pub(super) fn add_burst(&mut self, operations: u64, period: Range<u64>) {
        self.traffic.push(Traffic { period, operations, is_burst: true });
    }
}

impl Point {
    pub(super) const START: Self = Self::at(0);

    pub(super) const fn at(from_ms: u64) -> Self {
        Self { from_ms, trigger: None }
    }

    /// Returns the point that follows this one by `delay_ms`.
    pub(super) fn plus(&self, delay_ms: u64) -> Self {
        let mut later = self.clone();
        match &mut later.trigger {
            Some(trigger) => {
                trigger.delay_ms =
                    (trigger.delay_ms + delay_ms).min(squall_engine::nemesis::validate::SPAN_MS_MAX);
            }
            None => later.from_ms += delay_ms,
        }
        later
    }

    pub(super) fn strike(&self, fault: impl Into<FaultSpec>, for_ms: u64) -> Strike {
        Strike { point: self.clone(), fault: fault.into(), for_ms: for_ms.max(1) }
    }
}
