//! Finds the rare calls of the servers in one run: those of the first boot, of a restart, and of each task of maintenance.
//!
//! Seeds then aim at calls by their kinds, so that one deep inside a recovery has the same chance as the first. The run is the same for
//! every seed, and is made when one first needs it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_engine::facts::{DiskAct, Happening};
use squall_engine::nemesis::{
    AFTER_RARE_CALL, Cue, CueEvent, DiskLoss, Disturbance, Selection, ServerFault, Target,
};
use squall_engine::trial::{RunPhase, RunResult, SeedSettings};
use squall_workloads::decide::Draw;

use super::rare_work::crash;
use super::{LEAN_CALM_MS, ServerPlans, add_fault, scripts};

/// The time for which the server is down, and the time for each task, in milliseconds.
const DOWN_MS: u64 = 1_000;
const TASK_MS: u64 = 1_000;
/// The number of operations of a client.
const STEPS: usize = 20;
/// The weight of a call that was seen once. One that renames or removes has three times as much, because it cannot be taken back.
const WEIGHT: u64 = 8;

/// The work during which a call was seen.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Occasion {
    // These are keys in JSON, beside the names of tasks.
    #[serde(rename = "(boot)")]
    Boot,
    #[serde(rename = "(restart)")]
    Restart,
    #[serde(untagged)]
    Task(String),
}

/// The things that the run has shown.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::programs) struct Survey {
    /// The time in which the cluster has formed, in milliseconds.
    pub(super) boot_ms: u64,
    /// The calls of each occasion by their kinds. It is empty if the cluster has not formed.
    calls: BTreeMap<Occasion, BTreeMap<String, Seen>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Seen {
    count: u32,
    act: DiskAct,
}

impl Survey {
    /// Reads the calls of a server. `occasions` has the time at which each one after the boot begins, in milliseconds.
    fn of(outcome: &RunResult, server: u32, occasions: &[(u64, Occasion)]) -> Self {
        let Some((_, formed_us)) = outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos) else {
            return Self::default();
        };
        let mut survey = Self { boot_ms: formed_us / 1_000, calls: BTreeMap::new() };
        for event in outcome.node_events.iter().filter(|event| event.server == server as usize) {
            let Happening::RareCall(call) = &event.what else { continue };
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

    /// Returns the number of rare syncs of an occasion.
    pub(super) fn syncs(&self, occasion: &Occasion) -> u32 {
        let kinds = self.calls.get(occasion).into_iter().flat_map(BTreeMap::values);
        kinds.filter(|seen| seen.act == DiskAct::Sync).map(|seen| seen.count).sum()
    }

    /// Draws one of the calls of an occasion, the rare ones more often. The cue keeps the server and the moment of `any`, which
    /// waits for a call of any kind. Returns `None` if the occasion has no calls.
    pub(super) fn aim(&self, occasion: &Occasion, any: &Cue, draw: &mut Draw) -> Option<Cue> {
        let weight = |seen: &Seen| {
            let is_final = matches!(seen.act, DiskAct::Rename { .. } | DiskAct::Remove);
            WEIGHT.div_ceil(seen.count.max(1).into()) * if is_final { 3 } else { 1 }
        };
        let lots: Vec<_> = self
            .calls
            .get(occasion)?
            .iter()
            .flat_map(|kind| (0..weight(kind.1)).map(move |_| kind))
            .collect();
        let (call, seen) = *draw.pick(&lots);
        let event = CueEvent::Call { call: call.clone(), after: any.event.name() == Some(AFTER_RARE_CALL) };
        let nth = u32::try_from(draw.range(1..=seen.count.max(1).into())).expect("few calls are rare");
        Some(Cue { event, nth, ..any.clone() })
    }
}

impl ServerPlans {
    pub(super) fn survey(&self, settings: &SeedSettings) -> &Survey {
        self.survey.get_or_init(|| {
            let (server, failover_ms) = (self.servers - 1, self.capped_failover_ms(settings));
            let target = Target::Server(server);
            // The restart comes last. A slow recovery would run into the tasks, and its calls would count as theirs.
            let (mut occasions, mut crash_ms) = (Vec::new(), LEAN_CALM_MS);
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
                        Disturbance::Server(ServerFault::Maintain { target, task: task.clone() }),
                    );
                }
            }
            // Programs report their rare calls only if a fault waits for one. No call has this kind.
            let never = Cue {
                event: CueEvent::Call { call: "^$".into(), after: true },
                ..Cue::first(AFTER_RARE_CALL)
            };
            add_fault(&mut plan, (0, 1), Some(never), crash(Target::Actor, DiskLoss::Nothing));
            self.measure(plan, |outcome| Survey::of(outcome, server, &occasions))
        })
    }
}
