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

use crate::linux::machine::sealed::SealedMachine;
use crate::linux::random::Random;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::clock::Clock;
use crate::linux::tracing::mappings::Mappings;
use crate::linux::tracing::memory::Buffer;
use crate::linux::users::Users;

use super::disk::{Disk, Located, PendingSync};
use super::paths::path_of;
use super::places;
use super::synced_files::SyncedFiles;
use super::times::FileTimes;

/// A disk, and one of its files.
pub(super) type OnDisk<'a> = (MutexGuard<'a, Disk>, Located);

/// The follower of a program's changes to files.
#[derive(Debug)]
pub(crate) struct DiskFollower {
    /// `None` while no disk follows the program.
    followed: Option<Followed>,
    machine: Option<SealedMachine>,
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
        Self { followed: None, machine: machine.cloned(), times, copies: None }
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

    /// Returns the disk and its file behind one of the program, if the disk follows this program and has the file.
    pub(super) fn locate(&self, file: &File, metadata: &Metadata) -> Handling<Option<OnDisk<'_>>> {
        let Some(mut disk) = self.disk() else { return Ok(None) };
        let located = disk.locate(file, metadata).map_err(lose_track)?;
        Ok(located.map(|located| (disk, located)))
    }

    /// Returns true if the files of the machine have reached their limit.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.disk().is_some_and(|disk| !disk.has_room_for(0))
    }

    /// Returns the users of the program's machine, if that is a container.
    pub(crate) fn users(&self) -> Option<MutexGuard<'_, Users>> {
        self.machine.as_ref()?.users()
    }

    pub(super) fn times(&self) -> MutexGuard<'_, FileTimes> {
        self.times.lock().expect("no panic while the times are in use")
    }

    /// Notes that a file changes now.
    pub(super) fn touch(&self, file: &Metadata, clock: &Clock) {
        self.times().note_change(file, clock.show_ns(libc::CLOCK_REALTIME));
    }

    /// Fails the call of a thread, which needs room in a file or a directory, if that is on the disk and the disk is full.
    pub(super) fn require_room(&self, thread: &Thread, file: impl FnOnce() -> Option<File>) -> Handling<()> {
        let is_full = self.disk().is_some_and(|disk| disk.conditions.fullness.is_some());
        if is_full
            && let Some(file) = file()
            && let Some((mut disk, _)) = self.locate(&file, &file.metadata().map_err(lose_track)?)?
        {
            disk.note_refusal(thread.call.name(), false);
            return Err(thread.fail(libc::ENOSPC));
        }
        Ok(())
    }

    /// Handles a call that makes files durable.
    pub(super) fn sync(&self, thread: &Thread, request: SyncRequest) -> Handling {
        let is_stored = |file: &File| file.metadata().is_ok_and(|file| file.is_file() || file.is_dir());
        let mut file = None;
        let is_wrong = match request {
            SyncRequest::File { descriptor, .. } => {
                file = thread.copy_descriptor(descriptor).filter(is_stored);
                file.is_none()
            }
            SyncRequest::Memory { range, .. } => !range.address.0.is_multiple_of(PAGE_BYTES),
            SyncRequest::All | SyncRequest::Range { .. } => false,
        };
        if is_wrong {
            // The kernel has the error.
            return Ok(Handled::Continues);
        }
        let Some(followed) = &self.followed else {
            let result = self.copies.as_ref().map_or(Ok(()), |copies| copies.sync(thread.process, request));
            return Ok(
                thread.fail(result.map_or_else(|error| error.raw_os_error().unwrap_or(libc::EIO), |()| 0))
            );
        };
        let sync = match request {
            SyncRequest::All => Some(followed.machine.disk().begin_sync_of_all().map_err(lose_track)?),
            SyncRequest::Memory { range, waits: true } => self.begin_sync_of_memory(thread, range)?,
            SyncRequest::File { is_data_only, .. } => {
                self.begin_sync(&file.expect("the call is not wrong"), &WHOLE, is_data_only)?
            }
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
        let Some((mut disk, file)) = self.locate(file, &metadata)? else { return Ok(None) };
        let opened = File::open(&file.path).map_err(lose_track)?;
        disk.begin_sync(file.metadata.ino(), Some(opened), bytes, is_data_only).map(Some).map_err(lose_track)
    }

    fn begin_sync_of_memory(&self, thread: &Thread, range: Buffer) -> Handling<Option<PendingSync>> {
        let mut files = self.mapped_files(thread, range)?;
        // Changes of protection cut a mapping into pieces.
        files.dedup_by(|(file, bytes), (last, joined)| {
            let continues = file == last && bytes.start == joined.end;
            joined.end = if continues { bytes.end } else { joined.end };
            continues
        });
        let (mut disk, mut last) = (self.syncing().machine.disk(), None);
        for (file, bytes) in files {
            // A thread waits for one sync, so the others end at once.
            if let Some(earlier) = last {
                disk.finish_sync(PendingSync::infallible(earlier));
            }
            disk.unnoted(file).is_mapped = true;
            last = Some(disk.begin_sync(file, None, &bytes, true).map_err(lose_track)?);
        }
        Ok(last)
    }

    /// Returns the files of the disk that a thread shares in this memory, each with the bytes that it has mapped there.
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

    /// Returns the time that a sync takes; `None` if no disk follows the program.
    pub(crate) fn sync_ns(&self) -> Option<RangeInclusive<u64>> {
        Some(self.followed.as_ref()?.sync_ns.clone())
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
        Request::Splice(splice) => splice.to,
        request => unreachable!("{request:?} begins no sync"),
    };
    let file = descriptor.and_then(|descriptor| thread.copy_descriptor(descriptor));
    let path = file.and_then(|file| fs::read_link(path_of(&file)).ok());
    let name = path.map(|path| places::name_of(&path));
    let is_data_directory = name.as_ref().is_some_and(String::is_empty);
    WaitReason::Sync { file: name.filter(|_| !is_data_directory), is_data_directory }
}
