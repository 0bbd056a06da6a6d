//! Runs a node's program in simulated or real time, and tracks its recent stderr output and exit status.

use std::sync::Arc;
use std::time::Duration;

use squall_checker::ViolationKind;
use squall_engine::facts::{Suspicion, SuspicionKind};
use squall_engine::sans_io::{Io, SansIoNode};
use squall_engine::sim::CLOCK_START;
use squall_tracer::{Command, ContainerFiles, Cutoff, End, Program, are_programs_interrupted};

use crate::running::exit_reason::{CrashIndicators, ExitReason};
use crate::running::output_tail::OutputTail;
use crate::running::program_run::ProgramRun;
use crate::running::real_program::RealProgram;
use crate::running::real_time::TIME_SLICE;
use crate::running::stack_traces::crash_output::{CrashOutput, UncaughtException};
use crate::running::stream_log::StreamLog;
use crate::running::whole_lines::{WholeLines, in_written_order};
use crate::snapshots::logged::LoggedMachine;
use crate::snapshots::logged_program::LoggedProgram;

/// The current time on a node's monotonic and wall clocks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NodeTime {
    /// The monotonic time.
    pub(crate) steady: Duration,
    /// The wall clock's offset from the monotonic clock, in nanoseconds.
    wall_ahead_ns: i64,
}

impl NodeTime {
    pub(crate) fn of<N: SansIoNode>(io: &Io<N>) -> Self {
        let nanoseconds = |time: Duration| i64::try_from(time.as_nanos()).expect("a time of this century");
        Self { steady: io.steady(), wall_ahead_ns: nanoseconds(io.now()) - nanoseconds(io.steady()) }
    }

    /// Returns this time with the wall clock advanced by `nanoseconds`.
    pub(crate) fn ahead(self, nanoseconds: i64) -> Self {
        Self { wall_ahead_ns: self.wall_ahead_ns + nanoseconds, ..self }
    }

    fn steady_ns(self) -> u64 {
        u64::try_from(self.steady.as_nanos()).expect("a time of this century")
    }
}

/// A program on a node, which may be not yet started, running or stopped.
#[derive(Debug)]
pub(crate) struct NodeProgram {
    run: Arc<ProgramRun>,
    node: u64,
    /// The log for stdout and stderr, or `None` if the caller interprets the output itself.
    log: Option<StreamLog>,
    /// True if stdout is log output, like stderr, rather than protocol messages.
    is_server: bool,
    running: Option<Running>,
    /// The container's file system, if the program runs in a container.
    pub(crate) container: Option<Arc<ContainerFiles>>,
    /// The tail of the program's stderr, including stdout for a server.
    errors: OutputTail,
    crash_output: CrashOutput,
    indicators: CrashIndicators,
    /// The stderr output (including stdout for a server) from the last time slice.
    pub(crate) new_errors: Vec<u8>,
    /// The log lines added during the last time slice.
    pub(crate) new_lines: Vec<String>,
    /// The lines of a service, for the log rules. `None` for other programs.
    pub(crate) whole_lines: Option<WholeLines>,
    /// The signal with which Squall has asked the program to shut down.
    stop_signal: Option<i32>,
}

#[derive(Debug)]
enum Running {
    Simulated(LoggedProgram),
    Real(RealProgram),
}

impl NodeProgram {
    pub(crate) fn new(run: &Arc<ProgramRun>) -> Self {
        Self {
            run: Arc::clone(run),
            node: 0,
            log: None,
            is_server: false,
            running: None,
            container: None,
            errors: OutputTail::default(),
            crash_output: CrashOutput::default(),
            indicators: CrashIndicators::default(),
            new_errors: Vec::new(),
            new_lines: Vec::new(),
            whole_lines: None,
            stop_signal: None,
        }
    }

    /// Enables output logging under `name`. Pass false for `is_server` if stdout carries protocol responses.
    pub(crate) fn logged(mut self, name: String, is_server: bool) -> Self {
        (self.log, self.is_server) = (Some(StreamLog::new(name)), is_server);
        self
    }

    /// Starts the program on `machine`, which is `None` in real-time mode.
    ///
    /// # Errors
    ///
    /// Returns a message that explains why the program failed to start.
    pub(crate) fn start_on(
        &mut self,
        machine: Option<&LoggedMachine>,
        command: &Command,
        seed: u64,
        node: u64,
        now: NodeTime,
    ) -> Result<(), String> {
        self.node = node;
        let running = match (machine, &self.run.real_time) {
            (Some(machine), _) => {
                LoggedProgram::launch(machine, command, seed, now.steady_ns()).map(Running::Simulated)
            }
            (None, time) => RealProgram::launch(command).map(|program| {
                time.as_ref().expect("simulated time needs a machine").join(
                    node,
                    program.signals(),
                    now.steady,
                );
                Running::Real(program)
            }),
        };
        self.running = Some(running.map_err(|error| self.run.note_launch(node, &error))?);
        if let Some(Running::Simulated(program)) = &mut self.running {
            program.ask(&self.run.loops, |program| program.expect_loops(&self.run.loops));
            if StreamLog::wants_calls() || self.run.calls.is_some() {
                program.ask((), Program::log_calls);
            }
        }
        Ok(())
    }

