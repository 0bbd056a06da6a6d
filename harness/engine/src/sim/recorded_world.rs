//! The simulator-independent interface for reading what a simulated world recorded.

use squall_model::node::Micros;

use crate::facts::{ServerEvent, TraceLog};
use crate::nemesis::{Endpoint, Family, FaultId, FaultSurface};

use super::coverage::Coverage;
use super::lost_message::LostMessage;
use super::message_counts::MessageCounts;
use super::planned_schedule::PlannedSchedule;

/// A run's randomness key and its latency ranges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Timing {
    /// The hash key for random decisions.
    pub key: u64,
    /// The minimum and maximum message latency, in milliseconds.
    pub latency_ms: (u64, u64),
    /// The minimum and maximum fsync latency, in milliseconds.
    pub sync_ms: (u64, u64),
}

/// The stage that a run is in when it pauses between two steps to allow a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The servers are booting.
    Booting,
    /// The boot that several runs share is complete, and the plan has not started yet.
    Booted,
    /// The plan's operations and faults are in progress.
    Running,
    /// The plan's operations and faults have ended.
    Recovering,
}

/// A link between servers that has used up its allowance of messages, for the first time or once more.
#[derive(Clone, Debug)]
pub struct StormSign {
    /// A sentence that says what the server has received.
    pub message: String,
    /// True if the link has exceeded the plan's limit on all messages.
    pub is_overrun: bool,
}

/// A server that was still running at the end of the fault that had caused its disk error, and has not crashed since.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Survivor {
    pub(crate) server: usize,
    pub(crate) fault: FaultId,
    /// The end of the fault.
    pub(crate) since: Micros,
    /// True if it has begun an fsync since then.
    pub(crate) has_synced: bool,
    /// The time of the fault's first error.
    pub(crate) failed_at: Micros,
    /// The time of its first failed fsync, since which its page cache may hold data that never reaches the disk.
    pub(crate) failed_sync_at: Option<Micros>,
    /// True if one of its programs has exited since the error.
    pub(crate) has_exited: bool,
}

/// A simulated world whose records make up the run's result. Faults are injected through [`FaultSurface`].
/// By default, it records nothing.
pub(crate) trait RecordedWorld: FaultSurface {
    /// Returns true if all clients share one host, so that faults cannot tell them apart.
    fn has_one_client_host(&self) -> bool {
        false
    }
    /// Starts the plan's explicit message and timer schedule. Only state machine worlds support this.
    fn begin_schedule(&mut self, _schedule: &PlannedSchedule) {}
    /// Switches to a new randomness key and latency ranges. Only state machine worlds support this.
    fn set_timing(&mut self, _timing: Timing) {}
    /// Lets the servers' machines take or restore a snapshot. Returns false if the run must abort and start over.
    fn pause(&self, _pause: Pause) -> bool {
        true
    }
    /// Returns the time by which every TCP connection with undelivered data will have tried again.
    fn last_retransmission(&self) -> Micros {
        Micros(0)
    }
    /// Returns true if an operator's action on a server has steps left.
    fn is_operator_busy(&self, _server: usize) -> bool {
        false
    }
    /// Returns true if a service has been asked to shut down, and has not ended yet.
    fn is_stopping(&self) -> bool {
        false
    }
    /// Returns true if a server's disk may have lost synced data, so that the server may refuse to run.
    fn has_corrupt_disk(&self, _server: usize) -> bool {
        false
    }
    /// Returns the servers that have outlived a disk error.
    fn survivors(&self) -> Vec<Survivor> {
        Vec::new()
    }
    /// Drains and returns the signs of a message storm.
    fn take_storm_signs(&mut self) -> Vec<StormSign> {
        Vec::new()
    }
    /// Tells the machines that an outage has begun.
    fn note_outage(&self) {}
    /// Tells the machines that the run is about to end in a hang.
    fn note_hang(&self) {}
    /// Marks a single message from one node to another to be dropped.
    fn lose_message(&mut self, _from: Endpoint, _to: Endpoint, _message: &LostMessage) {}
    /// Sets the fault families that are currently active.
    fn set_active_families(&mut self, _families: Vec<Family>) {}
    /// Returns the digest of everything that has happened in the simulated world so far, if it keeps one.
    fn digest(&self) -> Option<u128> {
        None
    }
    /// Returns the node events that appear in the history.
    fn node_events(&self) -> Vec<ServerEvent> {
        Vec::new()
    }
    /// Returns how many messages of each kind were sent, lost, delayed and duplicated.
    fn message_counts(&self) -> Vec<(String, MessageCounts)> {
        Vec::new()
    }
    /// Resets the coverage and returns the events and states recorded so far.
    fn take_coverage(&mut self) -> Coverage {
        Coverage::default()
    }
    /// Sets the time around which a trace that exceeds its limit is kept.
    fn expect_violation(&mut self, _at_us: u64) {}
    /// Removes and returns the trace, which is empty unless tracing is enabled.
    fn take_trace(&mut self) -> TraceLog {
        TraceLog::default()
    }
    /// Returns a message for each simulation limit that the run reached, such as the size of an inbox.
    fn bounds_hit(&self) -> Vec<String> {
        Vec::new()
    }
    /// Returns a one-line description of each server's state, such as its role and ballot.
    fn node_states(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the server and port of a loopback-bound socket that another host tried to reach, if any.
    fn unreachable_port(&self) -> Option<(usize, u16)> {
        None
    }
}
