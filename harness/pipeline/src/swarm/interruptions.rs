//! Interruptions: crashes and disk faults that are over before the cluster replaces the server.

use squall_engine::nemesis::{
    AFTER_NEW_CRASH_POINT, DiskLoss, Family, FaultSpec, ProcessFaultSpec, Target, TriggerSpec,
};
use squall_workloads::decide::Draw;

use super::seed::Seed;
use super::triggers::Event;
use super::weights;

/// How long a crashed server stays down at most, in milliseconds.
const DOWN_MS_MAX: u64 = 200;
/// The share of crashes after an election or a reply that affect all followers.
const ALL_FOLLOWERS_PPM: u32 = 600_000;
/// The number of times that a server crashes while it catches up on a backlog.
const STEPWISE_CRASHES: u32 = 12;

/// The source of a seed's interruptions.
pub(super) struct Interruptions {
    kinds: Vec<&'static str>,
    /// The only server whose synced data is corrupted, because a majority must keep theirs.
    corrupted: Target,
    draw: Draw,
}

impl Interruptions {
    /// Returns `None` if the user's selection contains no interruption.
    pub(super) fn new(seed: &Seed<'_>) -> Option<Self> {
        // Disk faults end in a power loss, which a seed whose crashes lose nothing avoids.
        let keeps_files = seed.loss == DiskLoss::Nothing && seed.allows("crash");
        let is_possible = |name| {
            seed.kinds
                .iter()
                .any(|kind| kind.name == name && !(keeps_files && kind.fault.family() == Family::Disk))
        };
        let kinds = seed.choices.subset(weights::INTERRUPTION_KINDS, is_possible);
        let mut draw = seed.choices.draw("swarm.interruption");
        (!kinds.is_empty()).then(|| Self { kinds, corrupted: seed.any_server(&mut draw), draw })
    }

    /// Adds an interruption that waits for `event` from `at_ms` on.
    pub(super) fn add(
        &mut self,
        seed: &mut Seed<'_>,
        at_ms: u64,
        event: Event,
        trigger: Option<&TriggerSpec>,
    ) {
        let (kind, follower) = (*self.draw.pick(&self.kinds), seed.any_follower(&mut self.draw));
        let targets = match trigger {
            None => vec![seed.any_participant(&mut self.draw)],
            Some(_) if event.is_about_storage() || event == Event::Value => vec![Target::Actor],
            // The plan cannot know which followers have voted or acknowledged.
            Some(_) if kind == "crash" && seed.has_followers() && self.draw.chance(ALL_FOLLOWERS_PPM) => {
                seed.peers(Target::Leader)
            }
            Some(_) => vec![*self.draw.pick(&[Target::Actor, follower])],
        };
        for target in targets {
            let (fault, for_ms) = self.fault(seed, event, kind, target);
            seed.add(at_ms, for_ms, trigger.cloned(), fault);
        }
    }

    /// Returns a fault that suits the event, and its duration in milliseconds.
    fn fault(&mut self, seed: &Seed<'_>, event: Event, kind: &str, target: Target) -> (FaultSpec, u64) {
        let down_ms = self.down_ms(seed);
        let draw = &mut self.draw;
        let mut fault: FaultSpec = match (event, kind) {
            // An early reply does harm only if the power fails.
            (Event::ReplyDuringSync, "crash-all") => {
                ProcessFaultSpec::CrashAll { loss: DiskLoss::Unsynced }.into()
            }
            (Event::ReplyDuringSync, _) => {
                ProcessFaultSpec::Crash { target, loss: DiskLoss::Unsynced }.into()
            }
            (Event::SyncAfterStall | Event::Value, _) => seed.fault("crash", target, draw),
            (_, kind) => seed.fault(kind, target, draw),
        };
        if fault.needs_replication() {
            fault.targets_mut().into_iter().for_each(|target| *target = self.corrupted);
        }
        // A disk error lasts long enough for the server to carry on after it, if it does not stop.
        let for_ms = if fault.family() == Family::Disk { seed.duration_ms(40..=159, draw) } else { down_ms };
        (fault, for_ms)
    }

    /// Interrupts one server's first boot. The others are spared, because one may be running the cluster's setup.
    pub(super) fn add_in_boot(&mut self, seed: &mut Seed<'_>, trigger: Option<TriggerSpec>) {
        let kind =
            Some(self.kinds[0]).filter(|kind| ["failed-sync", "disk-full"].contains(kind)).unwrap_or("crash");
        let (fault, for_ms) = self.fault(seed, Event::CrashPoint, kind, Target::Actor);
        seed.add(0, for_ms.min(DOWN_MS_MAX), trigger, fault);
    }

    /// Restarts a server at a given time.
    pub(super) fn restart(&mut self, seed: &mut Seed<'_>, at_ms: u64, target: Target) {
        seed.add(at_ms, self.down_ms(seed), None, ProcessFaultSpec::Crash { target, loss: seed.loss });
    }

    /// Crashes a server after each new kind of crash point, so that it gets one step further with every restart. This
    /// suits work that is too expensive to provoke for a single crash.
    pub(super) fn add_stepwise(&mut self, seed: &mut Seed<'_>, at_ms: u64, server: Option<Target>) {
        let crash = ProcessFaultSpec::Crash { target: Target::Actor, loss: seed.loss };
        for nth in 1..=STEPWISE_CRASHES {
            let trigger = TriggerSpec { of: server, nth, ..TriggerSpec::first(AFTER_NEW_CRASH_POINT) };
            seed.add(at_ms, self.down_ms(seed), Some(trigger), crash.clone());
        }
    }

    fn down_ms(&mut self, seed: &Seed<'_>) -> u64 {
        seed.duration_ms(1..=15, &mut self.draw).min(DOWN_MS_MAX)
    }
}
