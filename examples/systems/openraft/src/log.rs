//! A replica's log and vote, kept in memory and persisted as one JSON line per change.

use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use serde::{Deserialize, Serialize};
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt;

use crate::Types;

#[derive(Serialize, Deserialize)]
enum Change {
    Vote(VoteOf<Types>),
    Append(Vec<EntryOf<Types>>),
    /// Truncates the log to this many entries.
    Truncate(usize),
}

#[derive(Default)]
struct State {
    vote: Option<VoteOf<Types>>,
    entries: Vec<EntryOf<Types>>,
}

/// The in-memory copy of the log.
#[derive(Clone, Default)]
pub struct Memory(Arc<Mutex<State>>);

impl Memory {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no panic")
    }
}

pub struct Log {
    memory: Memory,
    file: File,
    syncs_entries: bool,
}

impl Log {
    /// Replays the file up to the first torn line and rewrites it, because after a failed fsync some of it may exist
    /// only in the page cache.
    pub async fn open(syncs_entries: bool) -> io::Result<Self> {
        let bytes = if fs::try_exists("log").await? { fs::read("log").await? } else { Vec::new() };
        let mut log = Self { memory: Memory::default(), file: File::create("log.new").await?, syncs_entries };
        for change in bytes.split(|byte| *byte == b'\n').map_while(|line| serde_json::from_slice(line).ok()) {
            log.write(change).await?;
        }
        log.file.sync_all().await?;
        fs::rename("log.new", "log").await?;
        File::open(".").await?.sync_all().await?;
        Ok(log)
    }

    async fn write(&mut self, change: Change) -> io::Result<()> {
        self.file.write_all((serde_json::to_string(&change)? + "\n").as_bytes()).await?;
        // tokio writes in the background, and `sync_all` does not return the error of that write.
        self.file.flush().await?;
        let mut state = self.memory.state();
        match change {
            Change::Vote(vote) => state.vote = Some(vote),
            Change::Append(entries) => state.entries.extend(entries),
            Change::Truncate(length) => state.entries.truncate(length),
        }
        Ok(())
    }
}

impl RaftLogReader<Types> for Memory {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let (entries, from) = (&self.state().entries, (range.start_bound(), std::ops::Bound::Unbounded));
        let first = entries.partition_point(|entry| !from.contains(&&entry.log_id.index));
        Ok(entries[first..].iter().take_while(|entry| range.contains(&entry.log_id.index)).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.state().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Memory;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_log_id = self.memory.state().entries.last().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: None, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Memory {
        self.memory.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.write(Change::Vote(*vote)).await?;
        self.file.sync_all().await
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
    {
        let change = Change::Append(entries.into_iter().collect());
        self.write(change).await?;
        if self.syncs_entries {
            self.file.sync_all().await?;
        }
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.write(Change::Truncate(last.map_or(0, |last| last.index as usize + 1))).await?;
        self.file.sync_all().await
    }

    async fn purge(&mut self, _: LogIdOf<Types>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
