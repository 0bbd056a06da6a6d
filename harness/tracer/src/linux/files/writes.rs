//! Syscalls that write to regular files. The kernel executes them, and the simulated disk records which bytes are
//! dirty.
//!
//! A write to a file opened with `O_SYNC` or `O_DSYNC` also syncs the written range.

use std::fs::{File, Metadata};
use std::io::{Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};

use libc::c_int;
use squall_durability::WHOLE;
use squall_model::machine::is_aligned_for_direct_io;

use crate::linux::calls::requests::{Transfer, read_vector};
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};

use crate::Cutoff;
use crate::linux::tracing::copies::open_flags;
use crate::linux::tracing::memory::{Address, BadAddress, Buffer, Memory};

use super::tracker::{DiskTracker, OnDisk, lose_track};

/// The maximum number of bytes that the kernel writes in one syscall.
const WRITTEN_BYTES_MAX: u64 = 1 << 31;
/// The maximum number of requests per `io_submit`.
const REQUESTS_MAX: u64 = 1 << 16;
/// The unit that a disk writes atomically.
pub(super) const SECTOR_BYTES: u64 = 512;

/// `io_submit` opcodes.
const IOCB_CMD_PREAD: u16 = 0;
const IOCB_CMD_PWRITE: u16 = 1;
const IOCB_CMD_FSYNC: u16 = 2;
const IOCB_CMD_FDSYNC: u16 = 3;
const IOCB_CMD_PWRITEV: u16 = 8;

/// A sync that is performed as part of another syscall, such as an `O_SYNC` write.
struct IncludedSync {
    bytes: Range<u64>,
    is_data_only: bool,
}

/// A pending write to a regular file.
struct FileWrite {
    bytes: Range<u64>,
    /// True if the write implies an `fdatasync` of its range.
    syncs_data: bool,
    /// True if the write implies a full `fsync`.
    syncs_all: bool,
}

impl FileWrite {
    /// Determines the byte range of a write. `flags` are `pwritev2` flags. Returns `None` if the kernel would reject
    /// the descriptor.
    fn new(
        mut file: &File,
        length: u64,
        offset: Option<u64>,
        buffers: &[Buffer],
        flags: c_int,
    ) -> Option<Self> {
        let opened = Some(open_flags(file)).filter(|opened| opened & libc::O_ACCMODE != libc::O_RDONLY)?;
        let is_appended = opened & libc::O_APPEND != 0 || flags & libc::RWF_APPEND != 0;
        let start = if is_appended { length } else { offset.or_else(|| file.stream_position().ok())? };
        let length = buffers.iter().map(|buffer| buffer.length).fold(0, u64::saturating_add);
        let syncs_all = opened & libc::O_SYNC == libc::O_SYNC || flags & libc::RWF_SYNC != 0;
        let syncs_data = syncs_all || opened & libc::O_DSYNC != 0 || flags & libc::RWF_DSYNC != 0;
        Some(Self {
            bytes: start..start.saturating_add(length.min(WRITTEN_BYTES_MAX)),
            syncs_all,
            syncs_data,
        })
    }

    fn length(&self) -> u64 {
        self.bytes.end - self.bytes.start
    }

    /// Records the write on the simulated disk. Returns the sync that it implies, if any.
    fn note(self, (mut disk, file): OnDisk<'_>) -> Option<IncludedSync> {
        disk.note_write(file.metadata.ino(), &self.bytes);
        self.syncs_data.then_some(IncludedSync { bytes: self.bytes, is_data_only: !self.syncs_all })
    }
}

