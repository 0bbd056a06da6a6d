//! Socket readiness, as reported by `poll`.

/// Indicates which socket operations can proceed without blocking.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Readiness {
    /// True if a read or accept would not block.
    pub can_read: bool,
    /// True if a write would not block.
    pub can_write: bool,
    /// True if the peer has shut down its write half.
    pub has_ended: bool,
    /// True if the connection has failed.
    pub is_closed: bool,
    /// True if an error is pending.
    pub has_error: bool,
}

impl Readiness {
    pub(super) const CLOSED: Self =
        Self { can_read: true, can_write: true, has_ended: true, is_closed: true, has_error: true };
}
