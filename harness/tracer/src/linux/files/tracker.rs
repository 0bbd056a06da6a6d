//! Connects a program to its machine's simulated disk and handles its fsyncs.
//!
//! An fsync covers the data written before it started, and completes after a simulated delay. A power loss during that
//! delay may lose all of that data.

use std::fs::{self, File, Metadata};
use std::io::{self, Seek};
use std::ops::{Range, RangeInclusive};
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, Mutex, MutexGuard};

use libc::c_int;
use squall_durability::{PAGE_BYTES, WHOLE};

use crate::WaitReason;
use crate::linux::calls::requests::{FileRequest, Request, SyncRequest};

use crate::linux::machine::sandbox::Sandbox;
use crate::linux::random::Random;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::clock::Clock;
use crate::linux::tracing::mappings::Mappings;
use crate::linux::tracing::memory::Buffer;
use crate::linux::users::Users;

use super::disk::{Disk, Located, PendingSync};
use super::paths::path_of;
use super::places;
use super::times::FileTimes;

/// The latency of an fsync with nothing to write, which only flushes the device's empty cache.
pub(crate) const CLEAN_SYNC_NS: u64 = 100_000;

/// A locked disk and one of its files.
pub(super) type OnDisk<'a> = (MutexGuard<'a, Disk>, Located);

/// Tracks a program's file changes and reports them to the simulated disk.
#[derive(Debug)]
pub(crate) struct DiskTracker {
    /// The attached simulated disk, if any.
    tracked: Option<Tracked>,
    machine: Option<Sandbox>,
    times: Arc<Mutex<FileTimes>>,
}

#[derive(Debug)]
struct Tracked {
    machine: Sandbox,
    /// The range of fsync latencies.
    sync_ns: RangeInclusive<u64>,
}

impl DiskTracker {
    /// Creates a tracker that only maintains file timestamps, which all programs on a machine share.
    pub(crate) fn new(machine: Option<&Sandbox>) -> Self {
        let times = machine.map_or_else(|| Arc::new(Mutex::new(FileTimes::new())), Sandbox::times);
        Self { tracked: None, machine: machine.cloned(), times }
    }

    /// Attaches the program to the machine's simulated disk. Each fsync then takes a time sampled from `sync_ns`.
    pub(crate) fn follow(&mut self, machine: Sandbox, sync_ns: RangeInclusive<u64>) {
        assert!(!sync_ns.is_empty(), "the fsync latency range {sync_ns:?} is empty");
        self.tracked = Some(Tracked { machine, sync_ns });
    }

