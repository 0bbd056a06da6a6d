//! Sorts the catalogue's faults into classes, and fits a fault to a server and a duration.

use squall_engine::nemesis::validate::SPAN_MS_MAX;
use squall_engine::nemesis::{
    DiskFaultSpec, DiskLoss, Family, FaultKindSpec, FaultSpec, LinkFaultSpec, Links, PartitionFaultSpec,
    ProcessFaultSpec, ServerFault, Target,
};
use squall_workloads::decide::Draw;

use super::outline::{Point, Strike};
use super::seed::Seed;
use super::weights;

/// The maximum time for which an fsync hangs or a message is held back, in milliseconds.
const HANG_MS_MAX: u64 = SPAN_MS_MAX / 2;

/// Faults that test the same code of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    Kill,
    PowerLoss,
    TornWrite,
    SyncError,
    DiskError,
    Corruption,
    Partition,
    /// A server or its disk stops for a while, and then carries on.
    Hang,
    Reset,
    Shutdown,
    /// Unreliable links, clocks and clients.
    Other,
}

impl Class {
    pub fn of(fault: &FaultSpec) -> Self {
        match (fault, loss_of(&mut fault.clone())) {
            (_, Some(DiskLoss::Nothing)) => Self::Kill,
            (_, Some(DiskLoss::Unsynced)) | (FaultSpec::Disk(DiskFaultSpec::LoseUnsynced { .. }), _) => {
                Self::PowerLoss
            }
            (_, Some(DiskLoss::Torn)) | (FaultSpec::Disk(DiskFaultSpec::TornWrite { .. }), _) => {
                Self::TornWrite
            }
            (
                FaultSpec::Disk(DiskFaultSpec::FailedSync { .. } | DiskFaultSpec::FailedSyncRestart { .. }),
                _,
            ) => Self::SyncError,
            (
                FaultSpec::Disk(DiskFaultSpec::SlowSync { .. })
                | FaultSpec::Process(ProcessFaultSpec::Pause { .. }),
                _,
            ) => Self::Hang,
            (FaultSpec::Disk(disk), _) if disk.causes_errors() => Self::DiskError,
            (FaultSpec::Disk(_), _) => Self::Corruption,
            (FaultSpec::Partition(_), _) => Self::Partition,
            (FaultSpec::Link(LinkFaultSpec::Reset { .. } | LinkFaultSpec::ResetOne { .. }), _) => Self::Reset,
            (FaultSpec::Server(ServerFault::Stop { .. }), _) => Self::Shutdown,
            _ => Self::Other,
        }
    }

    /// Returns the classes that `selection` allows, provided that the system has such faults.
    pub fn allowed_by(selection: &squall_engine::nemesis::FaultSelection) -> Vec<Self> {
        let kinds = selection.kinds(&squall_engine::trial::RunSettings::default().topology());
        let mut losses = vec![DiskLoss::Nothing, DiskLoss::Unsynced, DiskLoss::Torn];
        losses.retain(|loss| selection.limit_loss(*loss) == *loss);
        kinds.into_iter().flat_map(|listed| Kind::variants(listed, &losses)).map(|kind| kind.class).collect()
    }

    pub fn is_crash(self) -> bool {
        matches!(self, Self::Kill | Self::PowerLoss | Self::TornWrite)
    }

    pub fn is_error(self) -> bool {
        matches!(self, Self::SyncError | Self::DiskError)
    }
}

fn loss_of(fault: &mut FaultSpec) -> Option<&mut DiskLoss> {
    let FaultSpec::Process(
        ProcessFaultSpec::Crash { loss, .. }
        | ProcessFaultSpec::CrashAll { loss }
        | ProcessFaultSpec::CrashLoop { loss, .. }
        | ProcessFaultSpec::RollingRestart { loss, .. },
    ) = fault
    else {
        return None;
    };
    Some(loss)
}

/// A kind of fault that the user's selection allows. A crash is listed once for each kind of data loss.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kind {
    pub(super) name: &'static str,
    pub(super) class: Class,
    /// The data that is lost, if the fault lets that be chosen.
    pub(super) loss: Option<DiskLoss>,
    /// `None` for a graceful restart, which the catalogue leaves to the cluster file.
    listed: Option<&'static FaultKindSpec>,
}

impl Kind {
    pub(super) const SHUTDOWN: Self = Self { name: "stop", class: Class::Shutdown, loss: None, listed: None };

    /// Returns the variants of a kind from the catalogue, given the data losses that are allowed.
    pub(super) fn variants(listed: &'static FaultKindSpec, losses: &[DiskLoss]) -> Vec<Self> {
        let mut fault = listed.fault.clone();
        let losses = if loss_of(&mut fault).is_some() {
            losses.iter().copied().map(Some).collect()
        } else {
            vec![None]
        };
        let variant = |loss| {
            set_loss(&mut fault, loss);
            Self { name: listed.name, class: Class::of(&fault), loss, listed: Some(listed) }
        };
        losses.into_iter().map(variant).collect()
    }

    pub(super) fn family(self) -> Option<Family> {
        self.listed.map(|listed| listed.fault.family())
    }

