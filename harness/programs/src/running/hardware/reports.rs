//! Buffers what the nodes have observed until the simulator collects it.

use squall_engine::facts::{MinorEventKind, Role};
use squall_engine::nemesis::{OPERATOR_DONE, VALUE_RECEIVED};
use squall_engine::sim::StormSign;

use super::Hardware;
use crate::running::program_run::now_ms;

impl Hardware {
    /// Records an event that may trigger a fault.
    pub(crate) fn note_event(&self, node: u32, event: &'static str) {
        self.machines().entry(node as usize - 1).or_default().trigger_events.push(event);
    }

    /// Records that a maintenance task or a step of an operator's action has succeeded.
    pub(crate) fn note_operator_done(&self, node: u32) {
        self.note_event(node, OPERATOR_DONE);
        self.run.note_minor_event(node as usize - 1, MinorEventKind::OperatorDone);
    }

    /// Searches a message from another server for written values, if a trigger is waiting for one.
    pub(crate) fn note_payload(&self, node: u32, bytes: &[u8]) {
        let has_value =
            || self.has_unknown_values || !squall_engine::facts::traceable::find(bytes).is_empty();
        if self.awaits_values && has_value() {
            self.note_event(node, VALUE_RECEIVED);
            self.run.note_minor_event(node as usize - 1, MinorEventKind::ValueReceived);
        }
    }

    /// Buffers a node's new output lines if a trigger is waiting for a log line.
    pub(crate) fn note_lines(&self, node: u32, lines: Vec<String>) {
        if self.awaits_lines {
            for _ in lines.iter().filter(|line| !line.is_empty()) {
                self.run.note_minor_event(node as usize - 1, MinorEventKind::Line);
            }
            self.machines().entry(node as usize - 1).or_default().lines.extend(lines);
        }
    }

    /// Records that server `to` received `bytes` bytes from server `from`, for leader detection.
    pub(crate) fn note_traffic(&self, from: u64, to: u32, bytes: usize) {
        let from = usize::try_from(from - 1).expect("few nodes");
        self.traffic().note((from, to as usize - 1), bytes, squall_engine::sim::elapsed());
    }

    /// Records that a server's log announces its election. If a fault waits for that, it must hit the new leader.
    pub(crate) fn note_election(&self, node: u32) {
        if self.awaits_elections {
            self.traffic().promote(node as usize - 1);
            self.note_event(node, Role::Leader.event_kind());
        }
    }

    /// Records that a link to a node has used up its allowance of messages.
    pub(crate) fn note_storm(&self, node: u32, sign: StormSign) {
        self.machines().entry(node as usize - 1).or_default().storms.push(sign);
    }

    /// Returns the last time at which something may have kept a node from storing what it had decided.
    pub(crate) fn last_delay_us(&self, node: u32) -> Option<u64> {
        self.machines().get(&(node as usize - 1))?.last_delay_us
    }

    /// Records the end of a server's step. Drains and returns the signs of a storm on its links.
    pub(super) fn end_step(&self, server: usize, is_syncing: bool) -> Vec<StormSign> {
        let mut machines = self.machines();
        let own = machines.entry(server).or_default();
        let disk = own.disk.conditions;
        if is_syncing || own.stalls.is_some() || disk.fullness.is_some() || disk.failing_syncs.is_some() {
            own.last_delay_us = Some(now_ms() * 1_000);
        }
        std::mem::take(&mut own.storms)
    }
}
