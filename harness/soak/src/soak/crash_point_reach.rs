//! Records which faults have fired at which steps, so that a summary can name what is left.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use squall_engine::facts::{MinorEventKind, ServerEvent, ServerEventKind};
use squall_engine::nemesis::{BEFORE_CRASH_POINT, Target, TriggerEvent, TriggerSpec, VALUE_RECEIVED};
use squall_engine::trial::{FaultEpisode, RunPhase, RunResult, RunSpec};
use squall_model::machine::{CrashPoint, path_pattern};
use squall_pipeline::swarm::ANY_LINE;
use squall_pipeline::swarm::aging::LoadSummary;
use squall_pipeline::swarm::faults::Class;
use squall_pipeline::swarm::purpose::SeedPurpose;
use squall_report::pluralize;

use super::gaps::{Gap, Remedy};
use super::shortfall::is_zero;

/// The maximum number of kinds that are recorded, and that a summary names.
const KINDS_MAX: usize = 256;
const NAMED_MAX: usize = 6;
/// The maximum length of the name of a log line.
const STEP_CHARS_MAX: usize = 80;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum PointFault {
    Kill,
    PowerLoss,
    DiskError,
    /// A partition, a pause or a hung disk.
    Outage,
}

impl PointFault {
    fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::PowerLoss => "power loss",
            Self::DiskError => "disk error",
            Self::Outage => "outage",
        }
    }

    fn with_article(self) -> String {
        format!("{} {}", if self == Self::Outage { "an" } else { "a" }, self.name())
    }
}

/// The faults that every crash point should meet, and those that every step of a protocol should.
const AT_CALLS: [PointFault; 3] = [PointFault::Kill, PointFault::PowerLoss, PointFault::DiskError];
const AT_MESSAGES: [PointFault; 2] = [PointFault::Kill, PointFault::Outage];

/// What one seed, or a whole soak, has reached in the servers' storage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CrashPointReach {
    /// The kinds that were seen, such as `rename *.tmp`, each with the faults that had an effect there.
    kinds: BTreeMap<String, BTreeSet<PointFault>>,
    /// The log lines and the hops of requests that faults have waited for, each with the faults that had an effect there.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    messages: BTreeMap<String, BTreeSet<PointFault>>,
    /// The number of power losses that have kept only the first part of a write.
    torn_writes: u64,
    /// The number of seeds that began with a load, and the most operations that one completed.
    aged_seeds: u64,
    aged_operations: u64,
    /// The operations of the whole load, of which aged seeds have only a part. It is 0 if no seed was due to be aged.
    #[serde(skip_serializing_if = "is_zero")]
    loaded_operations: u64,
    /// True if the first server created, renamed or removed a file during that load.
    has_background_work: bool,
    /// True if a seed has seen crash points, but the cluster or the flags allow no aged store.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    never_ages: bool,
}

