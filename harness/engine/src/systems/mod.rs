//! The kinds of system under test. Each has one description, which every other module reads.
//!
//! Code that treats systems differently asks for a property of the description instead of comparing names.

mod mode;
mod simulator;

use squall_model::protocols::Mode;

pub use mode::SystemMode;
pub use simulator::Simulator;

/// The name, supported faults and runner of a kind of system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SystemDescription {
    /// The `mode` in plans and results.
    pub name: &'static str,
    /// The name in messages.
    pub label: &'static str,

    /// The protocol of the built-in cluster, or `None` for other systems.
    pub protocol: Option<Mode>,
    /// True if Squall knows the protocol's messages and which kinds of corruption it survives.
    pub is_protocol_known: bool,
    /// True if several servers store the data.
    pub is_replicated: bool,
    /// True if the data is only in memory, and only the first server, which assigns the roles, has a disk.
    pub has_diskless_replicas: bool,
    /// True if the keys are divided among groups of three replicas, which an administrator reconfigures.
    pub has_groups: bool,
    /// The kind of message in which the leader sends an operation to the other replicas.
    pub proposal: &'static str,

    /// The capabilities of this system's simulation. A fault is supported if its capability is listed.
    pub capabilities: &'static [Capability],
    /// The events that can trigger generated faults.
    pub events: EventSource,
    /// True if plans may use any event name or message kind, because the user's nodes define them.
    pub names_own_events: bool,
    /// True if nodes are expected to survive a restart.
    pub survives_restarts: bool,
    /// True if the user may declare that the system survives disk corruption.
    pub may_survive_corruption: bool,
    /// True if faults can target the leader.
    pub has_leader: bool,
    /// True if the software may write no files and use only TCP, so that disk faults and duplication have no effect.
    pub may_hide_faults: bool,
    /// True if seeds may use the swarm generator, which injects faults in rounds.
    pub has_swarm_plans: bool,

    /// The maximum number of servers.
    pub nodes_max: u32,
    /// The minimum number of clients.
    pub clients_min: u32,
    /// The maximum number of clients.
    pub clients_max: u32,

    /// The simulator that advances the system, unless the user selects another one.
    pub simulator: Simulator,
    /// A slower simulator that produces identical runs. It is used for single runs and to confirm every stored failure.
    pub reference_simulator: Option<Simulator>,
    /// True if runs are slow enough that searches must minimize their number.
    pub is_slow: bool,
    /// True if the system's code is part of Squall. A plan is then a self-contained test, and the catalogs of planted
    /// bugs and protocol events apply.
    pub is_in_squall: bool,
    /// True if user code runs in Squall's process. Its nodes are then confined to the simulation, and only the user's
    /// test can replay a run.
    pub is_of_a_test: bool,
    /// True if user code starts its own servers, so that a startup error indicates a test setup problem.
    pub starts_itself: bool,
    /// True if the user code's files and sockets are simulated.
    pub has_simulated_descriptors: bool,
    /// True if the nodes are unmodified programs, whose threads can stall.
    pub has_programs: bool,
    /// True if each node runs on a machine that a cluster file describes. Faults can use its disk, its log output and
    /// its operator commands.
    pub has_machines: bool,
    /// True if the nodes speak Maelstrom's protocol. Their messages are counted and graded, and their logs are printed.
    pub speaks_maelstrom: bool,
    /// True if every node runs and is read at the end of a run, and a write must succeed in a long interval without faults.
    /// The built-in cluster's invariants cover that.
    pub has_thorough_ending: bool,
}

/// Something that the simulation of a system must be able to do, so that a fault can be injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// Partitions servers, crashes servers and clients, and delays all messages of a link.
    Basic,
    /// Affects single messages, the links of single clients, and each server's clock and speed.
    Hosts,
    /// Resets TCP connections, slices their data and limits their bandwidth.
    Connections,
    /// Simulates a disk.
    Disk,
    /// Intercepts the software's own file operations.
    Files,
    /// Keeps a machine's cached pages when its program restarts.
    PageCache,
    /// Knows where the last writes to a disk begin.
    Records,
    /// Knows the kind of each message.
    MessageKinds,
    /// Reconfigures the groups of a sharded cluster.
    Groups,
    /// Runs an operator's commands.
    Operator,
}

/// The events that can trigger generated faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventSource {
    /// Generated faults start at fixed times.
    None,
    /// The events of a built-in protocol.
    Protocol,
    /// The events that every sans-IO node emits.
    SansIoNodes,
}

impl SystemDescription {
    /// Returns the description of the built-in cluster with this protocol.
    pub fn of_protocol(protocol: Mode) -> &'static Self {
        match protocol {
            Mode::Single => &SINGLE,
            Mode::Paxos => &PAXOS,
            Mode::PrimaryBackup => &PRIMARY_BACKUP,
            Mode::Sharded => &SHARDED,
        }
    }

    /// Returns true if the system's simulation has the capability.
    pub fn can(&self, capability: Capability) -> bool {
        self.capabilities.contains(&capability)
    }
}

/// The maximum number of nodes that run in a test's own process.
const TEST_NODES_MAX: u32 = 200;

/// The systems that plans refer to by name.
const NAMED: [&SystemDescription; 9] =
    [&SINGLE, &PAXOS, &PRIMARY_BACKUP, &SHARDED, &TURMOIL, &HOSTED, &SANS_IO, &MAELSTROM, &SERVERS];

