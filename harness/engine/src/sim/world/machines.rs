//! The machines of nodes that run real programs. Their disks and threads live outside the simulated world, which
//! forwards faults to them and collects their events.
//!
//! A server that gets a disk error may exit deliberately. Its machine is then rebooted when the fault ends, as an
//! operator would do. A server that keeps running becomes a [`Survivor`], which the run watches. A server whose synced
//! data was corrupted may exit in any way, and then stays down.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use squall_checker::ViolationKind;
use squall_model::node::{Input, Micros, NodeId, Output};

use crate::facts::{DiskError, ServerEventKind, TraceEvent, TraceStep};
use crate::nemesis::{
    DiskEffectSpec, DiskLoss, Endpoint, FaultId, FaultSpec, FaultSurface, RENAMED, REPLY_DURING_SYNC,
    SYNC_AFTER_STALL, SYNC_BEGUN, ServerFault, StreamEffect, TriggerPhase,
};
use crate::sim::recorded_world::{Pause, StormSign, Survivor, Timing};

use super::frame::Frame;
use super::schedule::WorldAction;
use super::server::{ReportedEvent, Server};
use super::{World, step_context};

/// The failure kind for a program that exited.
const EXIT: &str = ViolationKind::Exit.name();

/// The machines that the nodes run on, addressed by zero-based index.
pub trait ServerMachines: Debug + Send + Sync {
    /// Returns true if these machines support the fault.
    fn supports(&self, fault: &FaultSpec) -> bool;

    /// Returns true if a slow node is simulated by stalling its threads, rather than by delaying each input.
    fn can_stall(&self) -> bool;

    /// Sets the ongoing fault effects on a server's disk.
    fn set_disk_effects(&self, server: usize, effects: &[(FaultId, DiskEffectSpec)]);

    /// Sets the fault that stalls a node's threads, and the maximum stall duration in microseconds.
    fn set_stalls(&self, server: usize, stalls: Option<(FaultId, u64)>);

    /// Applies a crash to a node's disk after its programs have exited. `starts` is the node's boot count. Returns an
    /// event for each lost change.
    fn crash(&self, server: usize, starts: u64, loss: DiskLoss) -> Vec<ServerEventKind>;

    /// Corrupts the disk of a node that is down. Returns a description, or `None` if there was nothing to corrupt.
    fn corrupt_disk(&self, server: usize, fault: FaultId, effect: DiskEffectSpec) -> Option<String>;

    /// Injects a fault into a server's machine. Returns true if the fault has an effect.
    fn begin(&self, server: usize, id: FaultId, fault: &ServerFault) -> bool;

    /// Resets the TCP connections that `from` has opened to a server, when that server next runs.
    fn reset(&self, _fault: FaultId, _from: Endpoint, _server: usize) {}

    /// Resets the TCP connection that delivers the `nth` message on the links of a fault, of which this is one.
    fn reset_at_message(&self, _fault: FaultId, _link: (Endpoint, Endpoint), _nth: u32) {}

    /// Applies an effect to the TCP streams of a link.
    fn shape(&self, _fault: FaultId, _link: (Endpoint, Endpoint), _effect: StreamEffect) {}

    /// Ends fault `id` on a server's machine, if it is active there.
    fn end(&self, server: usize, id: FaultId);

    /// Returns the most likely leader, for servers that do not report leadership.
    fn likely_leader(&self) -> Option<usize>;

    /// Drains and returns a machine's events since the last call.
    fn take_machine_events(&self, server: usize) -> MachineEvents;
    /// Switches to a new randomness key and latency ranges. This also ends the boot phase that runs share.
    fn set_timing(&self, _timing: Timing) {}
    /// Announces that a server's processes are suspended or resumed. Its kernel keeps running.
    fn set_paused(&self, _server: usize, _is_paused: bool) {}
    /// Returns the time by which every TCP connection with undelivered data will have tried again, and every graceful
    /// shutdown will have ended.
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
    /// Announces that a server's disk may have lost synced data. A wiped disk has lost it all, and loses no more.
    fn note_corruption(&self, _server: usize, _is_wiped: bool) {}
    /// Announces that a fault begins. `targets` is empty if it affects the whole cluster.
    fn note_fault_begun(&self, _id: FaultId, _fault: &FaultSpec, _targets: &[Endpoint]) {}
    /// Announces that a fault has ended.
    fn note_fault_ended(&self, _id: FaultId) {}
    /// Announces that a fault has stopped a server, or cut it off.
    fn note_outage(&self) {}
    /// Announces that the run is about to end in a hang. No step follows.
    fn note_hang(&self) {}
    /// Takes or restores a snapshot if one is due. Returns false if the run must abort and start over.
    fn pause(&self, _pause: Pause) -> bool {
        true
    }
}

