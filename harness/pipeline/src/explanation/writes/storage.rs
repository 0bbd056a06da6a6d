//! Observations about servers that lost their copy of a write in a crash.

use std::collections::BTreeMap;

use squall_engine::facts::{Loss, ServerEventKind};
use squall_engine::nemesis::{DiskFaultSpec, FaultSpec};

use super::path::{Fsync, Stage, next_fsync};
use super::{Observation, REACTION_US_MAX, STEP_US, Suspects, WriteTrace, events_of};
use crate::claims::Claim;
use crate::explanation::cause_names::{
    AFTER_FAILED_SYNC, BEFORE_SYNC, LOST_WRITE, NEVER_WRITTEN, UNSYNCED_DIRECTORY, WITHOUT_SYNC,
};
use crate::explanation::words::duration;

impl WriteTrace<'_> {
    /// Returns true if the write outlived a server's crash at `at_us` in a file that the crash left intact, and `None`
    /// if the server's files could not be searched.
    pub(in crate::explanation) fn survives(&self, node: &str, at_us: u64) -> Option<bool> {
        self.path.shows_files.then(|| {
            self.path.files(node, at_us + STEP_US).iter().any(|file| !self.is_torn(node, file, at_us))
        })
    }

    /// Returns the time by which crashes had erased the write from every server that ever had it, if they did.
    pub(in crate::explanation) fn erased_us(&self) -> Option<u64> {
        let to_us = self.read.answered_us;
        self.path.holders(to_us).into_iter().try_fold(self.outcome.answered_us, |latest_us, (node, _)| {
            let crash = self.crash(node, self.path.on(node, to_us).next_back()?.at_us, to_us)?;
            (!self.survives(node, crash.time_us)?).then_some(latest_us.max(crash.time_us))
        })
    }

    /// Returns true if a server's crash at `at_us` removed the value from a file.
    pub(in crate::explanation) fn was_lost_from(&self, node: &str, file: &str, at_us: u64) -> bool {
        self.path
            .on(node, at_us)
            .any(|one| (one.stage, one.at_us, one.file()) == (Stage::Lost, at_us, Some(file)))
    }

    /// Returns true if a file contained the write just before a server's crash at `at_us`.
    fn was_in(&self, node: &str, file: &str, at_us: u64) -> bool {
        let mut sightings = self.path.on(node, at_us).filter(|one| one.file() == Some(file));
        let last = sightings
            .rfind(|one| one.stage != Stage::Fsynced && (one.stage, one.at_us) != (Stage::Lost, at_us));
        last.is_some_and(|last| last.stage == Stage::Written)
    }

    /// Returns true if the value was never fsynced and its file lost data, which may be the rest of its record.
    fn is_torn(&self, node: &str, file: &str, at_us: u64) -> bool {
        self.path.first(node, Stage::Fsynced, at_us).is_none() && self.loss_of(node, file, at_us).is_some()
    }

    fn loss_of(&self, node: &str, file: &str, at_us: u64) -> Option<&Loss> {
        events_of(self.run.outcome, node, at_us, at_us).find_map(|event| match &event.what {
            ServerEventKind::Lost(loss) if loss.name() == Some(file) => Some(loss),
            _ => None,
        })
    }

    /// Detects crashes that left the write on fewer than a majority of the replicas.
    pub(super) fn loss_in_crash(&self) -> Option<Observation> {
        let acknowledged_us = self.outcome.answered_us;
        let holders = self.other_holders(acknowledged_us).into_iter().chain([self.outcome.node]);
        let is_kept = |node: &&str| {
            self.path.first(node, Stage::Written, self.read.answered_us).is_some()
                && self.loss_on(node).is_none()
        };
        if self.is_majority(holders.filter(is_kept).count()) {
            return None;
        }
        // A reply may also be a refusal, so a server that never stored the write counts only if it prompted the response.
        let mut others = self.confirmers();
        others.retain(|node| {
            self.prompter() == Some(node) || self.path.first(node, Stage::Written, acknowledged_us).is_some()
        });
        [self.outcome.node].into_iter().chain(others).find_map(|node| self.loss_on(node))
    }

    /// Describes the first crash after which no file of a server had the write, unless the server had removed it itself.
    fn loss_on(&self, node: &str) -> Option<Observation> {
        let from_us = self.copy_us(node, self.outcome.answered_us)?;
        let mut crashes = events_of(self.run.outcome, node, from_us, self.read.answered_us)
            .filter(|event| event.what.is_crash());
        let at_us = crashes.find(|crash| self.survives(node, crash.time_us) == Some(false))?.time_us;
        let (call, later) = (&self.disputed.write.call, duration((at_us - from_us).max(1_000)));
        let start = if node == self.outcome.node {
            format!("{node} {}", self.acknowledged())
        } else {
            self.run.claim(
                at_us,
                Claim::Accepted {
                    node: node.into(),
                    value: self.disputed.value,
                    operation: self.disputed.write.invocation,
                },
            );
            format!("{node} received {call} and then sent a message to {}", self.outcome.node)
        };
        let mut written = self.path.on(node, at_us).filter(|one| one.stage == Stage::Written).peekable();
        if written.peek().is_none() {
            let text = format!(
                "{start}, but had not written it to any file when it crashed, {later} after receiving it"
            );
            return Some(Observation::new(NEVER_WRITTEN, (node, at_us), text, Suspects::None));
        }
        let (file, written_us) = written
            .find_map(|one| Some((one.file().filter(|file| self.was_in(node, file, at_us))?, one.at_us)))?;
        if let Some(usual) = self.skipped_file(node, file) {
            let text =
                format!("{start}, but wrote it only to {file}, and not to {usual} like most other writes");
            return Some(Observation::new(NEVER_WRITTEN, (node, at_us), text, Suspects::None));
        }
        // The file may only be a log of requests.
        if self.run.outcome.fails_without_loss {
            return None;
        }
        let (name, problem) = self.durability_problem(node, (file, written_us), at_us);
        if [WITHOUT_SYNC, BEFORE_SYNC].contains(&name) {
            self.run
                .claim(at_us, Claim::Unsynced { node: node.into(), file: file.into(), since_us: written_us });
        }
        let text = format!("{start}, but {problem}, {later} after receiving it");
        Some(Observation::new(name, (node, at_us), text, Suspects::LostWrite))
    }

    /// Returns a file that this write never reached, although most values get there just before they get to `file`.
    /// `file` is then probably a log of requests, whose durability does not matter.
    fn skipped_file(&self, node: &str, file: &str) -> Option<&str> {
        let outcome = self.run.outcome;
        let changes = outcome.stored_values.iter().flat_map(|stored| &stored.changes);
        let mut first_us: BTreeMap<&str, BTreeMap<u32, u64>> = BTreeMap::new();
        for change in changes.filter(|change| outcome.nodes.get(change.server).is_some_and(|own| own == node))
        {
            for value in &change.values.added {
                first_us.entry(&change.values.file).or_default().entry(*value).or_insert(change.time_us);
            }
        }
        let own = first_us.get(file)?;
        first_us.iter().find_map(|(other, times)| {
            let preceded = own.iter().filter(|(value, at_us)| {
                times
                    .get(value)
                    .is_some_and(|other_us| (*other_us..other_us + REACTION_US_MAX).contains(at_us))
            });
            (!times.contains_key(&self.disputed.value) && 2 * preceded.count() > own.len()).then_some(*other)
        })
    }

    /// Returns the name and description of the reason why the value that was written to a file did not survive a crash.
    fn durability_problem(
        &self,
        node: &str,
        (file, written_us): (&str, u64),
        at_us: u64,
    ) -> (&'static str, String) {
        let has_lying_disk =
            self.run.outcome.faults.iter().any(|episode| {
                matches!(episode.fault, Some(FaultSpec::Disk(DiskFaultSpec::LyingSync { .. })))
            });
        let Some(loss) = self.loss_of(node, file, at_us).filter(|_| !has_lying_disk) else {
            return (LOST_WRITE, format!("a fault removed it from {file}"));
        };
        let fsync = next_fsync(self.run.outcome, node, file, written_us);
        // The fsync may have used the name that the file had before a rename.
        let was_synced = self.path.first(node, Stage::Fsynced, at_us).is_some();
        match (fsync, loss) {
            (Fsync::Failed, _) => {
                (AFTER_FAILED_SYNC, format!("the fsync of {file} failed, and it lost power"))
            }
            (_, Loss::File { .. } | Loss::Replacement { .. }) if was_synced => {
                (UNSYNCED_DIRECTORY, format!("lost the directory entry of {file} in a power loss"))
            }
            (Fsync::NotStarted, _) => {
                (WITHOUT_SYNC, format!("had not synced it in {file} when it lost power"))
            }
            (Fsync::InFlight, _) => {
                (BEFORE_SYNC, format!("had not finished the fsync of {file} when it lost power"))
            }
            (Fsync::Completed { .. }, _) => (LOST_WRITE, format!("lost it from {file} in a power loss")),
        }
    }
}
