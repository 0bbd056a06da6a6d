//! The forms that a fault of a disk takes. Real disks fail in several ways, so the key of the plan chooses one for each fault.

use squall_engine::nemesis::{DiskEffect, FaultId};
use squall_tracer::{DiskConditions, FailingSyncs, Fullness};
use squall_workloads::Decide;

/// The form of the fault `failed-sync`.
#[derive(Clone, Copy, Debug)]
enum SyncFailure {
    /// Every sync fails, as on a disk that is gone.
    Lasting,
    /// One sync fails. A server that exits stays down until the fault ends.
    Single,
    /// One sync fails. A server that exits starts again at once, and reads the pages that were never written.
    SingleWithRestart,
}

/// The faults that are active on one disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskFaults {
    pub(crate) conditions: DiskConditions,
    /// The fault after whose failed sync the server starts again without a reboot.
    pub(crate) restarting: Option<u64>,
}

impl DiskFaults {
    /// Chooses the forms of these effects. Without `decide`, each has its first form.
    pub(crate) fn new(effects: &[(FaultId, DiskEffect)], decide: Option<Decide>) -> Self {
        let mut all = Self::default();
        for &(fault, effect) in effects {
            let fault = u64::from(fault);
            match effect {
                DiskEffect::SlowSync { delay_ms } => all.conditions.sync_delay_ns += delay_ms * 1_000_000,
                DiskEffect::LyingSync => all.conditions.syncs_lie = true,
                DiskEffect::Full => {
                    all.conditions.fullness =
                        Some(choose(&[Fullness::NoByte, Fullness::NoBlock], decide, fault));
                }
                DiskEffect::FailedSync => {
                    let forms = [SyncFailure::Lasting, SyncFailure::Single, SyncFailure::SingleWithRestart];
                    let (failing, restarting) = match choose(&forms, decide, fault) {
                        SyncFailure::Lasting => (FailingSyncs::All, None),
                        SyncFailure::Single => (FailingSyncs::One(fault), None),
                        SyncFailure::SingleWithRestart => (FailingSyncs::One(fault), Some(fault)),
                    };
                    (all.conditions.failing_syncs, all.restarting) = (Some(failing), restarting);
                }
                DiskEffect::BitFlip | DiskEffect::Truncate { .. } | DiskEffect::Wipe => {}
            }
        }
        all
    }
}

fn choose<T: Copy>(forms: &[T], decide: Option<Decide>, fault: u64) -> T {
    decide.map_or(forms[0], |decide| *decide.at("machine.disk", &[fault]).pick(forms))
}