/// The events that occurred on a machine while its node executed one step.
#[derive(Clone, Debug, Default)]
pub struct MachineEvents {
    /// True if an ongoing disk fault affected a system call.
    pub is_disk_fault_hit: bool,
    /// The first error that a disk fault caused.
    pub disk_error: Option<ServerEventKind>,
    /// True if the server restarted on files whose fsync failed, so that a power loss will corrupt them.
    pub has_unwritten_pages: bool,
    /// True if a program crashed because of its own bug, which a disk error does not excuse.
    pub has_defect: bool,
    /// True if the server or one of its sidecars has started.
    pub has_started: bool,
    /// The faults that have reset a connection, or cut or delayed its data, once for each time.
    pub connection_faults: Vec<FaultId>,
    /// All other events, such as newly started thread waits.
    pub events: Vec<ServerEventKind>,
    /// True if a fault caused a thread to stall during this step.
    pub has_stalled: bool,
    /// The new output lines. Collected only if a trigger may be waiting for one.
    pub lines: Vec<String>,
    /// The names of events that matter only to triggers, and are not recorded.
    pub trigger_events: Vec<&'static str>,
    /// True if an fsync started.
    pub has_begun_sync: bool,
    /// True if the first fsync after an injected stall started.
    pub has_synced_after_stall: bool,
    /// True if an fsync is in flight at the end of the step.
    pub is_syncing: bool,
    /// True if a file was renamed.
    pub has_renamed: bool,
    /// The signs of a message storm on the links to this server.
    pub storms: Vec<StormSign>,
}

/// The machines in a simulated world, and the active faults on each of them.
#[derive(Debug)]
pub(super) struct MachineFaults {
    pub(super) machines: Arc<dyn ServerMachines>,
    servers: Vec<FaultsOfMachine>,
    /// The signs of a message storm that the run has not collected yet.
    pub(super) storms: Vec<StormSign>,
    /// The active `bandwidth` faults. The machines send what is waiting as soon as one ends.
    pub(super) bandwidth_limits: BTreeSet<FaultId>,
}

/// The maximum number of different disk errors that are recorded per boot.
const DIFFERENT_ERRORS_MAX: usize = 16;

#[derive(Clone, Debug, Default)]
struct FaultsOfMachine {
    disk: Vec<(FaultId, DiskEffectSpec)>,
    stalls: Vec<(FaultId, u64)>,
    /// The active fault that has caused a disk error since the server booted, if any.
    failed_by: Option<FaultId>,
    /// The latest such fault that has ended, and when it did.
    outlived: Option<(FaultId, Micros)>,
    /// The different disk errors that have been recorded since the server booted.
    recorded_errors: Vec<ServerEventKind>,
    /// See the fields of [`Survivor`].
    has_synced: bool,
    failed_at: Micros,
    failed_sync_at: Option<Micros>,
    has_exited: bool,
    /// True if the disk may have lost synced data.
    is_corrupt: bool,
    /// True if the last crash killed only the processes and left the kernel running.
    has_kernel: bool,
}

impl FaultsOfMachine {
    /// Returns true if the server has had a disk error since it booted.
    fn has_had_error(&self) -> bool {
        self.failed_by.is_some() || self.outlived.is_some()
    }

    /// Returns true if a disk error differs from the earlier ones of this boot, and there is room to record it.
    fn note_error(&mut self, error: &ServerEventKind) -> bool {
        let is_new =
            self.recorded_errors.len() < DIFFERENT_ERRORS_MAX && !self.recorded_errors.contains(error);
        self.recorded_errors.extend(is_new.then(|| error.clone()));
        is_new
    }

    /// Records what a step shows about the server's state after a disk error.
    fn observe(&mut self, report: &MachineEvents, now: Micros) {
        // A supervisor or an operator restarts a program without the world seeing its exit.
        self.has_exited |= report.has_started && self.has_had_error();
        self.has_synced |= report.has_begun_sync;
        if report.disk_error.is_some() && self.failed_by.is_none() {
            self.failed_at = now;
        }
        if let Some(ServerEventKind::DiskError(DiskError::FailedSync { .. })) = report.disk_error {
            self.failed_sync_at.get_or_insert(now);
        }
    }
}

impl MachineFaults {
    fn apply(&self, server: usize) {
        let FaultsOfMachine { disk, stalls, .. } = &self.servers[server];
        self.machines.set_disk_effects(server, disk);
        self.machines.set_stalls(server, stalls.iter().copied().max_by_key(|(_, longest_us)| *longest_us));
    }

    /// Records that a server's disk may have lost synced data. Every exemption for a corrupt disk begins here.
    fn note_corruption(&mut self, server: usize, is_wiped: bool) {
        self.servers[server].is_corrupt = true;
        self.machines.note_corruption(server, is_wiped);
    }

