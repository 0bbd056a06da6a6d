//! The tracer's state for one socket, which is kept in the socket's `SO_MARK`.
//!
//! The tracer does not see sockets being duplicated, inherited or closed. A mark needs no such tracking: it lasts as long
//! as its socket, passes from a listener to its connections, and is saved in snapshots. Programs lack the privilege to set
//! it, and a machine's network has no rule that reads it.

use std::fs::File;

use crate::linux::tracing::copies::option;

use super::addresses::set_option;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    /// True if the program has enabled `SO_KEEPALIVE`.
    pub(super) has_keepalive: bool,
    /// The size of the socket's `SO_REUSEPORT` group just after it joined, or 0 if it has not joined one.
    pub(crate) rank: u32,
}

impl Mark {
    pub(crate) fn of(socket: &File) -> Self {
        let bits = option(socket, libc::SO_MARK)[0] as u32;
        Self { has_keepalive: bits & 1 == 1, rank: bits >> 1 }
    }

    pub(super) fn apply(self, socket: &File) {
        let bits = self.rank << 1 | u32::from(self.has_keepalive);
        set_option(socket, libc::SOL_SOCKET, libc::SO_MARK, bits.cast_signed());
    }
}
