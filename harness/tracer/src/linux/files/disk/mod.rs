//! A simulated disk that tracks programs' writes. The `squall-durability` crate decides which writes survive a power
//! loss.
//!
//! Programs use real files on tmpfs, while a separate [image](super::image) holds the durable state. After a power
//! loss, the files are recreated from the image in the next boot's file system.

mod assumed_syncs;
mod corruption;
mod space;
mod sparing;
mod truncations;

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use squall_durability::{FailingReads, Journal, PAGE_BYTES, Rules, SyncTicket, Tearing, WHOLE};
use squall_model::traceable::FileValues;

use crate::linux::machine::layout::{SCRATCH_DIRECTORY, TRACKED};
use crate::linux::random::Random;
use crate::{CrashPoint, DiskConditions, DiskError, FailingSyncs, Loss, MachineActivity, Spared, Wait};

use super::crash_points::CallCounts;
use super::disk_files::{DiskFiles, Untracked};
use super::image::{Image, Name};
use super::losses;
use super::paths::path_of;
use super::places::{self, Places};
use super::value_index::ValueIndex;

use assumed_syncs::AssumedSyncs;
use truncations::Truncations;

/// The maximum number of recent writes that a corruption fault can erase.
const RECENT_WRITES_MAX: usize = 1_000;

/// A machine's simulated disk.
#[derive(Clone, Debug)]
pub(crate) struct Disk {
    pub(crate) device: u64,
    root: u64,
    files: DiskFiles,
    journal: Journal<DiskFiles>,
    pub(crate) conditions: DiskConditions,
    pub(crate) activity: MachineActivity,
    /// True if a write has crossed a page boundary since this was last collected.
    pub(crate) has_crossed_page: bool,
    /// True if the most recent power loss has kept only the first part of a write.
    pub(crate) has_torn_write: bool,
    pub(crate) waits: Vec<Wait>,
    pub(crate) crash_points: Vec<CrashPoint>,
    pub(crate) call_counts: CallCounts,
    assumed: AssumedSyncs,
    /// Unsynced changes that are exempt from power losses.
    pub(crate) spared: Option<Spared>,
    /// The first error caused by an injected disk fault.
    pub(crate) error: Option<DiskError>,
    /// The most recent writes, as (inode, byte range).
    recent_writes: VecDeque<(u64, Range<u64>)>,
    truncations: Truncations,
    /// The inode of the most recently fsynced regular file.
    last_synced: u64,
    /// The ID of the most recent one-shot fsync fault that has fired.
    pub(crate) spent_failure: Option<u64>,
    /// The reads that the latest read fault still lets succeed.
    reads_left: Option<FailingReads>,
    /// True if a program has a shared mapping of a file that it could make writable.
    pub(super) has_protected_mapping: bool,
    /// The tracer's path to the volatile file system, whose files never survive a power loss.
    volatile_fs: PathBuf,
    /// The number of bytes written since free space was last checked.
    unmeasured_bytes: u64,
    /// The changes lost in the most recent power loss.
    pub(crate) losses: Vec<Loss>,
    /// The written values in the files, if they are traced.
    values: Option<ValueIndex>,
}

/// The file on the simulated disk that backs a file opened by a program.
#[derive(Debug)]
pub(super) struct Located {
    pub(super) metadata: Metadata,
    /// The tracer's path to the file, valid while it holds the program's file open.
    pub(super) path: PathBuf,
    /// True if the program accesses the file through overlayfs.
    pub(super) is_covered: bool,
}

/// An fsync in progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingSync {
    ticket: SyncTicket,
    /// The inode being synced, or `None` if the syscall cannot report an error.
    pub(crate) file: Option<u64>,
}

impl PendingSync {
    /// Returns true if the fsync has nothing to write.
    pub(crate) fn is_clean(&self) -> bool {
        self.ticket.is_clean
    }

    /// Marks the fsync as unable to fail, for syscalls that cannot report an error.
    pub(super) fn infallible(self) -> Self {
        Self { file: None, ..self }
    }
}