/// Handles a write to a regular file.
pub(crate) fn write(
    thread: &mut Thread,
    transfer: Transfer,
    file: &File,
    metadata: &Metadata,
    tracker: &DiskTracker,
    runner: &mut Runner<'_>,
) -> Handling {
    // Let the kernel return the correct error for an unreadable `iovec` array.
    let Ok(buffers) = transfer.data.buffers(thread.memory()) else { return Ok(Handled::Continues) };
    tracker.touch(metadata, runner.clock());
    if tracker.disk().is_none() {
        return Ok(Handled::Continues);
    }
    let Transfer { offset, file_flags, .. } = transfer;
    let Some(mut write) = FileWrite::new(file, metadata.len(), offset, &buffers, file_flags) else {
        return Ok(Handled::Continues);
    };
    if !tracker.is_within_limit(metadata, write.length()) {
        return Ok(Handled::CutOff(Cutoff::Disk));
    }
    let Some((mut disk, located)) = tracker.locate(file, metadata)? else { return Ok(Handled::Continues) };
    let lengths = buffers.iter().map(|buffer| buffer.length);
    if open_flags(file) & libc::O_DIRECT != 0 && !is_aligned_for_direct_io(write.bytes.start, lengths) {
        return Ok(thread.fail(libc::EINVAL));
    }
    let fitting = disk.fitting_bytes(&located, &write.bytes).map_err(lose_track)?;
    let is_short = fitting < write.length();
    if is_short {
        disk.note_out_of_space(thread.call.name(), &located, fitting > 0);
        if fitting == 0 {
            return Ok(thread.fail(libc::ENOSPC));
        }
        write.bytes.end = write.bytes.start + fitting;
        write_part(thread, file, &buffers, &write.bytes, offset.is_none())?;
    }
    let Some(sync) = write.note((disk, located)) else { return Ok(Handled::Continues) };
    if !is_short {
        runner.execute(thread)?;
    }
    await_sync(file, &sync, tracker)
}

/// Performs a short write on the thread's behalf, copying a prefix of `buffers` to the given file range.
fn write_part(
    thread: &Thread,
    mut file: &File,
    buffers: &[Buffer],
    bytes: &Range<u64>,
    moves_position: bool,
) -> Handling<()> {
    let mut part = Vec::new();
    for buffer in buffers {
        let missing = bytes.end - bytes.start - part.len() as u64;
        part.extend(thread.memory().read(buffer.address, buffer.length.min(missing))?);
    }
    file.write_all_at(&part, bytes.start).map_err(lose_track)?;
    if moves_position {
        file.seek(SeekFrom::Start(bytes.end)).map_err(lose_track)?;
    }
    thread.skip(part.len() as i64);
    Ok(())
}

/// Handles a syscall that copies data from another descriptor into a regular file.
pub(crate) fn copy_into(
    thread: &mut Thread,
    file: &File,
    metadata: &Metadata,
    tracker: &DiskTracker,
    runner: &mut Runner<'_>,
) -> Handling {
    tracker.require_space(thread, || file.try_clone().ok())?;
    tracker.touch(metadata, runner.clock());
    if let Some((mut disk, file)) = tracker.locate(file, metadata)? {
        disk.untracked(file.metadata.ino()).is_changed_anywhere = true;
    }
    runner.execute(thread)?;
    if open_flags(file) & libc::O_DSYNC == 0 {
        return Ok(Handled::Continues);
    }
    await_sync(file, &IncludedSync { bytes: WHOLE, is_data_only: false }, tracker)
}

fn await_sync(file: &File, sync: &IncludedSync, tracker: &DiskTracker) -> Handling {
    let sync = tracker.begin_sync(file, &sync.bytes, sync.is_data_only)?;
    Ok(sync.map_or(Handled::Continues, Handled::Syncs))
}

/// Handles an `mmap` that creates a shared file mapping.
pub(super) fn map(thread: &Thread, descriptor: c_int, is_writable: bool, tracker: &DiskTracker) -> Handling {
    let file =
        thread.copy_descriptor(descriptor).filter(|file| open_flags(file) & libc::O_ACCMODE == libc::O_RDWR);
    if let Some(file) = file
        && let Some((mut disk, file)) = tracker.locate(&file, &file.metadata().map_err(lose_track)?)?
    {
        if is_writable {
            disk.untracked(file.metadata.ino()).is_mapped = true;
        } else {
            disk.has_protected_mapping = true;
        }
    }
    Ok(Handled::Continues)
}

