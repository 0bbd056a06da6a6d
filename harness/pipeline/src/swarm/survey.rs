//! The steps of each activity, as seen in the calibration runs that perform it once.
//!
//! Seeds then target steps by kind, so one deep inside a recovery is as likely to be hit as the first.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use squall_engine::facts::{FileOperation, MinorEvent, MinorEventKind, ServerEventKind};
use squall_engine::nemesis::{
    AFTER_CRASH_POINT, DiskLoss, FaultSpec, NTH_MAX, ProcessFaultSpec, Target, TriggerEvent, TriggerSpec,
    VALUE_RECEIVED,
};
use squall_engine::trial::{RunPhase, RunResult};
use squall_model::machine::CrashPoint;
use squall_workloads::decide::Draw;

use super::costs::Usage;
use super::outline::Activity;
use super::random_names::RandomNames;
use super::steps::{Event, Step};
use super::weights;

/// A recovery that takes longer than this after the chaos phase had to wait for the restart.
const LATE_US: u64 = 1_000_000;

/// The results of the surveys of a new cluster.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Survey {
    /// How long the cluster took to form, in milliseconds.
    pub(super) boot_ms: u64,
    /// How long the cluster took to serve every key after a restart, in milliseconds.
    pub(super) restart_ms: u64,
    /// The time that was enough for each maintenance task, in milliseconds.
    pub(crate) task_ms: u64,
    /// The cost of the run, or `None` if the cluster never formed.
    pub(super) usage: Option<Usage>,
    pub(crate) activities: Vec<Surveyed>,
    #[serde(default)]
    pub(crate) random_names: RandomNames,
}

/// The steps of one activity.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Surveyed {
    pub(crate) activity: Activity,
    /// The time until the last step, in milliseconds. Fsyncs go on forever, and do not count.
    pub(super) duration_ms: u64,
    /// The crash points by kind, each with its count.
    calls: BTreeMap<String, (FileOperation, u32)>,
    /// The log lines and the hops of requests.
    messages: Vec<Step>,
}

impl Survey {
    /// Returns the times, the cost and the steps of a run whose last fault has restarted this server.
    pub(crate) fn of(
        outcome: &RunResult,
        server: u32,
        starts: &[(u64, Activity)],
        names: RandomNames,
    ) -> Self {
        let Some(formed_us) = formed_us(outcome) else { return Self::default() };
        let late_us = outcome.recovery_us.map(|(_, all_us)| all_us).filter(|all_us| *all_us > LATE_US);
        Self {
            boot_ms: formed_us / 1_000,
            restart_ms: restart_ms(outcome, server).unwrap_or(0).max(late_us.unwrap_or(0) / 1_000),
            task_ms: 0,
            usage: Some(Usage::of(outcome)),
            activities: Surveyed::all_in(outcome, server, starts, &names),
            random_names: names,
        }
    }

    /// Returns how long the cluster may be unavailable after a restart of all servers, in milliseconds.
    pub(super) fn startup_ms(&self) -> u64 {
        self.boot_ms.max(self.restart_ms)
    }

    /// Returns true if the server keeps syncing several files, as one does that writes checkpoints besides its log.
    pub(super) fn has_checkpoints(&self) -> bool {
        let mut syncs: BTreeMap<&str, u32> = BTreeMap::new();
        for (kind, (act, count)) in self.activities.iter().flat_map(|surveyed| &surveyed.calls) {
            *syncs.entry(kind).or_default() += if *act == FileOperation::Sync { *count } else { 0 };
        }
        syncs.values().filter(|count| **count >= CrashPoint::REPEATS_MAX).count() > 1
    }
}

