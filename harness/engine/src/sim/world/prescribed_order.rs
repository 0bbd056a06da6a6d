//! Makes the simulated world follow a plan's explicit schedule, and copies the resulting cluster state.

use std::rc::Rc;

use squall_model::node::{Input, Micros};
use squall_model::running::Envelope;
#[cfg(feature = "built-in")]
use squall_model::running::RunningNode;

use super::frame::{Frame, Packet};
use super::schedule::WorldAction;
use super::server::{Payload, Server};
use crate::nemesis::Endpoint;
use crate::sim::network::Delivery;
use crate::sim::planned_schedule::{ActiveSchedule, PlannedSchedule};

use super::{World, step_context};

impl<N: Server> World<N> {
    /// Follows a schedule from the next millisecond on. The schedule also applies to messages already in flight.
    pub(super) fn follow(&mut self, schedule: &PlannedSchedule) {
        let planned = ActiveSchedule::new(Micros(self.now.0 + 1_000), schedule.clone());
        for (index, (time, node, _)) in (0..).zip(planned.timers()) {
            let Some(endpoint) = self.endpoint(node) else { continue };
            self.schedule.select_host(self.host_of(endpoint));
            self.schedule.push(time, WorldAction::FirePlannedTimer(index));
        }
        self.planned = Some(Box::new(planned));
        self.drop_waiting_changes();
        for host in 0..=self.client_host() {
            for datagram in self.schedule.take_datagrams(host) {
                if let Packet::Intact { frame, .. } = Rc::unwrap_or_clone(datagram) {
                    self.send(frame);
                }
            }
        }
    }

    /// Returns the delivery that the plan's explicit schedule specifies for a message, or `None` if no schedule is
    /// active.
    pub(super) fn planned_delivery(&mut self, frame: &Frame<N::Message>) -> Option<Delivery> {
        let Frame { from, to, message, .. } = frame;
        let arrivals = self.planned.as_mut()?.arrivals(self.now, message.kind(), (*from, *to))?;
        if arrivals.is_empty() {
            self.unlisted.push(Envelope { from: *from, to: *to, message: message.clone() });
        }
        Some(Delivery::planned(&arrivals))
    }

    /// Fires the timer at this index in the plan's schedule, if it is armed.
    pub(super) fn fire_planned_timer(&mut self, index: u32) {
        let planned = self.planned.as_ref().expect("only a schedule plans timers");
        let Some((_, node, name)) = planned.timers().into_iter().nth(index as usize) else { return };
        match self.endpoint(node) {
            Some(Endpoint::Server(index)) => {
                let Some(timer) = self.servers[index].fire_timer_named(&name) else { return };
                let outputs = self.servers[index].handle(Input::Timer(timer), &mut step_context!(self));
                self.handle_server_outputs(index, outputs);
            }
            Some(Endpoint::Client(index)) => {
                let Some(timer) = self.clients[index].fire_timer_named(&name) else { return };
                let outputs = self.clients[index].handle(Input::Timer(timer), &mut step_context!(self));
                self.handle_client_outputs(index, outputs);
            }
            None => {}
        }
    }
}

impl<N: Server<Client: Clone, Monitors: Clone> + Clone> World<N> {
    /// Copies the cluster state, excluding the client history. Returns `None` if the plan's explicit schedule has not
    /// started, or if a server has pending work.
    #[cfg(feature = "built-in")]
    pub(crate) fn copy(&self) -> Option<WorldCopy<N>> {
        let began = self.planned.as_ref()?.began;
        Some(WorldCopy {
            servers: self.servers.iter().map(|server| server.copy(began)).collect::<Option<_>>()?,
            clients: self.clients.iter().map(|client| client.copy(began)).collect::<Option<_>>()?,
            messages: self.unlisted.clone(),
            monitors: self.monitors.clone(),
        })
    }
}

/// A copy of the simulated world at the end of a schedule.
#[cfg(feature = "built-in")]
pub(crate) struct WorldCopy<N: Server> {
    pub(crate) servers: Vec<RunningNode<N>>,
    pub(crate) clients: Vec<RunningNode<N::Client>>,
    /// The messages that the schedule did not deliver.
    pub(crate) messages: Vec<Envelope<N::Message>>,
    pub(crate) monitors: N::Monitors,
}
