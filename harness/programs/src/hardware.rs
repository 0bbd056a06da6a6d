//! The disks and processors of the nodes' machines, on which the simulated world lets its faults act.
//!
//! A machine joins when its first program starts. In real time there is none, and such faults do not happen.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use squall_conductor::{DiskConditions, DiskRules, FileDamage, Program, SealedMachine, Stalls, Tearing};
use squall_engine::nemesis::{DiskEffect, DiskLoss, Family, Fault, FaultId};
use squall_engine::sim::{MachineReport, Machines};
use squall_engine::trial::Plan;
use squall_workloads::Decide;

use crate::disk_keys::FileSystem;
use crate::program_run::ProgramRun;

/// The numbers of calls among which one stalls. Each fault draws one.
const CALLS_PER_STALL: [u64; 3] = [30, 30, 300];

/// The hardware of all nodes of a run.
#[derive(Debug)]
pub(crate) struct Hardware {
    run: Arc<ProgramRun>,
    /// The file system of the disks; `None` if the nodes have no simulated disk.
    file_system: Option<FileSystem>,
    /// The shortest and the longest time of a sync.
    sync_ns: (u64, u64),
    decide: Decide,
    machines: Mutex<BTreeMap<usize, NodeHardware>>,
}

/// The machine of a node, and the faults that are active there.
#[derive(Debug, Default)]
struct NodeHardware {
    machine: Option<SealedMachine>,
    conditions: DiskConditions,
    stalls: Option<Stalls>,
}

impl Hardware {
    pub(crate) fn new<T>(
        run: &Arc<ProgramRun>,
        plan: &Plan<T>,
        file_system: Option<FileSystem>,
    ) -> Arc<Self> {
        Arc::new(Self {
            run: Arc::clone(run),
            file_system,
            sync_ns: (plan.config.sync_min_ms * 1_000_000, plan.config.sync_max_ms * 1_000_000),
            decide: Decide::new(plan.key),
            machines: Mutex::default(),
        })
    }

    /// Lets faults reach a program of the node with this number, from 1. The files that its machine has before its first such
    /// program are durable.
    pub(crate) fn install(&self, node: u64, machine: &SealedMachine, program: &mut Program) {
        let server = usize::try_from(node - 1).expect("few nodes");
        let is_new = self.machine(server).is_none();
        self.change(server, |own| own.machine = Some(machine.clone()));
        program.allow_stalls();
        let Some(file_system) = self.file_system else { return };
        let rules = match file_system {
            FileSystem::Ext4 => DiskRules::Ext4,
            FileSystem::Strict => DiskRules::Strict,
        };
        if is_new && let Err(error) = machine.settle_disk(rules) {
            self.run.gaps.note(format!("the disk of n{node} was not simulated: {error}"));
        }
        program.follow_disk(self.sync_ns.0..=self.sync_ns.1);
    }

    /// Returns true if the disk of the node with this number lacks its first files: it is new, or was wiped.
    pub(crate) fn is_blank(&self, node: u32) -> bool {
        self.machine(node as usize - 1).is_none()
    }

    fn machines(&self) -> MutexGuard<'_, BTreeMap<usize, NodeHardware>> {
        self.machines.lock().expect("no panic while they are in use")
    }

    fn machine(&self, server: usize) -> Option<SealedMachine> {
        self.machines().get(&server)?.machine.clone()
    }

    fn change(&self, server: usize, change: impl FnOnce(&mut NodeHardware)) {
        let mut machines = self.machines();
        let own = machines.entry(server).or_default();
        change(own);
        if let Some(machine) = &own.machine {
            machine.set_disk_conditions(own.conditions);
            machine.set_stalls(own.stalls);
        }
    }
}

impl Machines for Hardware {
    fn supports(&self, fault: &Fault) -> bool {
        match fault.family() {
            Family::Disk => self.file_system.is_some() && self.run.real_time.is_none(),
            Family::Clock => self.run.real_time.is_none(),
            _ => true,
        }
    }

    fn can_stall(&self) -> bool {
        self.run.real_time.is_none()
    }

    fn set_disk_effects(&self, server: usize, effects: &[DiskEffect]) {
        let delay_ms = |effect: &DiskEffect| match effect {
            DiskEffect::SlowSync { delay_ms } => *delay_ms,
            _ => 0,
        };
        let conditions = DiskConditions {
            sync_delay_ns: effects.iter().map(delay_ms).sum::<u64>() * 1_000_000,
            syncs_fail: effects.contains(&DiskEffect::FailedSync),
            syncs_lie: effects.contains(&DiskEffect::LyingSync),
            is_full: effects.contains(&DiskEffect::Full),
        };
        self.change(server, |own| own.conditions = conditions);
    }

    fn set_stalls(&self, server: usize, stalls: Option<(FaultId, u64)>) {
        let stalls = stalls.map(|(fault, longest_us)| {
            let mut draw = self.decide.at("machine.stalls", &[server as u64, fault.into()]);
            Stalls { key: draw.u64(), longest_ns: longest_us * 1_000, one_in: *draw.pick(&CALLS_PER_STALL) }
        });
        self.change(server, |own| own.stalls = stalls);
    }

    fn crash(&self, server: usize, starts: u64, loss: DiskLoss) -> Vec<String> {
        let tearing = match (loss, self.file_system) {
            (DiskLoss::Nothing, _) | (_, None) => return Vec::new(),
            (DiskLoss::Unsynced, _) => Tearing::None,
            (DiskLoss::Torn, _) => Tearing::Sectors,
        };
        let (node, gaps) = (server as u64 + 1, &self.run.gaps);
        if self.run.real_time.is_some() {
            gaps.remark("in real time, a power loss only ends the processes, and loses no writes".into());
        }
        let Some(machine) = self.machine(server) else { return Vec::new() };
        match machine.lose_power(self.decide.at("machine.power", &[node, starts]).u64(), tearing) {
            Ok(None) => {}
            Ok(Some(file)) => gaps.remark(format!(
                "n{node} has synced {}, but a power loss only reaches the files in {{dir}}; keep its data there",
                file.display()
            )),
            Err(error) => gaps.note(format!("the power loss of n{node} was not simulated: {error}")),
        }
        machine.take_losses()
    }

    fn damage(&self, server: usize, fault: FaultId, effect: DiskEffect) -> Option<String> {
        let damage = match effect {
            DiskEffect::BitFlip => FileDamage::BitFlip,
            DiskEffect::Truncate { records } => FileDamage::LostWrites(records),
            _ => FileDamage::Wipe,
        };
        let node = server as u64 + 1;
        let seed = self.decide.at("machine.damage", &[node, fault.into()]).u64();
        let machine = self.machine(server)?;
        self.change(server, |own| drop(own.machine.take_if(|_| damage == FileDamage::Wipe)));
        machine.damage_disk(seed, damage).unwrap_or_else(|error| {
            self.run.gaps.note(format!("the damage to the disk of n{node} was not simulated: {error}"));
            None
        })
    }

    fn take_report(&self, server: usize) -> MachineReport {
        let mut report = MachineReport::default();
        if let Some(activity) = self.machine(server).map(|machine| machine.take_activity()) {
            (report.is_disk_disturbed, report.disk_error) = (activity.is_disk_disturbed, activity.disk_error);
            (report.has_begun_sync, report.is_syncing) = (activity.has_begun_sync, activity.is_syncing);
            (report.has_renamed, report.stalls) = (activity.has_renamed, activity.stalls);
        }
        report
    }
}
