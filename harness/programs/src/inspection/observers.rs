//! Creates the observers of a run, and adds their findings to its result.

use std::sync::{Arc, Mutex};

use squall_cluster_file::cluster_file::ClusterFile;
use squall_engine::facts::{Check, CheckState, Remedy, SuspicionKind, is_listed};
use squall_engine::trial::{RunResult, RunSettings, RunSpec};
use squall_workloads::application::APPLICATION;

use super::log_watch::LogWatch;
use super::replica_comparison::ReplicaComparison;
use crate::running::excuses::Excuses;
use crate::running::progress::lock;

#[derive(Debug)]
pub(crate) struct Observers {
    pub(crate) log: Mutex<LogWatch>,
    /// The comparison of the replicas, if the cluster file and the plan allow one.
    pub(crate) replicas: Option<Arc<ReplicaComparison>>,
    /// True if the first sign of a message storm decides the verdict.
    pub(crate) ends_at_storm: bool,
    /// The checks that this run cannot perform, each with the reason.
    impossible: Vec<(Check, CheckState)>,
}

impl Observers {
    pub(crate) fn new(cluster: &Arc<ClusterFile>, plan: &RunSpec<()>, excuses: &Arc<Excuses>) -> Arc<Self> {
        let (config, storm) = (&plan.config, SuspicionKind::Storm);
        let has_store_clients = !cluster.client_workloads().is_empty() && config.workload != APPLICATION;
        let (mut replicas, mut impossible) = (None, Vec::new());
        match &cluster.replicas {
            Some(table) => replicas = Some(ReplicaComparison::new(cluster, table, config, excuses)),
            None if cluster.servers > 1 && has_store_clients && cluster.rust.is_none() => {
                impossible.push((
                    Check::Replicas,
                    CheckState::not_performed(Remedy::Configuration, "the cluster file has no [replicas]"),
                ));
            }
            None => {}
        }
        let checks = &config.rules.checks;
        if cluster.may_be_down.as_ref().is_some_and(|outages| outages.count > 0)
            && checks.tolerated_outages.is_none()
            && checks.final_outage.is_none()
        {
            let state = if RunSettings::can_sample_final_reads(&config.workload) {
                let reason = "`may_be_down` needs crashes, pauses or isolations, which the selected faults do not include";
                CheckState::not_performed(Remedy::OtherFaults, reason)
            } else {
                CheckState::not_performed(
                    Remedy::RepairOrRemove,
                    "`may_be_down` is not checked in this workload",
                )
            };
            impossible.push((Check::Availability, state));
        }
        let fails_on_storm = cluster.fail_on.contains(&storm);
        if fails_on_storm
            && !config.rules.checks.limits_repeats
            && config.rules.checks.peer_messages_max.is_none()
        {
            impossible.push((
                Check::Suspicion(storm),
                CheckState::not_performed(
                    Remedy::Configuration,
                    "a run of a fixed size has no limit on messages",
                ),
            ));
        }
        if plan.faults.iter().any(|planned| planned.fault.can_lose_data()) {
            let state = CheckState::not_performed(
                Remedy::Configuration,
                "disk faults cannot reach a volume that containers share",
            );
            impossible.extend(
                cluster
                    .unreachable_data()
                    .into_iter()
                    .map(|volume| (Check::Durability(volume), state.clone())),
            );
        }
        Arc::new(Self {
            log: Mutex::new(LogWatch::new(cluster, &config.known)),
            replicas,
            ends_at_storm: fails_on_storm && !is_listed(&config.known, storm.name()),
            impossible,
        })
    }

    pub(crate) fn complete(&self, outcome: &mut RunResult) {
        lock(&self.log).complete(outcome);
        for (check, state) in &self.impossible {
            outcome.check_results.set(check.clone(), state.clone());
        }
        self.replicas.iter().for_each(|replicas| replicas.complete(outcome));
    }
}
