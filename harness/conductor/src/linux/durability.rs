//! The calls that write to files and sync them, as the simulated disk follows them.
//!
//! A sync covers what was written before it began, and ends after a simulated time. A power loss in between may lose all of it.

use std::fs::{self, File, Metadata};
use std::io::{self, Seek};
use std::ops::{Range, RangeInclusive};
use std::os::unix::fs::MetadataExt;
use std::sync::MutexGuard;

use libc::c_int;
use squall_durability::{PAGE_BYTES, WHOLE};

use crate::WaitReason;

use super::classes::name_of;
use super::descriptors::open_flags;
use super::disk::{Disk, PendingSync};
use super::layout::DATA_DIRECTORY;
use super::mappings::shared_place;
use super::paths::path_of;
use super::thread::{Event, Handled, State, Thread, Wait};
use super::{Program, ptrace, transfers};

/// The most bytes that the kernel writes in one call, and the most requests of `io_submit`.
const WRITTEN_BYTES_MAX: u64 = 1 << 31;
const REQUESTS_MAX: u64 = 1 << 16;
/// The operations of `io_submit`.
const READ: u16 = 0;
const WRITE: u16 = 1;
const SYNC: u16 = 2;
const SYNC_DATA: u16 = 3;
const WRITE_VECTOR: u16 = 8;

/// A sync that a call includes: the bytes, and whether it is one of data only.
type IncludedSync = (Range<u64>, bool);

/// A write to a file of the disk.
struct FileWrite {
    bytes: Range<u64>,
    /// True if the write includes an `fdatasync` of its bytes, and an `fsync`.
    syncs_data: bool,
    syncs_all: bool,
}

impl Program {
    /// Lets the disk of the program's machine follow what it writes. Each sync then takes a time in this range.
    #[doc(hidden)]
    pub fn follow_disk(&mut self, sync_ns: RangeInclusive<u64>) {
        assert!(self.machine.is_some() && !sync_ns.is_empty(), "only a sealed machine has a disk");
        self.sync_ns = Some(sync_ns);
    }

