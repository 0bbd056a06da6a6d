//! The released interface of machines, whose events are sentences.

use std::fmt::Debug;
use std::sync::Arc;

use super::faults::encoded_fault;
use super::sentences::happening;
use crate::driven::{Driven, DrivenNode};
use crate::facts::Happening;
use crate::nemesis::{Action, DiskEffect, DiskLoss, Disturbance, Fault, FaultId, ServerFault};
use crate::sim::{MachineNews, ServerMachines};

/// The machines of all nodes, each by its index from 0.
pub trait Machines: Debug + Send + Sync {
    /// Returns true if the fault can happen to these machines.
    fn supports(&self, fault: &Fault) -> bool;

    /// Returns true if a slow node has threads that stall. Otherwise it takes longer for each input.
    fn can_stall(&self) -> bool;

    /// Sets the lasting effects on a disk.
    fn set_disk_effects(&self, server: usize, effects: &[DiskEffect]);

    /// Sets the fault that stalls the threads of a node, with the longest stall in microseconds.
    fn set_stalls(&self, server: usize, stalls: Option<(FaultId, u64)>);

    /// Lets a disk suffer the crash of its node, which has been started so many times and whose programs have ended. Returns a phrase
    /// for each lost change, with the text in its bytes: "bytes 3 to 6 of log: k1 7".
    fn crash(&self, server: usize, starts: u64, loss: DiskLoss) -> Vec<String>;

    /// Damages the disk of a node that is down. Returns the damage in words; `None` if there was nothing to damage.
    fn damage(&self, server: usize, fault: FaultId, effect: DiskEffect) -> Option<String>;

    /// Lets the operator of a server take an action. Returns false if that of this fault has begun already.
    fn begin_action(&self, server: usize, fault: FaultId, action: Action) -> bool;

    /// Ends the time for which the action of a fault keeps a server stopped, if the fault is one.
    fn end_action(&self, server: usize, fault: FaultId);

    /// Returns the server that seems to lead, for servers that do not say so.
    fn likely_leader(&self) -> Option<usize>;

    /// Returns the events on a machine since the last call.
    fn take_report(&self, server: usize) -> MachineReport;
}

/// The events on a machine during one step of its node.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MachineReport {
    /// True if a lasting effect on the disk has changed a call.
    pub is_disk_disturbed: bool,
    /// The first error that such an effect has caused, in words.
    pub disk_error: Option<String>,
    /// The waits of threads that have begun, each as `stall` or `sync`, and in words.
    pub spans: Vec<(&'static str, String)>,
    /// True if a fault has caused one of the stalls.
    pub has_stalled: bool,
    /// The new lines of output, if a trigger may wait for one.
    pub lines: Vec<String>,
    /// True if a sync has begun.
    pub has_begun_sync: bool,
    /// True if it is the first that follows a stall which a fault has caused.
    pub has_synced_after_stall: bool,
    /// True if a sync is in flight at the end of the step.
    pub is_syncing: bool,
    /// True if a file was renamed.
    pub has_renamed: bool,
}

impl<N: DrivenNode> Driven<N> {
    /// Sets the machines on which the nodes run programs, for one run.
    #[doc(hidden)]
    #[must_use]
    pub fn on_machines(self, machines: Arc<dyn Machines>) -> Self {
        self.with_machines(Arc::new(machines))
    }
}

impl ServerMachines for Arc<dyn Machines> {
    fn supports(&self, fault: &Fault) -> bool {
        (**self).supports(fault)
    }

    fn can_stall(&self) -> bool {
        (**self).can_stall()
    }

    fn set_disk_effects(&self, server: usize, effects: &[(FaultId, DiskEffect)]) {
        let effects: Vec<_> = effects.iter().map(|(_, effect)| *effect).collect();
        (**self).set_disk_effects(server, &effects);
    }

    fn set_stalls(&self, server: usize, stalls: Option<(FaultId, u64)>) {
        (**self).set_stalls(server, stalls);
    }

    fn crash(&self, server: usize, starts: u64, loss: DiskLoss) -> Vec<Happening> {
        (**self).crash(server, starts, loss).into_iter().map(|words| happening("lost", words)).collect()
    }

    fn damage(&self, server: usize, fault: FaultId, effect: DiskEffect) -> Option<String> {
        (**self).damage(server, fault, effect)
    }

    fn supports_server_fault(&self, fault: &ServerFault) -> bool {
        (**self).supports(&encoded_fault(Disturbance::Server(fault.clone())))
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

    fn take_news(&self, server: usize) -> MachineNews {
        let MachineReport {
            is_disk_disturbed,
            disk_error,
            spans,
            has_stalled,
            lines,
            has_begun_sync,
            has_synced_after_stall,
            is_syncing,
            has_renamed,
        } = self.take_report(server);
        MachineNews {
            disk_error: disk_error.map(|description| Happening::DiskDamage { description }),
            events: spans.into_iter().map(|(kind, words)| happening(kind, words)).collect(),
            has_unwritten_pages: false,
            has_defect: false,
            is_disk_disturbed,
            has_stalled,
            lines,
            has_begun_sync,
            has_synced_after_stall,
            is_syncing,
            has_renamed,
        }
    }
}
