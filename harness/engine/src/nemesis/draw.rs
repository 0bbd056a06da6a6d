//! Random generation of a single fault: its target, intensity and duration.
//!
//! Durations are roughly log-uniform, because faults much shorter than an election (150 to 300 ms) find different bugs
//! than much longer ones. Each fault takes all its randomness from one [`Draw`], so faults are independent of each
//! other.

use std::ops::RangeInclusive;

use squall_model::role::Role;
use squall_workloads::decide::Draw;

use super::catalogue::FaultKindSpec;
use super::fault_spec::FaultSpec;
use super::model::{Mode, SHARD_GROUPS, TopologySpec};
use super::target::{ClientSide, Target};
use super::trigger::TriggerPhase;
use super::trigger_spec::TriggerSpec;

/// The minimum duration of a generated fault, in milliseconds.
pub(super) const SHORTEST_MS: u64 = 50;

/// Biases shared by all faults generated for one seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FaultStyle {
    /// The probability that a fault targets the leader, in parts per million.
    pub(super) leader_ppm: u32,
    /// The probability that clients are partitioned along with their server, in parts per million.
    pub(super) follow_ppm: u32,
    /// How many times a fault's intensity is doubled: 0, 1 or 2.
    pub(super) doublings: u64,
}

/// A fault and its duration in milliseconds.
pub(super) type SampledFault = (FaultSpec, u64);

/// The inputs for generating one fault: a random source, the seed's biases and the cluster topology.
pub(super) struct FaultSampler<'a> {
    pub(super) random: &'a mut Draw,
    pub(super) style: &'a FaultStyle,
    pub(super) topology: &'a TopologySpec,
}

/// Generates a fault of the given kind, with random parameters and duration.
pub(super) fn draw_fault(
    kind: &FaultKindSpec,
    random: &mut Draw,
    style: &FaultStyle,
    topology: &TopologySpec,
) -> SampledFault {
    assert!(kind.fits(topology), "{} does not fit {topology:?}", kind.name);
    let (fault, for_ms) = (kind.draw)(&mut FaultSampler { random, style, topology });
    assert_eq!(fault.name(), kind.fault.name(), "{} generates the fault that it declares", kind.name);
    (fault, for_ms)
}

impl FaultKindSpec {
    /// Generates a fault of this kind with random parameters.
    pub fn sample(&self, random: &mut Draw, topology: &TopologySpec) -> FaultSpec {
        let style = FaultStyle { leader_ppm: 600_000, follow_ppm: 300_000, doublings: random.range(0..=2) };
        draw_fault(self, random, &style, topology).0
    }

    /// Generates a large skew of one server's clock. Returns `None` unless this kind is a clock fault that can last for
    /// a whole run.
    pub fn sample_skew(&self, server: u32, random: &mut Draw) -> Option<FaultSpec> {
        let FaultSpec::Clock(fault) = &self.fault else { return None };
        fault.draw_lasting(server, random).map(FaultSpec::from)
    }
}

impl FaultSampler<'_> {
    /// Samples a duration from a range, in milliseconds. See [`length_ms`].
    pub(super) fn length_ms(&mut self, range_ms: RangeInclusive<u64>) -> u64 {
        length_ms(self.random, range_ms)
    }

    /// Samples the fault's duration from a range, in milliseconds, capped at half of the chaos phase.
    pub(super) fn fault_ms(&mut self, range_ms: RangeInclusive<u64>) -> u64 {
        self.length_ms(range_ms).min((self.topology.horizon_ms / 2).max(1))
    }

    /// Pairs `fault` with a duration sampled from `range_ms`.
    pub(super) fn lasting(
        &mut self,
        fault: impl Into<FaultSpec>,
        range_ms: RangeInclusive<u64>,
    ) -> SampledFault {
        (fault.into(), self.fault_ms(range_ms))
    }

    /// Randomly chooses whether clients are partitioned along with their server.
    pub(super) fn client_side(&mut self) -> ClientSide {
        if self.random.chance(self.style.follow_ppm) { ClientSide::Follow } else { ClientSide::ReachAll }
    }

    /// Chooses a random target server, by role or index.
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

    /// Randomly chooses one of the servers that are most critical to the service.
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

/// Samples a roughly log-uniform duration: first a power-of-two bucket of the range, then a value within it, both
/// uniformly.
pub fn length_ms(random: &mut Draw, range_ms: RangeInclusive<u64>) -> u64 {
    let (first, last) = (*range_ms.start(), *range_ms.end());
    assert!(0 < first && first <= last, "lengths run from at least 1 ms: {range_ms:?}");
    let octaves = (0..64).take_while(|octave| first << octave <= last).count();
    let low = first << random.index(octaves);
    random.range(low..=(low * 2 - 1).min(last))
}

/// Converts a sampled number to `u32`. Panics if it does not fit.
pub(super) fn small(value: u64) -> u32 {
    u32::try_from(value).expect("a number below a small bound is small")
}

/// The roles involved in a transaction or shard transfer.
pub const PARTIES: [Role; 4] = [Role::Coordinator, Role::Participant, Role::Source, Role::Destination];

/// Generates a random trigger for `fault`, often retargeting the fault at the server that emits the event.
pub(super) fn draw_trigger(random: &mut Draw, fault: &mut FaultSpec, topology: &TopologySpec) -> TriggerSpec {
    let (event, is_rare) = *random.pick(topology.events());
    let moment = *random.pick(&[
        TriggerPhase::After,
        TriggerPhase::BeforeSync,
        TriggerPhase::BeforeSend,
        TriggerPhase::BeforeSend,
    ]);
    // A run has a few elections and hundreds of accepted entries.
    let nth_max = if is_rare { 3 } else { 60 };
    let nth = small(random.range(1..=nth_max).min(random.range(1..=nth_max)));
    let (is_of_one, targets_actor) = (random.chance(200_000), random.chance(700_000));
    let of = is_of_one.then(|| Target::Server(small(random.below(u64::from(topology.servers)))));
    if targets_actor && let Some(first) = fault.targets_mut().into_iter().next() {
        let strikes_other = topology.protocol().has_groups && random.chance(300_000);
        *first = if strikes_other {
            Target::Role { role: *random.pick(&PARTIES), group: None }
        } else {
            Target::Actor
        };
    }
    TriggerSpec { moment, of, nth, ..TriggerSpec::first(event) }
}
