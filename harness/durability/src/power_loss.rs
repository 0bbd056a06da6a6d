//! Decides which unsynced changes and pages survive a power loss.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Change, Data, PAGE_BYTES, Rules, SECTOR_BYTES, Store, Tearing};

/// Picks the first lost change in each ordering domain, by sequence number. `u64::MAX` means that none is lost.
pub(super) fn sample_cuts<S: Store>(
    changes: &VecDeque<(u64, Change<S>)>,
    rules: Rules,
    pick: &mut dyn FnMut(u64) -> u64,
) -> BTreeMap<u64, u64> {
    let mut domains = BTreeMap::<u64, Vec<_>>::new();
    for entry in changes {
        entry.1.domains(rules).iter().for_each(|domain| domains.entry(*domain).or_default().push(entry));
    }
    let cut = |(domain, own): (u64, Vec<&(u64, Change<S>)>)| {
        // A third of the time, cut at the first data under writeback.
        let first_lost = match pick(3) {
            0 => own.first(),
            1 => own.iter().find(|(_, change)| matches!(change, Change::Data(_))).or(own.first()),
            _ => usize::try_from(pick(own.len() as u64 + 1)).ok().and_then(|index| own.get(index)),
        };
        (domain, first_lost.map_or(u64::MAX, |(number, _)| *number))
    };
    domains.into_iter().map(cut).collect()
}

/// The context for deciding which file data survives a power loss.
pub(super) struct PowerLoss<'a, S> {
    pub(super) store: &'a mut S,
    pub(super) rules: Rules,
    pub(super) tearing: Tearing,
    pub(super) pick: &'a mut dyn FnMut(u64) -> u64,
}

impl<S: Store> PowerLoss<'_, S> {
    /// Picks whether a file's writeback had begun without an fsync. Usually, it had not.
    pub(super) fn was_under_writeback(&mut self) -> bool {
        self.tearing != Tearing::None || (self.pick)(3) == 2
    }

    /// Sometimes extends a file with zeros, to a size that was committed ahead of its data.
    pub(super) fn keep_size_ahead(&mut self, file: u64, sizes: &[u64]) {
        if !sizes.is_empty() && (self.pick)(4) == 3 {
            let index = usize::try_from((self.pick)(sizes.len() as u64)).expect("an index");
            self.store.keep_length(file, sizes[index]);
        }
    }

    /// Makes some pages of lost changes durable, within the old size of their file. These pages are written in place,
    /// so they need no commit. A page that follows a lost truncation has a new block, which the file does not have yet.
    ///
    /// ```text
    /// extend(data) overwrite(header) | power loss    the new header may be in a file of the old size
    /// ```
    pub(super) fn keep_overwrites(&mut self, lost: Vec<Change<S>>, old_sizes: &BTreeMap<u64, u64>) {
        let mut shortest = old_sizes.clone();
        for change in lost {
            match change {
                Change::Names { .. } => {}
                Change::Length { file, length } => _ = shortest.insert(file, length.min(shortest[&file])),
                Change::Data(Data { file, mut pages, .. }) => {
                    pages.split_off(&shortest[&file].div_ceil(PAGE_BYTES));
                    pages.retain(|page, _| {
                        self.rules == Rules::Strict || self.store.is_allocated(file, *page)
                    });
                    let size = self.store.durable_length(file);
                    for (page, mut copy) in pages {
                        let old_bytes = (old_sizes[&file] - page * PAGE_BYTES).min(PAGE_BYTES);
                        let bytes = self.surviving_bytes(old_bytes).min(old_bytes);
                        if bytes > 0 {
                            self.store.pad_page(&mut copy);
                            self.store.keep_page(file, page, copy, bytes);
                        }
                    }
                    self.store.keep_length(file, size);
                }
            }
        }
    }

    /// Makes part of the data durable: a prefix of the appended bytes and any subset of the overwritten pages. File
    /// sizes are journaled, so appends made after the change `first_lost` are lost too.
    pub(super) fn keep_part(&mut self, Data { file, length, pages, ends }: Data<S>, first_lost: u64) {
        let before = self.store.durable_length(file);
        let possible = ends.iter().filter(|end| end.after < first_lost).map(|end| end.at);
        let last = (first_lost == u64::MAX).then_some(length);
        let mut ends: BTreeSet<u64> =
            possible.chain(last).map(|end| end.max(before)).chain([before]).collect();
        let longest = *ends.last().expect("the old length is always a candidate");
        // ext4 persists either the file size after some write or the end of the last page it flushed.
        let tears_at_pages = self.tearing == Tearing::Sectors && self.rules == Rules::Ext4;
        if tears_at_pages {
            let page_ends = pages.keys().map(|page| page * PAGE_BYTES);
            ends.extend(page_ends.filter(|end| (before..longest).contains(end)));
        }
        let kept = if self.tearing == Tearing::None || tears_at_pages {
            let index = usize::try_from((self.pick)(ends.len() as u64)).expect("an index");
            *ends.iter().nth(index).expect("a number below the argument")
        } else {
            before + (self.pick)(longest - before + 1)
        };
        for (page, copy) in pages.into_iter().take_while(|(page, _)| page * PAGE_BYTES < kept) {
            let is_appended = kept > before && (page + 1) * PAGE_BYTES > before;
            let bytes = if is_appended && self.rules == Rules::Ext4 {
                PAGE_BYTES
            } else {
                self.surviving_bytes((kept - page * PAGE_BYTES).min(PAGE_BYTES))
            };
            if bytes > 0 {
                self.store.keep_page(file, page, copy, bytes);
            }
        }
        self.store.keep_length(file, kept);
        if self.tearing == Tearing::Bytes && (self.pick)(2) == 1 {
            self.store.keep_length(file, ends.range(kept..).next().map_or(kept, |end| *end));
        }
    }

    /// Picks how many leading bytes of a dirty page survive. `bytes` is the length of the page.
    pub(super) fn surviving_bytes(&mut self, bytes: u64) -> u64 {
        match ((self.pick)(4), self.tearing) {
            (2, Tearing::Sectors) => (self.pick)(bytes.div_ceil(SECTOR_BYTES)) * SECTOR_BYTES,
            (2, Tearing::Bytes) => (self.pick)(bytes),
            (0 | 1, _) => 0,
            _ => PAGE_BYTES,
        }
    }
}
