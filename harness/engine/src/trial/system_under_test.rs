//! The systems that a trial can test: the built-in cluster, and every user's own system or driven nodes.

use std::panic::resume_unwind;
use std::rc::Rc;
use std::thread;

use cpu_time::ThreadTime;
use squall_workloads::{Client, Workload};

use crate::sim::NodeLog;
use crate::system::System;

use super::config::HOSTED_MODE;
use super::options::{RunOptions, Simulator};
use super::outcome::Outcome;
use super::plan::Plan;
use super::planted_bug::switch_on;
use super::run::run;

/// The size of the stack on which a user's system runs, as large as that of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// A system that can run plans, any number of times and on any thread.
///
/// Every closure that returns a [`System`] is one: each run calls the closure and gets a new instance. The functions
/// [`paxos`](crate::built_in::paxos), [`single`](crate::built_in::single), [`primary_backup`](crate::built_in::primary_backup) and
/// [`sharded`](crate::built_in::sharded) return the built-in cluster, and [`driven`](crate::driven::driven) a system of nodes
/// without tasks.
pub trait SystemUnderTest<W: Workload>: Send + Sync + 'static {
    /// Returns the name of the mode in plans; `own-hosts` for a user's system.
    fn mode(&self) -> String;

    /// Returns the number of servers in the system.
    fn nodes(&self) -> u32;

    /// Returns true if the system can also run with this number of servers. Shrinking then tries fewer.
    fn can_have(&self, nodes: u32) -> bool {
        nodes == self.nodes()
    }

    /// Runs a plan on a new instance of the system and returns the outcome.
    ///
    /// # Panics
    ///
    /// If the options select the event loop and the system has tasks of its own.
    fn run(&self, workload: &W, plan: &Plan<W::Step>, options: RunOptions) -> Outcome;

    /// Returns the simulator in which trials run the system if they do not select one.
    fn default_simulator(&self) -> Simulator {
        Simulator::Turmoil
    }

    /// Returns true for the built-in cluster, whose runs the command `squall replay` can repeat.
    fn is_built_in(&self) -> bool {
        false
    }
}

impl<F, S, W> SystemUnderTest<W> for F
where
    F: Fn() -> S + Send + Sync + 'static,
    S: System,
    S::Client: Client<W::Spec>,
    W: Workload + Clone,
{
    fn mode(&self) -> String {
        HOSTED_MODE.into()
    }

    fn nodes(&self) -> u32 {
        u32::try_from(self().nodes().len()).expect("few nodes")
    }

    fn default_simulator(&self) -> Simulator {
        Simulator::Tokio
    }

    fn run(&self, workload: &W, plan: &Plan<W::Step>, options: RunOptions) -> Outcome {
        assert!(
            options.simulator != Simulator::EventLoop,
            "the event loop runs only state machines: use Simulator::Turmoil or Simulator::Tokio"
        );
        in_simulated_thread(plan.key, &plan.config.bugs, || {
            let system = Rc::new(self());
            run(system.clone(), system, Rc::new(workload.clone()), plan, options)
        })
    }
}

/// Calls `run` on a new thread, and adds its log and its processor time to the outcome. The thread's clocks and random numbers
/// are those of the simulated run with this key.
///
/// `HashMap` and `rand` draw random numbers once per thread, so each run needs a new thread.
pub(crate) fn in_simulated_thread(
    key: u64,
    bugs: &[String],
    run: impl FnOnce() -> Outcome + Send,
) -> Outcome {
    let run_simulated = || {
        let _run = squall_still::Run::enter(key);
        fastrand::seed(key);
        switch_on(bugs);
        let log = NodeLog::start();
        let mut outcome = run();
        outcome.remarks.extend(log.finish(&outcome.nodes, &outcome.trace, &mut outcome.node_events));
        outcome
    };
    let run_here = || {
        let mut outcome = run_simulated();
        outcome.processor_time += ThreadTime::try_now().map(|now| now.as_duration()).unwrap_or_default();
        outcome
    };
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, run_here);
        thread.expect("the system has threads").join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}
