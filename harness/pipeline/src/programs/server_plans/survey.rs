//! Discovers the servers' crash points in a survey run that covers the first boot, a restart and each maintenance task.
//!
//! Seeds then target crash points by kind, so one deep inside recovery is as likely to be hit as the first. The survey
//! run is the same for every seed and is performed lazily.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_engine::facts::{FileOperation, ServerEventKind};
use squall_engine::nemesis::{
    AFTER_CRASH_POINT, DiskLoss, FaultSpec, Selection, ServerFault, Target, TriggerEvent, TriggerSpec,
};
use squall_engine::trial::{RunPhase, RunResult, SeedSettings};
use squall_workloads::decide::Draw;

use super::crash_points::crash;
use super::{LIGHT_LOAD_WARMUP_MS, ServerPlans, add_fault, scripts};

/// How long the server stays down in the survey run, in milliseconds.
const DOWN_MS: u64 = 1_000;
/// The time allowed for each maintenance task in the survey run, in milliseconds.
const TASK_MS: u64 = 1_000;
/// The number of operations per client.
const STEPS: usize = 20;
/// The sampling weight of a crash point that was seen once. Renames and removals count triple, because they are
/// irreversible.
const WEIGHT: u64 = 8;

/// The server activity during which a crash point was observed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Occasion {
    // These names are used as JSON keys alongside the task names.
    #[serde(rename = "(boot)")]
    Boot,
    #[serde(rename = "(restart)")]
    Restart,
    #[serde(untagged)]
    Task(String),
}

/// The results of the survey run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::programs) struct Survey {
    /// How long the cluster took to form, in milliseconds.
    pub(super) boot_ms: u64,
    /// The crash points of each activity, by kind. Empty if the cluster never formed.
    calls: BTreeMap<Occasion, BTreeMap<String, Seen>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Seen {
    count: u32,
    act: FileOperation,
}

impl Survey {
    /// Collects one server's crash points. `occasions` lists the start time of each activity after boot, in
    /// milliseconds.
    fn of(outcome: &RunResult, server: u32, occasions: &[(u64, Occasion)]) -> Self {
        let Some((_, formed_us)) = outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos) else {
            return Self::default();
        };
        let mut survey = Self { boot_ms: formed_us / 1_000, calls: BTreeMap::new() };
        for event in outcome.node_events.iter().filter(|event| event.server == server as usize) {
            let ServerEventKind::CrashPoint(call) = &event.what else { continue };
            let occasion = occasions.iter().rfind(|(at_ms, _)| formed_us + at_ms * 1_000 <= event.time_us);
            let kinds = survey
                .calls
                .entry(occasion.map_or(Occasion::Boot, |(_, occasion)| occasion.clone()))
                .or_default();
            kinds.entry(call.kind()).or_insert(Seen { count: 0, act: call.act.clone() }).count +=
                u32::from(!call.has_returned);
        }
        survey
    }

    /// Returns how many of an activity's crash points are fsyncs.
    pub(super) fn syncs(&self, occasion: &Occasion) -> u32 {
        let kinds = self.calls.get(occasion).into_iter().flat_map(BTreeMap::values);
        kinds.filter(|seen| seen.act == FileOperation::Sync).map(|seen| seen.count).sum()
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

impl ServerPlans {
    pub(super) fn survey(&self, settings: &SeedSettings) -> &Survey {
        self.survey.get_or_init(|| {
            let (server, failover_ms) = (self.servers - 1, self.capped_failover_ms(settings));
            let target = Target::Server(server);
            // Restart last. Otherwise a slow recovery would overlap the tasks, and its syscalls would be attributed to
            // them.
            let (mut occasions, mut crash_ms) = (Vec::new(), LIGHT_LOAD_WARMUP_MS);
            for task in &self.tasks {
                occasions.push((crash_ms, Occasion::Task(task.clone())));
                crash_ms += TASK_MS;
            }
            occasions.push((crash_ms, Occasion::Restart));
            let end_ms = crash_ms + 2 * DOWN_MS + failover_ms;
            let calm = SeedSettings {
                nemesis: Selection::None,
                swarm: false,
                ..self.with_few_clients(settings, end_ms)
            };
            let mut plan = self.usual_plan(&calm, 0);
            scripts::spread(&mut plan, STEPS);
            add_fault(&mut plan, (crash_ms, DOWN_MS), None, crash(target, DiskLoss::Nothing));
            for (at_ms, occasion) in &occasions {
                if let Occasion::Task(task) = occasion {
                    add_fault(
                        &mut plan,
                        (*at_ms, 1),
                        None,
                        FaultSpec::Server(ServerFault::Maintain { target, task: task.clone() }),
                    );
                }
            }
            // Programs report crash points only while a fault is waiting for one, so add a trigger that never matches.
            let never = TriggerSpec {
                event: TriggerEvent::Call { call: "^$".into(), after: true },
                ..TriggerSpec::first(AFTER_CRASH_POINT)
            };
            add_fault(&mut plan, (0, 1), Some(never), crash(Target::Actor, DiskLoss::Nothing));
            self.measure(plan, |outcome| Survey::of(outcome, server, &occasions))
        })
    }
}
