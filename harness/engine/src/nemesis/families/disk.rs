//! Disk faults: lost, torn, corrupt or slow writes.
//!
//! Most of them become visible only after a reboot, so they also crash the server.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use squall_durability::{DiskConditions, FailingReads, FailingSyncs, Fullness};
use strum::{EnumIter, IntoStaticStr};

use super::process::{DiskLoss, ProcessFaultSpec};
use super::{Downtime, FaultDefinition};
use crate::nemesis::FaultKindSpec;
use crate::nemesis::budget::{ServiceImpact, cost_of_one_ms, cost_of_slowness_ms};
use crate::nemesis::draw::{FaultSampler, SHORTEST_MS, SampledFault, length_ms, small};
use crate::nemesis::fault_spec::FaultSpec;
use crate::nemesis::model::{Guarantees, Mode, NOT_GUARANTEED, Tolerance, TopologySpec};
use crate::nemesis::planned::FaultId;
use crate::nemesis::steps::{Endpoints, FaultStep, SurfaceCall};
use crate::nemesis::target::Target;
use crate::nemesis::validate::{FaultCheck, PlanError, RECORDS_MAX};
use crate::nemesis::words::FaultField;
use crate::systems::{Capability, SystemDescription};

/// A disk fault on one server.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum DiskFaultSpec {
    /// Slows down fsyncs. Halfway through the fault, the server crashes and loses its unsynced writes.
    LoseUnsynced {
        /// The server whose disk is slow.
        target: Target,
        /// The extra latency of each fsync before the crash, in milliseconds.
        sync_ms: u64,
    },
    /// Like [`LoseUnsynced`](Self::LoseUnsynced), but the last write is torn: only a prefix reaches the disk.
    TornWrite {
        /// The server whose disk is slow.
        target: Target,
        /// The extra latency of each fsync before the crash, in milliseconds.
        sync_ms: u64,
    },
    /// Fsyncs report success without making data durable. Halfway through the fault, the server crashes and loses that
    /// data.
    LyingSync {
        /// The server whose fsyncs have no effect.
        target: Target,
    },
    /// An fsync fails. Software that uses files gets an I/O error (`EIO`). Built-in servers and sans-IO nodes stop
    /// instead, and restart when the fault ends.
    FailedSync {
        /// The server whose fsync fails.
        target: Target,
    },
    /// Every fsync takes longer.
    SlowSync {
        /// The server whose disk is slow.
        target: Target,
        /// The extra latency of each fsync, in milliseconds.
        sync_ms: u64,
    },
    /// The server crashes, and one bit of a synced record flips. The server starts again when the fault ends.
    BitFlip {
        /// The server whose disk is corrupted.
        target: Target,
    },
    /// The server crashes, and its last synced records are lost. The server starts again when the fault ends.
    Truncate {
        /// The server whose disk is corrupted.
        target: Target,
        /// The maximum number of records to lose.
        records: u32,
    },
    /// The disk is full. Software that uses files gets `ENOSPC`. Built-in servers and sans-IO nodes stop at their next
    /// write instead, and restart when the fault ends.
    DiskFull {
        /// The server whose disk is full.
        target: Target,
    },
    /// The server crashes and its disk is wiped. The server restarts when the fault ends.
    Wipe {
        /// The server whose disk is wiped.
        target: Target,
    },
    /// Reads of files fail with `EIO`. Most servers read their files only when they start, so halfway through the fault
    /// the server is killed and restarted.
    ReadError {
        /// The server whose reads fail.
        target: Target,
        /// The number of reads that still succeed, so that the error can hit the middle of a recovery.
        after: u32,
    },
    /// One fsync fails. If the server exits, it restarts at once without a reboot, and so reads cached pages that never
    /// reached its disk. The fault ends in a power loss.
    FailedSyncRestart {
        /// The server whose fsync fails.
        target: Target,
    },
}

/// An effect on a server's disk. It lasts until the fault ends, unless it is a corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskEffectSpec {
    /// Every fsync takes longer.
    SlowSync {
        /// The extra latency of each fsync, in milliseconds.
        delay_ms: u64,
    },
    /// Fsyncs fail with an I/O error. Built-in servers and sans-IO nodes stop instead, and stay down.
    FailedSync,
    /// One fsync fails, and a server that exits because of that restarts without a reboot.
    FailedSyncRestart,
    /// Every fsync reports success without making data durable, so a crash loses the records that it covered.
    LyingSync,
    /// Writes fail with `ENOSPC`. Built-in servers and sans-IO nodes stop instead, and stay down.
    Full,
    /// Reads of files fail with `EIO`.
    FailedRead {
        /// The number of reads that still succeed.
        after: u32,
    },
    /// One bit of a record that was synced flips.
    BitFlip,
    /// The last synced records are lost.
    Truncate {
        /// The maximum number of records to lose.
        records: u32,
    },
    /// All records of the disk are lost.
    Wipe,
}

