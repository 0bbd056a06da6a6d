//! The rules by which a simulated disk keeps or loses changes at a power loss.
//!
//! A [`Journal`] knows the places and the order of changes. A [`Store`] has the bytes and the names, twice: as software sees them,
//! and as they are durable. The store reports each change to the journal, which decides when it becomes durable.
//!
//! Changes of names and lengths enter the journal at once, and written pages when a sync begins. The end of a sync commits them. A
//! power loss cuts the journal somewhere, and may keep a part of what was never synced.
//!
//! ```text
//! write(new) fsync(new) rename(new, data) | power loss    data may be the old file
//! write(new) fsync(new) rename(new, data) fsync(any)      ext4: data is the new file; strict: only after fsync(directory)
//! ```
//!
//! This is one file that uses only `std`, because `squall test` compiles it as a module of tokio. It is an internal crate of
//! Squall. Depend on `squall`, which offers what users need of it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;
use std::io;
use std::ops::Range;

/// The unit in which written bytes reach the disk.
pub const PAGE_BYTES: u64 = 4_096;
/// The unit that a disk writes whole, also during a power loss.
const SECTOR_BYTES: u64 = 512;
/// All bytes of a file.
pub const WHOLE: Range<u64> = 0..u64::MAX;
/// The number of changes from which the journal commits the oldest by itself, and the most appends that it keeps apart in a file.
const CHANGES_MAX: usize = 10_000;

/// The promises of a file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rules {
    /// Those of ext4 with its default options. All names and lengths change in one order, and nearly every sync commits them. A
    /// file that replaces another, or was truncated to nothing, is written with that commit. An append keeps a beginning.
    #[default]
    Ext4,
    /// Only those of POSIX. A sync covers the content of one file, or the names in one directory. An append may have holes.
    Strict,
}

/// The effect of a power loss on the writes that it interrupts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Tearing {
    /// An append ends where a write has ended, and a page is old or new.
    None,
    /// An append may also end at the end of a page and, under strict rules, at any byte. A page may be new only in its first sectors
    /// of 512 bytes.
    Sectors,
    /// An append ends at any byte and zeros may follow it, and a page may be new only in its first bytes.
    Bytes,
}

/// The files and names of a disk. Files and directories are named by numbers.
pub trait Store {
    /// One step in which names change.
    type Names: Clone + Debug;
    /// A copy of a page.
    type Page: Clone + Debug;

    /// Returns the length of a file as software sees it; `None` for a directory, and for a file that is gone.
    ///
    /// # Errors
    ///
    /// If the file cannot be read.
    fn length(&mut self, file: u64) -> io::Result<Option<u64>>;

    /// Copies a page of a file as software sees it. The last page may be short.
    ///
    /// # Errors
    ///
    /// If the file cannot be read.
    fn read_page(&mut self, file: u64, page: u64) -> io::Result<Self::Page>;

    /// Returns the pages in a range that may have changed without [`Journal::note_write`], such as those of a mapping.
    /// `is_settled` is true if the journal has no change of the file, so that pages equal to the durable ones can be left out.
    ///
    /// # Errors
    ///
    /// If the file cannot be read.
    fn unnoted_pages(&mut self, _file: u64, _pages: Range<u64>, _is_settled: bool) -> io::Result<Vec<u64>> {
        Ok(Vec::new())
    }

    /// Returns the durable length of a file; 0 for a new one.
    fn durable_length(&self, file: u64) -> u64;

    /// Returns true if a page has a durable place on the disk. A hole has none.
    fn is_allocated(&self, file: u64, page: u64) -> bool {
        page * PAGE_BYTES < self.durable_length(file)
    }

    /// Makes a step of names durable.
    fn keep_names(&mut self, names: Self::Names);

    /// Makes the first `bytes` of a copy durable, or all if it is shorter. A call of [`keep_length`](Self::keep_length) follows.
    fn keep_page(&mut self, file: u64, page: u64, copy: Self::Page, bytes: u64);

    /// Makes a length durable: cuts the durable content, or fills it up with zeros.
    fn keep_length(&mut self, file: u64, length: u64);
}

/// A sync that has begun. If it never ends, as on a disk that lies, its changes wait for a later one.
#[derive(Clone, Copy, Debug)]
pub struct SyncTicket {
    /// The file or directory; `None` for the whole disk.
    file: Option<u64>,
    /// The number of the last change that the sync covers.
    last: u64,
    /// True if it covers only that change.
    is_alone: bool,
}

/// One step in which a disk changes.
#[derive(Clone, Debug)]
enum Change<S: Store> {
    Names { step: S::Names, directories: Vec<u64>, files: Vec<u64> },
    Length { file: u64, length: u64 },
    Data(Data<S>),
}

