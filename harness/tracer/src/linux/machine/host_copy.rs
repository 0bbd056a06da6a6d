//! Copies the files of other owners out of a bind source.
//!
//! A user without root has a user namespace with a single user and group. overlayfs cannot copy up a file whose owner or
//! group is not mapped there, so a container could not change what `docker compose up` has left behind. The copies belong
//! to the user, and form a layer on top of the source.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use crate::{BindAccess, HostCopy};

use super::steps::text;

/// The ID that the kernel shows for an owner that is not mapped. It may be the user's own too.
const OVERFLOW_ID: u32 = 65_534;
/// The maximum size of one source's copy, and what each entry adds to it.
const BYTES_MAX: u64 = 1 << 30;
const ENTRY_BYTES: u64 = 4_096;
/// How many entries that need no copy are searched for unreadable ones. A read-only source may be all of `/usr`.
const SEARCHED_MAX: u32 = 10_000;

/// Returns true if sandboxes can use the files of every owner, so that no bind source needs a copy.
pub fn maps_all_users() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let has_one_user = matches!(map.split_whitespace().collect::<Vec<_>>()[..], [_, _, "1"]);
    own_ids() == (0, 0) && !has_one_user
}

fn own_ids() -> (u32, u32) {
    // SAFETY: these calls take no arguments.
    unsafe { (libc::geteuid(), libc::getegid()) }
}

/// Copies what sandboxes could not change in `source` to the new directory `layer`. Both paths must be canonical.
///
/// # Errors
///
/// If the copy cannot be written, or if the source needs a complete copy and is too large.
pub fn copy_bind_source(source: &Path, access: &BindAccess, layer: &Path) -> io::Result<HostCopy> {
    let is_file = source.is_file();
    // A single file needs an overlay of its directory, and the kernel refuses that of a directory that contains mounts.
    let is_complete = if is_file { access.is_writable } else { contains_mount(source)? };
    let mut copier = Copier {
        top: if is_file { source.parent().unwrap_or(source) } else { source },
        access,
        layer,
        // The layers of an overlay must not contain each other.
        bytes_left: if layer.starts_with(source) { 0 } else { BYTES_MAX },
        directories: BTreeSet::new(),
        copy: HostCopy { is_complete, ..HostCopy::default() },
    };
    if !is_file {
        copier.walk()?;
    } else if File::open(source).is_err() {
        copier.copy.unreadable.push(source.to_owned());
    } else if is_complete {
        // A larger file is limited by the machine's disk, which must hold it too.
        copier.bytes_left = u64::MAX;
        copier.copy_entry(Path::new(source.file_name().unwrap_or_default()), &source.metadata()?)?;
    }
    copier.finish()
}

fn contains_mount(directory: &Path) -> io::Result<bool> {
    let table = String::from_utf8_lossy_owned(fs::read("/proc/self/mountinfo")?);
    let mut points = table.lines().filter_map(|line| line.split(' ').nth(4));
    Ok(points.any(|point| {
        let point = PathBuf::from(point.replace(r"\040", " "));
        point != directory && point.starts_with(directory)
    }))
}

/// A copy in progress. Its paths are relative to `top` and to `layer`.
struct Copier<'a> {
    top: &'a Path,
    access: &'a BindAccess,
    layer: &'a Path,
    bytes_left: u64,
    /// The directories that have been created. They get their attributes last.
    directories: BTreeSet<PathBuf>,
    copy: HostCopy,
}

