//! The faults of a run's ending: a restart of every server, and the outage of one.
//!
//! A cluster of servers reaches them after its last round, whatever the kind of run. Other systems have only the restart,
//! as the last fault of the chaos phase.

use squall_engine::nemesis::{
    DiskFaultSpec, DiskLoss, EndingEvent, FaultSpec, ProcessFaultSpec, Target, TriggerSpec,
};

use super::seed::Seed;
use super::system_facts::Redundancy;
use super::triggers::Event;
use super::weights;

/// Adds a crash of every server, or of the leader if the selection allows no more, at the end of the run.
pub(super) fn add_restart(seed: &mut Seed<'_>, end_ms: u64, loss: DiskLoss) {
    let restart = if seed.allows("crash-all") {
        ProcessFaultSpec::CrashAll { loss }
    } else {
        ProcessFaultSpec::Crash { target: Target::Leader, loss }
    };
    let on = seed.facts.has_common_ending.then(|| EndingEvent::KeysChecked.trigger());
    seed.add(end_ms - 1, 1, on, restart);
}

/// Like `add_restart`, but often just after an acknowledgement, when the fewest servers have stored that write.
pub(super) fn add_restart_after_write(seed: &mut Seed<'_>, end_ms: u64) {
    let (restart, is_lossless) =
        (ProcessFaultSpec::CrashAll { loss: seed.loss }, seed.loss == DiskLoss::Nothing);
    if seed.facts.has_common_ending {
        // If the crash loses nothing, the write can mask nothing. It shows a stuck leader, which the restart would cure.
        if is_lossless || seed.has(weights::RESTART_AFTER_WRITE) {
            return seed.add(end_ms - 1, 1, Some(EndingEvent::LastWriteAcknowledged.trigger()), restart);
        }
    } else if Event::Reply.is_possible(seed) && !is_lossless {
        let trigger = Event::Reply.trigger(seed, None, &mut seed.choices.draw("swarm.ending"));
        let trigger = trigger.map(|trigger| TriggerSpec { nth: 1, delay_ms: 0, ..trigger });
        seed.add(end_ms.saturating_sub(seed.unit_ms), seed.unit_ms, trigger, restart);
    }
    add_restart(seed, end_ms, seed.loss);
}

/// In some seeds, takes down a server without which calibration has seen the cluster accept writes.
pub(super) fn add_outage(seed: &mut Seed<'_>, end_ms: u64) {
    // After these faults a server may rightly stay away, and the outage would then be the second one.
    let may_cost_a_server = seed.faults.iter().any(|planned| match &planned.fault {
        FaultSpec::Disk(DiskFaultSpec::SlowSync { .. }) => false,
        fault => matches!(fault, FaultSpec::Disk(_) | FaultSpec::Server(_)),
    });
    let is_possible = seed.facts.has_common_ending && seed.chooses_size() && seed.allows("crash");
    if !is_possible || may_cost_a_server || !seed.has(weights::FINAL_OUTAGE) {
        return;
    }
    let mut draw = seed.choices.draw("swarm.ending");
    let (event, target) = match seed.measurements.redundancy() {
        Redundancy::Quorums => (EndingEvent::FaultsEnded, seed.any_server(&mut draw)),
        // The check for lost transactions takes the reads after the last write for the final ones.
        Redundancy::Without(servers) if servers.is_empty() || seed.facts.has_transactions => return,
        // Such a cluster may need all its servers until they have caught up.
        Redundancy::Without(servers) => (EndingEvent::FinalReadsDone, Target::Server(*draw.pick(&servers))),
    };
    let crash = ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing };
    seed.add(end_ms - 1, 1, Some(event.trigger()), crash);
}
