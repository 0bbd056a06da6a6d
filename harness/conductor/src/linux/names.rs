//! The calls that create, rename, remove and resize files. The kernel executes them, and the conductor notes what has changed.

use std::fs::{self, File};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use libc::c_int;

use super::paths::{self, CURRENT};
use super::thread::{Handled, Thread};
use super::Program;

impl Program {
    /// Handles a call that opens a file which it may create or truncate.
    pub(super) fn open_file(&mut self, thread: &mut Thread) -> Handled {
        let Some((path, flags)) = paths::opened(thread) else { return Handled::Continues };
        let before = paths::find(thread.id, &path).and_then(|file| file.metadata().ok());
        // Opening a FIFO blocks.
        if before.as_ref().is_some_and(|file| file.file_type().is_fifo() || file.is_file() && flags & libc::O_TRUNC == 0) {
            return Handled::Continues;
        }
        let descriptor = match self.execute(thread) {
            Ok(descriptor) => descriptor,
            Err(handled) => return handled,
        };
        if let Some(file) = self.copy_descriptor(thread.process, descriptor as u64) {
            // A symbolic link may have led to another name.
            let created = fs::read_link(paths::path_of(&file)).ok().filter(|_| before.is_none());
            self.note_names(thread, created.as_slice(), true);
            self.note_length(&file);
        }
        Handled::Continues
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
        let names: Vec<_> = names.into_iter().filter_map(absolute).collect();
        match self.execute(thread) {
            Ok(0) => self.note_names(thread, &names, is_new),
            Ok(_) => {}
            Err(handled) => return handled,
        }
        Handled::Continues
    }

    /// Notes that names have changed in one step. `is_new` says that they belong to new files.
    fn note_names(&mut self, thread: &Thread, names: &[PathBuf], is_new: bool) {
        for (directory, path) in names.iter().filter_map(|name| entry(thread, name)) {
            directory.metadata().iter().for_each(|directory| self.touch(directory));
            fs::symlink_metadata(&path).iter().filter(|_| is_new).for_each(|file| self.touch(file));
        }
    }

    /// Handles a call that changes the length of a file, or its allocation.
    pub(super) fn resize_file(&mut self, thread: &mut Thread) -> Handled {
        let [first, mode, start, length, ..] = thread.arguments();
        let file = match thread.call() {
            libc::SYS_truncate => paths::absolute(thread.id, CURRENT, first).and_then(|path| paths::find(thread.id, &path)),
            _ => self.copy_descriptor(thread.process, first),
        };
        let Some(file) = file else { return Handled::Continues };
        if thread.call() == libc::SYS_fallocate && reserve(&file, mode as c_int, start.saturating_add(length)) {
            thread.skip(0);
        } else if let Err(handled) = self.execute(thread) {
            return handled;
        }
        self.note_length(&file);
        Handled::Continues
    }

    /// Notes that a file may have a new length.
    fn note_length(&mut self, file: &File) {
        if let Some(metadata) = file.metadata().ok().filter(fs::Metadata::is_file) {
            self.touch(&metadata);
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
    let Some(length) = file.metadata().ok().filter(fs::Metadata::is_file).map(|file| file.len()) else { return false };
    mode == libc::FALLOC_FL_KEEP_SIZE || mode == 0 && (end <= length || file.set_len(end).is_ok())
}
