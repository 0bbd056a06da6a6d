//! Backward-compatible aliases for public items that were renamed or moved. Squall itself does not use them.
//!
//! Each `in_NAME` module holds the aliases that module `NAME` re-exports with `#[doc(hidden)]`. The compiler warns
//! about deprecated type aliases, but cannot warn about re-exports.

#![expect(missing_docs, reason = "each item is documented under today's name")]

pub(crate) mod in_invariants_primary_backup {
    #[deprecated(note = "renamed to `ViewMonitor`")]
    pub type Views = crate::invariants::primary_backup::ViewMonitor;
}

pub(crate) mod in_paxos {
    pub use crate::message::PaxosMessage as Message;
    pub use crate::message::PromisePage;
    pub use crate::paxos::PaxosEffects as Outlet;
}

pub(crate) mod in_primary_backup {
    pub use crate::event::ViewEvent;
    pub use crate::message::PrimaryBackupMessage as Message;
}

pub(crate) mod in_root {

    pub mod app {
        pub use crate::key_value::{
            Key, MicroOperation, OPENING_BALANCE, Operation, Reply, Resolution, Store, Value,
        };
    }
}

pub(crate) mod in_sharded {

    pub mod command {
        pub use crate::ids::{Attempt, TransactionId};
        pub use crate::message::{Assignment, Commit, GroupCommand, Transaction};
    }

    pub mod configuration {
        pub use crate::configuration::{Administration, Change, Configuration, Groups, Refusal};
        pub use crate::ids::{GroupId, ShardId};
    }

    pub mod event {
        pub use crate::event::ShardEvent;
    }

    pub mod message {
        pub use crate::message::{ControllerMessage, GroupMessage, PeerMessage};
    }
}

pub(crate) mod in_sharded_group {
    #[deprecated(note = "renamed to `GroupReplica`")]
    pub type Group = crate::sharded::group::GroupReplica;
}

pub(crate) mod in_view {
    pub use crate::primary_backup::{ViewConfig, ViewRecord, ViewService, ViewTimer, identity_records};
}
