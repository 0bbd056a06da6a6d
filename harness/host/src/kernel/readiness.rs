//! The state of a socket, as `poll` reports it.

/// The calls of a socket that would not wait now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Readiness {
    /// True if a read or an accept would not wait.
    pub can_read: bool,
    /// True if a write would not wait.
    pub can_write: bool,
    /// True if the other side has ended its stream.
    pub has_ended: bool,
    /// True if the connection has failed.
    pub is_closed: bool,
}

impl Readiness {
    pub(super) const CLOSED: Self =
        Self { can_read: true, can_write: true, has_ended: true, is_closed: true };
}