/// The properties that most systems of users have.
const USUAL: SystemDescription = SystemDescription {
    name: "own",
    label: "own",
    protocol: None,
    is_protocol_known: false,
    is_replicated: true,
    has_diskless_replicas: false,
    has_groups: false,
    proposal: "accept",
    capabilities: &[Capability::Basic, Capability::Hosts],
    events: EventSource::None,
    names_own_events: false,
    survives_restarts: true,
    may_survive_corruption: false,
    has_leader: true,
    may_hide_faults: false,
    has_swarm_plans: true,
    nodes_max: 16,
    // A single client exercises no concurrency, but a test may request it, and it is Maelstrom's default for one node.
    clients_min: 1,
    clients_max: 200,
    simulator: Simulator::EventLoop,
    reference_simulator: None,
    is_slow: true,
    is_in_squall: false,
    is_of_a_test: false,
    starts_itself: false,
    has_simulated_descriptors: false,
    has_programs: false,
    has_machines: false,
    speaks_maelstrom: false,
    has_thorough_ending: true,
};

/// A user's own implementation of `SystemUnderTest`. It gets the faults of the built-in Paxos cluster.
pub const CUSTOM: SystemDescription = SystemDescription {
    name: "custom",
    label: "paxos",
    is_protocol_known: true,
    capabilities: &[
        Capability::Basic,
        Capability::Hosts,
        Capability::Disk,
        Capability::Records,
        Capability::MessageKinds,
        Capability::Groups,
    ],
    events: EventSource::Protocol,
    // The engine's generator has fault patterns for the built-in protocols.
    has_swarm_plans: false,
    clients_min: 2,
    simulator: Simulator::Turmoil,
    has_thorough_ending: false,
    ..USUAL
};

/// Returns the properties that all protocols of the built-in cluster share.
const fn built_in(name: &'static str, protocol: Mode) -> SystemDescription {
    SystemDescription {
        name,
        label: name,
        protocol: Some(protocol),
        simulator: Simulator::EventLoop,
        reference_simulator: Some(Simulator::Turmoil),
        is_slow: false,
        is_in_squall: true,
        ..CUSTOM
    }
}

/// The built-in cluster with one server.
pub const SINGLE: SystemDescription =
    SystemDescription { is_replicated: false, ..built_in("single", Mode::Single) };

/// The built-in cluster with Paxos.
pub const PAXOS: SystemDescription = built_in("paxos", Mode::Paxos);

/// The built-in cluster with a primary, a backup and a view service.
pub const PRIMARY_BACKUP: SystemDescription = SystemDescription {
    has_diskless_replicas: true,
    proposal: "forward",
    ..built_in("primary-backup", Mode::PrimaryBackup)
};

/// The built-in cluster with several Paxos groups.
pub const SHARDED: SystemDescription =
    SystemDescription { has_groups: true, ..built_in("sharded", Mode::Sharded) };

/// A Rust system that uses turmoil's sockets.
pub const TURMOIL: SystemDescription = SystemDescription {
    name: "own",
    label: "turmoil",
    capabilities: &[Capability::Basic],
    events: EventSource::Protocol,
    // Turmoil supports too few faults.
    has_swarm_plans: false,
    simulator: Simulator::Turmoil,
    is_of_a_test: true,
    nodes_max: TEST_NODES_MAX,
    starts_itself: true,
    ..USUAL
};

/// A Rust system on Squall's hosts. Its runs differ from those under turmoil.
pub const HOSTED: SystemDescription = SystemDescription {
    name: "own-hosts",
    label: "tokio",
    capabilities: &[
        Capability::Basic,
        Capability::Hosts,
        Capability::Connections,
        Capability::Disk,
        Capability::Files,
    ],
    may_survive_corruption: true,
    may_hide_faults: true,
    simulator: Simulator::Tokio,
    is_of_a_test: true,
    nodes_max: TEST_NODES_MAX,
    starts_itself: true,
    has_simulated_descriptors: true,
    ..USUAL
};

/// A user's sans-IO nodes.
pub const SANS_IO: SystemDescription = SystemDescription {
    name: "driven",
    label: "driven",
    capabilities: &[
        Capability::Basic,
        Capability::Hosts,
        Capability::Disk,
        Capability::Records,
        Capability::Groups,
    ],
    events: EventSource::SansIoNodes,
    names_own_events: true,
    may_survive_corruption: true,
    is_of_a_test: true,
    nodes_max: TEST_NODES_MAX,
    ..USUAL
};

/// Programs that speak Maelstrom's protocol. Most persist nothing, so they crash only if the user asks for that.
pub const MAELSTROM: SystemDescription = SystemDescription {
    name: "maelstrom",
    label: "maelstrom",
    survives_restarts: false,
    has_leader: false,
    nodes_max: 200,
    clients_max: 500,
    has_programs: true,
    speaks_maelstrom: true,
    ..USUAL
};

/// Servers that a cluster file describes.
pub const SERVERS: SystemDescription = SystemDescription {
    name: "servers",
    label: "servers",
    capabilities: &[
        Capability::Basic,
        Capability::Hosts,
        Capability::Connections,
        Capability::Disk,
        Capability::Files,
        Capability::Records,
        Capability::PageCache,
        Capability::Operator,
    ],
    may_survive_corruption: true,
    nodes_max: 64,
    clients_min: 2,
    has_programs: true,
    has_machines: true,
    ..USUAL
};
