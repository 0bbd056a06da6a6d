//! The room on a disk. A fault may take it away, and programs must then cope. The limit of the machine protects the host, and a
//! program that reaches it is ended without a verdict.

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

/// The bytes that programs write between two looks at the free room. The file systems are larger than the limit by twice as many,
/// so no write meets their end.
const BYTES_PER_LOOK: u64 = 8 << 20;

impl Disk {
    /// Returns the size of the file systems of a machine whose files may take so many bytes.
    pub(crate) fn size_for(limit_bytes: u64) -> u64 {
        limit_bytes.saturating_add(2 * BYTES_PER_LOOK)
    }

    /// Returns false if a write of so many bytes would take the machine beyond its limit.
    pub(in crate::linux::files) fn is_within_limit(&mut self, bytes: u64) -> bool {
        self.unmeasured_bytes = self.unmeasured_bytes.saturating_add(bytes);
        if self.unmeasured_bytes < BYTES_PER_LOOK {
            return true;
        }
        self.unmeasured_bytes = 0;
        self.has_room_for(bytes)
    }

    /// Returns true if the machine is within its limit with so many more bytes.
    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        let wanted = bytes.saturating_add(BYTES_PER_LOOK);
        [&self.files.path, &self.stage]
            .into_iter()
            .all(|path| free_bytes(path).is_none_or(|free| free >= wanted))
    }

    /// Returns the number of these bytes of a file for which the disk has room, from the first one on.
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
        // The fault has tested the reservation, although the call succeeds.
        self.activity.is_disk_disturbed |= fitting > covered(bytes, used);
        Ok(fitting)
    }

    /// Notes that writes to these bytes of a file never fail for lack of room.
    pub(in crate::linux::files) fn reserve(&mut self, file: &Located, bytes: Range<u64>) {
        let reserved = &mut self.files.image.inode(file.metadata.ino()).reserved;
        match reserved.last_mut() {
            Some(last) if (last.start..=last.end).contains(&bytes.start) => {
                last.end = last.end.max(bytes.end)
            }
            _ => reserved.push(bytes),
        }
    }

    /// Notes that a call has got less room than it needs.
    pub(in crate::linux::files) fn note_refusal(&mut self, call: &str, is_short: bool) {
        assert!(self.conditions.fullness.is_some(), "only a full disk refuses room");
        let call = call.to_owned();
        self.note_error(if is_short { DiskError::ShortWrite { call } } else { DiskError::Full { call } });
    }
}

/// Returns the number of bytes at the beginning of a range that lie in some of these others.
fn covered(bytes: &Range<u64>, mut rooms: Vec<Range<u64>>) -> u64 {
    rooms.sort_by_key(|room| room.start);
    let end = rooms.iter().fold(bytes.start, |end, room| if room.contains(&end) { room.end } else { end });
    end.min(bytes.end) - bytes.start
}

/// Returns the free bytes of the file system at a path, which are none if it has no room for a further file.
fn free_bytes(path: &Path) -> Option<u64> {
    // SAFETY: the structure is valid with zeros, and the path ends with a zero.
    let (result, system) = unsafe {
        let mut system: libc::statvfs = std::mem::zeroed();
        (libc::statvfs(text(path).as_ptr(), &raw mut system), system)
    };
    (result == 0).then_some(if system.f_ffree == 0 { 0 } else { system.f_bavail * system.f_frsize })
}
