//! Explains a violation by following one write through the cluster, without knowing the protocol.
//!
//! [`disputed`] picks the write from the history, and [`path`] finds its value in messages and files. [`stale`],
//! [`lost`] and [`unexpected`] then say which node did what. They state only observations, and conclude nothing from the
//! absence of a value unless the run's other values are visible.

mod assertion;
mod caveats;
mod disputed;
mod exchange;
mod ids;
mod jobs;
mod lost;
mod path;
mod stale;
mod steps;
mod storage;
mod stuck;
mod table;
mod unexpected;

use squall_checker::{CheckKind, Violation};
use squall_engine::facts::{ServerEvent, TraceStep};
use squall_engine::nemesis::{FaultSpec, PartitionFaultSpec};

use super::cause::Cause;
use super::record::{RecordedOperation, RecordedRun, STEP_US, events_of};
use super::traffic::{REACTION_US_MAX, Traffic};
use super::words::{after, listed, sentence_about};
use crate::claims::Claim;
use crate::observed::roles::{RoleChange, role_changes};
use disputed::Anomaly;
use exchange::{Exchange, Marks, elections, step_down, successors};
use path::{Path, Stage};

pub(super) use assertion::FailedAssertion;
pub(super) use disputed::Disputed;
pub(crate) use disputed::traceable_values;
pub(super) use exchange::responder;
pub(super) use stuck::stuck_write;
pub(crate) use table::{WritePath, write_path};

/// A write that a violation is about, and everything that the run shows about it.
pub(super) struct WriteTrace<'a> {
    run: &'a RecordedRun<'a>,
    disputed: Disputed<'a>,
    traffic: &'a Traffic<'a>,
    path: Path<'a>,
    roles: Vec<RoleChange>,
    /// The response from which a client learned the write's outcome.
    outcome: Exchange<'a>,
    /// The response that contradicts that outcome.
    read: Exchange<'a>,
}

/// An observed action of a node on a write.
pub(super) struct Observation {
    /// The description. Its list of steps is complete.
    pub(super) cause: Cause,
    pub(super) suspects: Suspects,
    /// True if nothing stood out before the wrong response, so that the description does not explain it.
    pub(super) is_inconclusive: bool,
}

/// The underlying causes that are compatible with an observation, and so deserve counterfactual runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Suspects {
    /// The node misbehaved, whichever fault gave it the opportunity.
    None,
    /// The loss of the write from a file, which the observation already describes.
    LostWrite,
    /// The loss of other data, such as a vote.
    LostData,
    All,
}

impl Observation {
    fn new(name: &'static str, (node, at_us): (&str, u64), text: String, suspects: Suspects) -> Self {
        Self {
            cause: Cause { name: name.into(), ..Cause::new(node.into(), text, at_us) },
            suspects,
            is_inconclusive: false,
        }
    }
}

impl<'a> WriteTrace<'a> {
    /// Returns `None` if the violation is not about one write with a traceable value, or the trace does not reach it.
    pub(super) fn new(run: &'a RecordedRun<'a>, violation: &Violation) -> Option<Self> {
        let disputed =
            Disputed::find(run, violation).filter(|_| !violation.is_from(CheckKind::Application))?;
        let (traffic, roles) = (&run.traffic, role_changes(run.outcome));
        let marks = if disputed.is_own_witness() {
            Marks::Write(disputed.value)
        } else {
            Marks::of_read(disputed.witness, run)
        };
        let outcome = Exchange::of(disputed.witness, &marks, traffic, &roles)?;
        let read = Exchange::of(disputed.reader, &Marks::of_read(disputed.reader, run), traffic, &roles)?;
        let path = Path::new(run, &disputed, traffic, &outcome, read.answered_us);
        Some(Self { run, disputed, traffic, path, roles, outcome, read })
    }

