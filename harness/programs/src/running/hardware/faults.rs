//! Applies the simulator's faults to the machines, and hands it their events.

use std::sync::Arc;

use squall_engine::facts::{ChangedBy, MinorEventKind, ServerEventKind, WaitReason};
use squall_engine::nemesis::{
    Action, DiskEffectSpec, DiskLoss, Endpoint, FaultId, FaultSpec, PAGE_CROSSED, ServerFault, StreamEffect,
};
use squall_engine::sim::{MachineEvents, Pause, ServerMachines, Timing};
use squall_model::node::Micros;
use squall_tracer::{FileCorruption, StallChoice, Stalls, Tearing};

use super::{Hardware, NodeHardware, Tuning};
use crate::running::disk_faults::DiskFaults;
use crate::running::progress::{Stage, lock};

/// Strategies for selecting the system calls at which threads stall. Each stall fault picks one at random.
const STALL_CHOICES: [StallChoice; 4] =
    [StallChoice::Calls(30), StallChoice::Calls(100), StallChoice::Places(8), StallChoice::Places(24)];

impl Hardware {
    /// Returns true if the cluster file has the command for an operator fault, and adds a note otherwise.
    fn supports_server_fault(&self, fault: &ServerFault) -> bool {
        let (is_possible, command) = match fault {
            ServerFault::Maintain { task, .. } => {
                (self.tasks.contains(task), format!("{task} in [maintenance]"))
            }
            _ => {
                (fault.action().is_some_and(|action| self.actions.contains(&action)), "in [operator]".into())
            }
        };
        if !is_possible {
            let name = fault.name();
            self.run.gaps.add_note(format!(
                "the fault {name} did not happen: it needs simulated time, and its command {command}"
            ));
        }
        is_possible
    }
}

fn node_number(server: usize) -> u32 {
    u32::try_from(server + 1).expect("few nodes")
}

impl ServerMachines for Hardware {
    fn supports(&self, fault: &FaultSpec) -> bool {
        match fault {
            FaultSpec::Server(fault) => self.supports_server_fault(fault),
            FaultSpec::Disk(_) => self.file_system.is_some() && self.run.real_time.is_none(),
            FaultSpec::Clock(_) => self.run.real_time.is_none(),
            _ => true,
        }
    }

    fn can_stall(&self) -> bool {
        self.run.real_time.is_none()
    }

    fn set_disk_effects(&self, server: usize, effects: &[(FaultId, DiskEffectSpec)]) {
        let faults = DiskFaults::new(effects, &self.rules, self.decide());
        self.change(server, |own| own.disk = faults);
    }

    fn set_stalls(&self, server: usize, stalls: Option<(FaultId, u64)>) {
        let stalls = stalls.map(|(fault, longest_us)| {
            let mut draw = self.decide().at("machine.stalls", &[server as u64, fault.into()]);
            Stalls { key: draw.u64(), longest_ns: longest_us * 1_000, choice: *draw.pick(&STALL_CHOICES) }
        });
        self.change(server, |own| own.stalls = stalls);
    }

    fn crash(&self, server: usize, starts: u64, loss: DiskLoss) -> Vec<ServerEventKind> {
        // A crash at 0 ms precedes the first step of the chaos phase.
        self.settle_first_boots();
        self.traffic().forget(server);
        self.machines().entry(server).or_default().has_had_disk_error = false;
        self.write_back_expired(server);
        self.search_files(server, ChangedBy::Program, true);
        let tearing = match (loss, self.file_system) {
            (DiskLoss::Nothing, _) | (_, None) => return Vec::new(),
            (DiskLoss::Unsynced, _) => Tearing::None,
            (DiskLoss::Torn, _) => Tearing::Sectors,
        };
        let (node, gaps) = (server as u64 + 1, &self.run.gaps);
        if self.run.real_time.is_some() {
            gaps.add_note("in real time, a power loss only kills the processes, and loses no writes".into());
        }
        let Some(machine) = self.machine(server) else { return Vec::new() };
        if let Some(spared) = self.run.spared() {
            machine.ask(format!("{spared:?}"), |machine| machine.spare(spared));
        }
        let seed = self.decide().at("machine.power", &[node, starts]).u64();
        if let Err(error) = machine
            .attempt((seed, std::mem::discriminant(&tearing)), |machine| machine.lose_power(seed, tearing))
        {
            gaps.add_fatal(format!("the power loss of {} was not simulated: {error}", self.run.name(node)));
        }
        self.search_files(server, ChangedBy::PowerLoss, true);
        if machine.ask((), |machine| machine.has_torn_write()) {
            self.run.note_minor_event(server, MinorEventKind::TornWrite);
        }
        self.change(server, |own| (own.has_rebooted, own.kernel) = (true, Arc::default()));
        machine
            .ask((), |machine| machine.take_lost_changes())
            .into_iter()
            .map(ServerEventKind::Lost)
            .collect()
    }

