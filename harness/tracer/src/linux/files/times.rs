//! Simulated file timestamps, and the syscalls that read or set them.
//!
//! The kernel stamps files with real time, so the tracer records when a program changes a file and patches the results
//! of `stat`. Host files keep their real timestamps.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::mem::offset_of;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use crate::EPOCH_S;
use crate::linux::calls::requests::{Description, SetTimes};
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};

use super::paths;
use super::tracker::DiskTracker;

const NS_PER_S: u64 = 1_000_000_000;

/// The simulated timestamps of a machine's files.
#[derive(Clone, Debug)]
pub(crate) struct FileTimes {
    /// The real time at which the machine was created, in seconds and nanoseconds.
    began: [u64; 2],
    /// Each file's simulated modification time, keyed by device and inode.
    changed_ns: BTreeMap<(u64, u64), u64>,
    /// Real device numbers, in the order that programs first saw them. The numbers themselves depend on host activity.
    devices: Vec<u64>,
    /// The first path seen on each device, which identifies the device when a snapshot is restored.
    examples: Vec<PathBuf>,
    /// The highest inode number modified on each device since boot.
    newest: BTreeMap<u64, u64>,
    /// The inode numbers that files had before a snapshot was restored, keyed by their real device and inode.
    former_inodes: BTreeMap<(u64, u64), u64>,
}

impl FileTimes {
    pub(crate) fn new() -> Self {
        // This thread's clocks may be simulated, but the kernel stamps a new pipe with real time.
        let stamped = std::io::pipe().and_then(|(end, _)| File::from(OwnedFd::from(end)).metadata());
        let began = stamped.map_or([0; 2], |pipe| [pipe.mtime() as u64, pipe.mtime_nsec() as u64]);
        Self {
            began,
            changed_ns: BTreeMap::new(),
            devices: Vec::new(),
            examples: Vec::new(),
            newest: BTreeMap::new(),
            former_inodes: BTreeMap::new(),
        }
    }

    /// Carries timestamps across a reboot for the devices in `kept`, which maps old device numbers to new ones. The
    /// kernel may reuse all other device numbers.
    pub(crate) fn reboot(&mut self, kept: &BTreeMap<u64, u64>) {
        self.newest.clear();
        self.former_inodes.clear();
        self.renumber(|device| kept.get(&device).copied());
    }

    /// Renumbers devices for a restored machine. Devices not in `moved` belong to the host or are gone.
    pub(crate) fn move_to(&mut self, moved: &BTreeMap<u64, u64>) {
        let unless_reused = |device| moved.values().all(|new| *new != device).then_some(device);
        self.renumber(|device| moved.get(&device).copied().or_else(|| unless_reused(device)));
    }

    pub(crate) fn examples(&self) -> &[PathBuf] {
        &self.examples
    }

    pub(crate) fn newest_inode(&self, device: u64) -> u64 {
        self.newest.get(&device).copied().unwrap_or(0)
    }

    fn renumber(&mut self, new: impl Fn(u64) -> Option<u64>) {
        self.newest =
            self.newest.iter().filter_map(|(device, inode)| Some((new(*device)?, *inode))).collect();
        let moved = |((device, inode), value)| Some(((new(device)?, inode), value));
        self.changed_ns = std::mem::take(&mut self.changed_ns).into_iter().filter_map(moved).collect();
        self.former_inodes = std::mem::take(&mut self.former_inodes).into_iter().filter_map(moved).collect();
        for device in &mut self.devices {
            *device = new(*device).unwrap_or(u64::MAX);
        }
    }

    /// Records that a file was modified at wall-clock time `wall_ns`.
    pub(super) fn note_change(&mut self, file: &Metadata, wall_ns: u64) {
        self.changed_ns.insert((file.dev(), self.show_inode(file.dev(), file.ino())), wall_ns);
        self.newest.insert(file.dev(), file.ino().max(self.newest_inode(file.dev())));
    }

    /// Keeps showing a restored file with the inode number `former`. Without privileges, overlayfs forgets the original
    /// number of a copied-up file when it is mounted again.
    pub(crate) fn keep_inode(&mut self, file: &Metadata, former: u64) {
        if file.ino() != former {
            self.former_inodes.insert((file.dev(), file.ino()), former);
        }
    }

    fn show_inode(&self, device: u64, inode: u64) -> u64 {
        self.former_inodes.get(&(device, inode)).copied().unwrap_or(inode)
    }

    /// Maps a file's real inode number and timestamp to those that programs see.
    fn show(&self, device: u64, inode: u64, real: [u64; 2]) -> (u64, [u64; 2]) {
        let inode = self.show_inode(device, inode);
        let time = match self.changed_ns.get(&(device, inode)) {
            Some(time_ns) => [time_ns / NS_PER_S, time_ns % NS_PER_S],
            None if real >= self.began || real == [0; 2] => [EPOCH_S, 0],
            None => real,
        };
        (inode, time)
    }

    /// Returns true if a file is older than the machine, and has not changed since.
    fn is_preexisting(&self, device: u64, inode: u64, modified: [u64; 2]) -> bool {
        modified < self.began && !self.changed_ns.contains_key(&(device, self.show_inode(device, inode)))
    }

    /// Maps the real device number of the file at `path` to the one that programs see.
    fn show_device(&mut self, device: u64, path: impl FnOnce() -> Option<PathBuf>) -> u64 {
        let index = self.devices.iter().position(|known| *known == device).unwrap_or_else(|| {
            self.devices.push(device);
            self.examples.extend(path());
            self.devices.len() - 1
        });
        index as u64 + 1
    }
}

