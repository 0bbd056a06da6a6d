//! Connects a state machine cluster's simulated world to a simulator.
//!
//! Under turmoil every server has a host with a UDP socket, and all clients share one. The task of a host passes
//! datagrams from the socket to the world, and due datagrams from the world to the socket. It wakes only for a
//! datagram or a due action, so that an idle server costs almost no time. Turmoil's own link faults are not used:
//! they would cut whole links and drop all messages in flight. In the event loop there are no sockets.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;

use squall_checker::Violation;
use squall_model::node::{Micros, Node, NodeId};
use tokio::sync::{Notify, oneshot};
use turmoil::net::UdpSocket;

use crate::facts::Finding;
use crate::nemesis::FaultSurface;
use crate::sim::{
    AnyEventLoop, CLIENTS, ClientOfServers, ClientsOfWorld, EventLoop, HostFuture, Server, SimulatedWorld,
    World,
};
use crate::system::{NodeContext, NodeName};

use super::hosted_system::HostedSystem;
use super::options::Simulator;

const PORT: u16 = 7_000;

/// The payload size of a turmoil datagram, which carries only the id of the simulated datagram.
const DATAGRAM_BYTES: usize = 8;

/// A running cluster with its server and workload types erased. Its clients are nodes of type `C`.
pub(crate) struct RunningCluster<C: Node> {
    world: Rc<RefCell<dyn SimulatedWorld>>,
    /// The same object as `world`, through its client interface.
    clients: Rc<RefCell<dyn ClientsOfWorld<C>>>,
    names: Vec<NodeName>,
    transport: Transport,
    /// The number of datagrams that turmoil's sockets have delivered.
    carried: Cell<u64>,
}

/// The simulator that carries datagrams between the servers and the clients.
enum Transport {
    /// Turmoil, with one waker per server host. The clients' socket is opened on the first connection.
    Turmoil { wakers: Vec<Rc<Notify>>, client_socket: RefCell<Option<Box<HostSocket>>> },
    /// The event loop, which needs no sockets.
    EventLoop(Box<dyn AnyEventLoop>),
}

/// The UDP socket of a host under turmoil.
struct HostSocket {
    socket: UdpSocket,
    /// The server addresses, followed by the address of the host that runs all clients.
    addresses: Vec<SocketAddr>,
}

impl<C: ClientOfServers> RunningCluster<C> {
    pub(crate) fn new<N: Server<Client = C>>(world: Rc<RefCell<World<N>>>, simulator: Simulator) -> Self {
        let servers = u32::try_from(world.borrow().servers()).expect("few servers");
        let transport = match simulator {
            Simulator::Turmoil => {
                let wakers = (0..servers).map(|_| Rc::default()).collect();
                Transport::Turmoil { wakers, client_socket: RefCell::new(None) }
            }
            Simulator::EventLoop => Transport::EventLoop(Box::new(EventLoop::new(Rc::clone(&world)))),
            Simulator::Tokio => panic!("the built-in cluster runs under turmoil or in the event loop"),
        };
        let clients = Rc::clone(&world);
        Self { names: NodeName::numbered(servers), world, clients, transport, carried: Cell::new(0) }
    }

    /// Returns the number of servers.
    #[cfg(feature = "built-in")]
    pub(crate) fn servers(&self) -> usize {
        self.names.len()
    }

    /// Returns the address of a server.
    pub(crate) fn server_id(&self, name: &NodeName) -> NodeId {
        let index = self.names.iter().position(|known| known == name).expect("a server of this cluster");
        NodeId(u32::try_from(index + 1).expect("few servers"))
    }

    /// Returns true unless the server has crashed and not restarted yet.
    pub(crate) fn is_up(&self, server: NodeId) -> bool {
        self.world.borrow().is_up(server.0 as usize - 1)
    }

    /// Opens the UDP socket of the turmoil host on which the caller runs.
    async fn open_socket(&self) -> std::io::Result<HostSocket> {
        let socket = UdpSocket::bind(("0.0.0.0", PORT)).await?;
        let names = self.names.iter().map(NodeName::as_str).chain([CLIENTS]);
        let addresses = names.map(|name| (turmoil::lookup(name), PORT).into()).collect();
        Ok(HostSocket { socket, addresses })
    }

