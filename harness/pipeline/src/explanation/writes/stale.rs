//! Observations about a server that answered without a write that the cluster still had.

use squall_engine::facts::ServerEventKind;

use super::disputed::Fate;
use super::{Observation, Suspects, WriteTrace, after, elections, events_of};
use crate::explanation::cause_names::{DIVERGED, STALE_BEFORE_REPLICATION, STALE_READ};

impl WriteTrace<'_> {
    /// Returns `None` if the write may have been lost.
    pub(super) fn stale_read(&self, fate: Fate) -> Option<Observation> {
        let (node, at_us) = (self.read.node, self.read.answered_us);
        let leadership = self.leadership(&self.read);
        let successor = leadership.and_then(|own| self.successor(own, self.outcome.answered_us));
        let successor = successor.filter(|_| self.outcome.node != node);
        match fate {
            _ if successor.is_some() && (fate != Fate::Lost || self.has_copy(self.outcome.node, at_us)) => {}
            Fate::Survived => {}
            Fate::Unknown
                if leadership.is_none() && self.consultation().is_some() && self.erased_us().is_none() => {}
            Fate::Unconverged => return Some(self.divergence()),
            // The reads through a proxy do not show the state of one server.
            Fate::Diverged if self.read.proxy.is_none() => {
                let losses = [self.removal(), self.leader_without_write()];
                let own_loss = losses.into_iter().flatten().find(|loss| loss.cause.party == node);
                return self.unsafe_acknowledgement().or(own_loss).or_else(|| Some(self.divergence()));
            }
            Fate::Diverged | Fate::Lost | Fate::Unknown => return None,
        }
        let situation = match (successor, leadership, self.restart_us(node)) {
            (Some(next), Some(own), _) => format!(", {}", self.superseded(own, next, &self.read)),
            (None, Some(own), _) if own.at_us >= self.outcome.answered_us => {
                format!(", {} it had become leader", after(own.at_us, at_us))
            }
            (.., Some(restart_us)) => format!(", {} its restart", after(restart_us, at_us)),
            _ => {
                let other = elections(&self.roles, 0, at_us).next_back().filter(|last| last.node != node);
                other
                    .map(|last| format!(", when the last elected leader was {}", last.node))
                    .unwrap_or_default()
            }
        };
        let early = self.unreplicated().filter(|_| successor.is_none());
        let mut text = format!(
            "{node} served a stale read{}{situation}; {} had already {}{}",
            self.while_partitioned(&self.read),
            self.outcome.node,
            self.acknowledged(),
            early.as_ref().map(|clause| format!(" {clause}")).unwrap_or_default()
        );
        let facts: Vec<_> = self
            .progress(node, at_us)
            .into_iter()
            .chain(self.consultation().or_else(|| self.possible_relay()))
            .collect();
        if !facts.is_empty() {
            text = format!("{text}. {node} {}", facts.join(", and "));
        }
        let name = if early.is_some() { STALE_BEFORE_REPLICATION } else { STALE_READ };
        let suspects = match (successor, self.restart_us(node)) {
            // The crash took nothing that the read needed: the write stayed in a file, and later reads have it.
            (_, Some(restart_us))
                if fate == Fate::Survived && !self.path.files(node, restart_us).is_empty() =>
            {
                Suspects::None
            }
            (None, Some(_)) => Suspects::All,
            _ if self.run.outcome.nodes.len() == 1 => Suspects::All,
            _ => Suspects::None,
        };
        Some(Observation::new(name, (node, at_us), text, suspects))
    }

    fn divergence(&self) -> Observation {
        let (node, at_us) = (self.read.node, self.read.answered_us);
        let mut text = format!("{node} still lacks {} at the end of the run", self.disputed.write.call);
        let restart =
            self.restart_us(node).map(|restart_us| format!("had restarted at {} ms", restart_us / 1_000));
        let facts: Vec<_> = self.progress(node, at_us).into_iter().chain(restart).collect();
        if !facts.is_empty() {
            text = format!(
                "{text}. When it answered without it at {} ms, it {}",
                at_us / 1_000,
                facts.join(", and ")
            );
        }
        if !self.disputed.witness.is_write {
            // The server that has the write may be the one that is wrong.
            text = format!("{text}. Earlier, {} had returned the value to a reader", self.outcome.node);
        }
        Observation::new(DIVERGED, (node, at_us), text, Suspects::All)
    }

    /// Returns the time of a server's last restart between the write and the read.
    pub(super) fn restart_us(&self, node: &str) -> Option<u64> {
        let mut events =
            events_of(self.run.outcome, node, self.disputed.write.invoked_us, self.read.answered_us);
        Some(events.rfind(|event| matches!(event.what, ServerEventKind::Boot { .. }))?.time_us)
    }

    /// Says so if the server heard from the leader while it served the read. An empty result cannot be traced there.
    pub(super) fn possible_relay(&self) -> Option<String> {
        let (node, from_us, to_us) = (self.read.node, self.read.arrived_us, self.read.answered_us);
        let leader = elections(&self.roles, 0, to_us)
            .next_back()
            .filter(|last| last.node != node && self.read.proxy.is_none())?;
        self.traffic.delivery((&leader.node, node), from_us, to_us)?;
        Some(format!("may only have relayed an answer of {}, the last elected leader", leader.node))
    }

    /// Says so if the server answered the read without a round trip to another server.
    pub(super) fn consultation(&self) -> Option<String> {
        let (node, from_us, to_us) = (self.read.node, self.read.arrived_us, self.read.answered_us);
        let has_round_trip = |peer: &String| {
            let question = self.traffic.delivery((node, peer), from_us, to_us);
            question
                .is_some_and(|question| self.traffic.delivery((peer, node), question.time, to_us).is_some())
        };
        if self.run.outcome.nodes.len() == 1 || self.run.outcome.nodes.iter().any(has_round_trip) {
            return None;
        }
        let trigger = self.read.trigger(self.traffic).filter(|message| {
            self.traffic.is_between_servers(message)
                && message.peer.as_deref() != self.read.proxy.map(|(proxy, _)| proxy)
        });
        Some(match trigger.and_then(|message| message.peer.as_ref()) {
            Some(peer) => format!(
                "answered right after a message from {peer} that cannot be a reply to anything sent after the read arrived"
            ),
            None => "answered without a round trip to any other server".into(),
        })
    }
}
