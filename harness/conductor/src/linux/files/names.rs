//! The calls that create, rename, remove and resize files. The kernel executes them, and the conductor notes what has changed.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use libc::c_int;

use crate::linux::calls::filter::CHANGING;
use crate::linux::calls::requests::{NameChange, Open, PathArgument, Resize};
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::clock::Clock;

use super::follower::{DiskFollower, lose_track};
use super::paths::{self, Opened};

/// A name in a directory.
struct Entry {
    directory: File,
    /// The path by which the conductor reaches the name while the handle of the directory lives.
    path: PathBuf,
}

impl Entry {
    /// Finds the directory of an absolute path of a thread.
    fn find(thread: &Thread, name: &Path) -> Option<Self> {
        let directory = paths::find(thread.id, name.parent()?)?;
        let path = paths::path_of(&directory).join(name.file_name()?);
        Some(Self { directory, path })
    }
}

/// Handles a call that opens a file which it may create or truncate.
pub(super) fn open(
    thread: &mut Thread,
    open: Open,
    follower: &DiskFollower,
    runner: &mut Runner<'_>,
) -> Handling {
    let Some(Opened { path, flags }) =
        paths::opened(thread.id, open).filter(|opened| opened.flags & CHANGING != 0)
    else {
        return Ok(Handled::Continues);
    };
    let before = paths::find(thread.id, &path).and_then(|file| file.metadata().ok());
    match &before {
        // Opening a FIFO blocks.
        Some(file) if file.file_type().is_fifo() => return Ok(Handled::Continues),
        Some(file) if file.is_file() && flags & libc::O_TRUNC == 0 => return Ok(Handled::Continues),
        None if flags & libc::O_CREAT != 0 => {
            follower.require_room(thread, || paths::find(thread.id, path.parent()?)?.metadata().ok())?;
        }
        _ => {}
    }
    let descriptor = runner.execute(thread)?;
    let Some(file) = thread.copy_descriptor(descriptor as c_int) else { return Ok(Handled::Continues) };
    let length_before = before.as_ref().filter(|before| before.is_file()).map(fs::Metadata::len);
    note_length(&file, length_before, follower, runner.clock());
    let is_created = before.is_none() && file.metadata().is_ok_and(|file| file.is_file() && file.nlink() > 0);
    // A symbolic link may have led to another name than that of the call.
    if is_created
        && let Ok(name) = fs::read_link(paths::path_of(&file))
        && let Some(entry) = Entry::find(thread, &name)
    {
        note_names(&[entry], false, follower, runner.clock())?;
    }
    Ok(Handled::Continues)
}

/// Handles a call that changes names.
pub(super) fn change(
    thread: &mut Thread,
    change: NameChange,
    follower: &DiskFollower,
    runner: &mut Runner<'_>,
) -> Handling {
    let names = match change {
        NameChange::Create(name) | NameChange::Link(name) | NameChange::Remove(name) => vec![name],
        NameChange::Rename { from, to } => vec![to, from],
    };
    let find = |name: PathArgument| Entry::find(thread, &paths::absolute(thread.id, name)?);
    let entries: Option<Vec<Entry>> = names.into_iter().map(find).collect();
    let is_replacement = matches!(entries.as_deref(), Some([to, _from]) if to.path.exists());
    if runner.execute(thread)? != 0 {
        return Ok(Handled::Continues);
    }
    match entries {
        Some(entries) => {
            if matches!(change, NameChange::Create(_))
                && let Ok(file) = fs::symlink_metadata(&entries[0].path)
            {
                follower.touch(&file, runner.clock());
            }
            note_names(&entries, is_replacement, follower, runner.clock())?;
        }
        None if follower.disk().is_some() => {
            return Err(lose_track(io::Error::other("its path leads through /proc")));
        }
        None => {}
    }
    Ok(Handled::Continues)
}

/// Notes that names have changed in one step. `is_replacement` says that the first one led to another file before.
fn note_names(
    entries: &[Entry],
    is_replacement: bool,
    follower: &DiskFollower,
    clock: &Clock,
) -> Handling<()> {
    let directories: Vec<_> = entries.iter().filter_map(|entry| entry.directory.metadata().ok()).collect();
    let mut names = Vec::new();
    for (directory, entry) in directories.iter().zip(entries) {
        follower.touch(directory, clock);
        names.push((directory.ino(), entry.path.as_path()));
    }
    match directories.first().and_then(|directory| follower.disk_of(directory)) {
        Some(mut disk) => disk.note_names(&names, is_replacement).map_err(lose_track),
        None => Ok(()),
    }
}

/// Handles a call that changes the length of a file, or its allocation.
pub(super) fn resize(
    thread: &mut Thread,
    resize: Resize,
    follower: &DiskFollower,
    runner: &mut Runner<'_>,
) -> Handling {
    let file = match resize {
        Resize::Path(path) => paths::absolute(thread.id, path).and_then(|path| paths::find(thread.id, &path)),
        Resize::Descriptor(descriptor) | Resize::Allocate { descriptor, .. } => {
            thread.copy_descriptor(descriptor)
        }
    };
    let Some(file) = file else { return Ok(Handled::Continues) };
    let Ok(before) = file.metadata() else { return Ok(Handled::Continues) };
    if let Resize::Allocate { mode, end, .. } = resize {
        if mode == 0 && end > before.len() {
            follower.require_room(thread, || Some(before.clone()))?;
        }
        if reserve(&file, mode, end) {
            thread.skip(0);
        } else {
            runner.execute(thread)?;
            // The other modes make holes.
            if before.is_file()
                && let Some(mut disk) = follower.disk_of(&before)
            {
                disk.unnoted(before.ino()).is_changed_anywhere = true;
            }
        }
    } else {
        runner.execute(thread)?;
    }
    note_length(&file, Some(before.len()), follower, runner.clock());
    Ok(Handled::Continues)
}

/// Notes that a file was created, or may have another length than before.
fn note_length(file: &File, before: Option<u64>, follower: &DiskFollower, clock: &Clock) {
    let Some(file) = file.metadata().ok().filter(fs::Metadata::is_file) else { return };
    follower.touch(&file, clock);
    if before.is_some_and(|before| before != file.len())
        && let Some(mut disk) = follower.disk_of(&file)
    {
        disk.note_length(&file);
    }
}

/// Reserves space without using any: a disk in memory would allocate every page. Returns false for other modes of `fallocate`.
fn reserve(file: &File, mode: c_int, end: u64) -> bool {
    let Some(length) = file.metadata().ok().filter(fs::Metadata::is_file).map(|file| file.len()) else {
        return false;
    };
    mode == libc::FALLOC_FL_KEEP_SIZE || mode == 0 && (end <= length || file.set_len(end).is_ok())
}
