//! A replicated log built on raft-rs, TiKV's Raft library, with the glue code that the library requires.

use raft::eraftpb::{Entry, HardState, Message};
use raft::storage::MemStorage;
use raft::{Config, RawNode};

/// An update to the durable state.
pub type Record = (Option<HardState>, Vec<Entry>);

/// An action that the caller must complete before starting the next one.
pub enum Step {
    Send(Message),
    /// Make a record durable.
    Persist(Record),
    /// Execute a committed command.
    Execute(Vec<u8>),
}

/// Starts a replica from the records on its disk.
pub fn start(id: u64, voters: Vec<u64>, records: impl Iterator<Item = Record>) -> RawNode<MemStorage> {
    let storage = MemStorage::new_with_conf_state((voters, vec![]));
    records.for_each(|record| remember(&storage, &record));
    let config = Config { id, election_tick: 10, heartbeat_tick: 2, ..Config::default() };
    RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!()))
        .expect("a valid configuration")
}

/// Returns the pending steps, in the order that the library requires.
pub fn steps(node: &mut RawNode<MemStorage>) -> Vec<Step> {
    let mut steps = Vec::new();
    while node.has_ready() {
        let mut ready = node.ready();
        steps.extend(ready.take_messages().into_iter().map(Step::Send));
        steps.extend(commands(ready.take_committed_entries()));
        if !ready.entries().is_empty() || ready.hs().is_some() {
            let record = (ready.hs().cloned(), ready.entries().clone());
            remember(node.store(), &record);
            steps.push(Step::Persist(record));
        }
        steps.extend(ready.take_persisted_messages().into_iter().map(Step::Send));
        let mut ready = node.advance(ready);
        steps.extend(ready.take_messages().into_iter().map(Step::Send));
        steps.extend(commands(ready.take_committed_entries()));
        node.advance_apply();
    }
    steps
}

fn remember(storage: &MemStorage, (state, entries): &Record) {
    storage.wl().append(entries).expect("the log has no gaps");
    if let Some(state) = state {
        storage.wl().set_hardstate(state.clone());
    }
}

fn commands(entries: Vec<Entry>) -> impl Iterator<Item = Step> {
    // The library adds an empty entry at the beginning of each term.
    entries.into_iter().filter(|entry| !entry.data.is_empty()).map(|entry| Step::Execute(entry.data.to_vec()))
}
