//! The trial of a system whose nodes are processes of their own.

use std::cell::Cell;
use std::io::Write;
use std::sync::Arc;

use squall_checker::Spec;
use squall_engine::trial::own_process::Assignment;
use squall_engine::trial::{RunOptions, Simulator, SystemMode, SystemUnderTest};
use squall_pipeline::programs::{ProcessSystem, WITHOUT_CHECKS};
use squall_workloads::Workload;

use super::{Trial, environment};

thread_local! {
    /// The number of trials with processes that the test of this thread has had.
    static TRIALS: Cell<u32> = const { Cell::new(0) };
}

impl<S: SystemUnderTest<W>, W: Workload<Spec: Spec<State: 'static> + 'static> + Clone + Send> Trial<S, W> {
    /// Runs each node of your [`System`](crate::System) in a process of its own, as Squall runs servers. It needs Linux, and the
    /// feature `programs`.
    ///
    /// Each node then has its own static variables, and a restart renews them. So libraries with a global thread, pool or logger
    /// work. Runs take longer, and nodes and clients share nothing but the network: `probe`, `settled`, `contents` and `role` are
    /// not called.
    ///
    /// Each process runs the test again, up to this call. Do no more work before it than a node should do at its start.
    ///
    /// # Panics
    ///
    /// If the system is no [`System`](crate::System). Runs panic if it has more than 9 nodes, or if this machine cannot simulate
    /// servers.
    #[must_use]
    pub fn as_processes(self) -> Trial<impl SystemUnderTest<W> + use<S, W>, W> {
        let trial = TRIALS.replace(TRIALS.get() + 1);
        if let Some(assignment) = Assignment::of_this_process().filter(|assignment| assignment.trial == trial)
        {
            self.system.carry_out(&assignment);
        }
        let outline = self.system.outline().expect(".as_processes() needs a closure that returns a System");
        if outline.has_checks {
            let _ = writeln!(std::io::stderr(), "warning: {WITHOUT_CHECKS}");
        }
        let system = ProcessSystem { words: environment::own_command(), trial, outline: Arc::new(outline) };
        let Self {
            workload,
            mut settings,
            options,
            rules,
            seeds,
            repeated_seeds,
            shrink_s,
            results,
            mutants,
            ..
        } = self;
        settings.config.mode = SystemMode::Servers;
        Trial {
            system: Arc::new(system),
            workload,
            settings,
            options: RunOptions { simulator: Simulator::EventLoop, ..options },
            rules,
            seeds,
            has_simulator: true,
            repeated_seeds,
            shrink_s,
            results,
            mutants,
        }
    }
}
