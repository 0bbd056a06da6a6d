//! The servers' crash points, as seen in a survey run that covers the first boot, a restart and each maintenance task.
//!
//! Seeds then target crash points by kind, so one deep inside recovery is as likely to be hit as the first. The survey
//! run is the same for every seed and is performed lazily.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_engine::facts::{FileOperation, ServerEventKind};
use squall_engine::nemesis::{
    AFTER_CRASH_POINT, DiskLoss, FaultSpec, ProcessFaultSpec, Target, TriggerEvent, TriggerSpec,
};
use squall_engine::trial::{RunPhase, RunResult};
use squall_workloads::decide::Draw;

use super::random_names::with_numbered_name;

/// The sampling weight of a crash point that was seen once. Renames and removals count triple, because they are
/// irreversible.
const WEIGHT: u64 = 8;
/// A kind of system call stops being a crash point once it has been seen this often.
const FREQUENT: u32 = 8;
/// How many occurrences of one kind are listed for an activity.
const OCCURRENCES_MAX: u32 = 3;
/// A recovery that takes longer than this after the chaos phase had to wait for the restart.
const LATE_US: u64 = 1_000_000;

/// The server activity during which a crash point was observed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Occasion {
    // These names are used as JSON keys alongside the task names.
    #[serde(rename = "(boot)")]
    Boot,
    #[serde(rename = "(restart)")]
    Restart,
    /// The work that a load causes, such as a compaction.
    #[serde(rename = "(load)")]
    Load,
    /// The return of a server that has missed a load.
    #[serde(rename = "(catch-up)")]
    CatchUp,
    #[serde(untagged)]
    Task(String),
}

/// The results of the survey run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Survey {
    /// How long the cluster took to form, in milliseconds.
    pub(super) boot_ms: u64,
    /// How long the restarted server took to serve a client again, in milliseconds.
    pub(super) restart_ms: u64,
    /// How long the cluster took to serve every key after that restart, if that outlasted the chaos phase, or else 0.
    pub(super) late_recovery_ms: u64,
    /// The time that was enough for each maintenance task, in milliseconds.
    pub(crate) task_ms: u64,
    /// The crash points of each activity, by kind. Empty if the cluster never formed.
    calls: BTreeMap<Occasion, BTreeMap<String, Seen>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Seen {
    count: u32,
    act: FileOperation,
    /// The time from the start of the activity to the last of these calls, in milliseconds.
    last_ms: u64,
}

/// One occurrence of a kind of crash point within an activity.
#[derive(Clone, Copy)]
pub(super) struct Point<'a> {
    pub(super) kind: &'a str,
    pub(super) nth: u32,
    pub(super) act: &'a FileOperation,
}

