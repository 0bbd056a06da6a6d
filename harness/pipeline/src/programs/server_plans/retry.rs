//! The retry seed profile, in which a maintenance task hits a disk error and the operator retries it.
//!
//! A first run of the task persists the servers' initial state, so the failing run handles only client data. The retry
//! may succeed even though the failed run left corruption. Clients stay idle meanwhile, because their writes would go
//! to the same pages and could repair them by accident. Like every disk error, the fault ends with a power loss.

use squall_engine::nemesis::{DiskFault, FaultSpec, SYNC_BEGUN, ServerFault, TriggerSpec};
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::decide::Draw;

use super::survey::Occasion;
use super::{ServerPlans, add_fault, is_selected, scripts};

/// The durations of the client workload, the wait for clients to finish, and one maintenance attempt, in milliseconds.
const WORK_MS: u64 = 1_000;
const FINISH_MS: u64 = 1_000;
const ATTEMPT_MS: u64 = 600;
/// The maximum number of operations per client.
const STEPS_MAX: usize = 20;
/// The failing fsync is chosen from this many of the task's first fsyncs.
const SYNCS_MAX: u32 = 12;

impl ServerPlans {
    /// Returns a retry plan, or `None` if no maintenance task fsyncs files.
    pub(super) fn retry_plan(&self, settings: &SeedSettings, seed: u64, draw: &mut Draw) -> Option<RunSpec> {
        let target = self.any_server(draw);
        let error = FaultSpec::from(DiskFault::FailedSync { target });
        if self.tasks.is_empty() || !is_selected(settings, &error) {
            return None;
        }
        let survey = self.survey(settings);
        let syncs_of = |task: &String| survey.syncs(&Occasion::Task(task.clone())).min(SYNCS_MAX);
        let syncs: Vec<_> =
            self.tasks.iter().flat_map(|task| (0..syncs_of(task)).map(move |nth| (task, nth))).collect();
        let &(task, passed) = (!syncs.is_empty()).then(|| draw.pick(&syncs))?;
        let trigger = (passed > 0).then(|| TriggerSpec {
            of: Some(target),
            nth: passed,
            ..TriggerSpec::first(SYNC_BEGUN)
        });

        let mut plan = self.usual_plan(&self.with_few_clients(settings, WORK_MS), seed);
        scripts::spread(&mut plan, STEPS_MAX);
        plan.faults.clear();
        let silent_ms = WORK_MS + FINISH_MS;
        plan.config.duration_ms = silent_ms + 3 * ATTEMPT_MS;
        for at_ms in [0, silent_ms, silent_ms + ATTEMPT_MS] {
            let maintain = ServerFault::Maintain { target, task: task.clone() };
            add_fault(&mut plan, (at_ms, 1), None, FaultSpec::Server(maintain));
        }
        add_fault(&mut plan, (silent_ms, 2 * ATTEMPT_MS), trigger, error);
        Some(plan)
    }
}
