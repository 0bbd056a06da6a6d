//! Saves and restores the tracer's own state for a program.

use std::fs::File;
use std::io;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::path::Path;

use libc::pid_t;

use super::{
    Breakpoints, Calibration, CallRecord, Clock, CrashPoints, DiskTracker, HostReads, Membership, Program,
    Progress, Readiness, Sources, Staller, Streams, Timers, Uplink, WaitReporter, launch,
};
use crate::linux::snapshot::{MachineConfig, Placement, Translation, refuse};
use crate::linux::threads::saved::SavedThreads;
use crate::linux::threads::thread::State;
use crate::linux::time::clock::SavedClock;
use crate::{AbsentCall, Command, SpinLoop};

/// The saved tracer state of a [`Program`]. `D` represents a file descriptor.
pub(crate) struct SavedProgram<D> {
    pub(crate) placement: Placement,
    pub(crate) clock: SavedClock,
    threads: SavedThreads<D>,
    timers: Timers<D>,
    streams: Streams<D>,
    sync_ns: Option<RangeInclusive<u64>>,
    waits: WaitReporter,
    breakpoints: Breakpoints,
    signals_seen: u64,
    may_go_to_background: bool,
    output_bytes_max: u64,
    stalls_anywhere: bool,
    has_fixed_file_limit: bool,
    absent_call: Option<AbsentCall>,
    progress: Progress,
    calibration: Calibration,
    sources: Sources,
    readiness: Readiness,
    staller: Option<Staller>,
    crash_points: Option<CrashPoints>,
    record: CallRecord,
    reads: HostReads,
    expected_loops: Option<Vec<SpinLoop>>,
}

impl Program {
    /// Locates the program's machine, network interface and routes. Fails if the program cannot be snapshotted.
    pub(crate) fn placement_in(
        &self,
        MachineConfig { machines, nics, routes }: &MachineConfig,
    ) -> io::Result<Placement> {
        if self.ending.is_some() || self.scheduler.threads().any(|thread| thread.is_dying()) {
            return refuse("just exited");
        }
        if self.has_landlock_rules {
            return refuse("Landlock rules");
        }
        if self.preemption.is_some() {
            return refuse("computed for so long that its run may not be reproducible");
        }
        let find = || {
            let (machine, (node, own_routes, nic)) =
                (self.machine.as_ref()?, self.membership.as_ref()?.own_network()?);
            Some(Placement {
                node,
                machine: machines.iter().position(|other| other.is(machine))?,
                nic: nics.iter().position(|other| other.is(nic))?,
                routes: routes.iter().position(|other| other.is(own_routes))?,
            })
        };
        find().map_or_else(|| refuse("no sandbox and IP address of its own"), Ok)
    }

    /// Returns true if any thread is runnable or in an uninterruptible wait, rather than idle.
    pub(crate) fn is_busy(&self) -> bool {
        self.scheduler.threads().any(|thread| {
            thread.can_run()
                || matches!(&thread.state, State::Waiting(wait) if !wait.event.is_interruptible())
        })
    }

    pub(crate) fn sandbox(&self) -> Option<&crate::linux::Sandbox> {
        self.machine.as_ref()
    }

    pub(crate) fn process_ids(&self) -> Vec<pid_t> {
        let mut ids = self.processes.ids();
        ids.sort_by_key(|id| self.processes.own_id(*id));
        ids
    }

    pub(crate) fn save<D>(
        &self,
        placement: Placement,
        by: &Translation<'_, File, D>,
    ) -> io::Result<SavedProgram<D>> {
        Ok(SavedProgram {
            placement,
            clock: SavedClock::of(&self.clock),
            threads: SavedThreads::of(&self.scheduler, &self.processes, by)?,
            timers: self.timers.translate(by)?,
            streams: self.streams.translate(by)?,
            sync_ns: self.tracker.sync_ns(),
            waits: self.waits.copy(None, by.thread),
            breakpoints: self.breakpoints.copy(by.thread),
            signals_seen: self.signals_seen,
            may_go_to_background: self.may_go_to_background,
            output_bytes_max: self.output_bytes_max,
            stalls_anywhere: self.stalls_anywhere,
            has_fixed_file_limit: self.has_fixed_file_limit,
            absent_call: self.absent_call,
            progress: self.progress.clone(),
            calibration: self.calibration.clone(),
            sources: self.sources.clone(),
            readiness: self.readiness.clone(),
            staller: self.staller.clone(),
            crash_points: self.crash_points.clone(),
            record: self.record.clone(),
            reads: self.reads.clone(),
            expected_loops: self.expected_loops.clone(),
        })
    }
}

impl<D> SavedProgram<D> {
    /// Launches a placeholder process to restore the program from, stopped before its first instruction.
    pub(crate) fn launch(
        &self,
        executable: &Path,
        machine_config: &MachineConfig,
        clock: &Clock,
    ) -> io::Result<pid_t> {
        let machine = &machine_config.machines[self.placement.machine];
        let is_in_container = machine.users().is_some();
        let entry = machine.boot().entry(is_in_container);
        let command = Command::new(executable)
            .directory("/")
            .stalling_anywhere(self.stalls_anywhere)
            .with_fixed_file_limit(self.has_fixed_file_limit);
        let launch = || launch::launch(&command, Some(&entry), is_in_container, clock.page());
        Ok(machine_config.nics[self.placement.nic].enter(launch).map_err(io::Error::other)?.process)
    }

    pub(crate) fn restore(
        &self,
        machine_config: &MachineConfig,
        clock: Clock,
        by: &Translation<'_, D, File>,
    ) -> io::Result<Program> {
        let Placement { node, machine, nic, routes } = self.placement;
        let (machine, uplink) =
            (&machine_config.machines[machine], Uplink::Nic(machine_config.nics[nic].clone()));
        let (scheduler, processes) = self.threads.restore(by)?;
        scheduler.threads().for_each(|thread| machine_config.nics[nic].add_process(thread.descriptors()));
        let mut tracker = DiskTracker::new(Some(machine));
        if let Some(sync_ns) = &self.sync_ns {
            tracker.follow(machine.clone(), sync_ns.clone());
        }
        Ok(Program {
            machine: Some(machine.clone()),
            boot: Some(machine.boot()),
            membership: Some(Membership::new(&machine_config.routes[routes], node, uplink, Vec::new())),
            processes,
            scheduler,
            clock,
            tracker,
            timers: self.timers.translate(by)?,
            streams: self.streams.translate(by)?,
            waits: self.waits.copy(Some(machine.clone()), by.thread),
            breakpoints: self.breakpoints.copy(by.thread),
            signals_seen: self.signals_seen,
            may_go_to_background: self.may_go_to_background,
            output_bytes_max: self.output_bytes_max,
            stalls_anywhere: self.stalls_anywhere,
            has_fixed_file_limit: self.has_fixed_file_limit,
            absent_call: self.absent_call,
            has_landlock_rules: false,
            progress: self.progress.clone(),
            calibration: self.calibration.clone(),
            sources: self.sources.clone(),
            readiness: self.readiness.clone(),
            staller: self.staller.clone(),
            crash_points: self.crash_points.clone(),
            record: self.record.clone(),
            reads: self.reads.clone(),
            expected_loops: self.expected_loops.clone(),
            preemption: None,
            ending: None,
            thread: PhantomData,
        })
    }
}
