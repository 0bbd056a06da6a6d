//! What a power loss would leave of the files of a program that has no sandbox, and so no simulated disk.
//!
//! Whenever a program makes a file durable, the tracer copies it into memory. [`restore`](SyncedFiles::restore) gives every file
//! the content of its copy, as after a power loss. Of what was written behind that content, any part may be left, because the
//! operating system writes to the disk at times of its own. Names are durable at once, as on file systems with a journal, and a file
//! that was renamed keeps its content.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use libc::{c_int, pid_t};

use crate::linux::calls::requests::SyncRequest;
use crate::linux::tracing::copies::open_numbers;

/// The most data of a file that is copied. Larger files lose nothing.
const COPIED_BYTES_MAX: u64 = 64 << 20;
/// The size of the pieces of a copy, in bytes: that of a page. Reading another page of a hole would make it data.
const PIECE_BYTES: usize = 1 << 12;
/// The number of pieces that are read at once.
const READ_PIECES: usize = 32;

/// The files of a program, with a copy of each as it was synced last.
#[derive(Clone, Debug)]
pub struct SyncedFiles {
    folder: PathBuf,
    copies: Arc<Mutex<BTreeMap<FileId, Copy>>>,
}

/// The identity of a file, which it keeps when it is renamed: its number, and the time of its creation, because numbers are used
/// again.
type FileId = (u64, Option<SystemTime>);

/// The content of a file.
#[derive(Clone, Debug, Default)]
struct Copy {
    length: u64,
    /// The pieces by their places. Where there is none, the file has zeros.
    pieces: BTreeMap<u64, Vec<u8>>,
    /// True if the file was too large for a copy.
    is_left_out: bool,
}

impl SyncedFiles {
    /// Watches the files in a directory. Everything that is there now counts as synced.
    ///
    /// # Errors
    ///
    /// If the files cannot be read.
    pub fn new(folder: &Path) -> io::Result<Self> {
        let files = Self { folder: folder.to_owned(), copies: Arc::default() };
        files.keep_all()?;
        Ok(files)
    }

    fn copies(&self) -> MutexGuard<'_, BTreeMap<FileId, Copy>> {
        self.copies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives every file the content that it had when it was synced last. `surviving` decides how many bytes remain of those that
    /// were appended since then: it gets the name of the file in its directory, and their number.
    ///
    /// # Errors
    ///
    /// If the files cannot be written.
    pub fn restore(&self, surviving: &dyn Fn(&Path, u64) -> u64) -> io::Result<()> {
        for_each(&self.folder, &mut |path| {
            let file = File::options().read(true).write(true).open(path)?;
            let metadata = file.metadata()?;
            let copy = self.copies().get(&id_of(&metadata)).cloned().unwrap_or_default();
            if copy.is_left_out {
                return Ok(());
            }
            if metadata.len() > copy.length && copy.is_beginning_of(&file)? {
                let name = path.strip_prefix(&self.folder).unwrap_or(path);
                let appended = metadata.len() - copy.length;
                return file.set_len(copy.length + surviving(name, appended).min(appended));
            }
            copy.write_to(&file)
        })?;
        self.keep_all()
    }

    /// Copies the files that a process makes durable.
    pub(super) fn sync(&self, process: pid_t, request: SyncRequest) -> io::Result<()> {
        match request {
            SyncRequest::File { descriptor, .. } | SyncRequest::Range { descriptor } => {
                self.keep(&open(process, descriptor)?)
            }
            SyncRequest::All | SyncRequest::Memory { .. } => self.keep_all(),
        }
    }

    /// Copies the files that are durable with every write, before their process is killed.
    pub(super) fn keep_written_through(&self, process: pid_t) {
        for descriptor in open_numbers(process) {
            let information =
                fs::read_to_string(format!("/proc/{process}/fdinfo/{descriptor}")).unwrap_or_default();
            let flags = information.lines().find_map(|line| line.strip_prefix("flags:"));
            let flags =
                flags.and_then(|flags| c_int::from_str_radix(flags.trim(), 8).ok()).unwrap_or_default();
            if flags & libc::O_DSYNC != 0
                && let Ok(file) = open(process, descriptor)
            {
                // An error leaves an older copy.
                let _ = self.keep(&file);
            }
        }
    }

