//! Makes the machines' dirty data durable without an fsync: periodically, after a durable boot, and where the user
//! assumes one.

use squall_cluster_file::cluster_file::ClusterFile;
use squall_durability::WRITEBACK_MS;
use squall_engine::trial::SystemRules;

use super::Hardware;
use crate::running::progress::lock;
use crate::snapshots::logged::LoggedMachine;

/// Returns the machines whose first boot is durable in every plan. Stock entrypoints write their configuration without an
/// fsync, as that of PostgreSQL does with `pg_hba.conf`, and its loss says nothing about the user's services.
pub(super) fn durable_first_boots(cluster: &ClusterFile, rules: &SystemRules) -> Vec<usize> {
    if cluster.has_boot_faults || rules.boot.from_boot {
        return Vec::new();
    }
    (0..cluster.members.len()).filter(|index| cluster.members[*index].role.container.is_some()).collect()
}

impl Hardware {
    /// Makes the containers' first boots durable, if that is still due. Call this when the faults begin.
    pub(super) fn settle_first_boots(&self) {
        let servers = std::mem::take(&mut *lock(&self.unsettled_boots));
        for server in servers {
            self.write_back_disk(server);
        }
    }

    /// Applies the plan's assumed fsyncs to a machine, once its boot is not shared with other plans.
    pub(super) fn assume_synced(&self, server: usize, machine: &LoggedMachine) {
        let patterns = &self.assumed_synced;
        if !patterns.is_empty()
            && !self.tuning().is_shared
            && let Err(error) = machine.attempt(patterns, |machine| machine.assume_fsyncs(patterns))
        {
            self.note_failed_writeback(server, &error);
        }
    }

    pub(super) fn note_matched_patterns(&self, machine: &LoggedMachine) {
        let mut unmatched = lock(&self.unmatched_patterns);
        if !unmatched.is_empty() && !self.tuning().is_shared {
            let matched = machine.ask((), |machine| machine.matched_patterns());
            unmatched.retain(|pattern| !matched.contains(pattern));
        }
    }

    /// Returns a warning for each assumed fsync that has applied to nothing.
    pub(crate) fn unmatched_assumptions(&self) -> Vec<String> {
        let warning = |pattern: &String| {
            format!(
                "warning: no file or directory matched --assume-synced {pattern}; paths are relative to the data \
                 directory, and * does not match a slash"
            )
        };
        lock(&self.unmatched_patterns).iter().map(warning).collect()
    }

    /// Records a successful operation. If the plan sets `durable_boot`, the first success makes all earlier writes
    /// durable.
    pub(crate) fn note_success(&self) {
        if self.rules.boot.durable_boot && !self.tuning().is_shared {
            self.first_success.call_once(|| self.write_back_disks());
        }
    }

    fn write_back_disks(&self) {
        let servers: Vec<usize> = self.machines().keys().copied().collect();
        for server in servers {
            self.write_back_disk(server);
        }
    }

    fn write_back_disk(&self, server: usize) {
        if let Some(machine) = self.machine(server)
            && let Err(error) = machine.attempt((), |machine| machine.write_back_disk())
        {
            self.note_failed_writeback(server, &error);
        }
    }

    /// Runs the rounds of background writeback that are due. Call this before anything changes or loses the disk.
    pub(crate) fn write_back_expired(&self, server: usize) {
        let due = squall_engine::sim::elapsed().as_millis() / u128::from(WRITEBACK_MS);
        let done = std::mem::replace(&mut self.machines().entry(server).or_default().writebacks, due);
        if self.file_system.is_some() {
            for _ in done..due {
                if let Some(machine) = self.machine(server)
                    && let Err(error) = machine.attempt((), |machine| machine.write_back_expired())
                {
                    self.note_failed_writeback(server, &error);
                }
            }
        }
    }

    fn note_failed_writeback(&self, server: usize, error: &str) {
        let name = self.run.name(server as u64 + 1);
        self.run.gaps.add_fatal(format!("the disk of {name} was not written back: {error}"));
    }
}
