//! The administrator of a sharded cluster: a client that creates the cluster and changes its configuration.
//!
//! The first change adds all groups, once every server has been started. Faults request later changes. Each change
//! is an operation in the controller's log, like any other, and waits until the previous one is complete.

use std::collections::VecDeque;

use squall_model::ids::{GroupId, ShardId};
use squall_model::node::Node;
use squall_model::sharding::{Change, Groups};

use super::server::{ClientOfServers, Server};
use crate::nemesis::{ClusterChange, FaultId};

use super::World;

/// The maximum number of queued configuration changes. Plans request fewer.
const WAITING_MAX: usize = 64;

/// The admin client that reconfigures a sharded cluster, with its queue of requested changes.
#[derive(Clone, Debug)]
pub(super) struct Administrator {
    /// The administrator's client index. The administrator is always the last client.
    index: usize,
    /// All groups of the cluster.
    groups: Groups,
    has_created_cluster: bool,
    waiting: VecDeque<RequestedChange>,
    current: Option<RequestedChange>,
}

/// A configuration change, and the fault that requested it.
type RequestedChange = (Option<FaultId>, Change);

impl Administrator {
    pub(super) fn new(index: usize, groups: Groups) -> Self {
        Self { index, groups, has_created_cluster: false, waiting: VecDeque::new(), current: None }
    }
}

impl<N: Server> World<N> {
    /// Adds all groups to a sharded cluster, once every server has been started.
    pub(super) fn create_cluster(&mut self) {
        let all_started = self.servers.iter().all(|server| server.incarnation > 0);
        let Some(administrator) = &mut self.administrator else { return };
        if !all_started || administrator.has_created_cluster {
            return;
        }
        administrator.has_created_cluster = true;
        let change = Change::Join(administrator.groups.clone());
        let index = administrator.index;
        self.start_client(index);
        self.request_change(None, change);
    }

    /// Requests a configuration change on behalf of a fault.
    pub(super) fn change_configuration(&mut self, fault: FaultId, change: ClusterChange) {
        let Some(administrator) = &self.administrator else { return };
        let members = |group: u32| administrator.groups.get(&GroupId(group)).cloned().unwrap_or_default();
        let change = match change {
            ClusterChange::Join(group) => Change::Join([(GroupId(group), members(group))].into()),
            ClusterChange::Leave(group) => Change::Leave([GroupId(group)].into()),
            ClusterChange::Move { shard, to } => Change::Move { shard: ShardId(shard), to: GroupId(to) },
        };
        self.request_change(Some(fault), change);
    }

    fn request_change(&mut self, fault: Option<FaultId>, change: Change) {
        let Some(administrator) = &mut self.administrator else { return };
        if administrator.waiting.len() < WAITING_MAX {
            administrator.waiting.push_back((fault, change));
        }
        self.start_next_change();
    }

    /// Discards the queued configuration changes that have not started.
    pub(super) fn drop_waiting_changes(&mut self) {
        if let Some(administrator) = &mut self.administrator {
            administrator.waiting.clear();
        }
    }

    pub(super) fn is_administrator(&self, client: usize) -> bool {
        self.administrator.as_ref().is_some_and(|administrator| administrator.index == client)
    }

    /// Completes the current configuration change and starts the next one.
    pub(super) fn handle_administrator_answer(&mut self, answer: &<N::Client as Node>::Answer) {
        let Some(administrator) = &mut self.administrator else { return };
        let Some((fault, _)) = administrator.current.take() else { return };
        if N::Client::has_changed(answer) {
            self.fault_effects.extend(fault);
        }
        self.start_next_change();
    }

    fn start_next_change(&mut self) {
        let Some(administrator) = &mut self.administrator else { return };
        if administrator.current.is_some() {
            return;
        }
        let Some((fault, change)) = administrator.waiting.pop_front() else { return };
        administrator.current = Some((fault, change.clone()));
        let index = administrator.index;
        self.start_operation(index, N::Client::administer(change));
    }
}
