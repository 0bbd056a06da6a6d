//! Injects faults into the simulated world and arms their triggers.

use squall_model::node::Micros;
use squall_model::role::Role;

use super::server::{EventMonitors, Server};
use crate::facts::ServerEventKind;
use crate::nemesis::{
    ClockChangeSpec, ClusterChange, DiskEffectSpec, DiskLoss, Endpoint, FaultId, FaultSpec, FaultSurface,
    FiredTrigger, LinkEffectSpec, ServerFault, StreamEffect, TriggerSpec,
};

use super::recording::DigestEvent;
use super::{World, step_context};

impl<N: Server> FaultSurface for World<N> {
    fn servers(&self) -> usize {
        self.servers.len()
    }

    fn clients(&self) -> usize {
        self.answers.len()
    }

    fn leader(&self) -> Option<usize> {
        self.holder(Role::Leader, None).or_else(|| self.machines.as_ref()?.machines.likely_leader())
    }

    fn holder(&self, role: Role, group: Option<u32>) -> Option<usize> {
        let ballot = |node: &Option<N>| node.as_ref().filter(|node| node.plays(role, group)).map(N::ballot);
        let servers = self.servers.iter().enumerate();
        servers
            .filter_map(|(index, server)| Some((ballot(&server.node)?, index)))
            .max()
            .map(|(_, index)| index)
    }

    fn is_up(&self, server: usize) -> bool {
        self.servers[server].node.is_some()
    }

