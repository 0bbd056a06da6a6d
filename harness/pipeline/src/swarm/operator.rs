//! The operator, who runs maintenance tasks and actions such as upgrades.

use squall_engine::nemesis::{Action, FaultSpec, Selection, ServerFault, Target};
use squall_workloads::decide::Draw;

use super::seed::Seed;
use super::survey::Occasion;
use super::triggers::Activity;
use super::weights;

/// The time allowed for a maintenance task, in milliseconds.
const TASK_MS: u64 = 300;
/// The time allowed for a membership change. Servers may refuse one until they have been healthy for several seconds.
const MEMBERSHIP_MS: u64 = 7_000;
/// The share of tasks that run twice, as they do when an operator retries after an error.
const REPEATED_PPM: u32 = 400_000;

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
        let is_enabled = |action: Option<Action>, weight| {
            named.iter().any(|fault| fault.action() == action)
                || *selection == Selection::All && seed.has(weight)
        };
        let tasks = seed.facts.tasks.iter().filter(|_| is_enabled(None, weights::MAINTENANCE));
        let actions =
            seed.facts.actions.iter().filter(|action| is_enabled(Some(**action), weights::OPERATOR_ACTIONS));
        let jobs = tasks.cloned().map(Job::Task).chain(actions.copied().map(Job::Action)).collect();
        Self { jobs, upgraded: 0, draw: seed.choices.draw("swarm.operator") }
    }

    pub(super) fn has_jobs(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Starts a job. Returns its activity and the time that it needs, or `None` if the operator has nothing to do.
    pub(super) fn start(&mut self, seed: &mut Seed<'_>, at_ms: u64) -> Option<(Activity, u64)> {
        let index = self.has_jobs().then(|| self.draw.index(self.jobs.len()))?;
        let draw = &mut self.draw;
        let any = seed.any_server(draw);
        let action = match &self.jobs[index] {
            Job::Action(action) => *action,
            Job::Task(task) => {
                let attempts = 1 + u64::from(draw.chance(REPEATED_PPM));
                for attempt in 0..attempts {
                    let maintain = ServerFault::Maintain { target: any, task: task.clone() };
                    seed.add(at_ms + attempt * TASK_MS, 1, None, FaultSpec::Server(maintain));
                }
                let activity = Activity { at_ms, server: Some(any), occasion: Occasion::Task(task.clone()) };
                return Some((activity, attempts * TASK_MS));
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
        Some((activity, for_ms + if action == Action::Rejoin { MEMBERSHIP_MS } else { 0 }))
    }
}
