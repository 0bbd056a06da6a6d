//! The steps by which a new process builds or enters a machine. They are prepared before `clone`, because the new process must
//! neither allocate memory nor take a lock.

use std::ffi::{CString, OsStr};
use std::fmt;
use std::os::unix::ffi::OsStrExt;
use std::ptr::null;

use libc::{c_int, c_ulong, pid_t};

use crate::linux::network::isolation::raise_loopback;

/// The capability by which root passes the permissions of files, `CAP_DAC_OVERRIDE`, as a set.
pub(super) const FILE_ACCESS: u32 = 1 << 1;
/// The capability by which root drops others, `CAP_SETPCAP`, as a set.
pub(super) const DROPPING: u32 = 1 << 8;
/// The version of the structures of `capset`.
const CAPABILITIES_VERSION: u32 = 0x2008_0522;

/// One change to the namespaces or the files of a new process.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Creates a directory, unless it exists.
    Directory(CString),
    /// Creates a symbolic link: its target and its path.
    Link(CString, CString),
    /// Creates a file, or writes to one of the kernel.
    Write(CString, Vec<u8>),
    /// Mounts a new file system: its type, its path and its options.
    Mount(&'static std::ffi::CStr, CString, CString),
    /// Shows a path at another one, with everything that is mounted below.
    Bind(CString, CString),
    /// Makes a mount read-only, with all below it.
    ReadOnly(CString),
    /// Makes one mount read-only.
    Protect(CString),
    /// Sets the times of a file, so that an overlay copies it.
    Touch(CString),
    /// Keeps later mounts from reaching the host.
    Detach,
    /// Makes a directory the root.
    Enter(CString),
    HostName(CString),
    Loopback,
    Unshare(c_int),
    /// Enters these namespaces of a process.
    Join(pid_t, c_int),
    /// Opens a directory under this descriptor, by which it can still be reached when its mount is gone.
    Keep(CString, c_int),

    /// Lets the process and its programs keep this set of capabilities.
    KeepCapabilities(u32),
    /// Takes the first steps as far as they succeed, and the others if one fails.
    Try(Vec<Step>, Vec<Step>),
}

/// Returns a path or another text of this crate for the kernel.
pub(crate) fn text(text: impl AsRef<OsStr>) -> CString {
    CString::new(text.as_ref().as_bytes()).expect("paths have no zero bytes")
}

/// Returns the steps that give the only user and group of a new namespace these numbers.
pub(crate) fn map_user(user: u32, group: u32) -> [Step; 3] {
    // SAFETY: the calls have no arguments.
    let (own_user, own_group) = unsafe { (libc::geteuid(), libc::getegid()) };
    [
        Step::Write(text("/proc/self/setgroups"), "deny".into()),
        Step::Write(text("/proc/self/uid_map"), format!("{user} {own_user} 1").into()),
        Step::Write(text("/proc/self/gid_map"), format!("{group} {own_group} 1").into()),
    ]
}

/// Takes steps. Returns the index of the first one that fails; `errno` then has the reason.
pub(crate) fn take_all(steps: &[Step]) -> Option<usize> {
    steps.iter().position(|step| !step.take())
}

