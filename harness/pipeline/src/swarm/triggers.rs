//! The events at which faults start.
//!
//! An election or a compaction takes milliseconds, so a fault at a random time would seldom fall within one.

use squall_engine::nemesis::{
    AFTER_CRASH_POINT, BEFORE_CRASH_POINT, DiskLoss, OPERATOR_DONE, RENAMED, REPLY_DURING_SYNC,
    SYNC_AFTER_STALL, SYNC_BEGUN, Target, TriggerSpec, VALUE_RECEIVED, WRITE_ACKNOWLEDGED, log_uniform,
};
use squall_workloads::decide::Draw;

use super::seed::{Seed, below};
use super::survey::{Occasion, Survey};
use super::weights;

/// The share of crash point triggers that wait for a kind from the survey. The rest can hit kinds that it missed.
const SURVEYED_PPM: u32 = 700_000;
/// The share of crash point triggers that fire before the system call.
const BEFORE_PPM: u32 = 600_000;
/// The choices for how many of the next crash points a fault may wait for. A compaction has about ten.
const CRASH_POINTS_MAX: [u32; 3] = [3, 6, 12];
/// The share of triggers that start their fault a little after the event, if the event is not a disk event.
const DELAYED_PPM: u32 = 500_000;
/// The time in which a service typically completes a few requests to other services, in milliseconds.
const WORK_MS_MAX: u64 = 32;

/// An event that starts a fault.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// The fault starts at a random time.
    AnyTime,
    Election,
    /// A reply to a client, which acknowledges a write if the system can tell. The first one after an outage also
    /// reveals an election that servers do not report.
    Reply,
    /// A service receives a unique argument of an operation from another service.
    Value,
    Sync,
    Rename,
    ReplyDuringSync,
    SyncAfterStall,
    CrashPoint,
    OperatorDone,
}

/// Infrequent work that a server starts at a known time, and whose crash points a fault can wait for.
#[derive(Clone)]
pub(super) struct Activity {
    pub(super) at_ms: u64,
    /// The server, if the plan knows it.
    pub(super) server: Option<Target>,
    pub(super) occasion: Occasion,
}

impl Event {
    /// Returns the events that a seed's faults wait for. The first is its main event.
    pub(super) fn choose(seed: &Seed<'_>) -> Vec<Self> {
        if Self::Value.is_possible(seed) && seed.has(weights::UNFINISHED_WORK) {
            return vec![Self::Value, Self::Value, Self::Reply];
        }
        let has_checkpoints = || seed.measurements.survey().is_none_or(Survey::has_checkpoints);
        if Self::SyncAfterStall.is_possible(seed)
            && (seed.has(weights::STALL_CRASHES)
                || seed.has(weights::CHECKPOINT_STALL_CRASHES) && has_checkpoints())
        {
            return vec![Self::SyncAfterStall];
        }
        let mut events = seed.choices.subset(weights::EVENTS, |event| event.is_possible(seed));
        // Storage events always lead to restarts, which would crowd out the elections of too many seeds.
        let main = events[0];
        events.retain(|event| *event == main || !event.is_about_storage());
        events
    }

    /// Returns true if the system reports the event, and the selected faults can make use of it.
    pub(super) fn is_possible(self, seed: &Seed<'_>) -> bool {
        let system = seed.topology.system;
        match self {
            Self::AnyTime => true,
            Self::Value => seed.facts.is_application && seed.participants() > 1 && seed.allows("crash"),
            Self::Election => {
                let is_known = seed.facts.reports_leader || system.names_own_events;
                seed.has_spare && (is_known || seed.measurements.behavior().logs_elections)
            }
            Self::Reply => {
                system.has_machines && seed.settings.steps_per_client.is_none() || system.names_own_events
            }
            Self::Sync | Self::OperatorDone => system.has_machines,
            Self::ReplyDuringSync => {
                let may_lose_power =
                    seed.settings.nemesis.limit_loss(DiskLoss::Unsynced) != DiskLoss::Nothing;
                system.has_machines && seed.allows("crash") && may_lose_power
            }
            Self::Rename | Self::CrashPoint => system.has_machines && seed.allows("crash"),
            Self::SyncAfterStall => system.has_machines && seed.allows("crash") && seed.allows("slow"),
        }
    }

    /// Returns true if the event marks a moment at which its server's files may be inconsistent.
    pub(super) fn is_about_storage(self) -> bool {
        matches!(self, Self::Rename | Self::ReplyDuringSync | Self::SyncAfterStall | Self::CrashPoint)
    }

    /// Returns a trigger for one of the next occurrences of the event, or `None` if it needs no trigger.
    pub(super) fn trigger(
        self,
        seed: &Seed<'_>,
        activity: Option<&Activity>,
        draw: &mut Draw,
    ) -> Option<TriggerSpec> {
        let has_machines = seed.topology.system.has_machines;
        let (name, nth_max) = match self {
            Self::AnyTime => return None,
            Self::CrashPoint => return Some(crash_point(seed, activity, draw)),
            Self::Election => ("leader-elected", 1),
            Self::Reply if has_machines => (WRITE_ACKNOWLEDGED, 2),
            Self::Reply => ("reply-sent", 8),
            Self::Value => (VALUE_RECEIVED, 3),
            Self::Sync => (SYNC_BEGUN, 8),
            Self::Rename => (RENAMED, 2),
            Self::ReplyDuringSync => (REPLY_DURING_SYNC, 3),
            Self::SyncAfterStall => (SYNC_AFTER_STALL, 1),
            Self::OperatorDone => (OPERATOR_DONE, 1),
        };
        let mut trigger = TriggerSpec { nth: 1 + below(nth_max, draw), ..TriggerSpec::first(name) };
        if matches!(self, Self::Election | Self::Reply | Self::OperatorDone) && draw.chance(DELAYED_PPM) {
            trigger.delay_ms = seed.duration_ms(1..=31, draw);
        }
        if self == Self::Value {
            trigger.of = Some(seed.any_participant(draw));
            trigger.delay_ms = log_uniform(draw, 1..=WORK_MS_MAX) - 1;
        }
        // A crash of a follower leaves the cluster available for the next attempt.
        if self == Self::SyncAfterStall {
            trigger.of = Some(seed.any_follower(draw));
        }
        Some(trigger)
    }
}

fn crash_point(seed: &Seed<'_>, activity: Option<&Activity>, draw: &mut Draw) -> TriggerSpec {
    // Only a disk error needs to come before the system call, and seeds whose crashes lose nothing have none.
    let is_before = seed.loss != DiskLoss::Nothing && draw.chance(BEFORE_PPM);
    let any = TriggerSpec {
        of: activity.and_then(|activity| activity.server),
        nth: 1 + below(*draw.pick(&CRASH_POINTS_MAX), draw),
        ..TriggerSpec::first(if is_before { BEFORE_CRASH_POINT } else { AFTER_CRASH_POINT })
    };
    let surveyed = activity.filter(|_| draw.chance(SURVEYED_PPM));
    surveyed
        .and_then(|activity| seed.measurements.survey()?.aim(&activity.occasion, &any, draw))
        .unwrap_or(any)
}
