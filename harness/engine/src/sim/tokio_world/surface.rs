//! Injects faults into the hosts of a user's system, and exposes what the hosts recorded.

use std::collections::BTreeMap;
use std::hash::Hasher;

use siphasher::sip128::Hasher128;
use squall_durability::{DiskConditions, FailingReads, FailingSyncs, Fullness};
use squall_host::Loss;
use squall_host::hosts;
use squall_host::hosts::DiskCorruption;
use squall_libc_shim::LockWait;
use squall_model::node::Micros;

use crate::facts::{SERVER_EVENTS_MAX, ServerEvent, ServerEventKind, TraceLog};
use crate::nemesis::{
    ClockChangeSpec, DiskEffectSpec, DiskLoss, Endpoint, Family, FaultId, FaultSpec, FaultSurface,
    FiredTrigger, LinkEffectSpec, StreamEffect, Target, TriggerSpec,
};
use crate::sim::coverage::Coverage;
use crate::sim::lost_message::LostMessage;
use crate::sim::message_counts::MessageCounts;
use crate::sim::recorded_world::RecordedWorld;

use super::TokioWorld;

/// The per-input delay, in microseconds, that makes a slow server skip one more step between runs.
const COST_OF_A_STEP_US: u64 = 100;
/// The maximum slowdown factor. A slow server runs at least once in this many steps.
const SLOWNESS_MAX: u64 = 20;
/// The minimum duration of a lock wait that is reported.
const LASTING_WAIT: Micros = Micros::from_millis(1_000);

impl TokioWorld {
    fn count(&mut self, fault: FaultId) {
        *self.effects.entry(fault).or_default() += 1;
    }

    /// Applies the combined effect of all active disk faults to a server's disk.
    fn apply_disk_faults(&mut self, server: usize) {
        let conditions = DiskEffectSpec::conditions(&self.servers[server].disk_faults);
        self.hosts.set_disk_conditions(server, for_hosts(conditions));
    }

    pub(super) fn add_node_event(&mut self, server: usize, what: ServerEventKind) {
        let mut links = self.links.borrow_mut();
        links.digest.write_u64(self.now.0 << 8 | server as u64);
        links.digest.write(what.kind().as_bytes());
        drop(links);
        self.list_node_event(server, self.now, what);
    }

    /// Returns an event for each source location where threads have been blocked on a lock for a long time.
    fn lasting_lock_waits(&self) -> Vec<ServerEvent> {
        let mut places = BTreeMap::new();
        for LockWait { host, since, place } in squall_libc_shim::lock_waits() {
            let since_us = u64::try_from(since.as_micros()).expect("a time of a run");
            if host < self.servers.len() && since_us + LASTING_WAIT.0 <= self.now.0 {
                let (first_us, threads) = places.entry((host, place)).or_insert((since_us, 0));
                (*first_us, *threads) = (since_us.min(*first_us), *threads + 1);
            }
        }
        let links = self.links.borrow();
        let event = |((server, place), (time_us, threads))| ServerEvent {
            time_us,
            server,
            trace_position: links.trace.as_ref().map_or(0, |trace| trace.position_after(time_us)),
            what: ServerEventKind::LockWait { threads, place },
        };
        places.into_iter().map(event).collect()
    }

    pub(super) fn list_node_event(&mut self, server: usize, time: Micros, what: ServerEventKind) {
        if self.node_events.len() < SERVER_EVENTS_MAX {
            let trace_position = self.links.borrow().trace.as_ref().map_or(0, TraceLog::position);
            self.node_events.push(ServerEvent { time_us: time.0, server, trace_position, what });
        }
    }
}

impl FaultSurface for TokioWorld {
    fn servers(&self) -> usize {
        self.servers.len()
    }

    fn clients(&self) -> usize {
        self.crash_signals.len()
    }

    fn leader(&self) -> Option<usize> {
        (0..self.servers()).find(|server| self.is_leader(*server))
    }

    /// Falls back to the first server if the system reports no leader, since that server often is the leader.
    fn locate(&self, target: Target) -> Option<usize> {
        let leader = self.leader().unwrap_or(0);
        target.locate(self.servers(), Some(leader), &|role, group| self.holder(role, group))
    }

    fn is_up(&self, server: usize) -> bool {
        self.hosts.is_up(server)
    }

