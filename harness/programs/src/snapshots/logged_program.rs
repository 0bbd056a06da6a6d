//! Accesses a traced program through the [replay log](crate::snapshots::replay_log). A node queries its program far more
//! often than it runs it, so the status is cached after each time slice.

use std::hash::Hash;
use std::sync::Arc;

use squall_tracer::{AbsentCall, Command, Cutoff, End, LaunchError, LoggedCall, Program};

use crate::snapshots::logged::LoggedMachine;
use crate::snapshots::replay_log::{Answer, Slot, charge};

#[derive(Debug)]
pub(crate) struct LoggedProgram {
    slot: Arc<Slot<Program>>,
    pub(crate) status: Status,
}

/// Cached program state that changes only when the program runs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Status {
    pub(crate) turns: u64,
    pub(crate) stops: u64,
    pub(crate) next_deadline_ns: Option<u64>,
    pub(crate) ending: Option<Box<Ending>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Ending {
    pub(crate) end: End,
    pub(crate) cutoff: Option<Cutoff>,
    pub(crate) unsupported: Option<String>,
    pub(crate) absent_call: Option<AbsentCall>,
}

impl Status {
    fn of(program: &Program) -> Self {
        let ending = |end: &End| Ending {
            end: end.clone(),
            cutoff: program.cutoff().cloned(),
            unsupported: program.unsupported().map(Into::into),
            absent_call: program.absent_call(),
        };
        Self {
            turns: program.turns(),
            stops: program.stops(),
            next_deadline_ns: program.next_deadline_ns(),
            ending: program.end().map(ending).map(Box::new),
        }
    }
}

impl LoggedProgram {
    pub(crate) fn launch(
        machine: &LoggedMachine,
        command: &Command,
        seed: u64,
        now_ns: u64,
    ) -> Result<Self, LaunchError> {
        let launch = || Program::launch_on(&machine.real(), command, seed, now_ns);
        let slot = Slot::create((machine, format!("{command:?}"), seed, now_ns), launch)?;
        Ok(Self { status: slot.ask((), |program| Status::of(program)), slot })
    }

    /// Makes a recorded tracer call that must not change `status`. `arguments` must include every run-dependent input
    /// to `act`.
    #[track_caller]
    pub(crate) fn ask<R: Answer + Default>(
        &self,
        arguments: impl Hash,
        act: impl FnOnce(&mut Program) -> R,
    ) -> R {
        self.slot.ask(arguments, act)
    }

    pub(crate) fn allow_background(&self, is_allowed: bool) {
        self.ask(is_allowed, |program| program.allow_background(is_allowed));
    }

    pub(crate) fn limit_output(&self, bytes: u64) {
        self.ask(bytes, |program| program.limit_output(bytes));
    }

    /// Runs the program. Returns its stdout and stderr, the order of their parts, and the logged system calls.
    pub(crate) fn run(
        &mut self,
        now_ns: u64,
        wall_offset_ns: i64,
        skips_stalls: bool,
    ) -> ([Vec<u8>; 2], Vec<[usize; 2]>, Vec<LoggedCall>) {
        let turn = self.ask((now_ns, wall_offset_ns, skips_stalls), |program| {
            program.set_wall_offset_ns(wall_offset_ns);
            program.skip_stalls(skips_stalls);
            program.run(now_ns);
            let order = program.output_order();
            let streams = [program.take_output(), program.take_errors()];
            let calls = program.take_logged_calls();
            charge(streams.iter().map(Vec::len).chain(calls.iter().map(LoggedCall::bytes)).sum());
            Some((Status::of(program), streams, order, calls))
        });
        let Some((status, streams, order, calls)) = turn else { return Default::default() };
        self.status = status;
        (streams, order, calls)
    }
}
