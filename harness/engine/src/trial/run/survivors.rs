//! Decides when to power-cycle a server that has outlived a disk error.
//!
//! Such a server may carry on, which is where its bugs are. It may also rightly exit, hang or refuse writes until an
//! operator restarts it, so no liveness check fails before that restart. The evidence is what the server has done since
//! the fault ended, and never a time window:
//!
//! ```text
//! fault ends, write ok, fsync      it keeps running
//! fault ends, operation fails      it is restarted at once
//! fault ends, no write arrives     it is restarted when all faults end
//! ```

use super::clients::RunClients;
use super::faults::RunFaults;
use super::hosts::RunHosts;
use super::stop::Stop;
use crate::sim::Survivor;
use crate::trial::latest_outcomes::Latest;
use crate::trial::spec::RunSpec;

/// What the decision depends on. It has no state of its own: the machines know which servers have outlived an error.
pub(super) struct Survivors<'a> {
    pub(super) plan: &'a RunSpec<()>,
    pub(super) hosts: &'a RunHosts,
    pub(super) clients: &'a RunClients,
    pub(super) faults: &'a mut RunFaults,
}

impl Survivors<'_> {
    /// Restarts the survivors whose restart cannot wait.
    pub(super) fn watch(&mut self) -> Result<(), Stop> {
        if !self.hosts.has_programs {
            return Ok(());
        }
        let urgent = self.select(|one| self.has_stopped(one) || self.may_have_ignored_error(one));
        self.restart(&urgent)?;
        // Two servers that waited for the end of the faults would lose power together, which the plan does not ask for.
        // So only the latest may go on waiting.
        let mut waiting = self.select(|one| self.needs_restart(one));
        waiting.sort_by_key(|survivor| survivor.since);
        waiting.pop();
        self.restart(&waiting)
    }

    /// Restarts the survivors that have not shown that they work.
    pub(super) fn restart_doubtful(&mut self) -> Result<(), Stop> {
        let doubtful = self.select(|one| self.needs_restart(one));
        self.restart(&doubtful)
    }

    /// Restarts all survivors. Returns false if there are none.
    pub(super) fn restart_all(&mut self) -> Result<bool, Stop> {
        let all = self.hosts.world.borrow().survivors();
        self.restart(&all)?;
        Ok(!all.is_empty())
    }

    fn has_stopped(&self, survivor: &Survivor) -> bool {
        let Latest { write_began, failure_began, .. } = self.latest(survivor);
        // Without a workload's operations, nothing would show that the server has stopped.
        let is_unobserved = self.clients.rules.has_no_clients || self.plan.config.rules.scripted;
        survivor.has_exited
            || is_unobserved
            || failure_began > survivor.since && write_began <= survivor.since
    }

    /// Returns true if a survivor may rely on data that has not reached its disk. A power loss shows that, but only now,
    /// because the next write to the same page would repair it.
    ///
    /// There are two signs: a failed fsync, and a write that was acknowledged between the error and the end of the fault.
    /// A server with only one of them may also be about to make its mistake, so it keeps running in half of the seeds.
    fn may_have_ignored_error(&self, survivor: &Survivor) -> bool {
        let has_failed_sync = survivor.failed_sync_at.is_some();
        let has_acknowledged =
            (survivor.failed_at..=survivor.since).contains(&self.latest(survivor).write_ended);
        if self.plan.key.is_multiple_of(2) {
            has_failed_sync || has_acknowledged
        } else {
            has_failed_sync && has_acknowledged
        }
    }

    /// Returns true if a survivor must not run to the end. A follower may forward writes although its own storage has
    /// stopped, hence the fsync. Only a power loss shows whether a server has trusted the pages of a failed fsync.
    fn needs_restart(&self, survivor: &Survivor) -> bool {
        let is_working = survivor.has_synced && self.latest(survivor).write_began > survivor.since;
        survivor.failed_sync_at.is_some() || !is_working
    }

    /// Returns the latest operations of a survivor, or of the cluster if clients reach it only through other servers.
    fn latest(&self, survivor: &Survivor) -> Latest {
        let server = (survivor.server < self.clients.servers).then_some(survivor.server);
        self.clients.progress().outcomes.of(server)
    }

    fn select(&self, is_selected: impl Fn(&Survivor) -> bool) -> Vec<Survivor> {
        let mut survivors = self.hosts.world.borrow().survivors();
        survivors.retain(is_selected);
        survivors
    }

    fn restart(&mut self, survivors: &[Survivor]) -> Result<(), Stop> {
        for survivor in survivors {
            self.faults.power_cycle(survivor.fault, survivor.server, self.hosts)?;
        }
        Ok(())
    }
}