impl Disk {
    /// Starts tracking a machine's files at first boot, given the paths of its persistent and volatile file systems.
    pub(crate) fn new((disk, volatile_fs): (PathBuf, PathBuf), places: Places) -> io::Result<Self> {
        let path = disk.join(TRACKED);
        let (root, image) = (fs::metadata(&path)?, Image::read(&path)?);
        Ok(Self {
            device: root.dev(),
            root: root.ino(),
            files: DiskFiles::new(path, places, image),
            journal: Journal::default(),
            conditions: DiskConditions::default(),
            activity: MachineActivity::default(),
            has_crossed_page: false,
            has_torn_write: false,
            waits: Vec::new(),
            crash_points: Vec::new(),
            call_counts: CallCounts::default(),
            assumed: AssumedSyncs::default(),
            spared: None,
            error: None,
            recent_writes: VecDeque::new(),
            truncations: Truncations::new(),
            last_synced: 0,
            spent_failure: None,
            reads_left: None,
            has_protected_mapping: false,
            volatile_fs,
            unmeasured_bytes: 0,
            losses: Vec::new(),
            values: None,
        })
    }

    /// Finds the disk file that backs a program's open file. Returns `None` for volatile files and unmodified host
    /// files.
    pub(super) fn locate(&mut self, file: &File, metadata: &Metadata) -> io::Result<Option<Located>> {
        if metadata.dev() == self.device {
            return Ok(Some(Located { metadata: metadata.clone(), path: path_of(file), is_covered: false }));
        }
        let Some(changed) = self.files.places.changed(&fs::read_link(path_of(file))?) else {
            return Ok(None);
        };
        let path = self.files.path.join(&changed);
        let Ok(metadata) = fs::symlink_metadata(&path) else { return Ok(None) };
        if self.files.image.find(metadata.ino()).is_none() {
            self.adopt(&changed)?;
            self.values.iter_mut().for_each(ValueIndex::note_names);
        }
        Ok(Some(Located { metadata, path, is_covered: true }))
    }

    /// Makes a file and its parent directories durable if overlayfs has just copied them up from the host.
    fn adopt(&mut self, changed: &Path) -> io::Result<()> {
        let (mut directory, mut path) = (self.root, self.files.path.clone());
        for name in changed {
            path.push(name);
            let file = fs::symlink_metadata(&path)?;
            if self.files.image.find(file.ino()).is_none() {
                self.files.image.adopt(&path, &file)?;
                self.files.image.rename(vec![Name { directory, name: name.into(), file: Some(file.ino()) }]);
            }
            directory = file.ino();
        }
        Ok(())
    }

    /// Makes all files durable in their current state, and applies `rules` from now on.
    pub(crate) fn settle(&mut self, rules: Rules) -> io::Result<()> {
        self.files.begin(None);
        self.files.image = Image::read(&self.files.path)?;
        self.journal = Journal::new(rules);
        self.truncations.clear();
        Ok(())
    }

    /// Returns the flags that mark a file's pages as possibly changing without [`note_write`](Self::note_write).
    pub(super) fn untracked(&mut self, file: u64) -> &mut Untracked {
        self.journal.note_write(file, &(0..0));
        self.truncations.entry(file).and_modify(|truncation| truncation.is_written = true);
        self.files.untracked.entry(file).or_default()
    }

    pub(crate) fn close_files(&mut self) {
        self.files.begin(None);
    }

    pub(super) fn note_write(&mut self, file: u64, bytes: &Range<u64>) {
        assert!(bytes.start <= bytes.end, "a write ends after its start");
        self.journal.note_write(file, bytes);
        self.has_crossed_page |= (bytes.start / PAGE_BYTES + 1) * PAGE_BYTES < bytes.end;
        self.assumed.note_change(file);
        self.truncations.entry(file).and_modify(|truncation| truncation.is_written = true);
        self.values.iter_mut().for_each(|values| values.note_write(file, bytes));
        if self.recent_writes.len() == RECENT_WRITES_MAX {
            self.recent_writes.pop_front();
        }
        self.recent_writes.push_back((file, bytes.clone()));
    }

    /// Records a file's new size.
    pub(super) fn note_length(&mut self, file: &Metadata) -> io::Result<()> {
        assert_eq!(file.dev(), self.device, "only files on the simulated disk are tracked");
        self.sync_assumed_files(Some(file.ino()))?;
        self.journal.note_resize(&mut self.files, file.ino(), file.len());
        if file.len() == 0 {
            self.truncations.entry(file.ino()).or_default().is_written = false;
        }
        self.values.iter_mut().for_each(|values| values.note_length(file.ino(), file.len()));
        self.assumed.note_change(file.ino());
        Ok(())
    }