    /// Locks and returns the simulated disk, if one is attached.
    pub(super) fn disk(&self) -> Option<MutexGuard<'_, Disk>> {
        self.tracked.as_ref().map(|tracked| tracked.machine.disk())
    }

    /// Returns the locked disk and the disk file that backs `file`, or `None` if no disk is attached or the file is not
    /// on it.
    pub(super) fn locate(&self, file: &File, metadata: &Metadata) -> Handling<Option<OnDisk<'_>>> {
        let is_own = self.storage_of(metadata.dev()).is_none();
        let Some(mut disk) = self.disk().filter(|_| is_own) else { return Ok(None) };
        let located = disk.locate(file, metadata).map_err(lose_track)?;
        Ok(located.map(|located| (disk, located)))
    }

    /// Returns true if the machine has reached its disk quota.
    pub(crate) fn is_at_limit(&self) -> bool {
        let storage = self.machine.as_ref().and_then(Sandbox::storage).map(Sandbox::disk);
        self.disk().into_iter().chain(storage).any(|disk| !disk.has_space_for(0))
    }

    /// Accounts for a write of `bytes` bytes to `file`. Returns false if it would exceed a disk quota.
    pub(super) fn is_within_limit(&self, file: &Metadata, bytes: u64) -> bool {
        let disk = self.storage_of(file.dev()).map(Sandbox::disk).or_else(|| self.disk());
        disk.is_none_or(|mut disk| disk.is_within_limit(bytes))
    }

    /// Returns the shared storage, if it holds the files of `device`.
    pub(super) fn storage_of(&self, device: u64) -> Option<&Sandbox> {
        self.machine.as_ref()?.storage_of(device)
    }

    /// Returns the machine's user and ownership state, if the machine is a container.
    pub(crate) fn users(&self) -> Option<MutexGuard<'_, Users>> {
        self.machine.as_ref()?.users()
    }

    pub(super) fn times(&self) -> MutexGuard<'_, FileTimes> {
        self.times.lock().expect("the file times lock is not poisoned")
    }

    /// Returns the timestamps of the files on `device`.
    pub(super) fn times_of(&self, device: u64) -> MutexGuard<'_, FileTimes> {
        self.storage_of(device).map_or_else(|| self.times(), Sandbox::lock_times)
    }

    /// Sets a file's modification time to the current simulated time.
    pub(super) fn touch(&self, file: &Metadata, clock: &Clock) {
        self.times_of(file.dev()).note_change(file, clock.show_ns(libc::CLOCK_REALTIME));
    }

    /// Fails the thread's syscall with `ENOSPC` if `file` is on the simulated disk and that disk is full.
    pub(super) fn require_space(&self, thread: &Thread, file: impl FnOnce() -> Option<File>) -> Handling<()> {
        let is_full = self.disk().is_some_and(|disk| disk.conditions.fullness.is_some());
        if is_full
            && let Some(file) = file()
            && let Some((mut disk, file)) = self.locate(&file, &file.metadata().map_err(lose_track)?)?
        {
            disk.note_out_of_space(thread.call.name(), &file, false);
            return Err(thread.fail(libc::ENOSPC));
        }
        Ok(())
    }

    /// Fails the thread's syscall with `EIO` if it reads from the simulated disk and a fault makes that read fail.
    /// `offset` is `None` for the descriptor's current position.
    pub(crate) fn require_readable(
        &self,
        thread: &Thread,
        descriptor: c_int,
        offset: Option<u64>,
    ) -> Handling<()> {
        if self.disk().is_none_or(|disk| disk.conditions.failing_reads.is_none()) {
            return Ok(());
        }
        let Some(mut file) = thread.copy_descriptor(descriptor) else { return Ok(()) };
        let metadata = file.metadata().map_err(lose_track)?;
        // A read at the end of a file does not reach the disk.
        if metadata.is_file()
            && offset.or_else(|| file.stream_position().ok()).is_some_and(|at| at < metadata.len())
            && let Some((mut disk, located)) = self.locate(&file, &metadata)?
            && disk.fails_read(located.metadata.ino())
        {
            return Err(thread.fail(libc::EIO));
        }
        Ok(())
    }

    /// Handles `fsync` and related syscalls.
    pub(super) fn sync(&self, thread: &Thread, request: SyncRequest) -> Handling {
        let is_stored = |file: &File| file.metadata().is_ok_and(|file| file.is_file() || file.is_dir());
        let mut file = None;
        let is_wrong = match request {
            SyncRequest::File { descriptor, .. } => {
                file = thread.copy_descriptor(descriptor).filter(is_stored);
                file.is_none()
            }
            SyncRequest::Memory { range, .. } => !range.address.0.is_multiple_of(PAGE_BYTES),
            SyncRequest::All | SyncRequest::Range => false,
        };
        if is_wrong {
            // Let the kernel return the error.
            return Ok(Handled::Continues);
        }
        let Some(tracked) = &self.tracked else {
            return Ok(thread.fail(0));
        };
        let sync = match request {
            SyncRequest::All => Some(tracked.machine.disk().begin_sync_of_all().map_err(lose_track)?),
            SyncRequest::Memory { range, waits: true } => self.begin_sync_of_memory(thread, range)?,
            SyncRequest::File { is_data_only, .. } => {
                self.begin_sync(&file.expect("the arguments were validated"), &WHOLE, is_data_only)?
            }
            SyncRequest::Range | SyncRequest::Memory { waits: false, .. } => None,
        };
        thread.skip(0);
        Ok(sync.map_or(Handled::Continues, Handled::Syncs))
    }

    /// Starts an fsync of a byte range of a program's file. Returns `None` if the file is not on the simulated disk.
    pub(super) fn begin_sync(
        &self,
        file: &File,
        bytes: &Range<u64>,
        is_data_only: bool,
    ) -> Handling<Option<PendingSync>> {
        let metadata = file.metadata().map_err(lose_track)?;
        let Some((mut disk, file)) = self.locate(file, &metadata)? else { return Ok(None) };
        let opened = File::open(&file.path).map_err(lose_track)?;
        disk.begin_sync(file.metadata.ino(), Some(opened), bytes, is_data_only).map(Some).map_err(lose_track)
    }

    fn begin_sync_of_memory(&self, thread: &Thread, range: Buffer) -> Handling<Option<PendingSync>> {
        let mut files = self.mapped_files(thread, range)?;
        // `mprotect` splits mappings, so merge adjacent ranges.
        files.dedup_by(|(file, bytes), (last, joined)| {
            let continues = file == last && bytes.start == joined.end;
            joined.end = if continues { bytes.end } else { joined.end };
            continues
        });
        let (mut disk, mut last) = (self.syncing().machine.disk(), None);
        for (file, bytes) in files {
            // A thread can wait for only one fsync, so the others complete immediately.
            if let Some(earlier) = last {
                disk.finish_sync(PendingSync::infallible(earlier));
            }
            disk.untracked(file).is_mapped = true;
            last = Some(disk.begin_sync(file, None, &bytes, true).map_err(lose_track)?);
        }
        Ok(last)
    }

    /// Returns the disk files with shared mappings in this address range, each with the mapped byte range.
    pub(super) fn mapped_files(&self, thread: &Thread, range: Buffer) -> Handling<Vec<(u64, Range<u64>)>> {
        let Some(device) = self.disk().map(|disk| disk.device) else { return Ok(Vec::new()) };
        let end = range.address.0.saturating_add(range.length).checked_next_multiple_of(PAGE_BYTES);
        let addresses = range.address.0..end.unwrap_or(WHOLE.end);
        let mut files = Vec::new();
        for mapping in Mappings::read(thread.id).iter().filter(|mapping| mapping.is_shared) {
            let bytes = mapping.bytes_behind(&addresses);
            if bytes.is_empty() {
                continue;
            }
            if mapping.start.device == device {
                files.push((mapping.start.inode, bytes));
            } else if let Some(file) = mapping.open(thread.id)
                && let Some((_, file)) = self.locate(&file, &file.metadata().map_err(lose_track)?)?
            {
                files.push((file.metadata.ino(), bytes));
            }
        }
        Ok(files)
    }

    /// Records that a thread starts waiting for an fsync, and returns the fsync's latency in nanoseconds.
    pub(crate) fn begin_wait(&self, sync: PendingSync, follows_stall: bool, random: &mut Random) -> u64 {
        let Tracked { machine, sync_ns } = self.syncing();
        let usual_ns = sync_ns.start() + random.below(sync_ns.end() - sync_ns.start() + 1);
        let usual_ns = if sync.is_clean() { usual_ns.min(CLEAN_SYNC_NS) } else { usual_ns };
        let mut disk = machine.disk();
        disk.activity.has_begun_sync = true;
        disk.activity.has_synced_after_stall |= follows_stall;
        disk.activity.is_disk_fault_hit |= disk.conditions.sync_delay_ns > 0;
        usual_ns + disk.conditions.sync_delay_ns
    }

    /// Records that an fsync is in flight while the program is idle.
    pub(crate) fn note_sync_in_flight(&self) {
        self.syncing().machine.disk().activity.is_syncing = true;
    }

    /// Completes an fsync. Returns false if it failed.
    pub(crate) fn finish_sync(&self, sync: PendingSync) -> bool {
        self.syncing().machine.disk().finish_sync(sync)
    }

    fn syncing(&self) -> &Tracked {
        self.tracked.as_ref().expect("a pending fsync implies a simulated disk")
    }

    /// Returns the range of fsync latencies, or `None` if no disk is attached.
    pub(crate) fn sync_ns(&self) -> Option<RangeInclusive<u64>> {
        Some(self.tracked.as_ref()?.sync_ns.clone())
    }
}

/// Returns the outcome that kills a program whose file change the simulated disk cannot track.
pub(super) fn lose_track(error: io::Error) -> Handled {
    Handled::Unsupported(format!("a file that the disk cannot follow ({error})"))
}

/// Returns the wait reason for a thread whose syscall started an fsync.
pub(crate) fn describe_sync(thread: &Thread) -> WaitReason {
    let descriptor = match *thread.call.request() {
        Request::File(FileRequest::Sync(SyncRequest::File { descriptor, .. })) => Some(descriptor),
        Request::File(FileRequest::Sync(_)) => None,
        Request::Write(transfer) => Some(transfer.descriptor),
        Request::Splice(splice) => splice.to,
        request => unreachable!("{request:?} does not start an fsync"),
    };
    let file = descriptor.and_then(|descriptor| thread.copy_descriptor(descriptor));
    let path = file.and_then(|file| fs::read_link(path_of(&file)).ok());
    let name = path.map(|path| places::name_of(&path));
    let is_data_directory = name.as_ref().is_some_and(String::is_empty);
    WaitReason::Sync { file: name.filter(|_| !is_data_directory), is_data_directory }
}
