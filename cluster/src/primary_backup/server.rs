//! A primary-backup server, which acts as primary, backup or idle spare depending on the current view.
//!
//! The primary handles one operation at a time, reads included:
//!
//! ```text
//! client  -> primary  request: append 7 to x
//! primary -> backup   forward(view 3, operation 12)      the backup executes first
//! backup  -> primary  forward-ack(view 3, operation 12)  then the primary executes
//! primary -> client   done
//! ```
//!
//! The backup is therefore never behind, and at most one operation ahead. A server becomes primary only if it held the
//! state in the previous view, and it acknowledges a view only after its backup has received the state. An in-flight
//! operation stays at the head of the queue across a view change, so the operation order never diverges.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::replication::ServerContext;
use super::replication::{BackupCopy, BackupStatus};
use crate::bugs::{Bug, Bugs};
use crate::event::{Event, ViewEvent};
use crate::key_value::{Operation, Reply};
use crate::message::{Message, PrimaryBackupMessage};
use crate::node::{Context, Effects, Input, Micros, Never, Node, NodeId, Stored};
use crate::replies::PendingRequest;
use crate::replies::Replies;
use crate::session::{Outcome, Request, Shard};
use crate::view::{Member, View};

/// The configuration of a server.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The address of the server.
    pub id: NodeId,
    /// The address of the view service.
    pub view_service: NodeId,
    /// The minimum and maximum interval between pings.
    pub ping: (Micros, Micros),
    /// The minimum and maximum delay before an unacknowledged message to the backup is retransmitted.
    pub resend: (Micros, Micros),
    /// The enabled planted bugs.
    pub bugs: Bugs,
}

impl ServerConfig {
    /// Creates a server's configuration with default timeouts.
    pub fn new(id: NodeId, view_service: NodeId, bugs: Bugs) -> Self {
        assert!(id != view_service, "the view service is not one of the servers");
        let ping = (Micros::from_millis(35), Micros::from_millis(45));
        Self { id, view_service, ping, resend: (Micros::from_millis(30), Micros::from_millis(50)), bugs }
    }
}

/// The timers that a server can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ServerTimer {
    /// The server sends its next ping to the view service.
    Ping,
    /// The backup has not acknowledged the last message in time.
    Resend,
}

/// The capacity of the primary's request queue. Excess requests are dropped, and their clients retry.
const PENDING_MAX: usize = 256;
/// The role of a server in its view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum ServerRole {
    Idle,
    Primary(BackupStatus),
    Backup(BackupCopy),
}

/// The state of a server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Server {
    pub(super) boot: u64,
    /// The latest view that the view service has sent.
    pub(super) view: Option<View>,
    pub(super) role: ServerRole,
    pub(super) shard: Shard,
    /// The number of the last executed operation.
    pub(super) opnum: u64,
    /// The primary's request queue. If the backup is in sync, the request at the head is in flight.
    pub(super) pending: VecDeque<PendingRequest>,
    /// How many times the current message to the backup has been retransmitted. Used only by a planted bug.
    pub(super) resends: u32,
}

impl Node for Server {
    type Config = ServerConfig;
    type Message = Message;
    type Timer = ServerTimer;
    type Record = Never;
    type Invocation = Never;
    type Answer = Never;
    type Event = Event;

    fn boot(
        config: &ServerConfig,
        incarnation: u64,
        _disk: &[Stored<Never>],
        effects: &mut Effects<Self>,
    ) -> Self {
        let server = Self {
            boot: incarnation,
            view: None,
            role: ServerRole::Idle,
            shard: Shard::default(),
            opnum: 0,
            pending: VecDeque::new(),
            resends: 0,
        };
        effects.event(Event::View(ViewEvent::Started { boot: incarnation }));
        server.send_ping(&mut Context { config, now: Micros(0), effects });
        server
    }

