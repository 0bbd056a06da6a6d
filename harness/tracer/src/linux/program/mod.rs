//! The public interface to a program that runs in simulated time.
//!
//! Each subsystem owns its state and does not depend on [`Program`]. These modules connect them:
//!
//! - [`time_slices`] schedules threads until all are blocked.
//! - [`dispatch`] routes each system call to the relevant subsystems.
//! - [`lifetime`] notifies the subsystems when a thread or process starts or exits.
//! - [`container`] connects a program to its container's PID 1 and shared volumes.
//! - [`saved`] saves the subsystems to a snapshot and restores them.
//! - [`thread_dump`] finds out where the threads of a stuck program wait.

/// Borrows the program's fields that are needed to run a thread. Unlike a method, a macro leaves the other fields
/// borrowable.
macro_rules! runner {
    ($program:ident) => {
        &mut $crate::linux::threads::runner::Runner::new(
            &mut $program.scheduler,
            &mut $program.record,
            &$program.processes,
            &$program.clock,
            &$program.timers,
            &mut $program.breakpoints,
            $program.expected_loops.is_some().then_some(&mut $program.calibration),
        )
    };
}

/// Borrows the program's fields that are needed to attempt a blocking syscall.
macro_rules! attempts {
    ($program:ident) => {
        &mut $crate::linux::threads::blocking::Attempts::new(
            &$program.clock,
            &mut $program.progress,
            &mut $program.record,
        )
    };
}

mod container;
mod dispatch;
mod lifetime;
pub(crate) mod saved;
mod thread_dump;
mod time_slices;

use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use crate::linux::random::mix;
use crate::{AbsentCall, Command, Cutoff, End, LaunchError, Preemption, SpinLoop, Traffic};

use super::calls::record::CallRecord;
use super::code::breakpoints::Breakpoints;
use super::code::collector::CoverageCollector;
use super::descriptors::readiness::Readiness;
use super::descriptors::streams::Streams;
use super::files::crash_points::CrashPoints;
use super::files::tracker::DiskTracker;
use super::machine::boot::Boot;
use super::machine::host_reads::HostReads;
use super::machine::launch::{self, Launched};
use super::machine::loaded;
use super::machine::resources::Sources;
use super::machine::sandbox::Sandbox;
use super::network::membership::{Membership, Uplink};
use super::network::nic::NetworkInterface;
use super::network::routes::Routes;
use super::threads::processes::Processes;
use super::threads::progress::Progress;
use super::threads::scheduler::Scheduler;
use super::threads::signals;
use super::threads::stalls::Staller;
use super::threads::waits::WaitReporter;
use super::time::calibration::Calibration;
use super::time::clock::Clock;
use super::time::page::MONOTONIC_START_NS;
use super::time::timers::Timers;
use super::tracing::status::Status;
use super::tracing::{cpu, ptrace};

/// A program that runs in simulated time, including its threads and child processes. Dropping this value kills it.
#[derive(Debug)]
pub struct Program {
    machine: Option<Sandbox>,
    /// The machine boot during which the program was started.
    boot: Option<Arc<Boot>>,
    /// The boot's signal count when the program last checked for signals from other programs.
    signals_seen: u64,
    /// True if the program may daemonize, that is, keep running after its main process exits successfully.
    may_go_to_background: bool,
    output_bytes_max: u64,
    processes: Processes,
    scheduler: Scheduler,
    progress: Progress,
    clock: Clock,
    calibration: Calibration,
    timers: Timers,
    sources: Sources,
    streams: Streams,
    readiness: Readiness,
    tracker: DiskTracker,
    /// The attachment to the simulated network, or `None` if the program does not belong to a node.
    membership: Option<Membership>,
    /// Injects thread stalls. `None` unless stalls are enabled.
    staller: Option<Staller>,
    stalls_anywhere: bool,
    has_fixed_file_limit: bool,
    breakpoints: Breakpoints,
    waits: WaitReporter,
    /// Detects crash points. `None` unless crash point reporting is enabled.
    crash_points: Option<CrashPoints>,
    record: CallRecord,
    reads: HostReads,
    /// The known spin loops, sorted by start time. `None` if the run cannot be restarted when a new loop is found.
    expected_loops: Option<Vec<SpinLoop>>,
    /// The first nondeterministic preemption, if any.
    preemption: Option<Preemption>,
    /// The most recent syscall that failed because Squall does not provide it.
    absent_call: Option<AbsentCall>,
    has_landlock_rules: bool,
    /// How the program terminated, or `None` while it is running.
    ending: Option<Ending>,
    /// Makes the type `!Send`, because only the thread that launched a program can trace it.
    thread: PhantomData<*const ()>,
}

/// How a program terminated, including why the tracer killed it, if it did.
#[derive(Debug)]
struct Ending {
    end: End,
    /// The feature that the program used but the tracer cannot simulate.
    unsupported: Option<String>,
    cutoff: Option<Cutoff>,
}

