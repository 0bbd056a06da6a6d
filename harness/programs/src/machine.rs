//! The machine of a server: its files and its network, and the start of programs there.
//!
//! When a program connects to another server, the connection ends here. In simulated time, the conductor leads it to one listener. In
//! real time, there is a listener for each port of the others, and the programs get these ports.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use squall_conductor::{Command, Routes, SealedMachine, Traffic, isolate_network, widen};
use squall_workloads::Decide;

use crate::assertion_file::AssertionFile;
use crate::cluster_file::ClusterFile;
use crate::connection::{Connection, relay};
use crate::node_program::{NodeProgram, NodeTime};
use crate::ports::{PortKind, Ports, Target};
use crate::program_run::ProgramRun;
use crate::readiness::{Readiness, Signs};
use crate::site::Site;

/// The first port of the listeners for redirected connections, one for each node.
const LISTENERS: u16 = 23_000;
/// The first port from which connections come to a server, and the number of these ports for each node. All lie below those that
/// the kernel chooses for the connections that programs open.
const SOURCES: u16 = 10_000;
const SOURCES_PER_NODE: u16 = 1_000;

/// The time between two attempts to reach a server in real time that has shown no sign of life.
const PROBE: Duration = Duration::from_millis(500);

/// The name of the machine that all clients of a run have in common.
const CLIENTS: &str = "clients";

/// What the servers of a run have in common.
#[derive(Debug)]
pub(crate) struct ServerRun {
    pub(crate) cluster: Arc<ClusterFile>,
    pub(crate) programs: Arc<ProgramRun>,
    /// The ports at which the servers listen.
    pub(crate) ports: Ports,
    /// The addresses that they have bound, in simulated time.
    pub(crate) routes: Routes,
    pub(crate) readiness: Arc<Readiness>,
    /// The folder with the data of all servers, in real time. In simulated time, each machine has its own.
    pub(crate) folder: Option<PathBuf>,
    pub(crate) decide: Decide,
    /// The time that a sync takes.
    pub(crate) sync_ns: RangeInclusive<u64>,
}

/// A program on the machine of a server, with its assertions.
#[derive(Debug)]
pub(crate) struct MachineProgram {
    pub(crate) program: NodeProgram,
    assertions: AssertionFile,
}

/// Something that a program has begun to send to another server, with the number of that server.
#[derive(Debug)]
pub(crate) enum Outgoing {
    Connection(u32, Target, Connection),
    Datagram(u32, Datagram),
}

/// A datagram between two servers.
#[derive(Clone, Debug)]
pub(crate) struct Datagram {
    pub(crate) from: SocketAddr,
    pub(crate) to: SocketAddr,
    pub(crate) bytes: Arc<[u8]>,
}

/// The machine of a server.
#[derive(Debug)]
pub(crate) struct Machine {
    run: Arc<ServerRun>,
    pub(crate) number: u32,
    pub(crate) restarts: u64,
    /// True if the last crash has lost what was not synced.
    has_lost_files: bool,
    /// The ports of the servers, as programs on this machine reach them.
    ports: Ports,
    /// The listeners for connections to others. In real time, each is for one port.
    listeners: Vec<(TcpListener, Option<(u32, PortKind)>)>,
    outgoing: Vec<Outgoing>,
    /// The time of the last attempt to reach the server, in real time.
    probed: Duration,
    /// The number of connections that were opened to the server.
    sources: u16,
    /// The number of programs that were started.
    started: u64,
    /// The time of the current turn.
    pub(crate) now: NodeTime,
    /// True if a program may have sent something since the connections were read.
    pub(crate) may_have_sent: bool,
    /// A failure of a program besides its end: a broken assertion.
    failure: Option<(&'static str, String)>,
}

impl Machine {
    pub(crate) fn new(run: &Arc<ServerRun>, number: u32, restarts: u64, has_lost_files: bool) -> Self {
        Self {
            run: Arc::clone(run),
            number,
            restarts,
            has_lost_files,
            ports: run.ports.clone(),
            listeners: Vec::new(),
            outgoing: Vec::new(),
            probed: Duration::ZERO,
            sources: 0,
            started: 0,
            now: NodeTime::default(),
            may_have_sent: false,
            failure: None,
        }
    }

    pub(crate) fn cluster(&self) -> &ClusterFile {
        &self.run.cluster
    }

    fn is_in_real_time(&self) -> bool {
        self.run.programs.real_time.is_some()
    }

    /// Begins a turn at this time. In real time, this waits for it.
    pub(crate) fn begin_turn(&mut self, now: NodeTime) {
        self.now = now;
        self.run.programs.begin_turn(self.number.into(), now.steady);
    }

