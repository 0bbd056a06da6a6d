//! Primary-backup events: view changes, and the operations executed by the primary and the backup.

use crate::view::View;

/// An event emitted by the view service, a primary or a backup.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ViewEvent {
    /// The view service chose a new view, or recovered its view from disk.
    Chosen {
        /// The new view, which identifies the primary and the backup.
        view: View,
    },
    /// The view service received the primary's acknowledgement of the current view.
    Acked {
        /// The number of the acknowledged view.
        num: u64,
    },
    /// A server started with an empty state.
    Started {
        /// The boot number of the server.
        boot: u64,
    },
    /// A server received a new view and assumed its role in that view.
    Entered {
        /// The number of the new view.
        num: u64,
        /// The server's role in the view: `primary`, `backup` or `idle`.
        role: &'static str,
    },
    /// A backup installed the state of its primary.
    Installed {
        /// The number of the view in which the event happened.
        num: u64,
        /// The number of the last operation included in the transferred state.
        opnum: u64,
        /// The shard version of the transferred state.
        version: u64,
        /// The digest of the state.
        state: u64,
    },
    /// A primary acknowledged its view and started serving clients.
    Acknowledged {
        /// The number of the acknowledged view.
        num: u64,
        /// The number of the last operation that the primary has executed.
        opnum: u64,
        /// The digest of the primary's state.
        state: u64,
    },
    /// A server executed an operation.
    Performed {
        /// The number of the view in which the event happened.
        num: u64,
        /// The operation number.
        opnum: u64,
        /// The state digest after the operation.
        state: u64,
        /// True if the server executed the operation as primary, false if as backup.
        primary: bool,
    },
    /// A primary finished an operation for a client.
    Completed {
        /// The number of the view in which the event happened.
        num: u64,
        /// The operation number.
        opnum: u64,
    },
}

kinds! {
    ViewEvent {
        Chosen "view-chosen",
        Acked "view-acked",
        Started "server-started",
        Entered "view-entered",
        Installed "state-installed",
        Acknowledged "view-acknowledged",
        Performed "operation-performed",
        Completed "operation-completed",
    }
}
