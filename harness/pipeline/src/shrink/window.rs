//! The first shrinking passes for programs, where the budget allows only a few dozen runs.
//!
//! Delta debugging assumes that the rest of a run stays the same when a part is removed. On real servers, one fault
//! less shifts every later election, and the failure disappears. But a bug seldom needs its exact past. It needs a few
//! consecutive faults and some luck, which is cheap in a short run. So a window of the run is moved to the start of a
//! fresh cluster and tried under several timings, and only then are single faults and operations removed.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use squall_checker::SharedSort;
use squall_engine::nemesis::{EndingEvent, PlannedFaultSpec, Target};
use squall_engine::trial::RunSpec;
use squall_report::FAULTS_FEW;
use squall_workloads::Decide;

use super::edits::{self, edited};
use super::timetable::Timetable;
use super::{ALL_SIZES, Shrinker, along_the_path, cuts};

/// How long clients work before a window's first fault, and after its last event, in milliseconds.
const LEAD_MS: u64 = 300;
const TAIL_MS: u64 = 200;
/// Faults that fire within this many milliseconds belong together.
const GROUP_MS: u64 = 20;
/// How many groups of faults a window has before the damage and after it, or else before the violation.
const AROUND_DAMAGE: [(usize, usize); 6] = [(0, 1), (1, 1), (2, 0), (2, 2), (1, 4), (4, 1)];
const BEFORE_VIOLATION: [usize; 4] = [1, 2, 3, 5];
/// The cost of starting and ending a run, as simulated milliseconds.
const OVERHEAD_MS: u64 = 1_000;
/// A round tries short windows for the cost of this many runs of the current plan, and then this many aged ones.
const SHORT_RUNS: u64 = 4;
const AGED_WINDOWS: usize = 2;
const ROUNDS: u64 = 4;
/// How many times as often busy clients issue operations, which gives a short run more chances.
const DENSITY: u32 = 3;

/// How a window is replayed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Replay {
    /// With its own operations and triggers.
    Triggered,
    /// With busy clients, without background faults, and with the others at their observed times and servers.
    Timed,
    /// With busy clients and triggers.
    Busy,
    /// After all earlier operations and without background faults, for bugs that need a long log.
    Aged,
}

impl Shrinker<'_> {
    pub(super) fn shrink_to_window(&mut self) {
        let count = |plan: &RunSpec| cuts::groups(plan).len();
        let mut has_tried_own_timing = false;
        for round in 0..ROUNDS {
            let mut candidates = window_plans(&self.plan, &self.timetable, round);
            if round == 0 {
                candidates.splice(0..0, along_the_path::candidates(&self.plan, &self.timetable));
            }
            if (round == 0 || count(&self.plan) > FAULTS_FEW) && self.take_first(candidates).is_none() {
                // If the failure needs its past, at least the faults after it can go. That past may be a long log.
                self.take_first(prefixes(&self.plan, &self.timetable));
                if round == 0 {
                    self.take_first(with_last_faults(&self.plan));
                }
            }
            // Removing single faults from a large plan takes many expensive runs, so windows get a second round first.
            let sizes = match count(&self.plan) {
                count if count <= 2 * FAULTS_FEW => ALL_SIZES,
                _ if round == 0 => 0,
                _ => 2,
            };
            // A fault that changed little can go without losing the luck of the failing run.
            let timing = if has_tried_own_timing { round } else { 0 };
            has_tried_own_timing |= sizes == ALL_SIZES;
            self.remove_chunks(
                count,
                |plan, _, range| {
                    let fewer = retimed(cuts::without_groups(plan, range), timing);
                    Vec::from_iter((round == 0 || !fewer.faults.is_empty()).then_some(fewer))
                },
                sizes,
            );
            if sizes == ALL_SIZES {
                self.try_each(|plan, _| cuts::with_a_partition(plan));
            }
            // More operations give the bug more chances, so they go last.
            if count(&self.plan) <= FAULTS_FEW {
                self.keep_witnesses();
                self.remove_idle_clients();
                self.remove_steps(2);
            }
        }
    }
}

