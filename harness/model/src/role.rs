//! Server roles. Faults, triggers and reports can refer to servers by role.
//!
//! All modes share one list. A server reports its own roles through [`ServerView::plays`], so a mode with new roles
//! only adds their names here. Nodes never read roles.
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
    /// Executes what its primary forwards, and takes over when the primary dies.
    Backup,
    /// Is neither primary nor backup in the current view.
    Idle,
    /// Decides which server is primary and which is backup.
    ViewService,
    /// Leads a group that coordinates an undecided transaction.
    Coordinator,
    /// Leads a group that has prepared a transaction and waits for the decision.
    Participant,
    /// Leads a group that is handing off a shard.
    Source,
    /// Leads a group that waits for a shard to arrive.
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
