//! Disk space accounting. A disk-full fault removes free space, which programs must handle. Separately, a per-machine
//! quota protects the host, and a program that reaches it is killed without a verdict.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use squall_durability::PAGE_BYTES;

use crate::linux::files::disk_files::data_pages;
use crate::linux::machine::steps::text;
use crate::{DiskError, Fullness};

use super::{Disk, Located};

/// The number of bytes written between free space checks. The file systems exceed the quota by twice this amount, so
/// they never actually fill up.
const BYTES_PER_CHECK: u64 = 8 << 20;

impl Disk {
    /// Returns the file system size needed for a disk quota of `limit_bytes`.
    pub(crate) fn size_for(limit_bytes: u64) -> u64 {
        limit_bytes.saturating_add(2 * BYTES_PER_CHECK)
    }

    /// Accounts for a write of `bytes` bytes. Returns false if it would exceed the machine's disk quota.
    pub(in crate::linux::files) fn is_within_limit(&mut self, bytes: u64) -> bool {
        self.unmeasured_bytes = self.unmeasured_bytes.saturating_add(bytes);
        if self.unmeasured_bytes < BYTES_PER_CHECK {
            return true;
        }
        self.unmeasured_bytes = 0;
        self.has_space_for(bytes)
    }

    /// Returns true if another `bytes` bytes fit within the machine's disk quota.
    pub(crate) fn has_space_for(&self, bytes: u64) -> bool {
        let wanted = bytes.saturating_add(BYTES_PER_CHECK);
        [&self.files.path, &self.volatile_fs]
            .into_iter()
            .all(|path| free_bytes(path).is_none_or(|free| free >= wanted))
    }

    /// Returns how many leading bytes of a write to this range fit on the disk.
    pub(in crate::linux::files) fn fitting_bytes(
        &mut self,
        file: &Located,
        bytes: &Range<u64>,
    ) -> io::Result<u64> {
        let Some(fullness) = self.conditions.fullness else { return Ok(bytes.end - bytes.start) };
        let pages =
            data_pages(&File::open(&file.path)?, &(bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES)));
        let length = if fullness == Fullness::NoByte { file.metadata.len() } else { u64::MAX };
        let used = pages.into_iter().map(|page| page * PAGE_BYTES..length.min((page + 1) * PAGE_BYTES));
        let inode = self.files.image.find(file.metadata.ino());
        let used: Vec<_> = used.collect();
        let fitting = covered(bytes, [&used[..], inode.map_or(&[], |inode| &inode.reserved)].concat());
        // The write succeeds, but the fault still counts as having an effect because it exercised the preallocation.
        self.activity.is_disk_fault_hit |= fitting > covered(bytes, used);
        Ok(fitting)
    }

    /// Records a preallocated byte range, within which writes never fail with `ENOSPC`.
    pub(in crate::linux::files) fn reserve(&mut self, file: &Located, bytes: Range<u64>) {
        let reserved = &mut self.files.image.inode(file.metadata.ino()).reserved;
        match reserved.last_mut() {
            Some(last) if (last.start..=last.end).contains(&bytes.start) => {
                last.end = last.end.max(bytes.end)
            }
            _ => reserved.push(bytes),
        }
    }

    /// Records that a syscall failed or was cut short because the disk is full.
    pub(in crate::linux::files) fn note_out_of_space(&mut self, call: &str, file: &Located, is_short: bool) {
        assert!(self.conditions.fullness.is_some(), "only a full disk denies space");
        // Only the first error of a step is reported, and finding a file's name takes a walk through all of them.
        let file = if self.error.is_none() { self.files.name_of(file.metadata.ino()) } else { String::new() };
        let call = call.to_owned();
        self.note_error(if is_short {
            DiskError::ShortWrite { call, file }
        } else {
            DiskError::Full { call, file }
        });
    }
}

/// Returns the length of the longest prefix of `bytes` that the given ranges cover.
fn covered(bytes: &Range<u64>, mut rooms: Vec<Range<u64>>) -> u64 {
    rooms.sort_by_key(|room| room.start);
    let end = rooms.iter().fold(bytes.start, |end, room| if room.contains(&end) { room.end } else { end });
    end.min(bytes.end) - bytes.start
}

/// Returns the free space, in bytes, of the file system at `path`. Reports 0 if it has no free inodes.
fn free_bytes(path: &Path) -> Option<u64> {
    // SAFETY: all zeros is a valid `statvfs`, and the path is NUL-terminated.
    let (result, system) = unsafe {
        let mut system: libc::statvfs = std::mem::zeroed();
        (libc::statvfs(text(path).as_ptr(), &raw mut system), system)
    };
    (result == 0).then_some(if system.f_ffree == 0 { 0 } else { system.f_bavail * system.f_frsize })
}
