//! Selects the steps that lead from a write to the observation about it: its path, the elections and the faults.

use std::collections::BTreeSet;

use squall_engine::facts::{ServerEventKind, TraceEvent};
use squall_engine::nemesis::{Family, FaultSpec};
use squall_engine::trial::FaultEpisode;

use super::path::{Place, Sighting, Stage};
use super::{REACTION_US_MAX, STEP_US, WriteTrace, elections, events_of, listed, step_down};
use crate::claims::FileChange;
use crate::explanation::cause::Cause;
use crate::explanation::step::{CONTEXT_MAX, Step, abridged, in_order};
use crate::observed::roles::Role;

impl WriteTrace<'_> {
    pub(super) fn steps(&self, cause: &Cause) -> Vec<Step> {
        let to_us = cause.at_us.max(self.outcome.answered_us);
        let mut steps = self.path_steps(cause, to_us);
        steps.extend(cause.steps.iter().cloned());
        steps.extend(
            self.prompts(cause)
                .into_iter()
                .map(|message| Step::message(self.run, message, None).with_suffix(" (possibly unrelated)")),
        );
        steps.extend(self.responses());
        if cause.at_us == self.read.answered_us && self.read.arrived_us < self.read.answered_us {
            steps.push(Step::request(self.run, (self.read.node, self.read.arrived_us), self.disputed.reader));
        }
        // The next election or the loss of the last copy makes the damage permanent, and later events add nothing.
        let next = elections(&self.roles, to_us, self.read.answered_us).next();
        let end_us = next.map_or(self.read.answered_us, |next| next.at_us);
        let end_us = self.erased_us().map_or(end_us, |erased_us| end_us.min(erased_us.max(to_us) + STEP_US));
        steps.extend(abridged(self.role_steps(end_us), CONTEXT_MAX, "role changes"));
        steps.extend(abridged(self.fault_steps(cause, end_us), CONTEXT_MAX, "faults"));
        steps.extend(abridged(self.restart_steps(to_us), CONTEXT_MAX, "restarts"));
        in_order(steps)
    }

    /// Returns the first time that each server reached each stage. Of the later events, only the end of a server's last
    /// copy is shown, and when the write finally reached the responsible server.
    fn path_steps(&self, cause: &Cause, to_us: u64) -> Vec<Step> {
        let mut seen = BTreeSet::new();
        let shown = self.path.sightings.iter().filter(|one| match one.stage {
            Stage::Received => one.at_us <= self.read.answered_us || one.node == cause.party,
            Stage::Written | Stage::Fsynced => one.at_us <= to_us,
            Stage::Sent => {
                one.at_us <= to_us
                    && one.message().is_some_and(|message| self.is_decisive_drop(message, to_us))
            }
            Stage::Removed | Stage::Lost => {
                one.at_us <= self.read.answered_us && self.path.files(one.node, one.at_us).is_empty()
            }
            Stage::Acknowledged => false,
        });
        let receiver = |one: &Sighting<'_>| {
            one.message().filter(|_| one.stage == Stage::Sent).and_then(|sent| sent.peer.clone())
        };
        let first = shown.filter(|one| match receiver(one) {
            Some(receiver) => seen.insert((receiver, one.stage)),
            None => seen.insert((one.node.to_owned(), one.stage)),
        });
        first.filter_map(|one| self.sighting_step(one, to_us)).collect()
    }

    /// Returns true if a message with the write was dropped, and its receiver did not get the write otherwise.
    fn is_decisive_drop(&self, message: &TraceEvent, to_us: u64) -> bool {
        message.arrivals.is_empty()
            && message.peer.as_ref().is_some_and(|peer| self.copy_us(peer, to_us).is_none())
    }

    fn sighting_step(&self, one: &Sighting<'_>, to_us: u64) -> Option<Step> {
        let (place, value) = ((one.node, one.at_us), self.disputed.value);
        Some(match (one.stage, one.place) {
            (_, Place::Message(message)) => Step::message(self.run, message, Some(value.to_string())),
            (Stage::Received, _) => Step::request(self.run, place, self.disputed.write),
            (Stage::Written, Place::File(file)) => {
                let fsync = self
                    .path
                    .first(one.node, Stage::Fsynced, to_us)
                    .filter(|fsync| fsync.file() == Some(file));
                let fsync = fsync.map(|fsync| format!(", fsynced at {} ms", fsync.at_us / 1_000));
                Step::file(place, FileChange::Written, value, file).with_suffix(&fsync.unwrap_or_default())
            }
            (Stage::Removed, Place::File(file)) => Step::file(place, FileChange::Removed, value, file),
            (Stage::Lost, Place::File(file)) => Step::file(place, FileChange::Lost, value, file),
            _ => return None,
        })
    }

    /// Returns the last messages that servers received before the acknowledgement and before the observation.
    fn prompts(&self, cause: &Cause) -> Vec<&TraceEvent> {
        let of_cause = if cause.at_us == self.read.answered_us {
            self.read.last_input(self.traffic)
        } else if cause.at_us == self.outcome.answered_us
            || self.crash(&cause.party, cause.at_us, cause.at_us).is_some()
        {
            None
        } else {
            self.traffic.last_arrival(&cause.party, cause.at_us.saturating_sub(REACTION_US_MAX), cause.at_us)
        };
        self.outcome.last_input(self.traffic).into_iter().chain(of_cause).collect()
    }

    /// Returns the two responses that contradict each other. A leader behind a proxy counts only if it sent the result.
    pub(super) fn responses(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for (operation, exchange) in
            [(self.disputed.witness, &self.outcome), (self.disputed.reader, &self.read)]
        {
            let own = Step::answer((exchange.node, exchange.answered_us), operation, None);
            steps.push(match exchange.proxy {
                None => own,
                Some((proxy, _)) if !std::ptr::eq(operation, self.disputed.write) => {
                    own.with_suffix(&format!(" (apparently through {proxy})"))
                }
                Some(proxy) => Step::answer(proxy, operation, None)
                    .with_suffix(&format!(" (after a message from {})", exchange.node)),
            });
        }
        steps
    }

    /// Returns the time from which context is shown: the write, or the election that replaced one of the two servers.
    fn start_us(&self) -> u64 {
        let leaderships =
            [&self.outcome, &self.read].into_iter().filter_map(|exchange| self.leadership(exchange));
        let successors =
            leaderships.filter_map(|election| self.successor(election, self.outcome.answered_us));
        successors.map(|election| election.at_us).fold(self.disputed.write.invoked_us, u64::min)
    }

    /// Returns the elections and leaders' step-downs since the write, and the elections of those who led before it.
    fn role_steps(&self, to_us: u64) -> Vec<Step> {
        let times = self.start_us()..=to_us;
        let wins = self.roles.iter().filter(|change| change.role == Role::Leader);
        let ends = wins.clone().filter_map(|win| {
            step_down(&self.roles, win).filter(|end| self.crash(&win.node, win.at_us, end.at_us).is_none())
        });
        let mut changes: Vec<_> =
            wins.clone().chain(ends).filter(|change| times.contains(&change.at_us)).collect();
        changes.extend(wins.clone().rfind(|win| win.at_us < *times.start()));
        changes
            .extend([&self.outcome, &self.read].into_iter().filter_map(|exchange| self.leadership(exchange)));
        changes.into_iter().map(Step::role).collect()
    }

    /// Returns the outages, the faults that dropped or held up a relevant message, and maintenance before a crash.
    fn fault_steps(&self, cause: &Cause, to_us: u64) -> Vec<Step> {
        let sent = self.path.sightings.iter().filter(|one| one.at_us <= to_us).filter_map(Sighting::message);
        let prompts =
            self.prompts(cause).into_iter().filter_map(|message| Some(self.traffic.sending(message)?.1));
        let is_disturbed = |sent: &&TraceEvent| !matches!(sent.arrivals[..], [at_us] if at_us <= sent.time + REACTION_US_MAX);
        let touching: BTreeSet<_> =
            sent.chain(prompts).filter(is_disturbed).flat_map(|message| &message.faults).collect();
        let crashing = self.crashing_faults(to_us);
        let matters = |fault: &FaultEpisode| match fault.family {
            _ if matches!(fault.fault, Some(FaultSpec::Server(_))) => {
                self.crash(&cause.party, fault.start_us, to_us).is_some()
                    && fault.targets.contains(&cause.party)
            }
            Family::Partition | Family::Process => true,
            Family::Disk => crashing.contains(&fault.id),
            // A clock can only matter to a lease.
            Family::Clock => {
                cause.at_us == self.read.answered_us && self.start_us() < self.disputed.write.invoked_us
            }
            _ => touching.contains(&fault.id),
        };
        let faults = self.run.faults(self.start_us(), to_us).filter(|fault| matters(fault));
        faults.map(|fault| Step::fault(self.run, fault)).collect()
    }

    /// Returns the ids of the faults that last hit a server before each of its crashes.
    fn crashing_faults(&self, to_us: u64) -> BTreeSet<u32> {
        let (outcome, times) = (self.run.outcome, self.start_us()..=to_us);
        let crashes = outcome
            .node_events
            .iter()
            .filter(|event| event.what.is_crash() && times.contains(&event.time_us));
        let faults = crashes.filter_map(|crash| {
            let node = outcome.nodes.get(crash.server)?;
            let earlier = self.run.faults(0, crash.time_us + STEP_US).filter(|fault| {
                matches!(fault.family, Family::Disk | Family::Process)
                    && (fault.targets.is_empty() || fault.targets.contains(node))
            });
            earlier.max_by_key(|fault| (fault.start_us, fault.family == Family::Process))
        });
        faults.map(|fault| fault.id).collect()
    }

    /// Returns the first restart of each server that had the write, with the files in which it survived.
    fn restart_steps(&self, to_us: u64) -> Vec<Step> {
        let restart = |(node, from_us): (&str, u64)| {
            let mut events = events_of(self.run.outcome, node, from_us, to_us);
            let boot = events.find(|event| matches!(event.what, ServerEventKind::Boot { .. }))?;
            let files = self.claimed_files(node, boot.time_us.saturating_sub(1));
            let text = match (self.disputed.value, listed(&files)) {
                (value, _) if files.is_empty() => {
                    format!("{node} restarts, and none of its files shows {value}")
                }
                (value, files) => format!("{node} restarts with {value} in {files}"),
            };
            Some(Step::event(self.run, boot).worded(text))
        };
        self.path.holders(to_us).into_iter().filter(|_| self.path.shows_files).filter_map(restart).collect()
    }
}
