//! Counts server activity such as leader changes and crashes, so that a soak can report what it exercised.

use squall_engine::facts::{Finding, ServerEvent, ServerEventKind};
use squall_engine::nemesis::{Family, TriggerEvent};
use squall_engine::trial::{CrashPointKinds, RunResult, ServerActivity};
use squall_tracer::CrashPoint;

/// Activity counters that cannot be derived from the run result alone.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// The node that most recently reported being the leader.
    leader: Option<u32>,
    counts: ServerActivity,
    /// The number of results that clients have received.
    pub(crate) operations: u64,
}

impl Activity {
    /// Creates zeroed counters. `shows_leader` is true if there are several servers and they report which is the
    /// leader.
    pub(crate) fn new(shows_leader: bool) -> Self {
        let counts =
            ServerActivity { leader_changes: shows_leader.then_some(0), ..ServerActivity::default() };
        Self { leader: None, counts, operations: 0 }
    }

    pub(crate) fn note_leader(&mut self, node: u32) {
        let has_changed = self.leader.replace(node).is_some_and(|before| before != node);
        if let Some(changes) = &mut self.counts.leader_changes {
            *changes += u64::from(has_changed);
        }
    }

    pub(crate) fn note_maintenance_begun(&mut self) {
        self.counts.maintenance_begun += 1;
    }

    pub(crate) fn note_maintenance_end(&mut self, has_succeeded: bool) {
        self.counts.maintenance_done += u64::from(has_succeeded);
        self.counts.maintenance_failed += u64::from(!has_succeeded);
    }

    /// Adds the activity counters to the run result, and a note if leader detection found no leader.
    pub(crate) fn complete(&self, (actions_begun, actions_done): (u64, u64), outcome: &mut RunResult) {
        if self.counts.leader_changes.is_some() && self.leader.is_none() && outcome.operations.ok > 0 {
            let words = "`leader` in the cluster file never matched a server; compare it with log.txt";
            outcome.findings.add(Finding::note(words.to_owned()));
        }
        let crashes = outcome.node_events.iter().filter(|event| event.what.is_crash());
        let effective = outcome.faults.iter().filter(|fault| fault.effective > 0);
        let targeted =
            effective.filter(|fault| fault.trigger.as_ref().is_some_and(TriggerEvent::is_crash_point));
        let crashed = targeted.clone().filter(|fault| fault.family == Family::Process).filter_map(|fault| {
            let is_before = |event: &&ServerEvent| {
                event.time_us < fault.start_us && fault.targets.contains(&outcome.nodes[event.server])
            };
            let last = outcome.node_events.iter().filter(is_before).rfind(|event| call(event).is_some())?;
            call(last).filter(|_| fault.start_us - last.time_us <= 1_000)
        });
        outcome.activity = Some(ServerActivity {
            calls_seen: CrashPointKinds::of(outcome.node_events.iter().filter_map(call)),
            calls_crashed: CrashPointKinds::of(crashed),
            crashes: crashes.count() as u64,
            faults_at_crash_points: targeted.count() as u64,
            actions_begun,
            actions_done,
            ..self.counts
        });
    }
}

fn call(event: &ServerEvent) -> Option<&CrashPoint> {
    if let ServerEventKind::CrashPoint(call) = &event.what { Some(call) } else { None }
}
