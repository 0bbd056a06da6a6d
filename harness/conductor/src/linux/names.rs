//! The calls that create, rename, remove and resize files. The kernel executes them, and the conductor notes what has changed.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use libc::c_int;

use super::Program;
use super::filter::CHANGING;
use super::paths::{self, CURRENT};
use super::thread::{Handled, Thread};

impl Program {
    /// Handles a call that opens a file which it may create or truncate.
    pub(super) fn open_file(&mut self, thread: &mut Thread) -> Handled {
        let Some((path, flags)) = paths::opened(thread).filter(|(_, flags)| flags & CHANGING != 0) else {
            return Handled::Continues;
        };
        let before = paths::find(thread.id, &path).and_then(|file| file.metadata().ok());
        // Opening a FIFO blocks.
        if before
            .as_ref()
            .is_some_and(|file| file.file_type().is_fifo() || file.is_file() && flags & libc::O_TRUNC == 0)
        {
            return Handled::Continues;
        }
        let directory = || paths::find(thread.id, path.parent()?)?.metadata().ok();
        if before.is_none() && flags & libc::O_CREAT != 0 && self.refuses_room(thread, directory) {
            return thread.fail(libc::ENOSPC);
        }
        let descriptor = match self.execute(thread) {
            Ok(descriptor) => descriptor,
            Err(handled) => return handled,
        };
        let Some(file) = self.copy_descriptor(thread.process, descriptor as u64) else {
            return Handled::Continues;
        };
        self.note_length(&file, before.as_ref().filter(|before| before.is_file()).map(fs::Metadata::len));
        // A symbolic link may have led to another name.
        let is_created =
            before.is_none() && file.metadata().is_ok_and(|file| file.is_file() && file.nlink() > 0);
        let created = is_created.then(|| entry(thread, &fs::read_link(paths::path_of(&file)).ok()?));
        self.note_names(thread, created.flatten().as_slice(), false)
    }

    /// Handles a call that changes names.
    pub(super) fn change_names(&mut self, thread: &mut Thread) -> Handled {
        let [first, second, third, fourth, ..] = thread.arguments();
        let (names, is_new) = match thread.call() {
            libc::SYS_mkdir | libc::SYS_mknod => (vec![(CURRENT, first)], true),
            libc::SYS_mkdirat | libc::SYS_mknodat => (vec![(first, second)], true),
            libc::SYS_symlink => (vec![(CURRENT, second)], true),
            libc::SYS_symlinkat => (vec![(second, third)], true),
            libc::SYS_link => (vec![(CURRENT, second)], false),
            libc::SYS_linkat => (vec![(third, fourth)], false),
            libc::SYS_unlink | libc::SYS_rmdir => (vec![(CURRENT, first)], false),
            libc::SYS_unlinkat => (vec![(first, second)], false),
            libc::SYS_rename => (vec![(CURRENT, second), (CURRENT, first)], false),
            _ => (vec![(third, fourth), (first, second)], false),
        };
        let absolute = |(directory, path)| paths::absolute(thread.id, directory, path);
        let entries: Option<Vec<_>> = names.into_iter().map(|name| entry(thread, &absolute(name)?)).collect();
        let is_replacement =
            entries.as_ref().is_some_and(|entries| entries.len() == 2 && entries[0].1.exists());
        match (self.execute(thread), entries) {
            (Ok(0), Some(entries)) => {
                if is_new && let Ok(file) = fs::symlink_metadata(&entries[0].1) {
                    self.touch(&file);
                }
                self.note_names(thread, &entries, is_replacement)
            }
            (Ok(0), None) if self.disk().is_some() => {
                self.lose_track(thread, &io::Error::other("its path leads through /proc"))
            }
            (result, _) => result.err().unwrap_or(Handled::Continues),
        }
    }

    /// Notes that names have changed in one step. `is_replacement` says that the first one led to another file before.
    fn note_names(&mut self, thread: &Thread, entries: &[(File, PathBuf)], is_replacement: bool) -> Handled {
        let directories: Vec<_> =
            entries.iter().filter_map(|(directory, _)| directory.metadata().ok()).collect();
        directories.iter().for_each(|directory| self.touch(directory));
        let names: Vec<_> = directories
            .iter()
            .zip(entries)
            .map(|(directory, (_, path))| (directory.ino(), path.as_path()))
            .collect();
        let disk = directories.first().and_then(|directory| self.disk_of(directory));
        match disk.map(|mut disk| disk.note_names(&names, is_replacement)) {
            Some(Err(error)) => self.lose_track(thread, &error),
            _ => Handled::Continues,
        }
    }

    /// Handles a call that changes the length of a file, or its allocation.
    pub(super) fn resize_file(&mut self, thread: &mut Thread) -> Handled {
        let [first, mode, start, length, ..] = thread.arguments();
        let file = match thread.call() {
            libc::SYS_truncate => {
                paths::absolute(thread.id, CURRENT, first).and_then(|path| paths::find(thread.id, &path))
            }
            _ => self.copy_descriptor(thread.process, first),
        };
        let Some((Ok(before), file)) = file.map(|file| (file.metadata(), file)) else {
            return Handled::Continues;
        };
        let is_allocation = thread.call() == libc::SYS_fallocate;
        let is_growing = is_allocation && mode == 0 && start.saturating_add(length) > before.len();
        if is_growing && self.refuses_room(thread, || Some(before.clone())) {
            return thread.fail(libc::ENOSPC);
        }
        if is_allocation && reserve(&file, mode as c_int, start.saturating_add(length)) {
            thread.skip(0);
        } else if let Err(handled) = self.execute(thread) {
            return handled;
        } else if let Some(mut disk) = self.disk_of(&before).filter(|_| is_allocation && before.is_file()) {
            // The other modes make holes.
            disk.unnoted(before.ino()).is_changed_anywhere = true;
        }
        self.note_length(&file, Some(before.len()));
        Handled::Continues
    }

    /// Notes that a file was created, or may have another length than before.
    fn note_length(&self, file: &File, before: Option<u64>) {
        let Some(file) = file.metadata().ok().filter(fs::Metadata::is_file) else { return };
        self.touch(&file);
        if let Some(mut disk) =
            self.disk_of(&file).filter(|_| before.is_some_and(|before| before != file.len()))
        {
            disk.note_length(&file);
        }
    }
}

/// Returns the directory of a name, and the path by which the conductor reaches the name while that handle lives.
fn entry(thread: &Thread, name: &Path) -> Option<(File, PathBuf)> {
    let directory = paths::find(thread.id, name.parent()?)?;
    let path = paths::path_of(&directory).join(name.file_name()?);
    Some((directory, path))
}

/// Reserves space without using any: a disk in memory would allocate every page. Returns false for other modes of `fallocate`.
fn reserve(file: &File, mode: c_int, end: u64) -> bool {
    let Some(length) = file.metadata().ok().filter(fs::Metadata::is_file).map(|file| file.len()) else {
        return false;
    };
    mode == libc::FALLOC_FL_KEEP_SIZE || mode == 0 && (end <= length || file.set_len(end).is_ok())
}
