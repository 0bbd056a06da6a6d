//! Configuration changes and the resulting shard migrations.
//!
//! ```text
//! g1  configure(5)   shard s3 now belongs to g2: g1 freezes it and keeps a copy
//! g1 -> g2           transfer(5, s3)
//! g2  install(5, s3) g2 serves the shard from this entry on
//! g2 -> g1           transfer-ack(5, s3)
//! g1  gone(5, s3)    g1 deletes its copy
//! ```
//!
//! As a result, at most one group serves a shard, and at least one copy always exists. A group applies configurations
//! one at a time, and only when no shard is migrating and no transaction is open.

use alloc::sync::Arc;

use super::state::{ApplyContext, GroupState, Holding};
use crate::bugs::{Bug, Bugs};
use crate::configuration::Configuration;
use crate::event::ShardEvent;
use crate::ids::{GroupId, ShardId};
use crate::message::PeerMessage;
use crate::session::{Request, Shard};

impl GroupState {
    /// Returns true if the configuration can take effect in this group now.
    pub(super) fn admits(&self, configuration: &Configuration, bugs: Bugs) -> bool {
        let is_next = if bugs.has(Bug::ConfigurationSkipped) {
            configuration.num > self.configuration.num
        } else {
            configuration.num == self.configuration.num + 1
        };
        let is_open = !self.coordinating.is_empty() || !self.prepared.is_empty();
        is_next && self.is_settled() && (!is_open || bugs.has(Bug::ReconfigurationIgnoresLocks))
    }

    pub(super) fn on_configure(&mut self, context: &mut ApplyContext, configuration: &Arc<Configuration>) {
        if !self.admits(configuration, context.bugs) {
            return;
        }
        let before = core::mem::replace(&mut self.configuration, Arc::clone(configuration));
        let num = configuration.num;
        context.events.push(ShardEvent::Configured { num, digest: configuration.digest() });
        for ((shard, old), (_, new)) in before.assignments().zip(configuration.assignments()) {
            if old == new {
                continue;
            }
            if old == self.group
                && let Some(Holding::Serving(served)) = self.holdings.remove(&shard)
            {
                context.events.push(ShardEvent::Frozen { num, shard, to: new, payload: served.digest() });
                self.holdings.insert(shard, Holding::Outgoing { to: new, frozen: Arc::new(served) });
            } else if new == self.group && old == GroupId::CONTROLLER {
                context.events.push(ShardEvent::Served { num, shard });
                self.holdings.insert(shard, Holding::Serving(Shard::default()));
            } else if new == self.group {
                self.holdings.insert(shard, Holding::Incoming { from: old });
            }
        }
    }

    pub(super) fn on_install(
        &mut self,
        context: &mut ApplyContext,
        num: u64,
        shard: ShardId,
        payload: &Arc<Shard>,
    ) {
        let from = match self.holdings.get(&shard) {
            Some(Holding::Incoming { from }) if num == self.configuration.num => *from,
            Some(Holding::Serving(_)) if context.bugs.has(Bug::StaleInstall) => self.group,
            _ => return,
        };
        context.events.push(ShardEvent::Installed { num, shard, payload: payload.digest() });
        self.holdings.insert(shard, Holding::Serving(Shard::clone(payload)));
        context.send(from, PeerMessage::TransferAck { num, shard });
    }

    pub(super) fn on_gone(&mut self, context: &mut ApplyContext, num: u64, shard: ShardId) {
        let is_outgoing = matches!(self.holdings.get(&shard), Some(Holding::Outgoing { .. }));
        if num == self.configuration.num && is_outgoing {
            context.events.push(ShardEvent::Dropped { num, shard });
            self.holdings.remove(&shard);
        }
    }

    /// Returns the contents of a frozen shard to send to its new owner.
    pub(super) fn payload(&self, frozen: &Arc<Shard>, bugs: Bugs) -> Arc<Shard> {
        if bugs.has(Bug::SessionsNotTransferred) {
            return Arc::new(frozen.without_sessions());
        }
        Arc::clone(frozen)
    }

    /// Planted bug: serves a shard before its data has arrived.
    pub(super) fn serve_too_early(&mut self, context: &ApplyContext, request: &Request) {
        if !context.bugs.has(Bug::ServedBeforeInstall) {
            return;
        }
        for id in self.shards_of(&request.operation) {
            if let Some(holding @ Holding::Incoming { .. }) = self.holdings.get_mut(&id) {
                *holding = Holding::Serving(Shard::default());
            }
        }
    }

    /// Planted bug: serves a shard after it was frozen. Returns true if it handled the request.
    pub(super) fn serve_too_late(&mut self, context: &mut ApplyContext, request: &Request) -> bool {
        let shards = self.shards_of(&request.operation);
        let (Some(id), 1, true) = (shards.first(), shards.len(), context.bugs.has(Bug::ServedAfterFreeze))
        else {
            return false;
        };
        let Some(Holding::Outgoing { frozen, .. }) = self.holdings.get_mut(id) else { return false };
        let execution = Arc::make_mut(frozen).execute(request, context.bugs);
        if let (Some(version), Some(outcome)) = (execution.version, &execution.outcome) {
            context.executed(*id, version, request, outcome);
        }
        if let Some(outcome) = execution.outcome {
            context.answer(request, outcome);
        }
        true
    }
}