impl DiskEffectSpec {
    /// Returns true if the effect is applied once, while the server is down, and becomes visible when it reboots.
    pub(crate) fn is_corruption(self) -> bool {
        matches!(self, Self::BitFlip | Self::Truncate { .. } | Self::Wipe)
    }

    /// Returns true if the server may lose data after a successful fsync.
    pub(crate) fn takes_synced_data(self) -> bool {
        self.is_corruption() || self == Self::LyingSync
    }

    /// Returns true if the server gets I/O errors, after which it may stop until the fault ends.
    pub fn causes_errors(self) -> bool {
        matches!(self, Self::FailedSync | Self::FailedSyncRestart | Self::Full | Self::FailedRead { .. })
    }

    /// Returns the combined state of a disk under the lasting effects of these faults.
    pub fn conditions(effects: &[(FaultId, Self)]) -> DiskConditions {
        let mut conditions = DiskConditions::default();
        for &(fault, effect) in effects {
            match effect {
                Self::SlowSync { delay_ms } => conditions.sync_delay_ns += delay_ms * 1_000_000,
                Self::FailedSync => conditions.failing_syncs = Some(FailingSyncs::All),
                Self::FailedSyncRestart => conditions.failing_syncs = Some(FailingSyncs::One(fault.into())),
                Self::LyingSync => conditions.syncs_lie = true,
                Self::Full => conditions.fullness = Some(Fullness::NoByte),
                Self::FailedRead { after } => conditions.failing_reads = Some(FailingReads { fault, after }),
                Self::BitFlip | Self::Truncate { .. } | Self::Wipe => {}
            }
        }
        conditions
    }
}

impl DiskFaultSpec {
    /// Describes the fault in an explanation, or returns `None` if its line in a plan does that as well. `time` says how
    /// long the fault lasts, as in `for 200 ms`.
    pub fn in_words(&self, server: &str, time: &str) -> Option<String> {
        Some(match self {
            Self::BitFlip { .. } => format!("one bit on the disk of {server} flips"),
            Self::Wipe { .. } => format!("{server} loses everything on its disk"),
            Self::DiskFull { .. } => format!("the disk of {server} is full {time}"),
            Self::LoseUnsynced { .. } => {
                format!("{server} has slow fsyncs {time}, and a power loss half-way")
            }
            Self::TornWrite { .. } => {
                format!("{server} has slow fsyncs {time}, and a power loss half-way during a write")
            }
            Self::SlowSync { .. } => format!("{server} has slow fsyncs {time}"),
            Self::FailedSync { .. } => format!("an fsync on {server} may fail {time}"),
            Self::FailedSyncRestart { .. } => {
                format!("an fsync on {server} may fail {time}, and it restarts without a reboot if it exits")
            }
            Self::ReadError { .. } => format!("reads on {server} may fail {time}, and it restarts half-way"),
            Self::LyingSync { .. } | Self::Truncate { .. } => return None,
        })
    }

    /// Returns true if the server gets I/O errors, after which it may stop until the fault ends.
    pub fn causes_errors(&self) -> bool {
        matches!(
            self,
            Self::FailedSync { .. }
                | Self::FailedSyncRestart { .. }
                | Self::DiskFull { .. }
                | Self::ReadError { .. }
        )
    }

    /// Returns true if the fault may make its server lose unsynced writes.
    pub(in crate::nemesis) fn ends_in_power_loss(&self) -> bool {
        match self {
            Self::LoseUnsynced { .. }
            | Self::TornWrite { .. }
            | Self::LyingSync { .. }
            | Self::FailedSync { .. }
            | Self::FailedSyncRestart { .. }
            | Self::DiskFull { .. }
            | Self::ReadError { .. } => true,
            Self::SlowSync { .. } | Self::BitFlip { .. } | Self::Truncate { .. } | Self::Wipe { .. } => false,
        }
    }

    /// Returns the server whose disk the fault affects.
    pub fn target(&self) -> Target {
        match self {
            Self::LoseUnsynced { target, .. }
            | Self::TornWrite { target, .. }
            | Self::LyingSync { target }
            | Self::FailedSync { target }
            | Self::FailedSyncRestart { target }
            | Self::SlowSync { target, .. }
            | Self::BitFlip { target }
            | Self::Truncate { target, .. }
            | Self::DiskFull { target }
            | Self::Wipe { target }
            | Self::ReadError { target, .. } => *target,
        }
    }
}

