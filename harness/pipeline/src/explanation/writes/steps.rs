//! Selects the steps that lead from a write to the observation about it: its path, the elections and the faults.

use std::collections::BTreeSet;

use squall_checker::SharedSort;
use squall_engine::facts::{ServerEventKind, TraceEvent};
use squall_engine::nemesis::{Family, FaultSpec};
use squall_engine::trial::{ExplanationStep, FaultEpisode};

use super::exchange::Exchange;
use super::path::{Place, Sighting, Stage, events_of};
use super::traffic::quote;
use super::{REACTION_US_MAX, STEP_US, WriteTrace, listed};
use crate::explanation::cause::Cause;
use crate::explanation::fault_in_words;
use crate::explanation::record::{Ending, RecordedOperation};
use crate::observed::roles::Role;

/// The maximum number of faults, of role changes, and of restarts. Half come from each end of the time range.
const CONTEXT_MAX: usize = 8;

/// The order of steps within one instant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Order {
    Fault,
    Input,
    Role,
    Action,
    Response,
    Loss,
}

pub(super) type Step = (u64, Order, String);

impl WriteTrace<'_> {
    pub(super) fn steps(&self, cause: &Cause) -> Vec<ExplanationStep> {
        let to_us = cause.at_us.max(self.outcome.answered_us);
        let mut steps = self.path_steps(cause, to_us);
        steps.extend(cause.evidence.iter().map(|step| (step.at_us, Order::Role, step.text.clone())));
        steps.extend(self.prompts(cause).into_iter().map(|message| self.arrival(message)));
        steps.push(self.response(self.disputed.witness, &self.outcome));
        if cause.at_us == self.read.answered_us && self.read.arrived_us < self.read.answered_us {
            steps.push((
                self.read.arrived_us,
                Order::Input,
                format!("{} receives {}", self.read.node, self.disputed.reader.call),
            ));
        }
        steps.push(self.response(self.disputed.reader, &self.read));
        // The next election or the loss of the last copy makes the damage permanent, and later events add nothing.
        let next = self.elections(to_us, self.read.answered_us).next();
        let end_us = next.map_or(self.read.answered_us, |next| next.at_us);
        let end_us = self.erased_us().map_or(end_us, |erased_us| end_us.min(erased_us.max(to_us) + STEP_US));
        steps.extend(abridged(self.role_steps(end_us), "role changes"));
        steps.extend(abridged(self.fault_steps(cause, end_us), "faults"));
        steps.extend(abridged(self.restart_steps(to_us), "restarts"));
        steps.extend(self.disk_error_steps(&cause.party, to_us));
        steps.sort_shared_by_key(|(at_us, order, _)| (*at_us, *order));
        let mut seen = BTreeSet::new();
        let steps = steps.into_iter().map(|(at_us, _, text)| ExplanationStep { at_us, text });
        steps.filter(|step| seen.insert(step.clone())).collect()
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
        let (node, value, write) = (one.node, self.disputed.value, self.disputed.write);
        let (order, text) = match (one.stage, one.place) {
            (Stage::Received, Place::Message(message)) => (
                Order::Input,
                format!("{node} receives {value} from {}: {}", self.sender(message), quote(message)),
            ),
            (Stage::Received, _) => {
                (Order::Input, format!("{node} receives {} of client {}", write.call, write.client))
            }
            (Stage::Sent, Place::Message(message)) => (
                Order::Action,
                format!("{node} sends {value} to {}, but the message is dropped", message.peer.as_ref()?),
            ),
            (Stage::Written, Place::File(file)) => {
                let fsync =
                    self.path.first(node, Stage::Fsynced, to_us).filter(|fsync| fsync.file() == Some(file));
                let fsync = fsync.map(|fsync| format!(", fsynced at {} ms", fsync.at_us / 1_000));
                (Order::Action, format!("{node} writes {value} to {file}{}", fsync.unwrap_or_default()))
            }
            (Stage::Removed, Place::File(file)) => {
                (Order::Action, format!("{node} removes {value} from {file}"))
            }
            (Stage::Lost, Place::File(file)) => (Order::Loss, format!("{node} loses {value} from {file}")),
            _ => return None,
        };
        Some((one.at_us + if one.stage == Stage::Lost { STEP_US } else { 0 }, order, text))
    }

    /// Returns the messages on which servers acted: the last ones before the acknowledgement and before the observation.
    fn prompts(&self, cause: &Cause) -> Vec<&TraceEvent> {
        let of_response = |exchange: &Exchange<'_>| {
            let trigger =
                exchange.trigger(&self.traffic).filter(|message| self.traffic.is_between_servers(message));
            let mut during = self.traffic.between_servers(exchange.arrived_us + 1, exchange.answered_us);
            during.find(|entry| trigger.is_some_and(|trigger| std::ptr::eq(*entry, trigger)))
        };
        let of_cause = if cause.at_us == self.read.answered_us {
            of_response(&self.read)
        } else if cause.at_us == self.outcome.answered_us
            || self.crash(&cause.party, cause.at_us, cause.at_us).is_some()
        {
            None
        } else {
            self.traffic.last_arrival(&cause.party, cause.at_us.saturating_sub(REACTION_US_MAX), cause.at_us)
        };
        of_response(&self.outcome).into_iter().chain(of_cause).collect()
    }

    fn arrival(&self, message: &TraceEvent) -> Step {
        (
            message.time,
            Order::Input,
            format!("{} receives from {}: {}", message.node, self.sender(message), quote(message)),
        )
    }

    /// Names the sender of a received message, with the time of sending if the message took long.
    fn sender(&self, message: &TraceEvent) -> String {
        let sender = message.peer.clone().unwrap_or_default();
        match self.traffic.sending(message).filter(|(_, sent)| sent.time + REACTION_US_MAX < message.time) {
            Some((_, sent)) => format!("{sender} (sent at {} ms)", sent.time / 1_000),
            None => sender,
        }
    }

    fn response(&self, operation: &RecordedOperation, exchange: &Exchange<'_>) -> Step {
        let result = operation.result.as_deref().unwrap_or(if operation.ending == Ending::Failed {
            "failed"
        } else {
            "done"
        });
        let proxy = exchange.proxy.map(|proxy| format!(", apparently through {proxy}")).unwrap_or_default();
        let text = format!(
            "{} answers {} of client {}{proxy}: {result}",
            exchange.node, operation.call, operation.client
        );
        (exchange.answered_us, Order::Response, text)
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
            self.step_down(win).filter(|end| self.crash(&win.node, win.at_us, end.at_us).is_none())
        });
        let mut changes: Vec<_> =
            wins.clone().chain(ends).filter(|change| times.contains(&change.at_us)).collect();
        changes.extend(wins.clone().rfind(|win| win.at_us < *times.start()));
        changes
            .extend([&self.outcome, &self.read].into_iter().filter_map(|exchange| self.leadership(exchange)));
        changes.into_iter().map(|change| (change.at_us, Order::Role, change.to_string())).collect()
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
        let from_us = self.start_us();
        let faults = self.run.outcome.faults.iter().filter(|fault| {
            fault.withheld.is_none()
                && fault.start_us <= to_us
                && fault.end_us.is_none_or(|end_us| end_us >= from_us)
                && matters(fault)
        });
        let step = |fault: &FaultEpisode| {
            let crash_point = fault.trigger.as_ref().filter(|trigger| trigger.is_crash_point());
            let trigger =
                crash_point.map(|trigger| format!("; its trigger is {trigger}")).unwrap_or_default();
            (fault.start_us, Order::Fault, fault_in_words(fault, &self.run.outcome.nodes) + &trigger)
        };
        faults.map(step).collect()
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
            let earlier = outcome.faults.iter().filter(|fault| {
                fault.withheld.is_none()
                    && matches!(fault.family, Family::Disk | Family::Process)
                    && fault.start_us <= crash.time_us + STEP_US
                    && (fault.targets.is_empty() || fault.targets.contains(node))
            });
            earlier.max_by_key(|fault| (fault.start_us, fault.family == Family::Process))
        });
        faults.map(|fault| fault.id).collect()
    }

    /// Returns a server's first disk error since the write, and its last restart on pages that never reached the disk.
    fn disk_error_steps(&self, node: &str, to_us: u64) -> Vec<Step> {
        let mut since_write = events_of(self.run.outcome, node, self.disputed.write.invoked_us, to_us);
        let error = since_write.find_map(|event| match &event.what {
            ServerEventKind::DiskError(error) => {
                Some((event.time_us, Order::Action, format!("on {node}, {error}")))
            }
            _ => None,
        });
        let restart = events_of(self.run.outcome, node, 0, to_us)
            .rfind(|event| event.what == ServerEventKind::RestartAfterFailedSync)
            .map(|event| {
                (event.time_us, Order::Loss, format!("{node} is restarted {}", event.what.detail()))
            });
        error.into_iter().chain(restart).collect()
    }

    /// Returns the first restart of each server that had the write, with the files in which it survived.
    fn restart_steps(&self, to_us: u64) -> Vec<Step> {
        let restart = |(node, from_us): (&str, u64)| {
            let mut events = events_of(self.run.outcome, node, from_us, to_us);
            let at_us = events.find(|event| matches!(event.what, ServerEventKind::Boot { .. }))?.time_us;
            let files = self.path.files(node, at_us.saturating_sub(1));
            let place = if files.is_empty() { "no file".into() } else { listed(&files) };
            Some((at_us, Order::Fault, format!("{node} restarts with {} in {place}", self.disputed.value)))
        };
        self.path.holders(to_us).into_iter().filter(|_| self.path.shows_files).filter_map(restart).collect()
    }
}

/// Replaces the middle of a long list of steps with their count.
pub(super) fn abridged(mut steps: Vec<Step>, noun: &str) -> Vec<Step> {
    steps.sort_shared();
    steps.dedup();
    if steps.len() > CONTEXT_MAX + 1 {
        let middle = CONTEXT_MAX / 2..steps.len() - CONTEXT_MAX / 2;
        let (at_us, order, _) = steps[middle.start];
        let text = format!(
            "({} more {noun} until {} ms; see the report)",
            middle.len(),
            steps[middle.end - 1].0 / 1_000
        );
        steps.splice(middle, [(at_us, order, text)]);
    }
    steps
}