    pub(super) fn write(&self) -> &'a RecordedOperation {
        self.disputed.write
    }

    pub(super) fn reader(&self) -> &'a RecordedOperation {
        self.disputed.reader
    }

    pub(super) fn observe(&self) -> Observation {
        let mut observation = match self.disputed.anomaly {
            Anomaly::Duplicated => self.duplicate(),
            Anomaly::Rejected => self.rejection(),
            Anomaly::Overtaken => self.wrong_order(),
            Anomaly::Missing(fate) => {
                self.stale_read(fate).or_else(|| self.loss()).unwrap_or_else(|| self.absence(fate))
            }
        };
        for step in self.responses() {
            self.run.claim(step.at_us, step.claim);
        }
        let cause = &mut observation.cause;
        let caveats = self.caveats(cause);
        cause.steps = self.steps(cause);
        let sentences =
            [cause.text.clone()].into_iter().chain(caveats).chain(self.two_leaders()).chain(self.limits());
        cause.text = sentences.map(|text| self.sentence(&text)).collect::<Vec<_>>().join(" ");
        observation
    }

    /// Says so if another server announced its leadership for the term in which the write was acknowledged.
    fn two_leaders(&self) -> Option<String> {
        let own = self.leadership(&self.outcome)?;
        let term = own.term.filter(|_| self.successor(own, self.outcome.arrived_us).is_none())?;
        let mut elections = elections(&self.roles, 0, self.read.answered_us);
        let other = elections.find(|other| other.term == own.term && other.node != own.node)?;
        let (first, second) = if own.at_us < other.at_us { (own, other) } else { (other, own) };
        let text =
            format!("{} and {} both announced that they were leader in term {term}", first.node, second.node);
        let nodes = self.run.outcome.nodes.iter().map(String::as_str);
        let crashed: Vec<_> =
            nodes.filter(|node| self.crash(node, first.at_us, second.at_us).is_some()).collect();
        // Paxos allows two leaders with one round number, so this is notable only if a server may have forgotten its vote.
        (!crashed.is_empty()).then(|| format!("{text}; {} crashed in between", listed(&crashed)))
    }

    /// Says where the write could not be followed, if that matters for this run.
    fn limits(&self) -> Vec<String> {
        let mut limits = Vec::new();
        if !self.path.shows_messages && self.traffic.between_servers(0, u64::MAX).next().is_some() {
            limits.push("most written values do not appear in messages between servers, which may encode, compress or encrypt them".into());
        }
        let (from_us, to_us) = (self.disputed.write.invoked_us, self.read.answered_us);
        let has_crash = self.run.outcome.nodes.iter().any(|node| self.crash(node, from_us, to_us).is_some());
        if let Some(stored) = self
            .run
            .outcome
            .stored_values
            .as_ref()
            .filter(|_| has_crash && !self.path.shows_files && self.run.outcome.proof.is_none())
        {
            limits.push(match stored.incomplete_from_us {
                Some(at_us) => format!("files were searched for values only until {} ms", at_us / 1_000),
                None => "most written values do not appear in any file: they may be kept in memory, or stored compressed or encrypted".into(),
            });
        }
        limits
    }

    fn sentence(&self, text: &str) -> String {
        sentence_about(&self.run.outcome.nodes, text)
    }

    /// Describes how a client learned that the write had taken effect: `acknowledged write k1 9000082`.
    fn acknowledged(&self) -> String {
        let call = &self.disputed.write.call;
        if self.disputed.is_own_witness() {
            self.told_client(&format!("acknowledged {call}"))
        } else {
            format!("returned the value of {call} to a reader")
        }
    }

    /// Marks an action as inferred if another server passed the write's outcome on to the client.
    fn told_client(&self, action: &str) -> String {
        self.outcome.proxy.map_or_else(
            || action.into(),
            |(proxy, _)| {
                format!(
                    "apparently {action} through {proxy} (which answered after a message from {})",
                    self.outcome.node
                )
            },
        )
    }

    /// Returns the servers in a list, and claims that they had received the write by `at_us`.
    fn receivers(&self, nodes: &[&str], at_us: u64) -> String {
        nodes.iter().for_each(|node| self.claim_receipt(node, at_us, true));
        listed(nodes)
    }

    fn claim_receipt(&self, node: &str, at_us: u64, has: bool) {
        self.run.claim(at_us, Claim::HasReceived { node: node.into(), value: self.disputed.value, has });
    }

    /// Returns the files of a server that contain the write, and claims that no other does.
    fn claimed_files(&self, node: &str, at_us: u64) -> Vec<&'a str> {
        let found = self.path.files(node, at_us);
        let files = found.iter().copied().map(Into::into).collect();
        if self.path.shows_files {
            self.run.claim(at_us, Claim::Holds { node: node.into(), value: self.disputed.value, files });
        }
        found
    }

    /// Returns the election that made a server leader, if it was leader at some time while it served a request.
    fn leadership(&self, exchange: &Exchange<'_>) -> Option<&RoleChange> {
        exchange.leadership(self.traffic, &self.roles)
    }

    /// Returns the first election of another server that followed `election`, up to `to_us`.
    fn successor(&self, election: &RoleChange, to_us: u64) -> Option<&RoleChange> {
        successors(&self.roles, election, to_us).next()
    }

    /// Returns a server's first crash within a time range.
    fn crash(&self, node: &str, from_us: u64, to_us: u64) -> Option<&'a ServerEvent> {
        events_of(self.run.outcome, node, from_us, to_us).find(|event| event.what.is_crash())
    }

    /// Returns ` while it was partitioned from n1 and n2` if a partition that was active during a request dropped
    /// messages of its server, and an empty string otherwise.
    fn while_partitioned(&self, exchange: &Exchange<'_>) -> String {
        // A flapping link may have been connected at that time.
        let partitions = self.run.faults(exchange.answered_us + 1, exchange.answered_us).filter(|fault| {
            matches!(&fault.fault, Some(FaultSpec::Partition(own)) if !matches!(own, PartitionFaultSpec::Flapping { .. }))
        });
        let has_one_way = partitions.clone().any(|fault| {
            matches!(
                fault.fault,
                Some(FaultSpec::Partition(PartitionFaultSpec::Mute { .. } | PartitionFaultSpec::Deaf { .. }))
            )
        });
        let dropped = partitions.flat_map(|fault| {
            let during = self.traffic.within(fault.start_us, fault.end_us.unwrap_or(u64::MAX)).iter();
            during.filter(|entry| {
                matches!(entry.what, TraceStep::Send | TraceStep::Drop) && entry.faults.contains(&fault.id)
            })
        });
        let links = dropped.filter_map(|entry| Some([entry.node.as_str(), entry.peer.as_deref()?]));
        let mut peers: Vec<&str> = links.filter(|ends| ends.contains(&exchange.node)).flatten().collect();
        peers.retain(|peer| *peer != exchange.node && self.traffic.is_server(peer));
        peers.sort_unstable();
        peers.dedup();
        for peer in &peers {
            self.run.claim(
                exchange.answered_us,
                Claim::Partitioned { node: exchange.node.into(), peer: (*peer).into() },
            );
        }
        let direction = if has_one_way { ", in at least one direction" } else { "" };
        if peers.is_empty() {
            String::new()
        } else {
            format!(" while it was partitioned from {}{direction}", listed(&peers))
        }
    }

    /// Describes how far the write had come on a server by `at_us`: `had fsynced it in wal`.
    fn progress(&self, node: &str, at_us: u64) -> Option<String> {
        let files = self.claimed_files(node, at_us);
        Some(if !files.is_empty() {
            format!("had the write in {}", listed(&files))
        } else if self.path.first(node, Stage::Received, at_us).is_some() {
            // That goes without saying for the server that acknowledged it.
            (node != self.outcome.node).then(|| self.claim_receipt(node, at_us, true))?;
            "had received the write".into()
        } else {
            self.path.shows_messages.then(|| self.claim_receipt(node, at_us, false))?;
            "had not received the write from another server".into()
        })
    }

    /// Says how a leader had been superseded when it answered. A server can also announce an old term after a newer one began.
    fn superseded(&self, election: &RoleChange, successor: &RoleChange, exchange: &Exchange<'_>) -> String {
        self.run.claim(
            exchange.arrived_us,
            Claim::StaleLeader { election: election.clone(), successor: successor.clone() },
        );
        match election.term.zip(successor.term).filter(|_| successor.at_us < election.at_us) {
            Some((own, newer)) => format!(
                "as leader in term {own}, which it announced after {} had announced term {newer}",
                successor.node
            ),
            None => {
                format!("{} {} had replaced it as leader", exchange.after(successor.at_us), successor.node)
            }
        }
    }
}
