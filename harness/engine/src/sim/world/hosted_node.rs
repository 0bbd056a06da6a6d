//! A simulated node with its disk, clock, timers and inbox.
//!
//! A node's outputs are released in step order, and only once the records of their step and all earlier steps are
//! durable. This module is the only place that enforces this rule. Without it, a crash could not lose unsynced state,
//! and the simulation would miss half of all storage bugs.

use std::collections::VecDeque;

use squall_model::explored::name_of;
use squall_model::node::{
    Effects, Input, Micros, Node, NodeId, Output, Stored, SyncRequest, TimerChange, Write,
};
#[cfg(feature = "built-in")]
use squall_model::running::RunningNode;
use squall_workloads::Decide;

use crate::facts::Prompt;
use crate::nemesis::{DiskEffectSpec, DiskLoss, Endpoint, FaultId, TriggerPhase};

use super::armed_triggers::ArmedTriggers;
use super::disk::{Disk, DiskFailed};
use super::schedule::{Schedule, WorldAction};
use super::server::{HostableNode, RecordCodec};
use super::timers::Timers;
use crate::sim::clock::Clock;

/// The maximum number of inputs queued for a paused or busy node. Like a socket buffer, the inbox drops the rest.
const INBOX_MAX: usize = 4_096;
/// The delay before restarting a node that stopped because its disk was full.
const RESTART_AFTER: Micros = Micros::from_millis(700);

/// The parts of the simulated world that a node needs to handle an input.
#[derive(Debug)]
pub(crate) struct StepContext<'a, M> {
    pub(crate) now: Micros,
    pub(crate) decide: &'a Decide,
    pub(crate) schedule: &'a mut Schedule<M>,
    /// The minimum and maximum fsync latency in the absence of faults, in milliseconds.
    pub(crate) sync_ms: (u64, u64),
    /// Collects a fault's id each time the fault affects the timing or result of an action.
    pub(crate) fault_effects: &'a mut Vec<FaultId>,
    pub(crate) triggers: &'a mut ArmedTriggers,
    /// The length of the trace, if it records the prompt of each output.
    pub(crate) trace_length: Option<usize>,
}

/// The outputs of one step, held until the preceding records are durable.
#[derive(Debug)]
struct HeldOutputs<N: Node> {
    /// The number of writes that must be durable before the outputs are released.
    writes: u64,
    outputs: Vec<Output<N>>,
    /// True if this step's events have been passed to the `before send` triggers.
    is_announced: bool,
}

/// A node of the simulation, running or down.
#[derive(Debug)]
pub(crate) struct HostedNode<N: HostableNode> {
    pub(crate) id: NodeId,
    endpoint: Endpoint,
    pub(crate) config: N::Config,
    /// The state of the node; `None` while it is down.
    pub(crate) node: Option<N>,
    /// The number of times that the node has been started.
    pub(crate) incarnation: u64,
    pub(crate) disk: Disk,
    codec: N::Codec,
    /// A buffer in which records are encoded.
    scratch: Vec<u8>,
    pub(crate) clock: Clock,
    timers: Timers<N::Timer>,
    inbox: VecDeque<(Input<N>, Option<Prompt>)>,
    /// True if no input may overtake those in the inbox, as ordered links guarantee.
    pub(crate) keeps_order: bool,
    /// The faults that pause the node.
    pub(crate) paused_by: Vec<FaultId>,
    /// True while the fault model protects the node, so that active faults do not affect it.
    pub(crate) is_protected: bool,
    /// The fault whose trigger halted this node mid-step. The node handles no input until the nemesis has acted.
    pub(crate) halted_by: Option<FaultId>,
    /// The extra processing time per input that each fault adds.
    pub(crate) input_delays: Vec<(FaultId, Micros)>,
    /// The extra fsync latency from each fault, in milliseconds.
    pub(crate) sync_delays_ms: Vec<(FaultId, u64)>,
    /// The active disk faults.
    pub(crate) disk_faults: Vec<(FaultId, DiskEffectSpec)>,
    /// The fault that crashed the node.
    pub(crate) crashed_by: Option<FaultId>,
    busy_until: Micros,
    held: VecDeque<HeldOutputs<N>>,
    /// In a traced run, the prompts of a server's outputs that the world has not handled yet, in their order.
    prompts: VecDeque<Option<Prompt>>,
    /// Empty effect buffers, kept so that the next step can reuse their allocations.
    spare: Effects<N>,
    /// The number of writes since the node was started.
    writes: u64,
    /// The number of writes for which the node has requested an fsync.
    requested_writes: u64,
    /// The number of writes that must be durable before further outputs are released.
    awaited_writes: u64,
    durable_writes: u64,
    /// The number of writes that will be durable when the in-flight fsync completes.
    syncing_writes: Option<u64>,
    /// True if the node requests fsyncs explicitly. An fsync then covers only the writes before the request, so a node
    /// that assumes more can lose data. Otherwise, outputs always wait for all of the node's writes.
    requests_syncs: bool,
    /// Timers that fire on durability, each with the number of writes that it waits for.
    timers_after_sync: Vec<(u64, N::Timer)>,
    /// The number of inputs that were dropped because the inbox was full.
    pub(crate) dropped_inputs: u64,
    /// The number of failed writes and fsyncs.
    pub(crate) disk_failures: u64,
}

