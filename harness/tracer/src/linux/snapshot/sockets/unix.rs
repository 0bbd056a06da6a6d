//! Saves and restores Unix sockets. Connections are restored as socket pairs, so they lose the listener's name and PID.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use libc::c_int;

use super::{bind, shut_down, unread};
use crate::linux::files::paths;
use crate::linux::network::addresses;
use crate::linux::snapshot::descriptors::Found;
use crate::linux::snapshot::kernel::{checked, on_temporary_thread};
use crate::linux::snapshot::refuse;
use crate::linux::tracing::copies::open_socket;

/// The netlink message type for a sock_diag(7) request.
const SOCK_DIAG_BY_FAMILY: u32 = 20;
/// The sock_diag(7) flags that request a socket's peer and queue lengths.
const UDIAG_SHOW_PEER_AND_RQLEN: u32 = 0x14;
const UNIX_DIAG_PEER: u32 = 2;
const UNIX_DIAG_RQLEN: u32 = 4;
const UNIX_DIAG_SHUTDOWN: u32 = 6;

pub(super) struct Socket {
    inode: u32,
    /// The inode of the connected peer, or 0 if the peer is closed.
    peer: Option<u32>,
    unread: Vec<u8>,
    /// The `shutdown` argument that restores the socket's shutdown state.
    shutdown: Option<c_int>,
    /// The listen backlog, if this is a listener.
    backlog: Option<u32>,
    /// The socket file's inode, and the directory that its bound path is relative to.
    file: Option<(u64, PathBuf)>,
}

/// Socket pairs with one end still unclaimed, stored as (unclaimed, claimed) and keyed by the unclaimed end's original
/// inode.
#[derive(Default)]
pub(super) struct Pairs(BTreeMap<u32, [File; 2]>);

impl Socket {
    /// Saves a Unix socket in the current network namespace.
    pub(super) fn read(found: &Found, local: &[u8], is_listening: bool) -> io::Result<Self> {
        let inode = found.file.metadata()?.ino() as u32;
        let facts = diagnose(inode)?;
        let peer = facts.get(&UNIX_DIAG_PEER).copied();
        if let Some(other @ 1..) = peer
            && diagnose(other)?.get(&UNIX_DIAG_PEER) != Some(&inode)
        {
            return refuse("a Unix datagram socket that is connected to a named socket");
        }
        let mut file = None;
        if let (Some(path), None, Some(process)) = (path_in(local), peer, found.process) {
            let directory =
                if path.is_relative() { fs::read_link(format!("/proc/{process}/cwd"))? } else { "/".into() };
            let Some(named) = paths::find(process, &directory.join(path)) else {
                return refuse(format!("a socket that is no longer at {}", path.display()));
            };
            file = Some((named.metadata()?.ino(), directory));
        }
        Ok(Self {
            inode,
            peer,
            unread: if is_listening { Vec::new() } else { unread(&found.file)? },
            shutdown: facts
                .get(&UNIX_DIAG_SHUTDOWN)
                .and_then(|bits| (*bits as u8).checked_sub(1))
                .map(c_int::from),
            backlog: facts.get(&UNIX_DIAG_RQLEN).copied().filter(|_| is_listening),
            file,
        })
    }

    pub(super) fn create(&self, kind: c_int, local: &[u8], pairs: &mut Pairs) -> io::Result<File> {
        let Some(peer) = self.peer else {
            let socket = open_socket(libc::AF_UNIX, kind, 0)?;
            if addresses::unix(local).is_some() && path_in(local).is_none() {
                bind(&socket, local)?;
            }
            return Ok(socket);
        };
        let [own, mut other] = pairs.0.remove(&self.inode).map_or_else(|| new_pair(kind), Ok)?;
        other.write_all(&self.unread)?;
        pairs.0.insert(peer, [other, own.try_clone()?]);
        Ok(own)
    }