    /// Restarts a client under a new configuration.
    pub(crate) async fn connect(&self, client: usize, config: C::Config) -> std::io::Result<()> {
        if let Transport::Turmoil { client_socket, .. } = &self.transport
            && client_socket.borrow().is_none()
        {
            let socket = self.open_socket().await?;
            client_socket.replace(Some(Box::new(socket)));
        }
        self.clients.borrow_mut().connect(client, config);
        Ok(())
    }

    /// Issues an operation from a client. The response arrives on the returned channel.
    pub(crate) fn invoke(&self, client: usize, invocation: C::Invocation) -> oneshot::Receiver<C::Answer> {
        self.clients.borrow_mut().invoke(client, invocation)
    }

    /// Runs a server under turmoil: starts it, and passes datagrams between its socket and the simulated world.
    async fn run_host(self: Rc<Self>, host: usize) -> turmoil::Result {
        let Transport::Turmoil { wakers, .. } = &self.transport else {
            unreachable!("turmoil hosts the servers")
        };
        let waker = Rc::clone(&wakers[host]);
        self.world.borrow_mut().start(host);
        waker.notify_one();
        let socket = self.open_socket().await?;
        let mut number = [0; DATAGRAM_BYTES];
        loop {
            tokio::select! {
                biased;
                received = socket.socket.recv_from(&mut number) => {
                    received?;
                    self.carried.update(|count| count + 1);
                    self.world.borrow_mut().receive_carried(u64::from_le_bytes(number));
                }
                () = waker.notified() => {}
            }
            socket.exchange(&mut *self.world.borrow_mut(), host, &self.carried)?;
        }
    }
}

impl HostSocket {
    /// Passes all received datagrams to the world, and sends all due datagrams.
    fn exchange(
        &self,
        world: &mut dyn SimulatedWorld,
        host: usize,
        carried: &Cell<u64>,
    ) -> std::io::Result<()> {
        let mut number = [0; DATAGRAM_BYTES];
        while self.socket.try_recv_from(&mut number).is_ok() {
            carried.update(|count| count + 1);
            world.receive_carried(u64::from_le_bytes(number));
        }
        let mut result = Ok(());
        world.advance_host(host, &mut |to, number| {
            if result.is_ok() {
                result = self.socket.try_send_to(&number.to_le_bytes(), self.addresses[to]).map(drop);
            }
        });
        result
    }
}

impl<C: ClientOfServers> HostedSystem for RunningCluster<C> {
    fn nodes(&self) -> Vec<NodeName> {
        self.names.clone()
    }

    fn serve(self: Rc<Self>, context: NodeContext) -> HostFuture {
        Box::pin(self.run_host(context.index))
    }

    fn probe(&self) -> Result<(), Vec<Finding>> {
        self.world.borrow().probe()
    }

    fn settled(&self, _is_up: &dyn Fn(usize) -> bool) -> Result<(), Violation> {
        self.world.borrow().settled()
    }

    fn begin_step(&self, now: Micros) {
        let mut world = self.world.borrow_mut();
        world.begin_step(now);
        match &self.transport {
            Transport::Turmoil { wakers, .. } => {
                for (host, waker) in wakers.iter().enumerate() {
                    if world.is_due(host) {
                        waker.notify_one();
                    }
                }
            }
            Transport::EventLoop(event_loop) => event_loop.begin_step(),
        }
    }

    fn before_clients(&self) {
        let host = self.names.len();
        match &self.transport {
            Transport::Turmoil { client_socket, .. } => {
                if let Some(socket) = &*client_socket.borrow() {
                    socket
                        .exchange(&mut *self.world.borrow_mut(), host, &self.carried)
                        .expect("datagrams between known hosts");
                }
            }
            Transport::EventLoop(event_loop) => event_loop.advance(host),
        }
    }

    fn run_servers(&self) {
        let Transport::EventLoop(event_loop) = &self.transport else {
            unreachable!("turmoil executes the servers itself")
        };
        event_loop.run_servers();
    }

    fn turmoil_datagrams(&self) -> u64 {
        self.carried.get()
    }

    fn world(&self) -> Option<Rc<RefCell<dyn SimulatedWorld>>> {
        Some(Rc::clone(&self.world))
    }
}
