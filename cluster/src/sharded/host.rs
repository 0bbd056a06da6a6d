//! A host in sharded mode: one machine that runs replicas of several groups and, optionally, of the controller.
//!
//! The replicas share the machine and its disk. Messages between replicas on the same host are delivered within the
//! same step. If any disk record is corrupt, all replicas treat their disk as corrupt, because the record could belong
//! to any of them.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::controller::Controller;
use super::group::{GroupConfig, GroupReplica, GroupTimer};
use crate::bugs::Bugs;
use crate::digest::Digest;
use crate::event::{Event, ShardEvent};
use crate::explored::Explored;
use crate::ids::{Ballot, GroupId, Slot};
use crate::message::{Command, ControllerMessage, GroupCommand, GroupMessage, Message};
use crate::node::{Context, Effects, Input, Micros, Never, Node, NodeId, Output, Stored, Write};
use crate::paxos::{self, Paxos};
use crate::replica::{Replica, ReplicaConfig, ReplicaRecord, ReplicaTimer};
use crate::role::Role;
use crate::server_view::ServerView;
use crate::vec_map::VecMap;

pub use crate::configuration::Layout;

/// The configuration of a host.
#[derive(Clone, Debug)]
pub struct HostConfig {
    /// The address of the host.
    pub id: NodeId,
    /// The configuration of the host's controller replica, if it has one.
    pub controller: Option<ReplicaConfig>,
    /// The configurations of the host's shard group replicas.
    pub groups: VecMap<GroupId, GroupConfig>,
}

impl HostConfig {
    /// Creates the configuration of a host and its replicas, with default timeouts and limits.
    pub fn new(id: NodeId, layout: &Layout, bugs: Bugs) -> Self {
        let paxos = |members: &[NodeId]| paxos::Config { bugs, ..paxos::Config::new(id, members.to_vec()) };
        let group = |(group, members): (&GroupId, &Vec<NodeId>)| {
            let config = GroupConfig {
                group: *group,
                paxos: paxos(members),
                controllers: layout.controllers.clone(),
                directory: layout.groups.clone(),
                tick: Micros::from_millis(20),
            };
            (*group, config)
        };
        let own = layout.groups.iter().filter(|(_, members)| members.contains(&id));
        Self {
            id,
            controller: layout.controllers.contains(&id).then(|| paxos(&layout.controllers)),
            groups: own.map(group).collect(),
        }
    }

    /// Changes the limits of all replicas on the host.
    pub fn limit(&mut self, change: impl Fn(&mut paxos::Limits)) {
        let groups = self.groups.values_mut().map(|group| &mut group.paxos);
        self.controller.iter_mut().chain(groups).for_each(|paxos| change(&mut paxos.limits));
    }
}

/// A record persisted by one of the host's replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum HostRecord {
    /// A record written by the controller replica.
    Controller(ReplicaRecord),
    /// A record written by a shard group replica.
    Group {
        /// The id of the shard group.
        group: GroupId,
        /// The Paxos record that the replica wrote.
        record: paxos::Record<GroupCommand>,
    },
}

/// The timers of the replicas on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum HostTimer {
    /// A timer set by the controller replica.
    Controller(ReplicaTimer),
    /// A timer set by a shard group replica.
    Group(GroupId, GroupTimer),
}

/// Returns the records to write to a new disk before the first boot.
pub fn identity_records(config: &HostConfig) -> Vec<HostRecord> {
    let controller = config.controller.iter().flat_map(paxos::identity_records).map(HostRecord::Controller);
    let groups = config.groups.iter().flat_map(|(group, config)| {
        let records = paxos::identity_records(&config.paxos).into_iter();
        records.map(|record| HostRecord::Group { group: *group, record })
    });
    controller.chain(groups).collect()
}

/// The state of a host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Host {
    controller: Option<Replica<Controller>>,
    groups: VecMap<GroupId, GroupReplica>,
}

/// A queue of messages between replicas on the same host, to be delivered within the current step.
type LocalMessages = VecDeque<Message>;

impl Node for Host {
    type Config = HostConfig;
    type Message = Message;
    type Timer = HostTimer;
    type Record = HostRecord;
    type Invocation = Never;
    type Answer = Never;
    type Event = Event;