impl FaultDefinition for DiskFaultSpec {
    fn kinds(&self) -> Vec<FaultKindSpec> {
        let kind = |name, summary, draw| FaultKindSpec::new(self, name, 1, summary, draw);
        vec![match self {
            Self::LoseUnsynced { .. } => kind(
                "lose-unsynced",
                "power loss: one server loses the writes that it has not fsynced",
                |draw| draw_disk(draw, 100..=1_200, |target, sync_ms| Self::LoseUnsynced { target, sync_ms }),
            ),
            Self::TornWrite { .. } => {
                kind("torn-write", "like lose-unsynced, but the last write is torn", |draw| {
                    draw_disk(draw, 100..=1_200, |target, sync_ms| Self::TornWrite { target, sync_ms })
                })
            }
            Self::LyingSync { .. } => kind(
                "lying-sync",
                "fsync reports success without making data durable, then the server loses power",
                |draw| draw_disk(draw, 200..=1_500, |target, _| Self::LyingSync { target }),
            ),
            Self::FailedSync { .. } => {
                kind("failed-sync", "fsync fails with EIO; built-in and sans-IO nodes stop instead", |draw| {
                    draw_disk(draw, SHORTEST_MS..=800, |target, _| Self::FailedSync { target })
                })
            }
            Self::SlowSync { .. } => kind("slow-sync", "fsyncs take longer", |draw| {
                draw_disk(draw, 200..=4_000, |target, sync_ms| Self::SlowSync { target, sync_ms })
            }),
            Self::BitFlip { .. } => {
                kind("bit-flip", "disk corruption: one bit of durable data flips", |draw| {
                    draw_disk(draw, SHORTEST_MS..=600, |target, _| Self::BitFlip { target })
                })
            }
            Self::Truncate { .. } => {
                kind("truncate", "the last durable records on the disk are lost", draw_truncate)
            }
            Self::DiskFull { .. } => kind(
                "disk-full",
                "writes fail with ENOSPC; built-in and sans-IO nodes stop instead",
                |draw| draw_disk(draw, SHORTEST_MS..=600, |target, _| Self::DiskFull { target }),
            ),
            Self::Wipe { .. } => kind("wipe", "all data on the disk is lost", draw_wipe),
            Self::ReadError { .. } => kind(
                "read-error",
                "reads of files fail with EIO, and the server restarts; only if named",
                draw_read_error,
            ),
            Self::FailedSyncRestart { .. } => kind(
                "failed-sync-restart",
                "one fsync fails, the server restarts without a reboot, and later loses power",
                |draw| draw_disk(draw, 400..=3_000, |target, _| Self::FailedSyncRestart { target }),
            ),
        }]
    }