impl Survey {
    /// Collects one server's crash points. `occasions` lists the start time of each activity after boot, in
    /// milliseconds.
    pub(crate) fn of(outcome: &RunResult, server: u32, occasions: &[(u64, Occasion)]) -> Self {
        let Some((_, formed_us)) = outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos) else {
            return Self::default();
        };
        let restart_ms = restart_ms(outcome, server).unwrap_or(0);
        let late_recovery_ms = outcome
            .recovery_us
            .filter(|(_, all_us)| *all_us > LATE_US)
            .map_or(0, |(_, all_us)| all_us / 1_000);
        let mut survey = Self { boot_ms: formed_us / 1_000, restart_ms, late_recovery_ms, ..Self::default() };
        for event in outcome.node_events.iter().filter(|event| event.server == server as usize) {
            let ServerEventKind::CrashPoint(call) = &event.what else { continue };
            let occasion = occasions.iter().rfind(|(at_ms, _)| formed_us + at_ms * 1_000 <= event.time_us);
            let kinds = survey
                .calls
                .entry(occasion.map_or(Occasion::Boot, |(_, occasion)| occasion.clone()))
                .or_default();
            let seen = kinds.entry(with_numbered_name(call).kind()).or_insert(Seen {
                count: 0,
                act: call.act.clone(),
                last_ms: 0,
            });
            seen.count += u32::from(!call.has_returned);
            seen.last_ms = event.time_us / 1_000 - occasion.map_or(0, |(at_ms, _)| survey.boot_ms + at_ms);
        }
        survey
    }

    /// Returns the activities in which crash points were seen.
    pub(super) fn occasions(&self) -> impl Iterator<Item = &Occasion> {
        self.calls.keys()
    }

    /// Returns true if the server was seen using its disk.
    pub(super) fn has_points(&self) -> bool {
        !self.calls.is_empty()
    }

    /// Lists an activity's crash points. A frequent kind, such as the fsync of a log, is listed once.
    pub(super) fn points(&self, occasion: &Occasion) -> Vec<Point<'_>> {
        self.list(occasion, 1)
    }

    /// Lists an activity's fsyncs. A frequent kind is listed several times, because it can stand for many numbered files.
    pub(super) fn sync_points(&self, occasion: &Occasion) -> Vec<Point<'_>> {
        let mut points = self.list(occasion, FREQUENT);
        points.retain(|point| *point.act == FileOperation::Sync);
        points
    }

    fn list(&self, occasion: &Occasion, per_frequent_kind: u32) -> Vec<Point<'_>> {
        let mut points = Vec::new();
        for (kind, Seen { count, act, .. }) in self.calls.get(occasion).into_iter().flatten() {
            let listed = if *count >= FREQUENT { per_frequent_kind } else { OCCURRENCES_MAX.min(*count) };
            points.extend((1..=listed).map(|nth| Point { kind, nth, act }));
        }
        points
    }

    /// Returns the time until an activity's last change to a file's name or size, in milliseconds. Fsyncs go on forever.
    pub(super) fn duration_ms(&self, occasion: &Occasion) -> u64 {
        let kinds = self.calls.get(occasion).into_iter().flat_map(BTreeMap::values);
        kinds.filter(|seen| seen.act != FileOperation::Sync).map(|seen| seen.last_ms).max().unwrap_or(0)
    }

    /// Returns how long the cluster may be unavailable after a restart of all servers, in milliseconds.
    pub(super) fn startup_ms(&self) -> u64 {
        self.boot_ms.max(self.restart_ms).max(self.late_recovery_ms)
    }

    /// Returns how many of an activity's crash points are fsyncs.
    pub(super) fn syncs(&self, occasion: &Occasion) -> u32 {
        let kinds = self.calls.get(occasion).into_iter().flat_map(BTreeMap::values);
        kinds.filter(|seen| seen.act == FileOperation::Sync).map(|seen| seen.count).sum()
    }

    /// Returns true if the server keeps syncing several files, as one does that writes checkpoints besides its log.
    pub(super) fn has_checkpoints(&self) -> bool {
        let mut syncs: BTreeMap<&str, u32> = BTreeMap::new();
        for (kind, seen) in self.calls.values().flatten().filter(|(_, seen)| seen.act == FileOperation::Sync)
        {
            *syncs.entry(kind).or_default() += seen.count;
        }
        syncs.values().filter(|count| **count >= FREQUENT).count() > 1
    }

    /// Returns a trigger for a random crash point of an activity, favoring rarer ones. The server and trigger phase are
    /// copied from the wildcard trigger `any`. Returns `None` if the activity has no crash points.
    pub(super) fn aim(&self, occasion: &Occasion, any: &TriggerSpec, draw: &mut Draw) -> Option<TriggerSpec> {
        let weight = |seen: &Seen| {
            let is_final = matches!(seen.act, FileOperation::Rename { .. } | FileOperation::Remove);
            WEIGHT.div_ceil(seen.count.max(1).into()) * if is_final { 3 } else { 1 }
        };
        let lots: Vec<_> = self
            .calls
            .get(occasion)?
            .iter()
            .flat_map(|kind| (0..weight(kind.1)).map(move |_| kind))
            .collect();
        let (call, seen) = *draw.pick(&lots);
        let event =
            TriggerEvent::Call { call: call.clone(), after: any.event.name() == Some(AFTER_CRASH_POINT) };
        let nth = u32::try_from(draw.range(1..=seen.count.max(1).into())).expect("few calls are rare");
        Some(TriggerSpec { event, nth, ..any.clone() })
    }
}

/// Returns a fault whose trigger never matches. Programs report crash points only while a fault is waiting for one.
pub(crate) fn watching_fault() -> (TriggerSpec, FaultSpec) {
    let never = TriggerSpec {
        event: TriggerEvent::Call { call: "^$".into(), after: true },
        ..TriggerSpec::first(AFTER_CRASH_POINT)
    };
    (never, ProcessFaultSpec::Crash { target: Target::Actor, loss: DiskLoss::Nothing }.into())
}

/// Returns the time from the end of the last fault to the server's next successful operation, in milliseconds.
fn restart_ms(outcome: &RunResult, server: u32) -> Option<u64> {
    let started_us = outcome.faults.iter().rfind(|fault| fault.withheld.is_none())?.end_us?;
    let name = outcome.nodes.get(server as usize);
    let successes = outcome.lines.iter().filter(|line| line.kind == "ok" && line.node.as_ref() == name);
    successes.map(|line| line.time / 1_000).find_map(|at_us| Some(at_us.checked_sub(started_us)? / 1_000))
}
