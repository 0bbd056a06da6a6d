//! The interface between the nemesis and the system under test: everything that a fault can do to it.
//!
//! Each lasting effect belongs to the fault that caused it, so that the end of a fault undoes exactly its own effects: a
//! link stays cut while *any* fault cuts it, and a server stays paused while any fault pauses it. Implemented by the
//! simulated world and by turmoil. No protocol is known here.

use std::fmt;

use serde::{Deserialize, Serialize};
use squall_model::role::Role;

use super::cue::Cue;
use super::faults::Fault;
use super::faults::cluster::ClusterChange;
use super::faults::process::DiskLoss;
use super::faults::server::ServerFault;
use super::planned::FaultId;
use super::target::Target;
use super::trigger::{FiredTrigger, Trigger};

/// A server or a client, as one end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Endpoint {
    /// The server with this index, from 0. Server 0 is written `n1`.
    Server(usize),
    /// The client with this index, from 0. Client 0 is written `c0`.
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

/// The effect of one fault on the messages of one link, in one direction. The effects of several faults add up: a message
/// must survive each of them, and is delayed by each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkEffect {
    /// The probability that a message is lost, in parts per million.
    pub loss_ppm: u32,
    /// The probability that a message arrives twice, in parts per million. Each copy is delayed and corrupted on its own.
    pub duplicate_ppm: u32,
    /// The probability that a message is held back, so that later ones arrive before it, in parts per million.
    pub reorder_ppm: u32,
    /// The probability that a byte of a message is changed, in parts per million. Its checksum then does not match.
    pub corrupt_ppm: u32,
    /// The least extra delay of a message, in milliseconds.
    pub delay_min_ms: u64,
    /// The greatest extra delay of a message, in milliseconds; at least `delay_min_ms`.
    pub delay_max_ms: u64,
    /// The kinds of messages that are affected, as the protocol names them: `accept`, `heartbeat-ack`. Empty: all kinds.
    pub kinds: Vec<String>,
}

/// An error of a server's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockChange {
    /// The server's clock is wrong by a fixed amount.
    Offset {
        /// The time by which the clock is ahead, in milliseconds. Negative: behind.
        by_ms: i64,
    },
    /// The server's clock runs at a wrong rate, so that its error grows until the fault ends.
    Drift {
        /// The error of the rate, in parts per million. Negative: too slow.
        ppm: i32,
    },
}

/// An effect on a server's disk. The first four last until the fault ends. The others happen once, to a server that is
/// down, and show when it boots again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskEffect {
    /// Every sync of the disk takes longer.
    SlowSync {
        /// The extra time of each sync, in milliseconds.
        delay_ms: u64,
    },
    /// Every sync fails and stops the server, which stays down.
    FailedSync,
    /// Every sync reports success and keeps nothing: a crash loses the records that it covered.
    LyingSync,
    /// Every write fails and stops the server, which stays down.
    Full,
    /// One bit of a record that was synced flips.
    BitFlip,
    /// The last synced records are lost.
    Truncate {
        /// The greatest number of records that are lost.
        records: u32,
    },
    /// All records of the disk are lost.
    Wipe,
}

impl DiskEffect {
    /// Returns true if the server may lose data after its sync has reported success.
    pub fn takes_synced_data(self) -> bool {
        match self {
            Self::LyingSync | Self::BitFlip | Self::Truncate { .. } | Self::Wipe => true,
            Self::SlowSync { .. } | Self::FailedSync | Self::Full => false,
        }
    }
}

