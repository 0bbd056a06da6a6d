//! The protocol between a primary and its backup: forwarding operations, and transferring the state to a new backup.
//!
//! A message is valid only in the view in which it was sent. Messages are idempotent and are retransmitted until
//! acknowledged.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::server::{Server, ServerRole, ServerTimer};
use crate::bugs::Bug;
use crate::event::{Event, ViewEvent};
use crate::message::{Message, PrimaryBackupMessage};
use crate::node::{Context, NodeId};
use crate::session::Request;
use crate::view::Member;

/// The number of resends after which the planted bug [`Bug::SilentBackupSkipped`] ignores the backup.
const SILENT_RESENDS_MAX: u32 = 3;

/// The maximum size of one state transfer page, in bytes.
const PAGE_BYTES: usize = 24_000;

/// A page of a primary's state, as received by the backup.
struct StatePage {
    opnum: u64,
    size: u64,
    offset: u64,
    bytes: Arc<[u8]>,
}

/// The backup's replication status, as tracked by the primary.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum BackupStatus {
    /// The view has no backup, or its backup is dead.
    Absent,
    /// The backup is receiving the state as of operation `opnum`, and has acknowledged `received` bytes.
    Transferring { opnum: u64, state: Arc<[u8]>, received: usize },
    /// The backup has received the primary's state, and executes every operation before the primary does.
    InSync,
}

/// A backup's progress in receiving its primary's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct BackupCopy {
    pub(super) in_sync: bool,
    /// The serialized state received so far.
    pub(super) bytes: Vec<u8>,
}

/// Helper methods on a primary-backup server's context.
pub(super) trait ServerContext {
    /// Returns true if `bug` is enabled.
    fn has(&self, bug: Bug) -> bool;

    /// Sends a primary-backup protocol message.
    fn send(&mut self, to: NodeId, message: PrimaryBackupMessage);
}

impl ServerContext for Context<'_, Server> {
    fn has(&self, bug: Bug) -> bool {
        self.config.bugs.has(bug)
    }

    fn send(&mut self, to: NodeId, message: PrimaryBackupMessage) {
        self.effects.send(to, Message::PrimaryBackup(message));
    }
}

impl Server {
    pub(super) fn on_message(
        &mut self,
        context: &mut Context<'_, Self>,
        from: NodeId,
        message: PrimaryBackupMessage,
    ) {
        match message {
            PrimaryBackupMessage::ViewReply { view: Some(view) } => self.enter_view(context, view),
            PrimaryBackupMessage::Forward { view, opnum, request } => {
                self.on_forward(context, from, view, opnum, &request);
            }
            PrimaryBackupMessage::Transfer { view, opnum, size, offset, bytes } => {
                let page = StatePage { opnum, size, offset, bytes };
                self.on_transfer(context, from, view, &page);
            }
            PrimaryBackupMessage::ForwardAck { view, opnum } => {
                let is_awaited = matches!(self.role, ServerRole::Primary(BackupStatus::InSync))
                    && !self.pending.is_empty();
                if is_awaited && view == self.view_num() && opnum == self.opnum + 1 {
                    self.execute_next(context);
                    self.process_pending(context);
                }
            }
            PrimaryBackupMessage::TransferAck { view, held } if view == self.view_num() => {
                self.on_transfer_ack(context, held);
            }
            PrimaryBackupMessage::Refused { view, boot } if view == self.view_num() => {
                self.on_refused(context, Member { server: from, boot });
            }
            _ => {}
        }
    }

    pub(super) fn send_to_backup(&self, context: &mut Context<'_, Self>) {
        let ServerRole::Primary(backup_status) = &self.role else { return };
        let view = self.view.expect("a primary has a view");
        let Some(backup) = view.backup else { return };
        let message = match backup_status {
            BackupStatus::Absent => return,
            BackupStatus::Transferring { opnum, state, received } => PrimaryBackupMessage::Transfer {
                view: view.num,
                opnum: *opnum,
                size: state.len() as u64,
                offset: *received as u64,
                bytes: state[*received..state.len().min(received + PAGE_BYTES)].into(),
            },
            BackupStatus::InSync => {
                let Some(first) = self.pending.front() else { return };
                PrimaryBackupMessage::Forward {
                    view: view.num,
                    opnum: self.opnum + 1,
                    request: first.request.clone(),
                }
            }
        };
        context.send(backup.server, message);
        context.effects.arm(ServerTimer::Resend, context.config.resend.0..=context.config.resend.1);
    }

    pub(super) fn on_resend(&mut self, context: &mut Context<'_, Self>) {
        self.resends = (self.resends + 1).min(SILENT_RESENDS_MAX + 1);
        if context.has(Bug::SilentBackupSkipped)
            && self.resends > SILENT_RESENDS_MAX
            && matches!(self.role, ServerRole::Primary(BackupStatus::InSync))
        {
            self.role = ServerRole::Primary(BackupStatus::Absent);
            self.process_pending(context);
        }
        self.send_to_backup(context);
    }

