//! Runs a Rust system's nodes as separate processes, with all the faults and features available to servers.

use std::sync::Arc;
use std::time::Duration;

use squall_checker::Spec;
use squall_engine::facts::{Check, CheckState, Remedy};
use squall_engine::systems;
use squall_engine::trial::own_process::SystemOutline;
use squall_engine::trial::{RunContext, RunResult, RunSpec, RunnableSystem, Simulator};
use squall_workloads::Workload;

use crate::ServerSystem;
use crate::clients::rust_clients::RustClients;
use crate::running::program_run::ProgramRun;
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::rust_nodes::RustNodes;

/// The note reported when a system defines `probe` or `settled` checks, which cannot run across processes.
pub const WITHOUT_CHECKS: &str = "`probe` and `settled` are not called, because the nodes run in separate processes and share nothing with them";

/// A Rust system under test whose nodes run as separate processes.
#[derive(Clone, Debug)]
pub struct ProcessSystem {
    /// The command line that re-executes the test binary to run only the current test.
    pub words: Vec<String>,
    /// The number of process-based trials that ran earlier in the same test.
    pub trial: u32,
    /// A description of the system under test, including its node names.
    pub outline: Arc<SystemOutline>,
}

impl<W: Workload<Spec: Spec<State: 'static> + 'static> + Clone> RunnableSystem<W> for ProcessSystem {
    fn mode(&self) -> String {
        systems::SERVERS.name.into()
    }

    fn nodes(&self) -> u32 {
        u32::try_from(self.outline.names.len()).expect("few nodes")
    }

    fn server_names(&self) -> Vec<String> {
        self.outline.names.clone()
    }

    fn run_spec(&self, workload: &W, plan: &RunSpec<W::Step>, context: &RunContext) -> RunResult {
        let nodes = RustNodes {
            words: self.words.clone(),
            trial: self.trial,
            names: self.outline.names.clone(),
            key: plan.key,
            bugs: plan.config.bugs.iter().map(|bug| bug.name.clone()).collect(),
            directory: std::env::current_dir().unwrap_or_else(|error| {
                panic!(".as_processes(): the test has no working directory: {error}")
            }),
            has_setup: self.outline.has_setup,
        };
        let cluster = ClusterFile::of_rust_nodes(nodes, &plan.config);
        let servers = ServerSystem::new(cluster.unwrap_or_else(|reason| panic!(".as_processes(): {reason}")));
        servers.prepare().unwrap_or_else(|error| panic!(".as_processes(){error}"));
        let timeout = Duration::from_millis(plan.config.timeout_ms);
        let mut outcome = ProgramRun::make(servers.cluster.secrets(), false, context, |programs| {
            servers.run(programs, workload, plan, context, move |_| RustClients::<W::Spec>::new(timeout))
        });
        if self.outline.has_checks && outcome.check_results.get(&Check::Monitor) == Some(&CheckState::Held) {
            outcome
                .check_results
                .set(Check::Monitor, CheckState::not_performed(Remedy::RepairOrRemove, WITHOUT_CHECKS));
        }
        outcome
    }

    fn default_simulator(&self) -> Simulator {
        systems::SERVERS.simulator
    }
}
