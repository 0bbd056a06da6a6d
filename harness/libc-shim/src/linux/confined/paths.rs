//! Handlers for path-based system calls.
//!
//! A node sees its simulated disk overlaid on the real file system. It can read real files, but all writes stay on the
//! simulated disk. Devices, `/proc`, `/sys` and paths that the trial allows are always real.

use std::borrow::Cow;
use std::ffi::{CString, c_int, c_long};
use std::os::unix::ffi::OsStrExt;
use std::rc::Rc;

use squall_host::disk::Inode;

use super::attributes;
use super::call::{Argument, Errno, Syscall, SyscallResult};
use super::descriptors::Kind;
use super::dispatch::{PATH_CALLS, XATTR_CALLS};
use super::files::{self, OpenFile, on_disk};
use super::threads::Node;
use super::world::World;

const RANDOM_DEVICES: [&str; 2] = ["/dev/urandom", "/dev/random"];
const CHANGING_FLAGS: c_int = libc::O_WRONLY | libc::O_RDWR | libc::O_TRUNC;

/// Returns true for paths under `/proc`, `/sys` and `/dev`, except `/dev/shm`. Must not allocate, because allocators
/// open such paths.
pub(super) fn is_special(path: &str) -> bool {
    ["/proc/", "/sys/", "/dev/"].iter().any(|start| path.starts_with(start)) && !path.starts_with("/dev/shm/")
}

/// Returns the target of a real descriptor: a path, or a string such as `socket:[7]`.
pub(super) fn real_name(descriptor: c_int) -> String {
    std::fs::read_link(format!("/proc/self/fd/{descriptor}")).unwrap_or_default().to_string_lossy().into()
}

/// Returns a system call's first directory descriptor and path, or `None` if it takes no path.
fn named(call: &Syscall) -> Option<(Argument, Argument)> {
    let [a, b, c, ..] = call.arguments();
    match call.number() {
        libc::SYS_truncate | libc::SYS_statfs => Some((Argument::WORKING_DIRECTORY, a)),
        libc::SYS_symlinkat => Some((b, c)),
        number if XATTR_CALLS.contains(&number) => Some((Argument::WORKING_DIRECTORY, a)),
        number => PATH_CALLS.contains(&number).then_some((a, b)),
    }
}

/// Resolves `path` against a directory descriptor. The result is absolute or relative to the working directory.
fn joined<'a>(world: &World, directory: Argument, path: &'a str) -> Result<Cow<'a, str>, Errno> {
    if path.starts_with('/') || directory.int() == libc::AT_FDCWD {
        return Ok(path.into());
    }
    match world.description(directory.int()).as_ref().map(|description| &description.kind) {
        Some(Kind::File(file)) => Ok(format!("{}/{path}", file.path).into()),
        Some(_) => Err(Errno(libc::ENOTDIR)),
        None => Ok(format!("{}/{path}", real_name(directory.int())).into()),
    }
}

/// Handles a path-based system call. `node` is `None` for software that has no simulated disk.
pub(super) fn answer(world: &World, node: Option<&Rc<Node>>, call: &Syscall) -> Option<SyscallResult> {
    let (directory, path) = named(call)?;
    // SAFETY: this argument of the call is a path.
    let path = match unsafe { path.text() } {
        Ok("") | Err(Errno(libc::EFAULT)) => return None,
        Ok(path) => joined(world, directory, path),
        Err(errno) => Err(errno),
    };
    let path = match path {
        Ok(path) => path,
        Err(errno) => return Some(Err(errno)),
    };
    match node {
        Some(node) if call.number() == libc::SYS_openat && RANDOM_DEVICES.contains(&&*path) => {
            Some(world.open(node, Kind::Random, libc::O_RDONLY))
        }
        _ if is_special(&path) || world.allows_path(&path) => None,
        Some(node) => Some(on_own_disk(world, node, &path, call)),
        None => changes_files(call).then(|| {
            let remedy = format!(
                "These nodes have no simulated files. Write through `Io` in a sans-IO node, and run software on tokio without \
                 turmoil; or allow the file with .allow_escape({path:?})"
            );
            Err(world.escape(&format!("changes the real file {path}"), &remedy))
        }),
    }
}

