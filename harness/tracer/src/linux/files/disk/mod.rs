//! A disk that follows the writes of programs. The crate `squall-durability` decides what a power loss leaves of them.
//!
//! Programs work on real files in memory, and an [image](super::image) holds what is durable. After a power loss, the files are
//! written anew from the image, into the file system of the next boot.

mod damage;
mod room;
mod sparing;

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use squall_durability::{Journal, Rules, SyncTicket, Tearing};

use crate::linux::machine::layout::{FOLLOWED, NURSERY};
use crate::linux::random::Random;
use crate::{DiskConditions, DiskError, FailingSyncs, Loss, MachineActivity, RareCall, Spared, Wait};

use super::disk_files::{DiskFiles, Unnoted};
use super::image::{Image, Name};
use super::losses;
use super::paths::path_of;
use super::places::{self, Places};
use super::rare_calls::CallCounts;

/// The number of last writes that damage can take back.
const RECENT_WRITES_MAX: usize = 1_000;

/// The disk of a machine.
#[derive(Clone, Debug)]
pub(crate) struct Disk {
    pub(crate) device: u64,
    root: u64,
    files: DiskFiles,
    journal: Journal<DiskFiles>,
    pub(crate) conditions: DiskConditions,
    pub(crate) activity: MachineActivity,
    pub(crate) waits: Vec<Wait>,
    pub(crate) rare_calls: Vec<RareCall>,
    pub(super) call_counts: CallCounts,
    /// The changes that no power loss takes.
    pub(crate) spared: Option<Spared>,
    /// The first error that the conditions have caused.
    pub(crate) error: Option<DiskError>,
    /// The last writes, each with its file.
    recent_writes: VecDeque<(u64, Range<u64>)>,
    /// The regular file that was synced last.
    last_synced: u64,
    /// The fault whose one sync has failed last.
    pub(crate) spent_failure: Option<u64>,
    /// True if a program has a shared mapping of a file that it could make writable.
    pub(super) has_protected_mapping: bool,
    /// The path by which the tracer reaches the files that no power loss spares.
    stage: PathBuf,
    /// The bytes that programs have written since the free room was looked at.
    unmeasured_bytes: u64,
    /// The changes that the last power loss has taken.
    pub(crate) losses: Vec<Loss>,
}

/// A file of the disk behind one that a program has open.
#[derive(Debug)]
pub(super) struct Located {
    pub(super) metadata: Metadata,
    /// The path by which the tracer reaches the file while it has the program's open.
    pub(super) path: PathBuf,
    /// True if the program sees it through an overlay.
    pub(super) is_covered: bool,
}

/// A sync that has begun.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingSync {
    ticket: SyncTicket,
    /// The file or directory; `None` if the call cannot report an error.
    pub(crate) file: Option<u64>,
}

impl PendingSync {
    /// Returns the same sync for a call that cannot report an error.
    pub(super) fn infallible(self) -> Self {
        Self { file: None, ..self }
    }
}

impl Disk {
    /// Follows the files of a first boot, by the paths of its disk and its stage.
    pub(crate) fn new((disk, stage): (PathBuf, PathBuf), places: Places) -> io::Result<Self> {
        let path = disk.join(FOLLOWED);
        let (root, image) = (fs::metadata(&path)?, Image::read(&path)?);
        Ok(Self {
            device: root.dev(),
            root: root.ino(),
            files: DiskFiles::new(path, places, image),
            journal: Journal::default(),
            conditions: DiskConditions::default(),
            activity: MachineActivity::default(),
            waits: Vec::new(),
            rare_calls: Vec::new(),
            call_counts: CallCounts::default(),
            spared: None,
            error: None,
            recent_writes: VecDeque::new(),
            last_synced: 0,
            spent_failure: None,
            has_protected_mapping: false,
            stage,
            unmeasured_bytes: 0,
            losses: Vec::new(),
        })
    }