/// Returns plans that are unchanged until the end of a window, and have fewer faults.
fn prefixes(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    let ends: BTreeSet<u64> = windows(plan, timetable).iter().map(|window| *window.end()).collect();
    let plans = ends.into_iter().map(|end_ms| replayed(plan, timetable, &(0..=end_ms), Replay::Triggered));
    plans.filter(|prefix| prefix.faults.len() < plan.faults.len()).collect()
}

/// Returns plans with all the operations of a large plan, but only its last one or two faults.
fn with_last_faults(plan: &RunSpec) -> Vec<RunSpec> {
    let count = cuts::groups(plan).len();
    (1..=2)
        .filter(|_| count > 2 * FAULTS_FEW)
        .map(|kept| cuts::without_groups(plan, 0..count - kept))
        .collect()
}

/// Returns the plans of one round. Each window gets about the same time, so a short one gets more attempts.
fn window_plans(plan: &RunSpec, timetable: &Timetable, round: u64) -> Vec<RunSpec> {
    let cost_ms = |plan: &RunSpec| plan.config.duration_ms + OVERHEAD_MS;
    let (mut short, mut aged) = (Vec::new(), Vec::new());
    for window in windows(plan, timetable) {
        let mut spent_ms = 0;
        for replay in [Replay::Triggered, Replay::Timed, Replay::Busy] {
            // A window at the start of the run is first tried as it was.
            let timing =
                if round == 0 && replay == Replay::Triggered { 0 } else { round << 32 | short.len() as u64 };
            let small = retimed(replayed(plan, timetable, &window, replay), timing);
            spent_ms += cost_ms(&small);
            short.push((spent_ms, small));
        }
        aged.push(retimed(replayed(plan, timetable, &window, Replay::Aged), round));
    }
    short.sort_shared_by_key(|(spent_ms, _)| *spent_ms);
    aged.sort_shared_by_key(|small| small.faults.len());
    let (mut plans, mut spent_ms) = (Vec::new(), 0);
    for (_, small) in short {
        let is_smaller = small.faults.len() < plan.faults.len() || 2 * cost_ms(&small) < cost_ms(plan);
        if is_smaller && spent_ms < SHORT_RUNS * cost_ms(plan) {
            spent_ms += cost_ms(&small);
            plans.push(small);
        }
    }
    plans.extend(aged.into_iter().filter(|small| small.faults.len() < plan.faults.len()).take(AGED_WINDOWS));
    plans
}

/// Gives a plan new random decisions, unless `timing` is 0.
fn retimed(plan: RunSpec, timing: u64) -> RunSpec {
    let key =
        if timing == 0 { plan.key } else { Decide::new(plan.key).derive("shrink.timing", &[timing]).key };
    RunSpec { key, ..plan }
}

/// Returns the periods to try: around the damage, which the final reads may show, and before the violation.
fn windows(plan: &RunSpec, timetable: &Timetable) -> Vec<RangeInclusive<u64>> {
    let failed_ms = timetable.failed_ms.min(plan.config.duration_ms);
    let damaged_ms = timetable.damaged_ms.min(failed_ms);
    let mut starts: Vec<u64> =
        timetable.fired_ms.values().copied().filter(|at_ms| *at_ms <= failed_ms).collect();
    starts.sort_unstable();
    starts.dedup_by(|later, earlier| *later < *earlier + GROUP_MS);
    let next = starts.partition_point(|at_ms| *at_ms <= damaged_ms);
    let start_ms = |index: usize| starts.get(index).copied().unwrap_or(damaged_ms);
    let end_ms = |index: usize| starts.get(index).map_or(failed_ms, |at_ms| at_ms - 1);
    let around = AROUND_DAMAGE
        .map(|(before, after)| (start_ms(next.saturating_sub(before)).min(damaged_ms), end_ms(next + after)));
    let last = BEFORE_VIOLATION.map(|groups| (start_ms(starts.len().saturating_sub(groups)), failed_ms));
    let distinct: BTreeSet<_> = around.into_iter().chain(last).collect();
    distinct.into_iter().map(|(from_ms, to_ms)| from_ms..=to_ms).collect()
}