    fn may_stop(&self, server: usize, loses_disk: bool) -> Result<(), &'static str> {
        N::may_stop(&self.nodes(), server, loses_disk)
    }

    fn supports(&self, fault: &FaultSpec) -> bool {
        match &self.machines {
            Some(all) => all.machines.supports(fault),
            None => crate::systems::PAXOS.can(fault.capability()),
        }
    }

    fn emits_events(&self) -> bool {
        true
    }

    fn begin_on_machine(&mut self, id: FaultId, server: usize, fault: &ServerFault) {
        if self.machines.as_ref().is_some_and(|all| all.machines.begin(server, id, fault)) {
            self.fault_effects.push(id);
            if matches!(fault, ServerFault::Stop { .. }) {
                self.schedule_machine_wake(server);
            }
        }
    }

    fn note_fault_begun(&mut self, id: FaultId, fault: &FaultSpec, targets: &[Endpoint]) {
        self.machines.iter().for_each(|all| all.machines.note_fault_begun(id, fault, targets));
    }

    fn note_fault_ended(&mut self, id: FaultId) {
        self.machines.iter().for_each(|all| all.machines.note_fault_ended(id));
    }

    fn arm(&mut self, fault: FaultId, trigger: &TriggerSpec) {
        let server = trigger.of.and_then(|target| self.locate(target));
        self.triggers.arm(fault, trigger, server);
    }

    fn disarm(&mut self, fault: FaultId) {
        self.triggers.disarm(fault);
    }

    fn take_fired(&mut self) -> Vec<FiredTrigger> {
        let fired = self.triggers.take_fired();
        for one in &fired {
            self.add_to_digest(DigestEvent::TriggerFired, u64::from(one.fault) << 32 | one.server as u64);
        }
        fired
    }

    fn counted_events(&self, fault: FaultId) -> u32 {
        self.triggers.events(fault)
    }

    fn resume(&mut self, fault: FaultId) {
        for index in 0..self.servers.len() {
            let server = &mut self.servers[index];
            if server.halted_by == Some(fault) {
                server.halted_by = None;
                self.schedule_wake(index);
            }
        }
    }

    fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        self.network.cut(fault, from, to);
    }

    fn hold(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        self.network.hold(fault, from, to);
    }

    fn reset(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) -> bool {
        let Some(all) = &self.machines else { return false };
        // Clients accept no connections.
        if let Endpoint::Server(server) = to
            && self.is_up(server)
        {
            all.machines.reset(fault, from, server);
            self.schedule_machine_wake(server);
        }
        true
    }

    fn reset_at_message(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, nth: u32) {
        self.machines.iter().for_each(|all| all.machines.reset_at_message(fault, (from, to), nth));
    }

    fn shape(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: StreamEffect) -> bool {
        let Some(all) = &mut self.machines else { return false };
        all.machines.shape(fault, (from, to), effect);
        if matches!(effect, StreamEffect::Bandwidth { .. }) {
            all.bandwidth_limits.insert(fault);
        }
        true
    }

    fn link(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffectSpec) {
        self.network.degrade(fault, from, to, effect);
    }

    fn crash(&mut self, fault: FaultId, index: usize, loss: DiskLoss) {
        if self.servers[index].node.is_none() {
            return;
        }
        let loss = self.machines.as_ref().map_or(loss, |all| all.loss_of_crash(index, loss));
        if loss == DiskLoss::Nothing {
            self.kill_processes(index);
        }
        let server = &mut self.servers[index];
        server.crash(loss, &self.config.decide);
        server.crashed_by = Some(fault);
        let losses = self.machines.as_mut().map(|machines| machines.crash(index, server.incarnation, loss));
        // A machine crash kills programs, so it counts as effective even if no message is lost.
        self.fault_effects.extend(losses.is_some().then_some(fault));
        self.add_to_digest(DigestEvent::Crash, index as u64);
        self.add_node_event(index, ServerEventKind::Crash { loss, has_files: false });
        for lost in losses.into_iter().flatten() {
            self.add_node_event(index, lost);
        }
    }

    fn start(&mut self, index: usize) {
        if self.servers[index].node.is_some() {
            return;
        }
        self.schedule.select_host(index);
        self.trace_disk(index);
        let outputs = self.servers[index].boot(&mut step_context!(self));
        let incarnation = self.servers[index].incarnation;
        self.add_to_digest(DigestEvent::Start, (index as u64) << 32 | incarnation);
        self.add_node_event(index, ServerEventKind::Boot { incarnation: Some(incarnation) });
        self.handle_server_outputs(index, outputs);
        self.create_cluster();
    }

    fn pause(&mut self, fault: FaultId, server: usize) {
        let paused_by = &mut self.servers[server].paused_by;
        if !paused_by.contains(&fault) {
            paused_by.push(fault);
        }
        self.machines.iter().for_each(|all| all.machines.set_paused(server, true));
        self.add_to_digest(DigestEvent::Pause, server as u64);
        self.add_node_event(server, ServerEventKind::Pause);
    }

    fn slow(&mut self, fault: FaultId, server: usize, cost_us: u64) {
        if self.machines.as_mut().is_some_and(|machines| machines.stall(fault, server, cost_us)) {
            return;
        }
        let delays = &mut self.servers[server].input_delays;
        delays.retain(|(by, _)| *by != fault);
        delays.push((fault, Micros(cost_us)));
    }

    fn crash_client(&mut self, fault: FaultId, client: usize) {
        // Dropping the channel makes the pending operation indeterminate, and the client reconnects.
        if self.answers[client].take().is_some() {
            self.fault_effects.push(fault);
        }
        self.add_to_digest(DigestEvent::ClientCrash, client as u64);
    }

    fn clock(&mut self, fault: FaultId, server: usize, change: ClockChangeSpec) {
        self.servers[server].clock.change(fault, self.now, change);
        // Programs read their clocks without the world noticing.
        self.fault_effects.extend(self.machines.is_some().then_some(fault));
        self.add_to_digest(DigestEvent::ClockFault, server as u64);
    }

    fn disk(&mut self, fault: FaultId, index: usize, change: DiskEffectSpec) {
        let server = &mut self.servers[index];
        let mut draw = self.config.decide.at("disk", &[u64::from(server.id.0), u64::from(fault)]);
        match change {
            _ if self.machines.is_some() => self.apply_machine_disk_effect(fault, index, change),
            DiskEffectSpec::SlowSync { delay_ms } => {
                server.sync_delays_ms.retain(|(by, _)| *by != fault);
                server.sync_delays_ms.push((fault, delay_ms));
            }
            DiskEffectSpec::BitFlip => {
                if server.disk.flip_bit(|choices| draw.below(choices)) {
                    self.monitors.expect_learner(server.id);
                    self.fault_effects.push(fault);
                }
            }
            DiskEffectSpec::Truncate { records } => {
                server.disk.truncate(records as usize);
                self.fault_effects.push(fault);
            }
            DiskEffectSpec::Wipe => {
                server.disk.wipe();
                self.monitors.expect_learner(server.id);
                self.fault_effects.push(fault);
            }
            _ => {
                server.disk_faults.retain(|(by, _)| *by != fault);
                server.disk_faults.push((fault, change));
                server.apply_disk_faults();
            }
        }
        self.add_to_digest(DigestEvent::DiskEffect, index as u64);
    }

    fn administer(&mut self, fault: FaultId, change: ClusterChange) {
        self.change_configuration(fault, change);
    }

    fn lift(&mut self, fault: FaultId) {
        self.network.lift(fault);
        let has_throttled = self.machines.as_mut().is_some_and(|all| all.bandwidth_limits.remove(&fault));
        for index in 0..self.servers.len() {
            self.lift_from_machine(fault, index);
            if has_throttled {
                self.schedule_machine_wake(index);
            }
            let server = &mut self.servers[index];
            server.input_delays.retain(|(by, _)| *by != fault);
            server.sync_delays_ms.retain(|(by, _)| *by != fault);
            server.disk_faults.retain(|(by, _)| *by != fault);
            server.apply_disk_faults();
            server.clock.lift(fault, self.now);
            if server.paused_by.contains(&fault) {
                server.paused_by.retain(|by| *by != fault);
                if server.paused_by.is_empty() {
                    self.machines.iter().for_each(|all| all.machines.set_paused(index, false));
                    self.schedule_wake(index);
                    self.add_node_event(index, ServerEventKind::Resume);
                }
            }
        }
        self.release_held();
    }

    fn effective(&self, fault: FaultId) -> u64 {
        let recent = self.fault_effects.iter().filter(|by| **by == fault).count() as u64;
        self.effect_counts.get(&fault).copied().unwrap_or(0) + recent
    }
}
