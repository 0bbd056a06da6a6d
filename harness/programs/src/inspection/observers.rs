//! Creates the observers of a run, and adds their findings to its result.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use squall_cluster_file::cluster_file::ClusterFile;
use squall_engine::nemesis::{Action, FaultSpec};
use squall_engine::trial::{RunResult, RunSpec};
use squall_workloads::application::APPLICATION;

use super::log_watch::LogWatch;
use super::replica_comparison::ReplicaComparison;
use crate::running::progress::lock;

#[derive(Debug)]
pub(crate) struct Observers {
    pub(crate) log: Mutex<LogWatch>,
    /// The comparison of the replicas, if the cluster file and the plan allow one.
    pub(crate) replicas: Option<Arc<ReplicaComparison>>,
    /// True if several servers presumably hold the same data.
    has_followers: bool,
}

impl Observers {
    pub(crate) fn new(cluster: &Arc<ClusterFile>, plan: &RunSpec<()>) -> Arc<Self> {
        let faults = || plan.faults.iter().map(|planned| &planned.fault);
        let corrupts = faults().any(FaultSpec::needs_replication);
        // The user's command may fail to add the server again, which then rightly stays behind.
        let rejoins = faults()
            .any(|fault| matches!(fault, FaultSpec::Server(own) if own.action() == Some(Action::Rejoin)));
        let timeout = Duration::from_millis(plan.config.recovery_ms);
        let replicas = cluster.replicas.as_ref().filter(|_| !rejoins);
        let has_store_clients = !cluster.client_workloads().is_empty() && plan.config.workload != APPLICATION;
        Arc::new(Self {
            log: Mutex::new(LogWatch::new(cluster, corrupts || rejoins)),
            replicas: replicas.map(|replicas| ReplicaComparison::new(cluster, replicas, timeout, corrupts)),
            has_followers: cluster.servers > 1
                && has_store_clients
                && cluster.rust.is_none()
                && cluster.replicas.is_none(),
        })
    }

    pub(crate) fn complete(&self, outcome: &mut RunResult) {
        lock(&self.log).complete(outcome);
        outcome.activity.get_or_insert_default().has_compared_replicas = self.has_followers.then_some(false);
        self.replicas.iter().for_each(|replicas| replicas.complete(outcome));
    }
}