    fn boot(
        config: &HostConfig,
        incarnation: u64,
        disk: &[Stored<HostRecord>],
        effects: &mut Effects<Self>,
    ) -> Self {
        let is_corrupt = disk.iter().any(Stored::is_corrupt);
        let mut host = Self { controller: None, groups: VecMap::new() };
        let mut writes = Vec::new();
        if let Some(replica) = &config.controller {
            let own = records_of(disk, is_corrupt, |record| match record {
                HostRecord::Controller(record) => Some(record.clone()),
                HostRecord::Group { .. } => None,
            });
            let mut inner = Effects::new();
            host.controller = Some(Replica::boot(replica, incarnation, &own, &mut inner));
            writes.push(ReplicaEffects::controller(inner));
        }
        for (group, replica) in &config.groups {
            let own = records_of(disk, is_corrupt, |record| match record {
                HostRecord::Group { group: of, record } if of == group => Some(record.clone()),
                HostRecord::Group { .. } | HostRecord::Controller(_) => None,
            });
            let mut inner = Effects::new();
            host.groups.insert(*group, GroupReplica::boot(replica, incarnation, &own, &mut inner));
            writes.push(ReplicaEffects::group(*group, inner));
        }
        let context = &mut Context { config, now: Micros(0), effects };
        let mut local = LocalMessages::new();
        for inner in writes {
            host.absorb(context, inner, &mut local);
        }
        host.deliver_local(context, local);
        host
    }

    fn on(&mut self, config: &HostConfig, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let context = &mut Context { config, now, effects };
        let mut local = LocalMessages::new();
        match input {
            Input::Message { from, message } => self.deliver(context, from, message, &mut local),
            Input::Timer(HostTimer::Controller(timer)) => {
                self.step_controller(context, Input::Timer(timer), &mut local);
            }
            Input::Timer(HostTimer::Group(group, timer)) => {
                self.step_group(context, group, Input::Timer(timer), &mut local);
            }
            Input::Invoke(never) => match never {},
        }
        self.deliver_local(context, local);
    }
}

/// Extracts one replica's records from the shared disk. Appends a corrupt record if any part of the disk is corrupt.
fn records_of<R>(
    disk: &[Stored<HostRecord>],
    is_corrupt: bool,
    own: impl Fn(&HostRecord) -> Option<R>,
) -> Vec<Stored<R>> {
    let records = disk.iter().filter_map(|stored| own(stored.record.as_ref()?));
    let whole = records.map(Stored::new);
    whole.chain(is_corrupt.then_some(Stored { record: None, intact: false })).collect()
}

/// The effects of one replica's step, converted to host effects.
struct ReplicaEffects {
    group: GroupId,
    effects: Effects<Host>,
}

impl ReplicaEffects {
    fn controller(inner: Effects<Replica<Controller>>) -> Self {
        let mut effects = Effects::new();
        let wrap = |message| match message {
            Message::Paxos(message) => Message::Controller(ControllerMessage::Paxos(message)),
            other => other,
        };
        effects.absorb(inner, wrap, HostRecord::Controller, HostTimer::Controller);
        Self { group: GroupId::CONTROLLER, effects }
    }

    fn group(group: GroupId, inner: Effects<GroupReplica>) -> Self {
        let mut effects = Effects::new();
        let record = |record| HostRecord::Group { group, record };
        effects.absorb(inner, |message| message, record, |timer| HostTimer::Group(group, timer));
        Self { group, effects }
    }
}

impl Host {
    fn step_controller(
        &mut self,
        context: &mut Context<'_, Self>,
        input: Input<Replica<Controller>>,
        local: &mut LocalMessages,
    ) {
        let (Some(controller), Some(replica)) = (&mut self.controller, &context.config.controller) else {
            return;
        };
        let before = controller.machine().latest().num;
        let mut inner = Effects::new();
        controller.on(replica, context.now, input, &mut inner);
        for num in before + 1..=controller.machine().latest().num {
            let Some(made) = controller.machine().configuration(Some(num)) else { continue };
            inner.event(Event::Shard(ShardEvent::ConfigurationMade {
                num,
                digest: made.digest(),
                shards: made.shards.clone(),
                groups: made.groups.keys().copied().collect(),
            }));
        }
        self.absorb(context, ReplicaEffects::controller(inner), local);
    }

