//! The systems that a trial can test: the built-in cluster, a user's system, or sans-IO nodes.

use std::rc::Rc;

use squall_workloads::{Client, Workload};

use crate::system::{NodeName, System, has_checks, has_setup};
use crate::systems;

use super::context::RunContext;
use super::options::Simulator;
use super::own_process::{Assignment, SystemOutline};
use super::result::RunResult;
use super::run::run;
use super::simulated_thread::SimulatedThread;
use super::spec::RunSpec;

/// A system that can run plans, any number of times and on any thread.
///
/// Implemented for every closure that returns a [`System`]; each run calls the closure for a new instance.
/// [`paxos`](crate::built_in::paxos), [`single`](crate::built_in::single),
/// [`primary_backup`](crate::built_in::primary_backup) and [`sharded`](crate::built_in::sharded) return the built-in
/// cluster, and [`sans_io`](crate::sans_io::sans_io) returns a system of sans-IO nodes.
///
/// This trait is only a bound. Implement [`System`] or [`SansIoNode`](crate::sans_io::SansIoNode).
pub trait SystemUnderTest<W: Workload>: RunnableSystem<W> {}

impl<S: RunnableSystem<W>, W: Workload> SystemUnderTest<W> for S {}

/// How Squall runs a system. The `squall` crate does not export this trait, which seals [`SystemUnderTest`].
pub trait RunnableSystem<W: Workload>: Send + Sync + 'static {
    /// Returns the name of the mode in plans; `own-hosts` for a user's system.
    fn mode(&self) -> String;

    /// Returns the number of servers in the system.
    fn nodes(&self) -> u32;

    /// Returns true if the system supports a cluster of `nodes` servers. The shrinker uses this to try smaller
    /// clusters.
    fn can_have(&self, nodes: u32) -> bool {
        nodes == self.nodes()
    }

    /// Runs a plan on a new instance of the system.
    ///
    /// # Panics
    ///
    /// Panics if `context` selects the event loop for a system that spawns tasks.
    fn run_spec(&self, workload: &W, spec: &RunSpec<W::Step>, context: &RunContext) -> RunResult;

    /// Returns the names of the servers.
    fn server_names(&self) -> Vec<String> {
        NodeName::numbered(self.nodes()).iter().map(ToString::to_string).collect()
    }

    /// Describes the system if its nodes can run as separate processes, and returns `None` otherwise.
    fn outline(&self) -> Option<SystemOutline> {
        None
    }

    /// Runs a node or its clients in the current process. Only for systems that have an [outline](Self::outline).
    fn run_assigned(&self, _assignment: &Assignment) -> ! {
        unreachable!("only a system with an outline gets an assignment")
    }

    /// Returns the simulator to use if a trial does not select one.
    fn default_simulator(&self) -> Simulator {
        systems::CUSTOM.simulator
    }

    /// Returns true for the built-in cluster, whose runs `squall replay` can reproduce.
    fn is_built_in(&self) -> bool {
        false
    }
}

impl<F, S, W> RunnableSystem<W> for F
where
    F: Fn() -> S + Send + Sync + 'static,
    S: System,
    S::Client: Client<W::Spec>,
    W: Workload + Clone,
{
    fn mode(&self) -> String {
        systems::HOSTED.name.into()
    }

    fn nodes(&self) -> u32 {
        u32::try_from(self().nodes().len()).expect("few nodes")
    }

    fn default_simulator(&self) -> Simulator {
        systems::HOSTED.simulator
    }

    fn server_names(&self) -> Vec<String> {
        self().nodes().iter().map(ToString::to_string).collect()
    }

    fn outline(&self) -> Option<SystemOutline> {
        let system = self();
        let names = system.nodes().iter().map(ToString::to_string).collect();
        Some(SystemOutline {
            names,
            has_checks: has_checks(&system),
            has_setup: has_setup::<S>(),
            has_named_clients: !system.unfinished_named_clients().is_empty(),
        })
    }

    fn run_assigned(&self, assignment: &Assignment) -> ! {
        assignment.run_assigned::<S, W::Spec>(self)
    }

    fn run_spec(&self, workload: &W, plan: &RunSpec<W::Step>, context: &RunContext) -> RunResult {
        assert!(
            context.options.simulator != Simulator::EventLoop,
            "the event loop runs only state machines: use Simulator::Turmoil or Simulator::Tokio"
        );
        let nodes = &|| RunnableSystem::<W>::server_names(self);
        SimulatedThread { key: plan.key, config: &plan.config, context, nodes }.run(Box::new(|| {
            let system = Rc::new(self());
            run(system.clone(), system, Rc::new(workload.clone()), plan, context)
        }))
    }
}
