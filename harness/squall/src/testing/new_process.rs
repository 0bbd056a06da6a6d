//! Repeats the failing run of a trial in a new process, to check that a replay will reproduce it.
//!
//! That process executes the test's setup again, and exits without its teardown, which could remove the fixtures of the
//! original. A passing trial has nothing to replay, so it starts no process.

use std::cell::Cell;
use std::io::Write;

use squall_engine::trial::SystemUnderTest;
use squall_pipeline::determinism::ConfirmedRun;
use squall_pipeline::repetition::Repetition;
use squall_workloads::Workload;

use super::{Trial, environment};

thread_local! {
    /// The number of the current test's trials that have passed, or `None` while one runs and after one has failed.
    static PASSED: Cell<Option<u32>> = const { Cell::new(Some(0)) };
}

/// The position of a trial in its test, if a new process can get there by skipping the earlier trials.
#[derive(Clone, Copy, Debug)]
pub(super) struct TrialPosition(Option<u32>);

impl TrialPosition {
    /// Notes that the current test begins a trial.
    pub(super) fn begin() -> Self {
        Self(PASSED.take())
    }

    /// Notes that the trial has passed.
    pub(super) fn pass(self) {
        PASSED.set(self.0.map(|position| position + 1));
    }

    /// Returns true if this process was started to repeat a run of another trial.
    pub(super) fn is_skipped(self) -> bool {
        Repetition::of_this_process().is_some_and(|repetition| Some(repetition.trial) != self.0)
    }
}

impl<S: SystemUnderTest<W>, W: Workload + Clone + Send> Trial<S, W> {
    /// Makes the requested run and ends the process, if it was started for that.
    pub(super) fn answer_repetition(&self) {
        if let Some(repetition) = Repetition::of_this_process() {
            let plan = self.spec(repetition.seed);
            repetition.answer(&plan.with_json_steps(), &|| self.run_once(&plan, &self.options.into()));
        }
    }

    /// Repeats a seed's failing run in a new process, and adds the difference to `run`.
    pub(super) fn repeat_in_new_process(&self, position: TrialPosition, seed: u64, run: &mut ConfirmedRun) {
        let (outcome, difference) = run;
        let is_wanted = self.repeated_seeds > 0
            && self.settings.config.system().is_of_a_test
            && outcome.is_repeatable
            && difference.is_none()
            && environment::is_cargo_test()
            && squall_libc_shim::self_check().is_ok();
        let (true, Some(trial)) = (is_wanted, position.0) else { return };
        match Repetition::compare(
            &environment::own_command(),
            trial,
            &self.spec(seed).with_json_steps(),
            outcome,
        ) {
            Ok(found) => *difference = found,
            Err(reason) => {
                let _ = writeln!(
                    std::io::stderr(),
                    "warning: the failing run was not repeated in a new process: {reason}"
                );
            }
        }
    }
}