impl<N: HostableNode> HostedNode<N> {
    /// Creates a node that is not running yet.
    pub(crate) fn new(id: NodeId, endpoint: Endpoint, config: N::Config, disk: Disk) -> Self {
        Self {
            id,
            endpoint,
            config,
            node: None,
            incarnation: 0,
            disk,
            codec: N::Codec::default(),
            scratch: Vec::new(),
            clock: Clock::default(),
            timers: Timers::new(),
            inbox: VecDeque::new(),
            keeps_order: false,
            paused_by: Vec::new(),
            is_protected: false,
            halted_by: None,
            input_delays: Vec::new(),
            sync_delays_ms: Vec::new(),
            disk_faults: Vec::new(),
            crashed_by: None,
            busy_until: Micros(0),
            held: VecDeque::new(),
            prompts: VecDeque::new(),
            spare: Effects::new(),
            writes: 0,
            requested_writes: 0,
            awaited_writes: 0,
            durable_writes: 0,
            syncing_writes: None,
            requests_syncs: false,
            timers_after_sync: Vec::new(),
            dropped_inputs: 0,
            disk_failures: 0,
        }
    }

    /// Writes the initial records to disk before the first boot.
    pub(crate) fn provision(&mut self, records: &[N::Record]) {
        assert_eq!(self.incarnation, 0, "a disk is provisioned once, before the first start");
        for record in records {
            let bytes = encode(&mut self.codec, record);
            self.disk.append(&bytes).expect("an empty disk holds its identity");
        }
        if !records.is_empty() {
            self.disk.sync().expect("an empty disk can be synced");
        }
    }

    /// Boots the node from its disk. Returns the outputs that are ready to send.
    pub(crate) fn boot(&mut self, context: &mut StepContext<'_, N::Message>) -> Vec<Output<N>> {
        assert!(self.node.is_none(), "{} is already running", self.id);
        self.incarnation += 1;
        self.crashed_by = None;
        self.busy_until = context.now;
        let codec = &self.codec;
        let stored: Vec<Stored<N::Record>> =
            self.disk.open().into_iter().map(|stored| decode(codec, stored)).collect();
        let mut effects = Effects::new();
        self.node = Some(N::boot(&self.config, self.incarnation, &stored, &mut effects));
        self.apply(effects, None, context)
    }

    /// Crashes the node. The random loss of unsynced records is keyed by (node, incarnation).
    pub(crate) fn crash(&mut self, loss: DiskLoss, decide: &Decide) {
        self.node = None;
        self.timers.clear();
        self.inbox.clear();
        self.held.clear();
        self.prompts.clear();
        self.halted_by = None;
        self.writes = 0;
        self.requested_writes = 0;
        self.awaited_writes = 0;
        self.durable_writes = 0;
        self.syncing_writes = None;
        self.timers_after_sync.clear();
        let mut draw = decide.at("crash", &[u64::from(self.id.0), self.incarnation]);
        self.disk.crash(loss, |choices| draw.below(choices));
    }

    /// Passes an input to the node, or queues it if the node is paused or busy.
    pub(crate) fn handle(
        &mut self,
        input: Input<N>,
        context: &mut StepContext<'_, N::Message>,
    ) -> Vec<Output<N>> {
        if self.node.is_none() {
            context.fault_effects.extend(self.crashed_by);
            return Vec::new();
        }
        let prompt = match input {
            // The world has just traced the message's arrival.
            Input::Message { .. } => {
                context.trace_length.and_then(|length| length.checked_sub(1)).map(Prompt::Message)
            }
            Input::Timer(_) => Some(Prompt::Timer),
            Input::Invoke(_) => None,
        };
        if !self.can_run() || context.now < self.busy_until {
            context
                .fault_effects
                .extend(self.paused_by.first().or(self.input_delays.first().map(|(fault, _)| fault)));
            if self.inbox.len() < INBOX_MAX {
                self.inbox.push_back((input, prompt));
            } else {
                self.dropped_inputs += 1;
            }
            return Vec::new();
        }
        if self.keeps_order && !self.inbox.is_empty() {
            self.inbox.push_back((input, prompt));
            return self.wake(context);
        }
        self.step(input, prompt, context)
    }

