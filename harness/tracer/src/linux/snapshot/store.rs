//! A bounded arena for a snapshot's memory pages and file contents. Child processes do not inherit it, because every
//! program launch would otherwise copy its page tables three times.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use squall_durability::PAGE_BYTES;

use super::kernel::checked;
use crate::linux::files::data_pages;

pub(super) struct Store {
    start: *mut u8,
    capacity: usize,
    used: usize,
    /// The number of bytes stored outside the arena that count toward its limit.
    charged: usize,
}

// SAFETY: the store owns its memory, and changes it only through `&mut self`.
unsafe impl Send for Store {}
// SAFETY: as above.
unsafe impl Sync for Store {}

/// Saved extents of a file or address space, as (offset or address, byte range in the store).
#[derive(Debug, Default)]
pub(super) struct Content(Vec<(u64, Range<usize>)>);

impl Store {
    pub(super) fn new(bytes_max: u64) -> io::Result<Self> {
        let capacity = bytes_max.max(PAGE_BYTES) as usize;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
        // SAFETY: this is a fresh mapping at a kernel-chosen address, and `madvise` applies only to it.
        unsafe {
            let start =
                libc::mmap(std::ptr::null_mut(), capacity, libc::PROT_READ | libc::PROT_WRITE, flags, -1, 0);
            checked("mmap", start as i64)?;
            libc::madvise(start, capacity, libc::MADV_DONTFORK);
            libc::madvise(start, capacity, libc::MADV_HUGEPAGE);
            Ok(Self { start: start.cast(), capacity, used: 0, charged: 0 })
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        (self.used + self.charged) as u64
    }

    fn require(&self, bytes: u64) -> io::Result<()> {
        if self.bytes().saturating_add(bytes) > self.capacity as u64 {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        Ok(())
    }

    /// Counts memory that the caller holds toward the store's limit.
    pub(super) fn charge(&mut self, bytes: u64) -> io::Result<()> {
        self.require(bytes)?;
        self.charged += bytes as usize;
        Ok(())
    }

    /// Copies the given ranges into the store, using `read` to fetch their contents.
    pub(super) fn keep(
        &mut self,
        places: impl IntoIterator<Item = Range<u64>>,
        read: impl Fn(u64, &mut [u8]) -> io::Result<()>,
    ) -> io::Result<Content> {
        let mut content = Content::default();
        for Range { start, end } in places {
            self.require(end - start)?;
            let kept = self.used..self.used + (end - start) as usize;
            // SAFETY: the range lies within the mapping, and nothing else refers to it.
            read(start, unsafe { std::slice::from_raw_parts_mut(self.start.add(kept.start), kept.len()) })?;
            self.used = kept.end;
            content.0.push((start, kept));
        }
        Ok(content)
    }

    /// Saves a file of `length` bytes, skipping holes. This changes the file offset.
    pub(super) fn keep_file(&mut self, file: &File, length: u64) -> io::Result<Content> {
        let places = joined(data_pages(file, &(0..u64::MAX))).into_iter();
        self.keep(places.map(|bytes| bytes.start..bytes.end.min(length)), |at, room| {
            file.read_exact_at(room, at)
        })
    }

    /// Calls `write` with the offset and bytes of each saved extent.
    pub(super) fn give(
        &self,
        content: &Content,
        write: impl Fn(u64, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        // SAFETY: the first `used` bytes are initialized and cannot change while the store is borrowed.
        let all = unsafe { std::slice::from_raw_parts(self.start, self.used) };
        content.0.iter().try_for_each(|(at, kept)| write(*at, &all[kept.clone()]))
    }

    pub(super) fn fill_file(&self, content: &Content, file: &File) -> io::Result<()> {
        self.give(content, |at, bytes| file.write_all_at(bytes, at))
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // SAFETY: this is the mapping created in `new`, and no references to it remain.
        unsafe { libc::munmap(self.start.cast(), self.capacity) };
    }
}

/// Coalesces ascending page numbers into as few byte ranges as possible.
pub(super) fn joined(pages: impl IntoIterator<Item = u64>) -> Vec<Range<u64>> {
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for start in pages.into_iter().map(|page| page * PAGE_BYTES) {
        match ranges.last_mut() {
            Some(last) if last.end == start => last.end += PAGE_BYTES,
            _ => ranges.push(start..start + PAGE_BYTES),
        }
    }
    ranges
}
