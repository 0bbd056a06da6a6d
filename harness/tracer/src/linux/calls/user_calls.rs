//! Decodes syscalls that involve users and their privileges. They are simulated only in containers; other sandboxes have
//! a single user.

use libc::{c_int, c_long};

use crate::linux::arch::numbers;
use crate::linux::tracing::memory::Address;

use super::requests::NamedFile;

/// The bits of a socket type that are not flags.
const SOCK_TYPE_MASK: c_int = 0xf;

/// A decoded user or group ID syscall. An ID of `None` is left unchanged.
#[derive(Clone, Copy, Debug)]
pub(crate) enum UserRequest {
    GetReal(IdKind),
    GetEffective(IdKind),
    /// `getresuid` or `getresgid`, with output pointers for the real, effective and saved IDs.
    GetAll(IdKind, [Address; 3]),
    Set(IdKind, IdChange),
    GetGroups {
        room: u32,
        place: Address,
    },
    SetGroups {
        count: u32,
        place: Address,
    },
    ChangeOwner {
        file: NamedFile,
        user: Option<u32>,
        group: Option<u32>,
    },
    ChangeRoot,
    /// Opens a raw ICMP socket. `kind` is the socket type with its flags.
    OpenIcmp {
        kind: c_int,
    },
    SetLimit(SetLimit),
    /// Queries the credentials of a Unix socket's peer.
    GetPeer {
        place: Address,
        length: Address,
    },
}

/// A change to a resource limit of the calling process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SetLimit {
    pub(crate) resource: u64,
    pub(crate) new: Address,
    /// The place for the previous limit, which may be null.
    pub(crate) old: Address,
}

/// Whether a syscall operates on user IDs or group IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdKind {
    User,
    Group,
}

/// A requested change to a thread's user or group IDs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum IdChange {
    /// `setuid`, which sets all three IDs for root and only the effective ID for other users.
    One(u32),
    /// `setreuid`, which may also change the saved ID.
    Two { real: Option<u32>, effective: Option<u32> },
    /// `setresuid`.
    Three { real: Option<u32>, effective: Option<u32>, saved: Option<u32> },
}

/// Decodes a user or group ID syscall. Returns `None` for any other syscall.
pub(super) fn request(number: c_long, [a, b, c, d, e, _]: [u64; 6]) -> Option<UserRequest> {
    use IdKind::{Group, User};
    let id = |argument: u64| Some(argument as u32).filter(|id| *id != u32::MAX);
    let two = IdChange::Two { real: id(a), effective: id(b) };
    let three = IdChange::Three { real: id(a), effective: id(b), saved: id(c) };
    let change_owner =
        |file, user, group| UserRequest::ChangeOwner { file, user: id(user), group: id(group) };
    let set_limit = |resource, new, old| {
        UserRequest::SetLimit(SetLimit { resource, new: Address(new), old: Address(old) })
    };
    Some(match number {
        numbers::SYS_getuid => UserRequest::GetReal(User),
        numbers::SYS_getgid => UserRequest::GetReal(Group),
        numbers::SYS_geteuid | numbers::SYS_setfsuid => UserRequest::GetEffective(User),
        numbers::SYS_getegid | numbers::SYS_setfsgid => UserRequest::GetEffective(Group),
        numbers::SYS_getresuid => UserRequest::GetAll(User, [a, b, c].map(Address)),
        numbers::SYS_getresgid => UserRequest::GetAll(Group, [a, b, c].map(Address)),
        numbers::SYS_setuid => UserRequest::Set(User, IdChange::One(a as u32)),
        numbers::SYS_setgid => UserRequest::Set(Group, IdChange::One(a as u32)),
        numbers::SYS_setreuid => UserRequest::Set(User, two),
        numbers::SYS_setregid => UserRequest::Set(Group, two),
        numbers::SYS_setresuid => UserRequest::Set(User, three),
        numbers::SYS_setresgid => UserRequest::Set(Group, three),
        numbers::SYS_getgroups => UserRequest::GetGroups { room: a as u32, place: Address(b) },
        numbers::SYS_setgroups => UserRequest::SetGroups { count: a as u32, place: Address(b) },
        numbers::SYS_chown => change_owner(NamedFile::by_path(a, true), b, c),
        numbers::SYS_lchown => change_owner(NamedFile::by_path(a, false), b, c),
        numbers::SYS_fchown => change_owner(NamedFile::by_descriptor(a), b, c),
        numbers::SYS_fchownat => change_owner(NamedFile::at(a, b, e), c, d),
        numbers::SYS_socket
            if [a as c_int, b as c_int & SOCK_TYPE_MASK, c as c_int]
                == [libc::AF_INET, libc::SOCK_RAW, libc::IPPROTO_ICMP] =>
        {
            UserRequest::OpenIcmp { kind: b as c_int }
        }
        numbers::SYS_chroot => UserRequest::ChangeRoot,
        numbers::SYS_setrlimit => set_limit(a, b, 0),
        numbers::SYS_prlimit64 if a as c_int == 0 && c != 0 => set_limit(b, c, d),
        numbers::SYS_getsockopt if (b as c_int, c as c_int) == (libc::SOL_SOCKET, libc::SO_PEERCRED) => {
            UserRequest::GetPeer { place: Address(d), length: Address(e) }
        }
        _ => return None,
    })
}