    /// Returns the file of the disk behind one of a program. `None` for a file of the stage, and for one of the host that the
    /// program has not changed.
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
        }
        Ok(Some(Located { metadata, path, is_covered: true }))
    }

    /// Makes a file and its directories durable, as far as the overlay has just copied them from the host.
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

    /// Makes the files durable as they are now, and follows these rules from now on.
    pub(crate) fn settle(&mut self, rules: Rules) -> io::Result<()> {
        self.files.begin(None);
        self.files.image = Image::read(&self.files.path)?;
        self.journal = Journal::new(rules);
        Ok(())
    }

    /// Returns the reasons why pages of a file may change without [`note_write`](Self::note_write).
    pub(super) fn unnoted(&mut self, file: u64) -> &mut Unnoted {
        self.journal.note_write(file, &(0..0));
        self.files.unnoted.entry(file).or_default()
    }

    pub(crate) fn close_files(&mut self) {
        self.files.begin(None);
    }

    pub(super) fn note_write(&mut self, file: u64, bytes: &Range<u64>) {
        assert!(bytes.start <= bytes.end, "a write ends after its start");
        self.journal.note_write(file, bytes);
        if self.recent_writes.len() == RECENT_WRITES_MAX {
            self.recent_writes.pop_front();
        }
        self.recent_writes.push_back((file, bytes.clone()));
    }

    /// Notes the new length of a file.
    pub(super) fn note_length(&mut self, file: &Metadata) {
        assert_eq!(file.dev(), self.device, "only files of the disk are noted");
        self.journal.note_length(&mut self.files, file.ino(), file.len());
    }

    /// Notes that names have changed in one step, each in a directory. `is_replacement` says that the first one led to another file
    /// before.
    pub(super) fn note_names(&mut self, names: &[(Located, &OsStr)], is_replacement: bool) -> io::Result<()> {
        assert!(matches!(names.len(), 1 | 2), "a call changes one name, or two if it renames");
        self.activity.has_renamed |= names.len() == 2;
        let mut step = Vec::new();
        for (directory, name) in names {
            let path = &directory.path.join(name);
            let file = fs::symlink_metadata(path).ok();
            if let Some(file) = &file {
                // An overlay copies a file of the host that gets a new name.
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
        Ok(())
    }

    fn note_error(&mut self, error: DiskError) {
        self.activity.is_disk_disturbed = true;
        self.error.get_or_insert(error);
    }

    /// Begins to sync bytes of a file, or a directory. `is_data_only` is true for `fdatasync` and its kind. `opened` is the file
    /// with a position of its own, if the caller has it.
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
        self.files.begin(opened.map(|opened| (file, opened)));
        let ticket = self.journal.begin_sync(&mut self.files, file, bytes, is_data_only)?;
        Ok(PendingSync { ticket, file: Some(file) })
    }

    pub(super) fn begin_sync_of_all(&mut self) -> io::Result<PendingSync> {
        self.files.begin(None);
        Ok(PendingSync { ticket: self.journal.begin_sync_of_all(&mut self.files)?, file: None })
    }

    /// Makes all changes durable, as the kernel does by itself after a while.
    pub(crate) fn write_back(&mut self) -> io::Result<()> {
        let sync = self.begin_sync_of_all()?;
        self.finish_sync(sync);
        Ok(())
    }

    /// Ends a sync. Returns false if it has failed.
    pub(super) fn finish_sync(&mut self, PendingSync { ticket, file }: PendingSync) -> bool {
        if let Some(file) = file.filter(|_| self.take_failure()) {
            self.journal.fail_sync(ticket);
            self.note_error(DiskError::FailedSync { file: self.files.name_of(file) });
            return false;
        }
        if self.conditions.syncs_lie {
            self.activity.is_disk_disturbed = true;
            return true;
        }
        let is_durable = self.journal.finish_sync(&mut self.files, ticket);
        for file in std::mem::take(&mut self.files.unlinked) {
            if self.journal.has_change_of(file) {
                self.files.unlinked.push(file);
            } else if self.files.image.free(file) {
                self.journal.forget(file);
                self.files.unnoted.remove(&file);
            }
        }
        is_durable
    }

    /// Returns true if the sync that ends now is to fail.
    fn take_failure(&mut self) -> bool {
        match self.conditions.failing_syncs {
            None => false,
            Some(FailingSyncs::All) => true,
            Some(FailingSyncs::One(fault)) => self.spent_failure.replace(fault) != Some(fault),
        }
    }

    /// Decides what a power loss leaves, and notes what it takes. The next boot gets that by [`restore`](Self::restore).
    pub(crate) fn lose_power(&mut self, random: &mut Random, tearing: Tearing) -> io::Result<()> {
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
            let directory = self.stage.join(directory);
            let name_of =
                |path: &Path| places::name_of(&shown.join(path.strip_prefix(&directory).unwrap_or(path)));
            losses.extend(losses::find(&files.image, None, &directory, &name_of)?);
        }
        self.losses = losses::most_telling(losses);
        self.close_files();
        Ok(())
    }

    /// Writes the durable files into a new boot, by the paths of its disk and its stage.
    pub(crate) fn restore(&mut self, (disk, stage): (PathBuf, PathBuf)) -> io::Result<()> {
        let DiskFiles { mut image, places, .. } = std::mem::take(&mut self.files);
        let path = disk.join(FOLLOWED);
        let written = image.write_out(self.root, &path, &disk.join(NURSERY));
        (self.device, self.stage) = (fs::metadata(&path)?.dev(), stage);
        // A wiped disk has only the layout.
        if image.find(self.root).is_none() {
            image = Image::read(&path)?;
        }
        self.files = DiskFiles::new(path, places, image);
        self.journal = Journal::new(self.journal.rules());
        self.recent_writes.clear();
        self.has_protected_mapping = false;
        written
    }

    /// Returns the same disk in another boot, which gets the same files.
    pub(crate) fn moved_to(&self, (disk, stage): (PathBuf, PathBuf)) -> io::Result<Self> {
        let mut moved = Self { device: fs::metadata(&disk)?.dev(), stage, ..self.clone() };
        moved.files.path = disk.join(FOLLOWED);
        Ok(moved)
    }

    pub(crate) fn durable_bytes(&self) -> u64 {
        self.files.image.bytes()
    }

    pub(crate) fn places(&self) -> &Places {
        &self.files.places
    }
}