    /// Starts the server in its folder.
    pub(crate) fn start_server(&mut self) -> Result<MachineProgram, String> {
        self.listen().map_err(|error| format!("has no network: {error}"))?;
        let site = self.site(&format!("n{}", self.number))?;
        if let Some(machine) = site.machine.as_ref().filter(|_| std::mem::take(&mut self.has_lost_files)) {
            self.lose_power(machine);
        }
        let mut server =
            self.start_at(&site, self.run.cluster.server(self.number, &site.data, &self.ports))?;
        if let Some(program) = server.program.simulated() {
            program.follow_disk(self.run.sync_ns.clone());
        }
        Ok(server)
    }

    /// Returns the command of a client's program: these words, with the names and addresses of this server.
    pub(crate) fn client_command(&self, words: &[String]) -> Result<Command, String> {
        Ok(self.run.cluster.command(words, self.number, &self.site(CLIENTS)?.data, &self.ports))
    }

    /// Returns the site with this name, and creates it if it is new.
    fn site(&self, name: &str) -> Result<Site, String> {
        let ServerRun { cluster, programs, ports, folder, .. } = &*self.run;
        if let Some(folder) = folder {
            let data = folder.join(name);
            fs::create_dir_all(&data).map_err(|error| format!("has no folder for its data: {error}"))?;
            return Ok(Site::on_host(data, folder.join("assertions")));
        }
        let machine =
            programs.machines.get(name, || cluster.all_commands(ports), SealedMachine::in_current_network);
        let machine = machine.map_err(|error| programs.gaps.note_launch(self.number.into(), &error))?;
        Ok(Site::sealed(machine))
    }

    /// Starts the program of a client.
    pub(crate) fn start(&mut self, command: Command) -> Result<MachineProgram, String> {
        self.start_at(&self.site(CLIENTS)?, command)
    }

    fn start_at(&mut self, site: &Site, command: Command) -> Result<MachineProgram, String> {
        self.started += 1;
        let name = format!("n{}-{}-{}", self.number, self.restarts, self.started);
        let (command, assertions) = site.with_assertions(&name, command)?;
        let key = [self.number.into(), self.restarts, self.started];
        let seed = self.run.decide.at("server.program", &key).u64();
        let mut program =
            NodeProgram::new(&self.run.programs).logged((self.started > 1).then(|| self.started - 1));
        program.start_on(site.machine.as_ref(), &command, seed, self.number.into(), self.now)?;
        if let Some(program) = program.simulated() {
            program.join_network(&self.run.routes, self.number, self.listener_port());
        }
        Ok(MachineProgram { program, assertions })
    }

    fn listener_port(&self) -> u16 {
        LISTENERS + u16::try_from(self.number).expect("few nodes")
    }

    /// Opens the listeners for connections to other servers.
    fn listen(&mut self) -> io::Result<()> {
        let listen = |listener: TcpListener| {
            listener.set_nonblocking(true)?;
            widen(&listener);
            io::Result::Ok(listener)
        };
        if !self.is_in_real_time() {
            isolate_network().map_err(io::Error::other)?;
            self.listeners = vec![(listen(relay(self.listener_port())?)?, None)];
            return Ok(());
        }
        if self.run.cluster.is_direct {
            return Ok(());
        }
        let others: Vec<_> = self.ports.of_others(self.number).map(|(place, _)| place).collect();
        for place in others {
            let listener = listen(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?)?;
            self.ports.replace(place, listener.local_addr()?.port());
            self.listeners.push((listener, Some(place)));
        }
        Ok(())
    }

    /// Makes the disk of the server what the last crash has left.
    fn lose_power(&self, machine: &SealedMachine) {
        let (number, gaps) = (self.number, &self.run.programs.gaps);
        let seed = self.run.decide.at("server.journal", &[number.into(), self.restarts]).u64();
        match machine.lose_power(seed, squall_conductor::Tearing::Sectors) {
Ok(None) => {}
            Ok(Some(file)) => gaps.remark(format!(
                "n{number} has synced {}, but a power loss only reaches the files in {{dir}}; keep its data there",
                file.display()
            )),
            Err(error) => gaps.note(format!("the power loss of n{number} was not simulated: {error}")),
        }
    }

    /// Lets a program run until it waits. Returns what it has written to its standard output, and whether it has done anything.
    pub(crate) fn run(&mut self, running: &mut MachineProgram) -> (Vec<u8>, bool) {
        let before = running.program.turns();
        let output = running.program.run(self.now);
        let has_acted = before.is_some() && running.program.turns() != before;
        self.may_have_sent |= has_acted || before.is_none();
        self.accept(&mut running.program);
        for line in running.assertions.take_lines() {
            if let Some(broken) = self.run.programs.note_assertion(&line) {
                self.failure.get_or_insert(("assertion", broken));
            }
        }
        (output, has_acted)
    }

