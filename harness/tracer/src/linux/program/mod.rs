//! A program in simulated time: its parts, and the interface to them.
//!
//! Each part owns its state, and none knows the [`Program`]. Four files join them:
//!
//! - [`turns`] gives threads their turns until all wait.
//! - [`dispatch`] hands each system call to the parts that it concerns.
//! - [`lifetime`] lets all parts know when a thread or a process begins or ends.
//! - [`saved`] copies them into a snapshot and back.

/// Lends the parts of a program that let a thread run. Unlike a method, a macro leaves the other parts free to be borrowed.
macro_rules! runner {
    ($program:ident) => {
        &mut $crate::linux::threads::runner::Runner::new(
            &mut $program.scheduler,
            &mut $program.record,
            &$program.processes,
            &$program.clock,
            &$program.timers,
        )
    };
}

/// Lends the parts of a program that attempt a call which may block.
macro_rules! attempts {
    ($program:ident) => {
        &mut $crate::linux::threads::blocking::Attempts::new(
            &$program.clock,
            &mut $program.progress,
            &mut $program.record,
        )
    };
}

mod dispatch;
mod lifetime;
pub(crate) mod saved;
mod turns;

use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use crate::linux::random::mix;
use crate::{Command, Cutoff, End, LaunchError, Preemption, Traffic, WaitingLoop};

use super::calls::record::CallRecord;
use super::descriptors::readiness::Readiness;
use super::descriptors::streams::Streams;
use super::files::follower::DiskFollower;
use super::files::rare_calls::RareCalls;
use super::files::synced_files::SyncedFiles;
use super::machine::boot::Boot;
use super::machine::host_reads::HostReads;
use super::machine::launch::{self, Launched};
use super::machine::loaded;
use super::machine::resources::Sources;
use super::machine::sealed::SealedMachine;
use super::network::card::NetworkCard;
use super::network::membership::{Membership, Uplink};
use super::network::routes::Routes;
use super::threads::processes::Processes;
use super::threads::progress::Progress;
use super::threads::scheduler::Scheduler;
use super::threads::signals;
use super::threads::stalls::Staller;
use super::threads::waits::WaitReporter;
use super::time::clock::Clock;
use super::time::page::MONOTONIC_START_NS;
use super::time::timers::Timers;
use super::tracing::status::Status;
use super::tracing::{processor, ptrace};

/// A program in simulated time, with its threads and children. It ends when this value is dropped.
#[derive(Debug)]
pub struct Program {
    machine: Option<SealedMachine>,
    /// The boot of that machine, and the number of its signals that the program has looked for.
    boot: Option<Arc<Boot>>,
    signals_seen: u64,
    /// True if the program outlives its first process when that succeeds.
    may_go_to_background: bool,
    output_bytes_max: u64,
    processes: Processes,
    scheduler: Scheduler,
    progress: Progress,
    clock: Clock,
    timers: Timers,
    sources: Sources,
    streams: Streams,
    readiness: Readiness,
    follower: DiskFollower,
    /// `None` unless the program is a part of a node.
    membership: Option<Membership>,
    /// `None` unless the program allows stalls.
    staller: Option<Staller>,
    stalls_anywhere: bool,
    waits: WaitReporter,
    /// `None` unless the program reports them.
    rare_calls: Option<RareCalls>,
    record: CallRecord,
    reads: HostReads,
    /// The loops in which threads wait, in the order of their times. `None` if the run cannot begin again for a new one.
    expected_loops: Option<Vec<WaitingLoop>>,
    /// The first one, if there was any.
    preemption: Option<Preemption>,
    /// The last call that has failed because Squall does not offer it.
    absent_call: Option<&'static str>,
    /// `None` while the program runs.
    ending: Option<Ending>,
    /// Only the thread that has started a program can conduct it.
    thread: PhantomData<*const ()>,
}