    pub(super) fn has_corrupt_disk(&self, server: usize) -> bool {
        self.servers[server].is_corrupt
    }

    /// Returns the servers that have outlived a disk error, unless they are in the middle of another one.
    pub(super) fn survivors(&self) -> impl Iterator<Item = Survivor> {
        let without_error = self.servers.iter().enumerate().filter(|(_, own)| own.failed_by.is_none());
        without_error.filter_map(|(server, own)| {
            let FaultsOfMachine { outlived, has_synced, failed_at, failed_sync_at, has_exited, .. } = *own;
            let (fault, since) = outlived?;
            Some(Survivor { server, fault, since, has_synced, failed_at, failed_sync_at, has_exited })
        })
    }

    /// Turns a kill into a power loss if the server has outlived a failed fsync. Its next process would otherwise trust
    /// cached pages that never reach the disk, which is a fault of its own, `failed-sync-restart`.
    pub(super) fn loss_of_crash(&self, server: usize, planned: DiskLoss) -> DiskLoss {
        let own = &self.servers[server];
        let has_unwritten_pages = own.outlived.is_some() && own.failed_sync_at.is_some();
        if planned == DiskLoss::Nothing && has_unwritten_pages { DiskLoss::Unsynced } else { planned }
    }

    /// Enables thread stalls on a server. Returns false if its machine does not support them.
    pub(super) fn stall(&mut self, fault: FaultId, server: usize, longest_us: u64) -> bool {
        self.servers[server].stalls.push((fault, longest_us));
        self.apply(server);
        self.machines.can_stall()
    }

    /// Applies a crash to a server's machine after its programs have exited. Returns the data loss events.
    pub(super) fn crash(&mut self, server: usize, starts: u64, loss: DiskLoss) -> Vec<ServerEventKind> {
        let own = &mut self.servers[server];
        (own.failed_by, own.outlived, own.has_exited) = (None, None, false);
        own.recorded_errors.clear();
        own.has_kernel = loss == DiskLoss::Nothing;
        if !own.has_kernel {
            own.failed_sync_at = None;
        }
        self.machines.crash(server, starts, loss)
    }
}

impl ReportedEvent for &'static str {
    fn kind(&self) -> &'static str {
        self
    }

    fn describe_notable(&self) -> Option<String> {
        None
    }
}

impl<N: Server> World<N> {
    /// Attaches machines to the world, so that disk faults and slowdowns are forwarded to them.
    pub(crate) fn attach(&mut self, machines: Arc<dyn ServerMachines>) {
        let servers = vec![FaultsOfMachine::default(); self.servers.len()];
        self.machines =
            Some(MachineFaults { machines, servers, storms: Vec::new(), bandwidth_limits: BTreeSet::new() });
    }

    /// Kills a running server's processes and sends the messages that its kernel emits as a result.
    pub(super) fn kill_processes(&mut self, server: usize) {
        let last = self.servers[server].node.as_mut().map(N::kill).unwrap_or_default();
        self.send_for_kernel(server, last);
    }

    /// Makes a node run in the next step, so that it notices a fault on its machine even if it is idle.
    pub(super) fn schedule_machine_wake(&mut self, server: usize) {
        self.schedule.select_host(server);
        self.schedule.push(self.now, WorldAction::WakeMachine(Endpoint::Server(server).into()));
    }

    pub(super) fn wake_machine(&mut self, node: Endpoint) {
        let Endpoint::Server(server) = node else { unreachable!("clients have no machines") };
        let Some(message) = N::wakeup().filter(|_| self.is_up(server)) else { return };
        let input = Input::Message { from: self.servers[server].id, message };
        let outputs = self.servers[server].handle(input, &mut step_context!(self));
        self.handle_server_outputs(server, outputs);
    }

    /// Sends the kernel's response to a message for a server that is down, unless the machine is powered off.
    pub(super) fn refuse(&mut self, server: usize, from: NodeId, message: &N::Message) {
        if self.machines.as_ref().is_some_and(|all| all.servers[server].has_kernel) {
            self.send_for_kernel(
                server,
                N::refusals(message).into_iter().map(|answer| (from, answer)).collect(),
            );
        }
    }

    fn send_for_kernel(&mut self, server: usize, messages: Vec<(NodeId, N::Message)>) {
        let (from, incarnation) = (self.servers[server].id, self.servers[server].incarnation);
        for (to, message) in messages {
            self.schedule.select_host(server);
            self.send(Frame { from, to, incarnation, message });
        }
    }