impl CrashPointReach {
    pub(super) fn of(plan: &RunSpec, outcome: &RunResult, purpose: &SeedPurpose) -> Self {
        let LoadSummary { operations, has_background_work } = purpose.load.unwrap_or_default();
        let mut reach = Self { loaded_operations: operations, has_background_work, ..Self::default() };
        let chaos = outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos);
        // More seeds would not reach the other crash points, such as those of a first boot that faults must spare.
        let is_awaited = |event: &ServerEvent| {
            plan.faults.iter().any(|planned| {
                let is_armed =
                    chaos.is_some_and(|(_, began_us)| began_us + planned.at_ms * 1_000 <= event.time_us);
                is_armed && planned.on.as_ref().is_some_and(|on| watches_calls_of(on, event.server))
            })
        };
        let names = purpose.random_names.with_those_of(outcome);
        let kind = |call| kind(&names.numbered(call));
        for (_, call) in calls(outcome).filter(|(event, _)| is_awaited(event)) {
            insert(&mut reach.kinds, kind(call), None);
        }
        for (call, fault) in outcome.faults.iter().filter_map(|episode| fired_at(episode, outcome)) {
            insert(&mut reach.kinds, kind(call), Some(fault));
        }
        for planned in &plan.faults {
            let Some(step) = planned.on.as_ref().and_then(|trigger| message_step(trigger, outcome)) else {
                continue;
            };
            let has_fired =
                outcome.faults.iter().any(|episode| episode.id == planned.id && episode.withheld.is_none());
            let fault = point_fault(Class::of(&planned.fault))
                .map(|fault| if fault == PointFault::Outage { fault } else { PointFault::Kill });
            insert(&mut reach.messages, step, if has_fired { fault } else { None });
        }
        reach.never_ages = purpose.never_ages && !reach.kinds.is_empty();
        reach.torn_writes =
            outcome.minor_events.iter().filter(|event| event.what == MinorEventKind::TornWrite).count()
                as u64;
        if let Some((aged_ms, (_, began_us))) = plan.config.rules.aged_at_ms().zip(chaos) {
            let load = *began_us..began_us + aged_ms * 1_000;
            let completed =
                outcome.lines.iter().filter(|line| line.kind == "ok" && load.contains(&(line.time / 1_000)));
            (reach.aged_seeds, reach.aged_operations) = (1, completed.count() as u64);
        }
        reach
    }

    pub(super) fn add(&mut self, seed: &Self) {
        for (kind, faults) in &seed.kinds {
            insert(&mut self.kinds, kind.clone(), faults.iter().copied());
        }
        for (step, faults) in &seed.messages {
            insert(&mut self.messages, step.clone(), faults.iter().copied());
        }
        self.torn_writes = self.torn_writes.saturating_add(seed.torn_writes);
        self.aged_seeds = self.aged_seeds.saturating_add(seed.aged_seeds);
        self.aged_operations = self.aged_operations.max(seed.aged_operations);
        // The seeds of earlier releases do not know the whole load.
        self.loaded_operations = self.loaded_operations.max(seed.loaded_operations).max(seed.aged_operations);
        self.has_background_work |= seed.has_background_work;
        self.never_ages |= seed.never_ages;
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the number of pairs of a step and a fault, and each step that lacks some with those faults. The steps that
    /// lack the most come first.
    fn pairs(&self) -> (usize, Vec<(&str, Vec<PointFault>)>) {
        let groups = [(&self.kinds, &AT_CALLS[..]), (&self.messages, &AT_MESSAGES[..])];
        let mut missed = Vec::new();
        for (steps, wanted) in groups {
            for (step, fired) in steps {
                let lacking: Vec<_> = wanted.iter().copied().filter(|fault| !fired.contains(fault)).collect();
                missed.extend((!lacking.is_empty()).then_some((step.as_str(), lacking)));
            }
        }
        missed.sort_by_key(|(_, lacking)| std::cmp::Reverse(lacking.len()));
        (groups.iter().map(|(steps, wanted)| steps.len() * wanted.len()).sum(), missed)
    }

    /// Returns an example of what [`notes`](Self::notes) lists as not reached, if seeds with these `faults` can reach it.
    /// `can_age` is false if the workload is never aged, which the seeds of earlier releases do not record.
    pub(super) fn gaps(&self, faults: &[Class], can_age: bool) -> Vec<Gap> {
        let is_allowed =
            |fault: &&PointFault| faults.iter().any(|class| point_fault(*class) == Some(**fault));
        let mut gaps = Vec::new();
        let (_, missed) = self.pairs();
        if let Some((step, fault)) =
            missed.iter().find_map(|(step, lacking)| Some((step, lacking.iter().find(is_allowed)?)))
        {
            let subject = format!(
                "some faults at steps of the servers' work, such as {} at `{step}`",
                fault.with_article()
            );
            gaps.push(Gap::new(subject, Remedy::MoreSeeds));
        }
        if self.kinds.is_empty() || self.never_ages || !can_age || faults.is_empty() {
            return gaps;
        }
        let operations = pluralize(self.loaded_operations, "operation");
        gaps.push(match (self.loaded_operations, self.has_background_work) {
            (0, _) => Gap::new("a store with much data", Remedy::MoreSeeds),
            (_, true) => Gap::new(
                format!("work that needs over {operations} (lower its thresholds)"),
                Remedy::Configuration,
            ),
            (_, false) => Gap::new(
                format!("compaction ({operations} caused none; lower its thresholds)"),
                Remedy::Configuration,
            ),
        });
        gaps
    }

    /// Describes the steps and the aging, or nothing if no seed has looked for steps.
    pub(super) fn notes(&self) -> Vec<String> {
        let (pairs, missed) = self.pairs();
        if pairs == 0 {
            return Vec::new();
        }
        let reached = pairs - missed.iter().map(|(_, lacking)| lacking.len()).sum::<usize>();
        let mut points = format!(
            "faults fired at {reached} of the {pairs} pairs of a step and a fault, and tore {}",
            pluralize(self.torn_writes, "write")
        );
        let describe = |(step, lacking): &(&str, Vec<PointFault>)| {
            format!("{step} ({})", lacking.iter().map(|fault| fault.name()).collect::<Vec<_>>().join(", "))
        };
        if !missed.is_empty() {
            points += &format!(
                "; not reached: {}",
                missed.iter().take(NAMED_MAX).map(describe).collect::<Vec<_>>().join(", ")
            );
        }
        if missed.len() > NAMED_MAX {
            points += &format!(" and {} more steps", missed.len() - NAMED_MAX);
        }
        if self.kinds.is_empty() {
            return vec![points];
        }
        let (seeds, operations) =
            (pluralize(self.aged_seeds, "seed"), pluralize(self.aged_operations, "operation"));
        let age = match self.aged_seeds {
            0 => "no seed started from an aged store".into(),
            _ => format!("{seeds} started from a store aged by up to {operations}"),
        };
        vec![points, age]
    }
}

