//! Observations about a write that the cluster lost. They follow the write's life: was it safe to acknowledge, did the
//! servers keep it, and did the next leader have it?

use squall_engine::facts::ServerEventKind;

use super::disputed::Fate;
use super::path::Stage;
use super::{
    Observation, REACTION_US_MAX, Suspects, WriteTrace, after, elections, events_of, listed, step_down,
};
use crate::explanation::cause_names::{BEFORE_REPLICATION, BY_OLD_LEADER, LOST_WRITE, MISSED_WRITE};

impl<'a> WriteTrace<'a> {
    /// Returns the first point in the write's life at which something went wrong, if one stands out.
    pub(super) fn loss(&self) -> Option<Observation> {
        let dropped = || {
            [self.removal(), self.leader_without_write()]
                .into_iter()
                .flatten()
                .min_by_key(|one| one.cause.at_us)
        };
        self.unsafe_acknowledgement().or_else(|| self.loss_in_crash()).or_else(dropped)
    }

    pub(super) fn unsafe_acknowledgement(&self) -> Option<Observation> {
        self.old_leader().or_else(|| self.early_acknowledgement())
    }

    /// Detects an acknowledgement by a leader that had been replaced by one without the write.
    fn old_leader(&self) -> Option<Observation> {
        let (node, at_us) = (self.outcome.node, self.outcome.answered_us);
        let election = self.leadership(&self.outcome)?;
        let step_down =
            step_down(&self.roles, election).filter(|change| change.at_us <= self.outcome.earliest_us);
        let next = self.successor(election, self.outcome.earliest_us)?;
        if self.has_copy(&next.node, next.at_us) {
            return None;
        }
        let replaced = self.superseded(election, next, &self.outcome);
        let mut text =
            format!("{node} {}{}, {replaced}", self.acknowledged(), self.while_partitioned(&self.outcome));
        if let Some(step_down) = step_down {
            text = format!("{text}, and {} it had stepped down", self.outcome.after(step_down.at_us));
        }
        let followers = self.followers_of_old_leader();
        let suspects = if followers.is_empty() { Suspects::None } else { Suspects::LostData };
        text += &self.unreplicated().map_or(followers, |clause| format!(", {clause}"));
        Some(Observation::new(BY_OLD_LEADER, (node, at_us), text, suspects))
    }

    /// Returns a clause about the servers that took the write from a leader after its successor had been elected, or an
    /// empty string if there are none.
    pub(super) fn followers_of_old_leader(&self) -> String {
        let (node, at_us) = (self.outcome.node, self.outcome.answered_us);
        let next = self.leadership(&self.outcome).and_then(|election| self.successor(election, at_us));
        let Some(next) = next else { return String::new() };
        let mut followers = self.other_holders(at_us);
        followers.retain(|other| {
            let arrival = self.path.first(other, Stage::Received, at_us).and_then(|first| first.message());
            arrival.is_some_and(|arrival| arrival.time > next.at_us && arrival.peer.as_deref() == Some(node))
                && self.path.first(other, Stage::Written, at_us).is_some()
        });
        if followers.is_empty() {
            return String::new();
        }
        format!(
            "; {} received it from {node} and stored it after the election of {}",
            listed(&followers),
            next.node
        )
    }

    /// Returns true if a server had the write in a file or, if files do not show values, had received it.
    pub(super) fn has_copy(&self, node: &str, at_us: u64) -> bool {
        if self.path.shows_files {
            !self.path.files(node, at_us).is_empty()
        } else {
            self.copy_us(node, at_us).is_some()
        }
    }

