//! The write that a violation is about, with its path and the two responses that disagree about it.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::{CheckKind, Violation};
use squall_engine::facts::{Loss, ServerEvent, ServerEventKind, TraceEvent, TraceStep};
use squall_report::Stage;

use super::disputed::{Anomaly, Disputed, traceable_values, writers};
use super::exchange::{Exchange, Marks};
use super::path::{Id, Path};
use super::{RecordedRun, STEP_US, traffic};
use crate::observed::roles::RoleChange;

/// The visibility of written values in the messages between servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Visibility {
    Visible,
    /// Values have reached other servers unseen, so their absence from a message means nothing.
    Hidden,
    /// No value is known to have reached another server.
    Unreplicated,
}

pub(crate) struct WriteTrace<'a> {
    pub(crate) run: &'a RecordedRun<'a>,
    pub(crate) disputed: Disputed<'a>,
    pub(crate) path: Path<'a>,
    /// The response from which a client learned the write's outcome.
    pub(crate) outcome: Exchange<'a>,
    /// The response that contradicts that outcome.
    pub(crate) read: Exchange<'a>,
    /// The servers that exchange written values, which excludes monitors and arbiters.
    pub(crate) replicas: BTreeSet<&'a str>,
    pub(crate) in_messages: Visibility,
    /// True if most acknowledged values of the run appear in files. If not, absence means nothing.
    pub(crate) shows_files: bool,
}

impl<'a> WriteTrace<'a> {
    /// Returns `None` if the violation is not about one write with a traceable value, or the trace does not reach it.
    pub(crate) fn new(run: &'a RecordedRun<'a>, violation: &Violation) -> Option<Self> {
        if violation.is_from(CheckKind::Application) {
            return None;
        }
        let disputed = Disputed::find(run, violation)?;
        let marks = if disputed.is_own_witness() {
            Marks::Write(disputed.value)
        } else {
            Marks::of_read(disputed.witness, run)
        };
        let outcome = Exchange::of(run, disputed.witness, &marks)?;
        let read = Exchange::of(run, disputed.reader, &Marks::of_read(disputed.reader, run))?;
        let (id, times) = (Id::new(disputed.value.to_string()), (disputed.write.invoked_us, u64::MAX));
        let mut path = Path::new(run, id, times, &client_messages(run, &disputed, &outcome));

        let (mut replicas, mut sent) = (BTreeSet::from([outcome.node]), BTreeSet::new());
        for entry in run.traffic.between_servers(0, u64::MAX).filter(|entry| entry.what != TraceStep::Drop) {
            let values = traffic::values(entry);
            if values.iter().any(|value| disputed.acknowledged.binary_search(value).is_ok()) {
                replicas.insert(&entry.node);
                replicas.extend(entry.peer.as_deref());
            }
            sent.extend(values.iter());
        }
        let is_cut = |at_us: Option<u64>| at_us.is_some_and(|at_us| at_us <= read.response.time);
        let changes = match &run.outcome.stored_values {
            Some(stored) if !is_cut(stored.incomplete_from_us) => &stored.changes[..],
            _ => {
                path.facts.retain(|fact| fact.file().is_none());
                &[]
            }
        };
        let stored: BTreeSet<&u32> = changes.iter().flat_map(|change| &change.values.added).collect();
        let stored_count = disputed.acknowledged.iter().filter(|value| stored.contains(value)).count();
        let shows_files = 2 * stored_count > disputed.acknowledged.len();
        let in_messages = visibility(run, &sent);
        Some(Self { run, disputed, path, outcome, read, replicas, in_messages, shows_files })
    }

    pub(crate) fn shows_messages(&self) -> bool {
        self.in_messages == Visibility::Visible
    }

    pub(crate) fn is_majority(&self, servers: usize) -> bool {
        2 * servers > self.replicas.len()
    }

    /// Returns the first election of another server that followed that of an exchange's server, up to `to_us`.
    pub(crate) fn replacement(&self, exchange: &Exchange<'_>, to_us: u64) -> Option<[&'a RoleChange; 2]> {
        let election = exchange.leadership(self.run)?;
        Some([election, self.run.successors(election, to_us).next()?])
    }

