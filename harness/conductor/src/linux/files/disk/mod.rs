//! A disk that follows the writes of programs. The crate `squall-durability` decides what a power loss leaves of them.
//!
//! Programs work on real files in memory, and an [image](super::image) holds what is durable. After a power loss, the files are
//! written anew from the image.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use squall_durability::{Journal, PAGE_BYTES, Rules, SyncTicket, Tearing};

use crate::linux::random::Random;
use crate::{DiskConditions, DiskError, FileDamage, Loss, MachineActivity, Wait};

use super::disk_files::{DiskFiles, Unnoted, data_pages};
use super::image::{Image, Name};

/// The number of last writes that damage can take back.
const RECENT_WRITES_MAX: usize = 1_000;

/// The disk of a machine.
#[derive(Debug)]
pub(crate) struct Disk {
    pub(crate) device: u64,
    root: u64,
    files: DiskFiles,
    journal: Journal<DiskFiles>,
    pub(crate) conditions: DiskConditions,
    pub(crate) activity: MachineActivity,
    pub(crate) waits: Vec<Wait>,
    /// The first error that the conditions have caused.
    pub(crate) error: Option<DiskError>,
    /// The last writes, each with its file.
    recent_writes: VecDeque<(u64, Range<u64>)>,
    /// The regular file that was synced last.
    last_synced: u64,
    /// The first file on another file system that a program has synced.
    pub(crate) synced_elsewhere: Option<PathBuf>,
    /// The changes that the last power loss has taken.
    pub(crate) losses: Vec<Loss>,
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
    /// Follows the files in an empty directory.
    pub(crate) fn new(path: PathBuf) -> io::Result<Self> {
        let root = fs::metadata(&path)?;
        Ok(Self {
            device: root.dev(),
            root: root.ino(),
            files: DiskFiles::new(path),
            journal: Journal::default(),
            conditions: DiskConditions::default(),
            activity: MachineActivity::default(),
            waits: Vec::new(),
            error: None,
            recent_writes: VecDeque::new(),
            last_synced: 0,
            synced_elsewhere: None,
            losses: Vec::new(),
        })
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

    /// Notes that names have changed in one step, each in a directory and at a path. `is_replacement` says that the first one led
    /// to another file before.
    pub(super) fn note_names(&mut self, names: &[(u64, &Path)], is_replacement: bool) -> io::Result<()> {
        assert!(matches!(names.len(), 1 | 2), "a call changes one name, or two if it renames");
        self.activity.has_renamed |= names.len() == 2;
        let mut step = Vec::new();
        for (directory, path) in names {
            let file = fs::symlink_metadata(path).ok();
            if let Some(file) = &file {
                self.files.image.describe(path, file);
                if is_replacement && file.is_file() {
                    self.files.begin(Some((file.ino(), File::open(path)?)));
                    self.journal.note_replacement(&mut self.files, file.ino())?;
                }
            }
            let name = path.file_name().unwrap_or_default().to_owned();
            step.push(Name { directory: *directory, name, file: file.map(|file| file.ino()) });
        }
        let directories: Vec<u64> = step.iter().map(|name| name.directory).collect();
        let files: Vec<u64> = step.iter().filter_map(|name| name.file).collect();
        self.journal.note_names(&mut self.files, step, &directories, &files);
        Ok(())
    }

    /// Notes that a call which needs room has failed.
    pub(super) fn note_refusal(&mut self, call: &str) {
        assert!(self.conditions.is_full, "only a full disk refuses room");
        self.note_error(DiskError::Full { call: call.to_owned() });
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

    /// Ends a sync. Returns false if it has failed.
    pub(super) fn finish_sync(&mut self, PendingSync { ticket, file }: PendingSync) -> bool {
        if let Some(file) = file.filter(|_| self.conditions.syncs_fail) {
            self.journal.fail_sync(ticket);
            let name = self.files.name_of(file);
            self.note_error(DiskError::FailedSync { file: name.display().to_string() });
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

    /// Gives the files the state that a power loss leaves. Returns the new inode of each file that is left, by its old one.
    pub(crate) fn lose_power(
        &mut self,
        random: &mut Random,
        tearing: Tearing,
    ) -> io::Result<BTreeMap<u64, u64>> {
        self.files.begin(None);
        self.journal.lose_power(&mut self.files, tearing, &mut |bound| random.below(bound))?;
        for path in self.files.all()?.into_values() {
            self.files.image.describe(&path, &fs::symlink_metadata(&path)?);
        }
        self.losses = super::losses::find(&mut self.files.image, self.root, &self.files.path)?;
        self.remove_all()?;
        let DiskFiles { image, path, .. } = std::mem::take(&mut self.files);
        let (image, numbers) = image.write_out(self.root, &path)?;
        self.files = DiskFiles::new(path);
        self.files.image = image;
        self.recent_writes.clear();
        Ok(numbers)
    }

    fn remove_all(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.files.path)?.collect::<io::Result<Vec<_>>>()? {
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())
            } else {
                fs::remove_file(entry.path())
            }?;
        }
        Ok(())
    }

    /// Damages the files, which are durable afterwards. Returns the damage in words; `None` if there was nothing to damage.
    pub(crate) fn damage(&mut self, random: &mut Random, damage: FileDamage) -> io::Result<Option<String>> {
        self.files.begin(None);
        let words = match damage {
            FileDamage::BitFlip => self.flip_bit(random)?,
            FileDamage::LostWrites(count) => self.take_back(count as usize)?,
            FileDamage::Wipe => self.remove_all().map(|()| Some("all files are gone".into()))?,
        };
        self.settle(self.journal.rules())?;
        Ok(words)
    }

    /// Flips a bit in a page that has more than zeros, and before the zeros at its end.
    fn flip_bit(&mut self, random: &mut Random) -> io::Result<Option<String>> {
        let mut files: Vec<(u64, PathBuf)> = self.files.all()?.into_iter().collect();
        while !files.is_empty() {
            let (number, path) = files.swap_remove(random.below(files.len() as u64) as usize);
            if !fs::symlink_metadata(&path)?.is_file() {
                continue;
            }
            let Ok(file) = File::options().read(true).write(true).open(&path) else { continue };
            let mut pages = data_pages(&file, &(0..u64::MAX));
            while !pages.is_empty() {
                let start = pages.swap_remove(random.below(pages.len() as u64) as usize) * PAGE_BYTES;
                let mut page = [0; PAGE_BYTES as usize];
                let count = file.read_at(&mut page, start)?;
                let Some(last) = page[..count].iter().rposition(|byte| *byte != 0) else { continue };
                let at = random.below(last as u64 + 1);
                file.write_all_at(&[page[at as usize] ^ 1 << random.below(8)], start + at)?;
                let name = self.files.name_of(number);
                return Ok(Some(format!("a bit flips in byte {} of {}", start + at, name.display())));
            }
        }
        Ok(None)
    }

    /// Takes back the last writes to the file that was synced last.
    fn take_back(&mut self, count: usize) -> io::Result<Option<String>> {
        let Some(path) = self.files.all()?.remove(&self.last_synced) else { return Ok(None) };
        let (file, mut lost_bytes) = (File::options().write(true).open(path)?, 0);
        let own = self.recent_writes.iter().rev().filter(|(file, _)| *file == self.last_synced);
        for (_, bytes) in own.take(count) {
            let length = file.metadata()?.len();
            let (start, end) = (bytes.start.min(length), bytes.end.min(length));
            if end == length {
                file.set_len(start)?;
            } else {
                file.write_all_at(&vec![0; (end - start) as usize], start)?;
            }
            lost_bytes += end - start;
        }
        self.recent_writes.clear();
        let name = self.files.name_of(self.last_synced);
        Ok((lost_bytes > 0)
            .then(|| format!("{} loses the last {lost_bytes} bytes written to it", name.display())))
    }
}
