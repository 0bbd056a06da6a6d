//! Totals the server activity that a soak exercised. A clean soak says nothing about situations that never occurred in
//! it.

use squall_engine::trial::ServerActivity;
use squall_pipeline::account::{UnmetEntry, add_commands};
use squall_pipeline::swarm::faults::Class;
use squall_report::pluralize;

use super::gaps::{Gap, Remedy};

/// Server activity summed over all seeds, or `None` until a seed has run servers.
#[derive(Clone, Debug, Default)]
pub(super) struct ActivityTally(Option<ServerActivity>);

impl ActivityTally {
    /// Adds one seed's counts. The sums saturate, because stored seed records may have been edited.
    pub(super) fn add(&mut self, seed: ServerActivity) {
        let all = self.0.get_or_insert_default();
        if let Some(changes) = seed.leader_changes {
            all.leader_changes = Some(all.leader_changes.unwrap_or(0).saturating_add(changes));
        }
        all.lacks_snapshot |= seed.lacks_snapshot;
        all.differs_from_snapshot |= seed.differs_from_snapshot;
        all.crashes = all.crashes.saturating_add(seed.crashes);
        all.faults_at_crash_points = all.faults_at_crash_points.saturating_add(seed.faults_at_crash_points);
        add_commands(all, &seed);
    }

    /// Returns a warning if a seed ran differently with a snapshot than from boot.
    pub(super) fn snapshot_warning(&self) -> Option<String> {
        let warning = "a run from a snapshot differed from its run from boot, which is Squall's fault; the run from boot \
                       counts, and later seeds used no snapshots";
        self.0?.differs_from_snapshot.then(|| warning.into())
    }

    /// Returns what has never happened to the servers, although these `faults` can bring it about.
    pub(super) fn gaps(&self, faults: &[Class]) -> Vec<Gap> {
        let Some(all) = &self.0 else { return Vec::new() };
        let mut gaps = Vec::new();
        let may_crash = faults.iter().any(|class| class.is_crash());
        let may_stop_leader =
            may_crash || faults.contains(&Class::Partition) || faults.contains(&Class::Hang);
        if may_stop_leader && all.leader_changes == Some(0) {
            gaps.push(Gap::new("a leader change", Remedy::MoreSeeds));
        }
        if may_crash && all.crashes == 0 {
            gaps.push(Gap::new("a crash", Remedy::MoreSeeds));
        } else if may_crash && all.faults_at_crash_points == 0 {
            gaps.push(Gap::new(
                "a crash during a file operation (if the servers have any)",
                Remedy::MoreSeeds,
            ));
        }
        if all.maintenance_begun > 0 && all.maintenance_done == 0 {
            gaps.push(Gap::new("maintenance (no command succeeded; see seeds.jsonl)", Remedy::Configuration));
        }
        if all.actions_begun > 0 && all.actions_done == 0 {
            gaps.push(Gap::new("operator actions (none succeeded; see seeds.jsonl)", Remedy::Configuration));
        }
        gaps
    }

    pub(super) fn failed_commands(&self) -> Vec<UnmetEntry> {
        UnmetEntry::of_failed_commands(&self.0.unwrap_or_default(), "the notes in seeds.jsonl")
    }

    /// Formats the totals as a note, or returns `None` if the soak ran no servers.
    pub(super) fn note(&self) -> Option<String> {
        let all = self.0.as_ref()?;
        let leader = all.leader_changes.map(|changes| match changes {
            0 => "the leader never changed".into(),
            _ => format!("the leader changed {}", pluralize(changes, "time")),
        });
        let crashes = match all.crashes {
            0 => "no server crashed".into(),
            crashes => format!("servers crashed {}", pluralize(crashes, "time")),
        };
        let targeted = format!("{} began at crash points", pluralize(all.faults_at_crash_points, "fault"));
        let maintenance = match (all.maintenance_begun, all.maintenance_done) {
            (0, _) => "no maintenance ran".into(),
            (_, 0) => "maintenance never succeeded: see the notes in seeds.jsonl".into(),
            (begun, done) => format!("maintenance succeeded {done} of {}", pluralize(begun, "time")),
        };
        let actions = (all.actions_begun > 0).then(|| {
            format!("{} of {} succeeded", all.actions_done, pluralize(all.actions_begun, "operator action"))
        });
        Some(
            leader
                .into_iter()
                .chain([crashes, targeted, maintenance])
                .chain(actions)
                .chain(
                    all.lacks_snapshot
                        .then(|| "some seeds had no snapshot: see the notes in seeds.jsonl".into()),
                )
                .collect::<Vec<String>>()
                .join("; "),
        )
    }
}