impl From<End> for Ending {
    fn from(end: End) -> Self {
        Self { end, unsupported: None, cutoff: None }
    }
}

impl From<Cutoff> for Ending {
    fn from(cutoff: Cutoff) -> Self {
        Self { cutoff: Some(cutoff), ..End::Stuck("Squall has ended it".into()).into() }
    }
}

// A trial catches the panics of a system that holds programs.
impl std::panic::UnwindSafe for Program {}
impl std::panic::RefUnwindSafe for Program {}

impl Program {
    /// Launches a program. It stays stopped except during calls to [`run`](Self::run).
    ///
    /// The calling thread is permanently pinned to one CPU, which it shares with all programs that it launches.
    ///
    /// `seed` determines the program's random numbers. `now_ns` is the simulated time since the start of the run, in
    /// nanoseconds.
    ///
    /// # Errors
    ///
    /// If the program cannot be started.
    pub fn launch(command: &Command, seed: u64, now_ns: u64) -> Result<Self, LaunchError> {
        Self::start(None, command, seed, now_ns)
    }

    /// Like [`launch`](Self::launch), but runs the program in a sandbox. The working directory is a path inside the
    /// sandbox.
    ///
    /// # Errors
    ///
    /// If the program cannot be started.
    pub fn launch_on(
        machine: &Sandbox,
        command: &Command,
        seed: u64,
        now_ns: u64,
    ) -> Result<Self, LaunchError> {
        let directory = std::path::absolute(&command.directory).unwrap_or_else(|_| command.directory.clone());
        Self::start(Some(machine), &command.clone().directory(directory), seed, now_ns)
    }

    fn start(
        machine: Option<&Sandbox>,
        command: &Command,
        seed: u64,
        now_ns: u64,
    ) -> Result<Self, LaunchError> {
        cpu::bind_thread();
        let untraceable = |error: std::io::Error| LaunchError::Untraceable(error.to_string());
        let boot = machine.map(Sandbox::boot);
        let monotonic_start_ns =
            boot.as_ref().map_or(MONOTONIC_START_NS, |boot| boot.monotonic_start_ns(now_ns));
        let clock = Clock::new(now_ns, monotonic_start_ns).map_err(untraceable)?;
        let is_in_container = machine.is_some_and(|machine| machine.users().is_some());
        let entry = boot.as_deref().map(|boot| boot.entry(is_in_container));
        let Launched { ancestors, process, streams } =
            launch::launch(command, entry.as_deref(), is_in_container, clock.page())?;
        let mut program = Self {
            machine: machine.cloned(),
            processes: Processes::new(process, ancestors, command.memory_bytes_max),
            scheduler: Scheduler::default(),
            progress: Progress::default(),
            clock,
            calibration: Calibration::default(),
            timers: Timers::default(),
            sources: Sources::new(seed, boot.as_deref().map_or(seed, Boot::id)),
            signals_seen: boot.as_deref().map_or(0, Boot::signals),
            boot,
            may_go_to_background: false,
            output_bytes_max: u64::MAX,
            streams,
            readiness: Readiness::default(),
            tracker: DiskTracker::new(machine),
            membership: None,
            staller: None,
            stalls_anywhere: command.stalls_anywhere,
            has_fixed_file_limit: command.has_fixed_file_limit,
            breakpoints: Breakpoints::default(),
            crash_points: None,
            waits: WaitReporter::new(machine.cloned()),
            record: CallRecord::default(),
            reads: HostReads::default(),
            expected_loops: None,
            preemption: None,
            absent_call: None,
            has_landlock_rules: false,
            ending: None,
            thread: PhantomData,
        };
        let thread = program.processes.adopt(process);
        if let Some(mut users) = program.tracker.users() {
            users.log_in(&thread, &command.account);
        }
        let refusal = thread.copy_descriptor(0).is_none().then(std::io::Error::last_os_error);
        // From here on, dropping the program kills the thread.
        program.scheduler.add(thread);
        if let Some(error) = refusal {
            return Err(LaunchError::Untraceable(format!("it does not allow pidfd_getfd: {error}")));
        }
        loaded::prepare(process, program.clock.page(), program.sources.random(), &mut program.reads)
            .map_err(untraceable)?;
        Ok(program)
    }

    /// Returns the simulated time at which the program next wakes without new input, in nanoseconds since the start of
    /// the run. Returns `None` if it is waiting only for input or has terminated.
    pub fn next_deadline_ns(&self) -> Option<u64> {
        if self.ending.is_some() {
            return None;
        }
        let own_ns = self.clock.stopped_ns();
        let first_ns = self.scheduler.next_deadline_ns(own_ns).min(self.timers.next_deadline_ns());
        // A program whose clock is ahead must wait for the simulation to catch up.
        let first_ns = if self.clock.is_ahead(own_ns) { first_ns.max(own_ns) } else { first_ns };
        (first_ns != u64::MAX).then_some(first_ns)
    }

