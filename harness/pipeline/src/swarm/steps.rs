//! The steps of activities, and the points at which a fault hits them.
//!
//! An election or a compaction takes milliseconds, so a fault at a random time would seldom fall within one.

use serde::{Deserialize, Serialize};
use squall_engine::facts::FileOperation;
use squall_engine::nemesis::{
    AFTER_CRASH_POINT, AFTER_NEW_CRASH_POINT, BEFORE_CRASH_POINT, DiskLoss, OPERATOR_DONE, PAGE_CROSSED,
    RENAMED, REPLY_DURING_SYNC, SYNC_AFTER_STALL, SYNC_BEGUN, Target, TriggerEvent, TriggerSpec,
    VALUE_RECEIVED, WRITE_ACKNOWLEDGED, log_uniform,
};
use squall_workloads::decide::Draw;

use super::faults::Class;
use super::outline::{Episode, Point};
use super::seed::{Seed, below};
use super::weights;

/// The pattern that matches every log line.
pub const ANY_LINE: &str = ".";

/// A moment within an activity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// The nth crash point of a kind.
    Call {
        kind: String,
        nth: u32,
        act: FileOperation,
    },
    /// The nth crash point whose kind the server has not passed before. A survey cannot list those that only the
    /// recovery from an interruption has.
    NewCall(u32),
    /// The nth log line of any server, whatever it says.
    Line(u32),
    /// A service receives the nth message that carries an operation's unique argument.
    Hop {
        server: u32,
        nth: u32,
        /// The number of such messages in a typical operation.
        messages: u32,
    },
    Event(Event),
}

/// A step that needs no survey.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Event {
    AnyTime,
    Election,
    /// A reply to a client, which acknowledges a write if the system can tell. The first one after an outage also
    /// reveals an election that servers do not report.
    Reply,
    Sync,
    Rename,
    ReplyDuringSync,
    SyncAfterStall,
    PageCrossed,
    AnyCall,
    JobDone,
}

impl Event {
    /// Returns true if the system reports the event, and the selected faults can make use of it.
    pub(super) fn is_possible(self, seed: &Seed<'_>) -> bool {
        let system = seed.topology.system;
        let can_crash = system.has_machines && seed.kinds.iter().any(|kind| kind.class.is_crash());
        match self {
            Self::AnyTime => true,
            Self::Election => {
                let is_known = seed.facts.reports_leader || system.names_own_events;
                seed.has_spare && (is_known || seed.measurements.behavior().logs_elections)
            }
            Self::Reply => {
                system.has_machines && seed.settings.steps_per_client.is_none() || system.names_own_events
            }
            Self::Sync | Self::JobDone => system.has_machines,
            Self::ReplyDuringSync => {
                can_crash && seed.crash(DiskLoss::Unsynced).is_some_and(|kind| kind.class != Class::Kill)
            }
            // Most of an application's file operations are those of its database, which has had tests of its own.
            Self::AnyCall if seed.facts.is_application && seed.settings.nemesis.starts_from_all() => false,
            Self::Rename | Self::AnyCall | Self::PageCrossed => can_crash,
            Self::SyncAfterStall => can_crash && seed.allows("slow"),
        }
    }

    /// Returns a trigger for one of the next occurrences of the event, or `None` if it needs no trigger.
    pub(super) fn trigger(self, seed: &Seed<'_>, draw: &mut Draw) -> Option<TriggerSpec> {
        let (name, nth_max) = match self {
            Self::AnyTime => return None,
            Self::Election => ("leader-elected", 1),
            Self::Reply if seed.topology.system.has_machines => (WRITE_ACKNOWLEDGED, 2),
            Self::Reply => ("reply-sent", 8),
            Self::Sync => (SYNC_BEGUN, 8),
            Self::Rename => (RENAMED, 2),
            Self::ReplyDuringSync => (REPLY_DURING_SYNC, 3),
            Self::SyncAfterStall => (SYNC_AFTER_STALL, 1),
            Self::PageCrossed => (PAGE_CROSSED, 1),
            Self::AnyCall => (*draw.pick(&[BEFORE_CRASH_POINT, AFTER_CRASH_POINT]), 8),
            Self::JobDone => (OPERATOR_DONE, 1),
        };
        let mut trigger = TriggerSpec { nth: 1 + below(nth_max, draw), ..TriggerSpec::first(name) };
        if matches!(self, Self::Election | Self::Reply | Self::JobDone) && draw.chance(weights::DELAYED) {
            trigger.delay_ms = seed.duration_ms(weights::DELAY, draw);
        }
        Some(trigger)
    }
}

