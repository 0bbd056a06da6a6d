//! The messages between a primary, its backup, the view service and clients.
//!
//! Messages sent within a view carry the view number. Boot numbers distinguish the incarnations of a server.

use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::session::Request;
use crate::view::View;

/// A message in primary-backup mode.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PrimaryBackupMessage {
    /// A server tells the view service that it is alive and which view it acknowledges.
    Ping {
        /// The number of the acknowledged view, or 0 if there is none.
        view: u64,
        /// The boot number of the server.
        boot: u64,
    },
    /// A client requests the current view.
    GetView,
    /// The view service sends the current view.
    ViewReply {
        /// The current view, or `None` if there is no view yet.
        view: Option<View>,
    },
    /// The primary forwards an operation to the backup.
    Forward {
        /// The number of the view in which the message was sent.
        view: u64,
        /// The number of the operation. Operations are numbered without gaps.
        opnum: u64,
        /// The request to execute.
        request: Request,
    },
    /// The backup has executed a forwarded operation.
    ForwardAck {
        /// The number of the view in which the message was sent.
        view: u64,
        /// The operation number.
        opnum: u64,
    },
    /// The primary sends a page of its state to a new backup.
    Transfer {
        /// The number of the view in which the message was sent.
        view: u64,
        /// The number of the last operation included in the transferred state.
        opnum: u64,
        /// The size of the whole state in bytes.
        size: u64,
        /// The offset of this page in bytes.
        offset: u64,
        /// The serialized state data in this page.
        bytes: Arc<[u8]>,
    },
    /// The backup acknowledges a page of the state and requests the next.
    TransferAck {
        /// The number of the view in which the message was sent.
        view: u64,
        /// The number of bytes received so far. If it is the full size, the state is installed.
        held: u64,
    },
    /// A server rejects a forwarded operation or a state transfer, because it is not the backup in that view.
    Refused {
        /// The view number of the rejected message.
        view: u64,
        /// The server's boot number. If it exceeds the one recorded in the view, that view's backup has crashed.
        boot: u64,
    },
}

kinds! {
    PrimaryBackupMessage {
        Ping "ping",
        GetView "get-view",
        ViewReply "view-reply",
        Forward "forward",
        ForwardAck "forward-ack",
        Transfer "transfer",
        TransferAck "transfer-ack",
        Refused "refused",
    }
}