    /// Removes and returns the prompt of the next output.
    pub(crate) fn take_prompt(&mut self) -> Option<Prompt> {
        self.prompts.pop_front().flatten()
    }

    pub(crate) fn has_waiting_inputs(&self) -> bool {
        !self.inbox.is_empty()
    }

    /// Processes the queued inputs once the node is neither paused nor busy.
    pub(crate) fn wake(&mut self, context: &mut StepContext<'_, N::Message>) -> Vec<Output<N>> {
        if self.node.is_none() || !self.can_run() {
            return Vec::new();
        }
        let mut outputs = self.release(context);
        while context.now >= self.busy_until && self.can_run() {
            let Some((input, prompt)) = self.inbox.pop_front() else { break };
            outputs.extend(self.step(input, prompt, context));
            if self.node.is_none() {
                break;
            }
        }
        outputs
    }

    fn step(
        &mut self,
        input: Input<N>,
        prompt: Option<Prompt>,
        context: &mut StepContext<'_, N::Message>,
    ) -> Vec<Output<N>> {
        let cost: u64 = self.input_delays.iter().filter(|_| !self.is_protected).map(|(_, cost)| cost.0).sum();
        if cost > 0 {
            self.busy_until = Micros(context.now.0 + cost);
            context.schedule.push(self.busy_until, WorldAction::Wake(self.endpoint.into()));
        }
        let node_time = self.clock.node_time(context.now);
        let mut effects = std::mem::take(&mut self.spare);
        effects.clock_jumps_us = self.clock.jumps_us();
        self.node.as_mut().expect("only running nodes step").on(&self.config, node_time, input, &mut effects);
        self.apply(effects, prompt, context)
    }

    /// Recycles an output buffer, so that a later step can reuse its allocation.
    pub(crate) fn recycle(&mut self, mut outputs: Vec<Output<N>>) {
        outputs.clear();
        if outputs.capacity() > self.spare.outputs.capacity() {
            self.spare.outputs = outputs;
        }
    }

    /// Applies the active faults to the disk, unless the fault model currently protects the node.
    pub(crate) fn apply_disk_faults(&mut self) {
        let effects = if self.is_protected { &[] } else { self.disk_faults.as_slice() };
        self.disk.set_faults(DiskEffectSpec::conditions(effects));
    }

    /// Returns the timer for a scheduled expiration, or `None` if it was cancelled or re-armed.
    pub(crate) fn fire_timer(
        &mut self,
        number: u64,
        schedule: &mut Schedule<N::Message>,
    ) -> Option<N::Timer> {
        self.timers.fire(number, self.endpoint, schedule)
    }

    /// Fires the armed timer with this name now. Returns `None` if it is not armed.
    pub(crate) fn fire_timer_named(&mut self, name: &str) -> Option<N::Timer> {
        self.timers.fire_now(|timer| name_of(timer) == name)
    }

    /// Completes an fsync that `incarnation` started. Returns the outputs that are ready to send.
    pub(crate) fn finish_sync(
        &mut self,
        incarnation: u64,
        context: &mut StepContext<'_, N::Message>,
    ) -> Vec<Output<N>> {
        if self.node.is_none() || incarnation != self.incarnation {
            return Vec::new();
        }
        let synced_writes = self.syncing_writes.take().expect("a sync that ends was started");
        let later_writes = if self.requests_syncs { self.writes - synced_writes } else { 0 };
        if self.disk.sync_all_but(later_writes).is_err() {
            self.disk_failed(context);
            return Vec::new();
        }
        self.durable_writes = synced_writes;
        self.fire_timers_after_sync(context);
        self.start_sync(context);
        if self.is_paused() { Vec::new() } else { self.release(context) }
    }

    fn is_paused(&self) -> bool {
        !self.is_protected && !self.paused_by.is_empty()
    }

    /// Returns true if all requested fsyncs have completed.
    pub(crate) fn is_durable(&self) -> bool {
        self.durable_writes >= self.requested_writes
    }

    /// Returns a copy of the node with timers relative to `now`, or `None` if it is down or has pending work.
    #[cfg(feature = "built-in")]
    pub(crate) fn copy(&self, now: Micros) -> Option<RunningNode<N>>
    where
        N: Clone,
    {
        let is_idle = self.is_durable() && self.inbox.is_empty() && self.held.is_empty();
        Some(RunningNode {
            config: self.config.clone(),
            node: self.node.clone().filter(|_| is_idle)?,
            disk: self.stored_records(),
            timers: self
                .timers
                .armed()
                .map(|(timer, due)| (timer, Micros(due.0.saturating_sub(now.0))))
                .collect(),
            incarnation: self.incarnation,
        })
    }