    /// Returns the server whose message prompted the write's acknowledgement. What prompted a read confirms no write.
    pub(super) fn prompter(&self) -> Option<&'a str> {
        self.outcome.trigger(self.traffic).filter(|_| self.disputed.is_own_witness())?.peer.as_deref()
    }

    /// Returns true if only the acknowledging server had stored the write, and no message prompted its response.
    fn is_stored_alone(&self) -> bool {
        let (node, at_us) = (self.outcome.node, self.outcome.answered_us);
        let has_reached = |node: &str, stage| self.path.first(node, stage, at_us).is_some();
        self.path.shows_files
            && self.path.replicas.len() > 1
            && self.prompter().is_none_or(|peer| !self.confirmers().contains(&peer))
            && has_reached(node, Stage::Written)
            && self.other_holders(at_us).iter().all(|other| !has_reached(other, Stage::Written))
    }

    /// Detects an acknowledgement before a majority of the replicas could have confirmed the write.
    fn early_acknowledgement(&self) -> Option<Observation> {
        let (node, at_us) = (self.outcome.node, self.outcome.answered_us);
        let confirmed = self.confirmers();
        let moment = if let Some(clause) = self.unreplicated() {
            clause
        } else if self.is_stored_alone() {
            "before any other server had written it to a file".into()
        } else if !self.path.shows_messages || self.is_majority(confirmed.len() + 1) || !self.is_origin(node)
        {
            return None;
        } else if confirmed.is_empty() {
            "before it had heard back from any server that received it".into()
        } else {
            format!(
                "when it had heard back only from {}, of {} replicas",
                listed(&confirmed),
                self.path.replicas.len()
            )
        };
        let wait = self.outcome.after(self.copy_us(node, at_us).unwrap_or(self.outcome.arrived_us));
        let text = format!(
            "{node} {} {moment}, {wait} the write arrived{}",
            self.acknowledged(),
            self.while_partitioned(&self.outcome)
        );
        // If the same server lacks the write after a crash, its own storage may be the simpler explanation.
        let suspects = if self.read.node == node { Suspects::All } else { Suspects::None };
        Some(Observation::new(BEFORE_REPLICATION, (node, at_us), text, suspects))
    }

    /// Returns true if every other server got the write directly from `node`, so that confirmations would go there.
    fn is_origin(&self, node: &str) -> bool {
        let at_us = self.outcome.answered_us;
        self.other_holders(at_us).iter().all(|other| {
            self.outcome.proxy.is_some_and(|(proxy, _)| proxy == *other)
                || self.path.first(other, Stage::Sent, at_us).is_none()
        }) && self.path.first(node, Stage::Sent, at_us).is_some()
    }

    /// Returns a clause if no other server had received the write when it was acknowledged, except as a request.
    pub(super) fn unreplicated(&self) -> Option<String> {
        let source = self.outcome.proxy.map(|_| format!(" from {}", self.outcome.node)).unwrap_or_default();
        self.is_unreplicated().then(|| format!("before any other server had received it{source}"))
    }

    fn is_unreplicated(&self) -> bool {
        let (node, to_us) = (self.outcome.node, self.outcome.answered_us);
        if self.path.shows_messages {
            let is_alone = self.other_holders(to_us).is_empty();
            for other in self.run.outcome.nodes.iter().filter(|other| is_alone && *other != node) {
                self.claim_receipt(other, to_us, false);
            }
            return is_alone;
        }
        // Any message could contain an encoded value, so none may have been delivered.
        let mut others = self.run.outcome.nodes.iter();
        self.disputed.is_own_witness()
            && self.read.node != node
            && self.traffic.between_servers(0, u64::MAX).next().is_some()
            && others
                .all(|other| self.traffic.delivery((node, other), self.outcome.arrived_us, to_us).is_none())
    }

    /// Returns the servers that had the write by `at_us`, except the one that acknowledged it. Passing a client's
    /// request on does not count.
    pub(super) fn other_holders(&self, at_us: u64) -> Vec<&'a str> {
        let holders = self.path.holders(at_us).into_iter().map(|(node, _)| node);
        holders.filter(|node| *node != self.outcome.node && self.copy_us(node, at_us).is_some()).collect()
    }

    /// Returns the time at which a server first received or stored the write, if that was by `to_us`.
    pub(super) fn copy_us(&self, node: &str, to_us: u64) -> Option<u64> {
        Some(self.path.on(node, to_us).find(|one| one.stage != Stage::Sent)?.at_us)
    }

    /// Returns the servers that got the write, and from which the acknowledging server heard afterwards.
    pub(super) fn confirmers(&self) -> Vec<&'a str> {
        let at_us = self.outcome.answered_us;
        let mut others = self.other_holders(at_us);
        others.retain(|other| {
            self.copy_us(other, at_us).is_some_and(|from_us| {
                self.traffic.delivery((other, self.outcome.node), from_us, at_us).is_some()
            })
        });
        others
    }

    pub(super) fn is_majority(&self, servers: usize) -> bool {
        2 * servers > self.path.replicas.len()
    }

    /// Returns the last time at which the cluster is known to have had the write.
    pub(super) fn last_seen_us(&self) -> u64 {
        self.disputed.last_seen.map_or(0, |read| read.invoked_us).max(self.outcome.answered_us)
    }

    /// Returns true if a newer or concurrent write has replaced the key's value by `at_us`, so that the old one may go.
    fn may_be_overwritten(&self, at_us: u64) -> bool {
        let (lines, write) = (&self.run.outcome.lines, self.disputed.write);
        self.run
            .operations
            .iter()
            .filter(|other| other.success.is_some() && !std::ptr::eq(*other, write))
            .any(|other| {
                lines[other.invocation].key == lines[write.invocation].key
                    && ["write", "delete"].contains(&lines[other.invocation].f.as_str())
                    && (Some(write.invoked_us)..=Some(at_us)).contains(&other.ended_us)
            })
    }

    /// Detects a server that removed its last copy of the write from its files.
    pub(super) fn removal(&self) -> Option<Observation> {
        let (from_us, to_us) = (self.disputed.write.invoked_us, self.read.answered_us);
        let removal = self.path.sightings.iter().find(|one| {
            // A server that rewrites a file in place has no copy for a moment.
            let is_restored = || {
                self.path
                    .on(one.node, to_us)
                    .any(|later| later.stage == Stage::Written && later.at_us >= one.at_us)
            };
            one.stage == Stage::Removed
                && (from_us..=to_us).contains(&one.at_us)
                && self.claimed_files(one.node, one.at_us).is_empty()
                && !is_restored()
                && !self.may_be_overwritten(one.at_us)
        })?;
        let (node, at_us) = (removal.node, removal.at_us);
        let mut text = format!(
            "{node} removed {} from {}, and no other file of {node} showed it",
            self.disputed.write.call,
            removal.file()?
        );
        let mut events = events_of(self.run.outcome, node, from_us, at_us);
        let boot = events.rfind(|event| matches!(event.what, ServerEventKind::Boot { .. }));
        match (self.traffic.last_arrival(node, boot.map_or(0, |boot| boot.time_us), at_us), boot) {
            (Some(message), _) => {
                text = format!(
                    "{text}; the last message before that came from {} at {} ms",
                    message.peer.as_ref()?,
                    message.time / 1_000
                );
            }
            (None, Some(boot)) => {
                text = format!("{text}; that was {} its restart", after(boot.time_us, at_us))
            }
            (None, None) => {}
        }
        self.path.shows_files.then(|| Observation::new(LOST_WRITE, (node, at_us), text, Suspects::All))
    }

    /// Detects a leader that was elected without the write, and did not get it from its voters either.
    pub(super) fn leader_without_write(&self) -> Option<Observation> {
        let to_us = self.read.answered_us;
        let mut wins =
            elections(&self.roles, self.last_seen_us(), to_us).filter(|_| self.path.shows_messages);
        let election = wins.find(|election| {
            let end_us =
                elections(&self.roles, election.at_us + 1, to_us).next().map_or(to_us, |next| next.at_us);
            !self.has_copy(&election.node, election.at_us) && !self.has_copy(&election.node, end_us)
        })?;
        let (node, at_us) = (election.node.as_str(), election.at_us);
        let mut holders = self.other_holders(at_us);
        holders.push(self.outcome.node);
        holders.retain(|other| *other != node);
        holders.sort_unstable();
        let stored: Vec<_> =
            holders.iter().copied().filter(|other| !self.claimed_files(other, at_us).is_empty()).collect();
        let lack = if self.copy_us(node, at_us).is_some() { "a stored copy of" } else { "having received" };
        let had = if holders.is_empty() {
            "it had answered with it earlier".into()
        } else if stored.is_empty() {
            format!("{} had received it", self.receivers(&holders, at_us))
        } else {
            format!("{} had stored it", listed(&stored))
        };
        let mut text =
            format!("{node} became leader without {lack} {}, although {had}", self.disputed.write.call);
        let last_sender = self
            .traffic
            .last_arrival(node, at_us.saturating_sub(REACTION_US_MAX), at_us)
            .and_then(|message| message.peer.as_deref());
        if let Some(sender) = last_sender.filter(|sender| holders.contains(sender)) {
            text = format!("{text}; the last message before its election came from {sender}");
        }
        holders.retain(|other| self.crash(other, self.outcome.arrived_us, at_us).is_some());
        if !holders.is_empty() {
            text = format!("{text}; {} had crashed since", listed(&holders));
        }
        Some(Observation::new(LOST_WRITE, (node, at_us), text, Suspects::LostData))
    }

    /// Describes the server that answered without the write, if nothing earlier stands out.
    pub(super) fn absence(&self, fate: Fate) -> Observation {
        let (node, at_us) = (self.read.node, self.read.answered_us);
        let mut text =
            format!("{node} answered {} without {}", self.disputed.reader.call, self.disputed.write.call);
        if let Some(restart_us) = self.restart_us(node) {
            text = format!("{text} after its restart at {} ms", restart_us / 1_000);
        }
        let facts: Vec<_> = self
            .progress(node, at_us)
            .into_iter()
            .chain(self.consultation().or_else(|| self.possible_relay()))
            .collect();
        if !facts.is_empty() {
            text = format!("{text}; it {}", facts.join(", and "));
        }
        let name = if fate == Fate::Lost { LOST_WRITE } else { MISSED_WRITE };
        Observation { is_inconclusive: true, ..Observation::new(name, (node, at_us), text, Suspects::All) }
    }
}