fn changes_files(call: &Syscall) -> bool {
    match call.number() {
        libc::SYS_openat => call.arguments()[2].has(CHANGING_FLAGS | libc::O_CREAT),
        libc::SYS_newfstatat | libc::SYS_statx | libc::SYS_statfs | libc::SYS_readlinkat => false,
        libc::SYS_faccessat | libc::SYS_faccessat2 | libc::SYS_openat2 => false,
        libc::SYS_getxattr | libc::SYS_lgetxattr | libc::SYS_listxattr | libc::SYS_llistxattr => false,
        _ => true,
    }
}

fn on_own_disk(world: &World, node: &Rc<Node>, path: &str, call: &Syscall) -> SyscallResult {
    let [_, b, c, d, e, _] = call.arguments();
    let find = || on_disk(node, |disk| disk.find(path));
    match call.number() {
        libc::SYS_openat => return open(world, node, path, call),
        // SAFETY: the third argument of this call is a `stat`.
        libc::SYS_newfstatat => unsafe { c.pointer() }.write(files::status(node, find()?)?.basic),
        // SAFETY: the fifth argument of this call is a `statx`.
        libc::SYS_statx => unsafe { e.pointer() }.write(files::extended(files::status(node, find()?)?)),
        // SAFETY: the second argument of this call is a `statfs`.
        libc::SYS_statfs => unsafe { b.pointer() }.write(find().map(|_| files::file_system())?),
        libc::SYS_truncate => return files::set_len(node, copy_up(world, node, path)?, b.offset()?),
        libc::SYS_mkdirat => {
            _ = attributes::set_initial_mode(node, on_disk(node, |disk| disk.make_directory(path))?, c)?
        }
        libc::SYS_unlinkat => on_disk(node, |disk| disk.remove(path, c.has(libc::AT_REMOVEDIR)))?,
        libc::SYS_linkat => {
            // SAFETY: the fourth argument of this call is a path.
            let to = joined(world, c, unsafe { d.text() }?)?;
            on_disk(node, |disk| disk.link(path, &to))?;
        }
        libc::SYS_renameat2 => {
            // SAFETY: the fourth argument of this call is a path.
            let to = joined(world, c, unsafe { d.text() }?)?;
            let is_taken = || on_disk(node, |disk| disk.find(&to)).is_ok();
            match e.int().cast_unsigned() {
                libc::RENAME_NOREPLACE if is_taken() => return Err(Errno(libc::EEXIST)),
                0 | libc::RENAME_NOREPLACE => {}
                _ => {
                    world.ignored("calls renameat2 with RENAME_EXCHANGE or RENAME_WHITEOUT");
                    return Err(Errno(libc::EINVAL));
                }
            }
            if is_taken() {
                copy_up(world, node, &to)?;
            }
            on_disk(node, |disk| disk.rename(path, &to))?;
        }
        // The simulated disk has no symlinks. A real symlink appears as its target.
        libc::SYS_readlinkat => return find().and(Err(Errno(libc::EINVAL))),
        libc::SYS_symlinkat | libc::SYS_mknodat => {
            return Err(world.unsupported("creates a symbolic link or a device"));
        }
        libc::SYS_openat2 => return Err(Errno(libc::ENOSYS)),
        libc::SYS_fchmodat => return attributes::set_mode(node, find()?, c),
        libc::SYS_fchownat => return attributes::set_owner(node, find()?, c, d),
        // SAFETY: the third argument of this call is null or an array of two times.
        libc::SYS_utimensat => return attributes::set_times(node, find()?, unsafe { c.pointer() }.read()),
        libc::SYS_faccessat | libc::SYS_faccessat2 => {
            let needed = (c.int() & (libc::R_OK | libc::W_OK)).cast_unsigned() << 6;
            attributes::check_access(world, node, find()?, needed)?;
        }
        _ => return find().and_then(|_| attributes::refuse_extended(world)),
    }
    if [libc::SYS_mkdirat, libc::SYS_unlinkat, libc::SYS_renameat2].contains(&call.number()) {
        check_parent(world, node, path)?;
    }
    Ok(0)
}

