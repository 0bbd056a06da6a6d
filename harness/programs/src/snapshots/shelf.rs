//! A memory-bounded cache of a cluster's snapshots, shared between runs.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use squall_tracer::{Equipment, Program, SealedMachine, Snapshot};

use crate::running::assertion_file::{AssertionFile, Reading};
use crate::snapshots::tape::{Recording, Slots};
use crate::snapshots::taped::PlacedAssertions;

/// The maximum number of runs whose checkpoints are cached.
const RUNS_MAX: usize = 6;

/// A checkpoint: a snapshot of a run, plus the replay log since the previous checkpoint.
pub(crate) struct Moment {
    pub(crate) at: Duration,
    pub(crate) recording: Arc<Recording>,
    snapshot: Snapshot,
    /// The machine ID, directory and read position of each assertion file.
    assertions: Vec<(Option<u64>, PathBuf, Reading)>,
    used_bytes: Arc<AtomicU64>,
}

/// A run's checkpoints, in chronological order.
pub(crate) type Moments = Vec<Arc<Moment>>;

/// A cache key for runs that may share a prefix: those with the same boot or plan key. The replay log verifies the
/// match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Label {
    Boot(u64),
    Key(u64),
}

#[derive(Default)]
pub(crate) struct Shelf {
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
    runs: Vec<(Label, Result<Moments, String>)>,
    /// Boot snapshots that another run is still creating.
    promised: Vec<Label>,
}

impl Shelf {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { bytes_max, ..Self::default() }
    }

    fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().expect("no panic while it is in use")
    }

    pub(crate) fn get(&self, label: Label) -> Option<Result<Moments, String>> {
        self.content().get(label)
    }

    /// Returns a boot snapshot, waiting if another run is creating it. On `None`, the entry is reserved and the caller
    /// must [`settle`](Self::settle) it.
    pub(crate) fn get_or_promise(&self, label: Label) -> Option<Result<Moments, String>> {
        let content = self.changed.wait_while(self.content(), |content| content.promised.contains(&label));
        let mut content = content.expect("no panic while it is in use");
        let found = content.get(label);
        content.promised.extend(found.is_none().then_some(label));
        found
    }

    /// Stores a run's checkpoints, replacing any entry or reservation with the same label.
    pub(crate) fn settle(&self, label: Label, moments: Result<Moments, String>) {
        let mut content = self.content();
        content.promised.retain(|other| *other != label);
        content.runs.retain(|(other, _)| *other != label);
        if content.runs.len() == RUNS_MAX {
            drop(content.runs.remove(0));
        }
        content.runs.push((label, moments));
        self.changed.notify_all();
    }

    /// Releases a boot snapshot reservation, so that the next run that needs the snapshot creates it.
    pub(crate) fn withdraw(&self, label: Label) {
        self.content().promised.retain(|other| *other != label);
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
    pub(crate) fn take(&self, recording: &mut Recording) -> io::Result<Arc<Moment>> {
        let (slots, _alone) = (Slots::all(), self.taking.lock());
        let equipment = Equipment { machines: slots.things(), cards: slots.things(), routes: slots.things() };
        let programs: Vec<_> = slots.of::<Program>().map(|slot| slot.thing()).collect();
        let programs: Vec<&Program> = programs.iter().flat_map(|program| &**program).collect();
        let snapshot = loop {
            let room =
                self.bytes_max.saturating_sub(self.used_bytes.load(Ordering::Relaxed) + recording.bytes);
            match Snapshot::take(&equipment, &programs, room) {
                Err(error) if error.kind() == io::ErrorKind::QuotaExceeded && self.content().make_room() => {}
                result => break result?,
            }
        };
        let reading =
            |placed: &PlacedAssertions| (placed.machine, placed.folder.clone(), placed.file.reading());
        let moment = Moment {
            at: squall_engine::sim::elapsed(),
            recording: std::mem::take(recording).into(),
            assertions: slots.of().filter_map(|slot| slot.thing().as_ref().map(reading)).collect(),
            used_bytes: Arc::clone(&self.used_bytes),
            snapshot,
        };
        self.used_bytes.fetch_add(moment.bytes(), Ordering::Relaxed);
        Ok(moment.into())
    }
}

impl Content {
    fn get(&mut self, label: Label) -> Option<Result<Moments, String>> {
        let index = self.runs.iter().position(|(other, _)| *other == label)?;
        self.runs[index..].rotate_left(1);
        self.runs.last().map(|(_, moments)| moments.clone())
    }

    /// Evicts the least recently used run whose last checkpoint is not in use. Returns false if there is none.
    fn make_room(&mut self) -> bool {
        let all: Vec<&Arc<Moment>> = self.runs.iter().flat_map(|(_, moments)| moments).flatten().collect();
        let places = |moment| all.iter().filter(|other| Arc::as_ptr(other) == moment).count();
        let is_unused = |moments: &Moments| {
            moments.last().is_some_and(|last| Arc::strong_count(last) == places(Arc::as_ptr(last)))
        };
        let index = self.runs.iter().position(|(_, moments)| moments.as_ref().is_ok_and(is_unused));
        index.map(|index| self.runs.remove(index)).is_some()
    }
}

impl Moment {
    pub(crate) fn bytes(&self) -> u64 {
        self.snapshot.bytes() + self.recording.bytes
    }

    /// Restores programs and machines into the current run, which must have replayed its log up to this checkpoint.
    pub(crate) fn resume(&self) -> io::Result<()> {
        let (slots, (Equipment { machines, cards, routes }, programs)) =
            (Slots::all(), self.snapshot.resume()?);
        let mut assertions = Vec::new();
        for (machine, folder, reading) in &self.assertions {
            let index = slots.of::<SealedMachine>().position(|slot| Some(slot.id) == *machine);
            let reached = machines[index.expect("a saved program has a machine")].path(folder);
            let file = AssertionFile::resume(&reached, reading.clone())?;
            assertions.push(PlacedAssertions { file, folder: folder.clone(), machine: *machine });
        }
        slots.fill(machines);
        slots.fill(cards);
        slots.fill(routes);
        slots.fill(programs);
        slots.fill(assertions);
        Ok(())
    }
}

impl Drop for Moment {
    fn drop(&mut self) {
        self.used_bytes.fetch_sub(self.bytes(), Ordering::Relaxed);
    }
}

impl fmt::Debug for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Moment").field("at", &self.at).finish_non_exhaustive()
    }
}

impl fmt::Debug for Shelf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shelf").field("used_bytes", &self.used_bytes).finish_non_exhaustive()
    }
}
