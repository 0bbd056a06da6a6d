//! The interface through which the nemesis injects faults into the system under test.
//!
//! Each ongoing effect is owned by the fault that caused it, so ending a fault reverts only its own effects. A link
//! stays blocked while *any* fault blocks it, and a server stays paused while any fault pauses it. The interface is
//! protocol-independent and is implemented for the simulated world and for turmoil.

use std::fmt;

use serde::{Deserialize, Serialize};
use squall_model::role::Role;

use super::families::cluster::ClusterChange;
use super::families::disk::DiskEffectSpec;
use super::families::process::DiskLoss;
use super::families::server::ServerFault;
use super::fault_spec::FaultSpec;
use super::planned::FaultId;
use super::target::Target;
use super::trigger::FiredTrigger;
use super::trigger_spec::TriggerSpec;

/// A server or a client, as one end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Endpoint {
    /// A server, by zero-based index. Server 0 is displayed as `n1`.
    Server(usize),
    /// A client, by zero-based index. Client 0 is displayed as `c0`.
    Client(usize),
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server(index) => write!(f, "n{}", index + 1),
            Self::Client(index) => write!(f, "c{index}"),
        }
    }
}

/// One fault's effect on a one-way link. Effects accumulate: each fault may drop a message, and their delays add up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LinkEffectSpec {
    /// The probability that a message is lost, in parts per million.
    pub(crate) loss_ppm: u32,
    /// The probability that a message is duplicated, in parts per million. Each copy is delayed and corrupted
    /// independently.
    pub(crate) duplicate_ppm: u32,
    /// The probability that a message is held back, so that later ones arrive before it, in parts per million.
    pub(crate) reorder_ppm: u32,
    /// The probability that a byte of a message is changed, in parts per million. Its checksum then does not match.
    pub(crate) corrupt_ppm: u32,
    /// The minimum extra message delay, in milliseconds.
    pub(crate) delay_min_ms: u64,
    /// The maximum extra message delay, in milliseconds; at least `delay_min_ms`.
    pub(crate) delay_max_ms: u64,
    /// The message that waits until the fault ends, counted from 1 among those that carry data.
    pub(crate) held_message: Option<u32>,
    /// The affected message kinds, such as `accept` or `heartbeat-ack`. Empty means all.
    pub(crate) kinds: Vec<String>,
}

/// One fault's effect on the TCP streams of a one-way link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamEffect {
    /// Each message arrives in pieces, one per millisecond.
    Slice {
        /// The number of pieces of a message that has enough bytes.
        pieces: u32,
    },
    /// Each connection carries data at a limited rate.
    Bandwidth {
        /// The limit, in bytes per second.
        bytes_per_second: u64,
    },
}

/// A skew applied to a server's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockChangeSpec {
    /// The server's clock is offset by a fixed amount.
    Offset {
        /// The clock offset in milliseconds. Positive is ahead, negative is behind.
        by_ms: i64,
    },
    /// The server's clock runs at the wrong rate, so its skew grows until the fault ends.
    Drift {
        /// The drift rate in parts per million. Negative values slow the clock down.
        ppm: i32,
    },
}

