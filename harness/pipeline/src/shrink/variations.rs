//! Finds what a shrunk plan needs to fail, by real runs of it, each with one thing changed.
//!
//! Randomness is keyed, so a run without one fault, operation or message differs in no other decision. Every claim has its plan,
//! which can be run again. The number of runs is bounded; a time limit may end them earlier.

use std::collections::BTreeMap;

use squall_checker::Verdict;

use crate::experiment::Experiment;
use crate::story::{
    calls_of_clients, difference, fault_in_words, find_story_against, run_events, with_clients_named,
};
use squall_engine::facts::TraceStep;
use squall_engine::sim::LostMessage;
use squall_engine::trial::{NearestRun, Need, RunPhase, Story, Variations, Window};
use squall_engine::trial::{RunResult, RunSpec};

use super::ShrunkPlan;
use super::edits::{edited, steps, without_faults, without_steps};
use super::timetable::Timetable;

/// The largest number of runs with moved times, and the largest number with lost messages.
const RUNS_MAX: usize = 400;
/// The same limit for a system whose runs are slow.
const SLOW_RUNS_MAX: usize = 100;
/// The same limit for programs, whose runs may take seconds.
const PROGRAM_RUNS_MAX: usize = 12;
/// The largest number of milliseconds by which a time is moved to either side.
const MOVED_MS_MAX: usize = 50;
/// The number of needed messages at which the search for them ends.
const MESSAGES_MAX: usize = 12;
/// The number of different events that are kept of the nearest passing run.
const DIFFERENT_EVENTS_MAX: usize = 60;

/// The name of a file, and the plan with one thing changed that it holds.
pub type PlanVariant = (String, RunSpec);

/// A time in a plan that can be moved.
#[derive(Clone, Copy)]
enum Time {
    /// The beginning of the fault at this position. Its end stays.
    Beginning(usize),
    /// The end of the fault at this position.
    End(usize),
    /// The invocation of a step: its client and its position.
    Invocation(usize, usize),
}

impl Time {
    /// Returns the plan with this time moved, or `None` if it cannot move that far.
    fn moved(self, plan: &RunSpec, by_ms: i32) -> Option<RunSpec> {
        let (mut plan, wide_ms) = (plan.clone(), i64::from(by_ms));
        match self {
            Self::Beginning(index) => {
                let fault = &mut plan.faults[index];
                fault.at_ms = fault.at_ms.checked_add_signed(wide_ms)?;
                fault.for_ms = fault.for_ms.checked_add_signed(-wide_ms).filter(|ms| *ms > 0)?;
            }
            Self::End(index) => {
                let fault = &mut plan.faults[index];
                fault.for_ms = fault.for_ms.checked_add_signed(wide_ms).filter(|ms| *ms > 0)?;
                // All faults end with the chaos phase.
                plan.config.duration_ms.checked_sub(fault.end_ms())?;
            }
            Self::Invocation(client, position) => {
                let step = &mut plan.script[client].steps[position];
                step.pause_ms = step.pause_ms.checked_add_signed(by_ms)?;
            }
        }
        Some(plan)
    }
}

/// Runs changed copies of a shrunk plan, and keeps those that show something.
pub(super) struct Variator<'a> {
    shrunk: &'a ShrunkPlan,
    experiment: Experiment,
    should_stop: &'a dyn Fn() -> bool,
    timetable: Timetable,
    /// The start of the chaos phase, from which the plan counts its times.
    chaos_ms: u64,
    runs_max: usize,
    runs: u64,
    kept: Vec<PlanVariant>,
    /// The passing plans that have all operations: the change in words, and the position among those that are kept.
    passing: Vec<(String, usize)>,
}