/// Pages of a file on their way to the disk, and the length that it then has at least.
#[derive(Clone, Debug)]
struct Data<S: Store> {
    file: u64,
    length: u64,
    pages: BTreeMap<u64, S::Page>,
    ends: Vec<WriteEnd>,
}

/// The place behind a write, and the number of the last change before it.
#[derive(Clone, Copy, Debug)]
struct WriteEnd {
    at: u64,
    after: u64,
}

/// The state of a file besides its changes in the journal.
#[derive(Clone, Debug, Default)]
struct Written {
    pages: BTreeSet<u64>,
    /// The ends of those writes that reached further than all before them.
    ends: Vec<WriteEnd>,
    /// The number of the last change before the last failed sync.
    failed_at: Option<u64>,
}

/// The changes of a disk that are not durable.
#[derive(Clone, Debug)]
pub struct Journal<S: Store> {
    rules: Rules,
    /// The changes with their numbers, in order.
    changes: VecDeque<(u64, Change<S>)>,
    last: u64,
    written: BTreeMap<u64, Written>,
    /// The files that were truncated to nothing, and whose new content ext4 writes with the next commit.
    replaced: BTreeSet<u64>,
}

impl<S: Store> Default for Journal<S> {
    fn default() -> Self {
        Self::new(Rules::default())
    }
}

impl<S: Store> Change<S> {
    fn concerns(&self, file: u64) -> bool {
        match self {
            Self::Names { files, .. } => files.contains(&file),
            Self::Length { file: own, .. } | Self::Data(Data { file: own, .. }) => *own == file,
        }
    }

    /// Returns the lanes of the change. It is durable only after all earlier changes that have a lane in common with it.
    fn lanes(&self, rules: Rules) -> &[u64] {
        match (rules, self) {
            (Rules::Ext4, _) => &[0],
            (_, Self::Names { directories, .. }) => directories,
            (_, Self::Length { file, .. } | Self::Data(Data { file, .. })) => std::slice::from_ref(file),
        }
    }

    fn keep(self, store: &mut S) {
        match self {
            Self::Names { step, .. } => store.keep_names(step),
            Self::Length { file, length } => store.keep_length(file, length),
            Self::Data(Data { file, length, pages, .. }) => {
                let length = length.max(store.durable_length(file));
                pages.into_iter().for_each(|(page, copy)| store.keep_page(file, page, copy, PAGE_BYTES));
                store.keep_length(file, length);
            }
        }
    }
}

impl<S: Store> Journal<S> {
    /// Returns the journal of a disk on which everything is durable.
    pub fn new(rules: Rules) -> Self {
        Self { rules, changes: VecDeque::new(), last: 0, written: BTreeMap::new(), replaced: BTreeSet::new() }
    }

    /// Returns the rules that the journal follows.
    pub fn rules(&self) -> Rules {
        self.rules
    }

    /// Notes a write to these bytes of a file. An empty range announces [unnoted pages](Store::unnoted_pages).
    pub fn note_write(&mut self, file: u64, bytes: &Range<u64>) {
        let written = self.written.entry(file).or_default();
        if bytes.is_empty() {
            return;
        }
        written.pages.extend(pages_of(bytes));
        if written.ends.len() == CHANGES_MAX {
            written.ends.drain(..CHANGES_MAX / 2);
        }
        if written.ends.last().is_none_or(|last| last.at < bytes.end) {
            written.ends.push(WriteEnd { at: bytes.end, after: self.last });
        }
    }

    /// Notes that a file was truncated or extended to another length.
    pub fn note_length(&mut self, store: &mut S, file: u64, length: u64) {
        if length == 0 && self.rules == Rules::Ext4 {
            self.replaced.insert(file);
        }
        self.written.entry(file).or_default().ends.retain(|end| end.at <= length);
        self.record(store, Change::Length { file, length });
    }

