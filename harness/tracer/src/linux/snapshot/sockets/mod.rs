//! Saves and restores [`tcp`], UDP and [`unix`] sockets, along with their [`options`].

mod options;
mod tcp;
mod unix;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

use libc::c_int;

use self::options::Options;
pub(super) use self::unix::Binding;
use super::descriptors::{FileIndex, Found, Opened};
use super::kernel::{about, checked, count, read_text, shows};
use super::refuse;
use crate::linux::NetworkInterface;
use crate::linux::network::addresses;
use crate::linux::network::marks::Mark;
use crate::linux::tracing::copies::{open_socket, option_bytes};

#[derive(Default)]
pub(super) struct Sockets(BTreeMap<FileIndex, Socket>);

struct Socket {
    machine: usize,
    nic: usize,
    family: c_int,
    kind: c_int,
    options: Options,
    /// The raw local and peer addresses. The peer address may be empty.
    local: Vec<u8>,
    peer: Vec<u8>,
    state: State,
    /// The socket's position among those that share its port, counting from 1, or 0 if it has none.
    rank: u32,
}

enum State {
    /// A UDP socket, or a TCP socket that is neither listening nor connected.
    Plain,
    /// A TCP or Multipath TCP listener. Go uses the latter by default, and its connections fall back to TCP.
    Listening {
        protocol: c_int,
    },
    Connection(tcp::Connection),
    Unix(unix::Socket),
}

impl Sockets {
    pub(super) fn add(&mut self, index: FileIndex, found: &Found, nic: &NetworkInterface) -> io::Result<()> {
        let Found { file, placement, .. } = found;
        let property = |name| options::number(file, libc::SOL_SOCKET, name);
        let (family, kind) = (property(libc::SO_DOMAIN)?, property(libc::SO_TYPE)?);
        let is_listening = property(libc::SO_ACCEPTCONN)? == 1;
        if shows(file, libc::POLLERR | libc::POLLPRI) {
            return refuse("a socket with a pending error");
        }
        if (is_listening || kind != libc::SOCK_STREAM) && shows(file, libc::POLLIN) {
            return refuse("unaccepted connections or unread datagrams");
        }
        options::check(file)?;
        let (options, local) = (Options::read(file), addresses::query(libc::getsockname, file));
        let state = match (family, property(libc::SO_PROTOCOL)?) {
            (libc::AF_UNIX, _) => State::Unix(nic.enter(|| unix::Socket::read(found, &local, is_listening))?),
            (libc::AF_INET | libc::AF_INET6, protocol @ (libc::IPPROTO_TCP | libc::IPPROTO_MPTCP))
                if is_listening =>
            {
                State::Listening { protocol }
            }
            (libc::AF_INET | libc::AF_INET6, libc::IPPROTO_TCP) => {
                tcp::Connection::read(file)?.map_or(State::Plain, State::Connection)
            }
            (libc::AF_INET | libc::AF_INET6, libc::IPPROTO_UDP) if !nic.enter(has_joined_group) => {
                State::Plain
            }
            (_, libc::IPPROTO_UDP) => return refuse("joined a multicast group"),
            (libc::AF_NETLINK, _) => return refuse("a netlink socket"),
            (_, libc::IPPROTO_MPTCP) => return refuse("a Multipath TCP connection"),
            (_, protocol) => {
                return refuse(format!("a socket of address family {family} and protocol {protocol}"));
            }
        };
        // Unlike `getpeername`, this also works while the connection is being established.
        let peer = option_bytes(file, libc::SOL_SOCKET, libc::SO_PEERNAME, local.len()).unwrap_or_default();
        let (machine, nic) = (placement.machine, placement.nic);
        let rank = if peer.is_empty() { Mark::of(file).rank } else { 0 };
        self.0.insert(index, Socket { machine, nic, family, kind, options, local, peer, state, rank });
        Ok(())
    }

    /// Returns a socket whose position among those that share its port is unknown. The kernel reorders them when one is
    /// closed.
    pub(super) fn find_reordered(&self) -> Option<FileIndex> {
        let mut groups = BTreeMap::<_, (FileIndex, Vec<u32>)>::new();
        for (index, socket) in self.0.iter().filter(|(_, socket)| socket.rank > 0) {
            let (_, ranks) =
                groups.entry((socket.nic, socket.kind, &socket.local)).or_insert((*index, Vec::new()));
            ranks.push(socket.rank);
        }
        let has_gap =
            |ranks: &[u32]| ranks.len() > 1 && (1..=ranks.len() as u32).any(|rank| !ranks.contains(&rank));
        groups.into_values().find_map(|(index, ranks)| has_gap(&ranks).then_some(index))
    }