    fn keep_all(&self) -> io::Result<()> {
        for_each(&self.folder, &mut |path| self.keep(&File::open(path)?))
    }

    /// Copies a file as it is now.
    fn keep(&self, file: &File) -> io::Result<()> {
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Ok(());
        }
        self.copies().entry(id_of(&metadata)).or_default().update(file, &metadata)
    }
}

impl Copy {
    /// Takes over the content of the file. Most of it is the same as before.
    fn update(&mut self, file: &File, metadata: &Metadata) -> io::Result<()> {
        self.length = metadata.len();
        self.is_left_out = metadata.blocks().saturating_mul(512) > COPIED_BYTES_MAX;
        if self.is_left_out {
            self.pieces.clear();
            return Ok(());
        }
        let (mut buffer, mut hole) = (vec![0; READ_PIECES * PIECE_BYTES], 0);
        while let Some(start) = seek(file, hole, libc::SEEK_DATA) {
            let mut at = start - start % PIECE_BYTES as u64;
            self.clear(hole..at);
            hole = seek(file, start, libc::SEEK_HOLE).unwrap_or(self.length);
            while at < hole {
                let wanted = usize::try_from(hole - at).map_or(buffer.len(), |left| left.min(buffer.len()));
                let count = read_piece(file, at, &mut buffer[..wanted])?;
                for piece in buffer[..count].chunks(PIECE_BYTES) {
                    let known = self.pieces.entry(at).or_default();
                    if known != piece {
                        piece.clone_into(known);
                    }
                    at += piece.len() as u64;
                }
                if count < wanted {
                    break;
                }
            }
        }
        self.clear(hole..u64::MAX);
        Ok(())
    }

    /// Forgets the pieces in a range, which is a hole of the file now.
    fn clear(&mut self, hole: Range<u64>) {
        while let Some((&at, _)) = self.pieces.range(hole.clone()).next() {
            self.pieces.remove(&at);
        }
    }

    /// Returns true if a file begins with this content.
    fn is_beginning_of(&self, file: &File) -> io::Result<bool> {
        let (zeros, mut buffer) = ([0; PIECE_BYTES], [0; PIECE_BYTES]);
        for at in (0..self.length).step_by(PIECE_BYTES) {
            let count = usize::try_from(self.length - at).map_or(PIECE_BYTES, |left| left.min(PIECE_BYTES));
            let expected = self.pieces.get(&at).map_or(&zeros[..], Vec::as_slice);
            if read_piece(file, at, &mut buffer)? < count || buffer[..count] != expected[..count] {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Gives a file this content.
    fn write_to(&self, file: &File) -> io::Result<()> {
        file.set_len(0)?;
        file.set_len(self.length)?;
        self.pieces.iter().try_for_each(|(at, piece)| file.write_all_at(piece, *at))
    }
}

/// Opens the file that a process has under a number.
fn open(process: pid_t, descriptor: c_int) -> io::Result<File> {
    File::open(format!("/proc/{process}/fd/{descriptor}"))
}

fn id_of(metadata: &Metadata) -> FileId {
    (metadata.ino(), metadata.created().ok())
}

/// Calls a function for every file in a directory, and in those below it.
fn for_each(folder: &Path, visit: &mut impl FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            for_each(&entry.path(), visit)?;
        } else if kind.is_file() {
            visit(&entry.path())?;
        }
    }
    Ok(())
}

/// Reads the piece of a file at a place. Returns the number of bytes, which is smaller at the end of the file.
fn read_piece(file: &File, at: u64, buffer: &mut [u8]) -> io::Result<usize> {
    let mut count = 0;
    while count < buffer.len() {
        match file.read_at(&mut buffer[count..], at + count as u64)? {
            0 => break,
            read => count += read,
        }
    }
    Ok(count)
}

/// Returns the place of the next data or hole in a file. `None` if there is none.
fn seek(file: &File, from: u64, what: c_int) -> Option<u64> {
    // SAFETY: the call has no pointers. All reads name their places, so the position does not matter.
    let place = unsafe { libc::lseek(file.as_raw_fd(), from.cast_signed(), what) };
    u64::try_from(place).ok()
}
