//! Measures how soon random schedules find each planted bug.
//!
//! Several small clusters take turns: some bugs need lost disks, other operations, reads without the log, or five replicas.
//! No cluster is chosen for a bug, so the time is that of a search which knows nothing about it.

use std::time::Duration;

use squall_cluster::bugs::{Bug, Mode};
use squall_explore::Story;

use crate::clocks::{thread_cpu_time, thread_cpu_us_since};

use super::search::Exploring;
use super::{ExploreSettings, Origin, OriginError, SmallCluster};

/// A cluster that takes part in every hunt.
struct Setup {
    operations: &'static str,
    reads: Option<&'static str>,
    /// The number of replicas in mode paxos.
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
/// The clusters that take turns.
const SETUPS: [Setup; 5] = [
    USUAL,
    Setup { loses_disks: true, connections: 3, compaction_slots: 2, ..USUAL },
    Setup { operations: "write, cas, read; read, write, read", reads: Some("read-index"), ..USUAL },
    Setup { operations: "append, append, read; append, read", replicas: 5, connections: 2, ..USUAL },
    Setup { operations: "append, append; append, append; append, read; append, read", ..USUAL },
];

/// The result of a search by random schedules.
#[derive(Clone, Debug)]
pub struct RandomSearch {
    /// The CPU time of the search, in microseconds.
    pub cpu_us: u64,
    /// The number of steps in all schedules.
    pub steps: u64,
    /// The shrunk schedule that breaks a rule, and the moment at which it begins.
    pub found: Option<(Origin, Story)>,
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

/// Searches for a planted bug, or for a mistake in a cluster without bugs, until `budget` of CPU time or `steps_max`
/// is used up.
///
/// # Errors
///
/// Returns an error if the mode cannot show the bug.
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
            Err(story) => return Ok(result(0, Some((origin, story)))),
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