    /// Notes that a file is renamed over another. Call this before [`note_names`](Self::note_names): ext4 writes the content first.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn note_replacement(&mut self, store: &mut S, file: u64) -> io::Result<()> {
        if self.rules == Rules::Ext4 {
            self.write_back(store, file)?;
        }
        Ok(())
    }

    /// Notes that names have changed in one step, in these directories. `files` have got a name by it.
    pub fn note_names(&mut self, store: &mut S, step: S::Names, directories: &[u64], files: &[u64]) {
        assert!(!directories.is_empty(), "a name is in a directory");
        self.record(store, Change::Names { step, directories: directories.into(), files: files.into() });
    }

    /// Returns true if the journal has a change of a file. The store must keep such a file, even without a name.
    pub fn has_change_of(&self, file: u64) -> bool {
        self.changes.iter().any(|(_, change)| change.concerns(file))
    }

    /// Forgets a file that the store has freed.
    pub fn forget(&mut self, file: u64) {
        self.written.remove(&file);
        self.replaced.remove(&file);
    }

    fn record(&mut self, store: &mut S, change: Change<S>) {
        self.last += 1;
        self.changes.push_back((self.last, change));
        if self.changes.len() > CHANGES_MAX {
            self.changes.drain(..CHANGES_MAX / 2).for_each(|(_, change)| change.keep(store));
        }
    }

    /// Begins to sync bytes of a file, or a directory. `is_data_only` is true for `fdatasync` and its kind. The sync covers what
    /// was written before this call.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn begin_sync(
        &mut self,
        store: &mut S,
        file: u64,
        bytes: &Range<u64>,
        is_data_only: bool,
    ) -> io::Result<SyncTicket> {
        let mut is_alone = false;
        if let Some(data) = self.take_data(store, file, bytes)? {
            let is_overwrite = data.length <= store.durable_length(file)
                && data.pages.keys().all(|page| store.is_allocated(file, *page));
            is_alone = is_data_only && is_overwrite && !self.has_change_of(file);
            self.record(store, Change::Data(data));
        }
        if !is_alone {
            self.replaced.clone().into_iter().try_for_each(|file| self.write_back(store, file))?;
        }
        Ok(SyncTicket { file: Some(file), last: self.last, is_alone })
    }

    /// Begins to sync the whole disk.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn begin_sync_of_all(&mut self, store: &mut S) -> io::Result<SyncTicket> {
        let files: Vec<u64> = self.written.keys().copied().collect();
        files.into_iter().try_for_each(|file| self.write_back(store, file))?;
        Ok(SyncTicket { file: None, last: self.last, is_alone: false })
    }

    /// Ends a sync, and makes what it covers durable. Returns false if it must report an error instead, because another sync of
    /// its file has failed meanwhile.
    #[must_use]
    pub fn finish_sync(&mut self, store: &mut S, ticket: SyncTicket) -> bool {
        let failed_at = ticket.file.and_then(|file| self.written.get(&file)?.failed_at);
        if failed_at.is_some_and(|failed_at| ticket.last <= failed_at) {
            self.fail_sync(ticket);
            return false;
        }
        let own_lane = ticket.file.filter(|_| self.rules == Rules::Strict);
        let (mut lanes, mut covered) = (BTreeSet::from_iter(own_lane), BTreeSet::new());
        for (number, change) in self.changes.iter().rev().filter(|(number, _)| *number <= ticket.last) {
            let own = change.lanes(self.rules);
            let is_needed = own_lane.is_none() || own.iter().any(|lane| lanes.contains(lane));
            if is_needed && (!ticket.is_alone || *number == ticket.last) {
                lanes.extend(own);
                covered.insert(*number);
            }
        }
        for (number, change) in std::mem::take(&mut self.changes) {
            if covered.contains(&number) {
                change.keep(store);
            } else {
                self.changes.push_back((number, change));
            }
        }
        true
    }

    /// Ends a sync with an error. Its pages are never written, even if a later sync succeeds, and software still reads them: that
    /// is what Linux does (Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
    pub fn fail_sync(&mut self, ticket: SyncTicket) {
        let (written, last) = (&mut self.written, self.last);
        self.changes.retain(|(number, change)| match change {
            Change::Data(data)
                if *number <= ticket.last && ticket.file.is_none_or(|file| file == data.file) =>
            {
                written.entry(data.file).or_default().failed_at = Some(last);
                false
            }
            _ => true,
        });
    }

    fn write_back(&mut self, store: &mut S, file: u64) -> io::Result<()> {
        match self.take_data(store, file, &WHOLE)? {
            Some(data) => self.record(store, Change::Data(data)),
            None => _ = self.replaced.remove(&file),
        }
        Ok(())
    }

    /// Returns the written pages among some bytes of a file, which then count as clean. `None` if it is no file.
    fn take_data(&mut self, store: &mut S, file: u64, bytes: &Range<u64>) -> io::Result<Option<Data<S>>> {
        let Some(length) = store.length(file)? else { return Ok(None) };
        let range = pages_of(bytes);
        let unnoted = store.unnoted_pages(file, range.clone(), !self.has_change_of(file))?;
        let written = self.written.entry(file).or_default();
        let mut numbers = written.pages.split_off(&range.start);
        written.pages.append(&mut numbers.split_off(&range.end));
        numbers.extend(unnoted);
        let mut pages = BTreeMap::new();
        for page in numbers.into_iter().take_while(|page| page * PAGE_BYTES < length) {
            pages.insert(page, store.read_page(file, page)?);
        }
        let length = length.min(range.end.saturating_mul(PAGE_BYTES));
        let ends = written.ends.drain(..written.ends.partition_point(|end| end.at <= length)).collect();
        if length > 0 && written.pages.is_empty() {
            self.replaced.remove(&file);
        }
        Ok(Some(Data { file, length, pages, ends }))
    }

    /// Makes durable what a power loss leaves, and forgets the rest. The store then gives software its durable state. `pick`
    /// returns a random number below its argument; if that is always 0, nothing survives that was not durable.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn lose_power(
        &mut self,
        store: &mut S,
        tearing: Tearing,
        pick: &mut dyn FnMut(u64) -> u64,
    ) -> io::Result<()> {
        let mut unsynced = Vec::new();
        for file in self.written.keys().copied().collect::<Vec<_>>() {
            unsynced.extend(self.take_data(store, file, &WHOLE)?);
        }
        let Self { rules, changes, .. } = std::mem::replace(self, Self::new(self.rules));
        let mut cuts = draw_cuts(&changes, rules, pick);
        let mut loss = PowerLoss { store, rules, tearing, pick };
        let mut cut_files = BTreeSet::new();
        for (number, change) in changes {
            let cut = change.lanes(rules).iter().map(|lane| cuts[lane]).min().expect("a change has a lane");
            if number < cut {
                change.keep(loss.store);
                continue;
            }
            cuts.extend(change.lanes(rules).iter().map(|lane| (*lane, cut)));
            if let Change::Length { file, .. } | Change::Data(Data { file, .. }) = &change {
                cut_files.insert(*file);
            }
            match change {
                Change::Data(data) if number == cut => loss.keep_part(data, u64::MAX),
                _ => {}
            }
        }
        let first_lost = cuts.get(&0).filter(|_| rules == Rules::Ext4).map_or(u64::MAX, |cut| *cut);
        // Pages that were written after a lost change of their file belong to a content that never existed.
        for data in unsynced.into_iter().filter(|data| !cut_files.contains(&data.file)) {
            // Mostly, nothing was on its way to the disk.
            if tearing != Tearing::None || (loss.pick)(3) == 2 {
                loss.keep_part(data, first_lost);
            }
        }
        Ok(())
    }
}

