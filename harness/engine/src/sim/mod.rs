//! The simulators and their shared components: the network, clocks, traces and coverage.
//!
//! `world` contains state machines with their disks and timers. Both `event_loop` and `turmoil_hosts` can execute it,
//! and they produce identical runs and digests. Tokio-based software runs in `tokio_world` or under turmoil. Time is
//! passed in as an argument, and every random decision is keyed. This module does not depend on histories or verdicts.

mod clock;
mod contents;
mod coverage;
mod event_loop;
mod flow;
mod held_links;
mod lost_message;
mod message_counts;
mod message_resets;
mod network;
#[cfg(test)]
mod network_tests;
mod node_log;
mod panics;
mod planned_schedule;
mod recorded_world;
mod simulation;
mod stream_faults;
mod tokio_world;

mod turmoil_hosts;
mod world;

pub use clock::CLOCK_START;
pub(crate) use clock::Clock;
pub(crate) use contents::first_difference;
pub use coverage::{Coverage, CoverageCell};
pub(crate) use event_loop::{AnyEventLoop, EventLoop};
pub use flow::{ConnectionPart, Flow};
pub use lost_message::LostMessage;
pub use message_counts::MessageCounts;
pub use message_resets::MessageResets;
pub(crate) use network::Latency;
pub(crate) use node_log::NodeLog;
pub use panics::{NEEDS_TURMOIL, PanicRecorder};
pub(crate) use panics::{Panic, in_place, source_line};
pub use planned_schedule::{PlannedAction, PlannedEvent, PlannedSchedule};
pub(crate) use recorded_world::RecordedWorld;
pub(crate) use recorded_world::Survivor;
pub use recorded_world::{Pause, StormSign, Timing};
pub(crate) use simulation::{CLIENTS, HostFuture, Simulation};
pub use squall_libc_shim::elapsed;
pub use stream_faults::StreamFaults;
pub(crate) use tokio_world::{TokioWorld, TokioWorldConfig, open_static_descriptors};
pub(crate) use turmoil_hosts::{Turmoil, TurmoilWorld};
#[cfg(feature = "built-in")]
pub(crate) use world::NewServer;
pub(crate) use world::server::{
    ClientOfServers, EventMonitors, HostableNode, Payload, RecordCodec, ReportedEvent, SerializedRecords,
    Server,
};
pub(crate) use world::{ClientsOfWorld, SimulatedWorld, World, WorldConfig};
pub use {
    node_log::log_output,
    world::{MachineEvents, ServerMachines},
};
