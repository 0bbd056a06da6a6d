//! The event loop: a simulator for pure state machines, without turmoil, tokio and sockets.
//!
//! A datagram sent in one step arrives in the next. In each step, the servers run in order, followed by the clients.
//! Each host first receives its datagrams, sorted by sending host and send order, and then executes its due actions.
//! Turmoil uses the same order, so both simulators produce the same run.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use crate::nemesis::FaultSurface;

use super::world::frame::Datagram;
use super::world::server::Server;
use super::world::{SimulatedWorld, World};

/// A type-erased [`EventLoop`].
pub(crate) trait AnyEventLoop {
    /// Starts a simulation step. Datagrams sent in the previous step arrive during this one.
    fn begin_step(&self);

    /// Runs every server for one simulated millisecond.
    fn run_servers(&self);

    /// Delivers a host's datagrams and executes its due actions.
    fn advance(&self, host: usize);
}

/// The hosts of a simulated world and the datagrams between them.
pub(crate) struct EventLoop<N: Server> {
    world: Rc<RefCell<World<N>>>,
    /// The datagrams that arrive in this step, by receiving host.
    arriving: RefCell<Vec<Vec<Datagram<N::Message>>>>,
    /// The datagrams that are sent in this step, by receiving host.
    sent: RefCell<Vec<Vec<Datagram<N::Message>>>>,
    /// True after the first step, which starts all servers.
    has_started: Cell<bool>,
}

impl<N: Server> EventLoop<N> {
    pub(crate) fn new(world: Rc<RefCell<World<N>>>) -> Self {
        let hosts = world.borrow().client_host() + 1;
        let empty = || RefCell::new(vec![Vec::new(); hosts]);
        Self { arriving: empty(), sent: empty(), has_started: Cell::new(false), world }
    }

    /// Delivers a host's datagrams and executes its due actions. Inlined because most hosts are idle in most steps.
    #[inline]
    fn execute(&self, world: &mut World<N>, host: usize, arriving: &mut Vec<Datagram<N::Message>>) {
        if !arriving.is_empty() {
            arriving.drain(..).for_each(|datagram| world.receive(datagram));
        }
        if world.is_due(host) {
            let mut sent = self.sent.borrow_mut();
            world.advance(host, &mut |to, datagram| sent[to].push(datagram));
        }
    }
}

impl<N: Server> AnyEventLoop for EventLoop<N> {
    fn begin_step(&self) {
        let mut arriving = self.arriving.borrow_mut();
        debug_assert!(arriving.iter().all(Vec::is_empty), "every host receives its datagrams in every step");
        std::mem::swap(&mut *arriving, &mut *self.sent.borrow_mut());
    }

    fn run_servers(&self) {
        let is_first = !self.has_started.replace(true);
        let mut world = self.world.borrow_mut();
        let mut arriving = self.arriving.borrow_mut();
        for server in 0..world.servers() {
            if is_first {
                world.start(server);
            }
            self.execute(&mut world, server, &mut arriving[server]);
        }
    }

    fn advance(&self, host: usize) {
        self.execute(&mut self.world.borrow_mut(), host, &mut self.arriving.borrow_mut()[host]);
    }
}
