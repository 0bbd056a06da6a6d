//! The setup steps that a new process executes to build or enter a sandbox. They are prepared before `clone`, because
//! the child must not allocate or take locks.

use std::ffi::{CString, OsStr};
use std::fmt;
use std::os::unix::ffi::OsStrExt;
use std::ptr::null;

use libc::{c_int, c_ulong, pid_t};

use crate::linux::network::isolation::raise_loopback;

/// The bit mask for `CAP_DAC_OVERRIDE`, which bypasses file permission checks.
pub(super) const CAP_DAC_OVERRIDE_MASK: u32 = 1 << 1;
/// The bit mask for `CAP_SETPCAP`, which allows dropping other capabilities.
pub(super) const CAP_SETPCAP_MASK: u32 = 1 << 8;
/// The bit mask for `CAP_SYS_CHROOT`. It gives no access to the host, whose mounts are not in the sandbox's namespace.
pub(super) const CAP_SYS_CHROOT_MASK: u32 = 1 << 18;
/// The `capset` ABI version (`_LINUX_CAPABILITY_VERSION_3`).
const LINUX_CAPABILITY_VERSION_3: u32 = 0x2008_0522;

/// One step in setting up a new process's namespaces or file system.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Creates a directory, unless it exists.
    Directory(CString),
    /// Creates a symbolic link, given as (target, path).
    Link(CString, CString),
    /// Creates a file with these contents, or writes them to a kernel control file.
    Write(CString, Vec<u8>),
    /// Creates the special file by which a layer of an overlay removes a name from the layers below.
    Whiteout(CString),
    /// Mounts a new file system, given as (type, mount point, options).
    Mount(&'static std::ffi::CStr, CString, CString),
    /// Recursively bind-mounts the first path at the second.
    Bind(CString, CString),
    /// Bind-mounts a path of another mount namespace.
    Import(Import),
    /// Fails unless the path is missing, a directory or a regular file. Until the root is entered, a symbolic link
    /// would lead to the host's files.
    RequirePlain(CString),
    /// Sets a file's permissions.
    Mode(CString, u32),
    /// Makes a mount and all its submounts read-only.
    ReadOnly(CString),
    /// Makes one mount read-only.
    Protect(CString),
    /// Updates a file's timestamps to force an overlayfs copy-up.
    Touch(CString),
    /// Stops later mounts from propagating to the host.
    Detach,
    /// Makes the given directory the file system root.
    Enter(CString),
    HostName(CString),
    Loopback,
    Unshare(c_int),
    /// Joins the given namespaces of another process.
    Join(pid_t, c_int),
    /// Opens a directory as the given descriptor, so that it stays accessible after it is unmounted.
    Keep(CString, c_int),

    /// Retains this capability set, including across `execve`.
    KeepCapabilities(u32),
    /// Runs the first list of steps, and falls back to the second list as soon as one fails.
    Try(Vec<Step>, Vec<Step>),
}

/// A bind mount whose source is in another mount namespace.
#[derive(Clone, Debug)]
pub(crate) struct Import {
    /// The other namespace's file in `/proc`.
    pub(super) namespace: CString,
    /// The steps to execute in the other namespace first.
    pub(super) preparation: Vec<Step>,
    pub(super) source: CString,
    pub(super) place: CString,
}

impl Import {
    /// Mounts the source. A failure leaves the process in either namespace, so it must then exit.
    fn take(&self) -> bool {
        // SAFETY: all strings are NUL-terminated, and the closed descriptors are opened here.
        unsafe {
            let directory = libc::open(c".".as_ptr(), libc::O_PATH);
            let own = libc::open(c"/proc/self/ns/mnt".as_ptr(), libc::O_RDONLY);
            let other = libc::open(self.namespace.as_ptr(), libc::O_RDONLY);
            if other < 0
                || libc::setns(other, libc::CLONE_NEWNS) != 0
                || take_all(&self.preparation).is_some()
            {
                return false;
            }
            let tree = libc::syscall(
                libc::SYS_open_tree,
                libc::AT_FDCWD,
                self.source.as_ptr(),
                libc::OPEN_TREE_CLONE,
            ) as c_int;
            let (place, flags) = (self.place.as_ptr(), libc::MOVE_MOUNT_F_EMPTY_PATH);
            if tree < 0
                || libc::setns(own, libc::CLONE_NEWNS) != 0
                || libc::syscall(libc::SYS_move_mount, tree, c"".as_ptr(), libc::AT_FDCWD, place, flags) != 0
            {
                return false;
            }
            // `setns` has changed the working directory.
            libc::fchdir(directory);
            for descriptor in [directory, own, other, tree] {
                libc::close(descriptor);
            }
            true
        }
    }
}