    /// Returns the records that the node would read if it started now.
    pub(crate) fn stored_records(&self) -> Vec<Stored<N::Record>> {
        self.disk.clone().open().into_iter().map(|stored| decode(&self.codec, stored)).collect()
    }

    /// Returns true if the node is neither paused nor halted by a trigger.
    fn can_run(&self) -> bool {
        !self.is_paused() && self.halted_by.is_none()
    }

    /// Releases and returns the held outputs whose records are durable.
    fn release(&mut self, context: &mut StepContext<'_, N::Message>) -> Vec<Output<N>> {
        let mut outputs = Vec::new();
        while self.halted_by.is_none()
            && self.held.front().is_some_and(|held| held.writes <= self.durable_writes)
        {
            let held = self.held.front_mut().expect("just seen");
            if !std::mem::replace(&mut held.is_announced, true) {
                self.halted_by =
                    fire_trigger(self.endpoint, TriggerPhase::BeforeSend, &held.outputs, context);
                if self.halted_by.is_some() {
                    break;
                }
            }
            let mut next = self.held.pop_front().expect("just seen").outputs;
            if outputs.is_empty() {
                outputs = next;
            } else {
                outputs.append(&mut next);
            }
        }
        outputs
    }

    /// Applies a step's effects. Returns the outputs that are ready to send.
    fn apply(
        &mut self,
        effects: Effects<N>,
        prompt: Option<Prompt>,
        context: &mut StepContext<'_, N::Message>,
    ) -> Vec<Output<N>> {
        let Effects { mut writes, mut outputs, mut timers, sync, .. } = effects;
        for change in timers.drain(..) {
            self.change_timer(change, context);
        }
        self.spare.timers = timers;
        let earlier_writes = self.writes;
        for write in writes.drain(..) {
            self.writes += 1;
            if self.write(&write) == Err(DiskFailed) {
                self.disk_failed(context);
                return Vec::new();
            }
        }
        self.spare.writes = writes;
        if context.trace_length.is_some() && matches!(self.endpoint, Endpoint::Server(_)) {
            self.prompts.extend(std::iter::repeat_n(prompt, outputs.len()));
        }
        let early_writes = self.awaited_writes;
        let early_outputs = self.request_sync(earlier_writes, sync, context);
        self.start_sync(context);
        let may_leave =
            self.durable_writes >= self.awaited_writes && self.held.is_empty() && self.halted_by.is_none();
        if may_leave && context.triggers.is_empty() {
            return outputs;
        }
        if early_outputs > 0 {
            let later = outputs.split_off(early_outputs);
            self.hold(early_writes, outputs, context);
            outputs = later;
        }
        self.hold(self.awaited_writes, outputs, context);
        self.release(context)
    }

    fn write(&mut self, write: &Write<N::Record>) -> Result<(), DiskFailed> {
        match write {
            Write::Append(record) => {
                self.scratch.clear();
                self.codec.encode(record, &mut self.scratch);
                self.disk.append(&self.scratch)
            }
            Write::Replace(records) => {
                let records: Vec<_> = records.iter().map(|record| encode(&mut self.codec, record)).collect();
                self.disk.replace(&records)
            }
        }
    }

    /// Records which writes the next fsync covers and which of them block outputs. Returns how many of this step's
    /// outputs need not wait for the step's own writes.
    fn request_sync(
        &mut self,
        earlier_writes: u64,
        request: SyncRequest<N::Timer>,
        context: &mut StepContext<'_, N::Message>,
    ) -> usize {
        match request {
            SyncRequest::BeforeOutputs => {
                self.requested_writes = self.writes;
                self.awaited_writes = self.writes;
                0
            }
            SyncRequest::Explicit { writes, early_outputs, blocks, then } => {
                self.requests_syncs = true;
                if let Some(writes) = writes {
                    self.requested_writes = earlier_writes + writes as u64;
                    assert!(self.requested_writes <= self.writes, "a sync covers writes that exist");
                }
                if blocks {
                    self.awaited_writes = self.requested_writes;
                }
                self.timers_after_sync.extend(then.map(|timer| (self.requested_writes, timer)));
                self.fire_timers_after_sync(context);
                early_outputs
            }
        }
    }