/// The way in which a program has ended.
#[derive(Debug)]
struct Ending {
    end: End,
    /// The thing that the program has used and the tracer cannot simulate.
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

// A release offered these, so they do not depend on the fields.
impl std::panic::UnwindSafe for Program {}
impl std::panic::RefUnwindSafe for Program {}

impl Program {
    /// Starts a program, which runs only in [`run`](Self::run).
    ///
    /// The programs of a thread share a CPU with it, and the thread stays there.
    ///
    /// `seed` decides its random numbers, and `now_ns` is the simulated time since the start of the run, in nanoseconds.
    ///
    /// # Errors
    ///
    /// The reason why the program does not start.
    pub fn launch(command: &Command, seed: u64, now_ns: u64) -> Result<Self, LaunchError> {
        Self::start(None, command, seed, now_ns)
    }

    /// Starts a program like [`launch`](Self::launch), but on a sandbox. The directory of the command is a path there.
    ///
    /// # Errors
    ///
    /// The reason why the program does not start.
    #[doc(hidden)]
    pub fn launch_on(
        machine: &SealedMachine,
        command: &Command,
        seed: u64,
        now_ns: u64,
    ) -> Result<Self, LaunchError> {
        let folder = std::path::absolute(&command.folder).unwrap_or_else(|_| command.folder.clone());
        Self::start(Some(machine), &command.clone().folder(folder), seed, now_ns)
    }

    fn start(
        machine: Option<&SealedMachine>,
        command: &Command,
        seed: u64,
        now_ns: u64,
    ) -> Result<Self, LaunchError> {
        processor::bind_thread();
        let untraceable = |error: std::io::Error| LaunchError::Untraceable(error.to_string());
        let boot = machine.map(SealedMachine::boot);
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
            timers: Timers::default(),
            sources: Sources::new(seed, boot.as_deref().map_or(seed, Boot::id)),
            signals_seen: boot.as_deref().map_or(0, Boot::signals),
            boot,
            may_go_to_background: false,
            output_bytes_max: u64::MAX,
            streams,
            readiness: Readiness::default(),
            follower: DiskFollower::new(machine),
            membership: None,
            staller: None,
            stalls_anywhere: command.stalls_anywhere,
            rare_calls: None,
            waits: WaitReporter::new(machine.cloned()),
            record: CallRecord::default(),
            reads: HostReads::default(),
            expected_loops: None,
            preemption: None,
            absent_call: None,
            ending: None,
            thread: PhantomData,
        };
        let thread = program.processes.adopt(process);
        if let Some(mut users) = program.follower.users() {
            users.log_in(&thread, &command.account);
        }
        let refusal = thread.copy_descriptor(0).is_none().then(std::io::Error::last_os_error);
        // From here on, dropping the program ends the thread.
        program.scheduler.add(thread);
        if let Some(error) = refusal {
            return Err(LaunchError::Untraceable(format!("it does not allow pidfd_getfd: {error}")));
        }
        loaded::prepare(process, program.clock.page(), program.sources.random(), &mut program.reads)
            .map_err(untraceable)?;
        Ok(program)
    }

    /// Returns the simulated time at which the program continues without new input, in nanoseconds since the start of the run.
    /// `None` if it waits for input only, or has ended.
    pub fn next_deadline_ns(&self) -> Option<u64> {
        if self.ending.is_some() {
            return None;
        }
        let own_ns = self.clock.stopped_ns();
        let first_ns = self.scheduler.next_deadline_ns(own_ns).min(self.timers.next_deadline_ns());
        // A program whose own time is ahead must not run before the others have come there.
        let first_ns = if self.clock.is_ahead(own_ns) { first_ns.max(own_ns) } else { first_ns };
        (first_ns != u64::MAX).then_some(first_ns)
    }

    /// Returns the way in which the program ended; `None` while it runs.
    pub fn end(&self) -> Option<&End> {
        self.ending.as_ref().map(|ending| &ending.end)
    }

    /// Returns what the program has used that the tracer cannot simulate, such as `the system call ptrace`. The program was
    /// ended there, so its [end](Self::end) says nothing about its correctness.
    pub fn unsupported(&self) -> Option<&str> {
        self.ending.as_ref()?.unsupported.as_deref()
    }

    /// Returns true if the program was interrupted because it computed for too long. Its run may then not repeat.
    pub fn was_interrupted(&self) -> bool {
        self.preemption.is_some()
    }