    pub(super) fn binding<'a>(&'a self, socket: &'a File, address: &'a [u8]) -> Option<Binding<'a>> {
        self.file.as_ref().map(|(inode, directory)| Binding { socket, address, inode: *inode, directory })
    }

    pub(super) fn complete(&self, socket: &File) -> io::Result<()> {
        if self.file.is_some() && path_in(&addresses::query(libc::getsockname, socket)).is_none() {
            return refuse("a socket whose file could not be restored");
        }
        if let Some(backlog) = self.backlog {
            // SAFETY: the call takes no pointers.
            checked("listen", unsafe { libc::listen(socket.as_raw_fd(), backlog as c_int) })?;
        }
        self.shutdown.map_or(Ok(()), |how| shut_down(socket, how))
    }
}

/// A restored Unix socket that still has to be bound to its path.
pub(in crate::linux::snapshot) struct Binding<'a> {
    socket: &'a File,
    address: &'a [u8],
    inode: u64,
    directory: &'a Path,
}

impl Binding<'_> {
    /// Returns true if `inode` and `path` identify this socket's file.
    pub(in crate::linux::snapshot) fn is_at(&self, inode: u64, path: &Path) -> bool {
        inode == self.inode && path_in(self.address).and_then(Path::file_name) == path.file_name()
    }

    /// Binds the socket, which creates its file in the sandbox at `root`.
    pub(in crate::linux::snapshot) fn bind(&self, root: &Path) -> io::Result<()> {
        on_temporary_thread(|| {
            // SAFETY: the call takes no pointers. It gives this thread a private root and working directory.
            checked("unshare", unsafe { libc::unshare(libc::CLONE_FS) })?;
            std::os::unix::fs::chroot(root)?;
            std::env::set_current_dir(self.directory)?;
            bind(self.socket, self.address)
        })
    }
}

/// Returns the path in a Unix socket address, or `None` for an abstract address.
fn path_in(address: &[u8]) -> Option<&Path> {
    addresses::unix(address)
        .filter(|name| !name.starts_with(&[0]))
        .map(|name| OsStr::from_bytes(name).as_ref())
}

fn new_pair(kind: c_int) -> io::Result<[File; 2]> {
    let mut ends = [0; 2];
    // SAFETY: the call writes two new descriptors.
    unsafe {
        checked("socketpair", libc::socketpair(libc::AF_UNIX, kind, 0, ends.as_mut_ptr()))?;
        Ok(ends.map(|end| File::from_raw_fd(end)))
    }
}

/// Queries a socket through sock_diag(7). Returns the last integer of each response attribute.
fn diagnose(inode: u32) -> io::Result<BTreeMap<u32, u32>> {
    const HEADER_WORDS: usize = 8;
    let mut kernel = open_socket(libc::AF_NETLINK, libc::SOCK_RAW, libc::NETLINK_SOCK_DIAG)?;
    let header = [40, SOCK_DIAG_BY_FAMILY | (libc::NLM_F_REQUEST as u32) << 16, 0, 0];
    let request = [libc::AF_UNIX as u32, u32::MAX, inode, UDIAG_SHOW_PEER_AND_RQLEN, u32::MAX, u32::MAX];
    kernel.write_all(&header.into_iter().chain(request).flat_map(u32::to_ne_bytes).collect::<Vec<_>>())?;
    let mut answer = [0; 256];
    let length = kernel.read(&mut answer)?;
    let words: Vec<u32> = answer[..length].as_chunks().0.iter().copied().map(u32::from_ne_bytes).collect();
    let Some(mut rest) = words.get(HEADER_WORDS..).filter(|_| words[1] & 0xffff == SOCK_DIAG_BY_FAMILY)
    else {
        return Err(io::Error::other(
            "the kernel does not provide Unix socket diagnostics (module unix_diag)",
        ));
    };
    let mut facts = BTreeMap::new();
    while let Some(head) = rest.first()
        && let Some(([_, .., last], after)) = rest.split_at_checked((*head as u16).div_ceil(4).into())
    {
        facts.insert(head >> 16, *last);
        rest = after;
    }
    Ok(facts)
}