impl Copier<'_> {
    fn walk(&mut self) -> io::Result<()> {
        if self.copy.is_complete {
            self.create_directories(Path::new(""))?;
        }
        let (mut directories, mut searched) = (vec![PathBuf::new()], 0);
        while let Some(directory) = directories.pop() {
            let Ok(entries) = entries(&self.on_host(&directory)) else {
                self.copy.unreadable.push(self.on_host(&directory));
                continue;
            };
            for (name, metadata) in entries {
                let path = directory.join(name);
                let may_change = self.copy.is_complete
                    || self.access.is_writable
                    || self.access.mount_points.iter().any(|point| point.starts_with(&path));
                searched += u32::from(!may_change);
                if (may_change || searched <= SEARCHED_MAX) && self.visit(&path, &metadata, may_change)? {
                    directories.push(path);
                }
            }
        }
        Ok(())
    }

    /// Copies one entry if it needs that. Returns true for a directory whose entries must be visited.
    fn visit(&mut self, path: &Path, metadata: &Metadata, may_change: bool) -> io::Result<bool> {
        let is_hidden = self.access.hidden.iter().any(|hidden| hidden == path);
        let is_public = metadata.mode() & libc::S_IROTH != 0;
        if metadata.is_file() && !is_hidden && !is_public && File::open(self.on_host(path)).is_err() {
            self.copy.unreadable.push(self.on_host(path));
            return Ok(false);
        }
        let (user, group) = (metadata.uid(), metadata.gid());
        let is_own = (user, group) == own_ids() && user != OVERFLOW_ID && group != OVERFLOW_ID;
        let needs_copy = self.copy.is_complete || may_change && !is_own;
        if needs_copy && !self.copy_entry(path, metadata)? {
            return Ok(false);
        }
        Ok(metadata.is_dir() && !is_hidden)
    }

    /// Copies one entry, without those of a directory. Returns false if there is no room for it.
    fn copy_entry(&mut self, path: &Path, metadata: &Metadata) -> io::Result<bool> {
        let is_hidden = self.access.hidden.iter().any(|hidden| hidden == path);
        let bytes = ENTRY_BYTES + if metadata.is_file() && !is_hidden { metadata.len() } else { 0 };
        let Some(bytes_left) = self.bytes_left.checked_sub(bytes) else {
            if self.copy.is_complete {
                return Err(io::Error::other("it contains another mount, and is too large to be copied"));
            }
            self.copy.skipped.push(self.on_host(path));
            return Ok(false);
        };
        self.bytes_left = bytes_left;
        if metadata.is_dir() {
            return self.create_directories(path).map(|()| true);
        }
        self.create_directories(path.parent().expect("an entry is in a directory"))?;
        let (from, to, kind) = (self.on_host(path), self.layer.join(path), metadata.file_type());
        if kind.is_symlink() {
            symlink(fs::read_link(from)?, &to)?;
        } else if kind.is_fifo() || kind.is_socket() {
            // SAFETY: the path is NUL-terminated.
            check(unsafe { libc::mknod(text(&to).as_ptr(), metadata.mode(), 0) })?;
        } else if !kind.is_file() {
            // Only root can create a device.
            return Ok(true);
        } else if is_hidden {
            File::create(&to)?;
        } else {
            fs::copy(from, &to)?;
        }
        copy_attributes(metadata, &to).map(|()| true)
    }

    /// Creates a directory and its ancestors in the layer.
    fn create_directories(&mut self, path: &Path) -> io::Result<()> {
        if !self.directories.contains(path) {
            fs::create_dir_all(self.layer.join(path))?;
            self.directories.extend(path.ancestors().map(Path::to_owned));
        }
        Ok(())
    }

    fn on_host(&self, path: &Path) -> PathBuf {
        self.top.join(path).components().collect()
    }

    fn finish(mut self) -> io::Result<HostCopy> {
        for directory in self.directories.iter().rev() {
            copy_attributes(&self.on_host(directory).metadata()?, &self.layer.join(directory))?;
        }
        self.copy.layer = (!self.directories.is_empty()).then(|| self.layer.to_owned());
        Ok(self.copy)
    }
}

/// Returns the entries of a directory in the order of their names, so that every process makes the same copy.
fn entries(directory: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        match entry.metadata() {
            Ok(metadata) => entries.push((PathBuf::from(entry.file_name()), metadata)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    entries.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    Ok(entries)
}

/// Gives a copy the permissions and the modification time of its original. A file does not keep its setuid bits.
fn copy_attributes(original: &Metadata, copy: &Path) -> io::Result<()> {
    if !original.is_symlink() {
        let mask = if original.is_dir() { 0o3777 } else { 0o777 };
        fs::set_permissions(copy, Permissions::from_mode(original.mode() & mask))?;
    }
    let times = [libc::timespec { tv_sec: original.mtime(), tv_nsec: original.mtime_nsec() }; 2];
    // SAFETY: the path is NUL-terminated, and the call reads two times.
    check(unsafe {
        libc::utimensat(libc::AT_FDCWD, text(copy).as_ptr(), times.as_ptr(), libc::AT_SYMLINK_NOFOLLOW)
    })
}

fn check(result: libc::c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
