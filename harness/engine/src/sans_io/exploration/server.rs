//! Adapts a sans-IO node to the model checker, with the same disk and connection semantics as in a trial.
//!
//! The explorer treats every written record as durable. This adapter therefore buffers records until their fsync
//! completes, which is a separate step. A crash loses all buffered records.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

use squall_model::explored::Explored;
use squall_model::node::{Effects, Input, Micros, Never, Node, NodeId, Output, Stored, SyncRequest, Write};

use crate::sans_io::RequestId;
use crate::sans_io::host::{Host, HostConfig, SansIoTimer};
use crate::sans_io::message::SansIoMessage;

use super::Explorable;
use super::message::{Content, Message};

/// A record on the disk of a server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Record<R> {
    Own(R),
    /// Marks a request as received, so that it is never delivered again, even after a crash.
    Request(RequestId),
}

/// The tick timer, which is a server's only timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Tick;

/// An in-flight fsync.
#[derive(Clone, PartialEq, Eq, Hash)]
struct PendingSync<R, M> {
    records: Vec<R>,
    /// The messages held until the fsync completes, or `None` if the fsync does not block later messages.
    held: Option<Vec<(NodeId, M)>>,
    flushed: Option<SansIoTimer>,
}

#[derive(Clone)]
pub(super) struct Server<N: Explorable> {
    pub(super) host: Host<N>,
    requests: BTreeSet<RequestId>,
    unsynced: Vec<N::Record>,
    syncs: VecDeque<PendingSync<N::Record, Message<N>>>,
    /// The incarnation, and the number of fsyncs completed in it.
    synced: (u64, u64),
}

impl<N: Explorable> Server<N> {
    fn parts(&self) -> impl Eq + Hash {
        (&self.host, &self.requests, &self.unsynced, &self.syncs, self.synced)
    }

    /// Passes an input to the node and applies the resulting effects.
    fn step(
        &mut self,
        config: &HostConfig<N>,
        now: Micros,
        input: Input<Host<N>>,
        effects: &mut Effects<Self>,
    ) {
        let mut own = Effects::new();
        self.host.on(config, now, input, &mut own);
        let SyncRequest::Explicit { writes, early_outputs, blocks, then } = own.sync else {
            unreachable!("a sans-IO node requests its syncs")
        };
        let mut covered = (writes == Some(0)).then(|| std::mem::take(&mut self.unsynced));
        for (count, write) in (1..).zip(own.writes) {
            match write {
                Write::Append(record) => self.unsynced.push(record),
                Write::Replace(records) => {
                    self.unsynced.clear();
                    self.syncs.iter_mut().for_each(|sync| sync.records.clear());
                    covered.iter_mut().for_each(Vec::clear);
                    let requests = self.requests.iter().copied().map(Record::Request);
                    effects.replace(records.into_iter().map(Record::Own).chain(requests).collect());
                }
            }
            if writes == Some(count) {
                covered = Some(std::mem::take(&mut self.unsynced));
            }
        }
        let (mut early, mut late) = (Vec::new(), Vec::new());
        for (index, output) in own.outputs.into_iter().enumerate() {
            match output {
                Output::Send { to, message } if index < early_outputs => {
                    early.push((to, Content::SansIo(message).into()))
                }
                Output::Send { to, message } => late.push((to, Content::SansIo(message).into())),
                Output::Event(event) => event.as_failure().into_iter().for_each(|text| effects.event(text)),
                Output::Answer(never) => match never {},
            }
        }
        // If nothing is observable before the fsync completes, its completion need not be a separate step.
        let is_hidden = early.is_empty() && then.is_none() && self.syncs.is_empty();
        self.send(early, effects);
        let Some(records) = covered else { return };
        self.syncs.push_back(PendingSync { records, held: blocks.then_some(late), flushed: then });
        if is_hidden {
            self.end_sync(config, now, effects);
        } else if self.syncs.len() == 1 {
            effects.send(config.id, Content::Synced(self.synced.0, self.synced.1).into());
        }
    }

    fn send(&mut self, messages: Vec<(NodeId, Message<N>)>, effects: &mut Effects<Self>) {
        match self.syncs.iter_mut().rev().find_map(|sync| sync.held.as_mut()) {
            Some(held) => held.extend(messages),
            None => messages.into_iter().for_each(|(to, message)| effects.send(to, message)),
        }
    }

    fn end_sync(&mut self, config: &HostConfig<N>, now: Micros, effects: &mut Effects<Self>) {
        let Some(PendingSync { records, held, flushed }) = self.syncs.pop_front() else { return };
        records.into_iter().for_each(|record| effects.persist(Record::Own(record)));
        held.into_iter().flatten().for_each(|(to, message)| effects.send(to, message));
        if !self.syncs.is_empty() {
            effects.send(config.id, Content::Synced(self.synced.0, self.synced.1).into());
        }
        if let Some(timer) = flushed {
            self.step(config, now, Input::Timer(timer), effects);
        }
    }
}

impl<N: Explorable> Node for Server<N> {
    type Config = HostConfig<N>;
    type Message = Message<N>;
    type Timer = Tick;
    type Record = Record<N::Record>;
    type Invocation = Never;
    type Answer = Never;
    /// The message passed to `Io::fail`.
    type Event = String;

    fn boot(
        config: &HostConfig<N>,
        start: u64,
        disk: &[Stored<Self::Record>],
        effects: &mut Effects<Self>,
    ) -> Self {
        let (mut own, mut requests) = (Vec::new(), BTreeSet::new());
        for stored in disk {
            match stored.record.clone() {
                Some(Record::Request(id)) => _ = requests.insert(id),
                Some(Record::Own(record)) => own.push(Stored::new(record)),
                None => own.push(Stored { record: None, intact: false }),
            }
        }
        effects.arm(Tick, config.tick..=Micros(2 * config.tick.0));
        let host = Host::boot(config, start, &own, &mut Effects::new());
        Self { host, requests, unsynced: Vec::new(), syncs: VecDeque::new(), synced: (start, 0) }
    }

    fn on(&mut self, config: &HostConfig<N>, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let (from, message) = match input {
            Input::Timer(Tick) => {
                effects.arm(Tick, config.tick..=Micros(2 * config.tick.0));
                return self.step(config, now, Input::Timer(SansIoTimer::Tick), effects);
            }
            Input::Message { from, message } => (from, message.value),
        };
        match message {
            Content::Synced(start, number) if (start, number) == self.synced => {
                self.synced.1 += 1;
                self.end_sync(config, now, effects);
            }
            Content::Synced(..) => {}
            Content::SansIo(SansIoMessage::Request(id, _)) if !self.requests.insert(id) => {}
            Content::SansIo(SansIoMessage::Peer { number, .. }) if self.host.is_overtaken(from, number) => {}
            Content::SansIo(message) => {
                if let SansIoMessage::Request(id, _) = message {
                    effects.persist(Record::Request(id));
                }
                self.step(config, now, Input::Message { from, message }, effects);
            }
        }
    }
}

impl<N: Explorable> Explored for Server<N> {}

impl<N: Explorable> PartialEq for Server<N> {
    fn eq(&self, other: &Self) -> bool {
        self.parts() == other.parts()
    }
}

impl<N: Explorable> Eq for Server<N> {}

impl<N: Explorable> Hash for Server<N> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.parts().hash(hasher);
    }
}

impl<N: Explorable> Debug for Server<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("unsynced", &self.unsynced).finish_non_exhaustive()
    }
}
