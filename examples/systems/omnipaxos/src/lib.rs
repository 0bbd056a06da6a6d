//! A replicated log built on OmniPaxos, with the storage and configuration that the library requires.

use std::cell::RefCell;
use std::fmt::Debug;
use std::rc::Rc;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, NoSnapshot, StopSign, Storage, StorageOp, StorageResult};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};

/// A log entry.
#[derive(Clone, Debug)]
pub struct Command<T>(pub T);

impl<T: Clone + Debug> Entry for Command<T> {
    type Snapshot = NoSnapshot;
}

/// An update to the durable state.
#[derive(Clone, Debug)]
pub enum Change<T> {
    /// Replaces the log entries from the given index onward.
    Entries(usize, Vec<Command<T>>),
    Promise(Ballot),
    Accepted(Ballot),
    Decided(usize),
}

/// A replica. After each library call, persist its changes, then send its messages and execute its commands.
pub struct ReplicatedLog<T: Clone + Debug> {
    pub paxos: OmniPaxos<Command<T>, Journal<T>>,
    changes: Rc<RefCell<Vec<Change<T>>>>,
    executed: usize,
}

impl<T: Clone + Debug> ReplicatedLog<T> {
    /// Starts a replica by replaying the changes stored on its disk.
    pub fn new(pid: u64, nodes: Vec<u64>, disk: impl Iterator<Item = Change<T>>) -> Self {
        let changes = Rc::default();
        let mut journal = Journal {
            log: Vec::new(),
            promise: None,
            accepted: None,
            decided: 0,
            changes: Rc::clone(&changes),
        };
        disk.for_each(|change| journal.apply(change));
        let cluster = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
        let server = ServerConfig {
            pid,
            election_tick_timeout: 10,
            resend_message_tick_timeout: 10,
            buffer_size: 64,
            ..ServerConfig::default()
        };
        Self {
            paxos: cluster.build_for_server(server, journal).expect("a valid configuration"),
            changes,
            executed: 0,
        }
    }

    pub fn take_changes(&mut self) -> Vec<Change<T>> {
        self.changes.take()
    }

    pub fn take_messages(&mut self) -> Vec<Message<Command<T>>> {
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        messages
    }

    pub fn take_decided(&mut self) -> Vec<T> {
        let entries = self.paxos.read_decided_suffix(self.executed).unwrap_or_default();
        self.executed += entries.len();
        let command = |entry| match entry {
            LogEntry::Decided(Command(command)) => command,
            other => panic!("the decided part of the log has {other:?}"),
        };
        entries.into_iter().map(command).collect()
    }
}

/// A replica's in-memory state and its unpersisted changes. Snapshots and reconfiguration are not supported.
pub struct Journal<T> {
    log: Vec<Command<T>>,
    promise: Option<Ballot>,
    accepted: Option<Ballot>,
    decided: usize,
    changes: Rc<RefCell<Vec<Change<T>>>>,
}

impl<T: Clone> Journal<T> {
    fn apply(&mut self, change: Change<T>) {
        match change {
            Change::Entries(from, entries) => {
                self.log.truncate(from);
                self.log.extend(entries);
            }
            Change::Promise(ballot) => self.promise = Some(ballot),
            Change::Accepted(ballot) => self.accepted = Some(ballot),
            Change::Decided(index) => self.decided = index,
        }
    }

    fn change(&mut self, change: Change<T>) -> StorageResult<()> {
        self.changes.borrow_mut().push(change.clone());
        self.apply(change);
        Ok(())
    }
}

impl<T: Clone + Debug> Storage<Command<T>> for Journal<T> {
    fn write_atomically(&mut self, operations: Vec<StorageOp<Command<T>>>) -> StorageResult<()> {
        operations.into_iter().try_for_each(|operation| match operation {
            StorageOp::AppendEntry(entry) => self.append_entry(entry),
            StorageOp::AppendEntries(entries) => self.append_entries(entries),
            StorageOp::AppendOnPrefix(from, entries) => self.append_on_prefix(from, entries),
            StorageOp::SetPromise(ballot) => self.set_promise(ballot),
            StorageOp::SetDecidedIndex(index) => self.set_decided_idx(index),
            StorageOp::SetAcceptedRound(ballot) => self.set_accepted_round(ballot),
            other => Err(format!("not supported: {other:?}").into()),
        })
    }

    fn append_entry(&mut self, entry: Command<T>) -> StorageResult<()> {
        self.append_entries(vec![entry])
    }

    fn append_entries(&mut self, entries: Vec<Command<T>>) -> StorageResult<()> {
        self.append_on_prefix(self.log.len(), entries)
    }

    fn append_on_prefix(&mut self, from: usize, entries: Vec<Command<T>>) -> StorageResult<()> {
        self.change(Change::Entries(from, entries))
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.change(Change::Promise(ballot))
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.change(Change::Accepted(ballot))
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.change(Change::Decided(index))
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.promise)
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.accepted)
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.decided)
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command<T>>> {
        Ok(self.log.get(from..to).unwrap_or_default().to_vec())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command<T>>> {
        self.get_entries(from, self.log.len())
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.log.len())
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(0)
    }

    fn get_snapshot(&self) -> StorageResult<Option<NoSnapshot>> {
        Ok(None)
    }

    fn set_stopsign(&mut self, _: Option<StopSign>) -> StorageResult<()> {
        Err("this log has one configuration".into())
    }

    fn trim(&mut self, _: usize) -> StorageResult<()> {
        Err("this log is never compacted".into())
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.trim(index)
    }

    fn set_snapshot(&mut self, _: Option<NoSnapshot>) -> StorageResult<()> {
        Err("this log has no snapshots".into())
    }
}