    fn on(&mut self, config: &ServerConfig, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let context = &mut Context { config, now, effects };
        match input {
            Input::Message { from, message: Message::Request(request) } => {
                self.on_request(context, from, request);
            }
            Input::Message { from, message: Message::PrimaryBackup(message) } => {
                self.on_message(context, from, message);
            }
            Input::Message { .. } => {}
            Input::Timer(ServerTimer::Ping) => self.send_ping(context),
            Input::Timer(ServerTimer::Resend) => self.on_resend(context),
            Input::Invoke(never) => match never {},
        }
        assert!(
            self.pending.is_empty() || matches!(self.role, ServerRole::Primary(_)),
            "only a primary has clients"
        );
    }
}

impl Server {
    /// Returns the server's role in its view: `primary`, `backup` or `idle`.
    pub fn role(&self) -> &'static str {
        match &self.role {
            ServerRole::Idle => "idle",
            ServerRole::Primary(_) => "primary",
            ServerRole::Backup(_) => "backup",
        }
    }

    /// Returns true if the server is a primary that is ready to serve clients.
    pub fn is_serving(&self) -> bool {
        matches!(self.role, ServerRole::Primary(BackupStatus::Absent | BackupStatus::InSync))
    }

    /// Returns true if the server is primary or backup in `view` and holds the current state.
    pub fn is_in_sync(&self, view: u64) -> bool {
        let in_sync = matches!(&self.role, ServerRole::Backup(copy) if copy.in_sync);
        self.view.is_some_and(|own| own.num == view) && (in_sync || self.is_serving())
    }
}

/// View changes.
impl Server {
    pub(super) fn view_num(&self) -> u64 {
        self.view.map_or(0, |view| view.num)
    }

    /// Returns the view number to acknowledge in pings. The current view is not acknowledged until the server is ready
    /// in it.
    fn acknowledged(&self, bugs: Bugs) -> u64 {
        match &self.role {
            ServerRole::Idle | ServerRole::Backup(BackupCopy { in_sync: false, .. }) => 0,
            ServerRole::Primary(BackupStatus::Transferring { .. })
                if !bugs.has(Bug::AcknowledgedBeforeTransfer) =>
            {
                self.view_num() - 1
            }
            ServerRole::Primary(_) | ServerRole::Backup(_) => self.view_num(),
        }
    }

    fn send_ping(&self, context: &mut Context<'_, Self>) {
        let ping =
            PrimaryBackupMessage::Ping { view: self.acknowledged(context.config.bugs), boot: self.boot };
        context.send(context.config.view_service, ping);
        context.effects.arm(ServerTimer::Ping, context.config.ping.0..=context.config.ping.1);
    }

    pub(super) fn enter_view(&mut self, context: &mut Context<'_, Self>, view: View) {
        if view.num <= self.view_num() {
            return;
        }
        let own = Member { server: context.config.id, boot: self.boot };
        let held_before = self.is_in_sync(view.num - 1) || view.num == 1;
        self.view = Some(view);
        self.resends = 0;
        context.effects.cancel(ServerTimer::Resend);
        if view.primary == own && held_before {
            let backup_status = match view.backup {
                None => BackupStatus::Absent,
                Some(_) => BackupStatus::Transferring {
                    opnum: self.opnum,
                    state: self.encode_state(context.config.bugs),
                    received: 0,
                },
            };
            self.role = ServerRole::Primary(backup_status);
        } else {
            // The state may be stale. Pending requests were never acknowledged, so they can be dropped.
            self.pending.clear();
            let is_backup = view.backup == Some(own);
            let copy = BackupCopy { in_sync: false, bytes: Vec::new() };
            self.role = if is_backup { ServerRole::Backup(copy) } else { ServerRole::Idle };
        }
        context.effects.event(Event::View(ViewEvent::Entered { num: view.num, role: self.role() }));
        match &self.role {
            ServerRole::Primary(BackupStatus::Absent) => self.start_serving(context),
            ServerRole::Primary(_) => self.send_to_backup(context),
            ServerRole::Idle | ServerRole::Backup(_) => {}
        }
    }

    fn encode_state(&self, bugs: Bugs) -> Arc<[u8]> {
        let lacks_sessions = bugs.has(Bug::TransferWithoutSessions);
        let shard = if lacks_sessions { self.shard.without_sessions() } else { self.shard.clone() };
        postcard::to_vec(&shard).expect("a shard can always be encoded").into()
    }