/// The interface through which the nemesis observes the system under test and injects faults.
///
/// Calls take no simulated time. A second call of the same method, for the same fault and the same link or server, replaces
/// the first. Indices are below [`servers`](Self::servers) and [`clients`](Self::clients); other indices may panic.
pub(crate) trait FaultSurface {
    /// Returns the number of servers in the system under test.
    fn servers(&self) -> usize;
    /// Returns the number of clients in the run.
    fn clients(&self) -> usize;
    /// Returns the current leader. If several running servers claim leadership, the highest ballot, term or view wins.
    /// Returns `None` if there is no leader or the system does not report one.
    fn leader(&self) -> Option<usize>;
    /// Returns the server that has `role`, within `group` if given. If there are several, the highest ballot wins.
    /// Returns `None` if there is none or the system does not report roles.
    fn holder(&self, role: Role, group: Option<u32>) -> Option<usize> {
        if role == Role::Leader && group.is_none() { self.leader() } else { None }
    }
    /// Resolves a target to a server. Returns `None` for [`Target::Actor`], which only a fired trigger can resolve.
    fn locate(&self, target: Target) -> Option<usize> {
        target.locate(self.servers(), self.leader(), &|role, group| self.holder(role, group))
    }
    /// Returns true if the server's process is alive, even if it is paused or slow.
    fn is_up(&self, server: usize) -> bool;
    /// Checks that the protocol survives the loss of this server now, with or without its disk.
    ///
    /// # Errors
    ///
    /// Returns the reason why losing the server would exceed the fault model.
    fn may_stop(&self, _server: usize, _loses_disk: bool) -> Result<(), &'static str> {
        Ok(())
    }
    /// Returns true if this system supports the fault.
    fn supports(&self, fault: &FaultSpec) -> bool;
    /// Returns true if the servers emit events that can trigger faults.
    fn emits_events(&self) -> bool {
        false
    }
    /// Announces that a fault begins. `targets` is empty if it affects the whole cluster.
    fn note_fault_begun(&mut self, _id: FaultId, _fault: &FaultSpec, _targets: &[Endpoint]) {}
    /// Announces that a fault has ended.
    fn note_fault_ended(&mut self, _id: FaultId) {}
    /// Arms a fault's trigger.
    fn arm(&mut self, _fault: FaultId, _trigger: &TriggerSpec) {}
    /// Starts an operator fault on a server's machine.
    fn begin_on_machine(&mut self, _id: FaultId, _server: usize, _fault: &ServerFault) {}

    /// Disarms a fault's trigger.
    fn disarm(&mut self, _fault: FaultId) {}
    /// Returns the triggers that fired since the last call, in order, and disarms them.
    fn take_fired(&mut self) -> Vec<FiredTrigger> {
        Vec::new()
    }
    /// The number of events that the fault's armed trigger has counted.
    fn counted_events(&self, _fault: FaultId) -> u32 {
        0
    }
    /// Resumes the server that is blocked at the fault's trigger.
    fn resume(&mut self, _fault: FaultId) {}

    /// Blocks the link from `from` to `to`, including in-flight messages. The other direction is not affected.
    fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint);
    /// Keeps the messages from `from` to `to`, including those in flight, and delivers them when the fault is lifted.
    fn hold(&mut self, _fault: FaultId, _from: Endpoint, _to: Endpoint) {}
    /// Resets the TCP connections that `from` has opened to `to`. Returns false if the system does not support that.
    fn reset(&mut self, _fault: FaultId, _from: Endpoint, _to: Endpoint) -> bool {
        false
    }
    /// Resets the TCP connection that delivers the `nth` message from now on. All links of a fault share one count.
    fn reset_at_message(&mut self, _fault: FaultId, _from: Endpoint, _to: Endpoint, _nth: u32) {}
    /// Applies an effect to the TCP streams from `from` to `to`. Returns false if the system does not support that.
    fn shape(&mut self, _fault: FaultId, _from: Endpoint, _to: Endpoint, _effect: StreamEffect) -> bool {
        false
    }
    /// Applies an effect to the messages from `from` to `to`.
    fn link(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffectSpec);
    /// Crashes a server, unless it is already down. Use [`start`](Self::start) to restart it; [`lift`](Self::lift) does
    /// not.
    fn crash(&mut self, fault: FaultId, server: usize, loss: DiskLoss);
    /// Boots a server from its disk. Does nothing if the server is already running.
    fn start(&mut self, server: usize);
    /// Suspends a server and defers its messages and timers. The pause persists across a crash and restart.
    fn pause(&mut self, _fault: FaultId, _server: usize) {}
    /// Makes a server take `cost_us` microseconds longer for each message and timer.
    fn slow(&mut self, _fault: FaultId, _server: usize, _cost_us: u64) {}
    /// Crashes a client and restarts it immediately, without its state. Its pending operation becomes indeterminate.
    fn crash_client(&mut self, fault: FaultId, client: usize);
    /// Skews a server's clock.
    fn clock(&mut self, _fault: FaultId, _server: usize, _change: ClockChangeSpec) {}
    /// Applies an effect to a server's disk.
    fn disk(&mut self, _fault: FaultId, _server: usize, _effect: DiskEffectSpec) {}
    /// Changes the configuration of a sharded cluster, as its operator would.
    fn administer(&mut self, _fault: FaultId, _change: ClusterChange) {}
    /// Removes all of a fault's ongoing effects on links, servers, clocks and disks.
    fn lift(&mut self, fault: FaultId);
    /// Returns the number of messages and operations that the fault has affected so far.
    fn effective(&self, fault: FaultId) -> u64;
}
