//! The link between one program and the disk of its machine, and the syncs that the program makes there.
//!
//! A sync covers what was written before it began, and ends after a simulated time. A power loss in between may lose all of it.

use std::fs::{self, File, Metadata};
use std::io;
use std::ops::{Range, RangeInclusive};
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, Mutex, MutexGuard};

use libc::pid_t;
use squall_durability::{PAGE_BYTES, WHOLE};

use crate::WaitReason;
use crate::linux::calls::requests::{FileRequest, Request, SyncRequest};
use crate::linux::machine::layout::DATA_DIRECTORY;
use crate::linux::machine::sealed::SealedMachine;
use crate::linux::random::Random;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::clock::Clock;
use crate::linux::tracing::mappings::shared_place;
use crate::linux::tracing::memory::Buffer;

use super::disk::{Disk, PendingSync};
use super::paths::path_of;
use super::synced_files::SyncedFiles;
use super::times::FileTimes;

/// The follower of a program's changes to files.
#[derive(Debug)]
pub(crate) struct DiskFollower {
    /// `None` while no disk follows the program.
    followed: Option<Followed>,
    times: Arc<Mutex<FileTimes>>,
    /// The copies of the synced files of a program without a disk.
    copies: Option<SyncedFiles>,
}

#[derive(Debug)]
struct Followed {
    machine: SealedMachine,
    /// The time that a sync takes.
    sync_ns: RangeInclusive<u64>,
}

impl DiskFollower {
    /// Returns a follower that only keeps the times of files. The programs of a machine share those.
    pub(crate) fn new(machine: Option<&SealedMachine>) -> Self {
        let times = machine.map_or_else(|| Arc::new(Mutex::new(FileTimes::new())), SealedMachine::times);
        Self { followed: None, times, copies: None }
    }

    /// Lets the disk of a machine follow the program. Each sync then takes a time in this range.
    pub(crate) fn follow(&mut self, machine: SealedMachine, sync_ns: RangeInclusive<u64>) {
        assert!(!sync_ns.is_empty(), "a sync takes a time in {sync_ns:?}, which is empty");
        self.followed = Some(Followed { machine, sync_ns });
    }

    pub(crate) fn keep_copies(&mut self, copies: SyncedFiles) {
        self.copies = Some(copies);
    }

    /// Notes that a process is about to be killed.
    pub(crate) fn note_kill(&self, process: pid_t) {
        if let Some(copies) = &self.copies {
            copies.keep_written_through(process);
        }
    }