    /// Acknowledges the view and resumes the request queue. Called once the backup has the state, or if there is no
    /// backup.
    pub(super) fn start_serving(&mut self, context: &mut Context<'_, Self>) {
        assert!(self.is_serving(), "a primary serves only after its backup has the state");
        let (num, opnum, state) = (self.view_num(), self.opnum, self.shard.digest());
        context.effects.event(Event::View(ViewEvent::Acknowledged { num, opnum, state }));
        self.send_ping(context);
        self.process_pending(context);
    }
}

/// Client requests.
impl Server {
    fn on_request(&mut self, context: &mut Context<'_, Self>, from: NodeId, request: Request) {
        if !matches!(self.role, ServerRole::Primary(_)) {
            let hint =
                self.view.map(|view| view.primary.server).filter(|primary| *primary != context.config.id);
            let outcome = Outcome::NotLeader { hint };
            context.effects.respond(from, &request, outcome);
            return;
        }
        if context.has(Bug::ReadNotForwarded) && !request.operation.is_mutation() {
            let outcome = Outcome::Reply(self.shard.data().evaluate(&request.operation));
            context.effects.reply(from, &request, outcome);
            return;
        }
        // Reply to a duplicate request right away. This only saves a round trip; the session check during execution is
        // what guarantees exactly-once semantics.
        if !context.has(Bug::NoDeduplication)
            && let Some(stored) = self.shard.stored(&request, context.config.bugs)
        {
            if let Some(outcome) = stored {
                context.effects.reply(from, &request, outcome);
            }
            return;
        }
        if let Some(pending) = self.pending.iter_mut().find(|pending| pending.matches(&request)) {
            pending.from = from;
        } else if self.pending.len() < PENDING_MAX {
            self.pending.push_back(PendingRequest { request, from });
            let serves = self.is_serving() || context.has(Bug::ServesBeforeTransfer);
            if self.pending.len() == 1 && serves {
                self.process_pending(context);
            }
        }
    }

    /// Processes the request queue: executes all requests if there is no backup, otherwise forwards the first one.
    pub(super) fn process_pending(&mut self, context: &mut Context<'_, Self>) {
        self.resends = 0;
        context.effects.cancel(ServerTimer::Resend);
        let alone = match &self.role {
            ServerRole::Primary(BackupStatus::Absent) => true,
            ServerRole::Primary(BackupStatus::Transferring { .. }) => context.has(Bug::ServesBeforeTransfer),
            _ => false,
        };
        while alone && !self.pending.is_empty() {
            self.execute_next(context);
        }
        if let (ServerRole::Primary(BackupStatus::InSync), Some(first)) = (&self.role, self.pending.front()) {
            let operation = &first.request.operation;
            let can_guess = operation.is_mutation() && !matches!(operation, Operation::Cas { .. });
            if context.has(Bug::ReplyBeforeForwardAck) && can_guess {
                context.effects.reply(first.from, &first.request, Outcome::Reply(Reply::Done));
            }
        }
        self.send_to_backup(context);
    }

    /// Executes the request at the head of the queue and replies to its client.
    pub(super) fn execute_next(&mut self, context: &mut Context<'_, Self>) {
        let PendingRequest { request, from } = self.pending.pop_front().expect("the queue is not empty");
        let outcome = self.execute(context, self.view_num(), &request);
        let (num, opnum) = (self.view_num(), self.opnum);
        context.effects.event(Event::View(ViewEvent::Completed { num, opnum }));
        if let Some(outcome) = outcome {
            context.effects.reply(from, &request, outcome);
        }
    }

    pub(super) fn execute(
        &mut self,
        context: &mut Context<'_, Self>,
        num: u64,
        request: &Request,
    ) -> Option<Outcome> {
        self.opnum += 1;
        let execution = self.shard.execute(request, context.config.bugs);
        let (state, primary) = (self.shard.digest(), matches!(self.role, ServerRole::Primary(_)));
        context.effects.event(Event::View(ViewEvent::Performed { num, opnum: self.opnum, state, primary }));
        context.effects.executed(request, &execution);
        execution.outcome
    }
}