    /// Returns the disk, if it follows this program.
    pub(super) fn disk(&self) -> Option<MutexGuard<'_, Disk>> {
        Some(self.machine.as_ref().filter(|_| self.sync_ns.is_some())?.disk())
    }

    /// Returns the disk, if it follows this program and has this file.
    pub(super) fn disk_of(&self, file: &Metadata) -> Option<MutexGuard<'_, Disk>> {
        self.disk().filter(|disk| disk.device == file.dev())
    }

    /// Handles a call that writes to a regular file.
    pub(super) fn write_file(&mut self, thread: &mut Thread, file: &File, metadata: &Metadata) -> Handled {
        let [.., offset, _, flags] = thread.arguments();
        let is_placed = !matches!(thread.call(), libc::SYS_write | libc::SYS_writev) && offset != u64::MAX;
        let flags = if thread.call() == libc::SYS_pwritev2 { flags as c_int } else { 0 };
        let buffers = transfers::buffers(thread.id, &thread.registers);
        let Some(write) = self.place_write(file, metadata, is_placed.then_some(offset), &buffers, flags)
        else {
            return Handled::Continues;
        };
        if write.bytes.end > metadata.len() && self.refuses_room(thread, || Some(metadata.clone())) {
            return thread.fail(libc::ENOSPC);
        }
        let Some((bytes, is_data_only)) = self.note_write(metadata, write) else { return Handled::Continues };
        if let Err(handled) = self.execute(thread) {
            return handled;
        }
        let ticket = self.begin_sync(file, &bytes, is_data_only);
        self.await_sync(thread, ticket)
    }

    /// Returns true if a file is on the disk and that is full, so that the call of a thread must fail.
    pub(super) fn refuses_room(&self, thread: &Thread, file: impl FnOnce() -> Option<Metadata>) -> bool {
        self.disk().is_some_and(|disk| disk.conditions.is_full)
            && file()
                .and_then(|file| self.disk_of(&file))
                .is_some_and(|mut disk| disk.refuses_room(name_of(thread.registers.orig_rax)))
    }

    /// Returns the place and the flags of a write that is about to happen, from the flags of `pwritev2`. `None` if the disk does
    /// not follow it.
    fn place_write(
        &self,
        mut file: &File,
        metadata: &Metadata,
        offset: Option<u64>,
        buffers: &[(u64, u64)],
        flags: c_int,
    ) -> Option<FileWrite> {
        self.touch(metadata);
        drop(self.disk_of(metadata)?);
        let opened = open_flags(file);
        let is_appended = opened & libc::O_APPEND != 0 || flags & libc::RWF_APPEND != 0;
        let start =
            if is_appended { metadata.len() } else { offset.or_else(|| file.stream_position().ok())? };
        let length = buffers.iter().fold(0, |sum: u64, (_, length)| sum.saturating_add(*length));
        let syncs_all = opened & libc::O_SYNC == libc::O_SYNC || flags & libc::RWF_SYNC != 0;
        let syncs_data = syncs_all || opened & libc::O_DSYNC != 0 || flags & libc::RWF_DSYNC != 0;
        Some(FileWrite {
            bytes: start..start.saturating_add(length.min(WRITTEN_BYTES_MAX)),
            syncs_all,
            syncs_data,
        })
    }

    /// Notes a write that is about to happen. Returns the sync that it includes.
    fn note_write(&self, metadata: &Metadata, write: FileWrite) -> Option<IncludedSync> {
        self.disk()?.note_write(metadata.ino(), &write.bytes);
        write.syncs_data.then_some((write.bytes, !write.syncs_all))
    }

    /// Handles a call that copies bytes into a regular file from another descriptor.
    pub(super) fn copy_to_file(&mut self, thread: &mut Thread, file: &File, metadata: &Metadata) -> Handled {
        if self.refuses_room(thread, || Some(metadata.clone())) {
            return thread.fail(libc::ENOSPC);
        }
        self.touch(metadata);
        let is_followed =
            self.disk_of(metadata).map(|mut disk| disk.unnoted(metadata.ino()).is_changed_anywhere = true);
        if is_followed.is_none() || open_flags(file) & libc::O_DSYNC == 0 {
            return Handled::Continues;
        }
        if let Err(handled) = self.execute(thread) {
            return handled;
        }
        let ticket = self.begin_sync(file, &WHOLE, false);
        self.await_sync(thread, ticket)
    }

    /// Handles a call that maps a file so that writes to the memory change it.
    pub(super) fn map_file(&mut self, thread: &Thread) -> Handled {
        let [_, _, protection, _, descriptor, _] = thread.arguments();
        if protection as c_int & libc::PROT_WRITE != 0
            && let Some(Ok(file)) =
                self.copy_descriptor(thread.process, descriptor).map(|file| file.metadata())
            && let Some(mut disk) = self.disk_of(&file)
        {
            disk.unnoted(file.ino()).is_mapped = true;
        }
        Handled::Continues
    }

    /// Handles a call that makes files durable.
    pub(super) fn sync(&mut self, thread: &mut Thread) -> Handled {
        if self.sync_ns.is_none() {
            return self.sync_files(thread);
        }
        let [first, length, flags, ..] = thread.arguments();
        let ticket = match thread.call() {
            libc::SYS_sync | libc::SYS_syncfs => {
                self.disk().map(|mut disk| disk.begin_sync_of_all()).transpose()
            }
            libc::SYS_msync if flags as c_int & libc::MS_SYNC != 0 => self.sync_memory(thread, first, length),
            libc::SYS_fsync | libc::SYS_fdatasync => match self.copy_descriptor(thread.process, first) {
                Some(file) if file.metadata().is_ok_and(|file| file.is_file() || file.is_dir()) => {
                    self.begin_sync(&file, &WHOLE, thread.call() == libc::SYS_fdatasync)
                }
                _ => return Handled::Continues,
            },
            // `sync_file_range` and an asynchronous `msync` promise nothing.
            _ => Ok(None),
        };
        thread.skip(0);
        self.await_sync(thread, ticket)
    }

    /// Begins to sync bytes of a program's file. `None` if the file is not on the disk.
    fn begin_sync(
        &self,
        file: &File,
        bytes: &Range<u64>,
        is_data_only: bool,
    ) -> io::Result<Option<PendingSync>> {
        let (Some(mut disk), metadata) = (self.disk(), file.metadata()?) else { return Ok(None) };
        if metadata.dev() == disk.device {
            return disk
                .begin_sync(metadata.ino(), Some(File::open(path_of(file))?), bytes, is_data_only)
                .map(Some);
        }
        if metadata.is_file() && disk.synced_elsewhere.is_none() {
            disk.synced_elsewhere = fs::read_link(path_of(file)).ok();
        }
        Ok(None)
    }

    fn sync_memory(&self, thread: &Thread, address: u64, length: u64) -> io::Result<Option<PendingSync>> {
        let (Some(mut disk), Some(place)) = (self.disk(), shared_place(thread.id, address)) else {
            return Ok(None);
        };
        if place.device != disk.device {
            return Ok(None);
        }
        disk.unnoted(place.inode).is_mapped = true;
        let end = place.offset.saturating_add(length).next_multiple_of(PAGE_BYTES);
        disk.begin_sync(place.inode, None, &(place.offset..end), true).map(Some)
    }

    /// Lets a thread wait for the end of its sync.
    fn await_sync(&mut self, thread: &Thread, ticket: io::Result<Option<PendingSync>>) -> Handled {
        match (ticket, self.sync_ns.clone().map(RangeInclusive::into_inner)) {
            (Ok(Some(ticket)), Some((least_ns, most_ns))) => {
                let length_ns =
                    least_ns + self.random.below(most_ns - least_ns + 1) + self.sync_delay_ns(ticket);
                if self.describes_spans {
                    let reason = self.describe_sync(thread);
                    self.note_wait(thread, reason, length_ns);
                }
                Event::Sync(ticket).until(self.time.now_ns() + length_ns)
            }
            (Err(error), _) => self.lose_track(thread, &error),
            _ => Handled::Continues,
        }
    }

    /// Returns the reason for the wait of a thread that syncs.
    fn describe_sync(&mut self, thread: &Thread) -> WaitReason {
        let has_descriptor = !matches!(thread.call(), libc::SYS_sync | libc::SYS_syncfs | libc::SYS_msync);
        let file = self.copy_descriptor(thread.process, thread.registers.rdi).filter(|_| has_descriptor);
        let path = file.and_then(|file| fs::read_link(path_of(&file)).ok());
        match path.as_ref().and_then(|path| path.strip_prefix(DATA_DIRECTORY).ok()) {
            Some(name) if name.as_os_str().is_empty() => {
                WaitReason::Sync { file: None, is_data_directory: true }
            }
            Some(name) => {
                WaitReason::Sync { file: Some(name.display().to_string()), is_data_directory: false }
            }
            None => WaitReason::Sync { file: None, is_data_directory: false },
        }
    }

    /// Notes that a sync begins, and returns the time by which faults delay it.
    fn sync_delay_ns(&mut self, sync: PendingSync) -> u64 {
        let follows_stall =
            self.staller.as_mut().is_some_and(|staller| staller.note_sync(self.time.now_ns(), sync.file));
        let mut disk = self.disk().expect("only a disk has syncs");
        disk.activity.has_begun_sync = true;
        disk.activity.has_synced_after_stall |= follows_stall;
        disk.activity.is_disk_disturbed |= disk.conditions.sync_delay_ns > 0;
        disk.conditions.sync_delay_ns
    }

    /// Notes whether a sync is in flight, when the program has come to rest.
    pub(super) fn note_rest(&self) {
        let is_syncing =
            |thread: &Thread| matches!(&thread.state, State::Waiting(Wait { event: Event::Sync(_), .. }));
        if self.threads.iter().any(is_syncing) {
            self.disk().expect("only a disk has syncs").activity.is_syncing = true;
        }
    }

    /// Ends a program whose change the disk cannot follow.
    pub(super) fn lose_track(&mut self, thread: &Thread, error: &io::Error) -> Handled {
        self.end_unsupported(thread, &format!("a file that the disk cannot follow ({error})"))
    }

    /// Handles a call of `io_submit`. Its requests are complete when it returns, so its syncs take no time and never fail.
    pub(super) fn submit(&mut self, thread: &mut Thread) -> Handled {
        let [_, count, requests, ..] = thread.arguments();
        let (mut syncs, mut replaced) = (Vec::new(), Vec::new());
        for index in 0..count.min(REQUESTS_MAX) {
            let [request] = ptrace::read_words(thread.id, requests + 8 * index);
            let [_, flags, operation, buffer, length, offset] = ptrace::read_words(thread.id, request);
            let Some(file) = self.copy_descriptor(thread.process, operation >> 32) else { continue };
            let Some(metadata) = file.metadata().ok().filter(|file| file.is_file() || file.is_dir()) else {
                continue;
            };
            let write = |buffers: &[_]| {
                let write = self.place_write(&file, &metadata, Some(offset), buffers, (flags >> 32) as c_int);
                self.note_write(&metadata, write?)
            };
            let sync = match operation as u16 {
                WRITE => write(&[(buffer, length)]),
                WRITE_VECTOR => write(&transfers::vector(thread.id, buffer, length)),
                kind @ (SYNC | SYNC_DATA) => {
                    // A thread of the kernel would complete it in real time. A transfer of no bytes has the same result.
                    let empty =
                        if open_flags(&file) & libc::O_ACCMODE == libc::O_RDONLY { READ } else { WRITE };
                    replaced.extend(metadata.is_file().then_some((request + 16, kind, empty)));
                    Some((WHOLE, kind == SYNC_DATA))
                }
                _ => None,
            };
            syncs.extend(sync.map(|sync| (file, sync)));
        }
        replaced.iter().for_each(|(place, _, empty)| ptrace::write(thread.id, *place, &empty.to_ne_bytes()));
        if let Err(handled) = self.execute(thread) {
            return handled;
        }
        replaced.iter().for_each(|(place, kind, _)| ptrace::write(thread.id, *place, &kind.to_ne_bytes()));
        for (file, (bytes, is_data_only)) in syncs {
            match self.begin_sync(&file, &bytes, is_data_only) {
                Ok(sync) => sync.into_iter().for_each(|sync| _ = self.finish_sync(sync.infallible())),
                Err(error) => return self.lose_track(thread, &error),
            }
        }
        Handled::Continues
    }

    /// Ends a sync. Returns false if it has failed.
    pub(super) fn finish_sync(&self, sync: PendingSync) -> bool {
        self.disk().expect("only a disk has syncs").finish_sync(sync)
    }
}