    /// Returns how the program terminated, or `None` while it is running.
    pub fn end(&self) -> Option<&End> {
        self.ending.as_ref().map(|ending| &ending.end)
    }

    /// Returns the unsupported feature that the program used, such as `the system call ptrace`. The program was killed
    /// at that point, so its [exit reason](Self::end) says nothing about its correctness.
    pub fn unsupported(&self) -> Option<&str> {
        self.ending.as_ref()?.unsupported.as_deref()
    }

    /// Returns true if the program was preempted because it computed for too long. The run may then not be
    /// reproducible.
    pub fn was_interrupted(&self) -> bool {
        self.preemption.is_some()
    }

    /// Returns the first nondeterministic preemption, if any.
    pub fn preemption(&self) -> Option<&Preemption> {
        self.preemption.as_ref()
    }

    /// Returns why the tracer killed the program, if the program itself had not failed.
    pub fn cutoff(&self) -> Option<&Cutoff> {
        self.ending.as_ref()?.cutoff.as_ref()
    }

    /// Returns the last unavailable system call that the program tried to use.
    pub fn absent_call(&self) -> Option<AbsentCall> {
        self.absent_call
    }

    /// Returns the paths, as seen by the program, of the files that it has read or executed.
    pub fn files_read(&self) -> &[PathBuf] {
        self.reads.paths()
    }

    /// Registers known spin loops, in which threads will yield. Spinning in any other loop terminates the program with
    /// [`Cutoff::Loop`].
    pub fn expect_loops(&mut self, loops: &[SpinLoop]) {
        self.expected_loops.insert(loops.to_vec()).sort_by_key(|one| one.from_ns);
    }

    /// Limits the total number of bytes that the program may write to stdout and stderr.
    pub fn limit_output(&mut self, bytes: u64) {
        self.output_bytes_max = bytes;
    }

    /// Sets whether the program may daemonize. If so, when the main process exits with code 0, the oldest remaining
    /// process takes its place.
    pub fn allow_background(&mut self, is_allowed: bool) {
        self.may_go_to_background = is_allowed;
    }

    /// Queues bytes for the program's stdin, to be read when it next runs.
    pub fn write_input(&mut self, bytes: &[u8]) {
        self.streams.write_input(bytes);
    }

    /// Returns the lengths that the buffered stdout and stderr had whenever the program turned from one to the other.
    pub fn output_order(&self) -> Vec<[usize; 2]> {
        self.streams.output_order().to_vec()
    }

    /// Drains the program's buffered stdout.
    pub fn take_output(&mut self) -> Vec<u8> {
        self.streams.take_output()
    }

    /// Drains the program's buffered stderr.
    pub fn take_errors(&mut self) -> Vec<u8> {
        self.streams.take_errors()
    }

    /// Sets the offset of the wall clock, in nanoseconds. The monotonic clock never jumps.
    pub fn set_wall_offset_ns(&mut self, offset_ns: i64) {
        self.clock.set_wall_offset_ns(offset_ns);
    }

    /// Sends a signal to the program's main process. The signal is delivered when the program next runs.
    pub fn signal(&mut self, signal: i32) {
        if self.ending.is_none() {
            ptrace::send_signal(self.processes.first(), signal);
            signals::mark_process(&mut self.scheduler, self.processes.first());
        }
    }

    /// Returns a digest of the trapped system calls. Identical runs have identical digests.
    pub fn digest(&self) -> u64 {
        self.record.digest()
    }

    /// Returns the number of time slices that the program's threads have run. If it is unchanged, the program has been
    /// idle.
    pub fn turns(&self) -> u64 {
        self.progress.turns()
    }

    /// Returns the number of system calls trapped so far.
    pub fn stops(&self) -> u64 {
        self.record.stops()
    }

    /// Starts logging all system calls, including those that are not normally trapped.
    pub fn log_calls(&mut self) {
        self.record.begin_log();
    }

    /// Drains the syscall log, which has one line per completed system call.
    pub fn take_logged_calls(&mut self) -> Vec<crate::LoggedCall> {
        self.record.take_lines()
    }

    /// Starts tracking the program's writes on its machine's simulated disk. Each fsync then takes a time sampled from
    /// `sync_ns`.
    pub fn track_disk(&mut self, sync_ns: RangeInclusive<u64>) {
        let machine = self.machine.clone().expect("only a sandbox has a disk");
        self.tracker.follow(machine, sync_ns);
    }

