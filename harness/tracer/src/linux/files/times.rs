//! The times of files in simulated time, and the calls that show or set them.
//!
//! The kernel stamps files with real time. So the tracer notes when a program changes a file, and corrects what `stat` returns.
//! Files of the host keep their times.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use crate::EPOCH_S;
use crate::linux::calls::requests::{Description, SetTimes};
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};

use super::follower::DiskFollower;
use super::paths;

const NS_PER_S: u64 = 1_000_000_000;

/// The simulated times of the files of a machine.
#[derive(Clone, Debug)]
pub(crate) struct FileTimes {
    /// The real time at which the machine began, in seconds and nanoseconds.
    began: [u64; 2],
    /// The wall clock at the last change of each file, by device and inode.
    changed_ns: BTreeMap<(u64, u64), u64>,
    /// The devices in the order in which programs have seen them. The kernel numbers them as they come on the host.
    devices: Vec<u64>,
    /// The first path that programs have seen on each of them, by which a snapshot finds the device again.
    examples: Vec<PathBuf>,
    /// The newest inode that has changed on each device in this boot.
    newest: BTreeMap<u64, u64>,
}

impl FileTimes {
    pub(crate) fn new() -> Self {
        // The clocks of this thread may be simulated, but the stamp that the kernel gives a new pipe is real.
        let stamped = std::io::pipe().and_then(|(end, _)| File::from(OwnedFd::from(end)).metadata());
        let began = stamped.map_or([0; 2], |pipe| [pipe.mtime() as u64, pipe.mtime_nsec() as u64]);
        Self {
            began,
            changed_ns: BTreeMap::new(),
            devices: Vec::new(),
            examples: Vec::new(),
            newest: BTreeMap::new(),
        }
    }

    /// Lets the files on these devices keep their times in a new boot, by the old and the new number of each. The kernel may reuse
    /// the numbers of all other devices.
    pub(crate) fn reboot(&mut self, kept: &BTreeMap<u64, u64>) {
        self.newest.clear();
        self.renumber(|device| kept.get(&device).copied());
    }

    /// Gives devices their numbers on the copy of a machine. The others belong to the host, or are gone.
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
        let moved = |((device, inode), time_ns)| Some(((new(device)?, inode), time_ns));
        self.changed_ns = std::mem::take(&mut self.changed_ns).into_iter().filter_map(moved).collect();
        for device in &mut self.devices {
            *device = new(*device).unwrap_or(u64::MAX);
        }
    }

    /// Notes that a file has changed at this time of the wall clock.
    pub(super) fn note_change(&mut self, file: &Metadata, wall_ns: u64) {
        self.changed_ns.insert((file.dev(), file.ino()), wall_ns);
        self.newest.insert(file.dev(), file.ino().max(self.newest_inode(file.dev())));
    }

    /// Returns the device and the time to show for a file that has this real time.
    fn show(
        &mut self,
        device: u64,
        inode: u64,
        real: [u64; 2],
        path: impl FnOnce() -> Option<PathBuf>,
    ) -> (u64, [u64; 2]) {
        let time = match self.changed_ns.get(&(device, inode)) {
            Some(time_ns) => [time_ns / NS_PER_S, time_ns % NS_PER_S],
            None if real >= self.began || real == [0; 2] => [EPOCH_S, 0],
            None => real,
        };
        let index = self.devices.iter().position(|known| *known == device).unwrap_or_else(|| {
            self.devices.push(device);
            self.examples.extend(path());
            self.devices.len() - 1
        });
        (index as u64 + 1, time)
    }
}

/// Handles a call that fills a `stat`.
pub(super) fn describe(
    thread: &mut Thread,
    Description { file: named, place }: Description,
    follower: &DiskFollower,
    runner: &mut Runner<'_>,
) -> Handling {
    // The indexes of the words of the structure. The times of access, modification and change have two words each.
    const DEVICE: usize = 0;
    const INODE: usize = 1;
    const TIMES: usize = 9;
    const MODIFIED: usize = 11;
    // The offset of the user and the group, in bytes.
    const OWNER: u64 = 28;

    if runner.execute(thread)? == 0 {
        let mut file: [u64; TIMES + 6] = thread.memory().read_words(place)?;
        let (device, time) =
            follower.times().show(file[DEVICE], file[INODE], [file[MODIFIED], file[MODIFIED + 1]], || {
                paths::real_path(thread.id, named)
            });
        file[DEVICE] = libc::makedev(0, device as u32);
        file[TIMES..].copy_from_slice(&time.repeat(3));
        thread.memory().write_words(place, &file)?;
        if let Some(users) = follower.users() {
            users.show_owner(thread, named, place.plus(OWNER))?;
        }
    }
    Ok(Handled::Continues)
}

/// Handles a call that fills a `statx`.
pub(super) fn describe_extended(
    thread: &mut Thread,
    Description { file: named, place }: Description,
    follower: &DiskFollower,
    runner: &mut Runner<'_>,
) -> Handling {
    // The indexes of the words of the structure. It also has the time of creation, and the device is its major and minor number.
    const INODE: usize = 4;
    const TIMES: usize = 8;
    const MODIFIED: usize = 14;
    const DEVICE: usize = 17;
    const MOUNT: usize = 18;
    // The offset of the user and the group, in bytes.
    const OWNER: u64 = 20;

    if runner.execute(thread)? == 0 {
        let mut file: [u64; MOUNT + 1] = thread.memory().read_words(place)?;
        let device = libc::makedev(file[DEVICE] as u32, (file[DEVICE] >> 32) as u32);
        let modified = [file[MODIFIED], u64::from(file[MODIFIED + 1] as u32)];
        let (device, time) =
            follower.times().show(device, file[INODE], modified, || paths::real_path(thread.id, named));
        file[TIMES..TIMES + 8].copy_from_slice(&time.repeat(4));
        file[DEVICE] = device << 32;
        file[MOUNT] = device;
        thread.memory().write_words(place, &file)?;
        if let Some(users) = follower.users() {
            users.show_owner(thread, named, place.plus(OWNER))?;
        }
    }
    Ok(Handled::Continues)
}

/// Handles a call that sets the times of a file.
pub(super) fn set(
    thread: &mut Thread,
    set: SetTimes,
    follower: &DiskFollower,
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
    // A mark stands in place of the nanoseconds of the time of modification.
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
        Some(libc::UTIME_NOW) => follower.touch(&file, runner.clock()),
        _ => {
            let time_ns =
                (file.mtime() as u64).saturating_mul(NS_PER_S).saturating_add(file.mtime_nsec() as u64);
            follower.times().note_change(&file, time_ns);
        }
    }
    Ok(Handled::Continues)
}