    fn corrupt_disk(&self, server: usize, fault: FaultId, effect: DiskEffectSpec) -> Option<String> {
        let corruption = match effect {
            DiskEffectSpec::BitFlip => FileCorruption::BitFlip,
            DiskEffectSpec::Truncate { records } => FileCorruption::LostWrites(records),
            _ => FileCorruption::Wipe,
        };
        let node = server as u64 + 1;
        let seed = self.decide().at("machine.damage", &[node, fault.into()]).u64();
        let machine = self.machine(server)?;
        let damage = machine.attempt((seed, corruption), |machine| machine.corrupt_disk(seed, corruption));
        self.search_files(server, ChangedBy::Corruption, true);
        if corruption == FileCorruption::Wipe {
            self.change(server, |own| (own.machine, own.has_rebooted) = (None, true));
        }
        damage.unwrap_or_else(|error| {
            self.run.gaps.add_fatal(format!(
                "the disk corruption on {} was not simulated: {error}",
                self.run.name(node)
            ));
            None
        })
    }

    fn begin(&self, server: usize, id: FaultId, fault: &ServerFault) -> bool {
        if server >= self.servers as usize && fault.action() != Some(Action::Stop) {
            return false;
        }
        let mut machines = self.machines();
        let own = machines.entry(server).or_default();
        if let ServerFault::Maintain { task, .. } = fault {
            own.tasks.push_back(task.clone());
            return true;
        }
        let is_new = fault.action().is_some_and(|action| own.operator_queue.begin(id, action));
        if is_new && fault.action() == Some(Action::Rejoin) {
            self.excuses.note_removal(node_number(server));
        }
        is_new
    }

    fn reset(&self, fault: FaultId, from: Endpoint, server: usize) {
        self.resets().request(fault, from, server);
    }

    fn reset_at_message(&self, fault: FaultId, link: (Endpoint, Endpoint), nth: u32) {
        self.resets().arm(fault, link, nth);
    }

    fn shape(&self, fault: FaultId, link: (Endpoint, Endpoint), effect: StreamEffect) {
        lock(&self.shaped_links).add(fault, link, effect, self.decide());
    }

    fn end(&self, server: usize, id: FaultId) {
        self.resets().lift(id);
        lock(&self.shaped_links).lift(id);
        if let Some(own) = self.machines().get_mut(&server) {
            own.operator_queue.end(id);
        }
    }

    fn likely_leader(&self) -> Option<usize> {
        self.traffic().hub()
    }

