//! The type-erased interface to a simulated world.
//!
//! Code that uses `dyn SimulatedWorld` is compiled once, not once for every kind of server.

use std::hash::Hasher;

use siphasher::sip128::Hasher128;
use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_model::node::{Micros, Node};
use tokio::sync::oneshot;

use super::frame::Datagram;
use super::hosted_node::HostedNode;
use super::schedule::WorldAction;
use super::server::Server;
use crate::facts::{Finding, ServerEvent, TraceLog};
use crate::nemesis::{DiskLoss, Endpoint, Family, FaultSurface};
use crate::sim::contents::first_difference;
use crate::sim::coverage::Coverage;
use crate::sim::lost_message::LostMessage;
use crate::sim::message_counts::MessageCounts;
use crate::sim::planned_schedule::PlannedSchedule;
use crate::sim::recorded_world::RecordedWorld;
use crate::sim::recorded_world::{Pause, Timing};

use super::{STATE_INTERVAL, World};

/// The interface through which hosts and clients drive a simulated world.
pub(crate) trait SimulatedWorld: RecordedWorld {
    /// Starts a simulation step at time `now`.
    fn begin_step(&mut self, now: Micros);
    /// Returns true if the host has an action that is due.
    fn is_due(&self, host: usize) -> bool;
    /// Executes a host's due actions under turmoil. Calls `send` with the destination host and id of each outgoing
    /// datagram. Turmoil carries only the id.
    fn advance_host(&mut self, host: usize, send: &mut dyn FnMut(usize, u64));
    /// Delivers the in-flight datagram identified by `number` to its receiver.
    fn receive_carried(&mut self, number: u64);

    /// Returns an error with the findings of the first invariant violation, if there was one.
    fn probe(&self) -> Result<(), Vec<Finding>>;
    /// Checks that all replicas have applied every operation and agree.
    fn settled(&self) -> Result<(), Violation>;
}

/// The clients of a simulated world, which are nodes of the type `C`.
pub(crate) trait ClientsOfWorld<C: Node> {
    /// Restarts a client with fresh state and a new configuration.
    fn connect(&mut self, client: usize, config: C::Config);
    /// Issues an operation from a client. The response arrives on the returned channel.
    fn invoke(&mut self, client: usize, invocation: C::Invocation) -> oneshot::Receiver<C::Answer>;
}

impl<N: Server> ClientsOfWorld<N::Client> for World<N> {
    fn connect(&mut self, index: usize, config: <N::Client as Node>::Config) {
        let client = &mut self.clients[index];
        client.crash(DiskLoss::Nothing, &self.config.decide);
        client.config = config;
        self.answers[index] = None;
        self.start_client(index);
    }

    fn invoke(
        &mut self,
        index: usize,
        invocation: <N::Client as Node>::Invocation,
    ) -> oneshot::Receiver<<N::Client as Node>::Answer> {
        let (sender, receiver) = oneshot::channel();
        self.answers[index] = Some(sender);
        self.start_operation(index, invocation);
        receiver
    }
}

impl<N: Server> World<N> {
    /// Executes a host's due actions. Calls `send` with each outgoing datagram and its destination host.
    pub(crate) fn advance(&mut self, host: usize, send: &mut dyn FnMut(usize, Datagram<N::Message>)) {
        while let Some(action) = self.schedule.pop(host, self.now) {
            match action {
                WorldAction::Send { host, datagram } => send(host as usize, datagram),
                WorldAction::FireTimer { node, number } => self.fire_timer(node, number),
                WorldAction::FinishSync { node, incarnation } => self.finish_sync(node, incarnation),
                WorldAction::Wake(node) => self.wake(node),
                WorldAction::WakeMachine(node) => self.wake_machine(node.into()),
                WorldAction::FirePlannedTimer(index) => self.fire_planned_timer(index),
                WorldAction::Restart(node) => match node.into() {
                    Endpoint::Server(index) => self.start(index),
                    Endpoint::Client(_) => unreachable!("clients have no disk that fails"),
                },
            }
        }
    }
}

impl<N: Server> SimulatedWorld for World<N> {
    fn begin_step(&mut self, now: Micros) {
        assert!(now >= self.now, "simulated time never goes backwards");
        self.now = now;
        for fault in self.fault_effects.drain(..) {
            *self.effect_counts.entry(fault).or_default() += 1;
        }
        self.update_protected();
        if !self.triggers.is_empty() {
            let targets = self.triggers.targets().into_iter();
            let servers: Vec<_> = targets.map(|target| self.locate(target)).collect();
            self.triggers.set_servers(&servers);
        }
        if self.now.0.is_multiple_of(STATE_INTERVAL.0) {
            self.record_state();
        }
    }

    fn is_due(&self, host: usize) -> bool {
        self.schedule.is_due(host, self.now)
    }