    /// Takes the connections and the datagrams of a program to other servers.
    fn accept(&mut self, program: &mut NodeProgram) {
        let connection =
            |accepted: io::Result<(TcpStream, _)>| accepted.and_then(|(socket, _)| Connection::new(socket));
        if let Some(program) = program.simulated() {
            for traffic in program.take_traffic() {
                self.outgoing.extend(match traffic {
                    // Without a connection, the program has given up already.
                    Traffic::Connection { node, to } => {
                        connection(self.listeners[0].0.accept()).ok().map(|connection| {
                            Outgoing::Connection(node, self.ports.target(node, to), connection)
                        })
                    }
                    Traffic::Datagram { node, from, to, bytes } => {
                        Some(Outgoing::Datagram(node, Datagram { from, to, bytes: bytes.into() }))
                    }
                });
            }
            return;
        }
        for (listener, to) in &self.listeners {
            let (node, kind) = to.expect("in real time, each listener is for one port");
            let accepted = std::iter::from_fn(|| connection(listener.accept()).ok());
            self.outgoing.extend(
                accepted.map(|connection| Outgoing::Connection(node, Target::Port(kind), connection)),
            );
        }
    }

    /// Returns what programs have begun to send to other servers since the last call.
    pub(crate) fn take_outgoing(&mut self) -> Vec<Outgoing> {
        std::mem::take(&mut self.outgoing)
    }

    /// Delivers a datagram of another server.
    pub(crate) fn deliver(&self, Datagram { from, to, bytes }: &Datagram) {
        if let Err(error) = Routes::deliver(*from, *to, bytes) {
            let text = format!(
                "UDP to n{} was not delivered: {error}; Squall needs the capability NET_RAW",
                self.number
            );
            self.run.programs.gaps.note(text);
        }
    }

    /// Reads or changes the signs of life of the server.
    pub(crate) fn signs<R: Default>(&self, act: impl FnOnce(&mut Signs) -> R) -> R {
        self.run.readiness.with(self.number, act).unwrap_or_default()
    }

    /// Notes that the server is ready, if it has done its duty now.
    pub(crate) fn check_readiness(&mut self) {
        if !self.signs(|signs| signs.missing.is_some()) {
            return;
        }
        let port = self
            .cluster()
            .serves_clients(self.number)
            .then(|| self.run.ports.of(self.number, PortKind::Client));
        let mut is_ready =
            self.run.routes.has_listened(self.number, port) || port.is_none() && !self.outgoing.is_empty();
        if self.is_in_real_time() && self.now.steady >= self.probed + PROBE {
            self.probed = self.now.steady;
            is_ready |= self.connect(PortKind::Client).is_ok()
                || port.is_none() && self.connect(PortKind::Peer).is_ok();
        }
        self.signs(|signs| signs.missing.take_if(|_| is_ready));
    }

    /// Returns the failure of a program that still runs.
    pub(crate) fn take_failure(&mut self) -> Option<(&'static str, String)> {
        self.failure.take()
    }

    /// Notes that a program which Squall needs has failed.
    pub(crate) fn fail(&mut self, kind: &'static str, text: String) {
        self.failure.get_or_insert((kind, text));
    }

    /// Opens a connection to one of the server's two ports.
    pub(crate) fn connect(&mut self, kind: PortKind) -> io::Result<Connection> {
        self.connect_to(Target::Port(kind))
    }

    /// Opens a connection to the server.
    pub(crate) fn connect_to(&mut self, target: Target) -> io::Result<Connection> {
        let usual = |port| (Ipv4Addr::LOCALHOST, port).into();
        match target {
            Target::Port(kind) => self.open(usual(self.run.ports.of(self.number, kind))),
            // The sender was not refused, so it does not try IPv4 by itself.
            Target::Address(address) if address.is_ipv6() => {
                self.open(address).or_else(|_| self.open(usual(address.port())))
            }
            Target::Address(address) => self.open(address),
        }
    }

    /// Opens a connection from a port that no other connection has.
    fn open(&mut self, to: SocketAddr) -> io::Result<Connection> {
        if self.is_in_real_time() {
            return Connection::open(to, 0);
        }
        let node = u16::try_from(self.number).expect("few nodes");
        let mut source = || {
            self.sources = (self.sources + 1) % SOURCES_PER_NODE;
            SOURCES + node * SOURCES_PER_NODE + self.sources
        };
        // A connection that has lasted for long may still have a port.
        let is_taken = |result: &io::Result<_>| {
            result.as_ref().is_err_and(|error: &io::Error| error.kind() == io::ErrorKind::AddrInUse)
        };
        let mut opened = (0..SOURCES_PER_NODE).map(|_| Connection::open(to, source()));
        opened.find(|result| !is_taken(result)).unwrap_or_else(|| Err(io::ErrorKind::AddrInUse.into()))
    }
}
