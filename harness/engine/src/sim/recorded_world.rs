//! The interface through which a run reads what happened in its simulated world, whatever runs there.

use crate::facts::{ServerEvent, TraceEvent};
use crate::nemesis::{Endpoint, Family, Surface};

use super::coverage::Coverage;
use super::lost_message::LostMessage;
use super::message_counts::MessageCounts;
use super::planned_schedule::PlannedSchedule;

/// The key of a run's random decisions, and the shortest and the longest of the times that they choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Timing {
    /// The key.
    pub key: u64,
    /// The latency of a message, in milliseconds.
    pub latency_ms: (u64, u64),
    /// The length of a sync, in milliseconds.
    pub sync_ms: (u64, u64),
}

/// The part of a run in which one step has ended and the next has not begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The servers start.
    Booting,
    /// A shared boot is complete, and nothing of the plan has happened yet.
    Booted,
    /// The operations and faults of the plan happen.
    Running,
    /// They are over.
    Recovering,
}

/// A simulated world, as the outcome of a run describes it. Faults act on it through [`Surface`].
pub(crate) trait RecordedWorld: Surface {
    /// Begins the order of messages and timers that the plan prescribes. Only worlds of nodes can follow one.
    fn begin_schedule(&mut self, _schedule: &PlannedSchedule) {}
    /// Lets another timing decide from now on. Only worlds of nodes can change theirs.
    fn set_timing(&mut self, _timing: Timing) {}
    /// Lets the machines of servers take or resume a snapshot. Returns false if the run is to end, because it begins again.
    fn pause(&self, _pause: Pause) -> bool {
        true
    }
    /// Takes away a single message from one node to another.
    fn lose_message(&mut self, from: Endpoint, to: Endpoint, message: &LostMessage);
    /// Sets the families that have an active fault from now on.
    fn set_active_families(&mut self, families: Vec<Family>);
    /// Returns the digest of everything that has happened in the simulated world so far.
    fn digest(&self) -> u128;
    /// Returns the events of nodes that the history shows.
    fn node_events(&self) -> Vec<ServerEvent>;
    /// Returns how many messages of each kind were sent, lost, delayed and duplicated.
    fn message_counts(&self) -> Vec<(String, MessageCounts)>;
    /// Returns the events and states that occurred in the run, and forgets them.
    fn take_coverage(&mut self) -> Coverage;
    /// Takes the trace, which is empty unless the run records one.
    fn take_trace(&mut self) -> Vec<TraceEvent>;
    /// Returns a sentence for each limit of the simulation that the run reached, such as a full trace.
    fn bounds_hit(&self) -> Vec<String>;
    /// Returns a line about the state of each server, such as its role and its ballot.
    fn node_states(&self) -> Vec<String>;

    /// Returns the server and the port of a socket on a loopback address that another host has tried to reach.
    fn unreachable_port(&self) -> Option<(usize, u16)> {
        None
    }
}
