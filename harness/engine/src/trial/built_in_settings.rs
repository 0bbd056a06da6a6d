//! The rules for the settings of the built-in cluster.
//!
//! Every plan file contains these settings, so they are checked even in a build without the feature `built-in`.

use squall_model::protocols::{self, Mode, ReadPath};
use squall_workloads::Decide;

use super::config::{InvalidPlan, check_bounds, limits};
use super::settings::RunSettings;
use crate::nemesis::{PRIMARY_BACKUP_NODES_MIN, SHARDED_NODES_MIN};

impl RunSettings {
    /// Checks that the tuning is in range, and that it and the cluster size suit the protocol.
    pub(super) fn check_built_in(&self) -> Result<(), InvalidPlan> {
        check_bounds(&[
            ("compaction_slots", self.tuning.compaction_slots, 1, limits::COMPACTION_SLOTS_MAX),
            ("in_flight", self.tuning.in_flight, 1, limits::IN_FLIGHT_MAX),
            ("batch_entries", self.tuning.batch_entries, 1, limits::BATCH_ENTRIES_MAX),
        ])?;
        self.protocol_contradiction().map_or(Ok(()), |reason| Err(InvalidPlan::Contradiction(reason)))
    }

    /// Describes the first setting that is incompatible with the protocol, if any.
    fn protocol_contradiction(&self) -> Option<String> {
        let Self { mode, nodes, .. } = self;
        let is = |other: Mode| mode.description().protocol == Some(other);
        if self.tuning.reads != ReadPath::Log && !is(Mode::Paxos) {
            let reads = self.tuning.reads.name();
            return Some(format!(
                "mode {mode} has no choice of reads: use --mode paxos for {reads}, or --reads log"
            ));
        }
        // The `config` workload lists each group's replicas, and an unreplicated group is unavailable during a fault.
        if self.tuning.unreplicated
            && (!is(Mode::Sharded) || self.workload == "config" || self.gap_max_ms > 0)
        {
            return Some(
                "unreplicated is for mode sharded, without the workload config and gap_max_ms: remove it"
                    .into(),
            );
        }
        if is(Mode::Single) && *nodes != 1 {
            return Some(format!("mode single has one server, not {nodes}: use --nodes 1"));
        }
        if is(Mode::Paxos) && nodes.is_multiple_of(2) {
            return Some(format!(
                "mode paxos needs an odd number of replicas, not {nodes}: an even number tolerates no more failures than one replica fewer"
            ));
        }
        if is(Mode::Sharded) && *nodes < SHARDED_NODES_MIN {
            return Some(format!(
                "mode sharded has groups of three replicas on different hosts, not {nodes}: use --nodes \
                 {SHARDED_NODES_MIN} or more"
            ));
        }
        if is(Mode::PrimaryBackup) && *nodes < PRIMARY_BACKUP_NODES_MIN {
            return Some(format!(
                "mode primary-backup has a view service and at least two servers, not {nodes} nodes: use --nodes \
                 {PRIMARY_BACKUP_NODES_MIN} or more"
            ));
        }
        None
    }

    /// Randomizes the cluster's internal size limits.
    ///
    /// Small limits make rare events common: snapshots, multi-message Paxos promises and dropped requests. Production
    /// limits would need long runs to reach them.
    pub(super) fn vary_tuning(&mut self, decide: &Decide) {
        if matches!(self.mode.description().protocol, Some(Mode::Paxos | Mode::Sharded)) {
            // A ten-second run applies a few thousand slots.
            self.tuning.compaction_slots = *decide.at("compaction", &[]).pick(&[10, 30, 100, 300]);
            self.tuning.batch_entries = *decide.at("batch", &[]).pick(&[4, 256, 256, 256]);
            let few = (u64::from(self.clients) * 2 / 5).max(4);
            self.tuning.in_flight = *decide.at("in-flight", &[]).pick(&[few, 128, 128, 128]);
        }
    }

    /// Returns the maximum clock drift that the cluster tolerates, in parts per million. Only leases depend on clocks.
    pub(super) fn clock_error_ppm_max(&self) -> Option<u32> {
        (self.tuning.reads == ReadPath::Lease).then_some(protocols::CLOCK_ERROR_PPM)
    }

    /// Returns the mode whose fault model applies. A user's system is treated as replicated.
    pub fn fault_model(&self) -> Mode {
        self.mode.description().protocol.unwrap_or(Mode::Paxos)
    }
}