    fn take_machine_events(&self, server: usize) -> MachineEvents {
        let take = |own: &mut NodeHardware| {
            (std::mem::take(&mut own.lines), std::mem::take(&mut own.trigger_events))
        };
        let (lines, mut trigger_events) = self.machines().get_mut(&server).map(take).unwrap_or_default();
        let mut connection_faults = self.resets().take_effects();
        connection_faults.extend(lock(&self.shaped_links).take_effects());
        let Some(machine) = self.machine(server) else {
            return MachineEvents { lines, connection_faults, ..MachineEvents::default() };
        };
        self.search_files(server, ChangedBy::Program, false);
        self.note_matched_patterns(&machine);
        let (waits, disk_error, activity, crash_points, has_crossed_page) = machine.ask((), |machine| {
            (
                machine.take_waits(),
                machine.take_disk_error(),
                machine.take_activity(),
                machine.take_crash_points(),
                machine.take_page_crossing(),
            )
        });
        trigger_events.extend(has_crossed_page.then_some(PAGE_CROSSED));
        let has_restarted =
            self.machines().get_mut(&server).is_some_and(|own| std::mem::take(&mut own.has_restarted));
        let restart = has_restarted.then_some(ServerEventKind::RestartAfterFailedSync);
        let has_defect =
            self.machines().get_mut(&server).is_some_and(|own| std::mem::take(&mut own.has_defect));
        let has_started = self.machines().get_mut(&server).is_some_and(|own| {
            own.has_had_disk_error |= disk_error.is_some();
            std::mem::take(&mut own.has_started)
        });
        let crash_points = crash_points
            .into_iter()
            .filter(|call| self.awaits_crash_points || self.is_traced && !call.has_returned)
            .map(ServerEventKind::CrashPoint);
        MachineEvents {
            storms: self.end_step(server, activity.is_syncing),
            has_defect,
            has_started,
            connection_faults,
            is_disk_fault_hit: activity.is_disk_fault_hit,
            has_unwritten_pages: self.machines()[&server].restarted_by.is_some(),
            disk_error: disk_error.map(ServerEventKind::DiskError),
            has_stalled: waits
                .iter()
                .any(|wait| matches!(wait.reason, WaitReason::Stall { is_by_fault: true, .. })),
            events: waits.into_iter().map(ServerEventKind::Wait).chain(crash_points).chain(restart).collect(),
            lines,
            trigger_events,
            has_begun_sync: activity.has_begun_sync,
            has_synced_after_stall: activity.has_synced_after_stall,
            is_syncing: activity.is_syncing,
            has_renamed: activity.has_renamed,
        }
    }

    fn set_timing(&self, timing: Timing) {
        *lock(&self.tuning) = Tuning { timing, is_shared: false };
        for (server, own) in &*self.machines() {
            if let Some(machine) = &own.machine {
                self.recount_crash_points(machine);
                self.assume_synced(*server, machine);
            }
        }
        self.note_success();
    }

    fn set_paused(&self, server: usize, is_paused: bool) {
        self.machines().entry(server).or_default().is_paused = is_paused;
    }

    fn last_retransmission(&self) -> Micros {
        // A shutdown outlasts its fault too.
        let last_of = |(server, own): (&usize, &NodeHardware)| match own.operator_queue.stops() {
            0 => own.last_retransmission,
            stops => own
                .last_retransmission
                .max(squall_engine::sim::elapsed() + stops * self.grace_periods[*server]),
        };
        let last = self.machines().iter().map(last_of).max().unwrap_or_default();
        Micros(u64::try_from(last.as_micros()).expect("a time of a run"))
    }

    fn is_operator_busy(&self, server: usize) -> bool {
        self.machines().get(&server).is_some_and(|own| own.operator_queue.is_busy())
    }

    fn is_stopping(&self) -> bool {
        self.machines().values().any(|own| own.operator_queue.is_stopping())
    }

    fn note_corruption(&self, server: usize, is_wiped: bool) {
        self.excuses.note_corruption(node_number(server), is_wiped);
    }

    fn note_fault_begun(&self, id: FaultId, fault: &FaultSpec, targets: &[Endpoint]) {
        self.faults_at_work().begin(id, fault, targets);
    }

    fn note_fault_ended(&self, id: FaultId) {
        self.faults_at_work().end(id, squall_engine::sim::elapsed());
    }

    fn note_outage(&self) {
        *lock(&self.outages) += 1;
    }

    fn note_hang(&self) {
        if self.is_traced {
            self.run.thread_dumps.enable();
        }
    }

    fn pause(&self, pause: Pause) -> bool {
        if pause == Pause::Running {
            self.run.progress().stage = Stage::Work;
            self.settle_first_boots();
        }
        let Some(session) = &self.run.session else { return true };
        let stops = self.run.progress().calls;
        lock(session).pause(pause, stops)
    }
}