/// Shows a regular file of an image with one link. Its real links belong to the other images in the cache, and programs
/// such as gzip and cron refuse a file with several. The offsets of the two 32-bit fields are in bytes.
fn hide_links(words: &mut [u64], mode_offset: usize, links_offset: usize) {
    let field = |words: &[u64], offset: usize| (words[offset / 8] >> (8 * (offset % 8))) as u32;
    if field(words, mode_offset) & libc::S_IFMT == libc::S_IFREG {
        let further_links = u64::from(field(words, links_offset).saturating_sub(1));
        words[links_offset / 8] -= further_links << (8 * (links_offset % 8));
    }
}

/// Handles a syscall that returns a `stat` struct.
pub(super) fn describe(
    thread: &mut Thread,
    Description { file: named, place }: Description,
    tracker: &DiskTracker,
    runner: &mut Runner<'_>,
) -> Handling {
    // Word indexes into the struct. atime, mtime and ctime take two words each.
    const DEVICE: usize = 0;
    const INODE: usize = 1;
    const TIMES: usize = 9;
    const MODIFIED: usize = 11;
    // The byte offset of the UID and GID.
    const OWNER: u64 = offset_of!(libc::stat, st_uid) as u64;

    if runner.execute(thread)? == 0 {
        let mut file: [u64; TIMES + 6] = thread.memory().read_words(place)?;
        let (device, modified) = (file[DEVICE], [file[MODIFIED], file[MODIFIED + 1]]);
        let is_preexisting = tracker.times_of(device).is_preexisting(device, file[INODE], modified);
        let (inode, time) = tracker.times_of(device).show(device, file[INODE], modified);
        file[INODE] = inode;
        let device = tracker.times().show_device(device, || paths::real_path(thread.id, named));
        if is_preexisting && tracker.users().is_some() {
            hide_links(&mut file, offset_of!(libc::stat, st_mode), offset_of!(libc::stat, st_nlink));
        }
        file[DEVICE] = libc::makedev(0, device as u32);
        file[TIMES..].copy_from_slice(&time.repeat(3));
        thread.memory().write_words(place, &file)?;
        if let Some(users) = tracker.users() {
            users.show_owner(thread, named, place.plus(OWNER))?;
        }
    }
    Ok(Handled::Continues)
}

/// Handles `statx`.
pub(super) fn describe_extended(
    thread: &mut Thread,
    Description { file: named, place }: Description,
    tracker: &DiskTracker,
    runner: &mut Runner<'_>,
) -> Handling {
    // Word indexes into the struct. `statx` adds a birth time and splits the device into major and minor numbers.
    const INODE: usize = 4;
    const TIMES: usize = 8;
    const MODIFIED: usize = 14;
    const DEVICE: usize = 17;
    const MOUNT: usize = 18;
    // The byte offsets of the link count, of the UID and GID, and of the mode.
    const LINKS: usize = 16;
    const OWNER: u64 = 20;
    const MODE: usize = 28;

    if runner.execute(thread)? == 0 {
        let mut file: [u64; MOUNT + 1] = thread.memory().read_words(place)?;
        let device = libc::makedev(file[DEVICE] as u32, (file[DEVICE] >> 32) as u32);
        let modified = [file[MODIFIED], u64::from(file[MODIFIED + 1] as u32)];
        let is_preexisting = tracker.times_of(device).is_preexisting(device, file[INODE], modified);
        let (inode, time) = tracker.times_of(device).show(device, file[INODE], modified);
        file[INODE] = inode;
        let device = tracker.times().show_device(device, || paths::real_path(thread.id, named));
        if is_preexisting && tracker.users().is_some() {
            hide_links(&mut file, MODE, LINKS);
        }
        file[TIMES..TIMES + 8].copy_from_slice(&time.repeat(4));
        file[DEVICE] = device << 32;
        file[MOUNT] = device;
        thread.memory().write_words(place, &file)?;
        if let Some(users) = tracker.users() {
            users.show_owner(thread, named, place.plus(OWNER))?;
        }
    }
    Ok(Handled::Continues)
}

/// Handles a syscall that sets a file's timestamps.
pub(super) fn set(
    thread: &mut Thread,
    set: SetTimes,
    tracker: &DiskTracker,
    runner: &mut Runner<'_>,
) -> Handling {
    if runner.execute(thread)? != 0 {
        return Ok(Handled::Continues);
    }
    let file = if set.path.text.is_null() {
        thread.copy_descriptor(set.path.directory)
    } else {
        paths::absolute(thread.id, set.path).and_then(|path| paths::find(thread.id, &path))
    };
    let Some(Ok(file)) = file.map(|file| file.metadata()) else { return Ok(Handled::Continues) };
    // `UTIME_NOW` and `UTIME_OMIT` are passed in the nanoseconds field of the mtime.
    let mark = if set.times.is_null() {
        Some(libc::UTIME_NOW)
    } else if set.may_have_marks {
        let [_, _, _, nanoseconds] = thread.memory().read_words(set.times)?;
        Some(nanoseconds as i64)
    } else {
        None
    };
    match mark {
        Some(libc::UTIME_OMIT) => {}
        Some(libc::UTIME_NOW) => tracker.touch(&file, runner.clock()),
        _ => {
            let time_ns =
                (file.mtime() as u64).saturating_mul(NS_PER_S).saturating_add(file.mtime_nsec() as u64);
            tracker.times_of(file.dev()).note_change(&file, time_ns);
        }
    }
    Ok(Handled::Continues)
}