    fn step_group(
        &mut self,
        context: &mut Context<'_, Self>,
        group: GroupId,
        input: Input<GroupReplica>,
        local: &mut LocalMessages,
    ) {
        let (Some(replica), Some(own)) = (self.groups.get_mut(&group), context.config.groups.get(&group))
        else {
            return;
        };
        let mut inner = Effects::new();
        replica.on(own, context.now, input, &mut inner);
        self.absorb(context, ReplicaEffects::group(group, inner), local);
    }

    fn deliver(
        &mut self,
        context: &mut Context<'_, Self>,
        from: NodeId,
        message: Message,
        local: &mut LocalMessages,
    ) {
        match message {
            Message::Group { group, .. } => {
                self.step_group(context, group, Input::Message { from, message }, local);
            }
            Message::Controller(ControllerMessage::Paxos(message)) => {
                let input = Input::Message { from, message: Message::Paxos(message) };
                self.step_controller(context, input, local);
            }
            Message::Controller(ControllerMessage::Request(request)) => {
                let input = Input::Message { from, message: Message::Request(request) };
                self.step_controller(context, input, local);
            }
            Message::Controller(ControllerMessage::Fetch { group, num }) => {
                let known = self.controller.as_ref().and_then(|replica| replica.machine().configuration(num));
                let Some(configuration) = known.map(Arc::clone) else { return };
                let reply = match group {
                    None => Message::Configuration(configuration),
                    Some(group) => {
                        Message::Group { group, message: GroupMessage::Configuration(configuration) }
                    }
                };
                let mut answer = Effects::new();
                answer.send(from, reply);
                self.absorb(context, ReplicaEffects { group: GroupId::CONTROLLER, effects: answer }, local);
            }
            _ => {}
        }
    }

    /// Delivers messages between replicas on this host until the queue is empty.
    fn deliver_local(&mut self, context: &mut Context<'_, Self>, mut local: LocalMessages) {
        const MESSAGES_MAX: u32 = 10_000;
        let mut heard = 0;
        while let Some(message) = local.pop_front() {
            heard += 1;
            assert!(heard < MESSAGES_MAX, "the replicas on one host stop sending messages to each other");
            self.deliver(context, context.config.id, message, &mut local);
        }
    }

    /// Merges one replica's effects into the host's effects.
    fn absorb(&self, context: &mut Context<'_, Self>, inner: ReplicaEffects, local: &mut LocalMessages) {
        let ReplicaEffects { group, effects: inner } = inner;
        for write in inner.writes {
            context.effects.writes.push(match write {
                Write::Append(record) => Write::Append(record),
                // The disk is shared, so the other replicas' records must be preserved.
                Write::Replace(records) => Write::Replace(self.whole_disk(context.config, group, records)),
            });
        }
        for output in inner.outputs {
            match output {
                Output::Send { to, message } if to == context.config.id => local.push_back(message),
                Output::Event(event) => {
                    context.effects.event(Event::InGroup { group, event: Box::new(event) })
                }
                other => context.effects.outputs.push(other),
            }
        }
        context.effects.timers.extend(inner.timers);
    }

    /// Returns the full disk contents after one replica has replaced its own records with `records`.
    fn whole_disk(
        &self,
        config: &HostConfig,
        group: GroupId,
        mut records: Vec<HostRecord>,
    ) -> Vec<HostRecord> {
        if group != GroupId::CONTROLLER
            && let (Some(replica), Some(own)) = (&self.controller, &config.controller)
        {
            records.extend(replica.paxos().records(own).into_iter().map(HostRecord::Controller));
        }
        for (other, replica) in self.groups.iter().filter(|(other, _)| **other != group) {
            let Some(own) = config.groups.get(other) else { continue };
            let durable = replica.paxos.records(&own.paxos).into_iter();
            records.extend(durable.map(|record| HostRecord::Group { group: *other, record }));
        }
        records
    }
}

