//! A memory-bounded cache of a cluster's snapshots, shared between runs.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use squall_tracer::{MachineConfig, Program, Sandbox, Snapshot};

use crate::running::assertion_file::{AssertionFile, ReadPosition};
use crate::snapshots::logged::PlacedAssertions;
use crate::snapshots::replay_log::{Recording, Slots};

/// The maximum number of runs whose checkpoints are cached.
const RUNS_MAX: usize = 12;

/// A checkpoint: a snapshot of a run, plus the replay log since the previous checkpoint.
pub(crate) struct Checkpoint {
    pub(crate) at: Duration,
    pub(crate) recording: Arc<Recording>,
    snapshot: Snapshot,
    /// The machine ID, directory and read position of each assertion file.
    assertions: Vec<(Option<u64>, PathBuf, ReadPosition)>,
    used_bytes: Arc<AtomicU64>,
}

/// A run's checkpoints, in chronological order.
pub(crate) type Checkpoints = Vec<Arc<Checkpoint>>;

/// A cache key for runs that may share a prefix: those with the same boot or plan key. The replay log verifies the
/// match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CacheKey {
    Boot(u64),
    /// A boot that is followed by a load, until this time of the chaos phase.
    Aged {
        boot: u64,
        at_ms: u64,
    },
    Key(u64),
}

#[derive(Default)]
pub(crate) struct SnapshotCache {
    pub(crate) bytes_max: u64,
    used_bytes: Arc<AtomicU64>,
    content: Mutex<Content>,
    changed: Condvar,
    /// Held while taking a snapshot, so that concurrent snapshots do not claim the same free memory.
    taking: Mutex<()>,
    /// Why snapshots have been disabled for all later runs, if they have.
    closed_by: OnceLock<String>,
}

#[derive(Default)]
struct Content {
    /// Cached runs, least recently used first. An `Err` says why a boot could not be snapshotted.
    runs: Vec<(CacheKey, Result<Checkpoints, String>)>,
    /// Boot snapshots that another run is still creating.
    reserved: Vec<CacheKey>,
}

impl SnapshotCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { bytes_max, ..Self::default() }
    }

    fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().expect("no panic while it is in use")
    }

    pub(crate) fn get(&self, label: CacheKey) -> Option<Result<Checkpoints, String>> {
        self.content().get(label)
    }

    /// Returns the checkpoints of the longest shared prefix that ends no later than `label`'s.
    pub(crate) fn longest_prefix(&self, label: CacheKey) -> Checkpoints {
        let CacheKey::Aged { boot, at_ms } = label else { return Vec::new() };
        let content = self.content();
        let prefixes = content.runs.iter().filter(|(other, _)| match *other {
            CacheKey::Boot(other) => other == boot,
            CacheKey::Aged { boot: other, at_ms: other_ms } => other == boot && other_ms <= at_ms,
            CacheKey::Key(_) => false,
        });
        let all = prefixes.flat_map(|(_, checkpoints)| checkpoints);
        all.max_by_key(|checkpoints| checkpoints.last().map(|last| last.at)).cloned().unwrap_or_default()
    }

    /// Returns a boot snapshot, waiting if another run is creating it. On `None`, the entry is reserved and the caller
    /// must [`settle`](Self::settle) it.
    pub(crate) fn get_or_reserve(&self, label: CacheKey) -> Option<Result<Checkpoints, String>> {
        let content = self.changed.wait_while(self.content(), |content| content.reserved.contains(&label));
        let mut content = content.expect("no panic while it is in use");
        let found = content.get(label);
        content.reserved.extend(found.is_none().then_some(label));
        found
    }

    /// Stores a run's checkpoints, replacing any entry or reservation with the same label.
    pub(crate) fn settle(&self, label: CacheKey, checkpoints: Result<Checkpoints, String>) {
        let mut content = self.content();
        content.reserved.retain(|other| *other != label);
        content.runs.retain(|(other, _)| *other != label);
        if content.runs.len() == RUNS_MAX {
            drop(content.runs.remove(0));
        }
        content.runs.push((label, checkpoints));
        self.changed.notify_all();
    }

    /// Releases a boot snapshot reservation, so that the next run that needs the snapshot creates it.
    pub(crate) fn withdraw(&self, label: CacheKey) {
        self.content().reserved.retain(|other| *other != label);
        self.changed.notify_all();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.used_bytes.load(Ordering::Relaxed) == 0
    }

    pub(crate) fn close(&self, reason: String) {
        self.closed_by.get_or_init(|| reason);
        self.content().runs.clear();
    }

    pub(crate) fn closed_by(&self) -> Option<&String> {
        self.closed_by.get()
    }

    /// Takes a snapshot of the current run, evicting other runs if needed. On success, empties `recording`.
    pub(crate) fn take(&self, recording: &mut Recording) -> io::Result<Arc<Checkpoint>> {
        let (slots, _alone) = (Slots::all(), self.taking.lock());
        let machine_config =
            MachineConfig { machines: slots.objects(), nics: slots.objects(), routes: slots.objects() };
        let programs: Vec<_> = slots.of::<Program>().map(|slot| slot.object()).collect();
        let programs: Vec<&Program> = programs.iter().flat_map(|program| &**program).collect();
        let snapshot = loop {
            let room =
                self.bytes_max.saturating_sub(self.used_bytes.load(Ordering::Relaxed) + recording.bytes);
            match Snapshot::take(&machine_config, &programs, room) {
                Err(error) if error.kind() == io::ErrorKind::QuotaExceeded && self.content().make_room() => {}
                result => break result?,
            }
        };
        let read_position = |placed: &PlacedAssertions| {
            (placed.machine, placed.directory.clone(), placed.file.read_position())
        };
        let checkpoint = Checkpoint {
            at: squall_engine::sim::elapsed(),
            recording: std::mem::take(recording).into(),
            assertions: slots.of().filter_map(|slot| slot.object().as_ref().map(read_position)).collect(),
            used_bytes: Arc::clone(&self.used_bytes),
            snapshot,
        };
        self.used_bytes.fetch_add(checkpoint.bytes(), Ordering::Relaxed);
        Ok(checkpoint.into())
    }
}

