//! Generates small, randomly retimed plans that may hit the same failure through a different interleaving.
//!
//! A 1-minimal plan can still be large: its operations and faults line up by chance, and removing any one of them
//! breaks the timing. These candidates use the smallest cluster, two clients and a few of the operations and faults,
//! with new times and random decisions. Most of them pass; one that fails is shrunk further.

use squall_engine::nemesis::{
    ClientSide, Family, FaultSpec, PartitionFaultSpec, PlannedFaultSpec, ProcessFaultSpec, Target,
};
use squall_engine::trial::RunSpec;
use squall_report::PlanSize;
use squall_workloads::decide::Draw;
use squall_workloads::{ClientScript, Decide, ScriptedStep};

use super::edits::steps;
use super::sizes::{CLIENTS_MIN, begun_earlier, fit_to_scripts, with_nodes};
use super::timetable::Timetable;
use crate::shrink::plan_size;

/// The simulated time budget per candidate, in milliseconds. Fewer candidates are tried if their mean duration is
/// higher.
const MEAN_DURATION_MS_MAX: u64 = 600;
/// The maximum amount by which a plan and its faults are lengthened, in milliseconds.
const LONGER_MS_MAX: u64 = 300;
/// The jitter bounds to choose from, in milliseconds. Some failures need precise timing, while others tolerate large
/// shifts.
const MOVES_MS: [u64; 5] = [0, 4, 12, 40, 120];

/// Returns up to `count` smaller plans with new times and random decisions, or none if the plan is already small.
pub(super) fn retimed_candidates(plan: &RunSpec, timetable: &Timetable, count: u64) -> Vec<RunSpec> {
    let excess = plan_size(plan).excess();
    if excess == 0 {
        return Vec::new();
    }
    let decide = Decide::new(plan.key).derive("shrink.coincidence", &[excess]);
    let candidates = (0..count).map(|nth| candidate(plan, timetable, &mut decide.at("plan", &[nth])));
    let mut simulated_ms = 0;
    let is_affordable = |candidate: &RunSpec| {
        simulated_ms += candidate.config.duration_ms;
        simulated_ms <= count * MEAN_DURATION_MS_MAX
    };
    candidates.filter(|candidate| plan_size(candidate).excess() < excess).take_while(is_affordable).collect()
}

/// Removes random items until at most `count` are left.
fn keep_some<T>(items: &mut Vec<T>, count: u64, draw: &mut Draw) {
    while items.len() as u64 > count {
        items.remove(usize::try_from(draw.below(items.len() as u64)).expect("an index"));
    }
}

/// Adds random jitter to a time, capped at `last_ms`.
fn moved(at_ms: u64, last_ms: u64, draw: &mut Draw) -> u64 {
    let by_ms = *draw.pick(&MOVES_MS);
    (at_ms + draw.below(2 * by_ms + 1)).saturating_sub(by_ms).min(last_ms)
}

fn candidate(plan: &RunSpec, timetable: &Timetable, draw: &mut Draw) -> RunSpec {
    // Elections in the smaller cluster may take longer. Later rounds shorten the plan again.
    let longer_ms = if draw.chance(700_000) { draw.below(LONGER_MS_MAX) } else { 0 };
    let last_ms = plan.config.duration_ms + longer_ms;
    let mut small = with_nodes(plan, PlanSize::SMALL.nodes.min(plan.config.nodes));
    small.config.duration_ms = last_ms + 1;
    if draw.chance(700_000) {
        keep_some(&mut small.faults, PlanSize::SMALL.faults, draw);
        if let Some(kept) = small.faults.first_mut()
            && draw.chance(600_000)
        {
            stand_in_for_all(kept, plan, draw);
        }
    }
    for fault in small.faults.iter_mut().filter(|fault| fault.on.is_none()) {
        fault.at_ms = moved(fault.at_ms, last_ms, draw);
        fault.for_ms = (fault.for_ms + draw.pick(&[0, longer_ms])).min(last_ms + 1 - fault.at_ms);
    }
    let has_proof = !timetable.proof.is_empty() && draw.chance(700_000);
    let kept = if has_proof { timetable.proof.clone() } else { steps(plan) };
    let timed = |(client, position): (usize, usize)| {
        Some((
            timetable.operations[client].get(position)?.invoked_ms,
            plan.script[client].steps.get(position)?,
        ))
    };
    let mut kept: Vec<_> = kept.into_iter().filter_map(timed).collect();
    keep_some(&mut kept, PlanSize::SMALL.operations, draw);
    small.script = vec![ClientScript { steps: Vec::new() }; CLIENTS_MIN];
    fit_to_scripts(&mut small);
    for (script, (at_ms, step)) in small.script.iter_mut().zip(kept) {
        let pause_ms = u32::try_from(moved(at_ms, last_ms, draw)).expect("within the run");
        script.steps.push(ScriptedStep { pause_ms, ..step.clone() });
    }
    // With fewer operations, a log or batch only fills up if its limit is lower.
    if draw.chance(400_000) {
        small.config.tuning.compaction_slots = draw.range(1..=3).min(plan.config.tuning.compaction_slots);
    }
    if draw.chance(300_000) {
        small.config.tuning.batch_entries = 1;
    }
    small.key = draw.u64();
    if draw.chance(900_000)
        && let Some(earlier) = begun_earlier(&small).into_iter().next()
    {
        small = earlier;
    }
    // The targeted server may have been the leader only in the larger cluster.
    if draw.chance(400_000) { at_the_leader(small) } else { small }
}

/// Makes one fault stand in for all of a plan's faults: it spans their whole duration, and a partition or crash recurs.
fn stand_in_for_all(kept: &mut PlannedFaultSpec, plan: &RunSpec, draw: &mut Draw) {
    let at_ms = plan.faults.iter().map(|fault| fault.at_ms).min().unwrap_or(0);
    (kept.at_ms, kept.for_ms, kept.on) = (at_ms, plan.config.duration_ms - at_ms, None);
    let target = *draw.pick(&[Target::Leader, Target::Follower(0), Target::Server(0)]);
    let clients = *draw.pick(&[ClientSide::ReachAll, ClientSide::Follow]);
    let (cut_ms, connected_ms) = (draw.range(20..=LONGER_MS_MAX), draw.range(1..=100));
    if let FaultSpec::Process(ProcessFaultSpec::Crash { loss, .. } | ProcessFaultSpec::CrashAll { loss }) =
        kept.fault
    {
        kept.fault =
            ProcessFaultSpec::RollingRestart { down_ms: cut_ms.min(kept.for_ms / 3).max(1), loss }.into();
    } else if kept.fault.family() == Family::Partition {
        let flapping = PartitionFaultSpec::Flapping { target, cut_ms, connected_ms, clients };
        kept.fault = draw.pick(&[PartitionFaultSpec::Isolate { target, clients }, flapping]).clone().into();
    }
}

/// Retargets every single-server fault at the leader.
fn at_the_leader(plan: RunSpec) -> RunSpec {
    let retarget = |fault: &PlannedFaultSpec| {
        let mut value = serde_json::to_value(fault).expect("plain data");
        if let Some(target) = value["fault"].as_object_mut().and_then(|fault| fault.values_mut().next())
            && target.get("target").is_some()
        {
            target["target"] = "leader".into();
        }
        super::edits::fault_from_json(&value).unwrap_or_else(|_| fault.clone())
    };
    RunSpec { faults: plan.faults.iter().map(retarget).collect(), ..plan }
}
