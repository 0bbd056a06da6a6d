//! Observations about a write that took effect twice, too late, or although it had failed.

use std::collections::BTreeSet;

use squall_engine::facts::Content;

use super::path::Stage;
use super::{Observation, Suspects, WriteTrace, after, step_down};
use crate::explanation::cause_names::{DOUBLED_MESSAGE, DUPLICATED, REPORTED_AS_FAILURE};
use crate::explanation::step::Step;
use crate::explanation::traffic::{quote, segment};

impl WriteTrace<'_> {
    pub(super) fn duplicate(&self) -> Observation {
        let (node, at_us, call) = (self.read.node, self.read.answered_us, &self.disputed.write.call);
        let restart_us = self
            .restart_us(node)
            .filter(|restart_us| self.path.first(node, Stage::Written, *restart_us).is_some());
        if let Some(doubled) = self.doubled_message().filter(|_| restart_us.is_none()) {
            return doubled;
        }
        let mut text = format!("{node} showed {call} twice");
        if let Some(restart_us) = restart_us {
            text = format!(
                "{text} after its restart at {} ms, before which it had stored the write",
                restart_us / 1_000
            );
        }
        Observation::new(DUPLICATED, (node, at_us), text, Suspects::All)
    }

    /// Detects a server that received two similar messages with the write.
    fn doubled_message(&self) -> Option<Observation> {
        let arrivals = self
            .path
            .sightings
            .iter()
            .filter(|one| one.stage == Stage::Received && one.at_us <= self.read.answered_us);
        let (mut seen, mut segments) = (BTreeSet::new(), BTreeSet::new());
        let second = arrivals
            .filter_map(super::path::Sighting::message)
            // TCP delivers a retransmitted segment only once.
            .filter(|one| {
                !matches!(one.content, Some(Content::Bytes { .. }))
                    || segment(one).is_none_or(|own| segments.insert(own.id))
            })
            .find(|one| !seen.insert((&one.node, &one.peer, quote(one, None))))?;
        let (node, sender) = (&second.node, second.peer.as_ref()?);
        let text = format!("{node} received two messages with {} from {sender}", self.disputed.write.call);
        let mut observation = Observation::new(DOUBLED_MESSAGE, (node, second.time), text, Suspects::None);
        observation.cause.steps.push(Step::message(self.run, second, Some(self.disputed.value.to_string())));
        Some(observation)
    }

    /// Describes a write that a later one overtook. The failure keeps its violation's name, which `--known` files list.
    pub(super) fn wrong_order(&self) -> Observation {
        if let Some(mut loss) = self.loss() {
            loss.cause.name = "".into();
            return loss;
        }
        let (node, at_us) = (self.read.node, self.read.answered_us);
        let text = format!(
            "{node} showed {} after a later write; {} had acknowledged it",
            self.disputed.write.call, self.outcome.node
        );
        Observation { is_inconclusive: true, ..Observation::new("", (node, at_us), text, Suspects::All) }
    }

    pub(super) fn rejection(&self) -> Observation {
        let (node, at_us) = (self.outcome.node, self.outcome.answered_us);
        let mut text =
            format!("{node} {} that {} had failed", self.told_client("reported"), self.disputed.write.call);
        let step_down = self.leadership(&self.outcome).and_then(|election| step_down(&self.roles, election));
        if let Some(step_down) = step_down.filter(|change| change.at_us <= at_us) {
            text = if step_down.at_us <= self.outcome.earliest_us {
                format!("{text}, {} it had stepped down", self.outcome.after(step_down.at_us))
            } else {
                format!(
                    "{text} (it stepped down {} the request arrived)",
                    after(self.outcome.arrived_us, step_down.at_us)
                )
            };
        }
        let others = self.other_holders(at_us);
        if !others.is_empty() {
            text = format!("{text}, although {} had received it", self.receivers(&others, at_us));
        } else if let Some(file) = self.claimed_files(node, at_us).first() {
            text = format!("{text}, although it had the write in {file}");
        }
        text += &self.followers_of_old_leader();
        Observation::new(REPORTED_AS_FAILURE, (node, at_us), text, Suspects::None)
    }
}
