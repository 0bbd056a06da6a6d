//! The faults of a run's ending: a restart of every server, and the outage of one.
//!
//! Most workloads of servers reach them after their last episode. The others have only the restart, as the last fault of
//! the chaos phase.

use squall_engine::nemesis::{
    DiskFaultSpec, DiskLoss, EndingEvent, FaultSpec, ProcessFaultSpec, ServerFault, Target, TriggerSpec,
};
use squall_engine::trial::FinalOutage;

use super::faults::Class;
use super::outline::{Point, Strike};
use super::seed::Seed;
use super::steps::Event;
use super::system_facts::Redundancy;
use super::tolerance::{is_checked, redundancy};
use super::weights;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ending {
    /// The data that the final restart loses, if there is one.
    restart: Option<DiskLoss>,
    /// True if the restart follows an acknowledgement, when the fewest servers have stored that write.
    follows_write: bool,
    /// True if a server goes down without which the cluster must accept writes.
    has_outage: bool,
}

impl Ending {
    pub(super) fn sampled(seed: &Seed<'_>) -> Self {
        Self {
            restart: (seed.allows("crash-all") && seed.has(weights::FINAL_RESTART)).then_some(seed.loss),
            // If the crash loses nothing, the write can mask nothing. It shows a stuck leader, which the restart would cure.
            follows_write: seed.loss == DiskLoss::Nothing || seed.has(weights::RESTART_AFTER_WRITE),
            has_outage: is_checked(seed)
                && (seed.facts.may_be_down.is_some() || seed.has(weights::FINAL_OUTAGE)),
        }
    }

    /// Like `sampled`, but always with a restart that no write precedes.
    pub(super) fn with_restart(seed: &Seed<'_>, loss: DiskLoss) -> Self {
        Self { restart: Some(loss), follows_write: false, ..Self::sampled(seed) }
    }

    /// Returns the data that the final restart loses, if there is one.
    pub(super) fn restart_loss(self) -> Option<DiskLoss> {
        self.restart
    }

    /// Returns true if the latest outage lasts until a write succeeds, so that its server cannot repair the others first.
    pub(super) fn keeps_outage(self, seed: &Seed<'_>) -> bool {
        self.has_outage && redundancy(seed).0 == Redundancy::Quorums
    }

    /// Returns the faults that follow the `earlier` ones.
    pub(super) fn strikes(self, seed: &Seed<'_>, earlier: &[Strike], end_ms: u64) -> Vec<Strike> {
        let mut strikes = self.restarts(seed, end_ms);
        // If another server may still be away, the outage would be the second one.
        let may_cost_a_server = |strike: &Strike| match strike.fault {
            FaultSpec::Server(ServerFault::Rejoin { .. }) => !self.keeps_outage(seed),
            FaultSpec::Disk(DiskFaultSpec::FailedSyncRestart { .. }) => true,
            ref other => Class::of(other) == Class::Corruption,
        };
        if self.has_outage && !earlier.iter().any(may_cost_a_server) {
            strikes.extend(outage(seed, end_ms));
        }
        strikes
    }

    fn restarts(self, seed: &Seed<'_>, end_ms: u64) -> Vec<Strike> {
        let Some(crash) = self.restart.and_then(|loss| seed.crash(loss)) else { return Vec::new() };
        let draw = &mut seed.choices.draw("swarm.ending");
        let mut restart = |point: Point, for_ms| match crash.loss {
            Some(loss) if seed.allows("crash-all") => {
                vec![point.strike(ProcessFaultSpec::CrashAll { loss }, for_ms)]
            }
            _ => crash.strikes(seed, Target::Leader, &point, for_ms, draw),
        };
        if seed.facts.has_common_ending {
            let event = if self.follows_write {
                EndingEvent::LastWriteAcknowledged
            } else {
                EndingEvent::KeysChecked
            };
            return restart(Point { from_ms: end_ms - 1, trigger: Some(event.trigger()) }, 1);
        }
        let mut strikes = restart(Point::at(end_ms - 1), 1);
        if self.follows_write && crash.loss != Some(DiskLoss::Nothing) && Event::Reply.is_possible(seed) {
            let trigger = Event::Reply.trigger(seed, &mut seed.choices.draw("swarm.last-write"));
            let trigger = trigger.map(|trigger| TriggerSpec { nth: 1, delay_ms: 0, ..trigger });
            strikes.extend(restart(
                Point { from_ms: end_ms.saturating_sub(seed.unit_ms), trigger },
                seed.unit_ms,
            ));
        }
        strikes
    }
}

/// Returns true if each server must answer its own reads, unless the run gives it an excuse.
pub(super) fn needs_every_server(seed: &Seed<'_>) -> bool {
    seed.chooses_size() && seed.measurements.every_server_answers()
}

/// Returns whether seeds like this one can end with an outage, or `None` if that does not apply to them.
pub(super) fn final_outage(seed: &Seed<'_>) -> Option<FinalOutage> {
    is_checked(seed).then(|| match redundancy(seed).0 {
        Redundancy::Without(servers) if servers.is_empty() => FinalOutage::NotCalibrated,
        // The check for lost transactions takes the reads after the last write for the final ones.
        Redundancy::Without(_) if seed.facts.has_transactions => FinalOutage::NotWithTransactions,
        Redundancy::Without(_) | Redundancy::Quorums => FinalOutage::Possible,
    })
}

fn outage(seed: &Seed<'_>, end_ms: u64) -> Vec<Strike> {
    if final_outage(seed) != Some(FinalOutage::Possible) {
        return Vec::new();
    }
    let mut draw = seed.choices.draw("swarm.ending");
    let (event, targets) = match redundancy(seed) {
        (Redundancy::Quorums, _) => (EndingEvent::FaultsEnded, vec![Target::Actor]),
        // Such a cluster may need all its servers until they have caught up.
        (Redundancy::Without(mut servers), count) => {
            let targets = (0..count).map(|_| Target::Server(servers.remove(draw.index(servers.len()))));
            (EndingEvent::FinalReadsDone, targets.collect())
        }
    };
    let point = Point { from_ms: end_ms - 1, trigger: Some(event.trigger()) };
    targets
        .into_iter()
        .map(|target| point.strike(ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing }, 1))
        .collect()
}