    /// Recreates the sockets. Call [`complete`](Self::complete) after applying their [bindings](Self::bindings).
    pub(super) fn create(&self, nics: &[NetworkInterface]) -> io::Result<Opened> {
        let (mut opened, mut pairs) = (Opened::new(), unix::Pairs::default());
        // Restore connections last, because only they can bind to a port that is in use.
        // Sockets that share a port keep their order, which determines the one that a sender reaches.
        let mut in_order: Vec<_> = self.0.iter().collect();
        in_order.sort_by_key(|(_, socket)| {
            (matches!(socket.state, State::Connection(_)), socket.rank == 0, socket.rank)
        });
        for (index, socket) in in_order {
            opened.insert(*index, nics[socket.nic].enter(|| socket.create(&mut pairs))?);
        }
        // A connection within one machine must not send anything until both ends exist.
        for (index, socket) in &self.0 {
            if let State::Connection(connection) = &socket.state {
                nics[socket.nic].enter(|| connection.release(&opened[index], &socket.local, &socket.peer))?;
                socket.options.apply(&opened[index])?;
            }
        }
        Ok(opened)
    }

    /// Returns the Unix sockets that must be bound to a path on the given machine.
    pub(super) fn bindings<'a>(&'a self, machine: usize, opened: &'a Opened) -> Vec<Binding<'a>> {
        let binding = |(index, socket): (_, &'a Socket)| match &socket.state {
            State::Unix(own) if socket.machine == machine => own.binding(&opened[index], &socket.local),
            _ => None,
        };
        self.0.iter().filter_map(binding).collect()
    }

    pub(super) fn complete(&self, opened: &Opened) -> io::Result<()> {
        self.0.iter().try_for_each(|(index, socket)| match &socket.state {
            State::Unix(own) => own.complete(&opened[index]),
            _ => Ok(()),
        })
    }
}

impl Socket {
    fn create(&self, pairs: &mut unix::Pairs) -> io::Result<File> {
        let kind = self.kind | libc::SOCK_NONBLOCK;
        let socket = match &self.state {
            State::Unix(own) => own.create(kind, &self.local, pairs)?,
            State::Listening { protocol } => open_socket(self.family, kind, *protocol)?,
            _ => open_socket(self.family, kind, 0)?,
        };
        self.options.apply(&socket)?;
        match &self.state {
            State::Plain => {
                if addresses::internet(&self.local).is_some_and(|address| address.port() != 0) {
                    bind(&socket, &self.local)?;
                }
                if !self.peer.is_empty() {
                    connect(&socket, &self.peer)?;
                }
            }
            State::Listening { .. } => {
                bind(&socket, &self.local)?;
                succeeded("listen", addresses::listen(&socket))?;
            }
            State::Connection(connection) => connection.restore(&socket, &self.local, &self.peer)?,
            State::Unix(_) => {}
        }
        Ok(socket)
    }
}

/// Returns true if any socket in the current namespace has joined a multicast group, ignoring the implicit all-hosts
/// group.
fn has_joined_group() -> bool {
    let groups = read_text("/proc/thread-self/net/igmp").unwrap_or_default();
    groups.lines().any(|line| line.starts_with('\t') && !line.contains("010000E0"))
}

/// Fails if a closed socket in the current namespace has unsent data. No descriptor refers to such a socket, so it
/// cannot be saved.
pub(super) fn check_closed_ones() -> io::Result<()> {
    // Listing the sockets walks a large table that all namespaces share, whereas their count is cheap.
    if read_text("/proc/thread-self/net/sockstat").is_ok_and(|counts| counts.contains(" orphan 0 ")) {
        return Ok(());
    }
    for table in ["tcp", "tcp6"] {
        for line in read_text(format!("/proc/thread-self/net/{table}")).unwrap_or_default().lines() {
            // Such a socket has inode 0 and a pending zero-window probe timer.
            if let [_, _, _, _, _, timer, _, _, _, "0", ..] = line.split_whitespace().collect::<Vec<_>>()[..]
                && timer.starts_with("04:")
            {
                return refuse("closed a connection that still has data in flight");
            }
        }
    }
    Ok(())
}

/// Returns a stream socket's unread data without consuming it.
fn unread(socket: &File) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0_u8; count(socket, libc::FIONREAD)?];
    if !bytes.is_empty() {
        let mut room = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
        // SAFETY: all zeros is a valid `msghdr`.
        let mut message =
            libc::msghdr { msg_iov: &raw mut room, msg_iovlen: 1, ..unsafe { std::mem::zeroed() } };
        // SAFETY: the message has one buffer, of the given length.
        let length = unsafe {
            libc::recvmsg(socket.as_raw_fd(), &raw mut message, libc::MSG_PEEK | libc::MSG_DONTWAIT)
        };
        if checked("recvmsg", length as i64)? != bytes.len() as i64
            || message.msg_flags & libc::MSG_CTRUNC != 0
        {
            return refuse("file descriptors queued in a socket");
        }
    }
    Ok(bytes)
}

fn bind(socket: &File, address: &[u8]) -> io::Result<()> {
    succeeded("bind", addresses::apply(libc::bind, socket, address))
}

fn connect(socket: &File, address: &[u8]) -> io::Result<()> {
    succeeded("connect", addresses::apply(libc::connect, socket, address))
}

fn shut_down(socket: &File, how: c_int) -> io::Result<()> {
    // SAFETY: the call takes no pointers.
    checked("shutdown", unsafe { libc::shutdown(socket.as_raw_fd(), how) }).map(drop)
}

fn succeeded(call: &str, error: c_int) -> io::Result<()> {
    match error {
        0 | libc::EINPROGRESS => Ok(()),
        _ => Err(about(call)(io::Error::from_raw_os_error(error))),
    }
}