    fn on_forward(
        &mut self,
        context: &mut Context<'_, Self>,
        from: NodeId,
        view: u64,
        opnum: u64,
        request: &Request,
    ) {
        let is_from_primary = matches!(&self.role, ServerRole::Backup(copy) if copy.in_sync)
            && self.view.is_some_and(|own| own.num == view && own.primary.server == from);
        let obeys_anyone = context.has(Bug::BackupIgnoresView) && self.role() != "idle";
        if !is_from_primary && !obeys_anyone {
            self.refuse(context, from, view);
            return;
        }
        let is_repeated = opnum == self.opnum && !context.has(Bug::ForwardExecutedAgain);
        if opnum == self.opnum + 1 || (opnum == self.opnum && !is_repeated) {
            self.execute(context, view, request);
        } else if !is_repeated {
            return;
        }
        context.send(from, PrimaryBackupMessage::ForwardAck { view, opnum });
    }

    fn on_transfer(&mut self, context: &mut Context<'_, Self>, from: NodeId, view: u64, page: &StatePage) {
        let is_from_primary = self.view.is_some_and(|own| own.num == view && own.primary.server == from);
        let copy = match &mut self.role {
            ServerRole::Backup(copy) if is_from_primary => copy,
            _ => return self.refuse(context, from, view),
        };
        if context.has(Bug::TransferInstalledTwice) && copy.in_sync && page.offset == 0 {
            *copy = BackupCopy { in_sync: false, bytes: Vec::new() };
        }
        // A duplicate page is acknowledged but otherwise ignored.
        if !copy.in_sync && copy.bytes.len() as u64 == page.offset {
            copy.bytes.extend_from_slice(&page.bytes);
            if copy.bytes.len() as u64 == page.size {
                self.install(context, page.opnum);
            }
        }
        let ServerRole::Backup(copy) = &self.role else { unreachable!("the role does not change here") };
        let held = if copy.in_sync { page.size } else { copy.bytes.len() as u64 };
        context.send(from, PrimaryBackupMessage::TransferAck { view, held });
    }

    /// Installs the primary's state once it has been fully received.
    fn install(&mut self, context: &mut Context<'_, Self>, opnum: u64) {
        let ServerRole::Backup(copy) = &mut self.role else { unreachable!("only a backup installs a state") };
        let bytes = core::mem::take(&mut copy.bytes);
        self.shard = postcard::from_bytes(&bytes).expect("the state of a primary can be decoded");
        copy.in_sync = true;
        self.opnum = opnum;
        let (num, version, state) = (self.view_num(), self.shard.version(), self.shard.digest());
        context.effects.event(Event::View(ViewEvent::Installed { num, opnum, version, state }));
    }

    fn refuse(&self, context: &mut Context<'_, Self>, to: NodeId, view: u64) {
        context.send(to, PrimaryBackupMessage::Refused { view, boot: self.boot });
    }

    fn on_transfer_ack(&mut self, context: &mut Context<'_, Self>, now_held: u64) {
        let ServerRole::Primary(BackupStatus::Transferring { state, received, .. }) = &mut self.role else {
            return;
        };
        if now_held <= *received as u64 {
            return;
        }
        assert!(now_held <= state.len() as u64, "a backup acknowledges at most the whole state");
        *received = usize::try_from(now_held).expect("below a length");
        if *received < state.len() {
            self.send_to_backup(context);
        } else {
            context.effects.cancel(ServerTimer::Resend);
            self.role = ServerRole::Primary(BackupStatus::InSync);
            self.start_serving(context);
        }
    }

    /// Handles a rejection from the expected backup. A higher boot number proves that this view's backup has crashed.
    /// The primary may continue alone only if it has not yet acknowledged the view, because no later view can exist
    /// until then. Otherwise the backup may have been promoted before it crashed, which only the view service knows.
    fn on_refused(&mut self, context: &mut Context<'_, Self>, by: Member) {
        let may_continue = match &self.role {
            ServerRole::Primary(BackupStatus::Transferring { .. }) => true,
            ServerRole::Primary(BackupStatus::InSync) => context.has(Bug::RestartedBackupSkipped),
            _ => false,
        };
        if !may_continue {
            return;
        }
        let Some(backup) = self.view.and_then(|view| view.backup) else { return };
        let is_dead = by.boot > backup.boot || context.has(Bug::RefusalTakenForDeath);
        if by.server == backup.server && is_dead {
            self.role = ServerRole::Primary(BackupStatus::Absent);
            context.effects.cancel(ServerTimer::Resend);
            self.start_serving(context);
        }
    }
}
