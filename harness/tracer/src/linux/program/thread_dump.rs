//! Finds out where the threads of a stuck program wait.
//!
//! Native and Python stacks are read from memory. Go and the JVM print their own stacks when they get a signal.

use std::collections::BTreeMap;

use crate::linux::stacks::Stacks;
use crate::linux::threads::signals;
use crate::linux::threads::thread::{Event, State, Thread};
use crate::linux::tracing::ptrace;
use crate::{Awaited, WaitingThreads};

use super::Program;

/// How long the runtimes get to print their stacks, in steps of simulated time.
const DUMP_STEPS: u64 = 50;
const DUMP_STEP_NS: u64 = 1_000_000;
/// The maximum size of the printed stacks.
const DUMP_BYTES_MAX: usize = 4 << 20;

impl Program {
    /// Returns one entry for each thread that waits in native or Python code. This does not affect the program.
    pub fn waiting_threads(&self) -> Vec<WaitingThreads> {
        let (mut stacks, mut found) = (Stacks::default(), Vec::new());
        for thread in self.scheduler.threads() {
            let Some(awaited) = awaited_by(thread) else { continue };
            if stacks.dump_signal(thread).is_some() {
                continue;
            }
            let (stack, may_be_locking) = match stacks.of_python(thread) {
                // Python's conditions and queues wait inside the standard library, but its locks are built in.
                Some(python) => (python.frames, !python.is_in_library && thread.deadline_ns() == u64::MAX),
                None => (stacks.of(thread).names(), stacks.is_locking(thread)),
            };
            let awaited = if awaited == Awaited::Thread && may_be_locking { Awaited::Lock } else { awaited };
            found.push(WaitingThreads { count: 1, are_goroutines: false, awaited, stack });
        }
        found
    }

    /// Makes the program's Go and JVM processes print their stacks, and returns the output. This runs the program and
    /// ends its Go processes, so call it only when the run is over.
    pub fn request_thread_dumps(&mut self) -> String {
        let mut stacks = Stacks::default();
        let signal_for = |thread: &Thread| Some((thread.process, stacks.dump_signal(thread)?));
        let receivers: BTreeMap<_, _> = self.scheduler.threads().filter_map(signal_for).collect();
        if receivers.is_empty() || self.ending.is_some() {
            return String::new();
        }
        for (process, signal) in receivers {
            ptrace::send_signal(process, signal);
            signals::mark_process(&mut self.scheduler, process);
        }
        self.skip_stalls(true);
        let (mut output, mut errors) = (Vec::new(), Vec::new());
        for _ in 0..DUMP_STEPS {
            self.run(self.clock.stopped_ns().max(self.clock.tracer_ns()) + DUMP_STEP_NS);
            output.extend(self.take_output());
            errors.extend(self.take_errors());
            if self.ending.is_some() || output.len() + errors.len() > DUMP_BYTES_MAX {
                break;
            }
        }
        String::from_utf8_lossy(&[output, errors].join(&b'\n')).into()
    }
}

fn awaited_by(thread: &Thread) -> Option<Awaited> {
    match &thread.state {
        State::Blocked(_) => Some(Awaited::Io),
        State::Waiting(wait) => Some(match wait.event {
            Event::Wake { .. } => Awaited::Thread,
            Event::Sync(_) => Awaited::Io,
            Event::Time | Event::SysmonSleep => Awaited::Timer,
            Event::Pause | Event::Stall => Awaited::Unknown,
        }),
        _ => None,
    }
}
