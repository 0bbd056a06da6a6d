//! Rules about a write that took effect twice, too late, or although it had failed.

use std::collections::{BTreeMap, BTreeSet};

use squall_engine::facts::Content;
use squall_report::Stage;

use super::clauses;
use crate::explanation::facts::disputed::Anomaly;
use crate::explanation::facts::traffic::{quote, segment};
use crate::explanation::facts::write_trace::WriteTrace;
use crate::explanation::hypothesis::{Hypothesis, Kind, Suspects};
use crate::explanation::statement::say;
use crate::explanation::step::Step;
use crate::explanation::words::after;

pub(super) fn duplicate(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    if write.disputed.anomaly != Anomaly::Duplicated {
        return None;
    }
    let (node, call) = (write.read.node, &write.disputed.write.call);
    let restart = write.restart(node).and_then(|boot| {
        let (stored, at_ms) = (write.path.first(node, Stage::Written, boot.time_us)?, boot.time_us / 1_000);
        let clause = say!(" after its restart at {at_ms} ms, before which it had stored the write");
        Some(clause.citing([Step::of_write(write, stored), Step::restart(write, boot)]))
    });
    if restart.is_none()
        && let Some(hypothesis) = doubled_message(write)
    {
        return Some(hypothesis);
    }
    Some(Hypothesis::new(
        Kind::Duplicated,
        (node, write.read.response.time),
        say!("{node} showed {call} twice{}", restart),
    ))
}

/// Detects a server that received two similar messages with the write.
fn doubled_message(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    let (mut seen, mut segments) = (BTreeMap::new(), BTreeSet::new());
    for fact in write
        .path
        .facts
        .iter()
        .filter(|one| one.stage == Stage::Received && one.at_us <= write.read.response.time)
    {
        let Some(message) = fact.message() else { continue };
        // TCP delivers a retransmitted segment only once.
        let is_stream = matches!(message.content, Some(Content::Bytes { .. }));
        if is_stream && segment(message).is_some_and(|own| !segments.insert(own.id)) {
            continue;
        }
        if let Some(first) = seen.insert((fact.node, &message.peer, quote(message, None)), fact) {
            let (node, sender, call) = (fact.node, message.peer.as_ref()?, &write.disputed.write.call);
            let sentence = say!("{node} received two messages with {call} from {sender}");
            let sentence = sentence.citing([first, fact].map(|fact| Step::of_write(write, fact)));
            return Some(
                Hypothesis::new(Kind::DoubledMessage, (node, fact.at_us), sentence)
                    .suspecting(Suspects::None),
            );
        }
    }
    None
}

/// Describes a write that a later one overtook.
pub(super) fn wrong_order(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    let (node, writer, call) = (write.read.node, write.outcome.node, &write.disputed.write.call);
    let sentence = say!("{node} showed {call} after a later write; {writer} had acknowledged it");
    (write.disputed.anomaly == Anomaly::Overtaken)
        .then(|| Hypothesis::new(Kind::Unnamed, (node, write.read.response.time), sentence).inconclusive())
}

pub(super) fn rejection(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    if write.disputed.anomaly != Anomaly::Rejected {
        return None;
    }
    let (run, outcome, call) = (write.run, &write.outcome, &write.disputed.write.call);
    let (node, at_us) = (outcome.node, outcome.response.time);
    let step_down = outcome.leadership(run).and_then(|election| run.step_down(election));
    let step_down = step_down.filter(|change| change.at_us <= at_us).map(|change| {
        let clause = if change.at_us <= outcome.earliest_us {
            say!(", {} it had stepped down", outcome.after(change.at_us))
        } else {
            say!(" (it stepped down {} the request arrived)", after(outcome.request.time, change.at_us))
        };
        clause.citing([Step::role(run, change)])
    });
    let (others, files) = (write.other_holders(at_us), clauses::files(write, node, at_us));
    let copies = if others.is_empty() {
        (!files.text.is_empty()).then(|| say!(", although it had the write in {}", files))
    } else {
        Some(say!(", although {}", clauses::had_received(write, &others, at_us)))
    };
    let sentence = say!(
        "{node} {} that {call} had failed{}{}{}",
        clauses::told_client(write, "reported"),
        step_down,
        copies,
        clauses::followers_of_old_leader(write),
    );
    Some(Hypothesis::new(Kind::EffectReportedAsFailure, (node, at_us), sentence).suspecting(Suspects::None))
}
