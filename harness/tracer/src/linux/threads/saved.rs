//! Saves and restores the tracer's own state for a program's threads.

use std::fs::File;
use std::io;

use libc::pid_t;

use super::futex::FutexKey;
use super::processes::Processes;
use super::scheduler::Scheduler;
use super::spins::Spin;
use super::thread::{Event, State, Thread, Wait};
use crate::linux::calls::Call;
use crate::linux::snapshot::{Translation, refuse};
use crate::linux::tracing::mappings::{FilePlace, shared_place};

/// The saved scheduler state between two time slices. `D` represents a file descriptor.
pub(crate) struct SavedThreads<D> {
    queue: Vec<SavedThread<D>>,
    busy_slices: u32,
    slices_since_idle: u64,
    first: pid_t,
    memory_bytes_max: u64,
}

struct SavedThread<D> {
    id: pid_t,
    call: Call,
    state: State<D>,
    may_have_signal: bool,
    interruptions: u64,
    spin: Spin,
}

impl<D> SavedThreads<D> {
    pub(crate) fn of(
        scheduler: &Scheduler,
        processes: &Processes,
        by: &Translation<'_, File, D>,
    ) -> io::Result<Self> {
        let save = |&Thread { id, call, ref state, may_have_signal, interruptions, spin, .. }: &Thread| {
            Ok(SavedThread { id, call, state: state.translate(by)?, may_have_signal, interruptions, spin })
        };
        Ok(Self {
            queue: scheduler.threads().map(save).collect::<io::Result<_>>()?,
            busy_slices: scheduler.busy_slices,
            slices_since_idle: scheduler.slices_since_idle,
            first: processes.first(),
            memory_bytes_max: processes.memory_bytes_max,
        })
    }

    pub(crate) fn restore(&self, by: &Translation<'_, D, File>) -> io::Result<(Scheduler, Processes)> {
        let mut processes = Processes::new((by.thread)(self.first), Vec::new(), self.memory_bytes_max);
        let mut scheduler = Scheduler::default();
        (scheduler.busy_slices, scheduler.slices_since_idle) = (self.busy_slices, self.slices_since_idle);
        for &SavedThread { id, call, ref state, may_have_signal, interruptions, spin } in &self.queue {
            let mut thread = processes.adopt((by.thread)(id));
            (thread.call, thread.state, thread.spin) = (call, state.translate(by)?, spin);
            (thread.may_have_signal, thread.interruptions) = (may_have_signal, interruptions);
            if let State::Waiting(Wait { event: Event::Wake { key, word, .. }, .. }) = &mut thread.state {
                match key {
                    FutexKey::Private(process, _) => *process = thread.process,
                    FutexKey::Shared(place) => {
                        *place = FilePlace {
                            offset: place.offset,
                            ..shared_place(thread.id, *word).unwrap_or(*place)
                        };
                    }
                }
            }
            if spin.has_breakpoints() {
                spin.arm(thread.id);
            }
            scheduler.add(thread);
        }
        Ok((scheduler, processes))
    }
}

impl<D> State<D> {
    fn translate<E>(&self, by: &Translation<'_, D, E>) -> io::Result<State<E>> {
        Ok(match self {
            Self::Ready(0) => State::Ready(0),
            Self::Returning(result) => State::Returning(*result),
            Self::AtCall => State::AtCall,
            Self::Waiting(wait) => State::Waiting(wait.clone()),
            Self::Blocked(blocked) => State::Blocked(blocked.translate(by)?.into()),
            Self::Ready(_) => return refuse("a signal that is being delivered"),
            Self::Stopped(_) | Self::InKernel(_) => return refuse("a child that is just starting"),
            Self::Ended => return refuse("a process whose main thread has exited"),
        })
    }
}
