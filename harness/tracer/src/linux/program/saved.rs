//! Saves and restores the tracer's own state for a program.

use std::fs::File;
use std::io;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::path::Path;

use libc::pid_t;

use super::{
    CallRecord, Clock, DiskFollower, HostReads, Membership, Program, Progress, RareCalls, Readiness, Sources,
    Staller, Streams, Timers, Uplink, WaitReporter, launch,
};
use crate::linux::snapshot::{Equipment, Seat, Translation, refuse};
use crate::linux::threads::saved::SavedThreads;
use crate::linux::threads::thread::State;
use crate::linux::time::clock::SavedClock;
use crate::{Command, WaitingLoop};

/// The saved tracer state of a [`Program`]. `D` represents a file descriptor.
pub(crate) struct SavedProgram<D> {
    pub(crate) seat: Seat,
    pub(crate) clock: SavedClock,
    threads: SavedThreads<D>,
    timers: Timers<D>,
    streams: Streams<D>,
    sync_ns: Option<RangeInclusive<u64>>,
    waits: WaitReporter,
    signals_seen: u64,
    may_go_to_background: bool,
    output_bytes_max: u64,
    stalls_anywhere: bool,
    absent_call: Option<&'static str>,
    progress: Progress,
    sources: Sources,
    readiness: Readiness,
    staller: Option<Staller>,
    rare_calls: Option<RareCalls>,
    record: CallRecord,
    reads: HostReads,
    expected_loops: Option<Vec<WaitingLoop>>,
}

impl Program {
    /// Locates the program's machine, network interface and routes. Fails if the program cannot be snapshotted.
    pub(crate) fn seat_in(&self, Equipment { machines, cards, routes }: &Equipment) -> io::Result<Seat> {
        if self.ending.is_some() || self.scheduler.threads().any(|thread| thread.is_dying()) {
            return refuse("just exited");
        }
        if self.preemption.is_some() {
            return refuse("computed for so long that its run may not be reproducible");
        }
        let find = || {
            let (machine, (node, own_routes, card)) =
                (self.machine.as_ref()?, self.membership.as_ref()?.own_network()?);
            Some(Seat {
                node,
                machine: machines.iter().position(|other| other.is(machine))?,
                card: cards.iter().position(|other| other.is(card))?,
                routes: routes.iter().position(|other| other.is(own_routes))?,
            })
        };
        find().map_or_else(|| refuse("no sandbox and IP address of its own"), Ok)
    }

    /// Returns true if any thread is runnable or in an uninterruptible wait, rather than idle.
    pub(crate) fn is_at_work(&self) -> bool {
        self.scheduler.threads().any(|thread| {
            thread.can_run()
                || matches!(&thread.state, State::Waiting(wait) if !wait.event.is_interruptible())
        })
    }

    pub(crate) fn process_ids(&self) -> Vec<pid_t> {
        let mut ids = self.processes.ids();
        ids.sort_by_key(|id| self.processes.own_id(*id));
        ids
    }

    pub(crate) fn save<D>(&self, seat: Seat, by: &Translation<'_, File, D>) -> io::Result<SavedProgram<D>> {
        Ok(SavedProgram {
            seat,
            clock: SavedClock::of(&self.clock),
            threads: SavedThreads::of(&self.scheduler, &self.processes, by)?,
            timers: self.timers.translate(by)?,
            streams: self.streams.translate(by)?,
            sync_ns: self.follower.sync_ns(),
            waits: self.waits.copy(None, by.thread),
            signals_seen: self.signals_seen,
            may_go_to_background: self.may_go_to_background,
            output_bytes_max: self.output_bytes_max,
            stalls_anywhere: self.stalls_anywhere,
            absent_call: self.absent_call,
            progress: self.progress.clone(),
            sources: self.sources.clone(),
            readiness: self.readiness.clone(),
            staller: self.staller.clone(),
            rare_calls: self.rare_calls.clone(),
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
        equipment: &Equipment,
        clock: &Clock,
    ) -> io::Result<pid_t> {
        let machine = &equipment.machines[self.seat.machine];
        let is_in_container = machine.users().is_some();
        let entry = machine.boot().entry(is_in_container);
        let command = Command::new(executable).folder("/").stalling_anywhere(self.stalls_anywhere);
        let launch = || launch::launch(&command, Some(&entry), is_in_container, clock.page());
        Ok(equipment.cards[self.seat.card].enter(launch).map_err(io::Error::other)?.process)
    }

    pub(crate) fn restore(
        &self,
        equipment: &Equipment,
        clock: Clock,
        by: &Translation<'_, D, File>,
    ) -> io::Result<Program> {
        let Seat { node, machine, card, routes } = self.seat;
        let (machine, uplink) = (&equipment.machines[machine], Uplink::Card(equipment.cards[card].clone()));
        let (scheduler, processes) = self.threads.restore(by)?;
        let mut follower = DiskFollower::new(Some(machine));
        if let Some(sync_ns) = &self.sync_ns {
            follower.follow(machine.clone(), sync_ns.clone());
        }
        Ok(Program {
            machine: Some(machine.clone()),
            boot: Some(machine.boot()),
            membership: Some(Membership::new(&equipment.routes[routes], node, uplink, Vec::new())),
            processes,
            scheduler,
            clock,
            follower,
            timers: self.timers.translate(by)?,
            streams: self.streams.translate(by)?,
            waits: self.waits.copy(Some(machine.clone()), by.thread),
            signals_seen: self.signals_seen,
            may_go_to_background: self.may_go_to_background,
            output_bytes_max: self.output_bytes_max,
            stalls_anywhere: self.stalls_anywhere,
            absent_call: self.absent_call,
            progress: self.progress.clone(),
            sources: self.sources.clone(),
            readiness: self.readiness.clone(),
            staller: self.staller.clone(),
            rare_calls: self.rare_calls.clone(),
            record: self.record.clone(),
            reads: self.reads.clone(),
            expected_loops: self.expected_loops.clone(),
            preemption: None,
            ending: None,
            thread: PhantomData,
        })
    }
}