/// Handles a syscall that makes a memory range writable, since the range may include file mappings.
pub(super) fn make_writable(thread: &Thread, range: Buffer, tracker: &DiskTracker) -> Handling {
    if tracker.disk().is_some_and(|disk| disk.has_protected_mapping) {
        for (file, _) in tracker.mapped_files(thread, range)? {
            tracker.disk().expect("mapped files imply a simulated disk").untracked(file).is_mapped = true;
        }
    }
    Ok(Handled::Continues)
}

/// One `io_submit` request, decoded from an `iocb`.
struct Submission {
    address: Address,
    operation: u16,
    descriptor: c_int,
    /// The flags of `pwritev2`.
    flags: c_int,
    /// The data buffer or, for vectored I/O, the `iovec` array and its length.
    data: Buffer,
    offset: u64,
}

impl Submission {
    /// Reads the `iocb` whose address is stored at `pointer`.
    fn read(memory: Memory, pointer: Address) -> Result<Self, BadAddress> {
        let [address] = memory.read_words(pointer)?.map(Address);
        let [_, key_and_flags, operation_and_descriptor, data, length, offset] =
            memory.read_words(address)?;
        Ok(Self {
            address,
            operation: operation_and_descriptor as u16,
            descriptor: (operation_and_descriptor >> 32) as c_int,
            flags: (key_and_flags >> 32) as c_int,
            data: Buffer { address: Address(data), length },
            offset,
        })
    }

    fn write_operation(&self, memory: Memory, operation: u16) {
        // The kernel also writes to the `iocb`, and rejects it if it is not writable.
        let _ = memory.write(self.address.plus(16), &operation.to_ne_bytes());
    }
}

/// Handles `io_submit`. All requests complete before it returns, so its fsyncs take no time and never fail.
pub(super) fn submit(
    thread: &mut Thread,
    requests: Address,
    count: u64,
    tracker: &DiskTracker,
    runner: &mut Runner<'_>,
) -> Handling {
    let memory = thread.memory();
    let mut syncs = Vec::new();
    let mut replaced = Vec::new();
    for index in 0..count.min(REQUESTS_MAX) {
        // The kernel stops at the same request, and reports it.
        let Ok(request) = Submission::read(memory, requests.plus(8 * index)) else { break };
        let Some(file) = thread.copy_descriptor(request.descriptor) else { continue };
        let Some(metadata) = file.metadata().ok().filter(|file| file.is_file() || file.is_dir()) else {
            continue;
        };
        let buffers = match request.operation {
            IOCB_CMD_PWRITE => vec![request.data],
            IOCB_CMD_PWRITEV => match read_vector(memory, request.data.address, request.data.length) {
                Ok(buffers) => buffers,
                Err(BadAddress) => break,
            },
            IOCB_CMD_FSYNC | IOCB_CMD_FDSYNC => {
                let sync = IncludedSync { bytes: WHOLE, is_data_only: request.operation == IOCB_CMD_FDSYNC };
                if metadata.is_file() {
                    // A kernel thread would complete the fsync in real time. A zero-length transfer yields the same
                    // result.
                    let is_read_only = open_flags(&file) & libc::O_ACCMODE == libc::O_RDONLY;
                    replaced.push((request, if is_read_only { IOCB_CMD_PREAD } else { IOCB_CMD_PWRITE }));
                }
                syncs.push((file, sync));
                continue;
            }
            _ => continue,
        };
        let Submission { offset, flags, .. } = request;
        tracker.touch(&metadata, runner.clock());
        let write = FileWrite::new(&file, metadata.len(), Some(offset), &buffers, flags);
        if let Some(sync) =
            write.zip(tracker.locate(&file, &metadata)?).and_then(|(write, place)| write.note(place))
        {
            syncs.push((file, sync));
        }
    }
    for (request, empty_transfer) in &replaced {
        request.write_operation(memory, *empty_transfer);
    }
    runner.execute(thread)?;
    for (request, _) in &replaced {
        request.write_operation(memory, request.operation);
    }
    for (file, sync) in syncs {
        if let Some(sync) = tracker.begin_sync(&file, &sync.bytes, sync.is_data_only)? {
            tracker.finish_sync(sync.infallible());
        }
    }
    Ok(Handled::Continues)
}
