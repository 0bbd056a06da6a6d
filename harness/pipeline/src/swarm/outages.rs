//! Outages, which make a server unavailable for about as long as the cluster needs to replace it, or longer.

use std::ops::RangeInclusive;

use squall_engine::nemesis::{
    DiskFaultSpec, FaultSpec, LinkFaultSpec, Links, PartitionFaultSpec, ProcessFaultSpec, Target, TriggerSpec,
};
use squall_engine::trial::limits::WAIT_MS_MAX;
use squall_workloads::decide::Draw;

use super::seed::{Seed, below};
use super::weights;

/// The ranges that a seed chooses from for the duration of its outages, in percent of the time unit.
const LENGTHS: [RangeInclusive<u64>; 3] = [50..=399, 120..=239, 130..=519];
const LEASE_LENGTHS: RangeInclusive<u64> = 180..=359;
/// The maximum time for which an fsync hangs or a message is held back, in milliseconds.
const HANG_MS_MAX: u64 = WAIT_MS_MAX / 2;

/// How an outage chooses its server.
#[derive(Clone, Copy)]
pub(super) enum Victim {
    Leader,
    /// All servers but the leader.
    AllFollowers,
    Follower,
    /// Any node, including monitors.
    Any,
    /// The server after the one that was last chosen by index.
    Next,
    /// The server that was last chosen by index, which may have only just returned.
    Same,
}

/// When the next outage starts, relative to the end of this one.
#[derive(Clone, Copy)]
pub(super) enum Spacing {
    Overlapping,
    Adjacent,
    /// After a fraction of the time unit.
    Close,
    /// After the cluster has had time to recover.
    Apart,
}

/// An outage whose start is still open.
#[derive(Clone, Copy)]
pub(super) struct Outage {
    kind: &'static str,
    pub(super) target: Target,
    /// True if the outage affects all servers except the target, which is left without a majority.
    is_inverted: bool,
    pub(super) for_ms: u64,
}

impl Outage {
    /// Returns true if the outage ends with a restart of its server.
    pub(super) fn is_crash(&self) -> bool {
        self.kind == "crash"
    }
}

/// The source of a seed's outages.
pub(super) struct Outages {
    /// True if all outages crash the servers in turn.
    pub(super) has_rotation: bool,
    kinds: Vec<&'static str>,
    victims: Vec<Victim>,
    spacings: Vec<Spacing>,
    lengths: RangeInclusive<u64>,
    /// The server that was last chosen by index.
    server: u32,
    draw: Draw,
}

impl Outages {
    /// Returns `None` if the user's selection contains no outage.
    pub(super) fn new(seed: &Seed<'_>, has_rotation: bool) -> Option<Self> {
        let has_rotation = has_rotation && seed.allows("crash");
        let (kinds, victims) = if has_rotation {
            (vec!["crash"], vec![Victim::Next])
        } else {
            (
                seed.choices.subset(weights::OUTAGE_KINDS, |name| seed.allows(name)),
                seed.choices.subset(weights::VICTIMS, |_| true),
            )
        };
        let mut draw = seed.choices.draw("swarm.outage");
        (!kinds.is_empty()).then(|| Self {
            kinds,
            victims,
            has_rotation,
            spacings: seed.choices.subset(weights::SPACINGS, |spacing| match spacing {
                Spacing::Overlapping | Spacing::Adjacent => seed.has_spare,
                Spacing::Close => seed.has_spare && !has_rotation,
                Spacing::Apart => !seed.has_spare || !has_rotation,
            }),
            lengths: draw.pick(&LENGTHS).clone(),
            server: below(seed.participants(), &mut draw),
            draw,
        })
    }

    /// Returns outages that outlast leases, or `None` if the seed does not use such outages.
    pub(super) fn for_leases(seed: &Seed<'_>) -> Option<Self> {
        let usual = Self::new(seed, false)
            .filter(|_| seed.facts.lease_ms.is_some() && seed.has(weights::LEASE_OUTAGES))?;
        let kinds = seed.choices.subset(weights::LEASE_OUTAGE_KINDS, |name| seed.allows(name));
        (!kinds.is_empty()).then(|| Self {
            kinds,
            spacings: vec![Spacing::Apart],
            lengths: LEASE_LENGTHS,
            ..usual
        })
    }

    pub(super) fn next(&mut self, seed: &Seed<'_>) -> Outage {
        let draw = &mut self.draw;
        let victim = *draw.pick(&self.victims);
        let target = match victim {
            Victim::Leader | Victim::AllFollowers if seed.has_followers() => Target::Leader,
            Victim::Follower => seed.any_follower(draw),
            Victim::Leader | Victim::AllFollowers | Victim::Any => {
                Target::Server(below(seed.topology.servers, draw))
            }
            Victim::Next => {
                self.server = (self.server + 1) % seed.participants();
                Target::Server(self.server)
            }
            Victim::Same => Target::Server(self.server),
        };
        Outage {
            kind: draw.pick::<&str>(&self.kinds),
            is_inverted: matches!(victim, Victim::AllFollowers) && target == Target::Leader,
            target,
            for_ms: seed.duration_ms(self.lengths.clone(), draw),
        }
    }

