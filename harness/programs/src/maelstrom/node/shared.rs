//! State shared by all Maelstrom nodes in a run: the test, the services and the outstanding requests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value as Json, json};
use squall_engine::sans_io::RequestId;
use squall_tracer::Command;
use squall_workloads::maelstrom::MaelstromOp;
use squall_workloads::{Decide, MaelstromTest};

use super::Names;
use crate::maelstrom::services::Services;
use crate::running::hardware::Hardware;
use crate::running::program_run::ProgramRun;

/// The message limit for a run. It is higher with Maelstrom's timing, where the user controls the message volume.
const MESSAGES_MAX: u64 = 500_000;
const PACED_MESSAGES_MAX: u64 = 5_000_000;

/// A run of programs that speak Maelstrom's protocol.
#[derive(Debug)]
pub(crate) struct NodeRun {
    pub(crate) test: MaelstromTest,
    pub(crate) command: Command,
    pub(crate) programs: Arc<ProgramRun>,
    pub(crate) hardware: Arc<Hardware>,
    pub(crate) names: Names,
    pub(crate) clients: u32,
    pub(crate) decide: Decide,
    /// The directory where programs write their assertions in real-time mode.
    pub(crate) directory: PathBuf,
    pub(crate) shared: Mutex<Shared>,
}

/// The mutable state shared by all nodes in a run.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(super) services: Services,
    /// The nodes that have replied to `init`.
    pub(super) initialized: BTreeSet<u64>,
    /// The nodes that are ready to accept requests.
    pub(super) ready: BTreeSet<u64>,
    /// Outstanding requests, keyed by client name and message ID. Every client seen so far has an entry.
    pub(super) requests: BTreeMap<String, BTreeMap<u64, OpenRequest>>,
    /// Counts of the messages that bypass the simulated network, keyed by service name.
    pub(crate) transits: BTreeMap<String, u64>,
    messages: u64,
    last_id: u64,
}

/// A client request that is awaiting a reply.
#[derive(Debug)]
pub(super) struct OpenRequest {
    pub(super) id: RequestId,
    /// The node that received the request.
    pub(super) node: u64,
    pub(super) op: MaelstromOp,
    pub(super) body: Json,
}

impl NodeRun {
    pub(crate) fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().expect("no panic while the nodes use it")
    }

    /// Encodes a message as a JSON line.
    pub(super) fn line(&self, source: &str, target: &str, body: &Json) -> String {
        self.with_id(&json!({"src": source, "dest": target, "body": body}).to_string())
    }

    /// Adds an `id` field to an encoded message, as Maelstrom does, if the test uses Maelstrom's timing. Other bytes
    /// are unchanged.
    pub(super) fn with_id(&self, line: &str) -> String {
        if self.test.pace().is_none() {
            return line.to_owned();
        }
        let mut shared = self.shared();
        shared.last_id += 1;
        line.replacen('{', &format!("{{\"id\":{},", shared.last_id), 1)
    }

    /// Counts a message sent by a program. Returns an error message when the run reaches its message limit.
    pub(super) fn count_message(&self) -> Option<String> {
        let mut shared = self.shared();
        shared.messages += 1;
        let limit = if self.test.pace().is_some() { PACED_MESSAGES_MAX } else { MESSAGES_MAX };
        (shared.messages == limit)
            .then(|| format!("sent the {limit}th message of the run, which is the limit"))
    }

    /// Counts a message that bypasses the simulated network.
    pub(super) fn count_transit(&self, kind: &str) {
        *self.shared().transits.entry(kind.to_owned()).or_default() += 1;
    }

    /// Returns every node's neighbours in the format of the `topology` message.
    pub(super) fn topology(&self) -> Json {
        let (names, pace) = (self.names.all(), self.test.pace());
        let neighbours = |place| -> Json {
            let mut places =
                pace.map(|pace| pace.topology).unwrap_or_default().neighbours(place, names.len());
            if pace.is_none() {
                places.sort_unstable();
            }
            places.into_iter().map(|place| names[place].as_str()).collect()
        };
        names.iter().enumerate().map(|(place, name)| (name.clone(), neighbours(place))).collect()
    }
}