    /// Enables thread stalls, which are determined by the program's seed and the [machine's
    /// faults](Sandbox::set_stalls).
    pub fn allow_stalls(&mut self) {
        assert!(self.machine.is_some(), "only a sandbox has faults");
        self.staller = Some(Staller::new(self.sources.seed(), self.stalls_anywhere));
    }

    /// Enables breakpoints in the program's executables, to collect `coverage` or to let a fault stall threads at function
    /// entries. The program must not have run yet.
    pub fn set_breakpoints(&mut self, coverage: Option<Arc<CoverageCollector>>, allows_stalls: bool) {
        assert_eq!(self.turns(), 0, "breakpoints are set before the first instruction");
        self.breakpoints = Breakpoints::new(coverage, allows_stalls);
        self.breakpoints.load(self.processes.first());
    }

    /// Returns true if any of the program's processes has had breakpoints for code coverage.
    pub fn measures_coverage(&self) -> bool {
        self.breakpoints.has_measured()
    }

    /// Reports every stall and fsync, with a stack trace, in the machine's [waits](Sandbox::take_waits).
    pub fn describe_spans(&mut self) {
        self.waits.describe_all();
    }

    /// Starts reporting the program's [crash points](Sandbox::take_crash_points) to its machine. If `halts` is
    /// true, all threads pause for one simulation step before and after each crash point.
    pub fn report_crash_points(&mut self, halts: bool) {
        assert!(self.machine.is_some(), "only a sandbox has a disk");
        self.crash_points.get_or_insert_default().halts = halts;
    }

    /// Stops reporting crash points.
    pub fn ignore_crash_points(&mut self) {
        self.crash_points = None;
    }

    /// Mixes `key` into the seed, which changes all future random numbers, stalls and fsync latencies.
    pub fn reseed(&mut self, key: u64) {
        let seed = mix(self.sources.seed() ^ key);
        self.sources.reseed(seed);
        self.staller.iter_mut().for_each(|staller| staller.reseed(seed));
    }

    /// Sets whether sampled stalls are skipped. Skipping does not affect any other random decision.
    pub fn skip_stalls(&mut self, skips: bool) {
        if let Some(staller) = &mut self.staller {
            staller.skips = skips;
        }
    }

    /// Attaches the program to a node. Its connections to other nodes are redirected to port `relay`, on which the
    /// caller listens.
    pub fn join_network(&mut self, routes: &Routes, node: u32, relay: u16) {
        self.membership = Some(Membership::new(routes, node, Uplink::Relay(relay), self.take_traffic()));
    }

    /// Attaches the program to a node that has its own network namespace. The program must have been started [inside
    /// that namespace](NetworkInterface::enter), and `routes` must belong to it.
    pub fn join_own_network(&mut self, routes: &Routes, node: u32, nic: &NetworkInterface) {
        self.scheduler.threads().for_each(|thread| nic.add_process(thread.descriptors()));
        self.membership = Some(Membership::new(routes, node, Uplink::Nic(nic.clone()), self.take_traffic()));
    }

    /// Returns the network interface of the program's machine, if it has its own.
    fn nic(&self) -> Option<&NetworkInterface> {
        self.membership.as_ref()?.nic()
    }

    /// Drains the outgoing traffic to other nodes. Connections are listed in the order in which they reach the relay.
    pub fn take_traffic(&mut self) -> Vec<Traffic> {
        self.membership.as_mut().map(Membership::take_traffic).unwrap_or_default()
    }

    /// Redirects the program's connections from any of `ports` to port `to`, on which the caller listens.
    pub fn redirect_connections(&mut self, ports: Vec<u16>, to: u16) {
        let routes = Routes::default();
        for port in ports {
            routes.reserve(1, port);
        }
        self.join_network(&routes, 0, to);
    }

    /// Drains the redirected connections and returns their original destination ports, in the order in which they reach
    /// the listener.
    pub fn take_connections(&mut self) -> Vec<u16> {
        let port = |traffic| match traffic {
            Traffic::Connection { to, .. } => Some(to.port()),
            Traffic::Datagram { .. } => None,
        };
        self.take_traffic().into_iter().filter_map(port).collect()
    }

    /// Detaches from the program and leaves its processes stopped, so that a debugger can attach. Returns their PIDs,
    /// main process first. The processes are killed when the program and its machine are dropped.
    pub fn give_to_debugger(&mut self) -> Vec<u32> {
        self.scheduler.detach_all();
        self.ending.get_or_insert(End::Stuck("a debugger has taken it over".into()).into());
        self.processes.ids().into_iter().map(i32::cast_unsigned).collect()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // A PID namespace cannot exit until all its tracees are reaped, so a panic would otherwise become a hang.
        if let Some(id) = self.scheduler.abandon_slice().filter(|id| Status::read(*id).process().is_some()) {
            self.scheduler.add(self.processes.adopt(id));
        }
        self.kill();
        if let Some(machine) = &self.machine {
            machine.close_files();
        }
    }
}