    /// Returns the disk, if it follows this program.
    pub(super) fn disk(&self) -> Option<MutexGuard<'_, Disk>> {
        self.followed.as_ref().map(|followed| followed.machine.disk())
    }

    /// Returns the disk, if it follows this program and has this file.
    pub(super) fn disk_of(&self, file: &Metadata) -> Option<MutexGuard<'_, Disk>> {
        self.disk().filter(|disk| disk.device == file.dev())
    }

    pub(super) fn times(&self) -> MutexGuard<'_, FileTimes> {
        self.times.lock().expect("no panic while the times are in use")
    }

    /// Notes that a file changes now.
    pub(super) fn touch(&self, file: &Metadata, clock: &Clock) {
        self.times().note_change(file, clock.show_ns(libc::CLOCK_REALTIME));
    }

    /// Fails the call of a thread, which needs room for a file, if that is on the disk and the disk is full.
    pub(super) fn require_room(
        &self,
        thread: &Thread,
        file: impl FnOnce() -> Option<Metadata>,
    ) -> Handling<()> {
        let is_full = self.disk().is_some_and(|disk| disk.conditions.is_full);
        if is_full && let Some(mut disk) = file().and_then(|file| self.disk_of(&file)) {
            disk.note_refusal(thread.call.name());
            return Err(thread.fail(libc::ENOSPC));
        }
        Ok(())
    }

    /// Handles a call that makes files durable.
    pub(super) fn sync(&self, thread: &Thread, request: SyncRequest) -> Handling {
        let Some(followed) = &self.followed else {
            let result = self.copies.as_ref().map_or(Ok(()), |copies| copies.sync(thread.process, request));
            return Ok(
                thread.fail(result.map_or_else(|error| error.raw_os_error().unwrap_or(libc::EIO), |()| 0))
            );
        };
        let sync = match request {
            SyncRequest::All => Some(followed.machine.disk().begin_sync_of_all().map_err(lose_track)?),
            SyncRequest::Memory { range, waits: true } => self.begin_sync_of_memory(thread, range)?,
            SyncRequest::File { descriptor, is_data_only } => match thread.copy_descriptor(descriptor) {
                Some(file) if file.metadata().is_ok_and(|file| file.is_file() || file.is_dir()) => {
                    self.begin_sync(&file, &WHOLE, is_data_only)?
                }
                _ => return Ok(Handled::Continues),
            },
            SyncRequest::Range { .. } | SyncRequest::Memory { waits: false, .. } => None,
        };
        thread.skip(0);
        Ok(sync.map_or(Handled::Continues, Handled::Syncs))
    }

    /// Begins to sync bytes of a program's file. `None` if the file is not on the disk.
    pub(super) fn begin_sync(
        &self,
        file: &File,
        bytes: &Range<u64>,
        is_data_only: bool,
    ) -> Handling<Option<PendingSync>> {
        let metadata = file.metadata().map_err(lose_track)?;
        let Some(mut disk) = self.disk() else { return Ok(None) };
        if metadata.dev() == disk.device {
            let opened = File::open(path_of(file)).map_err(lose_track)?;
            return disk
                .begin_sync(metadata.ino(), Some(opened), bytes, is_data_only)
                .map(Some)
                .map_err(lose_track);
        }
        if metadata.is_file() && disk.synced_elsewhere.is_none() {
            disk.synced_elsewhere = fs::read_link(path_of(file)).ok();
        }
        Ok(None)
    }

    fn begin_sync_of_memory(&self, thread: &Thread, range: Buffer) -> Handling<Option<PendingSync>> {
        let Some(place) = shared_place(thread.id, range.address) else { return Ok(None) };
        let Some(mut disk) = self.disk().filter(|disk| disk.device == place.device) else { return Ok(None) };
        disk.unnoted(place.inode).is_mapped = true;
        let end = place
            .offset
            .saturating_add(range.length)
            .checked_next_multiple_of(PAGE_BYTES)
            .unwrap_or(WHOLE.end);
        disk.begin_sync(place.inode, None, &(place.offset..end), true).map(Some).map_err(lose_track)
    }

    /// Notes that a thread begins to wait for a sync, and returns the length of that wait.
    pub(crate) fn begin_wait(&self, follows_stall: bool, random: &mut Random) -> u64 {
        let Followed { machine, sync_ns } = self.syncing();
        let usual_ns = sync_ns.start() + random.below(sync_ns.end() - sync_ns.start() + 1);
        let mut disk = machine.disk();
        disk.activity.has_begun_sync = true;
        disk.activity.has_synced_after_stall |= follows_stall;
        disk.activity.is_disk_disturbed |= disk.conditions.sync_delay_ns > 0;
        usual_ns + disk.conditions.sync_delay_ns
    }

    /// Notes that a sync is in flight while the program rests.
    pub(crate) fn note_sync_in_flight(&self) {
        self.syncing().machine.disk().activity.is_syncing = true;
    }

    /// Ends a sync. Returns false if it has failed.
    pub(crate) fn finish_sync(&self, sync: PendingSync) -> bool {
        self.syncing().machine.disk().finish_sync(sync)
    }

    fn syncing(&self) -> &Followed {
        self.followed.as_ref().expect("only a disk has syncs")
    }
}

/// Ends a program whose change the disk cannot follow.
pub(super) fn lose_track(error: io::Error) -> Handled {
    Handled::Unsupported(format!("a file that the disk cannot follow ({error})"))
}

/// Returns the reason for the wait of a thread whose call has begun a sync.
pub(crate) fn describe_sync(thread: &Thread) -> WaitReason {
    let descriptor = match *thread.call.request() {
        Request::File(FileRequest::Sync(SyncRequest::File { descriptor, .. })) => Some(descriptor),
        Request::File(FileRequest::Sync(_)) => None,
        Request::Write(transfer) => Some(transfer.descriptor),
        Request::Splice(splice) if thread.call.number() == libc::SYS_sendfile => splice.to,
        // The other copies are reported with their source. The words of a wait are a part of the digests of stored runs.
        Request::Splice(splice) => Some(splice.from),
        request => unreachable!("{request:?} begins no sync"),
    };
    let file = descriptor.and_then(|descriptor| thread.copy_descriptor(descriptor));
    let path = file.and_then(|file| fs::read_link(path_of(&file)).ok());
    match path.as_ref().and_then(|path| path.strip_prefix(DATA_DIRECTORY).ok()) {
        Some(name) if name.as_os_str().is_empty() => WaitReason::Sync { file: None, is_data_directory: true },
        Some(name) => WaitReason::Sync { file: Some(name.display().to_string()), is_data_directory: false },
        None => WaitReason::Sync { file: None, is_data_directory: false },
    }
}