/// Implements [`Step::RequirePlain`].
fn is_plain(path: &CString) -> bool {
    // SAFETY: all zeros is a valid `stat`, and the path is NUL-terminated.
    unsafe {
        let mut file: libc::stat = std::mem::zeroed();
        if libc::lstat(path.as_ptr(), &raw mut file) != 0 {
            return *libc::__errno_location() == libc::ENOENT;
        }
        *libc::__errno_location() = libc::EINVAL;
        matches!(file.st_mode & libc::S_IFMT, libc::S_IFDIR | libc::S_IFREG)
    }
}

/// Converts a path or other internal string to a C string.
pub(crate) fn text(text: impl AsRef<OsStr>) -> CString {
    CString::new(text.as_ref().as_bytes()).expect("paths contain no NUL bytes")
}

/// Returns the steps that map the current user and group to these IDs in a new user namespace.
pub(crate) fn map_user(user: u32, group: u32) -> [Step; 3] {
    // SAFETY: these calls take no arguments.
    let (own_user, own_group) = unsafe { (libc::geteuid(), libc::getegid()) };
    [
        Step::Write(text("/proc/self/setgroups"), "deny".into()),
        Step::Write(text("/proc/self/uid_map"), format!("{user} {own_user} 1").into()),
        Step::Write(text("/proc/self/gid_map"), format!("{group} {own_group} 1").into()),
    ]
}

/// Executes the steps in order. On failure, returns the index of the failed step and leaves the reason in `errno`.
pub(crate) fn take_all(steps: &[Step]) -> Option<usize> {
    steps.iter().position(|step| !step.take())
}

impl Step {
    fn take(&self) -> bool {
        let mount = |from, to: &CString, kind, flags: c_ulong, options: *const libc::c_char| {
            // SAFETY: each pointer is null or a NUL-terminated string.
            unsafe { libc::mount(from, to.as_ptr(), kind, flags, options.cast()) == 0 }
        };
        // SAFETY: all strings passed to these system calls are NUL-terminated, and all lengths match their buffers.
        unsafe {
            match self {
                Self::Directory(path) => {
                    libc::mkdir(path.as_ptr(), 0o755) == 0 || *libc::__errno_location() == libc::EEXIST
                }
                Self::Whiteout(path) => libc::mknod(path.as_ptr(), libc::S_IFCHR, 0) == 0,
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
                Self::Import(import) => import.take(),
                Self::RequirePlain(path) => is_plain(path),
                Self::Mode(path, mode) => libc::chmod(path.as_ptr(), *mode) == 0,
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
                    // The version and PID, then the low and high halves of the effective, permitted and inheritable
                    // sets.
                    let (header, sets) = ([LINUX_CAPABILITY_VERSION_3, 0], [*set, *set, *set, 0, 0, 0]);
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
            Self::Directory(path)
            | Self::Link(_, path)
            | Self::Write(path, _)
            | Self::Whiteout(path)
            | Self::Touch(path)
            | Self::Mode(path, _) => {
                write!(f, "write {path:?}")
            }
            Self::Mount(kind, path, _) => write!(f, "mount a {kind:?} file system at {path:?}"),
            Self::Bind(path, _) => write!(f, "bind-mount {path:?}"),
            Self::Import(import) => write!(f, "mount a shared volume at {:?}", import.place),
            Self::RequirePlain(path) => write!(f, "mount at {path:?}, which is a link or a special file"),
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
