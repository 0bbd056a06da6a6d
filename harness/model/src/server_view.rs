//! The protocol-independent state that every server exposes to its host: roles, log positions and digests.
//!
//! The host uses this state to target faults, write reports, and check that a fault stays within the fault model. Nodes
//! never read it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::{Ballot, Slot};
use crate::role::Role;

/// A read-only view of a server for the host.
pub trait ServerView {
    /// Returns the name of the server's role, such as `leader`.
    fn role(&self) -> &'static str;
    /// Returns true if the server believes that it is the leader and may serve clients.
    fn is_leader(&self) -> bool;
    /// Returns the last slot that the server has applied.
    fn applied(&self) -> Slot;
    /// Returns a digest of the server's state. Equal states have equal digests.
    fn state_digest(&self) -> u64;

    /// Returns the highest ballot that the server has promised.
    fn ballot(&self) -> Ballot {
        Ballot::ZERO
    }

    /// Returns the commit index: the server knows that all slots up to this one are chosen.
    fn commit(&self) -> Slot {
        self.applied()
    }

    /// Describes the state of the server in a few words.
    fn describe(&self) -> String {
        format!(
            "{}, ballot {}, commit {}, applied {}, state {:016x}",
            self.role(),
            self.ballot(),
            self.commit(),
            self.applied(),
            self.state_digest()
        )
    }

    /// Returns true if all servers are up and have converged to the same state. A `None` entry is a server that is
    /// down.
    fn are_settled(servers: &[Option<&Self>]) -> bool
    where
        Self: Sized,
    {
        let view = |server: &Option<&Self>| server.map(|node| (node.applied(), node.state_digest()));
        servers.windows(2).all(|pair| pair[0].is_some() && view(&pair[0]) == view(&pair[1]))
            && servers[0].is_some()
    }

    /// Checks that the fault model allows `server` to stop now and, if `loses_disk` is set, to lose its disk.
    ///
    /// # Errors
    ///
    /// Returns a human-readable reason if the protocol cannot tolerate the fault.
    fn may_stop(_servers: &[Option<&Self>], _server: usize, _loses_disk: bool) -> Result<(), &'static str>
    where
        Self: Sized,
    {
        Ok(())
    }

    /// Returns the servers that must currently be protected from faults, because one of them holds the last copy of the
    /// data.
    fn sheltered<'a>(_servers: impl Iterator<Item = Option<&'a Self>>) -> Vec<usize>
    where
        Self: Sized + 'a,
    {
        Vec::new()
    }

    /// Returns true if the cluster is legitimately unavailable, because faults hit servers that had to be
    /// [protected](Self::sheltered).
    fn is_beyond_repair(_servers: &[Option<&Self>]) -> bool
    where
        Self: Sized,
    {
        false
    }

    /// Returns true if the server believes that it currently has `role`. `group` restricts the check to one group.
    fn plays(&self, role: Role, group: Option<u32>) -> bool {
        let plays = if role == Role::Leader { self.is_leader() } else { self.role() == role.name() };
        plays && group.is_none_or(|group| group == 0)
    }
}
