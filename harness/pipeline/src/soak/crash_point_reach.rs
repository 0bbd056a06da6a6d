//! Records which faults have fired at which kinds of crash points, so that a summary can name what is left.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use squall_engine::facts::{FileOperation, ServerEvent, ServerEventKind};
use squall_engine::nemesis::{BEFORE_CRASH_POINT, DiskLoss, FaultSpec, ProcessFaultSpec, TriggerEvent};
use squall_engine::trial::run_summary::pluralize;
use squall_engine::trial::{FaultEpisode, RunPhase, RunResult, RunSpec};
use squall_model::machine::{CrashPoint, path_pattern};

use super::gaps::{Gap, Remedy};
use crate::swarm::random_names::with_numbered_name;

/// The maximum number of kinds that are recorded, and that a summary names.
const KINDS_MAX: usize = 256;
const NAMED_MAX: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum PointFault {
    Kill,
    PowerLoss,
    DiskError,
}

/// What one seed, or a whole soak, has reached in the servers' storage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CrashPointReach {
    /// The kinds that were seen, such as `rename *.tmp`, each with the faults that had an effect there.
    kinds: BTreeMap<String, BTreeSet<PointFault>>,
    /// The number of seeds that began with a load, and the most operations that one completed.
    aged_seeds: u64,
    aged_operations: u64,
    /// True if the first server created, renamed or removed a file during such a load.
    has_background_work: bool,
}

impl CrashPointReach {
    pub(super) fn of(plan: &RunSpec, outcome: &RunResult) -> Self {
        let mut reach = Self::default();
        // A traced run also records the crash points that no fault waits for.
        if plan.faults.iter().flat_map(|planned| &planned.on).any(|on| on.event.is_crash_point()) {
            calls(outcome).for_each(|(_, call)| reach.insert(kind(call), None));
        }
        for (call, fault) in outcome.faults.iter().filter_map(|episode| fired_at(episode, outcome)) {
            reach.insert(kind(call), Some(fault));
        }
        let chaos = outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos);
        if let Some((aged_ms, (_, began_us))) = plan.config.rules.aged_at_ms().zip(chaos) {
            let load = *began_us..began_us + aged_ms * 1_000;
            let completed =
                outcome.lines.iter().filter(|line| line.kind == "ok" && load.contains(&(line.time / 1_000)));
            (reach.aged_seeds, reach.aged_operations) = (1, completed.count() as u64);
            // A seed may start just before the work, which then goes on until the first fault.
            let faults = outcome.faults.iter().map(|fault| fault.start_us).filter(|at_us| *at_us >= load.end);
            let undisturbed = load.start..faults.min().unwrap_or(load.end);
            reach.has_background_work = calls(outcome).any(|(event, call)| {
                event.server == 0
                    && undisturbed.contains(&event.time_us)
                    && !matches!(call.act, FileOperation::Sync | FileOperation::Resize)
            });
        }
        reach
    }

    fn insert(&mut self, kind: String, faults: impl IntoIterator<Item = PointFault>) {
        self.kinds.entry(kind).or_default().extend(faults);
        if self.kinds.len() > KINDS_MAX {
            self.kinds.pop_last();
        }
    }

    pub(super) fn add(&mut self, seed: &Self) {
        for (kind, faults) in &seed.kinds {
            self.insert(kind.clone(), faults.iter().copied());
        }
        self.aged_seeds = self.aged_seeds.saturating_add(seed.aged_seeds);
        self.aged_operations = self.aged_operations.max(seed.aged_operations);
        self.has_background_work |= seed.has_background_work;
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the short form of what [`notes`](Self::notes) lists as not reached.
    pub(super) fn gaps(&self) -> Vec<Gap> {
        if self.kinds.is_empty() {
            return Vec::new();
        }
        let mut gaps = Vec::new();
        let missed = self.kinds.values().filter(|faults| faults.is_empty()).count();
        if missed > 0 {
            let subject = format!("{missed} of {} kinds of crash points", self.kinds.len());
            gaps.push(Gap::new(subject, Remedy::MoreSeeds));
        }
        if self.aged_seeds == 0 {
            gaps.push(Gap::new("a store with much data", Remedy::MoreSeeds));
        } else if !self.has_background_work {
            gaps.push(Gap::new("compaction (lower the server's thresholds for it)", Remedy::ClusterFile));
        }
        gaps
    }

    /// Describes the crash points and the aging, or nothing if no seed has looked for crash points.
    pub(super) fn notes(&self) -> Vec<String> {
        if self.kinds.is_empty() {
            return Vec::new();
        }
        let missed: Vec<_> = self
            .kinds
            .iter()
            .filter(|(_, faults)| faults.is_empty())
            .map(|(kind, _)| kind.as_str())
            .collect();
        let [kills, losses, errors] = [PointFault::Kill, PointFault::PowerLoss, PointFault::DiskError]
            .map(|fault| self.kinds.values().filter(|faults| faults.contains(&fault)).count());
        let (seen, hit) = (self.kinds.len(), self.kinds.len() - missed.len());
        let mut points = format!(
            "faults fired at {hit} of the {seen} kinds of crash points seen: a kill at {kills}, a power loss at {losses} \
             and a disk error at {errors}"
        );
        if !missed.is_empty() {
            points += &format!("; not reached: {}", missed[..missed.len().min(NAMED_MAX)].join(", "));
        }
        if missed.len() > NAMED_MAX {
            points += &format!(" and {} more", missed.len() - NAMED_MAX);
        }
        let aged = format!(
            "{} started from a store aged by up to {} operations",
            pluralize(self.aged_seeds, "seed"),
            self.aged_operations
        );
        let age = match (self.aged_seeds, self.has_background_work) {
            (0, _) => "no seed started from an aged store".into(),
            (_, true) => aged,
            (_, false) => aged + "; no compaction was seen in that load, so consider lower thresholds for it",
        };
        vec![points, age]
    }
}