impl Host {
    /// Summarizes each replica on the host, starting with the controller replica.
    fn replicas(&self) -> impl Iterator<Item = ReplicaSummary> {
        let controller = self.controller.iter().map(|replica| {
            let position = (replica.applied(), replica.state_digest());
            ReplicaSummary::new(GroupId::CONTROLLER, replica.paxos(), position, true)
        });
        let groups = self.groups.iter().map(|(group, replica)| {
            let position = (replica.applied, replica.state.digest());
            ReplicaSummary::new(*group, &replica.paxos, position, replica.state.is_at_rest())
        });
        controller.chain(groups)
    }
}

/// A replica's log position and role.
struct ReplicaSummary {
    group: GroupId,
    leads: bool,
    is_candidate: bool,
    votes: bool,
    ballot: Ballot,
    commit: Slot,
    /// The last applied slot, and the digest of the state after it.
    position: (Slot, u64),
    is_at_rest: bool,
}

impl ReplicaSummary {
    fn new<C: Command>(group: GroupId, paxos: &Paxos<C>, position: (Slot, u64), is_at_rest: bool) -> Self {
        Self {
            group,
            leads: paxos.leading_ballot().is_some(),
            is_candidate: paxos.role() == Role::Candidate.name(),
            votes: paxos.can_vote(),
            ballot: paxos.promised(),
            commit: paxos.log().commit(),
            position,
            is_at_rest,
        }
    }
}

/// A host counts as a leader if any of its replicas is one. Its slot numbers are summed over its replicas.
impl Explored for Host {
    fn ignores_incarnation(config: &HostConfig) -> bool {
        config.controller.as_ref().is_none_or(Replica::<Controller>::ignores_incarnation)
    }

    fn forget_unread(&mut self, config: &HostConfig) {
        if let (Some(replica), Some(config)) = (&mut self.controller, &config.controller) {
            replica.forget_unread(config);
        }
        for (group, replica) in self.groups.iter_mut() {
            replica.paxos.forget_unread(&config.groups[group].paxos);
        }
    }
}

impl ServerView for Host {
    fn role(&self) -> &'static str {
        if self.is_leader() {
            return "leader";
        }
        if self.replicas().all(|replica| replica.votes) { "follower" } else { "learner" }
    }

    fn is_leader(&self) -> bool {
        self.replicas().any(|replica| replica.leads)
    }

    /// Returns true if the host has `role` in `group`, or in any group if `group` is `None`. The controller is group 0.
    fn plays(&self, role: Role, group: Option<u32>) -> bool {
        let is_asked = |replica: &ReplicaSummary| group.is_none_or(|group| replica.group.0 == group);
        match role {
            Role::Leader => self.replicas().filter(is_asked).any(|replica| replica.leads),
            Role::Candidate => self.replicas().filter(is_asked).any(|replica| replica.is_candidate),
            Role::Controller => {
                group.is_none_or(|group| GroupId(group) == GroupId::CONTROLLER)
                    && self.controller.as_ref().is_some_and(ServerView::is_leader)
            }
            other_role => self.groups.iter().any(|(id, replica)| {
                group.is_none_or(|group| id.0 == group)
                    && replica.is_leading()
                    && replica.state.plays(other_role)
            }),
        }
    }

    fn ballot(&self) -> Ballot {
        let led = self.replicas().filter(|replica| replica.leads).map(|replica| replica.ballot);
        led.max().or_else(|| self.replicas().map(|replica| replica.ballot).max()).unwrap_or(Ballot::ZERO)
    }

    fn commit(&self) -> Slot {
        Slot(self.replicas().map(|replica| replica.commit.0).sum())
    }

    fn applied(&self) -> Slot {
        Slot(self.replicas().map(|replica| replica.position.0.0).sum())
    }

    fn state_digest(&self) -> u64 {
        let start = Digest::new(41);
        self.replicas().fold(start, |digest, replica| digest.word(replica.position.1)).finish()
    }

    /// Returns true if each group's replicas have applied the same entries, no shard is migrating and no transaction is
    /// open.
    fn are_settled(servers: &[Option<&Self>]) -> bool {
        let mut positions = VecMap::new();
        servers.iter().all(|server| {
            server.is_some_and(|host| {
                host.replicas().all(|replica| {
                    let first = *positions.entry(replica.group).or_insert(replica.position);
                    first == replica.position && replica.is_at_rest
                })
            })
        })
    }
}