    /// Fires the timers whose writes have become durable.
    fn fire_timers_after_sync(&mut self, context: &mut StepContext<'_, N::Message>) {
        let durable = self.durable_writes;
        for (_, timer) in self.timers_after_sync.extract_if(.., |(writes, _)| *writes <= durable) {
            self.timers.arm(timer, context.now, self.endpoint, context.schedule);
        }
    }

    /// Holds `outputs` until the first `writes` writes are durable.
    fn hold(&mut self, writes: u64, outputs: Vec<Output<N>>, context: &mut StepContext<'_, N::Message>) {
        if outputs.is_empty() {
            return;
        }
        if !self.is_durable() {
            let fired = fire_trigger(self.endpoint, TriggerPhase::BeforeSync, &outputs, context);
            self.halted_by = self.halted_by.or(fired);
        }
        self.held.push_back(HeldOutputs { writes, outputs, is_announced: false });
    }

    fn start_sync(&mut self, context: &mut StepContext<'_, N::Message>) {
        if self.syncing_writes.is_some() || self.is_durable() {
            return;
        }
        let mut draw = context.decide.at("sync", &[u64::from(self.id.0), self.incarnation, context.now.0]);
        let (min, max) = context.sync_ms;
        let delays_ms = self.sync_delays_ms.iter().filter(|_| !self.is_protected);
        let delay_ms: u64 = delays_ms.clone().map(|(_, delay_ms)| delay_ms).sum();
        context.fault_effects.extend(delays_ms.map(|(fault, _)| *fault));
        let due = Micros(context.now.0 + Micros::from_millis(draw.range(min..=max) + delay_ms).0);
        self.syncing_writes = Some(self.requested_writes);
        context
            .schedule
            .push(due, WorldAction::FinishSync { node: self.endpoint.into(), incarnation: self.incarnation });
    }

    fn change_timer(&mut self, change: TimerChange<N::Timer>, context: &mut StepContext<'_, N::Message>) {
        match change {
            TimerChange::Cancel(timer) => self.timers.cancel(timer),
            TimerChange::Arm(timer, range) => {
                let (shortest, longest) = (range.start().0, range.end().0);
                let own = Micros(if shortest == longest {
                    shortest
                } else {
                    let point = [u64::from(self.id.0), context.now.0, hash_of(timer)];
                    context.decide.at("timer", &point).range(shortest..=longest)
                });
                let span = self.clock.simulated_span(own);
                if span != own {
                    context.fault_effects.extend(self.clock.fault());
                }
                self.timers.arm(timer, Micros(context.now.0 + span.0), self.endpoint, context.schedule);
            }
        }
    }

    /// Crashes the node after a failed write or fsync. If a fault caused the failure, it restarts the node later. If
    /// the disk reached its capacity, the node restarts automatically.
    fn disk_failed(&mut self, context: &mut StepContext<'_, N::Message>) {
        self.disk_failures += 1;
        self.crash(DiskLoss::Unsynced, context.decide);
        if let Some((fault, _)) = self.disk_faults.first() {
            context.fault_effects.push(*fault);
            self.crashed_by = Some(*fault);
            return;
        }
        context
            .schedule
            .push(Micros(context.now.0 + RESTART_AFTER.0), WorldAction::Restart(self.endpoint.into()));
    }
}

/// Passes the events of a step to the triggers. Returns the fault whose trigger fires and halts the server.
fn fire_trigger<N: HostableNode>(
    endpoint: Endpoint,
    moment: TriggerPhase,
    outputs: &[Output<N>],
    context: &mut StepContext<'_, N::Message>,
) -> Option<FaultId> {
    let Endpoint::Server(server) = endpoint else { return None };
    if context.triggers.is_empty() {
        return None;
    }
    let mut fired = None;
    for output in outputs {
        if let Output::Event(event) = output {
            fired = fired.or(context.triggers.on_event(server, moment, event));
        }
    }
    fired
}

/// Hashes the name of a timer. The result is the same in every process.
fn hash_of<T: std::hash::Hash>(timer: T) -> u64 {
    use std::hash::Hasher;
    let mut hasher = siphasher::sip::SipHasher13::new();
    timer.hash(&mut hasher);
    hasher.finish()
}

fn encode<R, C: RecordCodec<R>>(codec: &mut C, record: &R) -> Vec<u8> {
    let mut bytes = Vec::new();
    codec.encode(record, &mut bytes);
    bytes
}

fn decode<R, C: RecordCodec<R>>(codec: &C, stored: Stored<Vec<u8>>) -> Stored<R> {
    let record = stored.record.and_then(|bytes| codec.decode(&bytes));
    let intact = stored.intact && record.is_some();
    Stored { record, intact }
}