    /// Returns true if the program has started and was not stopped.
    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Returns the program, if it runs in simulated time.
    pub(crate) fn simulated(&mut self) -> Option<&mut LoggedProgram> {
        if let Some(Running::Simulated(program)) = &mut self.running { Some(program) } else { None }
    }

    /// Writes `bytes` to the program's stdin.
    pub(crate) fn write_input(&mut self, bytes: &[u8]) {
        match &mut self.running {
            Some(Running::Simulated(program)) => program.ask(bytes, |program| program.write_input(bytes)),
            Some(Running::Real(program)) => program.write_input(bytes),
            None => {}
        }
    }

    /// Runs the program at time `now` until it blocks, and returns what it wrote to stdout.
    pub(crate) fn run(&mut self, now: NodeTime) -> Vec<u8> {
        let mut progress = self.run.progress();
        // A setup command's clock starts at 0.
        (progress.node, progress.time) =
            (self.node, now.steady.checked_sub(CLOCK_START).unwrap_or(now.steady));
        drop(progress);
        let ([output, errors], order) = match &mut self.running {
            Some(Running::Simulated(program)) => {
                if self.log.as_ref().is_none_or(StreamLog::is_of_server)
                    && let Some(stop) = &self.run.debugger
                    && program.status.ending.is_none()
                {
                    stop.offer(self.node, || program.ask((), Program::give_to_debugger));
                }
                let stops = program.status.stops;
                let (streams, order, mut calls) =
                    program.run(now.steady_ns(), now.wall_ahead_ns, self.run.skips_stalls(self.node));
                self.run.add_stops(program.status.stops - stops);
                if let Some(ending) = &program.status.ending {
                    ending.cutoff.iter().for_each(|cutoff| self.run.note_cutoff(self.node, cutoff));
                    ending.unsupported.iter().for_each(|what| self.run.note_unsupported(self.node, what));
                }
                let name = StreamLog::name(self.log.as_ref());
                calls.iter_mut().for_each(|call| _ = self.run.secrets.mask_text(&mut call.text));
                StreamLog::add_calls(name, &calls);
                if let Some(record) = &self.run.calls {
                    let shown =
                        streams.each_ref().map(|bytes| self.run.secrets.mask_output(bytes).into_owned());
                    record.add(self.node, name, calls, &shown);
                }
                (streams, order)
            }
            Some(Running::Real(program)) => {
                if are_programs_interrupted() {
                    self.run.note_cutoff(self.node, &Cutoff::Interrupt);
                }
                (program.take_output(), Vec::new())
            }
            None => return Vec::new(),
        };
        let has_ended = self.end().is_some();
        if output.is_empty() && errors.is_empty() && !has_ended {
            self.new_lines.clear();
            self.new_errors.clear();
            return output;
        }
        // Responses need the real bytes. Everything else, including log rules and triggers, sees no secret.
        let [masked_output, masked_errors] =
            [&output, &errors].map(|bytes| self.run.secrets.mask_output(bytes));
        self.note_output([&masked_output, &masked_errors], &order, has_ended, now);
        output
    }

    /// Adds new output to the log, and to all that watches it.
    fn note_output(
        &mut self,
        [output, errors]: [&[u8]; 2],
        order: &[[usize; 2]],
        has_ended: bool,
        now: NodeTime,
    ) {
        let pieces = in_written_order([output, errors], order);
        self.new_lines = self.log.iter_mut().flat_map(|log| log.add(&pieces, has_ended)).collect();
        if let Some(lines) = &mut self.whole_lines {
            pieces.iter().for_each(|(stream, bytes)| lines.add(*stream, bytes));
        }
        match &self.log {
            Some(_) if self.is_server => {
                self.new_lines.iter().for_each(|line| self.run.coverage_features.note_line(line));
                self.new_lines
                    .last()
                    .into_iter()
                    .for_each(|line| self.run.progress().note_line(self.node, line));
            }
            Some(_) => {}
            None => String::from_utf8_lossy(errors)
                .lines()
                .for_each(|line| self.run.coverage_features.note_line(line)),
        }
        if self.is_server {
            self.errors.add(output, now.steady);
            self.indicators.add(output, now.steady);
            self.indicators.add(errors, now.steady);
        }
        self.errors.add(errors, now.steady);
        self.crash_output.add([if self.is_server { output } else { &[] }, errors], now.steady);
        self.new_errors = errors.to_vec();
    }

