//! A program in simulated time on Linux: its threads, and the order in which they have their turns.
//!
//! One thread runs at a time, until it waits or has made many system calls. All others are stopped at a system call, which the
//! conductor executes for them when its time has come. So the program is quiet exactly when no thread can go on.

#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    reason = "arguments and results of system calls have the width of a register"
)]

mod addresses;
mod blocking;
mod call_log;
mod calls;
mod checkpoints;
mod classes;
mod debugger;
mod descriptors;
mod disk;
mod disk_files;
mod durability;
mod file_times;
mod filter;
mod futex;
mod go_functions;
mod host_files;
mod image;
mod launch;
mod layout;
mod lifetime;
mod loaded;
mod losses;
mod mappings;
mod names;
mod netlink;
mod network;
mod network_card;
mod object_files;
mod paths;
mod processor;
mod ptrace;
mod random;
mod resources;
mod routes;
mod sealed;
mod signals;
mod sockets;
mod stacks;
mod stalls;
mod status;
mod steps;
mod synced_files;
mod table;
mod thread;
mod ticker;
mod time_page;
mod timers;
mod transfers;
mod turn;

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{Read, Write};
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

use libc::pid_t;

use crate::{Command, End, LaunchError, Traffic};

pub use host_files::HostFiles;
pub use layout::DATA_DIRECTORY;
pub use network::{gain_network_rights, isolate_network, widen};
pub use network_card::NetworkCard;
pub use ptrace::take_processor_time;
pub use routes::Routes;
pub use sealed::SealedMachine;
pub use synced_files::SyncedFiles;

use call_log::CallLog;
use file_times::FileTimes;
use random::{Random, mix};
use sockets::Membership;
use stacks::Stacks;
use stalls::Staller;
use thread::{State, Thread};
use ticker::Ticking;
use time_page::TimePage;
use timers::Timers;

/// The time that a program may be ahead of its conductor, because it reads clocks or does not wait.
const AHEAD_NS_MAX: u64 = 1_000_000;

/// The number of turns between two looks at the memory of the program.
const TURNS_PER_LOOK: u64 = 1_000;

/// The number of turns without rest after which each further one takes time, and that time. So time passes for threads that keep
/// each other busy.
const FREE_TURNS_MAX: u64 = 256;
const TURN_NS: u64 = 50_000;

/// The number of turns after which the waiting threads are looked at although others can run.
const TURNS_PER_ROUND: u64 = 32;

/// The number of bytes that are read from a pipe at once.
const PIECE_BYTES: usize = 1 << 14;

/// A process that a program has created, or the program's first one.
#[derive(Debug)]
struct Process {
    /// Its number, as the program sees it.
    own_id: pid_t,
    /// The means to copy its descriptors.
    handle: Option<File>,
}

/// A program in simulated time, with its threads and children. It ends when this value is dropped.
#[derive(Debug)]
pub struct Program {
    /// The stopped processes that have started the first one; empty when everything has ended.
    ancestors: Vec<pid_t>,
    /// The number of the first process.
    process: pid_t,
    processes: BTreeMap<pid_t, Process>,
    /// All threads but the one that has its turn, in the order of their turns.
    threads: VecDeque<Thread>,
    time: TimePage,
    timers: Timers,
    seed: u64,
    random: Random,
    file_times: Arc<Mutex<FileTimes>>,
    machine: Option<SealedMachine>,
    membership: Option<Membership>,
    /// The traffic to other nodes since it was taken last.
    traffic: Vec<Traffic>,
    /// The time that a sync takes, if the disk of the machine follows this program.
    sync_ns: Option<RangeInclusive<u64>>,
    files: Option<SyncedFiles>,
    staller: Option<Staller>,
    stacks: Stacks,
    describes_spans: bool,
    /// The number of events after which a blocked call may succeed.
    progress: u64,
    /// The progress at which all packets had last arrived.
    settled: Option<u64>,
    /// True if the program reads signals from a descriptor.
    has_signal_descriptor: bool,
    /// True if the program may have written to its streams since they were emptied.
    has_written: bool,
    /// The thing that the program has used and the conductor cannot simulate.
    unsupported: Option<String>,
    /// The time of the conductor, since the start of the run.
    now_ns: u64,
    /// The program's own time when it last came to a stop.
    own_ns: u64,
    /// The number of turns that threads have had.
    turns: u64,
    /// The number of turns in a row that ended without waiting.
    busy_turns: u32,
    /// The number of turns since all threads have waited.
    restless_turns: u64,
    input: File,
    /// The bytes of the standard input that its pipe has no room for.
    pending_input: VecDeque<u8>,
    output: Stream,
    errors: Stream,
    end: Option<End>,
    memory_bytes_max: u64,
    was_interrupted: bool,
    call_log: Option<CallLog>,
    digest: u64,
    stops: u64,
    /// Only the thread that has started a program can conduct it.
    thread: PhantomData<*const ()>,
}

