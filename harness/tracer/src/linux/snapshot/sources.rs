//! The files behind descriptors and mappings. Most are found again by their paths. A snapshot keeps the others here: files that
//! were removed, those of `memfd_create`, and anonymous memory that processes share.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use libc::c_int;

use super::kernel::about;
use super::store::{Content, Store, joined};
use crate::linux::SealedMachine;
use crate::linux::files::paths::path_of;
use crate::linux::tracing::copies::own;

/// The device and the inode that a file had when it was saved.
pub(super) type FileId = (u64, u64);

pub(super) fn id_of(file: &Metadata) -> FileId {
    (file.dev(), file.ino())
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// A path on the machine, without symbolic links.
    Named(PathBuf),
    Nameless(FileId),
}

impl Source {
    /// Returns the source for a path that `/proc` shows.
    pub(super) fn new(path: &Path, id: FileId) -> Self {
        let is_removed = path.as_os_str().as_encoded_bytes().ends_with(b" (deleted)");
        if is_removed { Self::Nameless(id) } else { Self::Named(path.into()) }
    }
}

#[derive(Default)]
pub(super) struct NamelessFiles(BTreeMap<FileId, Nameless>);

#[derive(Default)]
struct Nameless {
    length: u64,
    parts: Vec<Content>,
    /// True if a descriptor has shown all of it. Mappings may show only some pages, which are these.
    is_whole: bool,
    pages: BTreeSet<u64>,
}

impl NamelessFiles {
    /// Keeps the file behind a descriptor.
    pub(super) fn keep_open(
        &mut self,
        file: &File,
        metadata: &Metadata,
        store: &mut Store,
    ) -> io::Result<()> {
        let kept = self.0.entry(id_of(metadata)).or_default();
        if !kept.is_whole {
            kept.parts.push(store.keep_file(&File::open(path_of(file))?, metadata.len())?);
            (kept.length, kept.is_whole) = (metadata.len(), true);
        }
        Ok(())
    }

    /// Keeps some pages of a file that is at least so long.
    pub(super) fn keep_mapped(
        &mut self,
        (id, length): (FileId, u64),
        pages: Vec<u64>,
        read: impl Fn(u64, &mut [u8]) -> io::Result<()>,
        store: &mut Store,
    ) -> io::Result<()> {
        let kept = self.0.entry(id).or_default();
        if !kept.is_whole {
            let new = joined(pages.into_iter().filter(|page| kept.pages.insert(*page)));
            kept.parts.push(store.keep(new, read)?);
            kept.length = kept.length.max(length);
        }
        Ok(())
    }

    pub(super) fn begin(&self) -> Files<'_> {
        Files { saved: self, made: BTreeMap::new() }
    }
}

/// The files of a run that is being resumed.
pub(super) struct Files<'a> {
    saved: &'a NamelessFiles,
    made: BTreeMap<FileId, File>,
}

impl Files<'_> {
    /// Takes a new file of a machine, if it stands for a nameless one.
    pub(super) fn offer(&mut self, id: FileId, file: File) {
        if self.saved.0.contains_key(&id) {
            self.made.insert(id, file);
        }
    }

    /// Makes the nameless files that lie on no machine, and fills all.
    pub(super) fn complete(&mut self, store: &Store) -> io::Result<()> {
        for (id, saved) in &self.saved.0 {
            // SAFETY: the name ends with a zero, and the call returns a new descriptor.
            let in_memory =
                || unsafe { own(libc::memfd_create(c"shared".as_ptr(), libc::MFD_CLOEXEC).into()) };
            let file = self.made.remove(id).or_else(in_memory).ok_or_else(io::Error::last_os_error)?;
            // A file that has a further name is filled already.
            if file.metadata()?.nlink() == 0 {
                file.set_len(saved.length)?;
                saved.parts.iter().try_for_each(|part| store.fill_file(part, &file))?;
            }
            self.made.insert(*id, file);
        }
        Ok(())
    }

    /// Opens a file with the flags that a descriptor shows.
    pub(super) fn open(&self, source: &Source, machine: &SealedMachine, flags: c_int) -> io::Result<File> {
        let (path, flags, name) = match source {
            Source::Named(path) => (machine.path(path), flags, &**path),
            Source::Nameless(id) => (
                path_of(&self.made[id]),
                flags & !(libc::O_TMPFILE | libc::O_NOFOLLOW),
                "a removed file".as_ref(),
            ),
        };
        let access = flags & libc::O_ACCMODE;
        let mut options = File::options();
        options.read(access != libc::O_WRONLY).write(access != libc::O_RDONLY).custom_flags(flags);
        options.open(path).map_err(about(name.display()))
    }
}
