//! The times of files in simulated time, and the calls that show or set them.
//!
//! The kernel stamps files with real time. So the conductor notes when a program changes a file, and corrects what `stat` returns.
//! Files of the host keep their times.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::sync::MutexGuard;

use crate::EPOCH_S;

use super::paths::{self, CURRENT};
use super::thread::{Handled, Thread};
use super::{Program, ptrace};

const NS_PER_S: u64 = 1_000_000_000;

/// The simulated times of the files of a machine.
#[derive(Debug)]
pub(super) struct FileTimes {
    /// The real time at which the machine began, in seconds and nanoseconds.
    began: [u64; 2],
    /// The wall clock at the last change of each file, by device and inode.
    changed_ns: BTreeMap<(u64, u64), u64>,
    /// The devices in the order in which programs have seen them. The kernel numbers them as they come on the host.
    devices: Vec<u64>,
}

impl FileTimes {
    pub(super) fn new() -> Self {
        // The clocks of this thread may be simulated, but the stamp that the kernel gives a new pipe is real.
        let stamped = std::io::pipe().and_then(|(end, _)| File::from(OwnedFd::from(end)).metadata());
        let began = stamped.map_or([0; 2], |pipe| [pipe.mtime() as u64, pipe.mtime_nsec() as u64]);
        Self { began, changed_ns: BTreeMap::new(), devices: Vec::new() }
    }

    /// Lets the files of a device keep their times under new inodes.
    pub(super) fn renumber(&mut self, device: u64, inodes: &BTreeMap<u64, u64>) {
        for (old, new) in inodes {
            if let Some(time_ns) = self.changed_ns.remove(&(device, *old)) {
                self.changed_ns.insert((device, *new), time_ns);
            }
        }
    }

    /// Returns the device and the time to show for a file that has this real time.
    fn show(&mut self, device: u64, inode: u64, real: [u64; 2]) -> (u64, [u64; 2]) {
        let time = match self.changed_ns.get(&(device, inode)) {
            Some(time_ns) => [time_ns / NS_PER_S, time_ns % NS_PER_S],
            None if real >= self.began || real == [0; 2] => [EPOCH_S, 0],
            None => real,
        };
        let index = self.devices.iter().position(|known| *known == device).unwrap_or_else(|| {
            self.devices.push(device);
            self.devices.len() - 1
        });
        (index as u64 + 1, time)
    }
}

impl Program {
    fn file_times(&self) -> MutexGuard<'_, FileTimes> {
        self.file_times.lock().expect("no panic while the times are in use")
    }

    /// Notes that a file changes now.
    pub(super) fn touch(&self, file: &Metadata) {
        let now_ns = self.time.show_ns(libc::CLOCK_REALTIME, self.time.now_ns());
        self.file_times().changed_ns.insert((file.dev(), file.ino()), now_ns);
    }

    /// Handles a call that shows or sets the times of a file.
    pub(super) fn handle_file_times(&mut self, thread: &mut Thread) -> Handled {
        match self.execute(thread) {
            Ok(0) => {}
            other => return other.err().unwrap_or(Handled::Continues),
        }
        let [_, second, third, _, fifth, _] = thread.arguments();
        match thread.call() {
            libc::SYS_statx => {
                let mut file: [u64; 19] = ptrace::read_words(thread.id, fifth);
                let device = libc::makedev(file[17] as u32, (file[17] >> 32) as u32);
                let (device, time) =
                    self.file_times().show(device, file[4], [file[14], u64::from(file[15] as u32)]);
                file[8..16].copy_from_slice(&time.repeat(4));
                // The minor number of the device, and the number of the mount.
                (file[17], file[18]) = (device << 32, device);
                ptrace::write_words(thread.id, fifth, &file);
            }
            libc::SYS_stat | libc::SYS_lstat | libc::SYS_fstat | libc::SYS_newfstatat => {
                let address = if thread.call() == libc::SYS_newfstatat { third } else { second };
                let mut file: [u64; 15] = ptrace::read_words(thread.id, address);
                let (device, time) = self.file_times().show(file[0], file[1], [file[11], file[12]]);
                file[0] = libc::makedev(0, device as u32);
                file[9..15].copy_from_slice(&time.repeat(3));
                ptrace::write_words(thread.id, address, &file);
            }
            _ => drop(self.note_set_time(thread)),
        }
        Handled::Continues
    }

    /// Notes the time that a call has given a file.
    fn note_set_time(&mut self, thread: &Thread) -> Option<()> {
        let [first, second, third, ..] = thread.arguments();
        let is_relative = matches!(thread.call(), libc::SYS_utimensat | libc::SYS_futimesat);
        let (directory, path, times) =
            if is_relative { (first, second, third) } else { (CURRENT, first, second) };
        let file = match path {
            0 => self.copy_descriptor(thread.process, directory)?,
            _ => paths::find(thread.id, &paths::absolute(thread.id, directory, path)?)?,
        };
        let file = file.metadata().ok()?;
        let [.., fraction]: [u64; 4] = ptrace::read_words(thread.id, times);
        match (thread.call(), fraction as i64) {
            (libc::SYS_utimensat, libc::UTIME_OMIT) => {}
            (libc::SYS_utimensat, libc::UTIME_NOW) => self.touch(&file),
            _ if times == 0 => self.touch(&file),
            _ => {
                let time_ns =
                    (file.mtime() as u64).saturating_mul(NS_PER_S).saturating_add(file.mtime_nsec() as u64);
                self.file_times().changed_ns.insert((file.dev(), file.ino()), time_ns);
            }
        }
        Some(())
    }
}
