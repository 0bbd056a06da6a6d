//! The simulation of state machines: nodes, network, disks and clocks, and two simulators that execute them.
//!
//! Both simulators use the same `World` and give the same run, to the last event of the digest, so that a plan
//! found by one can be replayed by the other. A user's own system runs under turmoil, or on the hosts of a `TokioWorld`,
//! which shares the network and the clocks. Time is an argument, and every random decision has a key. Nothing
//! here knows histories or verdicts.

mod armed_triggers;
mod clock;
mod contents;
mod coverage;
mod disk;
mod event_loop;
mod frame;
mod hosted_node;
#[cfg(test)]
mod hosted_node_tests;
mod lost_message;
mod message_counts;
mod network;
#[cfg(test)]
mod network_tests;
mod node_log;
mod panics;
mod planned_schedule;
mod recorded_world;
mod schedule;
mod server;
mod simulation;
mod timers;
mod tokio_world;
mod trace;
mod turmoil_surface;
mod world;

pub(crate) use clock::Clock;
pub(crate) use contents::first_difference;
pub use coverage::{Coverage, CoverageCell};
pub(crate) use event_loop::{AnyEventLoop, EventLoop};
pub use lost_message::LostMessage;
pub use message_counts::MessageCounts;
pub(crate) use network::Latency;
pub(crate) use node_log::NodeLog;
pub(crate) use panics::Panic;
pub use panics::PanicRecorder;
pub use planned_schedule::{PlannedAction, PlannedEvent, PlannedSchedule};
pub(crate) use recorded_world::RecordedWorld;
pub(crate) use server::{
    ClientOfServers, EventMonitors, HostableNode, Payload, RecordCodec, ReportedEvent, SerializedRecords,
    Server,
};
pub(crate) use simulation::{CLIENTS, HostFuture, Simulation};
pub(crate) use tokio_world::{TokioWorld, TokioWorldConfig};
pub use trace::{TraceEntry, packed_trace};
pub(crate) use turmoil_surface::{TurmoilFaults, TurmoilSurface};
pub use world::NodeEvent;
pub(crate) use world::{ClientsOfWorld, SimulatedWorld, World, WorldConfig};