    /// Records an atomic change to directory entries, given as (directory, name) pairs. `is_replacement` is true if the
    /// first entry previously referred to another file.
    pub(super) fn note_names(&mut self, names: &[(Located, &OsStr)], is_replacement: bool) -> io::Result<()> {
        assert!(matches!(names.len(), 1 | 2), "a call changes one name, or two if it renames");
        self.activity.has_renamed |= names.len() == 2;
        self.values.iter_mut().for_each(ValueIndex::note_names);
        let assumed_directories = self.sync_before_naming(names)?;
        let mut step = Vec::new();
        for (directory, name) in names {
            let path = &directory.path.join(name);
            let file = fs::symlink_metadata(path).ok();
            if let Some(file) = &file {
                // overlayfs copies up a host file when it is renamed or linked.
                if directory.is_covered && self.files.image.find(file.ino()).is_none() {
                    self.files.image.adopt(path, file)?;
                }
                self.files.image.describe(path, file);
                if is_replacement && file.is_file() {
                    self.files.begin(Some((file.ino(), File::open(path)?)));
                    self.journal.note_replacement(&mut self.files, file.ino())?;
                }
            }
            step.push(Name {
                directory: directory.metadata.ino(),
                name: name.into(),
                file: file.map(|file| file.ino()),
            });
        }
        let directories: Vec<u64> = step.iter().map(|name| name.directory).collect();
        let files: Vec<u64> = step.iter().filter_map(|name| name.file).collect();
        self.journal.note_names(&mut self.files, step, &directories, &files);
        assumed_directories.into_iter().try_for_each(|directory| self.sync_now(directory))
    }

    fn note_error(&mut self, error: DiskError) {
        self.activity.is_disk_fault_hit = true;
        self.error.get_or_insert(error);
    }

    /// Counts a read of a file, and returns true if a fault makes it fail.
    pub(super) fn fails_read(&mut self, file: u64) -> bool {
        let fails = self.conditions.failing_reads.is_some_and(|failing| failing.fails(&mut self.reads_left));
        if fails {
            self.note_error(DiskError::FailedRead { file: self.files.name_of(file) });
        }
        fails
    }

    /// Starts an fsync of a directory, or of a byte range of a file. `is_data_only` selects `fdatasync` semantics.
    /// `opened` is an optional handle to the file, which must not share its offset with the program.
    pub(super) fn begin_sync(
        &mut self,
        file: u64,
        opened: Option<File>,
        bytes: &Range<u64>,
        is_data_only: bool,
    ) -> io::Result<PendingSync> {
        if self.recent_writes.iter().rev().any(|(written, _)| *written == file) {
            self.last_synced = file;
        }
        self.search_untracked(file, bytes);
        self.sync_assumed_files(Some(file))?;
        self.flush_closed_files()?;
        self.files.begin(opened.map(|opened| (file, opened)));
        let ticket = self.journal.begin_sync(&mut self.files, file, bytes, is_data_only)?;
        Ok(PendingSync { ticket, file: Some(file) })
    }

    pub(super) fn begin_sync_of_all(&mut self) -> io::Result<PendingSync> {
        self.files.begin(None);
        Ok(PendingSync { ticket: self.journal.begin_sync_of_all(&mut self.files)?, file: None })
    }

    /// Runs a round of background writeback.
    pub(crate) fn write_back_expired(&mut self) -> io::Result<()> {
        self.flush_closed_files()?;
        self.files.begin(None);
        let result = self.journal.write_back_expired(&mut self.files, self.conditions);
        self.close_files();
        result
    }

    /// Makes all changes durable.
    pub(crate) fn write_back(&mut self) -> io::Result<()> {
        let sync = self.begin_sync_of_all()?;
        self.finish_sync(sync);
        // The machine may have no program whose end would close them on this thread.
        self.close_files();
        Ok(())
    }

    /// Completes an fsync. Returns false if it failed.
    pub(super) fn finish_sync(&mut self, PendingSync { ticket, file }: PendingSync) -> bool {
        if let Some(file) = file
            && self.take_failure()
        {
            self.journal.fail_sync(ticket);
            self.note_error(DiskError::FailedSync { file: self.files.name_of(file) });
            return false;
        }
        if self.conditions.syncs_lie {
            self.activity.is_disk_fault_hit = true;
            return true;
        }
        let is_durable = self.journal.finish_sync(&mut self.files, ticket);
        for file in std::mem::take(&mut self.files.unlinked) {
            if self.journal.has_change_of(file) {
                self.files.unlinked.push(file);
            } else if self.files.image.free(file) {
                self.journal.forget(file);
                self.truncations.remove(&file);
                self.files.untracked.remove(&file);
            }
        }
        is_durable
    }