impl Surveyed {
    /// Collects the steps of activities that follow each other in a run, given their starts in milliseconds of the chaos
    /// phase. The boot precedes that phase. Crash points are those of `server`.
    pub(crate) fn all_in(
        outcome: &RunResult,
        server: u32,
        starts: &[(u64, Activity)],
        known: &RandomNames,
    ) -> Vec<Self> {
        let names = known.with_those_of(outcome);
        let Some(formed_us) = formed_us(outcome) else { return Vec::new() };
        let healed_us = outcome.phases.iter().map(|(_, at_us)| *at_us).find(|at_us| *at_us > formed_us);
        let start_us = |(at_ms, activity): &(u64, Activity)| {
            if *activity == Activity::Boot { 0 } else { formed_us + at_ms * 1_000 }
        };
        let surveyed = |(nth, start): (usize, &(u64, Activity))| {
            // A slow restart outlasts the chaos phase.
            let last_us = if start.1 == Activity::Restart { None } else { healed_us };
            let end_us = starts.get(nth + 1).map(start_us).or(last_us).unwrap_or(u64::MAX);
            Self::within(outcome, server, start.1.clone(), &(start_us(start)..end_us), &names)
        };
        starts.iter().enumerate().map(surveyed).collect()
    }

    fn within(
        outcome: &RunResult,
        server: u32,
        activity: Activity,
        period: &Range<u64>,
        names: &RandomNames,
    ) -> Self {
        let (mut calls, mut last_us) = (BTreeMap::new(), period.start);
        for event in outcome
            .node_events
            .iter()
            .filter(|event| event.server == server as usize && period.contains(&event.time_us))
        {
            let ServerEventKind::CrashPoint(call) = &event.what else { continue };
            let (_, count) = calls.entry(names.numbered(call).kind()).or_insert((call.act.clone(), 0));
            *count += u32::from(!call.has_returned);
            last_us = if call.act == FileOperation::Sync { last_us } else { event.time_us };
        }
        let messages = match &activity {
            Activity::Requests => hops(outcome),
            // The crash points are the better steps of work that stays on one server.
            Activity::Boot | Activity::Restart | Activity::Compaction => Vec::new(),
            _ => first_lines(outcome, period),
        };
        let is_done = |event: &&MinorEvent| {
            event.what == MinorEventKind::OperatorDone && period.contains(&event.time_us)
        };
        last_us =
            outcome.minor_events.iter().filter(is_done).map(|event| event.time_us).fold(last_us, u64::max);
        Self { activity, duration_ms: (last_us - period.start) / 1_000, calls, messages }
    }

    /// Lists the crash points. A frequent kind, such as the fsync of a log, is listed once.
    pub(super) fn calls(&self) -> Vec<Step> {
        self.list(
            |_, _, count| {
                if count >= CrashPoint::REPEATS_MAX { 1 } else { count.min(weights::CALLS_PER_KIND) }
            },
        )
    }

    /// Lists the fsyncs. A kind with numbers in its name is listed more often, because it can stand for many files.
    pub(super) fn syncs(&self) -> Vec<Step> {
        self.list(|pattern, act, count| match act {
            FileOperation::Sync if pattern.contains(r"\w+") => count.min(CrashPoint::REPEATS_MAX),
            FileOperation::Sync => count.min(2),
            _ => 0,
        })
    }

    pub(super) fn omit_calls(&mut self, kinds: &BTreeSet<String>) {
        self.calls.retain(|kind, _| !kinds.contains(kind));
    }

    pub(super) fn has_kind_of(&self, step: &Step) -> bool {
        matches!(step, Step::Call { kind, .. } if self.calls.contains_key(kind))
    }

    fn list(&self, listed: impl Fn(&str, &FileOperation, u32) -> u32) -> Vec<Step> {
        let mut steps = Vec::new();
        for (kind, (act, count)) in &self.calls {
            steps.extend((1..=listed(kind, act, *count)).map(|nth| Step::Call {
                kind: kind.clone(),
                nth,
                act: act.clone(),
            }));
        }
        steps
    }

    /// Lists the steps that involve other servers. Messages of a binary protocol have no kinds, so times stand for them.
    pub(super) fn protocol_steps(&self) -> Vec<Step> {
        let events: &[Event] = match &self.activity {
            Activity::Outage => &[Event::Election, Event::Reply],
            Activity::CatchUp => &[Event::AnyTime],
            Activity::Job(job) if job.action().is_some() => {
                &[Event::AnyTime, Event::AnyTime, Event::AnyTime, Event::JobDone]
            }
            _ => &[],
        };
        self.messages.iter().cloned().chain(events.iter().copied().map(Step::Event)).collect()
    }

