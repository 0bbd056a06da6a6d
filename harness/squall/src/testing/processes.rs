//! Trials that run each node in a separate process.

use std::cell::Cell;
use std::io::Write;
use std::sync::Arc;

use squall_checker::Spec;
use squall_engine::systems;
use squall_engine::trial::own_process::Assignment;
use squall_engine::trial::{RunOptions, Simulator, SystemUnderTest, outside_runtime};
use squall_pipeline::programs::{ProcessSystem, WITHOUT_CHECKS};
use squall_workloads::Workload;

use super::{Trial, environment};

thread_local! {
    /// The number of multi-process trials that the current test has created so far.
    static TRIALS: Cell<u32> = const { Cell::new(0) };
}

impl<S: SystemUnderTest<W>, W: Workload<Spec: Spec<State: 'static> + 'static> + Clone + Send> Trial<S, W> {
    /// Runs each node of your [`System`](crate::System) in its own process, the way Squall runs servers. Requires Linux
    /// and the `programs` feature.
    ///
    /// Each node then has its own static variables, which a restart resets, so libraries with a global thread, pool or
    /// logger work. Runs are slower, and nodes and clients share nothing but the network: `probe`, `settled`,
    /// `contents` and `role` are not called. [`assert_valid`](Self::assert_valid) fails as vacuous if the system defines
    /// `probe` or `settled`.
    ///
    /// Each process has the working directory and environment of the test.
    /// It re-executes the test up to this call, so do no more work before it than a node should do at
    /// startup.
    ///
    /// # Panics
    ///
    /// Panics if the system is not a [`System`](crate::System). Running the trial panics if it has more than 9 nodes,
    /// or if this machine cannot simulate servers.
    #[must_use]
    pub fn as_processes(self) -> Trial<impl SystemUnderTest<W> + use<S, W>, W> {
        let trial = TRIALS.replace(TRIALS.get() + 1);
        if let Some(assignment) = Assignment::of_this_process().filter(|assignment| assignment.trial == trial)
        {
            let assignment = Assignment { allowed_panics: self.rules.allowed_panics.clone(), ..assignment };
            outside_runtime(|| self.system.run_assigned(&assignment));
        }
        let outline = self.system.outline().expect(".as_processes() needs a closure that returns a System");
        assert!(!outline.has_named_clients, "named clients cannot run as processes; remove .as_processes()");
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
            shrink_limit,
            pinned,
            results,
            mutants,
            allowed_suspicions,
            ..
        } = self;
        settings.config.mode = systems::SERVERS.mode();
        settings.config.rules.rust_nodes = true;
        Trial {
            system: Arc::new(system),
            workload,
            settings,
            options: RunOptions { simulator: Simulator::EventLoop, ..options },
            rules,
            seeds,
            has_simulator: true,
            repeated_seeds,
            shrink_limit,
            pinned,
            results,
            mutants,
            allowed_suspicions,
        }
    }
}
