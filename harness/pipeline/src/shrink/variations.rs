//! Determines the conditions that a shrunk plan needs to fail, by rerunning it with one change at a time.
//!
//! Randomness is keyed, so removing one fault, operation or message changes no other random decision. Every finding is
//! backed by a replayable plan. The number of runs is bounded, and a time limit may stop them earlier.

use std::collections::BTreeMap;

use squall_checker::Verdict;
use squall_engine::facts::TraceStep;
use squall_engine::sim::LostMessage;
use squall_engine::trial::{RunPhase, RunResult, RunSpec};
use squall_report::{NearestRun, Need, Variations, Window};

use super::ShrunkPlan;
use super::edits::{edited, steps, without_faults, without_steps};
use super::timetable::Timetable;
use crate::experiment::Experiment;
use crate::explanation::{
    CheckedExplanation, calls_of_clients, difference, endpoint_name, explain, fault_in_words, run_events,
};

/// The maximum number of runs with shifted times, and separately with dropped messages.
const RUNS_MAX: usize = 400;
/// The run limit for a system whose runs are slow.
const SLOW_RUNS_MAX: usize = 100;
/// The run limit for programs, whose runs may take seconds.
const PROGRAM_RUNS_MAX: usize = 12;
/// The maximum shift of a time in either direction, in milliseconds.
const MOVED_MS_MAX: usize = 50;
/// The search for required messages stops after finding this many.
const MESSAGES_MAX: usize = 12;
/// The maximum number of differing events to keep from the most similar passing run.
const DIFFERENT_EVENTS_MAX: usize = 60;

/// A variant of a plan with a single change, and the name of its file.
pub type PlanVariant = (String, RunSpec);

/// A time in a plan that can be shifted.
#[derive(Clone, Copy)]
enum Time {
    /// The start of the fault at this index. Shifting it leaves the fault's end unchanged.
    Beginning(usize),
    /// The end time of the fault with the given index in the plan.
    End(usize),
    /// The invocation time of a script step, identified by client index and step index.
    Invocation(usize, usize),
}

impl Time {
    /// Returns a copy of `plan` with this event shifted by `by_ms`, or `None` if it cannot move that far.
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

/// Runs variants of a shrunk plan and keeps those that change the outcome.
pub(super) struct VariantRunner<'a> {
    shrunk: &'a ShrunkPlan,
    experiment: Experiment,
    should_stop: &'a dyn Fn() -> bool,
    timetable: Timetable,
    /// The start of the chaos phase, to which all plan times are relative.
    chaos_ms: u64,
    runs_max: usize,
    runs: u64,
    kept: Vec<PlanVariant>,
    /// The passing variants that retain all operations, as (description of the change, index in `kept`).
    passing: Vec<(String, usize)>,
}

impl<'a> VariantRunner<'a> {
    pub(super) fn new(
        shrunk: &'a ShrunkPlan,
        experiment: Experiment,
        should_stop: &'a dyn Fn() -> bool,
    ) -> Self {
        let chaos = shrunk.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos);
        Self {
            timetable: Timetable::new(&shrunk.plan, &shrunk.outcome),
            chaos_ms: chaos.map_or(0, |(_, at_us)| at_us / 1_000),
            runs_max: if shrunk.plan.config.system().has_programs {
                PROGRAM_RUNS_MAX
            } else if experiment.system().description().is_slow {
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

    /// Explains the failure with its required conditions. Also returns the plan variants that demonstrate them.
    pub(super) fn explain(mut self) -> Option<(CheckedExplanation, Vec<PlanVariant>)> {
        let ShrunkPlan { plan, outcome, .. } = self.shrunk;
        let explanation = explain(&plan.config, outcome, None)?.explanation;
        let needs = [self.needed_faults(), self.needed_operations()].concat();
        let times = self.times();
        let moved_ms_max = (self.runs_max / (2 * times.len()).max(1)).min(MOVED_MS_MAX);
        let windows = times.into_iter().filter_map(|time| self.window(time, moved_ms_max)).collect();
        let failed_us = explanation.steps.last().map_or(u64::MAX, |step| step.at_us);
        let of_messages = self.needed_messages(failed_us);
        let (nearest, passing) = self.nearest().unzip();
        let mut checked = explain(&plan.config, outcome, passing.as_ref())?;
        checked.explanation.needs = needs;
        let variations = Variations { runs: self.runs, windows, nearest, ..of_messages };
        checked.explanation.variations = Some(variations).filter(|variations| variations.runs > 0);
        Some((checked, self.kept))
    }

    /// Runs a plan. Returns `None` if it cannot run, or the time limit is reached.
    fn run(&mut self, plan: &RunSpec) -> Option<RunResult> {
        let experiment = self.experiment.for_spec(plan).ok().filter(|_| !(self.should_stop)())?;
        self.runs += 1;
        Some(experiment.execute_variation(plan))
    }

    /// Keeps a variant and returns its file name. `change` is its description if it is a candidate for the most similar
    /// passing run.
    fn keep(&mut self, prefix: &str, plan: RunSpec, change: Option<String>) -> String {
        let number = self.kept.iter().filter(|(name, _)| name.starts_with(prefix)).count() + 1;
        let name = format!("{prefix}-{number}.json");
        self.passing.extend(change.map(|change| (change, self.kept.len())));
        self.kept.push((name.clone(), plan));
        name
    }

    /// Runs the plan `without` and, if it passes, returns a required condition described by `text`.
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
            let change = format!("this fault is omitted: {text}");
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

    /// Finds the required messages by dropping each message sent before the failure in turn, latest first.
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
            let text =
                format!("the {kind} from {} to {} at {at_ms} ms", endpoint_name(from), endpoint_name(to));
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

    /// Lists the plan's shiftable times, each with a description and its offset from the start of the chaos phase.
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

    /// Shifts a time in both directions to find the window in which the plan still fails in the same way. Returns
    /// `None` if the time cannot be shifted.
    fn window(
        &mut self,
        (time, event, planned_ms): (Time, String, u64),
        moved_ms_max: usize,
    ) -> Option<Window> {
        let (at_ms, runs_before) = (self.chaos_ms + planned_ms, self.runs);
        let plan = &self.shrunk.plan;
        // Clients do not start scripted steps after the chaos phase.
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

    /// Returns the passing variant that differs in the fewest events, with its result. The first variant runs even
    /// after the time limit.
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

/// Returns true if a run has no violation and no check was inconclusive.
fn passes(outcome: &RunResult) -> bool {
    outcome.verdict() <= Verdict::Vacuous
}