    /// Returns an outage of a given duration, which cuts one server off for the whole time if the selection allows that.
    pub(super) fn lasting(&mut self, seed: &Seed<'_>, for_ms: u64) -> Outage {
        let usual = self.next(seed);
        let kinds = seed
            .choices
            .subset(weights::LASTING_OUTAGE_KINDS, |name| seed.allows(name) && !self.has_rotation);
        Outage { kind: kinds.first().unwrap_or(&usual.kind), for_ms, is_inverted: false, ..usual }
    }

    /// Returns the time from the start of an outage to the start of the next one, in milliseconds.
    pub(super) fn interval_ms(&mut self, seed: &Seed<'_>, for_ms: u64) -> u64 {
        let draw = &mut self.draw;
        match *draw.pick(&self.spacings) {
            Spacing::Overlapping => for_ms - seed.duration_ms(10..=79, draw).min(for_ms / 2),
            Spacing::Adjacent => for_ms,
            Spacing::Close => for_ms + seed.duration_ms(5..=79, draw),
            // The services of an application reconnect with backoff, and must first discard their broken connections.
            Spacing::Apart if seed.facts.is_application => for_ms + seed.duration_ms(200..=599, draw),
            Spacing::Apart => for_ms + seed.duration_ms(100..=199, draw),
        }
    }

    /// Adds the faults that cause an outage.
    pub(super) fn add(&mut self, seed: &mut Seed<'_>, at_ms: u64, on: Option<&TriggerSpec>, outage: Outage) {
        if outage.kind == "slow-direction" {
            return self.add_slow_links(seed, at_ms, on, outage);
        }
        let targets = match outage.kind {
            // A bridge over the leader would cut no link that is in use.
            "bridge" if outage.target == Target::Leader => vec![seed.any_follower(&mut self.draw)],
            "crash" | "pause" | "slow-sync" if outage.is_inverted => seed.peers(outage.target),
            _ => vec![outage.target],
        };
        for target in targets {
            let (fault, for_ms) = self.fault(seed, Outage { target, ..outage });
            seed.add(at_ms, for_ms, on.cloned(), fault);
        }
    }

    /// Delays a server's messages in one direction, and often in the other one a little later. Messages from before an
    /// election then arrive after it. Clients are not delayed, so they see the effect.
    fn add_slow_links(&mut self, seed: &mut Seed<'_>, at_ms: u64, on: Option<&TriggerSpec>, outage: Outage) {
        let draw = &mut self.draw;
        let server =
            if let Target::Follower(_) = outage.target { seed.any_server(draw) } else { outage.target };
        for is_outward in
            draw.pick::<&[bool]>(&[&[true], &[false], &[false, true], &[false, true]]).iter().copied()
        {
            let later_ms = if is_outward && on.is_none() {
                draw.below(seed.unit_ms.min(outage.for_ms).div_ceil(2))
            } else {
                0
            };
            for peer in seed.peers(server) {
                let (from, to) = if is_outward { (server, peer) } else { (peer, server) };
                let max_ms = seed.duration_ms(100..=399, draw).min(HANG_MS_MAX);
                let delay = LinkFaultSpec::Delay {
                    links: Links::Between { from, to },
                    min_ms: max_ms,
                    max_ms,
                    kinds: Vec::new(),
                };
                seed.add(at_ms + later_ms, outage.for_ms - later_ms, on.cloned(), delay);
            }
        }
    }

    /// Returns a fault whose parameters fit the outage's duration, and the fault's own duration in milliseconds.
    fn fault(&mut self, seed: &Seed<'_>, outage: Outage) -> (FaultSpec, u64) {
        let Outage { kind, target, mut for_ms, .. } = outage;
        let mut fault = seed.fault(kind, target, &mut self.draw);
        let hang_ms = for_ms.min(HANG_MS_MAX);
        let mut part_ms = || (hang_ms / self.draw.range(2..=8)).max(1);
        match &mut fault {
            // An fsync that has started hangs for its full delay, even after the fault has ended.
            FaultSpec::Disk(DiskFaultSpec::SlowSync { sync_ms, .. }) => {
                (*sync_ms, for_ms) = (hang_ms, for_ms.min(seed.unit_ms));
            }

            FaultSpec::Partition(PartitionFaultSpec::Flapping { cut_ms, connected_ms, .. }) => {
                (*cut_ms, *connected_ms) = (part_ms(), part_ms());
            }
            FaultSpec::Process(ProcessFaultSpec::CrashLoop { up_ms, .. }) => *up_ms = part_ms(),
            _ => {}
        }
        (fault, for_ms)
    }
}

/// Returns how long a fault can still affect the servers after it has ended, in milliseconds.
pub(super) fn aftermath_ms(fault: &FaultSpec) -> u64 {
    match fault {
        FaultSpec::Disk(DiskFaultSpec::SlowSync { sync_ms, .. }) => *sync_ms,
        FaultSpec::Link(LinkFaultSpec::Delay { max_ms, .. }) => *max_ms,
        _ => 0,
    }
}
