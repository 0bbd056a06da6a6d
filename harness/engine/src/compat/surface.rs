//! The stable fault-injection interface, which users implement, and its adapter to the internal one.

use squall_model::role::Role;

use super::fault_conversions::is_stable;
use crate::nemesis::{
    ClockChangeSpec, ClusterChange, DiskEffectSpec, DiskLoss, Endpoint, Fault, FaultId, FaultSpec,
    FaultSurface, FiredTrigger, LinkEffectSpec, Target, Trigger, TriggerSpec,
};

/// One fault's effect on a one-way link. Effects accumulate: each fault may drop a message, and their delays add up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkEffect {
    /// The probability that a message is lost, in parts per million.
    pub loss_ppm: u32,
    /// The probability that a message is duplicated, in parts per million. Each copy is delayed and corrupted
    /// independently.
    pub duplicate_ppm: u32,
    /// The probability that a message is held back, so that later ones arrive before it, in parts per million.
    pub reorder_ppm: u32,
    /// The probability that a byte of a message is changed, in parts per million. Its checksum then does not match.
    pub corrupt_ppm: u32,
    /// The minimum extra message delay, in milliseconds.
    pub delay_min_ms: u64,
    /// The maximum extra message delay, in milliseconds; at least `delay_min_ms`.
    pub delay_max_ms: u64,
    /// The affected message kinds, such as `accept` or `heartbeat-ack`. Empty means all.
    pub kinds: Vec<String>,
}

/// A skew applied to a server's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockChange {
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

/// An effect on a server's disk. The first four variants last until the fault ends. The others are applied once, while
/// the server is down, and become visible when it reboots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskEffect {
    /// Every fsync takes longer.
    SlowSync {
        /// The extra latency of each fsync, in milliseconds.
        delay_ms: u64,
    },
    /// Fsyncs fail with an I/O error. Built-in servers and sans-IO nodes stop instead, and stay down.
    FailedSync,
    /// Every fsync reports success without making data durable, so a crash loses the records that it covered.
    LyingSync,
    /// Writes fail with `ENOSPC`. Built-in servers and sans-IO nodes stop instead, and stay down.
    Full,
    /// One bit of a record that was synced flips.
    BitFlip,
    /// The last synced records are lost.
    Truncate {
        /// The maximum number of records to lose.
        records: u32,
    },
    /// All records of the disk are lost.
    Wipe,
}

impl DiskEffect {
    /// Returns true if the server may lose data after a successful fsync.
    pub fn takes_synced_data(self) -> bool {
        match self {
            Self::LyingSync | Self::BitFlip | Self::Truncate { .. } | Self::Wipe => true,
            Self::SlowSync { .. } | Self::FailedSync | Self::Full => false,
        }
    }

    /// Converts an effect of a fault that has a stable variant.
    pub(super) fn of(effect: DiskEffectSpec) -> Self {
        match effect {
            DiskEffectSpec::SlowSync { delay_ms } => Self::SlowSync { delay_ms },
            DiskEffectSpec::FailedSync => Self::FailedSync,
            DiskEffectSpec::LyingSync => Self::LyingSync,
            DiskEffectSpec::Full => Self::Full,
            DiskEffectSpec::BitFlip => Self::BitFlip,
            DiskEffectSpec::Truncate { records } => Self::Truncate { records },
            DiskEffectSpec::Wipe => Self::Wipe,
            #[allow(
                clippy::allow_attributes,
                unreachable_patterns,
                reason = "a new effect needs no change here"
            )]
            newer => unreachable!("a stable interface supports no fault with the effect {newer:?}"),
        }
    }
}

/// The interface through which the nemesis observes the system under test and injects faults.
///
/// Calls take no simulated time. A second call of the same method, for the same fault and the same link or server, replaces
/// the first. Indices are below [`servers`](Self::servers) and [`clients`](Self::clients); other indices may panic.
pub trait Surface {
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
    fn supports(&self, fault: &Fault) -> bool;
    /// Returns true if the servers emit events that can trigger faults.
    fn emits_events(&self) -> bool {
        false
    }
    /// Arms a fault's trigger.
    fn arm(&mut self, _fault: FaultId, _trigger: &Trigger) {}
    /// Disarms a fault's trigger.
    fn disarm(&mut self, _fault: FaultId) {}
    /// Returns the triggers that fired since the last call, in order, and disarms them.
    fn take_fired(&mut self) -> Vec<FiredTrigger> {
        Vec::new()
    }
    /// The number of events that the fault's armed trigger has counted.
    fn let_pass(&self, _fault: FaultId) -> u32 {
        0
    }
    /// Resumes the server that is blocked at the fault's trigger.
    fn let_go(&mut self, _fault: FaultId) {}