/// A stream to which a program writes.
#[derive(Debug)]
struct Stream {
    pipe: File,
    bytes: Vec<u8>,
}

impl Stream {
    /// Takes everything out of the pipe.
    fn collect(&mut self) {
        let mut buffer = [0; PIECE_BYTES];
        // An error says that the pipe is empty for now, and so does a piece that is not full.
        while let Ok(count) = self.pipe.read(&mut buffer) {
            self.bytes.extend_from_slice(&buffer[..count]);
            if count < PIECE_BYTES {
                return;
            }
        }
    }
}

impl Program {
    /// Starts a program, which runs only in [`run`](Self::run).
    ///
    /// The programs of a thread share a processor with it, and the thread stays there.
    ///
    /// `seed` decides its random numbers, and `now_ns` is the simulated time since the start of the run, in nanoseconds.
    ///
    /// # Errors
    ///
    /// The reason why the program does not start.
    pub fn launch(command: &Command, seed: u64, now_ns: u64) -> Result<Self, LaunchError> {
        Self::start(None, command, seed, now_ns)
    }

    /// Starts a program like [`launch`](Self::launch), but on a sealed machine. The folder of the command is a path there.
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
        let time = TimePage::new().map_err(untraceable)?;
        time.set_ns(now_ns);
        let launched = launch::launch(command, machine.map(SealedMachine::entry).as_ref(), &time)?;
        let process = launched.process;
        let stream = |pipe| Stream { pipe, bytes: Vec::new() };
        let mut program = Self {
            ancestors: launched.ancestors,
            process,
            processes: BTreeMap::new(),
            threads: VecDeque::new(),
            time,
            timers: Timers::default(),
            seed,
            file_times: machine.map_or_else(|| Arc::new(Mutex::new(FileTimes::new())), SealedMachine::times),
            random: Random::new(seed),
            machine: machine.cloned(),
            membership: None,
            traffic: Vec::new(),
            sync_ns: None,
            files: None,
            staller: None,
            stacks: Stacks::default(),
            describes_spans: false,
            progress: 0,
            settled: None,
            has_signal_descriptor: false,
            has_written: false,
            unsupported: None,
            restless_turns: 0,
            now_ns,
            own_ns: now_ns,
            turns: 0,
            busy_turns: 0,
            input: launched.input,
            pending_input: VecDeque::new(),
            output: stream(launched.output),
            errors: stream(launched.errors),
            end: None,
            memory_bytes_max: command.memory_bytes_max,
            was_interrupted: false,
            call_log: None,
            digest: 0,
            stops: 0,
            thread: PhantomData,
        };
        program.add_thread(process);
        if program.copy_descriptor(process, 0).is_none() {
            let error = std::io::Error::last_os_error();
            return Err(LaunchError::Untraceable(format!("it does not allow pidfd_getfd: {error}")));
        }
        loaded::prepare(process, &program.time, &mut program.random).map_err(untraceable)?;
        Ok(program)
    }

    /// Lets the program run at this time until every thread waits, or the program's own time is too far ahead.
    ///
    /// `now_ns` is the simulated time since the start of the run. Time never goes back: an earlier one counts as the latest.
    pub fn run(&mut self, now_ns: u64) {
        self.now_ns = self.now_ns.max(now_ns);
        self.own_ns = self.own_ns.max(self.now_ns);
        self.time.set_ns(self.own_ns);
        self.plan_stalls();
        let _descriptors = launch::keep_descriptors();
        let _ticking = Ticking::begin();
        // A thread that goes on may ask for what has arrived without waiting.
        self.progress += 1;
        self.expect_packets();
        self.settle_network_once();
        while self.end.is_none() {
            self.feed_input();
            let Some(index) = self.next_thread() else {
                self.restless_turns = 0;
                break;
            };
            let thread = self.threads.remove(index).expect("the index of a thread");
            if self.time.now_ns() > self.now_ns + AHEAD_NS_MAX {
                self.threads.push_front(thread);
                break;
            }
            self.give_turn(thread);
        }
        self.own_ns = self.time.now_ns();
        self.note_rest();
        self.collect_streams();
    }

    fn give_turn(&mut self, thread: Thread) {
        self.turns += 1;
        self.restless_turns += 1;
        if self.restless_turns > FREE_TURNS_MAX {
            self.time.pass(TURN_NS);
        }
        if self.turns.is_multiple_of(TURNS_PER_LOOK)
            && let Some(reason) = self.excess()
        {
            return self.give_up(&thread, reason);
        }
        if let Some(thread) = self.take_turn(thread) {
            if !matches!(thread.state, State::AtCall) {
                self.busy_turns = 0;
            }
            if thread.holds_processor() {
                self.end_naps();
            }
            self.threads.push_back(thread);
        }
        self.progress += 1;
    }

    /// Returns the index of the thread whose turn it is: one that a signal wakes, the first that can go on, or the first whose
    /// wait is over.
    fn next_thread(&mut self) -> Option<usize> {
        if let Some(index) = self.signalled_thread() {
            return Some(index);
        }
        let ready = self.threads.iter().position(Thread::can_run);
        // Threads that never wait must not keep the others from running.
        let is_round_over = self.busy_turns > 0 || (self.restless_turns + 1).is_multiple_of(TURNS_PER_ROUND);
        if ready.is_some() && !is_round_over {
            return ready;
        }
        self.fire_timers();
        loop {
            // A thread may wait for room in the pipe of a stream.
            self.collect_streams();
            self.settle_network_once();
            let progress = self.progress;
            let woken = self
                .signalled_thread()
                .or_else(|| (0..self.threads.len()).find(|index| self.end_wait(*index)));
            if woken.is_some() || progress == self.progress {
                return woken.or(ready);
            }
        }
    }

    /// Takes what the program has written out of the pipes of its streams.
    fn collect_streams(&mut self) {
        if std::mem::take(&mut self.has_written) {
            self.output.collect();
            self.errors.collect();
            self.progress += 1;
        }
    }

    /// Returns the simulated time at which the program continues without new input, in nanoseconds since the start of the run.
    /// `None` if it waits for input only, or has ended.
    pub fn next_deadline_ns(&self) -> Option<u64> {
        if self.end.is_some() {
            return None;
        }
        let deadline = |thread: &Thread| if thread.can_run() { self.own_ns } else { thread.deadline_ns() };
        let threads = self.threads.iter().map(deadline);
        let first = threads.chain([self.timers.next_deadline_ns()]).min().unwrap_or(u64::MAX);
        let is_ahead = self.own_ns > self.now_ns + AHEAD_NS_MAX;
        // A program whose own time is ahead must not run before the others have come there.
        let first = if is_ahead { first.max(self.own_ns) } else { first };
        (first != u64::MAX).then_some(first)
    }

    /// Returns the way in which the program ended; `None` while it runs.
    pub fn end(&self) -> Option<&End> {
        self.end.as_ref()
    }

    /// Adds bytes to the program's standard input. It reads them when it runs.
    pub fn write_input(&mut self, bytes: &[u8]) {
        self.pending_input.extend(bytes);
    }

    fn feed_input(&mut self) {
        while !self.pending_input.is_empty() {
            let (first, _) = self.pending_input.as_slices();
            // An error says that the pipe is full for now, or that the program has closed it.
            let Ok(written) = self.input.write(first) else { return };
            self.pending_input.drain(..written);
            self.progress += 1;
        }
    }

    /// Returns what the program has written to its standard output since the last call.
    pub fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output.bytes)
    }

    /// Returns what the program has written to its standard error since the last call.
    pub fn take_errors(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.errors.bytes)
    }

    /// Sets the offset of the wall clock, in nanoseconds. The monotonic clock never jumps.
    pub fn set_wall_offset_ns(&mut self, offset_ns: i64) {
        self.time.set_wall_offset_ns(offset_ns);
    }

    /// Returns true if the program was interrupted because it computed for too long. Its run may then not repeat.
    pub fn was_interrupted(&self) -> bool {
        self.was_interrupted
    }

    /// Returns what the program has used that the conductor cannot simulate, such as `the system call ptrace`. The program was
    /// ended there, so its [end](Self::end) says nothing about its correctness.
    pub fn unsupported(&self) -> Option<&str> {
        self.unsupported.as_deref()
    }

    /// Returns a digest of the system calls at which the program was stopped. Equal runs have equal ones.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the number of turns that threads of the program have had. Without a new one, it has done nothing.
    pub fn turns(&self) -> u64 {
        self.turns
    }

    /// Returns the number of system calls at which the program was stopped.
    pub fn stops(&self) -> u64 {
        self.stops
    }

    fn add_to_digest(&mut self, event: u64, argument: u64) {
        self.digest = mix(self.digest ^ mix(event ^ argument.rotate_left(17)));
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill();
        self.machine.iter().for_each(SealedMachine::close_files);
    }
}
