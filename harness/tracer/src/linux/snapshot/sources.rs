//! The files that back descriptors and mappings. Most are reopened by path on restore. The rest are stored in the
//! snapshot: deleted files, `memfd_create` files and shared anonymous memory.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use libc::c_int;

use super::kernel::{about, control};
use super::store::{Content, Store, joined};
use crate::linux::Sandbox;
use crate::linux::files::paths::path_of;
use crate::linux::tracing::copies::own;

/// A file's device and inode numbers at the time of the snapshot.
pub(super) type FileId = (u64, u64);

pub(super) fn id_of(file: &Metadata) -> FileId {
    (file.dev(), file.ino())
}

/// Returns true if a path reported by `/proc` belongs to a deleted file.
pub(super) fn is_removed(path: &Path) -> bool {
    path.as_os_str().as_encoded_bytes().ends_with(b" (deleted)")
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// A canonical path inside the sandbox.
    Named(PathBuf),
    Unlinked(FileId),
}

impl Source {
    /// Classifies a path reported by `/proc` as a named or a deleted file.
    pub(super) fn new(path: &Path, id: FileId) -> Self {
        if is_removed(path) { Self::Unlinked(id) } else { Self::Named(path.into()) }
    }
}

#[derive(Default)]
pub(super) struct UnlinkedFiles(BTreeMap<FileId, Unlinked>);

#[derive(Default)]
struct Unlinked {
    length: u64,
    parts: Vec<Content>,
    /// True if the whole file was saved through a descriptor. Otherwise only the mapped `pages` were saved.
    is_whole: bool,
    pages: BTreeSet<u64>,
    /// The permissions and the seals, which only a descriptor reveals.
    permissions: Option<Permissions>,
    seals: Option<c_int>,
    /// The name that was passed to `memfd_create`.
    name: Option<CString>,
}

impl UnlinkedFiles {
    /// Saves an unlinked file through an open descriptor.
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
            kept.permissions = Some(metadata.permissions());
            kept.seals = control(file, libc::F_GET_SEALS, 0).ok();
            let link = fs::read_link(path_of(file))?.into_os_string().into_encoded_bytes();
            let name = link.strip_prefix(b"/memfd:").and_then(|rest| rest.strip_suffix(b" (deleted)"));
            kept.name = name.and_then(|name| CString::new(name).ok());
        }
        Ok(())
    }

    /// Saves the given mapped pages of an unlinked file that is at least `length` bytes long.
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

/// Provides the backing files while a snapshot is being restored.
pub(super) struct Files<'a> {
    saved: &'a UnlinkedFiles,
    made: BTreeMap<FileId, File>,
}

impl Files<'_> {
    /// Keeps a newly created file if `id` identifies a saved unlinked file.
    pub(super) fn offer(&mut self, id: FileId, file: File) {
        if self.saved.0.contains_key(&id) {
            self.made.insert(id, file);
        }
    }

    /// Creates the unlinked files that belong to no machine's file system, then restores the contents of all unlinked
    /// files.
    pub(super) fn complete(&mut self, store: &Store) -> io::Result<()> {
        for (id, saved) in &self.saved.0 {
            let flags = libc::MFD_CLOEXEC | libc::MFD_ALLOW_SEALING;
            let name = saved.name.as_deref().unwrap_or(c"shared");
            // SAFETY: the name is NUL-terminated, and the call returns a new descriptor.
            let in_memory = || unsafe { own(libc::memfd_create(name.as_ptr(), flags).into()) };
            let file = self.made.remove(id).or_else(in_memory).ok_or_else(io::Error::last_os_error)?;
            // A file that still has another link has already been restored.
            if file.metadata()?.nlink() == 0 {
                file.set_len(saved.length)?;
                saved.parts.iter().try_for_each(|part| store.fill_file(part, &file))?;
            }
            self.made.insert(*id, file);
        }
        Ok(())
    }

    /// Restores permissions and seals. This comes last, because they may forbid a program's existing mappings.
    pub(super) fn protect(&self) -> io::Result<()> {
        for (id, saved) in &self.saved.0 {
            let file = &self.made[id];
            if let Some(permissions) = &saved.permissions {
                file.set_permissions(permissions.clone())?;
            }
            if let Some(seals) = saved.seals
                && control(file, libc::F_GET_SEALS, 0)? != seals
            {
                control(file, libc::F_ADD_SEALS, seals)?;
            }
        }
        Ok(())
    }

    /// Reopens a file with a saved descriptor's flags.
    pub(super) fn open(&self, source: &Source, machine: &Sandbox, flags: c_int) -> io::Result<File> {
        let (path, flags, name) = match source {
            Source::Named(path) => (machine.path(path), flags, &**path),
            Source::Unlinked(id) => (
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
