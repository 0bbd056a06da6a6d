//! File contents, stored in copy-on-write pages. Missing or short pages read as zeros, so holes use no memory.

use std::collections::BTreeMap;
use std::rc::Rc;

use squall_durability::PAGE_BYTES;

/// The bytes of one page.
pub(super) type Page = Rc<Vec<u8>>;

/// The contents of a sparse file.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    pub(super) length: u64,
    pages: BTreeMap<u64, Page>,
}

/// Converts an in-memory byte count to `usize`.
pub(super) fn index(bytes: u64) -> usize {
    usize::try_from(bytes).expect("the byte count fits in usize")
}

/// Splits `count` bytes at file offset `at` along page boundaries. Yields the page number, the offset in the page, the
/// offset in the buffer, and the length.
fn pieces(at: u64, count: usize) -> impl Iterator<Item = (u64, usize, usize, usize)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let place = at + done as u64;
        let length = index(PAGE_BYTES - place % PAGE_BYTES).min(count - done);
        done += length;
        (length > 0).then_some((place / PAGE_BYTES, index(place % PAGE_BYTES), done - length, length))
    })
}

impl Content {
    /// Returns the disk space allocated to the file, in bytes.
    pub(super) fn used_bytes(&self) -> u64 {
        self.pages.len() as u64 * PAGE_BYTES
    }

    /// Returns the byte offsets of the allocated pages, skipping holes.
    pub(super) fn written_pages(&self) -> Vec<u64> {
        self.pages.keys().map(|page| page * PAGE_BYTES).collect()
    }

    pub(super) fn has_page(&self, page: u64) -> bool {
        self.pages.contains_key(&page)
    }

    /// Reads from offset `at` into `buffer`, and returns the number of bytes read.
    pub(super) fn read(&self, at: u64, buffer: &mut [u8]) -> usize {
        let count = index(self.length.saturating_sub(at).min(buffer.len() as u64));
        for (page, from, to, length) in pieces(at, count) {
            let stored = self.pages.get(&page).and_then(|page| page.get(from..)).unwrap_or_default();
            let (filled, zeros) = buffer[to..to + length].split_at_mut(stored.len().min(length));
            filled.copy_from_slice(&stored[..filled.len()]);
            zeros.fill(0);
        }
        count
    }

    pub(super) fn write(&mut self, at: u64, bytes: &[u8]) {
        for (page, to, from, length) in pieces(at, bytes.len()) {
            let page = Rc::make_mut(self.pages.entry(page).or_default());
            if page.len() < to + length {
                page.resize(to + length, 0);
            }
            page[to..to + length].copy_from_slice(&bytes[from..from + length]);
            self.length = self.length.max(at + (from + length) as u64);
        }
    }

    pub(super) fn set_len(&mut self, length: u64) {
        self.pages.split_off(&length.div_ceil(PAGE_BYTES));
        let rest = index(length % PAGE_BYTES);
        if let Some(last) = self.pages.get_mut(&(length / PAGE_BYTES)).filter(|last| last.len() > rest) {
            Rc::make_mut(last).truncate(rest);
        }
        self.length = length;
    }

    /// Returns the contents of a page, stopping at the end of the file.
    pub(super) fn page(&self, page: u64) -> Page {
        let length = index(self.length.saturating_sub(page * PAGE_BYTES).min(PAGE_BYTES));
        let mut copy = self.pages.get(&page).cloned().unwrap_or_default();
        if copy.len() < length {
            Rc::make_mut(&mut copy).resize(length, 0);
        }
        copy
    }

    /// Overwrites the start of a page with the first `bytes` bytes of `copy`.
    pub(super) fn put_page(&mut self, page: u64, copy: Page, bytes: u64) {
        let count = copy.len().min(index(bytes));
        if count == copy.len() && self.pages.get(&page).is_none_or(|old| old.len() <= count) {
            self.pages.insert(page, copy);
        } else {
            self.write(page * PAGE_BYTES, &copy[..count]);
        }
    }

    /// Flips a random bit in the file's stored data.
    pub(super) fn flip_bit(&mut self, mut pick: impl FnMut(u64) -> u64) {
        let mut bit = index(pick(self.pages.values().map(|page| page.len() as u64 * 8).sum()));
        for page in self.pages.values_mut() {
            if bit < page.len() * 8 {
                return Rc::make_mut(page)[bit / 8] ^= 1 << (bit % 8);
            }
            bit -= page.len() * 8;
        }
    }

    /// Returns true if the file contains any data other than holes.
    pub(super) fn has_bytes(&self) -> bool {
        self.pages.values().any(|page| !page.is_empty())
    }
}
