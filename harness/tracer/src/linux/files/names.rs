//! Syscalls that create, rename, remove and resize files. The kernel executes them, and the tracer records the changes.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use libc::c_int;

use crate::linux::calls::filter::{CHANGING, WRITING};
use crate::linux::calls::requests::{NameChange, Open, PathArgument, Resize};
use crate::linux::threads::runner::Runner;
use crate::linux::threads::thread::{Handled, Handling, Thread};
use crate::linux::time::clock::Clock;
use crate::linux::tracing::copies::open_flags;

use super::paths::{self, Opened};
use super::tracker::{DiskTracker, lose_track};

/// A directory entry.
struct Entry {
    directory: File,
    /// The tracer's path to the entry, valid while `directory` is open.
    path: PathBuf,
}

impl Entry {
    /// Opens the parent directory of an absolute path, resolved within the thread's root.
    fn find(thread: &Thread, name: &Path) -> Option<Self> {
        let directory = paths::find(thread.id, name.parent()?)?;
        let path = paths::path_of(&directory).join(name.file_name()?);
        Some(Self { directory, path })
    }

    /// Returns the entry's path inside the sandbox, with symbolic links resolved.
    fn shown(&self) -> Option<PathBuf> {
        Some(fs::read_link(paths::path_of(&self.directory)).ok()?.join(self.path.file_name()?))
    }
}

/// Handles an `open` that may create, truncate or write a file.
pub(super) fn open(
    thread: &mut Thread,
    open: Open,
    tracker: &DiskTracker,
    runner: &mut Runner<'_>,
) -> Handling {
    let Some(Opened { path, flags }) = paths::opened(thread.id, open) else { return Ok(Handled::Continues) };
    if flags & (WRITING | CHANGING) != 0
        && let Some(users) = tracker.users()
        && let Some(source) = users.owners.foreign_source(&path)
    {
        // The syscall would fail, and the program would get the blame.
        return Err(Handled::Unsupported(format!(
            "a bound file of another owner that could not be copied (run `sudo chown -R $(id -u):$(id -g) {}`)",
            source.display()
        )));
    }
    if flags & WRITING != 0
        && let Some(mut disk) = tracker.disk()
    {
        disk.flush_closed_files().map_err(lose_track)?;
    }
    if flags & CHANGING == 0 {
        return Ok(Handled::Continues);
    }
    let before = paths::find(thread.id, &path).and_then(|file| file.metadata().ok());
    match &before {
        // Opening a FIFO blocks.
        Some(file) if file.file_type().is_fifo() => return Ok(Handled::Continues),
        Some(file) if file.is_file() && flags & libc::O_TRUNC == 0 => return Ok(Handled::Continues),
        None if flags & libc::O_CREAT != 0 => {
            tracker.require_space(thread, || paths::find(thread.id, path.parent()?))?;
        }
        _ => {}
    }
    let descriptor = runner.execute(thread)?;
    let Some(file) = thread.copy_descriptor(descriptor as c_int) else { return Ok(Handled::Continues) };
    let length_before = before.as_ref().filter(|before| before.is_file()).map(fs::Metadata::len);
    note_length(&file, length_before, tracker, runner.clock())?;
    let is_created = before.is_none() && file.metadata().is_ok_and(|file| file.is_file() && file.nlink() > 0);
    // A symbolic link may have caused the file to be created at a different path than requested.
    if is_created
        && let Ok(name) = fs::read_link(paths::path_of(&file))
        && let Some(entry) = Entry::find(thread, &name)
    {
        tracker
            .users()
            .into_iter()
            .for_each(|mut users| users.note_creation(thread, &entry.directory, &name));
        note_names(&[entry], false, tracker, runner.clock())?;
    }
    Ok(Handled::Continues)
}

/// Handles a syscall that adds, removes or renames directory entries.
pub(super) fn change(
    thread: &mut Thread,
    change: NameChange,
    tracker: &DiskTracker,
    runner: &mut Runner<'_>,
) -> Handling {
    let names = match change {
        NameChange::Create(name) | NameChange::Link(name) | NameChange::Remove(name) => vec![name],
        NameChange::Rename { from, to } => vec![to, from],
    };
    let find = |name: PathArgument| Entry::find(thread, &paths::absolute(thread.id, name)?);
    let entries: Option<Vec<Entry>> = names.into_iter().map(find).collect();
    let is_replacement = matches!(entries.as_deref(), Some([to, _from]) if to.path.exists());
    if let (NameChange::Create(_), Some([entry])) = (change, entries.as_deref()) {
        tracker
            .require_space(thread, || entry.directory.try_clone().ok().filter(|_| !entry.path.exists()))?;
    }
    if runner.execute(thread)? != 0 {
        return Ok(Handled::Continues);
    }
    match entries {
        Some(entries) => {
            if matches!(change, NameChange::Create(_))
                && let Ok(file) = fs::symlink_metadata(&entries[0].path)
            {
                tracker.touch(&file, runner.clock());
                // Blocked `open` calls are paired only within a program, so both ends would wait forever.
                if file.file_type().is_fifo() && tracker.storage_of(file.dev()).is_some() {
                    return Err(Handled::Unsupported(
                        "a named pipe in a shared volume (use a Unix socket, or create the pipe elsewhere)"
                            .into(),
                    ));
                }
            }
            note_owner(thread, change, &entries, tracker);
            note_names(&entries, is_replacement, tracker, runner.clock())?;
        }
        None if tracker.disk().is_some() => {
            return Err(lose_track(io::Error::other("its path leads through /proc")));
        }
        None => {}
    }
    Ok(Handled::Continues)
}