    /// Returns a random surveyed step, or `None` if there is none. Ordinary fsyncs have events of their own.
    pub(super) fn any_step(&self, draw: &mut Draw) -> Option<Step> {
        let mut steps = if matches!(self.activity, Activity::Requests | Activity::Outage) {
            Vec::new()
        } else {
            self.calls()
        };
        steps.extend(self.messages.iter().cloned());
        (!steps.is_empty()).then(|| draw.pick(&steps).clone())
    }
}

fn formed_us(outcome: &RunResult) -> Option<u64> {
    outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos).map(|(_, began_us)| *began_us)
}

/// Returns the first log lines of a period, because an activity is most vulnerable at its beginning. The lines of one
/// server in one millisecond are one step.
fn first_lines(outcome: &RunResult, period: &Range<u64>) -> Vec<Step> {
    let is_line = |event: &&MinorEvent| event.what == MinorEventKind::Line && period.contains(&event.time_us);
    let mut moments = BTreeSet::new();
    (1..=NTH_MAX)
        .zip(outcome.minor_events.iter().filter(is_line))
        .filter(|(_, event)| moments.insert((event.server, event.time_us)))
        .map(|(nth, _)| Step::Line(nth))
        .take(weights::FIRST_LINES)
        .collect()
}

/// Returns the messages in which each service receives the unique argument of a typical operation.
fn hops(outcome: &RunResult) -> Vec<Step> {
    let mut counts = BTreeMap::<u32, u64>::new();
    for event in outcome.minor_events.iter().filter(|event| event.what == MinorEventKind::ValueReceived) {
        *counts.entry(u32::try_from(event.server).expect("few servers")).or_default() += 1;
    }
    let of_server = |(server, count): (u32, u64)| {
        let per_operation = count.div_ceil(outcome.operations.ok.max(1));
        let messages = u32::try_from(per_operation).unwrap_or(u32::MAX).min(NTH_MAX / 2);
        (1..=weights::HOPS_MAX)
            .filter(move |nth| u64::from(*nth) <= per_operation + 1)
            .map(move |nth| Step::Hop { server, nth, messages })
    };
    counts.into_iter().flat_map(of_server).collect()
}

/// Returns faults whose triggers never fire. Programs report a kind of step only while a fault is waiting for one.
pub(crate) fn watching_faults(has_crash_points: bool) -> Vec<(TriggerSpec, FaultSpec)> {
    let never = |event| TriggerSpec { event, nth: NTH_MAX, ..TriggerSpec::first(AFTER_CRASH_POINT) };
    let events = [
        TriggerEvent::Line { log: r"^\b$".into() },
        TriggerEvent::Call { call: "^$".into(), after: true },
        TriggerEvent::Named(VALUE_RECEIVED.into()),
    ];
    let crash = FaultSpec::from(ProcessFaultSpec::Crash { target: Target::Actor, loss: DiskLoss::Nothing });
    events
        .into_iter()
        .take(if has_crash_points { 3 } else { 1 })
        .map(|event| (never(event), crash.clone()))
        .collect()
}

/// Returns the time from the end of the last fault until the server answers as it did before, in milliseconds. A follower
/// may do so by rejecting a request.
fn restart_ms(outcome: &RunResult, server: u32) -> Option<u64> {
    let crash = outcome.faults.iter().rfind(|fault| fault.withheld.is_none())?;
    let (name, started_us) = (outcome.nodes.get(server as usize), crash.end_us?);
    let answers = || outcome.lines.iter().filter(|line| line.kind != "invoke" && line.node.as_ref() == name);
    let undisturbed = formed_us(outcome)?..crash.start_us;
    let earlier = answers().filter(|line| undisturbed.contains(&(line.time / 1_000)));
    let usual_errors: BTreeSet<_> = earlier.map(|line| &line.error).collect();
    let usual = answers().filter(|line| line.kind == "ok" || usual_errors.contains(&line.error));
    usual.map(|line| line.time / 1_000).find_map(|at_us| Some(at_us.checked_sub(started_us)? / 1_000))
}
