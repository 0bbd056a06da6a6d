//! Runs a Maelstrom test against a cluster of programs.

use std::sync::{Arc, Mutex};

use squall_engine::sans_io::sans_io;
use squall_engine::sim::MessageCounts;
use squall_engine::trial::{RunContext, RunResult, RunSpec, RunnableSystem, Simulator};
use squall_workloads::maelstrom::MaelstromStep;
use squall_workloads::{Decide, MaelstromTest};

use crate::maelstrom::node::{Names, NodeRun, ProgramNode};
use crate::running::hardware::Hardware;
use crate::running::program_run::ProgramRun;
use crate::{MaelstromSystem, program_context};
use squall_files::TemporaryDirectory;

/// A cluster of programs that runs a [`MaelstromTest`]. Created by [`MaelstromSystem::for_tests`].
#[derive(Clone, Debug)]
pub struct MaelstromTestSystem(MaelstromSystem);

impl MaelstromSystem {
    /// Wraps this cluster so that it can run a [`MaelstromTest`].
    pub fn for_tests(self) -> MaelstromTestSystem {
        MaelstromTestSystem(self)
    }

    pub(crate) fn run_test(
        &self,
        test: &MaelstromTest,
        plan: &RunSpec<MaelstromStep>,
        context: &RunContext,
    ) -> RunResult {
        ProgramRun::make(&self.secrets, self.is_in_real_time, context, |programs| {
            self.attempt_test(programs, test, plan, context)
        })
    }

    fn attempt_test(
        &self,
        programs: &Arc<ProgramRun>,
        test: &MaelstromTest,
        plan: &RunSpec<MaelstromStep>,
        context: &RunContext,
    ) -> RunResult {
        let directory = TemporaryDirectory::new("nodes");
        let directory = directory
            .unwrap_or_else(|error| panic!("the nodes have no directory for their assertions: {error}"));
        let pace = test.pace();
        let names = Names { first: pace.map_or(1, |pace| pace.first_node), nodes: plan.config.nodes.into() };

        let run = Arc::new(NodeRun {
            test: test.clone(),
            command: (*self.command).clone(),
            hardware: Hardware::new(programs, plan, context.options, None),
            programs: Arc::clone(programs),
            names,
            clients: plan.config.clients,
            decide: Decide::new(plan.key),
            directory: directory.path().to_owned(),
            shared: Mutex::default(),
        });
        let of_nodes = Arc::clone(&run);
        let system = sans_io(plan.config.nodes, move |boot| ProgramNode::new(&boot, &of_nodes));
        let system = system.server_latency(pace.map(|pace| pace.latency)).with_machines(run.hardware.clone());
        let mut outcome =
            system.run_spec(test, &names.to_world(plan), &program_context(context, self.is_in_real_time));
        names.rename(&mut outcome);
        let transits = std::mem::take(&mut run.shared().transits).into_iter();
        outcome
            .messages
            .extend(transits.map(|(kind, sent)| (kind, MessageCounts { sent, ..Default::default() })));

        run.programs.complete(outcome)
    }
}

impl RunnableSystem<MaelstromTest> for MaelstromTestSystem {
    fn mode(&self) -> String {
        self.0.mode()
    }

    fn nodes(&self) -> u32 {
        self.0.nodes
    }

    fn can_have(&self, nodes: u32) -> bool {
        self.0.can_have(nodes)
    }

    fn run_spec(
        &self,
        test: &MaelstromTest,
        plan: &RunSpec<MaelstromStep>,
        context: &RunContext,
    ) -> RunResult {
        self.0.run_test(test, plan, context)
    }

    fn default_simulator(&self) -> Simulator {
        self.0.default_simulator()
    }
}
