//! Measures how quickly random schedules find each planted bug.
//!
//! The search rotates through several small clusters, because some bugs need disk loss, different operations, reads
//! that bypass the log, or five replicas. No cluster is tailored to a bug, so the result reflects a blind search.

use std::time::Duration;

use squall_cluster::bugs::{Bug, Mode};
use squall_explore::Explanation;

use crate::clocks::{thread_cpu_time, thread_cpu_us_since};

use super::search::Exploring;
use super::{ExploreSettings, Origin, OriginError, SmallCluster};

/// One of the cluster configurations that every search tries.
struct Setup {
    operations: &'static str,
    reads: Option<&'static str>,
    /// The number of replicas in `paxos` mode.
    replicas: u32,
    loses_disks: bool,
    connections: u32,
    compaction_slots: u64,
}

const USUAL: Setup = Setup {
    operations: "append, read; append, read",
    reads: None,
    replicas: 3,
    loses_disks: false,
    connections: 1,
    compaction_slots: 1_000,
};
/// The cluster configurations that a search rotates through.
const SETUPS: [Setup; 5] = [
    USUAL,
    Setup { loses_disks: true, connections: 3, compaction_slots: 2, ..USUAL },
    Setup { operations: "write, cas, read; read, write, read", reads: Some("read-index"), ..USUAL },
    Setup { operations: "append, append, read; append, read", replicas: 5, connections: 2, ..USUAL },
    Setup { operations: "append, append; append, append; append, read; append, read", ..USUAL },
];

/// The result of a random schedule search.
#[derive(Clone, Debug)]
pub struct RandomSearch {
    /// The CPU time of the search, in microseconds.
    pub cpu_us: u64,
    /// The total number of steps across all schedules.
    pub steps: u64,
    /// The shrunk counterexample and its starting state.
    pub found: Option<(Origin, Explanation)>,
}

impl Setup {
    fn start(&self, mode: Mode, bug: Option<Bug>) -> Result<(Origin, ExploreSettings), OriginError> {
        let cluster = SmallCluster {
            nodes: (mode == Mode::Paxos).then_some(self.replicas),
            reads: self.reads.filter(|_| mode == Mode::Paxos).map(str::to_owned),
            bugs: bug.iter().map(|bug| bug.name().to_owned()).collect(),
            compaction_slots: Some(self.compaction_slots),
            ..SmallCluster::new(mode, self.operations)
        };
        let mut settings = ExploreSettings::default();
        settings.cluster.faults.disk_losses = self.loses_disks;
        settings.cluster.faults.connections = self.connections;
        Ok((cluster.start()?, settings))
    }
}

/// Searches for a planted bug, or for any violation if `bug` is `None`, until the CPU time `budget` or `steps_max` is
/// exhausted.
///
/// # Errors
///
/// Returns an error if the bug does not exist in this mode.
pub fn hunt(
    bug: Option<Bug>,
    mode: Mode,
    budget: Duration,
    steps_max: u64,
) -> Result<RandomSearch, OriginError> {
    let began = thread_cpu_time();
    let result = |steps, found| RandomSearch { cpu_us: thread_cpu_us_since(began), steps, found };
    let mut clusters = Vec::new();
    for setup in &SETUPS {
        let (origin, settings) = setup.start(mode, bug)?;
        match Exploring::new(&origin, &settings) {
            Ok(exploring) => clusters.push((origin, exploring)),
            Err(explanation) => return Ok(result(0, Some((origin, explanation)))),
        }
    }
    let mut turn = 0;
    loop {
        let found = clusters[turn].1.walk();
        let mut result =
            result(clusters.iter().map(|(_, exploring)| exploring.result.walks.steps).sum(), None);
        let (origin, exploring) = &mut clusters[turn];
        result.found = found.map(|found| (origin.clone(), exploring.clearest(origin, found, &mut || true)));
        if result.found.is_some()
            || Duration::from_micros(result.cpu_us) >= budget
            || result.steps >= steps_max
        {
            return Ok(result);
        }
        turn = (turn + 1) % clusters.len();
    }
}
