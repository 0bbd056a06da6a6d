//! The operator, who runs maintenance tasks and actions such as upgrades.

use squall_engine::nemesis::{
    Action, DiskFaultSpec, FaultSpec, SYNC_BEGUN, ServerFault, Target, TriggerSpec,
};
use squall_workloads::decide::Draw;

use super::seed::Seed;
use super::survey::Occasion;
use super::triggers::{Activity, Event};
use super::weights;

/// The time allowed for a maintenance task, in milliseconds.
const TASK_MS: u64 = 300;
/// The time allowed for a membership change. Servers may refuse one until they have been healthy for several seconds.
const MEMBERSHIP_MS: u64 = 7_000;
/// The time allowed for clients to finish before a task is retried, and for each attempt, in milliseconds.
const FINISH_MS: u64 = 1_500;
const ATTEMPT_MS: u64 = 600;
/// The failing fsync is one of this many first ones of its task.
const SYNCS_MAX: u32 = 12;

/// The events that a round with a job waits for. Half of them let the job finish.
const EVENTS: [Event; 4] = [Event::CrashPoint, Event::CrashPoint, Event::OperatorDone, Event::AnyTime];

/// A job that the operator has started.
pub(super) struct StartedJob {
    pub(super) activity: Activity,
    pub(super) needed_ms: u64,
    /// The events at which the round's faults may start.
    pub(super) events: &'static [Event],
}

enum Job {
    Task(String),
    Action(Action),
}

/// The source of a seed's maintenance tasks and operator actions.
pub(super) struct Operator {
    jobs: Vec<Job>,
    /// The number of servers that have been upgraded.
    upgraded: u32,
    draw: Draw,
}

impl Operator {
    pub(super) fn new(seed: &Seed<'_>) -> Self {
        let selection = &seed.settings.nemesis;
        let named = selection.named_server_faults();
        let is_enabled = |fault: ServerFault, weight| {
            named.iter().any(|other| other.name() == fault.name())
                || selection.starts_from_all()
                    && seed.has(weight)
                    && !selection.excludes(&FaultSpec::Server(fault))
        };
        let target = Target::Leader;
        let tasks = seed.facts.tasks.iter().filter(|task| {
            is_enabled(ServerFault::Maintain { target, task: (*task).clone() }, weights::MAINTENANCE)
        });
        let actions = seed
            .facts
            .actions
            .iter()
            .filter(|action| is_enabled(action.targeting(target), weights::OPERATOR_ACTIONS));
        let jobs = tasks.cloned().map(Job::Task).chain(actions.copied().map(Job::Action)).collect();
        Self { jobs, upgraded: 0, draw: seed.choices.draw("swarm.operator") }
    }

    pub(super) fn has_jobs(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Once the clients are idle, fails an fsync of a task and retries the task. Like every disk error, this ends in a
    /// power loss. Returns the end time, or `None` if no task calls fsync.
    pub(super) fn retry_failed_task(&mut self, seed: &mut Seed<'_>, idle_from_ms: u64) -> Option<u64> {
        let mut syncs = Vec::new();
        for job in &self.jobs {
            let Job::Task(task) = job else { continue };
            let count = seed.measurements.survey()?.syncs(&Occasion::Task(task.clone()));
            syncs.extend((0..count.min(SYNCS_MAX)).map(|passed| (task, passed)));
        }
        let &(task, passed) = (!syncs.is_empty()).then(|| self.draw.pick(&syncs))?;
        let (at_ms, target) = (idle_from_ms + FINISH_MS, seed.any_server(&mut self.draw));
        let trigger = (passed > 0).then(|| TriggerSpec {
            of: Some(target),
            nth: passed,
            ..TriggerSpec::first(SYNC_BEGUN)
        });
        seed.add(at_ms, 2 * ATTEMPT_MS, trigger, DiskFaultSpec::FailedSync { target });
        for attempt_ms in [at_ms, at_ms + ATTEMPT_MS] {
            seed.add(
                attempt_ms,
                1,
                None,
                FaultSpec::Server(ServerFault::Maintain { target, task: task.clone() }),
            );
        }
        Some(at_ms + 3 * ATTEMPT_MS)
    }

    /// Starts a job. Returns `None` if the operator has nothing to do.
    pub(super) fn start(&mut self, seed: &mut Seed<'_>, at_ms: u64) -> Option<StartedJob> {
        let index = self.has_jobs().then(|| self.draw.index(self.jobs.len()))?;
        let draw = &mut self.draw;
        let any = seed.any_server(draw);
        let action = match &self.jobs[index] {
            Job::Action(action) => *action,
            Job::Task(task) => {
                seed.add(
                    at_ms,
                    1,
                    None,
                    FaultSpec::Server(ServerFault::Maintain { target: any, task: task.clone() }),
                );
                let activity = Activity { at_ms, server: Some(any), occasion: Occasion::Task(task.clone()) };
                let surveyed_ms =
                    seed.measurements.survey().map_or(0, |survey| survey.duration_ms(&activity.occasion));
                return Some(StartedJob { activity, needed_ms: TASK_MS.max(surveyed_ms), events: &EVENTS });
            }
        };
        let target = match action {
            Action::Upgrade => Target::Server(self.upgraded),
            Action::Transfer => Target::Leader,
            _ => *draw.pick(&[Target::Leader, any]),
        };
        let for_ms = seed.duration_ms(10..=159, draw);
        seed.add(at_ms, for_ms, None, FaultSpec::Server(action.targeting(target)));
        self.upgraded += u32::from(action == Action::Upgrade);
        // A second removal could overlap the first one, and discard the data of a majority.
        if action == Action::Rejoin || action == Action::Upgrade && self.upgraded == seed.servers() {
            self.jobs.remove(index);
        }
        let activity = Activity { at_ms, server: None, occasion: Occasion::Restart };
        Some(match action {
            // An earlier fault would only postpone the membership change.
            Action::Rejoin => {
                StartedJob { activity, needed_ms: for_ms + MEMBERSHIP_MS, events: &[Event::OperatorDone] }
            }
            _ => StartedJob { activity, needed_ms: for_ms, events: &EVENTS },
        })
    }
}