/// Returns the number of the first change that each lane loses; `u64::MAX` for none.
fn draw_cuts<S: Store>(
    changes: &VecDeque<(u64, Change<S>)>,
    rules: Rules,
    pick: &mut dyn FnMut(u64) -> u64,
) -> BTreeMap<u64, u64> {
    let mut lanes = BTreeMap::<u64, Vec<_>>::new();
    for entry in changes {
        entry.1.lanes(rules).iter().for_each(|lane| lanes.entry(*lane).or_default().push(entry));
    }
    let cut = |(lane, own): (u64, Vec<&(u64, Change<S>)>)| {
        // A third of the time, the lane ends with the data that were on their way to the disk.
        let first_lost = match pick(3) {
            0 => own.first(),
            1 => own.iter().find(|(_, change)| matches!(change, Change::Data(_))).or(own.first()),
            _ => usize::try_from(pick(own.len() as u64 + 1)).ok().and_then(|index| own.get(index)),
        };
        (lane, first_lost.map_or(u64::MAX, |(number, _)| *number))
    };
    lanes.into_iter().map(cut).collect()
}

/// A power loss while it decides about data.
struct PowerLoss<'a, S> {
    store: &'a mut S,
    rules: Rules,
    tearing: Tearing,
    pick: &'a mut dyn FnMut(u64) -> u64,
}

impl<S: Store> PowerLoss<'_, S> {
    /// Makes a part of some data durable: a beginning of what they append, and any of the pages that they overwrite. A new length
    /// is a change in the journal, so appends after the change `first_lost` are lost with it.
    fn keep_part(&mut self, Data { file, length, pages, ends }: Data<S>, first_lost: u64) {
        let before = self.store.durable_length(file);
        let possible = ends.iter().filter(|end| end.after < first_lost).map(|end| end.at);
        let last = (first_lost == u64::MAX).then_some(length);
        let mut ends: BTreeSet<u64> =
            possible.chain(last).map(|end| end.max(before)).chain([before]).collect();
        let longest = *ends.last().expect("the old length is one");
        // ext4 stores the length that a file had after a write, or the end of the last page that it has written.
        let tears_at_pages = self.tearing == Tearing::Sectors && self.rules == Rules::Ext4;
        if tears_at_pages {
            ends.extend(
                pages.keys().map(|page| page * PAGE_BYTES).filter(|end| (before..longest).contains(end)),
            );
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

    /// Returns the number of new bytes at the beginning of a page that has so many.
    fn surviving_bytes(&mut self, bytes: u64) -> u64 {
        match ((self.pick)(4), self.tearing) {
            (2, Tearing::Sectors) => (self.pick)(bytes.div_ceil(SECTOR_BYTES)) * SECTOR_BYTES,
            (2, Tearing::Bytes) => (self.pick)(bytes),
            (0 | 1, _) => 0,
            _ => PAGE_BYTES,
        }
    }
}

fn pages_of(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES)
}