fn calls(outcome: &RunResult) -> impl DoubleEndedIterator<Item = (&ServerEvent, &CrashPoint)> {
    outcome.node_events.iter().filter_map(|event| {
        if let ServerEventKind::CrashPoint(call) = &event.what { Some((event, call)) } else { None }
    })
}

fn kind(call: &CrashPoint) -> String {
    let call = with_numbered_name(call);
    format!("{} {}", call.act.verb(), path_pattern(call.file.rsplit('/').next().unwrap_or_default()))
}

/// Returns the crash point that started a fault, if the fault had an effect.
fn fired_at<'a>(episode: &FaultEpisode, outcome: &'a RunResult) -> Option<(&'a CrashPoint, PointFault)> {
    let trigger =
        episode.trigger.as_ref().filter(|trigger| trigger.is_crash_point() && episode.effective > 0)?;
    let is_before = matches!(trigger, TriggerEvent::Call { after: false, .. })
        || trigger.name() == Some(BEFORE_CRASH_POINT);
    let fault = match episode.fault.as_ref()? {
        FaultSpec::Process(ProcessFaultSpec::Crash { loss, .. } | ProcessFaultSpec::CrashAll { loss }) => {
            if *loss == DiskLoss::Nothing {
                PointFault::Kill
            } else {
                PointFault::PowerLoss
            }
        }
        FaultSpec::Disk(disk) if disk.causes_errors() => PointFault::DiskError,
        _ => return None,
    };
    let last_step = episode.start_us.saturating_sub(1_000)..episode.start_us;
    let (_, call) = calls(outcome).rfind(|(event, call)| {
        last_step.contains(&event.time_us)
            && call.has_returned != is_before
            && episode.targets.contains(&outcome.nodes[event.server])
    })?;
    Some((call, fault))
}