    pub(super) fn sample_skew(self, server: u32, draw: &mut Draw) -> Option<FaultSpec> {
        self.listed?.sample_skew(server, draw)
    }

    /// Returns the faults that give `target` this kind of trouble for about `for_ms`.
    pub(super) fn strikes(
        self,
        seed: &Seed<'_>,
        target: Target,
        point: &Point,
        for_ms: u64,
        draw: &mut Draw,
    ) -> Vec<Strike> {
        let Some(listed) = self.listed else {
            let stoppable = seed.stoppable();
            let is_allowed =
                |target: &Target| matches!(target, Target::Server(node) if stoppable.contains(node));
            let target =
                Some(target).filter(is_allowed).unwrap_or_else(|| Target::Server(*draw.pick(&stoppable)));
            return vec![point.strike(ServerFault::Stop { target }, for_ms)];
        };
        if self.name == "slow-direction" && target != Target::Actor && seed.servers() > 1 {
            return slow_links(seed, target, point, for_ms, draw);
        }
        let mut fault = listed.sample(draw, &seed.topology);
        set_loss(&mut fault, self.loss);
        let target = match self.name {
            // A majority must keep its data.
            _ if fault.needs_replication() => seed.corrupted_server(),
            // A bridge over the leader would cut no link that is in use.
            "bridge" if target == Target::Leader => seed.any_follower(draw),
            "leader-alone" => Target::Leader,
            _ => target,
        };
        if let [only] = &mut fault.targets_mut()[..] {
            **only = target;
        }
        let for_ms = fit_duration(&mut fault, seed, for_ms, draw);
        vec![point.strike(fault, for_ms)]
    }
}

fn set_loss(fault: &mut FaultSpec, loss: Option<DiskLoss>) {
    if let Some((own, loss)) = loss_of(fault).zip(loss) {
        *own = loss;
    }
}

/// Makes the fault's parameters fit its effect's duration. Returns the fault's own duration, in milliseconds.
fn fit_duration(fault: &mut FaultSpec, seed: &Seed<'_>, for_ms: u64, draw: &mut Draw) -> u64 {
    let hang_ms = for_ms.clamp(1, HANG_MS_MAX);
    let mut part_ms = || (hang_ms / draw.range(weights::REPEATS)).max(1);
    match fault {
        // An fsync that has started hangs for its full delay, even after the fault has ended.
        FaultSpec::Disk(DiskFaultSpec::SlowSync { sync_ms, .. }) => {
            *sync_ms = hang_ms;
            return for_ms.min(seed.unit_ms);
        }
        FaultSpec::Partition(PartitionFaultSpec::Flapping { cut_ms, connected_ms, .. }) => {
            (*cut_ms, *connected_ms) = (part_ms(), part_ms());
        }
        FaultSpec::Process(ProcessFaultSpec::CrashLoop { up_ms, .. }) => *up_ms = part_ms(),
        _ => {}
    }
    for_ms
}

/// Delays a server's messages in one direction, and often in the other one a little later. Messages from before an
/// election then arrive after it. Clients are not delayed, so they see the effect.
fn slow_links(seed: &Seed<'_>, target: Target, point: &Point, for_ms: u64, draw: &mut Draw) -> Vec<Strike> {
    let server = if let Target::Follower(_) = target { seed.any_server(draw) } else { target };
    let mut strikes = Vec::new();
    for &is_outward in *draw.pick(weights::SLOW_DIRECTIONS) {
        let is_later = is_outward && point.trigger.is_none();
        let later_ms = if is_later { draw.below(seed.unit_ms.min(for_ms).div_ceil(2)) } else { 0 };
        for peer in seed.peers(server) {
            let (from, to) = if is_outward { (server, peer) } else { (peer, server) };
            let max_ms = seed.duration_ms(weights::LATE, draw).min(HANG_MS_MAX);
            strikes.push(
                point
                    .plus(later_ms)
                    .strike(delay(Links::Between { from, to }, max_ms, max_ms), for_ms - later_ms),
            );
        }
    }
    strikes
}

/// Returns a reset that loses what a service sends next. It spares the other connections if the selection allows that.
pub(super) fn lost_reply(seed: &Seed<'_>, service: Target) -> LinkFaultSpec {
    let links = Links::From(service);
    if seed.allows("reset-one") {
        LinkFaultSpec::ResetOne { nth: 1, links }
    } else {
        LinkFaultSpec::Reset { links }
    }
}

pub(super) fn delay(links: Links, min_ms: u64, max_ms: u64) -> FaultSpec {
    LinkFaultSpec::Delay {
        links,
        min_ms: min_ms.min(HANG_MS_MAX),
        max_ms: max_ms.min(HANG_MS_MAX),
        kinds: Vec::new(),
    }
    .into()
}

/// Returns how long a fault can still affect the servers after it has ended, in milliseconds.
pub(super) fn aftermath_ms(fault: &FaultSpec) -> u64 {
    match fault {
        FaultSpec::Disk(DiskFaultSpec::SlowSync { sync_ms, .. }) => *sync_ms,
        FaultSpec::Link(LinkFaultSpec::Delay { max_ms, .. }) => *max_ms,
        _ => 0,
    }
}