    fn supports(&self, fault: &FaultSpec) -> bool {
        crate::systems::HOSTED.can(fault.capability())
    }

    fn emits_events(&self) -> bool {
        true
    }

    fn arm(&mut self, fault: FaultId, trigger: &TriggerSpec) {
        self.triggers.arm(fault, trigger, None);
    }

    fn disarm(&mut self, fault: FaultId) {
        self.triggers.disarm(fault);
    }

    fn take_fired(&mut self) -> Vec<FiredTrigger> {
        self.triggers.take_fired()
    }

    fn counted_events(&self, fault: FaultId) -> u32 {
        self.triggers.events(fault)
    }

    fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        self.links.borrow_mut().network.cut(fault, from, to);
    }

    fn hold(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        self.links.borrow_mut().network.hold(fault, from, to);
    }

    fn reset(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) -> bool {
        let [from, to] = [from, to].map(|end| match end {
            Endpoint::Server(index) => index,
            Endpoint::Client(index) => self.servers.len() + index,
        });
        *self.effects.entry(fault).or_default() += self.hosts.reset_connections(from, to);
        true
    }

    fn reset_at_message(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, nth: u32) {
        self.links.borrow_mut().resets.arm(fault, (from, to), nth);
    }

    fn shape(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: StreamEffect) -> bool {
        self.links.borrow_mut().streams.add(fault, (from, to), effect);
        true
    }

    fn link(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffectSpec) {
        self.links.borrow_mut().network.degrade(fault, from, to, effect);
    }

    fn crash(&mut self, fault: FaultId, server: usize, loss: DiskLoss) {
        if !self.is_up(server) {
            return;
        }
        let lost = match loss {
            DiskLoss::Nothing => None,
            DiskLoss::Unsynced => Some(Loss::Unsynced),
            DiskLoss::Torn => Some(Loss::Torn),
        };
        let has_hit_data = self.stop(server, lost);
        self.links.borrow_mut().down.insert(server, Some(fault));
        self.servers[server].restart_at = None;
        // A disk fault, such as a torn write, does not count as effective on a server without files.
        if has_hit_data || !self.servers[server].disk_faults.iter().any(|(by, _)| *by == fault) {
            self.count(fault);
        }
        self.add_node_event(server, ServerEventKind::Crash { loss, has_files: true });
        // Only traced runs track lost changes, so they are not part of the digest. Faults start at the end of the step.
        for lost in self.hosts.take_lost_changes(server) {
            self.list_node_event(
                server,
                Micros(self.now.0 + 1_000),
                ServerEventKind::LostChange { description: lost },
            );
        }
    }

    fn start(&mut self, server: usize) {
        if !self.is_up(server) {
            self.servers[server].restart_at = None;
            let clock = &self.servers[server].clock;
            squall_libc_shim::set_time(
                std::time::Duration::from_micros(self.now.0),
                clock.error_us(self.now),
            );
            self.hosts.start(server, clock.elapsed(self.now).0 / 1_000);
            self.links.borrow_mut().down.remove(&server);
            self.coverage.event("booted");
            self.add_node_event(server, ServerEventKind::Boot { incarnation: None });
        }
    }

    fn pause(&mut self, fault: FaultId, server: usize) {
        let paused_by = &mut self.servers[server].paused_by;
        if !paused_by.contains(&fault) {
            paused_by.push(fault);
        }
        self.add_node_event(server, ServerEventKind::Pause);
    }

    fn slow(&mut self, fault: FaultId, server: usize, cost_us: u64) {
        let slowed_by = &mut self.servers[server].slowed_by;
        slowed_by.retain(|(by, _)| *by != fault);
        slowed_by.push((fault, (2 + cost_us / COST_OF_A_STEP_US).min(SLOWNESS_MAX)));
    }

    fn crash_client(&mut self, fault: FaultId, client: usize) {
        self.crash_signals[client].notify_waiters();
        self.count(fault);
    }

    fn clock(&mut self, fault: FaultId, server: usize, change: ClockChangeSpec) {
        self.servers[server].clock.change(fault, self.now, change);
        self.count(fault);
    }

    fn disk(&mut self, fault: FaultId, server: usize, effect: DiskEffectSpec) {
        self.servers[server].is_corrupt |= effect.takes_synced_data();
        let corruption = match effect {
            DiskEffectSpec::BitFlip => DiskCorruption::BitFlip,
            DiskEffectSpec::Wipe => DiskCorruption::Wipe,
            DiskEffectSpec::Truncate { .. } => return, // A file has no records.
            _ => {
                self.servers[server].disk_faults.push((fault, effect));
                return self.apply_disk_faults(server);
            }
        };
        let mut draw = self.decide.at("disk", &[server as u64, u64::from(fault)]);
        if self.hosts.corrupt_disk(server, corruption, |choices| draw.below(choices)) {
            self.count(fault);
        }
    }

    fn lift(&mut self, fault: FaultId) {
        self.links.borrow_mut().network.lift(fault);
        self.links.borrow_mut().resets.lift(fault);
        self.links.borrow_mut().streams.lift(fault);
        for index in 0..self.servers.len() {
            let server = &mut self.servers[index];
            server.clock.lift(fault, self.now);
            server.slowed_by.retain(|(by, _)| *by != fault);
            if server.disk_faults.iter().any(|(by, _)| *by == fault) {
                server.disk_faults.retain(|(by, _)| *by != fault);
                self.apply_disk_faults(index);
            }
            let server = &mut self.servers[index];
            if server.paused_by.contains(&fault) {
                server.paused_by.retain(|by| *by != fault);
                if server.paused_by.is_empty() {
                    self.add_node_event(index, ServerEventKind::Resume);
                }
            }
        }
    }

    fn effective(&self, fault: FaultId) -> u64 {
        let on_links = self.links.borrow().effects.get(&fault).copied().unwrap_or(0);
        on_links + self.effects.get(&fault).copied().unwrap_or(0)
    }
}

