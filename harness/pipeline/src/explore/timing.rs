//! Assigns a time to each step of a schedule so that timers fire within their timeout ranges.
//!
//! The step order is fixed, and each step takes a few milliseconds. A timer that fires must do so within its range
//! after being armed. A timer that does not fire must not expire before it is rearmed or cancelled. This is a system of
//! difference constraints, and its earliest solution is found by raising times until every constraint holds.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use squall_explore::{Cause, Explanation};
use squall_model::node::{Micros, NodeId};

/// A constraint that one time point comes at least `ms` milliseconds after another. Point 0 is the start of the
/// schedule, and point `n` is its `n`-th step.
#[derive(Clone, Copy, Debug)]
struct NotBefore {
    point: usize,
    after: usize,
    ms: i64,
}

/// Returns the earliest times that satisfy all constraints, or `None` if they are unsatisfiable.
fn earliest(points: usize, conditions: &[NotBefore]) -> Option<Vec<i64>> {
    let mut times = vec![0; points];
    for _ in 0..=points {
        let mut has_changed = false;
        for NotBefore { point, after, ms } in conditions {
            let least = times[*after] + ms;
            if times[*point] < least {
                times[*point] = least;
                has_changed = true;
            }
        }
        if !has_changed {
            return Some(times);
        }
    }
    None
}

/// An armed timer: the step at which it was armed, and its timeout range.
type Armed = (usize, RangeInclusive<Micros>);

fn ms(time: Micros) -> i64 {
    i64::try_from(time.0 / 1_000).expect("timeouts are short")
}

/// Returns the timing constraints of each timer, paired with the timer's name.
fn timer_conditions(explanation: &Explanation) -> Vec<(String, Vec<NotBefore>)> {
    let mut armed: BTreeMap<(NodeId, String), Armed> = BTreeMap::new();
    for (node, timer, range) in &explanation.armed_before {
        armed.insert((*node, timer.clone()), (0, range.clone()));
    }
    let mut conditions = Vec::new();
    let name = |(node, timer): &(NodeId, String)| format!("{timer} of {node}");
    // If a timer has not fired by some step, its timeout must reach at least that far.
    let lasts =
        |(begun, range): &Armed, point| NotBefore { point: *begun, after: point, ms: -ms(*range.end()) };
    for (point, step) in (1..).zip(&explanation.steps) {
        if let Cause::Timer(timer) = &step.cause
            && let Some(own) = armed.remove(&(step.node, timer.clone()))
        {
            let begins = NotBefore { point, after: own.0, ms: ms(*own.1.start()) };
            conditions.push((name(&(step.node, timer.clone())), vec![begins, lasts(&own, point)]));
        }
        if let Cause::Crash(_) = step.cause {
            let (ended, rest) = armed.into_iter().partition(|((node, _), _)| *node == step.node);
            armed = rest;
            let ended: BTreeMap<(NodeId, String), Armed> = ended;
            conditions.extend(ended.iter().map(|(timer, own)| (name(timer), vec![lasts(own, point)])));
        }
        for (timer, range) in &step.timers {
            let timer = (step.node, timer.clone());
            if let Some(own) = armed.remove(&timer) {
                conditions.push((name(&timer), vec![lasts(&own, point)]));
            }
            if let Some(range) = range {
                armed.insert(timer, (point, range.clone()));
            }
        }
        // Ignore timers whose firing changes nothing, and client timers, which only retry a request.
        armed.retain(|(node, timer), _| {
            !node.is_client() && (*node != step.node || !step.idle_timers.contains(timer))
        });
    }
    // A timer may fire after its server's last step, because the resulting messages can be lost.
    for (timer, own) in &armed {
        let last = explanation.steps.iter().rposition(|step| step.node == timer.0);
        conditions.extend(last.map(|index| (name(timer), vec![lasts(own, index + 1)])));
    }
    conditions
}

/// Returns the earliest time of each step, assuming that a step takes `step_ms`. Timers with unsatisfiable constraints
/// are ignored, and their names are returned too.
fn solve(explanation: &Explanation, step_ms: i64) -> (Vec<i64>, Vec<String>) {
    let points = explanation.steps.len() + 1;
    let mut conditions: Vec<NotBefore> =
        (1..points).map(|point| NotBefore { point, after: point - 1, ms: step_ms }).collect();
    let mut times = earliest(points, &conditions).expect("steps can follow each other");
    let mut impossible = Vec::new();
    for (timer, own) in timer_conditions(explanation) {
        let before = conditions.len();
        conditions.extend(own);
        match earliest(points, &conditions) {
            Some(later) => times = later,
            None => {
                conditions.truncate(before);
                if !impossible.contains(&timer) {
                    impossible.push(timer);
                }
            }
        }
    }
    (times, impossible)
}

/// Returns the time of each step in milliseconds, with at least `step_ms` between two of them.
pub(super) fn time_steps(explanation: &Explanation, step_ms: u64) -> Vec<u64> {
    solve(explanation, step_ms.cast_signed()).0.into_iter().skip(1).map(i64::cast_unsigned).collect()
}

/// Returns the timers, such as `election of n3`, that fire earlier or later than normal clocks allow, regardless of
/// network and disk speed.
pub(super) fn impossible_timers(explanation: &Explanation) -> Vec<String> {
    solve(explanation, 0).1
}

#[cfg(test)]
mod tests {
    use squall_explore::ExplanationStep;

    use super::*;

    fn step(node: u32, cause: Cause) -> ExplanationStep {
        let (timers, idle_timers) = (Vec::new(), Vec::new());
        ExplanationStep {
            node: NodeId(node),
            cause,
            timers,
            idle_timers,
            ends_operation: false,
            notes: Vec::new(),
        }
    }

    fn election(node: u32) -> (NodeId, String, RangeInclusive<Micros>) {
        (NodeId(node), "election".into(), Micros::from_millis(150)..=Micros::from_millis(300))
    }

    #[test]
    fn a_timer_fires_within_its_range() {
        let steps = vec![step(1, Cause::Invocation("read".into())), step(2, Cause::Timer("election".into()))];
        let explanation =
            Explanation { breach: String::new(), steps, armed_before: vec![election(2), election(3)] };
        assert_eq!((time_steps(&explanation, 5), impossible_timers(&explanation)), (vec![5, 150], vec![]));
    }

    #[test]
    fn a_timer_that_would_have_fired_earlier_is_named() {
        let fires = |node| step(node, Cause::Timer("election".into()));
        let mut again = fires(2);
        again.timers = vec![("election".into(), Some(election(2).2))];
        let steps = vec![again.clone(), again, fires(2), fires(3)];
        let explanation =
            Explanation { breach: String::new(), steps, armed_before: vec![election(2), election(3)] };
        assert_eq!(impossible_timers(&explanation), ["election of n3"]);
    }
}