impl Step {
    fn take(&self) -> bool {
        let mount = |from, to: &CString, kind, flags: c_ulong, options: *const libc::c_char| {
            // SAFETY: each pointer is null or a text that ends with a zero.
            unsafe { libc::mount(from, to.as_ptr(), kind, flags, options.cast()) == 0 }
        };
        // SAFETY: these are system calls whose texts end with zeros, and whose buffers have the given lengths.
        unsafe {
            match self {
                Self::Directory(path) => {
                    libc::mkdir(path.as_ptr(), 0o755) == 0 || *libc::__errno_location() == libc::EEXIST
                }
                Self::Link(target, path) => libc::symlink(target.as_ptr(), path.as_ptr()) == 0,
                Self::Write(path, bytes) => {
                    let file = libc::open(path.as_ptr(), libc::O_WRONLY | libc::O_CREAT, 0o644);
                    file >= 0
                        && libc::write(file, bytes.as_ptr().cast(), bytes.len()) >= 0
                        && libc::close(file) == 0
                }
                Self::Mount(kind, path, options) => {
                    mount(kind.as_ptr(), path, kind.as_ptr(), 0, options.as_ptr())
                }
                Self::Bind(from, to) => {
                    mount(from.as_ptr(), to, null(), libc::MS_BIND | libc::MS_REC, null())
                }
                Self::Touch(path) => libc::utimensat(libc::AT_FDCWD, path.as_ptr(), null(), 0) == 0,
                Self::ReadOnly(path) | Self::Protect(path) => {
                    let change = [libc::MOUNT_ATTR_RDONLY, 0, 0, 0];
                    let flags = if matches!(self, Self::ReadOnly(_)) { libc::AT_RECURSIVE } else { 0 };
                    let (call, size) = (libc::SYS_mount_setattr, size_of_val(&change));
                    libc::syscall(call, libc::AT_FDCWD, path.as_ptr(), flags, change.as_ptr(), size) == 0
                }
                Self::Detach => {
                    libc::mount(null(), c"/".as_ptr(), null(), libc::MS_REC | libc::MS_PRIVATE, null()) == 0
                }
                Self::Enter(root) => {
                    libc::chdir(root.as_ptr()) == 0
                        && libc::syscall(libc::SYS_pivot_root, c".".as_ptr(), c".".as_ptr()) == 0
                        && libc::umount2(c".".as_ptr(), libc::MNT_DETACH) == 0
                }
                Self::HostName(name) => libc::sethostname(name.as_ptr(), name.count_bytes()) == 0,
                Self::Loopback => raise_loopback(),
                Self::Unshare(namespaces) => libc::unshare(*namespaces) == 0,
                Self::Join(process, namespaces) => {
                    let handle = libc::syscall(libc::SYS_pidfd_open, *process, 0) as c_int;
                    handle >= 0 && libc::setns(handle, *namespaces) == 0 && libc::close(handle) == 0
                }
                Self::Keep(path, number) => {
                    let directory = libc::open(path.as_ptr(), libc::O_PATH);
                    directory >= 0 && libc::dup2(directory, *number) >= 0 && libc::close(directory) == 0
                }
                Self::KeepCapabilities(set) => {
                    // The version and the process; then the effective, permitted and inheritable capabilities, in two halves.
                    let (header, sets) = ([CAPABILITIES_VERSION, 0], [*set, *set, *set, 0, 0, 0]);
                    let raise = |number: c_ulong| {
                        libc::prctl(libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_RAISE, number, 0_u64, 0_u64)
                            == 0
                    };
                    libc::syscall(libc::SYS_capset, header.as_ptr(), sets.as_ptr()) == 0
                        && (0..32).filter(|number| set >> number & 1 == 1).all(raise)
                }
                Self::Try(first, otherwise) => take_all(first).is_none() || take_all(otherwise).is_none(),
            }
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) | Self::Link(_, path) | Self::Write(path, _) | Self::Touch(path) => {
                write!(f, "write {path:?}")
            }
            Self::Mount(kind, path, _) => write!(f, "mount a file system of the type {kind:?} at {path:?}"),
            Self::Bind(path, _) => write!(f, "bind-mount {path:?}"),
            Self::ReadOnly(_) | Self::Protect(_) => {
                f.write_str("make a mount read-only, which needs Linux 5.12")
            }
            Self::Detach | Self::Enter(_) | Self::Keep(..) => f.write_str("change its mounts"),
            Self::KeepCapabilities(_) => f.write_str("map users in a namespace"),
            Self::Try(_, otherwise) => otherwise.first().map_or(Ok(()), |step| step.fmt(f)),
            Self::HostName(_) | Self::Loopback => f.write_str("configure its network"),
            Self::Unshare(_) | Self::Join(..) => f.write_str("create namespaces"),
        }
    }
}