    /// Blocks the link from `from` to `to`, including in-flight messages. The other direction is not affected.
    fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint);
    /// Applies an effect to the messages from `from` to `to`.
    fn link(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffect);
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
    fn clock(&mut self, _fault: FaultId, _server: usize, _change: ClockChange) {}
    /// Applies an effect to a server's disk.
    fn disk(&mut self, _fault: FaultId, _server: usize, _effect: DiskEffect) {}
    /// Changes the configuration of a sharded cluster, as its operator would.
    fn administer(&mut self, _fault: FaultId, _change: ClusterChange) {}
    /// Removes all of a fault's ongoing effects on links, servers, clocks and disks.
    fn lift(&mut self, fault: FaultId);
    /// Returns the number of messages and operations that the fault has affected so far.
    fn effective(&self, fault: FaultId) -> u64;
}

/// Presents a user's [`Surface`] to the nemesis. It supports only the faults that have a stable variant.
pub(super) struct UserSurface<'a>(pub(super) &'a mut dyn Surface);

impl FaultSurface for UserSurface<'_> {
    fn supports(&self, fault: &FaultSpec) -> bool {
        is_stable(fault) && self.0.supports(&fault.clone().into())
    }

    fn link(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffectSpec) {
        let LinkEffectSpec {
            loss_ppm,
            duplicate_ppm,
            reorder_ppm,
            corrupt_ppm,
            delay_min_ms,
            delay_max_ms,
            ..
        } = *effect;
        let kinds = effect.kinds.clone();
        let effect = LinkEffect {
            loss_ppm,
            duplicate_ppm,
            reorder_ppm,
            corrupt_ppm,
            delay_min_ms,
            delay_max_ms,
            kinds,
        };
        self.0.link(fault, from, to, &effect);
    }

    fn clock(&mut self, fault: FaultId, server: usize, change: ClockChangeSpec) {
        let change = match change {
            ClockChangeSpec::Offset { by_ms } => ClockChange::Offset { by_ms },
            ClockChangeSpec::Drift { ppm } => ClockChange::Drift { ppm },
        };
        self.0.clock(fault, server, change);
    }

    fn disk(&mut self, fault: FaultId, server: usize, effect: DiskEffectSpec) {
        self.0.disk(fault, server, DiskEffect::of(effect));
    }

    fn servers(&self) -> usize {
        self.0.servers()
    }

    fn clients(&self) -> usize {
        self.0.clients()
    }

    fn leader(&self) -> Option<usize> {
        self.0.leader()
    }

    fn holder(&self, role: Role, group: Option<u32>) -> Option<usize> {
        self.0.holder(role, group)
    }

    fn locate(&self, target: Target) -> Option<usize> {
        self.0.locate(target)
    }

    fn is_up(&self, server: usize) -> bool {
        self.0.is_up(server)
    }

    fn may_stop(&self, server: usize, loses_disk: bool) -> Result<(), &'static str> {
        self.0.may_stop(server, loses_disk)
    }

    fn emits_events(&self) -> bool {
        self.0.emits_events()
    }

    fn arm(&mut self, fault: FaultId, trigger: &TriggerSpec) {
        self.0.arm(fault, &trigger.clone().into());
    }

    fn disarm(&mut self, fault: FaultId) {
        self.0.disarm(fault);
    }

    fn take_fired(&mut self) -> Vec<FiredTrigger> {
        self.0.take_fired()
    }

    fn counted_events(&self, fault: FaultId) -> u32 {
        self.0.let_pass(fault)
    }

    fn resume(&mut self, fault: FaultId) {
        self.0.let_go(fault);
    }

    fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        self.0.cut(fault, from, to);
    }

    fn crash(&mut self, fault: FaultId, server: usize, loss: DiskLoss) {
        self.0.crash(fault, server, loss);
    }

    fn start(&mut self, server: usize) {
        self.0.start(server);
    }

    fn pause(&mut self, fault: FaultId, server: usize) {
        self.0.pause(fault, server);
    }

    fn slow(&mut self, fault: FaultId, server: usize, cost_us: u64) {
        self.0.slow(fault, server, cost_us);
    }

    fn crash_client(&mut self, fault: FaultId, client: usize) {
        self.0.crash_client(fault, client);
    }

    fn administer(&mut self, fault: FaultId, change: ClusterChange) {
        self.0.administer(fault, change);
    }

    fn lift(&mut self, fault: FaultId) {
        self.0.lift(fault);
    }

    fn effective(&self, fault: FaultId) -> u64 {
        self.0.effective(fault)
    }
}