    fn fields(&mut self) -> Vec<FaultField<'_>> {
        use FaultField as Field;
        match self {
            Self::LoseUnsynced { target, sync_ms }
            | Self::TornWrite { target, sync_ms }
            | Self::SlowSync { target, sync_ms } => {
                vec![Field::Target(target), Field::Word("by"), Field::Time(sync_ms)]
            }
            Self::Truncate { target, records } => {
                vec![Field::Target(target), Field::Word("by"), Field::Count(records, "records")]
            }
            Self::ReadError { target, after } => {
                vec![Field::Target(target), Field::Word("after"), Field::Count(after, "reads")]
            }
            Self::LyingSync { target }
            | Self::FailedSync { target }
            | Self::FailedSyncRestart { target }
            | Self::BitFlip { target }
            | Self::DiskFull { target }
            | Self::Wipe { target } => vec![Field::Target(target)],
        }
    }

    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError> {
        match self {
            Self::LoseUnsynced { sync_ms, .. } | Self::TornWrite { sync_ms, .. } => {
                check.time("sync_ms", *sync_ms, 0)
            }
            Self::SlowSync { sync_ms, .. } => check.time("sync_ms", *sync_ms, 1),
            Self::Truncate { records, .. } => {
                check.number("records", u64::from(*records), 1, u64::from(RECORDS_MAX))
            }
            Self::ReadError { .. } if !check.topology.system.can(Capability::Files) => Err(check
                .problem("only servers and Rust systems on Squall's hosts read files: remove this fault")),
            Self::FailedSyncRestart { .. } if !check.topology.system.can(Capability::PageCache) => {
                Err(check.problem("only servers restart without a reboot: write failed-sync instead"))
            }
            Self::ReadError { after, .. } => {
                check.number("after", u64::from(*after), 0, u64::from(RECORDS_MAX))
            }
            Self::LyingSync { .. }
            | Self::FailedSync { .. }
            | Self::FailedSyncRestart { .. }
            | Self::BitFlip { .. }
            | Self::DiskFull { .. }
            | Self::Wipe { .. } => Ok(()),
        }
    }

    fn tolerance(&self, guarantees: Guarantees) -> Tolerance {
        let protocol = SystemDescription::of_protocol(guarantees.mode);
        match self {
            Self::LyingSync { .. } if guarantees.survives.lying_sync => Tolerance::Minority,
            // The proofs of the built-in protocols assume that synced records are kept.
            Self::LyingSync { .. } | Self::Truncate { .. } => Tolerance::Never(NOT_GUARANTEED),
            Self::Wipe { .. } if protocol.has_diskless_replicas => Tolerance::Always,
            // The cluster has only one disk.
            Self::Wipe { .. } | Self::BitFlip { .. }
                if !protocol.is_replicated || protocol.has_diskless_replicas =>
            {
                Tolerance::Never(NOT_GUARANTEED)
            }
            // A replica that boots with an empty disk or a corrupt record never votes again.
            Self::Wipe { .. } | Self::BitFlip { .. } => Tolerance::Minority,
            Self::LoseUnsynced { .. }
            | Self::TornWrite { .. }
            | Self::FailedSync { .. }
            | Self::FailedSyncRestart { .. }
            | Self::SlowSync { .. }
            | Self::DiskFull { .. }
            | Self::ReadError { .. } => Tolerance::Always,
        }
    }

    fn can_act(&self, mode: Mode) -> bool {
        // These faults take effect at the next write, and the view service writes only after another fault.
        let shows_at_write =
            matches!(self, Self::SlowSync { .. } | Self::FailedSync { .. } | Self::DiskFull { .. });
        !SystemDescription::of_protocol(mode).has_diskless_replicas || !shows_at_write
    }

    fn capability(&self) -> Capability {
        if matches!(self, Self::ReadError { .. }) {
            Capability::Files
        } else if matches!(self, Self::FailedSyncRestart { .. }) {
            Capability::PageCache
        } else if matches!(self, Self::Truncate { .. }) {
            Capability::Records
        } else {
            Capability::Disk
        }
    }

    fn is_opt_in(&self, _system: &SystemDescription) -> bool {
        matches!(self, Self::ReadError { .. })
    }

    fn impact(&self, for_ms: u64, topology: &TopologySpec) -> ServiceImpact {
        let Self::SlowSync { sync_ms, .. } = self else {
            return ServiceImpact::total(cost_of_one_ms(Some(self.target()), for_ms, topology));
        };
        let servers = u64::from(topology.servers);
        let slower_ms = if servers == 1 { sync_ms * 2 } else { sync_ms / servers };
        ServiceImpact::slows(cost_of_slowness_ms(slower_ms, for_ms))
    }

    fn steps(&self, for_ms: u64, _endpoints: &Endpoints) -> Vec<FaultStep> {
        let server = self.target().server();
        let disk = |effect| (0, SurfaceCall::Disk { server, effect });
        let crash_half_way = |loss| (for_ms / 2, SurfaceCall::Crash { server, loss });
        let crash_at_once = (0, SurfaceCall::Crash { server, loss: DiskLoss::Nothing });
        match self {
            Self::LoseUnsynced { sync_ms, .. } => {
                vec![
                    disk(DiskEffectSpec::SlowSync { delay_ms: *sync_ms }),
                    crash_half_way(DiskLoss::Unsynced),
                ]
            }
            Self::TornWrite { sync_ms, .. } => {
                vec![disk(DiskEffectSpec::SlowSync { delay_ms: *sync_ms }), crash_half_way(DiskLoss::Torn)]
            }
            Self::LyingSync { .. } => {
                vec![disk(DiskEffectSpec::LyingSync), crash_half_way(DiskLoss::Unsynced)]
            }
            Self::FailedSync { .. } => vec![disk(DiskEffectSpec::FailedSync)],
            Self::FailedSyncRestart { .. } => vec![disk(DiskEffectSpec::FailedSyncRestart)],
            Self::SlowSync { sync_ms, .. } => vec![disk(DiskEffectSpec::SlowSync { delay_ms: *sync_ms })],
            Self::DiskFull { .. } => vec![disk(DiskEffectSpec::Full)],
            Self::BitFlip { .. } => vec![crash_at_once, disk(DiskEffectSpec::BitFlip)],
            Self::Truncate { records, .. } => {
                vec![crash_at_once, disk(DiskEffectSpec::Truncate { records: *records })]
            }
            Self::Wipe { .. } => vec![crash_at_once, disk(DiskEffectSpec::Wipe)],
            Self::ReadError { after, .. } => vec![
                disk(DiskEffectSpec::FailedRead { after: *after }),
                crash_half_way(DiskLoss::Nothing),
                (for_ms / 2, SurfaceCall::Start { server }),
            ],
        }
    }

    fn downtime(&self) -> Option<(Target, Downtime)> {
        let downtime = match self {
            Self::SlowSync { .. } => return None,
            Self::LoseUnsynced { .. }
            | Self::TornWrite { .. }
            | Self::LyingSync { .. }
            | Self::FailedSync { .. }
            | Self::FailedSyncRestart { .. }
            | Self::DiskFull { .. }
            | Self::ReadError { .. } => Downtime::Partial,
            Self::BitFlip { .. } | Self::Truncate { .. } | Self::Wipe { .. } => Downtime::FullAndCorrupted,
        };
        Some((self.target(), downtime))
    }

    fn for_whole_run(&self) -> Option<FaultSpec> {
        let Self::SlowSync { target, sync_ms } = self else { return None };
        Some(Self::SlowSync { target: *target, sync_ms: (*sync_ms).min(30) }.into())
    }

    fn milder(&self) -> Vec<FaultSpec> {
        let crash = |target, loss| vec![ProcessFaultSpec::Crash { target, loss }.into()];
        match self {
            Self::FailedSync { target } => vec![ProcessFaultSpec::Pause { target: *target }.into()],
            Self::FailedSyncRestart { target } => vec![Self::FailedSync { target: *target }.into()],
            Self::BitFlip { target } | Self::Wipe { target } | Self::ReadError { target, .. } => {
                crash(*target, DiskLoss::Nothing)
            }
            Self::LoseUnsynced { target, .. } => crash(*target, DiskLoss::Unsynced),
            Self::TornWrite { target, sync_ms } => {
                vec![Self::LoseUnsynced { target: *target, sync_ms: *sync_ms }.into()]
            }
            Self::LyingSync { .. }
            | Self::SlowSync { .. }
            | Self::Truncate { .. }
            | Self::DiskFull { .. } => Vec::new(),
        }
    }
}

