//! Rules about a server that answered without a write that the cluster still had.

use super::{clauses, lost, replicas};
use crate::explanation::facts::disputed::{Anomaly, Fate};
use crate::explanation::facts::write_trace::WriteTrace;
use crate::explanation::hypothesis::{Hypothesis, Kind, Suspects};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;
use crate::explanation::words::after;

pub(super) fn stale_read(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    let Anomaly::Missing(fate) = write.disputed.anomaly else { return None };
    let (run, node, at_us, writer) =
        (write.run, write.read.node, write.read.response.time, write.outcome.node);
    let leadership = write.read.leadership(run);
    let replacement =
        if writer == node { None } else { write.replacement(&write.read, write.outcome.response.time) };
    let has_survived = match fate {
        _ if replacement.is_some() => fate != Fate::Lost || write.has_copy(writer, at_us),
        Fate::Survived => true,
        Fate::Unknown => {
            leadership.is_none() && clauses::consultation(write).is_some() && write.erased_us().is_none()
        }
        Fate::Unconverged | Fate::Diverged | Fate::Lost => false,
    };
    if !has_survived {
        return None;
    }
    let restart = write.restart(node);
    let situation = match (replacement, leadership, restart) {
        (Some(elections), ..) => Some(clauses::superseded(write, &write.read, elections)),
        (None, Some(own), _) if own.at_us >= write.outcome.response.time => {
            Some(say!("{} it had become leader", after(own.at_us, at_us)).citing([Step::role(run, own)]))
        }
        (.., Some(boot)) => {
            Some(say!("{} its restart", after(boot.time_us, at_us)).citing([Step::restart(write, boot)]))
        }
        _ => run.elections(0, at_us).next_back().filter(|last| last.node != node).map(|last| {
            say!("when the last elected leader was {}", last.node.clone()).citing([Step::role(run, last)])
        }),
    };
    let early = if replacement.is_none() { clauses::unreplicated(write) } else { None };
    let kind = if early.is_some() { Kind::StaleReadBeforeReplication } else { Kind::StaleRead };
    let sentence = say!(
        "{node} served a stale read{}{}; {writer} had already {}{}{}",
        clauses::while_partitioned(write, &write.read),
        situation.map(|clause| say!(", {}", clause)),
        clauses::acknowledged(write),
        early.map(|clause| say!(" {}", clause)),
        clauses::state_of_reader(write).map(|state| say!(". {node} {}", state)),
    );
    let suspects = match restart {
        // The crash took nothing that the read needed: the write stayed in a file, and later reads have it.
        Some(boot) if fate == Fate::Survived && !write.path.files(node, boot.time_us).is_empty() => {
            Suspects::None
        }
        Some(_) if replacement.is_none() => Suspects::All,
        _ if run.outcome.nodes.len() == 1 => Suspects::All,
        _ => Suspects::None,
    };
    Some(Hypothesis::new(kind, (node, at_us), sentence).suspecting(suspects))
}

/// An eventually consistent system may acknowledge a write before it replicates it, but must not stay that way.
pub(super) fn unconverged_replica(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    (write.disputed.anomaly == Anomaly::Missing(Fate::Unconverged)).then(|| divergence(write))
}

pub(super) fn diverged_replica(write: &WriteTrace<'_>) -> Option<Hypothesis> {
    // The reads through a proxy do not show the state of one server.
    if write.disputed.anomaly != Anomaly::Missing(Fate::Diverged) || write.read.proxy.is_some() {
        return None;
    }
    let drops = [lost::removal(write), lost::leader_without_write(write)];
    let own = drops.into_iter().flatten().find(|hypothesis| hypothesis.party == write.read.node);
    Some(own.unwrap_or_else(|| divergence(write)))
}

fn divergence(write: &WriteTrace<'_>) -> Hypothesis {
    let (node, at_us, call) = (write.read.node, write.read.response.time, &write.disputed.write.call);
    let restart = write.restart(node).map(|boot| {
        Statement::from(format!("had restarted at {} ms", boot.time_us / 1_000))
            .citing([Step::restart(write, boot)])
    });
    let mut hypothesis = Hypothesis::new(
        Kind::DivergedReplica,
        (node, at_us),
        say!("{node} still lacks {call} at the end of the run"),
    );
    if let Some(state) = Statement::all([clauses::progress(write, node, at_us), restart]) {
        let at_ms = at_us / 1_000;
        hypothesis.sentences.push(say!("when it answered without it at {at_ms} ms, it {}", state));
    }
    if !write.disputed.witness.is_write {
        // The server that has the write may be the one that is wrong.
        let other = write.outcome.node;
        hypothesis.sentences.push(say!("earlier, {other} had returned the value to a reader"));
    }
    replicas::with_stall(hypothesis, write.run, node)
}
