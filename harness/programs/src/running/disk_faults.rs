//! Variants of disk faults. Real disks fail in several ways, so each fault's variant is chosen at random from the
//! plan's key.

use squall_engine::nemesis::{DiskEffectSpec, FaultId};
use squall_engine::trial::SystemRules;
use squall_tracer::{DiskConditions, FailingSyncs, Fullness};
use squall_workloads::Decide;

/// The variants of the `failed-sync` fault.
#[derive(Clone, Copy, Debug)]
enum SyncFailure {
    /// Every fsync fails, as if the disk had been detached.
    Lasting,
    /// One fsync fails. If the server exits, it stays down until the fault ends.
    Single,
    /// One fsync fails. If the server exits, it restarts immediately and reads cached pages that never reached the
    /// disk.
    SingleWithRestart,
}

/// The faults that are active on one disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskFaults {
    pub(crate) conditions: DiskConditions,
    /// The ID of the active fault, if any, that restarts the server without a reboot after a failed fsync.
    pub(crate) restarting: Option<u64>,
}

impl DiskFaults {
    /// Chooses a variant for each disk effect. Without variants in the plan's rules, uses the first one.
    pub(crate) fn new(effects: &[(FaultId, DiskEffectSpec)], rules: &SystemRules, decide: Decide) -> Self {
        let has_variants = !rules.machines.lasting_disk_errors;
        let decide = has_variants.then_some(decide);
        let mut all = Self { conditions: DiskEffectSpec::conditions(effects), restarting: None };
        for &(fault, effect) in effects {
            let fault = u64::from(fault);
            match effect {
                DiskEffectSpec::Full => {
                    all.conditions.fullness =
                        Some(choose(&[Fullness::NoByte, Fullness::NoBlock], decide, fault));
                }
                DiskEffectSpec::FailedSync => {
                    let forms = [SyncFailure::Lasting, SyncFailure::Single, SyncFailure::SingleWithRestart];
                    let forms = if rules.machines.named_restarts { &forms[..2] } else { &forms };
                    let (failing, restarting) = match choose(forms, decide, fault) {
                        SyncFailure::Lasting => (FailingSyncs::All, None),
                        SyncFailure::Single => (FailingSyncs::One(fault), None),
                        SyncFailure::SingleWithRestart => (FailingSyncs::One(fault), Some(fault)),
                    };
                    (all.conditions.failing_syncs, all.restarting) = (Some(failing), restarting);
                }
                DiskEffectSpec::FailedSyncRestart => all.restarting = Some(fault),
                _ => {}
            }
        }
        all
    }
}

fn choose<T: Copy>(forms: &[T], decide: Option<Decide>, fault: u64) -> T {
    decide.map_or(forms[0], |decide| *decide.at("machine.disk", &[fault]).pick(forms))
}