impl Content {
    fn get(&mut self, label: CacheKey) -> Option<Result<Checkpoints, String>> {
        let index = self.runs.iter().position(|(other, _)| *other == label)?;
        self.runs[index..].rotate_left(1);
        self.runs.last().map(|(_, checkpoints)| checkpoints.clone())
    }

    /// Evicts the least recently used run whose last checkpoint is not in use. Returns false if there is none.
    fn make_room(&mut self) -> bool {
        let all: Vec<&Arc<Checkpoint>> =
            self.runs.iter().flat_map(|(_, checkpoints)| checkpoints).flatten().collect();
        let places = |checkpoint| all.iter().filter(|other| Arc::as_ptr(other) == checkpoint).count();
        let is_unused = |checkpoints: &Checkpoints| {
            checkpoints.last().is_some_and(|last| Arc::strong_count(last) == places(Arc::as_ptr(last)))
        };
        let index = self.runs.iter().position(|(_, checkpoints)| checkpoints.as_ref().is_ok_and(is_unused));
        index.map(|index| self.runs.remove(index)).is_some()
    }
}

impl Checkpoint {
    pub(crate) fn bytes(&self) -> u64 {
        self.snapshot.bytes() + self.recording.bytes
    }

    /// Restores programs and machines into the current run, which must have replayed its log up to this checkpoint.
    pub(crate) fn resume(&self) -> io::Result<()> {
        let (slots, (MachineConfig { machines, nics, routes }, programs)) =
            (Slots::all(), self.snapshot.resume()?);
        let mut assertions = Vec::new();
        for (machine, directory, read_position) in &self.assertions {
            let index = slots.of::<Sandbox>().position(|slot| Some(slot.id) == *machine);
            let reached = machines[index.expect("a saved program has a machine")].path(directory);
            let file = AssertionFile::resume(&reached, read_position.clone())?;
            assertions.push(PlacedAssertions { file, directory: directory.clone(), machine: *machine });
        }
        slots.fill(machines);
        slots.fill(nics);
        slots.fill(routes);
        slots.fill(programs);
        slots.fill(assertions);
        Ok(())
    }
}

impl Drop for Checkpoint {
    fn drop(&mut self) {
        self.used_bytes.fetch_sub(self.bytes(), Ordering::Relaxed);
    }
}

impl fmt::Debug for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Moment").field("at", &self.at).finish_non_exhaustive()
    }
}

impl fmt::Debug for SnapshotCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shelf").field("used_bytes", &self.used_bytes).finish_non_exhaustive()
    }
}