/// Records a caveat if the directory that contains `path` is read-only.
fn check_parent(world: &World, node: &Node, path: &str) -> Result<(), Errno> {
    let parent = std::path::Path::new(path).parent().and_then(|parent| parent.to_str()).unwrap_or("/");
    let Ok(directory) = on_disk(node, |disk| disk.find(parent)) else { return Ok(()) };
    attributes::check_access(world, node, directory, libc::S_IWUSR)
}

/// Returns the inode of a file that the node is about to modify. A real file in a temporary directory is a test
/// fixture, and is copied to the simulated disk. Any other real file is rejected, because leftovers from a real
/// execution would affect this run.
fn copy_up(world: &World, node: &Node, path: &str) -> Result<Inode, Errno> {
    let (inode, real) = on_disk(node, |disk| {
        disk.find(path).map(|inode| (inode, disk.real_path(inode).map(ToOwned::to_owned)))
    })?;
    if let Some(real) = real {
        let temporary = std::env::temp_dir();
        let is_prepared = real.starts_with(&temporary) && real.parent() != Some(&temporary);
        if !is_prepared || real.starts_with(&world.rules.working_directory) {
            let remedy = format!(
                "The node would start with that file's contents. Remove the file, or let the node use \
                 the real one with .allow_escape({path:?})"
            );
            return Err(world.escape(&format!("changes {path}, which also exists on the real disk"), &remedy));
        }
    }
    on_disk(node, |disk| disk.copy_real_file(inode, path)).map(|()| inode)
}

fn open(world: &World, node: &Rc<Node>, path: &str, call: &Syscall) -> Result<c_long, Errno> {
    let [_, _, flags, mode, ..] = call.arguments();
    if flags.int() & libc::O_TMPFILE == libc::O_TMPFILE {
        return Err(Errno(libc::EOPNOTSUPP));
    }
    let inode = match on_disk(node, |disk| disk.find(path)) {
        Ok(inode) if !(flags.has(libc::O_CREAT) && flags.has(libc::O_EXCL)) => {
            let needed = if flags.has(CHANGING_FLAGS) { libc::S_IWUSR } else { libc::S_IRUSR };
            attributes::check_access(world, node, inode, needed)?;
            inode
        }
        Err(errno) if !flags.has(libc::O_CREAT) => return Err(errno),
        _ => {
            let inode = on_disk(node, |disk| disk.create_file(path))?;
            attributes::set_initial_mode(node, inode, mode)?;
            check_parent(world, node, path)?;
            inode
        }
    };
    let (is_directory, real) = on_disk(node, |disk| {
        let real = disk.real_path(inode).and_then(|real| CString::new(real.as_os_str().as_bytes()).ok());
        Ok((disk.metadata(inode).is_directory, real))
    })?;
    match (is_directory, flags.has(CHANGING_FLAGS), real) {
        (true, true, _) => return Err(Errno(libc::EISDIR)),
        (false, ..) if flags.has(libc::O_DIRECTORY) => return Err(Errno(libc::ENOTDIR)),
        (false, true, _) => _ = copy_up(world, node, path)?,
        (false, false, Some(real)) => {
            let path = Argument::new(real.as_ptr() as usize);
            let flags = Argument::new(flags.int() & !libc::O_CREAT);
            // SAFETY: the path is NUL-terminated and outlives the call.
            return unsafe { call.like(libc::SYS_openat, &[Argument::WORKING_DIRECTORY, path, flags]) }
                .pass();
        }
        (_, false, _) => {}
    }
    if flags.has(libc::O_TRUNC) {
        files::set_len(node, inode, 0)?;
    }
    let file = on_disk(node, |disk| Ok(OpenFile::new(disk, inode, path)))?;
    world.open(node, Kind::File(file), flags.int())
}
