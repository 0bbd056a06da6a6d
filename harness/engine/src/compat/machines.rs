//! The stable machine interface, which reports events as strings.

use std::fmt::Debug;
use std::sync::Arc;

use super::fault_conversions::is_stable;
use super::sentences::event_kind;
use crate::facts::ServerEventKind;
use crate::nemesis::{Action, DiskEffect, DiskEffectSpec, DiskLoss, Fault, FaultId, FaultSpec, ServerFault};
use crate::sans_io::{SansIo, SansIoNode};
use crate::sim::{MachineEvents, ServerMachines};

/// The machines that the nodes run on, addressed by zero-based index.
pub trait Machines: Debug + Send + Sync {
    /// Returns true if these machines support the fault.
    fn supports(&self, fault: &Fault) -> bool;

    /// Returns true if a slow node is simulated by stalling its threads, rather than by delaying each input.
    fn can_stall(&self) -> bool;

    /// Sets the ongoing fault effects on a server's disk.
    fn set_disk_effects(&self, server: usize, effects: &[DiskEffect]);

    /// Sets the fault that stalls a node's threads, and the maximum stall duration in microseconds.
    fn set_stalls(&self, server: usize, stalls: Option<(FaultId, u64)>);

    /// Applies a crash to a node's disk after its programs have exited. `starts` is the node's boot count. Returns a
    /// description of each lost change, including any text in the lost bytes: "bytes 3 to 6 of log: k1 7".
    fn crash(&self, server: usize, starts: u64, loss: DiskLoss) -> Vec<String>;

    /// Corrupts the disk of a node that is down. Returns a description, or `None` if there was nothing to corrupt.
    fn damage(&self, server: usize, fault: FaultId, effect: DiskEffect) -> Option<String>;

    /// Starts an operator action on a server. Returns false if this fault's action has already started.
    fn begin_action(&self, server: usize, fault: FaultId, action: Action) -> bool;

    /// Releases a server that an operator action keeps stopped. Does nothing for other faults.
    fn end_action(&self, server: usize, fault: FaultId);

    /// Returns the most likely leader, for servers that do not report leadership.
    fn likely_leader(&self) -> Option<usize>;

    /// Drains and returns a machine's events since the last call.
    fn take_report(&self, server: usize) -> MachineReport;
}

/// The events that occurred on a machine while its node executed one step.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MachineReport {
    /// True if an ongoing disk fault affected a system call.
    pub is_disk_fault_hit: bool,
    /// A description of the first error that a disk fault caused.
    pub disk_error: Option<String>,
    /// The thread waits that started, as pairs of a kind (`stall` or `sync`) and a description.
    pub spans: Vec<(&'static str, String)>,
    /// True if a fault caused a thread to stall during this step.
    pub has_stalled: bool,
    /// The new output lines. Collected only if a trigger may be waiting for one.
    pub lines: Vec<String>,
    /// True if an fsync started.
    pub has_begun_sync: bool,
    /// True if the first fsync after an injected stall started.
    pub has_synced_after_stall: bool,
    /// True if an fsync is in flight at the end of the step.
    pub is_syncing: bool,
    /// True if a file was renamed.
    pub has_renamed: bool,
}

impl<N: SansIoNode> SansIo<N> {
    /// Sets the machines that execute the nodes' programs. The machines are used for a single run.
    #[doc(hidden)]
    #[must_use]
    pub fn on_machines(self, machines: Arc<dyn Machines>) -> Self {
        self.with_machines(Arc::new(machines))
    }
}

impl ServerMachines for Arc<dyn Machines> {
    fn supports(&self, fault: &FaultSpec) -> bool {
        let is_known = is_stable(fault) || matches!(fault, FaultSpec::Server(_));
        is_known && (**self).supports(&fault.clone().into())
    }

    fn can_stall(&self) -> bool {
        (**self).can_stall()
    }

    fn set_disk_effects(&self, server: usize, effects: &[(FaultId, DiskEffectSpec)]) {
        let effects: Vec<_> = effects.iter().map(|(_, effect)| DiskEffect::of(*effect)).collect();
        (**self).set_disk_effects(server, &effects);
    }

    fn set_stalls(&self, server: usize, stalls: Option<(FaultId, u64)>) {
        (**self).set_stalls(server, stalls);
    }

    fn crash(&self, server: usize, starts: u64, loss: DiskLoss) -> Vec<ServerEventKind> {
        (**self).crash(server, starts, loss).into_iter().map(|words| event_kind("lost", words)).collect()
    }

    fn corrupt_disk(&self, server: usize, fault: FaultId, effect: DiskEffectSpec) -> Option<String> {
        (**self).damage(server, fault, DiskEffect::of(effect))
    }

    fn begin(&self, server: usize, id: FaultId, fault: &ServerFault) -> bool {
        fault.action().is_some_and(|action| self.begin_action(server, id, action))
    }

    fn end(&self, server: usize, id: FaultId) {
        self.end_action(server, id);
    }

    fn likely_leader(&self) -> Option<usize> {
        (**self).likely_leader()
    }

    fn take_machine_events(&self, server: usize) -> MachineEvents {
        let MachineReport {
            is_disk_fault_hit,
            disk_error,
            spans,
            has_stalled,
            lines,
            has_begun_sync,
            has_synced_after_stall,
            is_syncing,
            has_renamed,
        } = self.take_report(server);
        MachineEvents {
            storms: Vec::new(),
            resets: Vec::new(),
            trigger_events: Vec::new(),
            disk_error: disk_error.map(|description| ServerEventKind::DiskDamage { description }),
            events: spans.into_iter().map(|(kind, words)| event_kind(kind, words)).collect(),
            has_unwritten_pages: false,
            has_defect: false,
            has_started: false,
            is_disk_fault_hit,
            has_stalled,
            lines,
            has_begun_sync,
            has_synced_after_stall,
            is_syncing,
            has_renamed,
        }
    }
}
