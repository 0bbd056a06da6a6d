//! Injects a generated plan into a surface of its own, and matches the fault types without wildcards.

use squall::nemesis::{
    DiskEffect, DiskFault, DiskLoss, Endpoint, Fault, FaultId, Limits, LinkEffect, Nemesis, NemesisEvent,
    Selection, Surface, SystemKind, Topology, generate, validate,
};
use squall::trial::RunConfig;
use squall::workloads::Decide;

#[derive(Default)]
struct Cluster {
    down: [bool; 5],
    disk_effects: Vec<&'static str>,
}

impl Surface for Cluster {
    fn servers(&self) -> usize {
        5
    }
    fn clients(&self) -> usize {
        10
    }
    fn leader(&self) -> Option<usize> {
        Some(0)
    }
    fn is_up(&self, server: usize) -> bool {
        !self.down[server]
    }
    fn supports(&self, _: &Fault) -> bool {
        true
    }
    fn cut(&mut self, _: FaultId, _: Endpoint, _: Endpoint) {}
    fn link(&mut self, _: FaultId, _: Endpoint, _: Endpoint, _: &LinkEffect) {}
    fn crash(&mut self, _: FaultId, server: usize, _: DiskLoss) {
        self.down[server] = true;
    }
    fn start(&mut self, server: usize) {
        self.down[server] = false;
    }
    fn crash_client(&mut self, _: FaultId, _: usize) {}
    fn disk(&mut self, _: FaultId, _: usize, effect: DiskEffect) {
        self.disk_effects.push(match effect {
            DiskEffect::SlowSync { .. } => "slow",
            DiskEffect::FailedSync | DiskEffect::Full => "error",
            DiskEffect::LyingSync | DiskEffect::BitFlip | DiskEffect::Truncate { .. } | DiskEffect::Wipe => "loss",
        });
    }
    fn lift(&mut self, _: FaultId) {}
    fn effective(&self, _: FaultId) -> u64 {
        0
    }
}

fn is_slow_sync(fault: &Fault) -> bool {
    match fault {
        Fault::Disk(DiskFault::SlowSync { .. }) => true,
        Fault::Disk(
            DiskFault::LoseUnsynced { .. }
            | DiskFault::TornWrite { .. }
            | DiskFault::LyingSync { .. }
            | DiskFault::FailedSync { .. }
            | DiskFault::BitFlip { .. }
            | DiskFault::Truncate { .. }
            | DiskFault::DiskFull { .. }
            | DiskFault::Wipe { .. },
        ) => false,
        Fault::Partition(_) | Fault::Link(_) | Fault::Process(_) | Fault::Clock(_) | Fault::Cluster(_) => false,
    }
}

pub fn main() {
    let topology = Topology { system: SystemKind::Server, ..RunConfig::default().topology() };
    // Every other disk fault ends in a crash.
    let selection: Selection = "disk,-crash".parse().expect("a selection");
    assert!(matches!(selection, Selection::Named(_)));
    let faults = generate(&selection, &Decide::new(1), &topology);
    validate(&faults, &topology).expect("a valid plan");
    assert!(faults.iter().all(|planned| is_slow_sync(&planned.fault)));

    let (mut nemesis, mut cluster) = (Nemesis::new(faults, Limits::inside(topology.mode)), Cluster::default());
    let events: Vec<_> = (0..topology.horizon_ms).flat_map(|now_ms| nemesis.tick(now_ms, &mut cluster)).collect();
    let begun = events.iter().filter(|event| matches!(event, NemesisEvent::Begin { .. })).count();
    assert!(begun > 0 && cluster.disk_effects == vec!["slow"; begun]);
    println!("{selection} only slows the disks down");
}
