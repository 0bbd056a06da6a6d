//! The faults that a selection such as `all,-power-loss` rules out.
//!
//! An exclusion exists to get past a known bug, so it covers every fault with the same effect: `-crash` also rules out
//! `crash-all`, and the disk faults that end in a crash.

use super::catalogue::CATALOGUE;
use super::families::Family;
use super::families::disk::DiskFaultSpec;
use super::families::link::LinkFaultSpec;
use super::families::process::DiskLoss;
use super::fault_spec::{FaultSpec, PlannedFaultSpec};
use super::selection::{FaultName, FaultSelection};
use super::words::FaultField;
use crate::systems::{Capability, SystemDescription};

const CRASH: FaultName = FaultName::Kind("crash");
const POWER_LOSS: FaultName = FaultName::Kind("lose-unsynced");
const TORN_WRITE: FaultName = FaultName::Kind("torn-write");

impl FaultSelection {
    /// Returns true if the fault is ruled out, whatever its parameters are.
    pub fn excludes(&self, fault: &FaultSpec) -> bool {
        self.excluded.iter().any(|name| covers(*name, fault))
    }

    /// Returns `loss`, or the most severe milder one if it is ruled out.
    pub fn limit_loss(&self, loss: DiskLoss) -> DiskLoss {
        self.excluded.iter().fold(loss, |loss, name| match *name {
            POWER_LOSS | FaultName::Family(Family::Disk) => DiskLoss::Nothing,
            TORN_WRITE => loss.min(DiskLoss::Unsynced),
            _ => loss,
        })
    }

    /// Removes the faults that are ruled out, and limits what the remaining crashes lose.
    pub fn restrict(&self, faults: &mut Vec<PlannedFaultSpec>) {
        if self.excluded.is_empty() {
            return;
        }
        faults.retain(|planned| !self.excludes(&planned.fault));
        for loss in faults.iter_mut().filter_map(|planned| planned.fault.loss_mut()) {
            *loss = self.limit_loss(*loss);
        }
    }
}

impl FaultSpec {
    /// Returns the names whose exclusion avoids the effect of this fault, the narrowest first.
    pub fn avoided_by(&self) -> Vec<FaultName> {
        if let Some(loss) = self.clone().loss_mut() {
            return match loss {
                DiskLoss::Torn => vec![TORN_WRITE, POWER_LOSS, CRASH],
                DiskLoss::Unsynced => vec![POWER_LOSS, CRASH],
                DiskLoss::Nothing => vec![CRASH],
            };
        }
        // One kind of partition or reconfiguration can usually stand in for another.
        let mut families = [Family::Partition, Family::Cluster].map(FaultName::Family).into_iter();
        let own = families.find(|name| covers(*name, self)).unwrap_or(FaultName::Kind(self.name()));
        let broader = [POWER_LOSS, CRASH].into_iter().filter(|name| *name != own && covers(*name, self));
        std::iter::once(own).chain(broader).collect()
    }

    /// Makes a crash lose nothing if the system has no simulated disk. A program's machine always has one.
    pub(crate) fn fit_loss_to(&mut self, system: &SystemDescription) {
        if let Some(loss) = self.loss_mut()
            && !system.can(Capability::Disk)
            && !system.has_programs
        {
            *loss = DiskLoss::Nothing;
        }
    }

    pub(super) fn loss_mut(&mut self) -> Option<&mut DiskLoss> {
        self.fields().into_iter().find_map(|field| match field {
            FaultField::DiskLoss(loss) => Some(loss),
            _ => None,
        })
    }

    /// Returns true for a disk fault or a power loss.
    pub fn can_lose_data(&self) -> bool {
        self.family() == super::Family::Disk
            || self.clone().loss_mut().is_some_and(|loss| *loss != DiskLoss::Nothing)
    }
}

/// Returns true if excluding `name` rules out the fault.
fn covers(name: FaultName, fault: &FaultSpec) -> bool {
    match (name, fault) {
        (FaultName::Kind(name), FaultSpec::Server(_)) => name == fault.name(),
        (CRASH | FaultName::Family(Family::Process), FaultSpec::Disk(disk)) => {
            !matches!(disk, DiskFaultSpec::SlowSync { .. })
        }
        (CRASH, _) => fault.restarts_servers(),
        (POWER_LOSS, FaultSpec::Disk(disk)) => disk.ends_in_power_loss(),
        (FaultName::Family(Family::Partition), FaultSpec::Link(LinkFaultSpec::Swizzle { .. })) => true,
        (FaultName::Kind("reset"), FaultSpec::Link(LinkFaultSpec::ResetOne { .. })) => true,
        (FaultName::Kind("failed-sync"), FaultSpec::Disk(DiskFaultSpec::FailedSyncRestart { .. })) => true,
        (FaultName::Family(family), _) => fault.family() == family,
        // Kinds that generate the same fault, such as `halves` and `random-halves`, can produce the same plan.
        (FaultName::Kind(name), _) => {
            CATALOGUE.iter().any(|kind| kind.name == name && kind.fault.name() == fault.name())
        }
    }
}