impl Step {
    /// Returns the number of calls of the same kind that precede this one.
    pub(super) fn repeats(&self) -> u32 {
        if let Self::Call { nth, .. } = self { nth - 1 } else { 0 }
    }

    /// Returns true if only a fault on the server that takes the step can make use of it.
    pub(super) fn is_local(&self) -> bool {
        !matches!(
            self,
            Self::Line(_)
                | Self::Event(Event::AnyTime | Event::Election | Event::Reply | Event::Sync | Event::JobDone)
        )
    }

    /// Returns the point of this step in an episode. A local step is watched only on `server`, if that is given.
    /// `is_usual` selects the side of a system call on which a fault of this class does the most harm.
    pub(super) fn point(
        &self,
        seed: &Seed<'_>,
        episode: &Episode,
        server: Option<Target>,
        (class, is_usual): (Class, bool),
        draw: &mut Draw,
    ) -> Point {
        let from_ms = episode.steps_from_ms;
        let with_event = |event| TriggerSpec { event, ..TriggerSpec::first(AFTER_CRASH_POINT) };
        let mut trigger = match self {
            Self::Call { kind, nth, act } => {
                let after = match class {
                    Class::SyncError => false,
                    // The bytes that an error can fail, or a power loss can tear, follow a creation and precede an fsync.
                    Class::DiskError | Class::TornWrite => (*act == FileOperation::Create) == is_usual,
                    _ => is_usual,
                };
                TriggerSpec { nth: *nth, ..with_event(TriggerEvent::Call { call: kind.clone(), after }) }
            }
            Self::NewCall(nth) => TriggerSpec { nth: *nth, ..TriggerSpec::first(AFTER_NEW_CRASH_POINT) },
            Self::Line(nth) => {
                TriggerSpec { nth: *nth, ..with_event(TriggerEvent::Line { log: ANY_LINE.into() }) }
            }
            Self::Hop { server, nth, messages } => {
                let delay_ms = if is_usual { 0 } else { log_uniform(draw, weights::HOP_DELAY_MS) };
                let of = Some(Target::Server(*server));
                let nth = if seed.facts.has_tests { message_of_test(*nth, *messages, draw) } else { *nth };
                TriggerSpec { of, nth, delay_ms, ..TriggerSpec::first(VALUE_RECEIVED) }
            }
            Self::Event(event) => {
                let Some(trigger) = event.trigger(seed, draw) else {
                    let rest_ms = episode.length_ms.saturating_sub(from_ms).max(1);
                    // Most of an activity's work is done early.
                    let offset_ms =
                        if is_usual { log_uniform(draw, 1..=rest_ms) - 1 } else { draw.below(rest_ms) };
                    return Point::at(from_ms + offset_ms);
                };
                trigger
            }
        };
        if self.is_local() {
            trigger.of = trigger.of.or(server);
        }
        Point { from_ms, trigger: Some(trigger) }
    }
}

/// Returns a message from the nth part of a test. A test makes many requests, and its first ones only set it up.
fn message_of_test(nth: u32, messages: u32, draw: &mut Draw) -> u32 {
    let part = messages.div_ceil(weights::HOPS_MAX).max(1);
    (nth - 1) * part + 1 + below(part, draw)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use squall_workloads::Decide;

    use super::*;

    #[test]
    fn the_hops_of_a_test_reach_all_its_messages() {
        let mut draw = Decide::new(0).at("test", &[]);
        let hops = (1..=weights::HOPS_MAX).cycle().take(300);
        let reached: BTreeSet<_> = hops.map(|nth| message_of_test(nth, 12, &mut draw)).collect();
        assert_eq!(reached, (1..=12).collect());
    }
}