/// Records the file owner for a new directory entry in a container.
fn note_owner(thread: &Thread, change: NameChange, entries: &[Entry], tracker: &DiskTracker) {
    let Some(mut users) = tracker.users() else { return };
    let names: Vec<PathBuf> = entries.iter().filter_map(Entry::shown).collect();
    match (change, &names[..]) {
        (NameChange::Create(_) | NameChange::Link(_), [name]) => {
            users.note_creation(thread, &entries[0].directory, name)
        }
        (NameChange::Rename { .. }, [to, from]) => users.owners.rename(from, to),
        _ => {}
    }
}

/// Records an atomic change to directory entries. `is_replacement` is true if the first entry previously referred to
/// another file.
fn note_names(entries: &[Entry], is_replacement: bool, tracker: &DiskTracker, clock: &Clock) -> Handling<()> {
    let mut names = Vec::new();
    for Entry { directory, path } in entries {
        let Ok(metadata) = directory.metadata() else { continue };
        tracker.touch(&metadata, clock);
        let located = tracker.locate(directory, &metadata)?.map(|(_, located)| located);
        names.extend(located.zip(path.file_name()));
    }
    match tracker.disk().filter(|_| !names.is_empty()) {
        Some(mut disk) => disk.note_names(&names, is_replacement).map_err(lose_track),
        None => Ok(()),
    }
}

/// Handles a syscall that changes a file's size or allocation.
pub(super) fn resize(
    thread: &mut Thread,
    resize: Resize,
    tracker: &DiskTracker,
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
    match resize {
        Resize::Allocate { mode, start, end, .. } if before.is_file() => {
            allocate(thread, &file, mode, start..end, tracker, runner)?;
        }
        _ => _ = runner.execute(thread)?,
    }
    note_length(&file, Some(before.len()), tracker, runner.clock())?;
    Ok(Handled::Continues)
}

/// Records that a file was created or possibly resized.
fn note_length(file: &File, before: Option<u64>, tracker: &DiskTracker, clock: &Clock) -> Handling<()> {
    let Some(metadata) = file.metadata().ok().filter(fs::Metadata::is_file) else { return Ok(()) };
    tracker.touch(&metadata, clock);
    if before.is_some_and(|before| before != metadata.len())
        && let Some((mut disk, file)) = tracker.locate(file, &metadata)?
    {
        disk.note_length(&file.metadata).map_err(lose_track)?;
    }
    Ok(())
}

/// Emulates `fallocate` on a regular file. Unlike on plain tmpfs, preallocated space uses no memory.
fn allocate(
    thread: &mut Thread,
    file: &File,
    mode: c_int,
    bytes: Range<u64>,
    tracker: &DiskTracker,
    runner: &mut Runner<'_>,
) -> Handling<()> {
    let before = file.metadata().map_err(lose_track)?;
    let is_valid = !bytes.is_empty()
        && bytes.end <= i64::MAX as u64
        && open_flags(file) & libc::O_ACCMODE != libc::O_RDONLY;
    let reserves = is_valid && mode & !(libc::FALLOC_FL_KEEP_SIZE | libc::FALLOC_FL_ZERO_RANGE) == 0;
    if let Some((mut disk, file)) = tracker.locate(file, &before)? {
        if reserves && disk.fitting_bytes(&file, &bytes).map_err(lose_track)? < bytes.end - bytes.start {
            disk.note_out_of_space(thread.call.name(), &file, false);
            return Err(thread.fail(libc::ENOSPC));
        }
        if reserves {
            disk.reserve(&file, bytes.clone());
        }
        // The other modes change the content.
        if mode & !libc::FALLOC_FL_KEEP_SIZE != 0 {
            disk.untracked(file.metadata.ino()).is_changed_anywhere = true;
        }
    }
    if !reserves {
        return runner.execute(thread).map(drop);
    }
    let is_longer = mode & libc::FALLOC_FL_KEEP_SIZE == 0 && bytes.end > before.len();
    let zeroed = if mode & libc::FALLOC_FL_ZERO_RANGE == 0 { Ok(()) } else { punch_hole(file, &bytes) };
    let result = zeroed.and_then(|()| if is_longer { file.set_len(bytes.end) } else { Ok(()) });
    thread.fail(result.map_or_else(|error| error.raw_os_error().unwrap_or(libc::EIO), |()| 0));
    Ok(())
}

fn punch_hole(file: &File, bytes: &Range<u64>) -> io::Result<()> {
    let mode = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
    // SAFETY: the call takes no pointers.
    match unsafe {
        libc::fallocate(file.as_raw_fd(), mode, bytes.start as i64, (bytes.end - bytes.start) as i64)
    } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