/// Generates a disk fault whose only parameters are a server and, optionally, an extra fsync latency.
fn draw_disk(
    draw: &mut FaultSampler<'_>,
    range_ms: RangeInclusive<u64>,
    fault: fn(Target, u64) -> DiskFaultSpec,
) -> SampledFault {
    let (target, sync_ms) = draw_target_and_sync(draw);
    draw.lasting(fault(target, sync_ms), range_ms)
}

/// Samples a target server and an extra fsync latency in milliseconds, even if the fault does not use them.
fn draw_target_and_sync(draw: &mut FaultSampler<'_>) -> (Target, u64) {
    let target =
        if draw.topology.protocol().has_diskless_replicas { Target::Server(0) } else { draw.target() };
    (target, draw.length_ms(5..=60) << draw.style.doublings)
}

fn draw_truncate(draw: &mut FaultSampler<'_>) -> SampledFault {
    let (target, _) = draw_target_and_sync(draw);
    let records = small(draw.random.range(1..=10));
    draw.lasting(DiskFaultSpec::Truncate { target, records }, SHORTEST_MS..=600)
}

fn draw_read_error(draw: &mut FaultSampler<'_>) -> SampledFault {
    let target = draw.target();
    // A recovery may need one read or dozens, so small numbers are the most likely.
    let after = if draw.random.chance(400_000) { 0 } else { small(length_ms(draw.random, 1..=63)) };
    draw.lasting(DiskFaultSpec::ReadError { target, after }, 200..=1_500)
}

fn draw_wipe(draw: &mut FaultSampler<'_>) -> SampledFault {
    if !draw.topology.protocol().has_diskless_replicas {
        return draw_disk(draw, SHORTEST_MS..=600, |target, _| DiskFaultSpec::Wipe { target });
    }
    // The primary and the backup have no disk, so a wipe clears their memory.
    let target = Target::Server(1 + small(draw.random.below(u64::from(draw.topology.servers - 1))));
    draw.length_ms(5..=60);
    draw.lasting(DiskFaultSpec::Wipe { target }, SHORTEST_MS..=600)
}
