//! Draws faults: where they strike, how strong they are, and how long they last.
//!
//! Lengths are spread over octaves, because faults that are much shorter and much longer than an election, which takes
//! 150 to 300 ms, find other bugs. All randomness comes from one [`Draw`], so a fault depends on no other one.

use std::ops::RangeInclusive;

use squall_model::role::Role;
use squall_workloads::decide::Draw;

use super::catalogue::FaultKind;
use super::cue::{Cue, CueEvent};
use super::faults::Fault;
use super::model::{Mode, SHARD_GROUPS, Topology};
use super::target::{ClientSide, Target};
use super::trigger::Moment;

/// The length of the shortest fault that is drawn, in milliseconds.
pub(super) const SHORTEST_MS: u64 = 50;

/// The tendencies that all faults of one seed share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FaultStyle {
    /// The probability that a fault strikes the leader, in parts per million.
    pub(super) leader_ppm: u32,
    /// The probability that clients are cut off with their server, in parts per million.
    pub(super) follow_ppm: u32,
    /// How many times the strength of a fault is doubled: 0, 1 or 2.
    pub(super) doublings: u64,
}

/// A fault and its length, in milliseconds.
pub(super) type DrawnFault = (Fault, u64);

/// The source of randomness from which one fault is drawn, and the run for which it is drawn.
pub(super) struct FaultDraw<'a> {
    pub(super) random: &'a mut Draw,
    pub(super) style: &'a FaultStyle,
    pub(super) topology: &'a Topology,
}

/// Draws the values of a fault at random, and how long it lasts.
pub(super) fn draw_fault(
    kind: &FaultKind,
    random: &mut Draw,
    style: &FaultStyle,
    topology: &Topology,
) -> DrawnFault {
    assert!(kind.fits(topology), "{} does not fit {topology:?}", kind.name);
    let (fault, for_ms) = (kind.draw)(&mut FaultDraw { random, style, topology });
    assert_eq!(fault.name(), kind.fault.name(), "{} draws the fault that it announces", kind.name);
    (fault, for_ms)
}

impl FaultDraw<'_> {
    /// Draws a length from a range, in milliseconds. See [`length_ms`].
    pub(super) fn length_ms(&mut self, range_ms: RangeInclusive<u64>) -> u64 {
        length_ms(self.random, range_ms)
    }

    /// Draws the length of the fault from a range, in milliseconds. No fault lasts longer than half of the chaos phase.
    pub(super) fn fault_ms(&mut self, range_ms: RangeInclusive<u64>) -> u64 {
        self.length_ms(range_ms).min((self.topology.horizon_ms / 2).max(1))
    }

    /// Completes a drawn fault with a length, which it draws from a range in milliseconds.
    pub(super) fn lasting(&mut self, fault: impl Into<Fault>, range_ms: RangeInclusive<u64>) -> DrawnFault {
        (fault.into(), self.fault_ms(range_ms))
    }

    /// Draws the side of a partition on which clients are.
    pub(super) fn client_side(&mut self) -> ClientSide {
        if self.random.chance(self.style.follow_ppm) { ClientSide::Follow } else { ClientSide::ReachAll }
    }

    /// Draws a server, by role or by index.
    pub(super) fn target(&mut self) -> Target {
        let (is_leader, is_by_index) =
            (self.random.chance(self.style.leader_ppm), self.random.chance(500_000));
        let server = small(self.random.below(u64::from(self.topology.servers)));
        match (self.topology.servers, is_leader, is_by_index) {
            (1, _, _) => Target::Server(0),
            (_, true, _) => self.leading_target(),
            (_, false, true) => Target::Server(server),
            (servers, false, false) => Target::Follower(server % (servers - 1)),
        }
    }

    /// Draws one of the servers on which the service depends most.
    fn leading_target(&mut self) -> Target {
        match self.topology.mode {
            Mode::Single | Mode::Paxos => Target::Leader,
            // The primary serves, and the backup must be ready to take over.
            Mode::PrimaryBackup if self.random.chance(300_000) => {
                Target::Role { role: Role::Backup, group: None }
            }
            Mode::PrimaryBackup => Target::Leader,
            // Group 0 is the controller.
            Mode::Sharded => {
                let group = small(self.random.range(0..=SHARD_GROUPS.into()));
                Target::Role { role: Role::Leader, group: Some(group) }
            }
        }
    }
}

/// Draws a length from a range: first an octave, then a length within it, both uniformly.
pub(super) fn length_ms(random: &mut Draw, range_ms: RangeInclusive<u64>) -> u64 {
    let (first, last) = (*range_ms.start(), *range_ms.end());
    assert!(0 < first && first <= last, "lengths run from at least 1 ms: {range_ms:?}");
    let octaves = (0..64).take_while(|octave| first << octave <= last).count();
    let low = first << random.index(octaves);
    random.range(low..=(low * 2 - 1).min(last))
}

/// Converts a drawn number to 32 bits. Panics if it does not fit.
pub(super) fn small(value: u64) -> u32 {
    u32::try_from(value).expect("a number below a small bound is small")
}

/// The roles of the servers that take part in a transaction or in the transfer of a shard.
pub const PARTIES: [Role; 4] = [Role::Coordinator, Role::Participant, Role::Source, Role::Destination];

/// Draws the event that fires a fault. The fault then often strikes the server whose event it is.
pub(super) fn draw_trigger(random: &mut Draw, fault: &mut Fault, topology: &Topology) -> Cue {
    let (event, is_rare) = *random.pick(topology.events());
    let moment = *random.pick(&[Moment::After, Moment::BeforeSync, Moment::BeforeSend, Moment::BeforeSend]);
    // A run has a few elections and hundreds of accepted entries.
    let nth_max = if is_rare { 3 } else { 60 };
    let nth = small(random.range(1..=nth_max).min(random.range(1..=nth_max)));
    let (is_of_one, strikes_actor) = (random.chance(200_000), random.chance(700_000));
    let of = is_of_one.then(|| Target::Server(small(random.below(u64::from(topology.servers)))));
    if strikes_actor && let Some(first) = fault.targets_mut().into_iter().next() {
        let strikes_other = topology.mode == Mode::Sharded && random.chance(300_000);
        *first = if strikes_other {
            Target::Role { role: *random.pick(&PARTIES), group: None }
        } else {
            Target::Actor
        };
    }
    Cue { event: CueEvent::Named(event.to_owned()), moment, of, nth }
}