    /// Returns the first computation that was interrupted.
    #[doc(hidden)]
    pub fn preemption(&self) -> Option<&Preemption> {
        self.preemption.as_ref()
    }

    /// Returns the reason why the program was ended although it has done nothing wrong.
    #[doc(hidden)]
    pub fn cutoff(&self) -> Option<&Cutoff> {
        self.ending.as_ref()?.cutoff.as_ref()
    }

    /// Returns the name of a system call that the program has missed, such as `io_uring_setup`.
    #[doc(hidden)]
    pub fn absent_call(&self) -> Option<&'static str> {
        self.absent_call
    }

    /// Returns the files that the program has read or executed, by the paths that it sees.
    #[doc(hidden)]
    pub fn files_read(&self) -> &[PathBuf] {
        self.reads.paths()
    }

    /// Lets threads pause in these loops. A thread that waits in another one ends the program with [`Cutoff::Loop`].
    #[doc(hidden)]
    pub fn expect_loops(&mut self, loops: &[WaitingLoop]) {
        self.expected_loops.insert(loops.to_vec()).sort_by_key(|one| one.from_ns);
    }

    /// Sets the bytes that the program may write to its standard streams.
    #[doc(hidden)]
    pub fn limit_output(&mut self, bytes: u64) {
        self.output_bytes_max = bytes;
    }

    /// Sets whether the program goes on in the oldest of its other processes when the first one exits with 0, as a daemon does.
    #[doc(hidden)]
    pub fn allow_background(&mut self, is_allowed: bool) {
        self.may_go_to_background = is_allowed;
    }

    /// Adds bytes to the program's standard input. It reads them when it runs.
    pub fn write_input(&mut self, bytes: &[u8]) {
        self.streams.write_input(bytes);
    }

    /// Returns what the program has written to its standard output since the last call.
    pub fn take_output(&mut self) -> Vec<u8> {
        self.streams.take_output()
    }

    /// Returns what the program has written to its standard error since the last call.
    pub fn take_errors(&mut self) -> Vec<u8> {
        self.streams.take_errors()
    }

    /// Sets the offset of the wall clock, in nanoseconds. The monotonic clock never jumps.
    pub fn set_wall_offset_ns(&mut self, offset_ns: i64) {
        self.clock.set_wall_offset_ns(offset_ns);
    }

    /// Sends a signal to the first process of the program, which notices it when it runs.
    #[doc(hidden)]
    pub fn signal(&mut self, signal: i32) {
        if self.ending.is_none() {
            ptrace::send_signal(self.processes.first(), signal);
            signals::mark_process(&mut self.scheduler, self.processes.first());
        }
    }

    /// Returns a digest of the system calls at which the program was stopped. Equal runs have equal ones.
    pub fn digest(&self) -> u64 {
        self.record.digest()
    }

    /// Returns the number of turns that threads of the program have had. Without a new one, it has done nothing.
    pub fn turns(&self) -> u64 {
        self.progress.turns()
    }

    /// Returns the number of system calls at which the program was stopped.
    pub fn stops(&self) -> u64 {
        self.record.stops()
    }

    /// Logs all system calls from now on, also those at which the program does not stop otherwise.
    #[doc(hidden)]
    pub fn log_calls(&mut self) {
        self.record.begin_log();
    }

    /// Returns a line for each system call that has returned since the last call.
    #[doc(hidden)]
    pub fn take_logged_calls(&mut self) -> Vec<String> {
        self.record.take_lines()
    }

    /// Lets the disk of the program's machine follow what it writes. Each sync then takes a time in this range.
    #[doc(hidden)]
    pub fn follow_disk(&mut self, sync_ns: RangeInclusive<u64>) {
        let machine = self.machine.clone().expect("only a sandbox has a disk");
        self.follower.follow(machine, sync_ns);
    }

    /// Keeps copies of the files that the program syncs. Without this, a sync does nothing.
    pub fn watch_files(&mut self, files: SyncedFiles) {
        self.follower.keep_copies(files);
    }

    /// Lets the threads of the program stall, as its seed and the [faults of its machine](SealedMachine::set_stalls) decide.
    #[doc(hidden)]
    pub fn allow_stalls(&mut self) {
        assert!(self.machine.is_some(), "only a sandbox has faults");
        self.staller = Some(Staller::new(self.sources.seed(), self.stalls_anywhere));
    }

    /// Lets the [waits](SealedMachine::take_waits) of the program's machine have every stall and sync, with its stack.
    #[doc(hidden)]
    pub fn describe_spans(&mut self) {
        self.waits.describe_all();
    }

    /// Reports the [rare calls](SealedMachine::take_rare_calls) of the program to its machine. If it `halts`, all its threads stand
    /// still for a step of the simulation before and after each.
    #[doc(hidden)]
    pub fn report_rare_calls(&mut self, halts: bool) {
        assert!(self.machine.is_some(), "only a sandbox has a disk");
        self.rare_calls.get_or_insert_default().halts = halts;
    }

    /// Reports no further rare calls.
    #[doc(hidden)]
    pub fn ignore_rare_calls(&mut self) {
        self.rare_calls = None;
    }

    /// Lets a key change the program's further random numbers, stalls and lengths of syncs.
    #[doc(hidden)]
    pub fn reseed(&mut self, key: u64) {
        let seed = mix(self.sources.seed() ^ key);
        self.sources.reseed(seed);
        self.staller.iter_mut().for_each(|staller| staller.reseed(seed));
    }

    /// Sets whether the stalls that are drawn are left out. That changes no other decision.
    #[doc(hidden)]
    pub fn skip_stalls(&mut self, skips: bool) {
        if let Some(staller) = &mut self.staller {
            staller.skips = skips;
        }
    }

    /// Makes the program a part of a node. Its connections to other nodes end at the port `relay`, where the caller listens.
    #[doc(hidden)]
    pub fn join_network(&mut self, routes: &Routes, node: u32, relay: u16) {
        self.membership = Some(Membership::new(routes, node, Uplink::Relay(relay), self.take_traffic()));
    }

    /// Makes the program, which has started [in the network](NetworkCard::enter) of a card, a part of the node that has that
    /// network to itself. The routes are those of this network.
    #[doc(hidden)]
    pub fn join_own_network(&mut self, routes: &Routes, node: u32, card: &NetworkCard) {
        self.membership =
            Some(Membership::new(routes, node, Uplink::Card(card.clone()), self.take_traffic()));
    }

    /// Returns the traffic to other nodes since the last call. Connections are in the order in which the relay gets them.
    #[doc(hidden)]
    pub fn take_traffic(&mut self) -> Vec<Traffic> {
        self.membership.as_mut().map(Membership::take_traffic).unwrap_or_default()
    }

    /// Leads the connections that the program makes to one of `ports` to the port `to`, where the caller listens.
    pub fn redirect_connections(&mut self, ports: Vec<u16>, to: u16) {
        let routes = Routes::default();
        for port in ports {
            routes.reserve(1, port);
        }
        self.join_network(&routes, 0, to);
    }

    /// Returns the ports that the program wanted to reach by its redirected connections since the last call, in the order in which
    /// the listener gets the connections.
    pub fn take_connections(&mut self) -> Vec<u16> {
        let port = |traffic| match traffic {
            Traffic::Connection { to, .. } => Some(to.port()),
            Traffic::Datagram { .. } => None,
        };
        self.take_traffic().into_iter().filter_map(port).collect()
    }

    /// Ends the simulation of the program, and leaves its processes stopped as they are, so that a debugger can attach to them.
    /// Returns their numbers, that of the first process first. They end when the program and its machine are dropped.
    #[doc(hidden)]
    pub fn give_to_debugger(&mut self) -> Vec<u32> {
        self.scheduler.detach_all();
        self.ending.get_or_insert(End::Stuck("a debugger has taken it over".into()).into());
        self.processes.ids().into_iter().map(i32::cast_unsigned).collect()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // A namespace does not end before each of its traced threads was waited for, so a panic would turn into a hang.
        if let Some(id) = self.scheduler.abandon_turn().filter(|id| Status::read(*id).process().is_some()) {
            self.scheduler.add(self.processes.adopt(id));
        }
        self.kill();
        if let Some(machine) = &self.machine {
            machine.close_files();
        }
    }
}
