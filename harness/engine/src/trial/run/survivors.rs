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

use squall_checker::CheckKind;
use squall_model::node::Micros;

use super::{Run, Stop};
use crate::nemesis::DiskLoss;
use crate::sim::Survivor;
use crate::trial::latest_outcomes::Latest;

/// The time after a restart in which no time limit runs. It covers the next step, so that each limit begins again.
const RESTART: Micros = Micros::from_millis(2);

impl Run {
    /// Restarts the survivors whose restart cannot wait.
    pub(super) fn watch_survivors(&mut self) -> Result<(), Stop> {
        if !self.has_programs {
            return Ok(());
        }
        self.restart_survivors(|run, one| run.has_stopped(one) || run.may_have_ignored_error(one))?;
        // Two servers that waited for the end of the faults would lose power together, which the plan does not ask for.
        let mut waiting = self.world.borrow().survivors();
        waiting.retain(|survivor| self.needs_restart(survivor));
        waiting.sort_by_key(|survivor| survivor.since);
        waiting.pop();
        waiting.iter().try_for_each(|survivor| self.power_cycle(survivor))
    }

    /// Restarts the survivors that have not shown that they work, before the checks rely on every server.
    pub(super) fn restart_doubtful_survivors(&mut self) -> Result<(), Stop> {
        self.restart_survivors(Self::needs_restart).map(drop)
    }

    /// Fails with a liveness violation, unless there are survivors. A part of one may have stopped, such as one shard,
    /// so they are restarted instead, and the time limits begin again.
    pub(super) fn hang_or_restart(
        &mut self,
        check: CheckKind,
        complaint: &str,
        bound: Micros,
    ) -> Result<(), Stop> {
        if self.restart_survivors(|_, _| true)? {
            Ok(())
        } else {
            Err(self.hang(check, complaint, bound).into())
        }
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
        self.clients.shared.progress.borrow().outcomes.of(server)
    }

    /// Restarts the survivors for which `is_due` holds. Returns false if there are none.
    fn restart_survivors(&mut self, is_due: fn(&Self, &Survivor) -> bool) -> Result<bool, Stop> {
        let mut due = self.world.borrow().survivors();
        due.retain(|survivor| is_due(self, survivor));
        due.iter().try_for_each(|survivor| self.power_cycle(survivor))?;
        Ok(!due.is_empty())
    }

    fn power_cycle(&mut self, &Survivor { server, fault, .. }: &Survivor) -> Result<(), Stop> {
        self.with_surface(|_, surface| surface.crash(fault, server, DiskLoss::Unsynced));
        self.inject(|_, surface| {
            surface.start(server);
            Vec::new()
        })?;
        let last_retransmission = self.world.borrow().last_retransmission();
        self.backoff_until =
            self.backoff_until.max(last_retransmission).max(Micros(self.now().0 + RESTART.0));
        Ok(())
    }
}
