//! The monitors for a whole cluster: one per replica group, and one for cross-group invariants.
//!
//! All replicas on a host share its disk, so disk corruption is reported to the monitor of every group on that host.

use super::{Breach, Monitor, ShardMonitor};
use crate::configuration::Layout;
use crate::event::Event;
use crate::ids::GroupId;
use crate::node::NodeId;
use crate::vec_map::VecMap;

/// All invariant monitors for a cluster, in any mode.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Monitors {
    servers: Monitor,
    groups: VecMap<GroupId, Monitor>,
    shards: ShardMonitor,
}

impl Monitors {
    /// Creates the monitors for a cluster with a single group.
    pub fn new(servers: impl IntoIterator<Item = NodeId>) -> Self {
        Self { servers: Monitor::new(servers), groups: VecMap::new(), shards: ShardMonitor::default() }
    }

    /// Creates the monitors for a sharded cluster.
    pub fn with_groups(hosts: impl IntoIterator<Item = NodeId>, layout: &Layout) -> Self {
        let group = |(group, members): (&GroupId, &alloc::vec::Vec<NodeId>)| {
            (*group, Monitor::new(members.iter().copied()))
        };
        let controller = Monitor::new(layout.controllers.iter().copied());
        let mut groups: VecMap<GroupId, Monitor> = layout.groups.iter().map(group).collect();
        groups.insert(GroupId::CONTROLLER, controller);
        Self { groups, ..Self::new(hosts) }
    }

    /// Tells the monitors that a server's disk has lost durable records.
    pub fn excuse(&mut self, node: NodeId) {
        self.each_with(node, |monitor| monitor.excuse(node));
    }

    /// Tells the monitors that a server's disk was wiped or corrupted, so the server must never vote again.
    pub fn expect_learner(&mut self, node: NodeId) {
        self.each_with(node, |monitor| monitor.expect_learner(node));
    }

    fn each_with(&mut self, node: NodeId, tell: impl FnMut(&mut Monitor)) {
        let all = core::iter::once(&mut self.servers).chain(self.groups.values_mut());
        all.filter(|monitor| monitor.watches(node)).for_each(tell);
    }

    /// Checks the next event. Events of clients and unknown nodes are ignored.
    ///
    /// # Errors
    ///
    /// Returns a [`Breach`] if the event violates an invariant.
    pub fn observe(&mut self, node: NodeId, event: &Event) -> Result<(), Breach> {
        let Event::InGroup { group, event } = event else { return self.servers.observe(node, event) };
        self.shards.observe(node, *group, event)?;
        // Shard groups keep sessions per shard, so the shard monitor checks their replies.
        let is_of_shards = *group != GroupId::CONTROLLER && matches!(**event, Event::ReplySent { .. });
        match self.groups.get_mut(group) {
            Some(monitor) if !is_of_shards => monitor.observe(node, event),
            _ => Ok(()),
        }
    }
}