    /// Returns true if the completing fsync should fail. This consumes a one-shot fault.
    fn take_failure(&mut self) -> bool {
        match self.conditions.failing_syncs {
            None => false,
            Some(FailingSyncs::All) => true,
            Some(FailingSyncs::One(fault)) => self.spent_failure.replace(fault) != Some(fault),
        }
    }

    /// Simulates a power loss and records the lost changes. [`restore`](Self::restore) passes the surviving state to
    /// the next boot.
    pub(crate) fn lose_power(&mut self, random: &mut Random, tearing: Tearing) -> io::Result<()> {
        self.sync_before_power_loss()?;
        self.files.begin(None);
        self.journal.lose_power(&mut self.files, tearing, &mut |bound| random.below(bound))?;
        for path in self.files.all()?.into_values() {
            self.files.image.describe(&path, &fs::symlink_metadata(&path)?);
        }
        self.keep_spared()?;
        let files = &self.files;
        let name_of = |path: &Path| places::name_of(&files.shown(path));
        let mut losses = losses::find(&files.image, Some(self.root), &files.path, &name_of)?;
        for (directory, shown) in &files.places.volatile {
            let directory = self.volatile_fs.join(directory);
            let name_of =
                |path: &Path| places::name_of(&shown.join(path.strip_prefix(&directory).unwrap_or(path)));
            losses.extend(losses::find(&files.image, None, &directory, &name_of)?);
        }
        self.has_torn_write = losses.iter().any(|loss| losses::is_tear(loss, &self.recent_writes));
        self.losses = losses::most_relevant(losses);
        self.close_files();
        Ok(())
    }

    /// Recreates the durable files after a reboot, given the paths of the new persistent and volatile file systems.
    pub(crate) fn restore(&mut self, (disk, volatile_fs): (PathBuf, PathBuf)) -> io::Result<()> {
        let DiskFiles { mut image, places, .. } = std::mem::take(&mut self.files);
        let path = disk.join(TRACKED);
        let written = image.write_out(self.root, &path, &disk.join(SCRATCH_DIRECTORY));
        (self.device, self.volatile_fs) = (fs::metadata(&path)?.dev(), volatile_fs);
        // A wiped disk contains only the initial directory layout.
        if image.find(self.root).is_none() {
            image = Image::read(&path)?;
        }
        self.files = DiskFiles::new(path, places, image);
        self.journal = Journal::new(self.journal.rules());
        self.recent_writes.clear();
        self.truncations.clear();
        self.has_protected_mapping = false;
        written
    }

    /// Clones the disk state for another boot, which will be populated with the same files.
    pub(crate) fn moved_to(&self, (disk, volatile_fs): (PathBuf, PathBuf)) -> io::Result<Self> {
        let mut moved = Self { device: fs::metadata(&disk)?.dev(), volatile_fs, ..self.clone() };
        moved.files.path = disk.join(TRACKED);
        Ok(moved)
    }

    /// Schedules a search for values in a byte range, if the file can change without a write.
    fn search_untracked(&mut self, file: u64, bytes: &Range<u64>) {
        if let Some(values) = &mut self.values
            && self.files.untracked.get(&file).is_some_and(|own| own.is_mapped || own.is_changed_anywhere)
        {
            values.note_write(file, bytes);
        }
    }

    /// Implements [`Sandbox::take_file_values`](crate::Sandbox::take_file_values).
    pub(crate) fn take_file_values(&mut self, is_thorough: bool) -> io::Result<Vec<FileValues>> {
        if is_thorough {
            self.values.iter_mut().for_each(ValueIndex::note_damage);
            for file in self.files.untracked.keys().copied().collect::<Vec<_>>() {
                self.search_untracked(file, &WHOLE);
            }
        }
        self.values.get_or_insert_default().update(&self.files)
    }

    pub(crate) fn durable_bytes(&self) -> u64 {
        self.files.image.bytes()
    }

    pub(crate) fn places(&self) -> &Places {
        &self.files.places
    }
}