    fn advance_host(&mut self, host: usize, send: &mut dyn FnMut(usize, u64)) {
        let mut sent = Vec::new();
        self.advance(host, &mut |to, datagram| sent.push((to, datagram)));
        for (to, datagram) in sent {
            self.last_carried += 1;
            self.carried.insert(self.last_carried, datagram);
            send(to, self.last_carried);
        }
    }

    fn receive_carried(&mut self, number: u64) {
        let datagram = self.carried.remove(&number).expect("turmoil delivers every datagram once");
        self.receive(datagram);
    }

    fn probe(&self) -> Result<(), Vec<Finding>> {
        self.breach.clone().map_or(Ok(()), Err)
    }

    fn settled(&self) -> Result<(), Violation> {
        let contents =
            |server: &HostedNode<N>| Some((server.id.to_string(), server.node.as_ref()?.contents()?));
        let difference = first_difference(&self.servers.iter().filter_map(contents).collect::<Vec<_>>());
        if difference.is_none() && N::are_settled(&self.nodes()) {
            return Ok(());
        }
        let message = "after all faults had ended and all clients had stopped, the servers did not reach the same state";
        let message = difference.map_or(message.into(), |difference| format!("{message}: {difference}"));
        Err(Violation {
            steps: self.node_states(),
            ..Violation::of(CheckKind::Settled, ViolationKind::ReplicasDiffer, message)
        })
    }
}

impl<N: Server> RecordedWorld for World<N> {
    fn set_timing(&mut self, timing: Timing) {
        (self.config.decide.key, self.config.sync_ms) = (timing.key, timing.sync_ms);
        (self.network.latency.min_ms, self.network.latency.max_ms) = timing.latency_ms;
        self.machines.iter().for_each(|all| all.machines.set_timing(timing));
    }

    fn pause(&self, pause: Pause) -> bool {
        self.machines.as_ref().is_none_or(|all| all.machines.pause(pause))
    }

    fn last_retransmission(&self) -> Micros {
        self.machines.as_ref().map_or(Micros(0), |all| all.machines.last_retransmission())
    }

    fn is_operator_busy(&self, server: usize) -> bool {
        self.machines.as_ref().is_some_and(|all| all.machines.is_operator_busy(server))
    }

    fn is_stopping(&self) -> bool {
        self.machines.as_ref().is_some_and(|all| all.machines.is_stopping())
    }

    fn has_corrupt_disk(&self, server: usize) -> bool {
        self.machines.as_ref().is_some_and(|all| all.has_corrupt_disk(server))
    }

    fn survivors(&self) -> Vec<crate::sim::Survivor> {
        self.machines.as_ref().map(|all| all.survivors().collect()).unwrap_or_default()
    }

    fn take_storm_signs(&mut self) -> Vec<crate::sim::StormSign> {
        self.machines.as_mut().map(|all| std::mem::take(&mut all.storms)).unwrap_or_default()
    }

    fn note_outage(&self) {
        self.machines.iter().for_each(|all| all.machines.note_outage());
    }

    fn note_hang(&self) {
        self.machines.iter().for_each(|all| all.machines.note_hang());
    }

    fn lose_message(&mut self, from: Endpoint, to: Endpoint, message: &LostMessage) {
        self.network.lose(from, to, message);
    }

    fn begin_schedule(&mut self, schedule: &PlannedSchedule) {
        self.follow(schedule);
    }

    fn set_active_families(&mut self, families: Vec<Family>) {
        self.coverage.set_active_families(families);
    }

    fn digest(&self) -> Option<u128> {
        let mut digest = self.digest;
        digest.write(&self.digest_buffer);
        Some(digest.finish128().as_u128())
    }

    fn node_events(&self) -> Vec<ServerEvent> {
        self.node_events.clone()
    }

    fn message_counts(&self) -> Vec<(String, MessageCounts)> {
        self.messages.counts()
    }

    fn take_coverage(&mut self) -> Coverage {
        self.coverage.take()
    }

    fn expect_violation(&mut self, at_us: u64) {
        self.trace.expect_violation(at_us);
    }

    fn take_trace(&mut self) -> TraceLog {
        std::mem::take(&mut self.trace)
    }

    fn bounds_hit(&self) -> Vec<String> {
        let mut hit = Vec::new();
        let dropped: u64 = self.servers.iter().map(|server| server.dropped_inputs).sum();
        if dropped > 0 {
            hit.push(format!(
                "{dropped} messages were dropped because a paused or slow server's inbox was full"
            ));
        }
        hit
    }

    fn node_states(&self) -> Vec<String> {
        let state = |server: &HostedNode<N>| match &server.node {
            None => format!("{}: down", server.id),
            Some(node) => format!("{}: {}, disk {} bytes", server.id, node.describe(), server.disk.len()),
        };
        self.servers.iter().map(state).collect()
    }
}
