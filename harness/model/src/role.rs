//! Server roles. Faults, triggers and reports can refer to servers by role.
//!
//! All modes share one list of roles. A server reports its own roles through [`ServerView::plays`], so a new mode only
//! needs to add its role names here. Nodes never read roles.
//!
//! [`ServerView::plays`]: crate::server_view::ServerView::plays

use serde::{Deserialize, Serialize};

use crate::protocols::Mode;

/// A role that a server can play.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Leads its replication group, or is the only server that serves clients.
    Leader,
    /// Is campaigning to become leader.
    Candidate,
    /// Serves clients and forwards every operation to a backup.
    Primary,
    /// Executes the operations that the primary forwards, and takes over if the primary fails.
    Backup,
    /// A spare server that is neither primary nor backup in the current view.
    Idle,
    /// Decides which server is primary and which is backup.
    ViewService,
    /// Leads a group that coordinates an undecided transaction.
    Coordinator,
    /// Leads a group that has prepared a transaction and is waiting for the coordinator's decision.
    Participant,
    /// Leads a group that is handing off a shard.
    Source,
    /// Leads a group that is waiting to receive a shard.
    Destination,
    /// Leads the controller of a sharded cluster.
    Controller,
}

names! {
    Role {
        Leader "leader",
        Candidate "candidate",
        Primary "primary",
        Backup "backup",
        Idle "idle",
        ViewService "view-service",
        Coordinator "coordinator",
        Participant "participant",
        Source "source",
        Destination "destination",
        Controller "controller",
    }
}

impl Role {
    /// Returns the roles that servers of a mode can play.
    pub fn all_in(mode: Mode) -> &'static [Self] {
        match mode {
            Mode::Single => &[Self::Leader],
            Mode::Paxos => &[Self::Leader, Self::Candidate],
            Mode::PrimaryBackup => {
                &[Self::Leader, Self::Primary, Self::Backup, Self::Idle, Self::ViewService]
            }
            Mode::Sharded => &[
                Self::Leader,
                Self::Candidate,
                Self::Coordinator,
                Self::Participant,
                Self::Source,
                Self::Destination,
                Self::Controller,
            ],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mode_has_a_leader_and_roles_have_distinct_names() {
        let modes = [Mode::Single, Mode::Paxos, Mode::PrimaryBackup, Mode::Sharded];
        assert!(modes.iter().all(|mode| Role::all_in(*mode).contains(&Role::Leader)));
        let mut names = Role::ALL.map(Role::name);
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
