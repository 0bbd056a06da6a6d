//! Measures the recovery of a system: the time from the end of faults until operations succeed again.
//!
//! Measurement starts when the last active fault ends. Service is restored at the first successful operation, and fully
//! restored once every process that issues operations has had a success. Client think time adds up to a few hundred
//! milliseconds to the second figure. No time is reported if the next fault interrupts the recovery.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::nemesis::Family;

use super::phase::RunPhase;
use super::recorder::Actor;
use super::result::{FaultEpisode, RunResult};

/// A system's recovery time after a group of overlapping faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The fault families in the group of overlapping faults that preceded this recovery.
    pub families: BTreeSet<Family>,
    /// The time at which the last of the overlapping faults ended, in simulated microseconds.
    pub healed_us: u64,
    /// The time until the first successful operation, in microseconds. `None` if another fault started or the run ended
    /// first.
    pub first_us: Option<u64>,
    /// The time until every active process has completed an operation successfully, in microseconds. `None` if another
    /// fault started or the run ended first.
    pub full_us: Option<u64>,
}

impl RunResult {
    /// Returns the recovery time after each group of overlapping faults, in chronological order.
    pub fn recoveries(&self) -> Vec<Recovery> {
        let over_us =
            self.phases.iter().find(|(phase, _)| *phase == RunPhase::Quiet).map(|(_, at_us)| *at_us);
        let over_us = over_us.unwrap_or(self.simulated_us);
        let mut groups = overlapping_faults(&self.faults);
        let begins: Vec<u64> = groups.iter().map(|group| group.began_us).collect();
        let times = OperationTimes::from_outcome(self);
        let measured = |(nth, group): (usize, &mut FaultGroup)| {
            let until_us = begins.get(nth + 1).copied().unwrap_or(u64::MAX).min(over_us);
            let (first_us, full_us) = times.recovery_after(group.healed_us, until_us);
            let families = std::mem::take(&mut group.families);
            Recovery { families, healed_us: group.healed_us, first_us, full_us }
        };
        groups.iter_mut().enumerate().map(measured).collect()
    }
}

/// A group of overlapping faults.
struct FaultGroup {
    families: BTreeSet<Family>,
    began_us: u64,
    healed_us: u64,
}

fn overlapping_faults(faults: &[FaultEpisode]) -> Vec<FaultGroup> {
    let mut spans: Vec<(u64, u64, Family)> = faults
        .iter()
        .filter(|fault| fault.withheld.is_none())
        .filter_map(|fault| Some((fault.start_us, fault.end_us?, fault.family)))
        .collect();
    spans.sort_unstable();
    let mut groups: Vec<FaultGroup> = Vec::new();
    for (start_us, end_us, family) in spans {
        match groups.last_mut() {
            Some(last) if start_us <= last.healed_us => {
                last.healed_us = last.healed_us.max(end_us);
                last.families.insert(family);
            }
            _ => groups.push(FaultGroup {
                families: BTreeSet::from([family]),
                began_us: start_us,
                healed_us: end_us,
            }),
        }
    }
    groups
}

/// Sorted operation timestamps per process, in simulated microseconds.
struct OperationTimes {
    successes: BTreeMap<u64, Vec<u64>>,
    invocations: BTreeMap<u64, Vec<u64>>,
}

impl OperationTimes {
    fn from_outcome(outcome: &RunResult) -> Self {
        let mut times = Self { successes: BTreeMap::new(), invocations: BTreeMap::new() };
        for line in &outcome.lines {
            let Actor::Process(process) = line.process else { continue };
            let at_us = line.time / 1_000;
            match line.kind {
                "ok" => times.successes.entry(process).or_default().push(at_us),
                "invoke" => times.invocations.entry(process).or_default().push(at_us),
                _ => {}
            }
        }
        times
    }

    /// Returns two durations measured from `from_us`: until the first successful operation, and until every active
    /// process has completed an operation successfully.
    fn recovery_after(&self, from_us: u64, until_us: u64) -> (Option<u64>, Option<u64>) {
        let first_of = |times: &Vec<u64>| {
            let next = times.partition_point(|at_us| *at_us < from_us);
            times.get(next).copied().filter(|at_us| *at_us < until_us)
        };
        let first = self.successes.values().filter_map(first_of).min();
        let active = self.invocations.iter().filter(|(_, times)| first_of(times).is_some());
        let firsts: Option<Vec<u64>> =
            active.map(|(process, _)| self.successes.get(process).and_then(first_of)).collect();
        let full = if first.is_some() { firsts.and_then(|firsts| firsts.into_iter().max()) } else { None };
        (first.map(|at_us| at_us - from_us), full.map(|at_us| at_us - from_us))
    }
}
