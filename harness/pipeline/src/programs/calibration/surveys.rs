//! The runs that perform each activity once, to find its steps.

use std::num::NonZeroU32;

use squall_engine::nemesis::{Action, DiskLoss, ProcessFaultSpec, ServerFault, Target};
use squall_engine::trial::limits::DURATION_MS_MAX;

use super::{CALM_MS, CUTS_MS, Calibration, DOWN_MS, add_fault, context, watch};
use crate::store::spec_text;
use crate::swarm::activities::on_server;
use crate::swarm::outline::Activity;
use crate::swarm::random_names::RandomNames;
use crate::swarm::survey::{Survey, Surveyed};
use crate::swarm::system_facts::{Failover, Measurements};

const PURPOSE: &str = "looks for the steps of its activities (calibration)";
/// The times to allow for each job, in milliseconds. A longer one is used only if a job has not finished in the previous one.
const TASKS_MS: [u64; 3] = [1_000, 8_000, 61_000];
const ACTIONS_MS: [u64; 2] = [2_000, 10_000];
/// How long a server stays away in an action, and how long the cluster has to recover from the restart, in milliseconds.
const AWAY_MS: u64 = 300;
const RECOVERY_MS: u64 = 60_000;

impl Calibration<'_> {
    pub(super) fn run_survey(&self) -> Survey {
        let (tasks, actions): (Vec<_>, Vec<_>) =
            self.facts.jobs().into_iter().partition(|job| job.action().is_none());
        let mut survey = Survey::default();
        for task_ms in
            TASKS_MS.into_iter().filter(|task_ms| task_ms * (tasks.len() as u64) < DURATION_MS_MAX / 2)
        {
            let are_tasks_over;
            (survey, are_tasks_over) = self.survey_storage(&tasks, task_ms);
            survey.task_ms = task_ms;
            if are_tasks_over {
                break;
            }
        }
        if survey.activities.is_empty() || self.settings.steps_per_client.is_some() {
            return survey;
        }
        let mut isolations = self.results.failovers.iter().filter_map(std::sync::OnceLock::get);
        let failover = isolations.find(|isolation| isolation.failover_ms.is_some());
        survey.activities.extend(failover.iter().flat_map(|isolation| isolation.outage.clone()));
        survey
            .activities
            .extend(actions.iter().flat_map(|action| self.survey_action(action, &survey.random_names)));
        survey
    }

    /// Surveys the boot, the requests, the tasks and a restart. Also returns true if every task has ended in time.
    fn survey_storage(&self, tasks: &[ServerFault], task_ms: u64) -> (Survey, bool) {
        let server = self.servers() - 1;
        let target = Target::Server(server);
        // Restart last. Otherwise a slow recovery would overlap the tasks, and its syscalls would be attributed to them.
        let crash_ms = CALM_MS + task_ms * tasks.len() as u64;
        let failover_ms =
            if let Failover::AfterMs(time_ms) = self.failover() { time_ms.min(CUTS_MS[0]) } else { 0 };
        let mut plan = self.idle_plan(crash_ms + 2 * DOWN_MS + failover_ms);
        if self.facts.default_recovery_ms.is_some() {
            plan.config.recovery_ms = plan.config.recovery_ms.max(RECOVERY_MS);
        }
        // A client that has moved on would not notice when its server is back.
        plan.config.rules.clients.sticky_clients = NonZeroU32::new(plan.config.clients);
        watch(&mut plan, true);
        let mut starts = vec![(0, Activity::Boot), (0, Activity::Requests)];
        for (nth, task) in (0..).zip(tasks) {
            let at_ms = CALM_MS + nth * task_ms;
            add_fault(&mut plan, (at_ms, 1), None, on_server(task, target));
            starts.push((at_ms, Activity::Job(task.clone())));
        }
        let crash = ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing };
        add_fault(&mut plan, (crash_ms, DOWN_MS), None, crash.into());
        starts.push((crash_ms + DOWN_MS - 1, Activity::Restart));
        self.cached(&spec_text(&plan), &context(PURPOSE), |execute| {
            let outcome = &execute(&plan);
            let are_tasks_over = outcome
                .activity
                .is_none_or(|all| all.maintenance_done + all.maintenance_failed == all.maintenance_begun);
            // The runs of an application are expensive, and its files are those of its database.
            let names = RandomNames::by_comparison(outcome, || {
                let mut other = plan.clone();
                (other.key, other.config.rules.boot.shared_boot) = (!plan.key, None);
                (are_tasks_over && !self.facts.is_application).then(|| execute(&other))
            });
            (Survey::of(outcome, server, &starts, names), are_tasks_over)
        })
    }

    fn survey_action(&self, action: &ServerFault, names: &RandomNames) -> Vec<Surveyed> {
        let server = self.servers() - 1;
        let target =
            if action.action() == Some(Action::Transfer) { Target::Leader } else { Target::Server(server) };
        let mut surveyed = Vec::new();
        for action_ms in ACTIONS_MS {
            let mut plan = self.idle_plan(CALM_MS + action_ms);
            // Nothing after the action is measured, so the run need not wait for recovery.
            plan.config.recovery_ms = CALM_MS;
            watch(&mut plan, true);
            add_fault(&mut plan, (CALM_MS, AWAY_MS), None, on_server(action, target));
            let is_over;
            (surveyed, is_over) = self.measure(PURPOSE, &plan, |outcome| {
                let starts = [(CALM_MS, Activity::Job(action.clone()))];
                (
                    Surveyed::all_in(outcome, server, &starts, names),
                    outcome.activity.is_none_or(|all| all.actions_done > 0),
                )
            });
            if is_over {
                break;
            }
        }
        surveyed
    }
}