/// Returns a plan with only the faults of a window.
fn replayed(plan: &RunSpec, timetable: &Timetable, window: &RangeInclusive<u64>, replay: Replay) -> RunSpec {
    let skipped_ms = if replay == Replay::Aged { 0 } else { window.start().saturating_sub(LEAD_MS) };
    let leader_at = |at_ms| {
        timetable.leaders.iter().rfind(|(elected_ms, _)| *elected_ms <= at_ms).map(|(_, server)| *server)
    };
    // The leader at the start of the window trades places with the first leader.
    let (first, then) = leader_at(0)
        .or(timetable.leaders.first().map(|(_, server)| *server))
        .zip(leader_at(*window.start()))
        .unwrap_or_default();
    let small = edited(plan, |small| {
        small.config.duration_ms = (window.end() + TAIL_MS).min(plan.config.duration_ms) - skipped_ms;
        let rules = &mut small.config.rules;
        rules.checks.warm_up_ms = None;
        rules.boot.from_boot &= skipped_ms == 0;
        if skipped_ms > 0 {
            rules.boot.aging_ms = None;
        }
        let is_background = |fault: &PlannedFaultSpec| 4 * fault.for_ms > 3 * plan.config.duration_ms;
        small.faults = plan
            .faults
            .iter()
            .filter(|fault| matches!(replay, Replay::Triggered | Replay::Busy) || !is_background(fault))
            .filter_map(|fault| moved_fault(fault, timetable, window, skipped_ms, replay != Replay::Timed))
            .collect();
        for PlannedFaultSpec { fault, on, .. } in &mut small.faults {
            for target in
                fault.targets_mut().into_iter().chain(on.iter_mut().flat_map(|trigger| &mut trigger.of))
            {
                if let Target::Server(server) = target
                    && [first, then].contains(server)
                {
                    *server = first + then - *server;
                }
            }
        }
        for (script, times) in small.script.iter_mut().zip(&timetable.operations) {
            if matches!(replay, Replay::Timed | Replay::Busy) {
                script.steps.iter_mut().for_each(|step| step.pause_ms /= DENSITY);
                script.steps.iter_mut().take(1).for_each(|step| step.pause_ms = 0);
                continue;
            }
            let earlier = times.partition_point(|times| times.invoked_ms < skipped_ms);
            script.steps.truncate(times.partition_point(|times| times.invoked_ms <= window.end() + TAIL_MS));
            script.steps.drain(..earlier.min(script.steps.len()));
            if let Some(step) = script.steps.first_mut()
                && skipped_ms > 0
            {
                step.pause_ms =
                    u32::try_from(times[earlier].invoked_ms - skipped_ms).expect("within the run");
            }
        }
        // Clients are assigned to servers in turn.
        for scripts in small.script.chunks_exact_mut(plan.config.nodes as usize) {
            scripts.swap(first as usize, then as usize);
        }
    });
    edits::ended_at(&small, small.config.duration_ms)
}

/// Moves a fault that was active in a window. It either keeps its trigger, or gets its observed time and servers.
fn moved_fault(
    planned: &PlannedFaultSpec,
    timetable: &Timetable,
    window: &RangeInclusive<u64>,
    skipped_ms: u64,
    keeps_trigger: bool,
) -> Option<PlannedFaultSpec> {
    let fired_ms = *timetable.fired_ms.get(&planned.id)?;
    if EndingEvent::of(planned).is_some() {
        return Some(planned.clone());
    }
    if fired_ms > *window.end() || fired_ms + planned.for_ms <= *window.start() {
        return None;
    }
    let mut moved = planned.clone();
    match moved.on.as_mut().filter(|_| window.contains(&fired_ms)) {
        // No fixed time can hit a crash point.
        Some(trigger)
            if trigger.event.is_crash_point()
                || keeps_trigger && (trigger.nth == 1 || *window.start() <= LEAD_MS) => {}
        Some(trigger) if keeps_trigger => {
            (moved.at_ms, trigger.nth) = (fired_ms.saturating_sub(trigger.delay_ms + 1), 1)
        }
        _ => {
            (moved.at_ms, moved.on, moved.fault) =
                (fired_ms, None, timetable.resolved.get(&planned.id)?.clone())
        }
    }
    let earliest_ms = window.start().saturating_sub(LEAD_MS);
    moved.for_ms -= earliest_ms.saturating_sub(fired_ms);
    moved.at_ms = moved.at_ms.max(earliest_ms) - skipped_ms;
    Some(moved)
}