    /// Returns a server's last restart between the write and the read.
    pub(crate) fn restart(&self, node: &str) -> Option<&'a ServerEvent> {
        self.run.boot(node, self.disputed.write.invoked_us, self.read.response.time)
    }

    /// Returns true if a server had the write in a file or, if files do not show values, had received it.
    pub(crate) fn has_copy(&self, node: &str, at_us: u64) -> bool {
        if self.shows_files {
            !self.path.files(node, at_us).is_empty()
        } else {
            self.path.first_copy(node, at_us).is_some()
        }
    }

    /// Returns the servers that had the write by `at_us`, except the one that acknowledged it. Passing a client's
    /// request on does not count.
    pub(crate) fn other_holders(&self, at_us: u64) -> Vec<&'a str> {
        let holders = self.path.holders(at_us).into_iter();
        holders
            .filter(|node| *node != self.outcome.node && self.path.first_copy(node, at_us).is_some())
            .collect()
    }

    /// Returns the servers that got the write, and from which the acknowledging server heard afterwards.
    pub(crate) fn confirmers(&self) -> Vec<&'a str> {
        let mut others = self.other_holders(self.outcome.response.time);
        others.retain(|other| self.confirmation(other).is_some());
        others
    }

    /// Returns the first message that a server sent to the acknowledging one after it had got the write.
    pub(crate) fn confirmation(&self, node: &str) -> Option<&'a TraceEvent> {
        let to_us = self.outcome.response.time;
        self.run.traffic.delivery((node, self.outcome.node), self.path.first_copy(node, to_us)?.at_us, to_us)
    }

    /// Returns the server whose message prompted the write's acknowledgement. What prompted a read confirms no write.
    pub(crate) fn prompter(&self) -> Option<&'a str> {
        if self.disputed.is_own_witness() {
            self.outcome.trigger(&self.run.traffic)?.peer.as_deref()
        } else {
            None
        }
    }

    /// Returns true if the write outlived a server's crash at `at_us` in a file that the crash left intact, and `None`
    /// if the server's files could not be searched.
    pub(crate) fn survives(&self, node: &str, at_us: u64) -> Option<bool> {
        // If the value was never fsynced and its file lost data, that may be the rest of its record.
        let is_torn = |file: &&str| {
            self.path.first(node, Stage::Fsynced, at_us).is_none()
                && self.loss_of(node, file, at_us).is_some()
        };
        self.shows_files.then(|| !self.path.files(node, at_us + STEP_US).iter().all(is_torn))
    }

    /// Returns what a server's power loss at `at_us` discarded from a file.
    pub(crate) fn loss_of(&self, node: &str, file: &str, at_us: u64) -> Option<&'a Loss> {
        self.run.events_of(node, at_us, at_us).find_map(|event| match &event.what {
            ServerEventKind::Lost(loss) if loss.name() == Some(file) => Some(loss),
            _ => None,
        })
    }

    /// Returns the time by which crashes had erased the write from every server that ever had it, if they did.
    pub(crate) fn erased_us(&self) -> Option<u64> {
        let to_us = self.read.response.time;
        self.path.holders(to_us).into_iter().try_fold(self.outcome.response.time, |latest_us, node| {
            let crash = self.run.crash(node, self.path.on(node, to_us).next_back()?.at_us, to_us)?;
            (!self.survives(node, crash.time_us)?).then_some(latest_us.max(crash.time_us))
        })
    }
}

/// Returns the arrival of the write's request, and its acknowledgement if it had one.
fn client_messages<'a>(
    run: &RecordedRun<'a>,
    disputed: &Disputed<'_>,
    outcome: &Exchange<'a>,
) -> Vec<(Stage, &'a TraceEvent)> {
    let (write, traffic) = (disputed.write, &run.traffic);
    if disputed.is_own_witness() {
        let both = [(Stage::Received, outcome.request), (Stage::Acknowledged, outcome.response)];
        return both[..if disputed.anomaly == Anomaly::Rejected { 1 } else { 2 }].to_vec();
    }
    // After a redirect, the last server that got the request is the one that executed it.
    let during =
        traffic.within(write.invoked_us, outcome.request.time.min(write.ended_us.unwrap_or(u64::MAX)));
    let client = Some(format!("c{}", write.client));
    let request = during.iter().rfind(|entry| {
        let is_redirected =
            traffic.client_connection(entry).is_some() && entry.peer.as_ref() == write.asked.last();
        traffic.is_received(entry)
            && (entry.peer == client || is_redirected)
            && traffic::values(entry).contains(&disputed.value)
    });
    request.map(|request| (Stage::Received, request)).into_iter().collect()
}

/// Compares the values that were `sent` between servers with those that two servers have stored, taken or returned.
fn visibility(run: &RecordedRun<'_>, sent: &BTreeSet<u32>) -> Visibility {
    let mut holders: BTreeMap<u32, BTreeSet<&str>> = BTreeMap::new();
    for change in run.outcome.stored_values.iter().flat_map(|stored| &stored.changes) {
        for value in &change.values.added {
            holders
                .entry(*value)
                .or_default()
                .extend(run.outcome.nodes.get(change.server).map(String::as_str));
        }
    }
    for (success, answer) in run.operations.iter().filter_map(|one| one.success.zip(one.answer.as_ref())) {
        for value in traceable_values(&run.outcome.lines[success].value) {
            holders.entry(value).or_default().insert(&answer.server);
        }
    }
    // The pages of a database have numbers that look like written values by chance.
    let written = writers(run);
    holders.retain(|value, _| written.contains_key(value));
    let seen = holders.keys().filter(|value| sent.contains(value)).count();
    let unseen = holders.iter().filter(|(value, nodes)| nodes.len() > 1 && !sent.contains(value)).count();
    match (seen, unseen) {
        (0, 0) => Visibility::Unreplicated,
        _ if seen > unseen => Visibility::Visible,
        _ => Visibility::Hidden,
    }
}