fn insert(
    steps: &mut BTreeMap<String, BTreeSet<PointFault>>,
    step: String,
    faults: impl IntoIterator<Item = PointFault>,
) {
    steps.entry(step).or_default().extend(faults);
    if steps.len() > KINDS_MAX {
        steps.pop_last();
    }
}

fn watches_calls_of(trigger: &TriggerSpec, server: usize) -> bool {
    trigger.event.is_crash_point()
        && !matches!(trigger.of, Some(Target::Server(other)) if other as usize != server)
}

/// Names the log line or the hop that a trigger waits for, if it waits for one.
fn message_step(trigger: &TriggerSpec, outcome: &RunResult) -> Option<String> {
    match (&trigger.event, trigger.of) {
        (TriggerEvent::Line { log }, _) if log == ANY_LINE => {
            Some(format!("log line {} of an activity", trigger.nth))
        }
        (TriggerEvent::Line { .. }, _) => {
            Some(trigger.event.to_string().chars().take(STEP_CHARS_MAX).collect())
        }
        (event, Some(Target::Server(server))) if event.name() == Some(VALUE_RECEIVED) => {
            Some(format!("message {} to {}", trigger.nth, outcome.nodes.get(server as usize)?))
        }
        _ => None,
    }
}

fn point_fault(class: Class) -> Option<PointFault> {
    match class {
        Class::Kill => Some(PointFault::Kill),
        Class::PowerLoss | Class::TornWrite => Some(PointFault::PowerLoss),
        Class::SyncError | Class::DiskError => Some(PointFault::DiskError),
        Class::Partition | Class::Hang => Some(PointFault::Outage),
        Class::Corruption | Class::Reset | Class::Shutdown | Class::Other => None,
    }
}

fn calls(outcome: &RunResult) -> impl DoubleEndedIterator<Item = (&ServerEvent, &CrashPoint)> {
    outcome.node_events.iter().filter_map(|event| {
        if let ServerEventKind::CrashPoint(call) = &event.what { Some((event, call)) } else { None }
    })
}

fn kind(call: &CrashPoint) -> String {
    format!("{} {}", call.act.verb(), path_pattern(call.file.rsplit('/').next().unwrap_or_default()))
}

/// Returns the crash point that started a fault, if the fault had an effect.
fn fired_at<'a>(episode: &FaultEpisode, outcome: &'a RunResult) -> Option<(&'a CrashPoint, PointFault)> {
    let trigger =
        episode.trigger.as_ref().filter(|trigger| trigger.is_crash_point() && episode.effective > 0)?;
    let is_before = matches!(trigger, TriggerEvent::Call { after: false, .. })
        || trigger.name() == Some(BEFORE_CRASH_POINT);
    let fault = point_fault(Class::of(episode.fault.as_ref()?))?;
    let last_step = episode.start_us.saturating_sub(1_000)..episode.start_us;
    let (_, call) = calls(outcome).rfind(|(event, call)| {
        last_step.contains(&event.time_us)
            && call.has_returned != is_before
            && episode.targets.contains(&outcome.nodes[event.server])
    })?;
    Some((call, fault))
}
