//! State shared by all servers in one run.

use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, OnceLock};

use squall_tracer::CoverageCollector;

use crate::inspection::observers::Observers;
use crate::network::keepalive::TickCounts;
use crate::running::activity::Activity;
use crate::running::hardware::Hardware;
use crate::running::program_run::ProgramRun;
use crate::servers::class_archive::ClassArchive;
use crate::servers::readiness::Readiness;
use crate::servers::setup::Setup;
use crate::snapshots::logged::LoggedRoutes;
use crate::snapshots::replay_log::Slot;
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::ports::Ports;

/// The configuration and state shared by all servers in a run.
#[derive(Debug)]
pub(crate) struct ServerRun {
    pub(crate) cluster: Arc<ClusterFile>,
    pub(crate) setup: Arc<Setup>,
    pub(crate) classes: Arc<ClassArchive>,
    pub(crate) programs: Arc<ProgramRun>,
    /// The collector of code coverage, if this run measures it.
    pub(crate) coverage: Option<Arc<CoverageCollector>>,
    /// The ports that the servers listen on.
    pub(crate) ports: Ports,
    /// The addresses that programs have bound in each node's network. Used only in simulated time.
    pub(crate) routes: OnceLock<Vec<LoggedRoutes>>,
    pub(crate) readiness: Arc<Readiness>,
    /// The directory for all servers' data in real-time mode. In simulated time, each machine has its own.
    pub(crate) directory: Option<PathBuf>,
    /// The number of times that any server has reported becoming the leader.
    pub(crate) elections: AtomicU64,
    pub(crate) tick_counts: TickCounts,
    pub(crate) hardware: Arc<Hardware>,
    pub(crate) activity: Arc<Mutex<Activity>>,
    pub(crate) observers: Arc<Observers>,
}

impl ServerRun {
    pub(crate) fn routes(&self, node: u32) -> &LoggedRoutes {
        // Routes must be created on the run's thread, which owns the replay log.
        let create = || self.ports.routes(self.cluster.machines()).into_iter().map(Slot::of_routes).collect();
        &self.routes.get_or_init(create)[node as usize - 1]
    }

    pub(crate) fn is_in_real_time(&self) -> bool {
        self.programs.real_time.is_some()
    }
}