    /// Returns the number of time slices that the program has run. If the count is unchanged, the program has been
    /// idle. Returns `None` in real-time mode, where the program can run at any time.
    pub(crate) fn turns(&self) -> Option<u64> {
        if let Some(Running::Simulated(program)) = &self.running { Some(program.status.turns) } else { None }
    }

    /// Returns the program's next timer wake-up, or `None` if it is waiting only for external events.
    pub(crate) fn continues_at(&self, now: NodeTime) -> Option<Duration> {
        match self.running.as_ref()? {
            Running::Simulated(program) => program.status.next_deadline_ns.map(Duration::from_nanos),
            Running::Real(_) => Some(now.steady + TIME_SLICE),
        }
    }

    /// Returns the program's exit status, or `None` if it has not exited on its own.
    pub(crate) fn end(&self) -> Option<&End> {
        match self.running.as_ref()? {
            Running::Simulated(program) => Some(&program.status.ending.as_ref()?.end),
            Running::Real(program) => program.end(),
        }
    }

    /// Returns the failure kind and a description if the program has exited on its own.
    pub(crate) fn failure(&self) -> Option<(ViolationKind, String)> {
        if self.run.is_cut_off() {
            return Some((ViolationKind::Stuck, "was ended with its run".into()));
        }
        let absent = match &self.running {
            Some(Running::Simulated(program)) => program.status.ending.as_ref()?.absent_call,
            _ => None,
        };
        let absent = absent
            .filter(|call| call.may_have_caused_exit(&self.output_tail()))
            .map(|call| format!(", after its call {} had failed, which Squall does not offer", call.name));
        match self.end()? {
            end @ (End::Exited(_) | End::Killed(_)) => {
                Some((ViolationKind::Exit, format!("{end}{}", absent.unwrap_or_default())))
            }
            End::Stuck(reason) => Some((ViolationKind::Stuck, format!("was ended: {reason}"))),
        }
    }

    /// Classifies why a server exited. Returns `None` while it is running.
    pub(crate) fn exit_reason(&self) -> Option<ExitReason> {
        self.end().map(|end| self.indicators.judge(end, self.stop_signal))
    }

    /// Records that Squall asks the program to shut down, with a signal or otherwise. It has survived what it has reported
    /// so far.
    pub(crate) fn note_stop_request(&mut self, signal: Option<i32>) {
        self.suspect_threads();
        (self.indicators, self.stop_signal) = (CrashIndicators::default(), signal);
        self.crash_output.note_survival();
    }

    /// Kills the program after a failure. Returns its last log lines as a suffix for the failure message.
    pub(crate) fn stop(&mut self) -> String {
        self.finish();
        self.output_tail()
    }

    /// Like [`stop`](Self::stop), for a node's own failure. Returns its [last words](Self::last_words).
    pub(crate) fn stop_node(&mut self) -> String {
        self.finish();
        self.last_words()
    }

    /// Returns the stack trace that the program has just printed, or else its last log lines, as a message suffix.
    pub(crate) fn last_words(&self) -> String {
        self.crash_output.text().unwrap_or_else(|| self.output_tail())
    }

    /// Raises a suspicion for each uncaught exception that has ended the program or one of its threads.
    pub(crate) fn suspect_exit(&mut self) {
        self.suspect_threads();
        if let Some(exception) = self.crash_output.last_exception() {
            self.suspect("exited", exception);
        }
    }

    fn suspect_threads(&mut self) {
        if self.log.as_ref().is_some_and(StreamLog::is_of_server) {
            for exception in self.crash_output.take_thread_exceptions(self.end().is_some()) {
                self.suspect("lost a thread", exception);
            }
        }
    }

    fn suspect(&self, effect: &str, UncaughtException { origin, text }: UncaughtException) {
        let message = format!("{} {effect} because of {text}", self.run.name(self.node));
        self.run.suspicions.add(Suspicion {
            kind: SuspicionKind::UncaughtException,
            subject: origin,
            message,
        });
    }

    fn finish(&mut self) {
        // The code that handles an exit knows whether the program had a reason for it.
        if self.is_running() && self.end().is_none() {
            self.suspect_threads();
        }
        if let Some(Running::Simulated(program)) = &self.running {
            self.run.note_program(self.node, program, self.container.as_deref());
            if self.log.as_ref().is_none_or(StreamLog::is_of_server) {
                self.run.thread_dumps.collect(self.node, program);
            }
        }
        self.running = None;
        self.run.note_end();
    }

    /// Returns the program's last log lines, formatted as a message suffix. It can become part of a history, and so of a digest.
    pub(crate) fn output_tail(&self) -> String {
        self.errors.text()
    }
}

impl Drop for NodeProgram {
    fn drop(&mut self) {
        self.finish();
    }
}