impl RecordedWorld for TokioWorld {
    fn lose_message(&mut self, from: Endpoint, to: Endpoint, message: &LostMessage) {
        self.links.borrow_mut().network.lose(from, to, message);
    }

    fn last_retransmission(&self) -> Micros {
        Micros::from_millis(self.hosts.last_retransmission_ms())
    }

    fn set_active_families(&mut self, families: Vec<Family>) {
        self.coverage.set_active_families(families);
    }

    fn take_coverage(&mut self) -> Coverage {
        self.coverage.take()
    }

    fn digest(&self) -> Option<u128> {
        Some(self.links.borrow().digest.finish128().as_u128())
    }

    fn node_events(&self) -> Vec<ServerEvent> {
        let mut events = self.node_events.clone();
        for event in self.lasting_lock_waits() {
            events.insert(events.partition_point(|earlier| earlier.time_us <= event.time_us), event);
        }
        events
    }

    fn message_counts(&self) -> Vec<(String, MessageCounts)> {
        self.links.borrow().messages.counts()
    }

    fn expect_violation(&mut self, at_us: u64) {
        if let Some(trace) = &mut self.links.borrow_mut().trace {
            trace.expect_violation(at_us);
        }
    }

    fn take_trace(&mut self) -> TraceLog {
        self.links.borrow_mut().trace.take().unwrap_or_default()
    }

    fn unreachable_port(&self) -> Option<(usize, u16)> {
        self.hosts.unreachable_port()
    }

    fn node_states(&self) -> Vec<String> {
        let state = |index| if self.is_up(index) { "up" } else { "down" };
        (0..self.servers.len()).map(|index| format!("n{}: {}", index + 1, state(index))).collect()
    }
}

/// Converts to the hosts' own copy of the type. It is a distinct one under `squall test`, which compiles hosts into tokio.
#[expect(clippy::map_identity, reason = "the types differ under `squall test`")]
fn for_hosts(conditions: DiskConditions) -> hosts::DiskConditions {
    let DiskConditions { sync_delay_ns, failing_syncs, syncs_lie, fullness, failing_reads } = conditions;
    hosts::DiskConditions {
        sync_delay_ns,
        syncs_lie,
        failing_syncs: failing_syncs.map(|syncs| match syncs {
            FailingSyncs::All => hosts::FailingSyncs::All,
            FailingSyncs::One(fault) => hosts::FailingSyncs::One(fault),
        }),
        fullness: fullness.map(|fullness| match fullness {
            Fullness::NoByte => hosts::Fullness::NoByte,
            Fullness::NoBlock => hosts::Fullness::NoBlock,
        }),
        failing_reads: failing_reads
            .map(|FailingReads { fault, after }| hosts::FailingReads { fault, after }),
    }
}