impl<'a> Variator<'a> {
    pub(super) fn new(
        shrunk: &'a ShrunkPlan,
        experiment: Experiment,
        should_stop: &'a dyn Fn() -> bool,
    ) -> Self {
        let chaos = shrunk.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos);
        Self {
            timetable: Timetable::new(&shrunk.plan, &shrunk.outcome),
            chaos_ms: chaos.map_or(0, |(_, at_us)| at_us / 1_000),
            runs_max: if shrunk.plan.config.mode.nodes().has_programs {
                PROGRAM_RUNS_MAX
            } else if experiment.system().traits().is_slow {
                SLOW_RUNS_MAX
            } else {
                RUNS_MAX
            },
            shrunk,
            experiment,
            should_stop,
            runs: 0,
            kept: Vec::new(),
            passing: Vec::new(),
        }
    }

    /// Adds to an explanation what its failure needs. Returns the plans that show it.
    pub(super) fn complete(mut self, story: &mut Story) -> Vec<PlanVariant> {
        story.needs = self.needed_faults();
        story.needs.extend(self.needed_operations());
        let times = self.times();
        let moved_ms_max = (self.runs_max / (2 * times.len()).max(1)).min(MOVED_MS_MAX);
        let windows = times.into_iter().filter_map(|time| self.window(time, moved_ms_max)).collect();
        let failed_us = story.steps.last().map_or(u64::MAX, |step| step.at_us);
        let of_messages = self.needed_messages(failed_us);
        let (nearest, passing) = self.nearest().unzip();
        let ShrunkPlan { plan, outcome, .. } = self.shrunk;
        if let Some(compared) =
            passing.and_then(|passing| find_story_against(&plan.config, outcome, Some(&passing)))
        {
            story.steps = compared.steps;
        }
        let variations = Variations { runs: self.runs, windows, nearest, ..of_messages };
        story.variations = Some(variations).filter(|variations| variations.runs > 0);
        self.kept
    }

    /// Runs a plan. Returns `None` if it cannot run, or the time limit is reached.
    fn run(&mut self, plan: &RunSpec) -> Option<RunResult> {
        let experiment = self.experiment.for_spec(plan).ok().filter(|_| !(self.should_stop)())?;
        self.runs += 1;
        Some(experiment.execute_variation(plan))
    }

    /// Keeps a plan, and returns the name of its file. `change` describes it if it may be the nearest passing one.
    fn keep(&mut self, prefix: &str, plan: RunSpec, change: Option<String>) -> String {
        let number = self.kept.iter().filter(|(name, _)| name.starts_with(prefix)).count() + 1;
        let name = format!("{prefix}-{number}.json");
        self.passing.extend(change.map(|change| (change, self.kept.len())));
        self.kept.push((name.clone(), plan));
        name
    }

    /// Returns a need with this text if the plan without it passes.
    fn need(&mut self, text: String, without: RunSpec, change: Option<String>) -> Option<Need> {
        self.run(&without).filter(passes).map(|_| Need { text, plan: self.keep("without", without, change) })
    }

    fn needed_faults(&mut self) -> Vec<Need> {
        let ShrunkPlan { plan, outcome, .. } = self.shrunk;
        let need = |index: usize| {
            let text = fault_in_words(
                outcome.faults.iter().find(|record| record.id == plan.faults[index].id)?,
                &outcome.nodes,
            );
            let change = format!("this fault is left out: {text}");
            self.need(text, without_faults(plan, index..index + 1), Some(change))
        };
        (0..plan.faults.len()).filter_map(need).collect()
    }

    fn needed_operations(&mut self) -> Vec<Need> {
        let ShrunkPlan { plan, outcome, .. } = self.shrunk;
        let (calls, should_stop) = (calls_of_clients(&plan.config, outcome), self.should_stop);
        let need = |(index, (client, position)): (usize, (usize, usize))| {
            let text = format!("{} of client {client}", calls.get(client)?.get(position)?);
            let variants = without_steps(plan, &self.timetable, index..index + 1);
            variants.into_iter().find_map(|without| self.need(text.clone(), without, None))
        };
        steps(plan).into_iter().enumerate().take_while(|_| !should_stop()).filter_map(need).collect()
    }

    /// Loses each message that was sent before the failure, the last one first.
    fn needed_messages(&mut self, failed_us: u64) -> Variations {
        let ShrunkPlan { plan, outcome, .. } = self.shrunk;
        let (mut counts, mut sent) = (BTreeMap::new(), Vec::new());
        let times = self.chaos_ms * 1_000..=failed_us;
        for entry in
            outcome.trace.iter().filter(|entry| entry.what == TraceStep::Send && times.contains(&entry.time))
        {
            let (at_ms, from, to) =
                (entry.time / 1_000, entry.node.clone(), entry.peer.clone().unwrap_or_default());
            let count = counts.entry((at_ms, &entry.kind, &entry.node, &entry.peer)).or_insert(0);
            if !entry.arrivals.is_empty() {
                sent.push(LostMessage { at_ms, kind: entry.kind.to_string(), from, to, earlier: *count });
            }
            *count += 1;
        }
        let (messages_sent, runs_before, mut messages) = (sent.len() as u64, self.runs, Vec::new());
        let should_stop = self.should_stop;
        for message in sent.into_iter().rev().take(self.runs_max).take_while(|_| !should_stop()) {
            let LostMessage { at_ms, kind, from, to, .. } = &message;
            let text = with_clients_named(&format!("the {kind} from {from} to {to} at {at_ms} ms"));
            let change = format!("{text} is lost");
            messages.extend(self.need(
                text,
                edited(plan, |plan| plan.lost_messages.push(message)),
                Some(change),
            ));
            if messages.len() == MESSAGES_MAX {
                break;
            }
        }
        messages.reverse();
        Variations {
            messages_sent,
            messages_tried: self.runs - runs_before,
            messages,
            ..Variations::default()
        }
    }

    /// Lists the times of the plan, each with its event in words and its value from the start of the chaos phase.
    fn times(&self) -> Vec<(Time, String, u64)> {
        let ShrunkPlan { plan, outcome, .. } = self.shrunk;
        let mut times = Vec::new();
        for (index, fault) in plan.faults.iter().enumerate().filter(|(_, fault)| fault.on.is_none()) {
            let Some(record) = outcome.faults.iter().find(|record| record.id == fault.id) else { continue };
            let name = match (fault.fault.name(), record.targets.as_slice()) {
                (name @ ("pause" | "crash"), [target]) => format!("the {name} of {target}"),
                (name, [target]) => format!("the fault \"{name} {target}\""),
                (name, _) => format!("the fault \"{name}\""),
            };
            times.push((Time::Beginning(index), format!("{name} begins"), fault.at_ms));
            times.push((Time::End(index), format!("{name} ends"), fault.end_ms()));
        }
        let calls = calls_of_clients(&plan.config, outcome);
        for (client, position) in steps(plan) {
            let Some(step) = self.timetable.operations[client].get(position) else { continue };
            let event = format!("client {client} begins {}", calls[client][position]);
            times.push((Time::Invocation(client, position), event, step.invoked_ms));
        }
        times
    }

    /// Moves a time to both sides until the plan no longer fails in the same way. Returns `None` if it cannot move.
    fn window(
        &mut self,
        (time, event, planned_ms): (Time, String, u64),
        moved_ms_max: usize,
    ) -> Option<Window> {
        let (at_ms, runs_before) = (self.chaos_ms + planned_ms, self.runs);
        let plan = &self.shrunk.plan;
        // A client begins no step of its script after the chaos phase.
        let left_ms =
            usize::try_from(plan.config.duration_ms.saturating_sub(planned_ms + 1)).unwrap_or(usize::MAX);
        let mut edge = |side: &str, sign: i32, count: usize| {
            let mut failing_ms = 0;
            for by_ms in (1..).take(count) {
                let Some(moved) = time.moved(plan, sign * by_ms) else { break };
                let Some(outcome) = self.run(&moved) else { break };
                if !self.shrunk.cause.is_in(&outcome) {
                    let change = passes(&outcome).then(|| format!("{event} {by_ms} ms {side}"));
                    return (failing_ms, Some(self.keep(side, moved, change)));
                }
                failing_ms += 1;
            }
            (failing_ms, None)
        };
        let (earlier_ms, earlier) = edge("earlier", -1, moved_ms_max);
        let (later_ms, later) = edge("later", 1, moved_ms_max.min(left_ms));
        let (from_ms, to_ms) = (at_ms.saturating_sub(earlier_ms), at_ms + later_ms);
        (self.runs > runs_before).then_some(Window { event, at_ms, from_ms, to_ms, earlier, later })
    }

    /// Returns the passing run with the fewest different events, and its record. The first one is run even after the limit.
    fn nearest(&self) -> Option<(NearestRun, RunResult)> {
        let failing = run_events(&self.shrunk.plan.config, &self.shrunk.outcome);
        let compared = |(nth, (change, position)): (usize, &(String, usize))| {
            let (name, plan) = &self.kept[*position];
            let outcome = self
                .experiment
                .for_spec(plan)
                .ok()
                .filter(|_| nth == 0 || !(self.should_stop)())?
                .execute_traced(plan);
            let difference = difference(&failing, &run_events(&plan.config, &outcome), DIFFERENT_EVENTS_MAX);
            Some((NearestRun { change: change.clone(), plan: name.clone(), difference }, outcome))
        };
        self.passing
            .iter()
            .take(self.runs_max / 2)
            .enumerate()
            .filter_map(compared)
            .min_by_key(|(run, _)| run.difference.different)
    }
}

/// Returns true if a run has no violation, and every check came to an end.
fn passes(outcome: &RunResult) -> bool {
    outcome.verdict() <= Verdict::Vacuous
}