    /// Applies an effect to the disk of a machine.
    pub(super) fn apply_machine_disk_effect(
        &mut self,
        fault: FaultId,
        server: usize,
        effect: DiskEffectSpec,
    ) {
        let Some(all) = &mut self.machines else { return };
        if effect.takes_synced_data() {
            all.note_corruption(server, effect == DiskEffectSpec::Wipe);
        }
        if !effect.is_corruption() {
            all.servers[server].disk.push((fault, effect));
            all.apply(server);
        } else if let Some(words) = all.machines.corrupt_disk(server, fault, effect) {
            self.fault_effects.push(fault);
            self.add_node_event(server, ServerEventKind::DiskDamage { description: words });
        }
    }

    /// Removes a fault's effects from a machine, and cuts its power if its server has exited after a disk error.
    pub(super) fn lift_from_machine(&mut self, fault: FaultId, server: usize) {
        let Some(all) = &mut self.machines else { return };
        let own = &mut all.servers[server];
        own.disk.retain(|(by, _)| *by != fault);
        own.stalls.retain(|(by, _)| *by != fault);
        let mut is_restart_due = own.failed_by == Some(fault);
        if is_restart_due && !own.has_exited {
            (own.failed_by, own.outlived, own.has_synced) = (None, Some((fault, self.now)), false);
            is_restart_due = false;
        }
        all.apply(server);
        all.machines.end(server, fault);
        if is_restart_due {
            self.crash(fault, server, DiskLoss::Unsynced);
        }
    }

    /// Records a machine's events after a step. If a fault excuses the server's exit, removes the exit from `outputs`
    /// and returns the fault that keeps the server down.
    pub(super) fn process_machine_events(
        &mut self,
        server: usize,
        outputs: &mut Vec<Output<N>>,
    ) -> Option<FaultId> {
        let all = self.machines.as_mut()?;
        let report = all.machines.take_machine_events(server);
        if report.has_unwritten_pages {
            all.note_corruption(server, false);
        }
        all.servers[server].observe(&report, self.now);
        all.storms.extend(report.storms);
        let own = &mut all.servers[server];
        let acting = own.disk.iter().filter(|_| report.is_disk_fault_hit).map(|(fault, _)| *fault);
        let stalling = own.stalls.iter().filter(|_| report.has_stalled).map(|(fault, _)| *fault);
        self.fault_effects.extend(acting.chain(stalling).chain(report.connection_faults));
        let (error, further_error) =
            if own.failed_by.is_none() { (report.disk_error, None) } else { (None, report.disk_error) };
        if error.is_some() {
            own.failed_by =
                own.disk.iter().find(|(_, effect)| effect.causes_errors()).map(|(fault, _)| *fault);
        }
        let failed_by = own.failed_by;
        let may_exit = own.is_corrupt || own.has_had_error() && !report.has_defect;
        let is = |output: &Output<N>, kind| matches!(output, Output::Event(event) if event.kind() == kind);
        let exit = outputs.iter().position(|output| may_exit && is(output, EXIT));
        own.has_exited |= exit.is_some() && own.has_had_error();
        let is_new = error.as_ref().or(further_error.as_ref()).is_some_and(|what| own.note_error(what));
        // Record every failed fsync, or the explanation would claim that the server never called fsync.
        let is_sync =
            |what: &ServerEventKind| matches!(what, ServerEventKind::DiskError(DiskError::FailedSync { .. }));
        if let Some(what) = further_error.filter(|what| is_new || is_sync(what)) {
            self.add_node_event(server, what);
        }
        for what in error.into_iter().chain(report.events) {
            if let ServerEventKind::CrashPoint(call) = &what {
                self.triggers.on_call(server, call);
            }
            self.add_node_event(server, what);
        }
        report.lines.iter().for_each(|line| self.triggers.on_line(server, line));
        for event in &report.trigger_events {
            self.triggers.on_event(server, TriggerPhase::After, event);
        }
        let has_replied = outputs.iter().any(|output| is(output, "reply-sent"));
        let events = [
            (report.has_renamed, RENAMED, "renames a file"),
            (report.has_begun_sync, SYNC_BEGUN, "begins an fsync"),
            (report.has_synced_after_stall, SYNC_AFTER_STALL, "begins an fsync after a stall"),
            (report.is_syncing && has_replied, REPLY_DURING_SYNC, "replies while an fsync is in flight"),
        ];
        for (_, kind, words) in events.into_iter().filter(|(has_happened, ..)| *has_happened) {
            let entry = || TraceEvent { detail: words.into(), words: words.into(), ..TraceEvent::default() };
            self.add_to_trace(TraceStep::Event, self.servers[server].id, kind, entry);
            self.triggers.on_event(server, TriggerPhase::After, &kind);
        }
        if let Output::Event(event) = outputs.remove(exit?) {
            self.add_node_event(
                server,
                ServerEventKind::StoppedByDisk { reason: event.describe_notable().unwrap_or_default() },
            );
        }
        failed_by
    }
}
