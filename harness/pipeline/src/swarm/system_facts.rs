//! The configured and measured properties of the system under test, to which the generator adapts its plans.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use squall_engine::nemesis::{Action, ServerFault, Target};

use super::survey::Survey;

/// How long a cluster takes to replace an isolated leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Failover {
    /// The time was not measured, so each seed makes its own guess.
    #[default]
    Unknown,
    /// No other server takes over.
    Never,
    AfterMs(u64),
}

/// The behavior of a cluster in the run that measures its failover time.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Behavior {
    /// True if some servers reject requests although no fault is active.
    pub(crate) followers_reject: bool,
    /// True if a server announces in its log that it has become the leader.
    pub(crate) logs_elections: bool,
}

/// The outages in spite of which a cluster has been seen to accept writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Redundancy {
    /// Any one server may be down, even if it was the only one up until then.
    Quorums,
    /// One of these servers may be down, once all have recovered.
    Without(Vec<u32>),
}

/// The properties of a system and its workload that the run's settings do not contain. The default assumes nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct SystemFacts {
    /// True if a cluster file says which servers can be restarted. Rust nodes that run as processes have none.
    pub(crate) has_cluster_file: bool,
    /// The number of nodes at the end of the node list that serve no clients.
    pub(crate) monitors: u32,
    /// The role of each node, if several roles have faults.
    pub(crate) roles: Vec<String>,
    /// True if servers report when they become the leader.
    pub(crate) reports_leader: bool,
    /// The operator actions and maintenance tasks that have a command.
    pub(crate) actions: Vec<Action>,
    pub(crate) tasks: Vec<String>,
    /// The indexes of the nodes that may be restarted gracefully, each with whether the user has configured that.
    pub(crate) restartable: Vec<(u32, bool)>,
    /// The indexes of the servers that faults may target during their first boot.
    pub(crate) boot_targets: Range<u32>,
    /// True if each concurrent operation needs a client process.
    pub(crate) has_client_programs: bool,
    /// The duration of the clients' leases, if any. They must be renewed, and cannot be honored under clock faults.
    pub(crate) lease_ms: Option<u64>,
    /// True if the workload uses keys across operations, so their lifetime must not change.
    pub(crate) keeps_keys: bool,
    /// True if the workload has no keys. Each operation that a client gives up then doubles the search of the whole history.
    pub(crate) has_no_keys: bool,
    /// True if every service takes part in the operations, including those that clients do not connect to.
    pub(crate) is_application: bool,
    /// True if the operations are a project's existing tests.
    pub(crate) has_tests: bool,
    /// True if each operation runs all of those tests.
    pub(crate) runs_whole_suite: bool,
    /// The system calls of an average test. A run can afford few long ones.
    pub(crate) stops_per_test: u64,
    /// True if operations are multi-statement transactions.
    pub(crate) has_transactions: bool,
    /// True if the run reads the keys at risk before its final restart, and shares its final reads among the servers.
    pub(crate) has_common_ending: bool,
    /// The indexes of the servers that the cluster file allows to be down, and how many may be at once.
    pub(crate) may_be_down: Option<(Vec<u32>, u32)>,
    /// True if seeds can share a snapshot of an aged store.
    pub(crate) can_age: bool,
    /// The recovery timeout that applies unless a flag overrides it, or `None` if the cluster file sets one.
    pub(crate) default_recovery_ms: Option<u64>,
}

impl SystemFacts {
    /// Returns the maintenance tasks and the operator's actions, each with a placeholder for its target.
    pub(crate) fn jobs(&self) -> Vec<ServerFault> {
        let target = Target::Leader;
        let tasks = self.tasks.iter().map(|task| ServerFault::Maintain { target, task: task.clone() });
        tasks.chain(self.actions.iter().map(|action| action.targeting(target))).collect()
    }

    /// Returns how many operations take the place of so many ordinary ones.
    pub(crate) fn scaled(&self, operations: u64) -> u64 {
        operations.div_ceil((self.stops_per_test / super::weights::OPERATION_STOPS).max(1))
    }

    /// Returns how many of a run's nodes serve clients.
    pub(crate) fn servers(&self, nodes: u32) -> u32 {
        nodes.saturating_sub(self.monitors).max(1)
    }
}

/// Properties that take extra runs to find out. The generator asks only when a seed needs them.
pub(crate) trait Measurements {
    fn failover(&self) -> Failover;

    /// Returns the steps of the servers' activities, or `None` if they are not surveyed.
    fn survey(&self) -> Option<&Survey>;

    fn behavior(&self) -> Behavior {
        Behavior::default()
    }

    fn redundancy(&self) -> Redundancy {
        Redundancy::Without(Vec::new())
    }

    /// Returns true if each of several servers has answered its own final reads in a run without faults.
    fn every_server_answers(&self) -> bool {
        false
    }
}

/// A system that is not run in order to generate its plans.
pub(super) struct Unmeasured;

impl Measurements for Unmeasured {
    fn failover(&self) -> Failover {
        Failover::Unknown
    }

    fn survey(&self) -> Option<&Survey> {
        None
    }
}
