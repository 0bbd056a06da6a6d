//! Gives up on a scenario that spins or blocks beside the built-in cluster or beside processes.
//!
//! Those runs are not confined, so nothing can stop their thread. It is abandoned, and ends with the test's process.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::{panic, thread};

use squall_workloads::Workload;

use crate::facts::{Finding, Findings, GapCause};
use crate::trial::{RunContext, RunResult, RunSpec, SystemUnderTest};

/// The number of checks within a trial's stall limit.
const CHECKS: u32 = 10;

/// Runs a plan. If its scenario does not yield within the stall limit, the verdict is unknown.
pub fn run_supervised<S: SystemUnderTest<W>, W: Workload + Clone + Send>(
    system: &Arc<S>,
    workload: &W,
    plan: &RunSpec<W::Step>,
    mut context: RunContext,
) -> RunResult {
    let Some(scenario) = context.rules.scenario.as_mut().filter(|_| !plan.config.system().is_of_a_test)
    else {
        return system.run_spec(workload, plan, &context);
    };
    *scenario = Arc::new(scenario.for_one_run());
    let (polls, stall_max) = (Arc::clone(&scenario.polls), context.rules.stall_max);
    // Steps need not be `Send`, so they cross to the thread as JSON.
    let (own, workload, plan) = (Arc::clone(system), workload.clone(), plan.with_json_steps());
    let (alive, ended) = mpsc::channel::<()>();
    let run = thread::spawn(move || {
        let _alive = alive;
        let plan = plan.with_steps_of(&workload).expect("steps can be read back");
        own.run_spec(&workload, &plan, &context)
    });
    let (mut seen, mut checks) = (0, 0);
    while ended.recv_timeout(stall_max / CHECKS) == Err(RecvTimeoutError::Timeout) {
        let count = polls.load(Ordering::Relaxed);
        checks = if std::mem::replace(&mut seen, count) == count && count % 2 == 1 { checks + 1 } else { 0 };
        if checks == CHECKS {
            let words = format!(
                "the scenario has blocked simulated time for {} s of wall time. Make its loops await. If the work is just \
                 slow, raise .stall_limit(…)",
                stall_max.as_secs()
            );
            let findings = Findings(vec![Finding::Gap { cause: GapCause::Stall, words }]);
            return RunResult { findings, is_repeatable: false, ..RunResult::empty(system.server_names()) };
        }
    }
    run.join().unwrap_or_else(|panic| panic::resume_unwind(panic))
}