/// The system under test, as the nemesis observes and changes it.
///
/// Calls take no simulated time. A second call of the same method, for the same fault and the same link or server, replaces
/// the first. Indices are below [`servers`](Self::servers) and [`clients`](Self::clients); other indices may panic.
pub trait Surface {
    /// Returns the number of servers in the system under test.
    fn servers(&self) -> usize;
    /// Returns the number of clients in the run.
    fn clients(&self) -> usize;
    /// The leader. If several servers that are up consider themselves leader, the one with the highest ballot, term or
    /// view. `None` if there is no leader, or the system does not report it.
    fn leader(&self) -> Option<usize>;
    /// The server that plays this role, in this group if one is given. If several do, the one with the highest ballot.
    /// `None` if there is none, or the system does not report roles.
    fn holder(&self, role: Role, group: Option<u32>) -> Option<usize> {
        if role == Role::Leader && group.is_none() { self.leader() } else { None }
    }
    /// The server behind a target now. `None` for [`Target::Actor`], which only a fired trigger knows.
    fn locate(&self, target: Target) -> Option<usize> {
        let leader = self.leader();
        match target {
            Target::Server(server) => Some(server as usize),
            Target::Leader => leader,
            Target::Follower(nth) => {
                let others: Vec<usize> = (0..self.servers()).filter(|other| Some(*other) != leader).collect();
                (!others.is_empty()).then(|| others[nth as usize % others.len()])
            }
            Target::Role { role, group } => self.holder(role, group),
            Target::Actor => None,
        }
    }
    /// Returns true if the server's process runs. A paused or slow process runs.
    fn is_up(&self, server: usize) -> bool;
    /// Checks that the protocol survives the loss of this server now, with or without its disk.
    ///
    /// # Errors
    ///
    /// The reason why the loss would leave the fault model, in words.
    fn may_stop(&self, _server: usize, _loses_disk: bool) -> Result<(), &'static str> {
        Ok(())
    }
    /// Returns true if this system can carry out the fault.
    fn supports(&self, fault: &Fault) -> bool;
    /// Returns true if servers emit events for which triggers can wait.
    fn emits_events(&self) -> bool {
        false
    }
    /// Begins to wait for the event of a fault's trigger.
    fn arm(&mut self, _fault: FaultId, _trigger: &Trigger) {}
    /// Begins to wait for the cue of a fault. A surface that knows only triggers gets it as one.
    #[doc(hidden)]
    fn await_cue(&mut self, fault: FaultId, cue: &Cue) {
        self.arm(fault, &cue.clone().into());
    }

    /// Returns true if the machines of this system can carry out a fault of servers.
    #[doc(hidden)]
    fn supports_on_machine(&self, _fault: &ServerFault) -> bool {
        false
    }

    /// Lets the machine of a server begin a fault.
    #[doc(hidden)]
    fn begin_on_machine(&mut self, _id: FaultId, _server: usize, _fault: &ServerFault) {}

    /// Stops waiting for the event of a fault's trigger.
    fn disarm(&mut self, _fault: FaultId) {}
    /// Returns the triggers that fired since the last call, in order, and disarms them.
    fn take_fired(&mut self) -> Vec<FiredTrigger> {
        Vec::new()
    }
    /// The number of events that the fault's armed trigger has counted.
    fn let_pass(&self, _fault: FaultId) -> u32 {
        0
    }
    /// Lets the server go on that waits at the moment of the fault's trigger.
    fn let_go(&mut self, _fault: FaultId) {}

    /// Cuts the link from `from` to `to`, also for messages that are under way. The other direction is not affected.
    fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint);
    /// Applies an effect to the messages from `from` to `to`.
    fn link(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffect);
    /// Crashes a server. Has no effect on one that is down. [`lift`](Self::lift) does not restart it, only
    /// [`start`](Self::start) does.
    fn crash(&mut self, fault: FaultId, server: usize, loss: DiskLoss);
    /// Boots a server from its disk. Has no effect on one that is up.
    fn start(&mut self, server: usize);
    /// Suspends a server: its messages and timers wait. It stays paused after a crash and restart.
    fn pause(&mut self, _fault: FaultId, _server: usize) {}
    /// Makes a server take `cost_us` microseconds longer for each message and timer.
    fn slow(&mut self, _fault: FaultId, _server: usize, _cost_us: u64) {}
    /// Crashes a client and starts it again at once, without its memory. The result of its pending operation is unknown.
    fn crash_client(&mut self, fault: FaultId, client: usize);
    /// Makes a server's clock wrong.
    fn clock(&mut self, _fault: FaultId, _server: usize, _change: ClockChange) {}
    /// Applies an effect to a server's disk.
    fn disk(&mut self, _fault: FaultId, _server: usize, _effect: DiskEffect) {}
    /// Changes the configuration of a sharded cluster, as its operator would.
    fn administer(&mut self, _fault: FaultId, _change: ClusterChange) {}
    /// Ends all lasting effects of a fault, on links, servers, clocks and disks.
    fn lift(&mut self, fault: FaultId);
    /// The number of messages and operations that the fault has changed since the start of the run.
    fn effective(&self, fault: FaultId) -> u64;
}
