//! Simulated hosts. Each has a real tokio runtime whose clock advances by one millisecond per step.
//!
//! Hosts run sequentially in a fixed order. A paused or slow host skips some steps. Its clock then jumps, as it does
//! for a suspended process, and all timers that expired in the meantime fire together.

use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

pub use squall_durability::{DiskConditions, FailingReads, FailingSyncs, Fullness};
use tokio::runtime::Builder;

use crate::disk::{DiskConfig, Loss};
use crate::kernel::{self, Draw};
use crate::links::Links;
use crate::process::launch_here;
pub use crate::process::{Ending, Launch, Process, Software};

/// The kind of crash to inject into a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The process is killed. The kernel closes its connections and keeps the data that it wrote.
    Process,
    /// The machine loses power. Its connections drop without notifying peers, and the disk loses unsynced data.
    Machine(Loss),
}

/// Corruption applied to a disk while its host is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskCorruption {
    /// One bit of a file flips.
    BitFlip,
    /// The entire disk is erased.
    Wipe,
}

/// The configuration for all hosts in a run.
pub struct HostsConfig {
    /// The names of all hosts, including those without their own runtime, such as clients.
    pub names: Vec<String>,
    /// The seed for all randomness. The same key produces the same run.
    pub key: u64,
    /// The network between the hosts.
    pub links: Box<dyn Links>,
    /// The source of random decisions other than the network's.
    pub draw: Draw,
    /// The minimum and maximum fsync latency on a healthy disk, in milliseconds.
    pub sync_ms: (u64, u64),
}

impl std::fmt::Debug for HostsConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HostsConfig").field("names", &self.names).finish_non_exhaustive()
    }
}

/// A host and the software that it runs.
struct Host {
    name: String,
    software: Rc<dyn Fn() -> Software>,
    process: Option<Box<dyn Process>>,
    /// The elapsed time on the host's clock, in milliseconds.
    clock_ms: u64,
    /// True if the software has exited on its own.
    has_ended: bool,
}

/// All server and client hosts in a run. A thread can have only one instance at a time.
pub struct Hosts {
    hosts: Vec<Host>,
    key: u64,
    starts: u64,
    launch: fn(Launch) -> Box<dyn Process>,
}

impl std::fmt::Debug for Hosts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hosts").field("hosts", &self.hosts.len()).finish_non_exhaustive()
    }
}

impl Hosts {
    /// Creates the hosts without starting any software.
    ///
    /// # Panics
    ///
    /// If the current thread already has a `Hosts` instance.
    pub fn new(config: HostsConfig) -> Self {
        Self::with(config, &DiskConfig::default(), None)
    }

    /// Creates hosts with the given disk configuration. `launch` starts their software; if it is `None`, software runs
    /// on the current thread.
    pub fn with(
        config: HostsConfig,
        disks: &DiskConfig,
        launch: Option<fn(Launch) -> Box<dyn Process>>,
    ) -> Self {
        let HostsConfig { names, key, links, draw, sync_ms } = config;
        kernel::start(names, links, draw, sync_ms, disks);
        Self { hosts: Vec::new(), key, starts: 0, launch: launch.unwrap_or(launch_here) }
    }

    /// Returns the time by which every TCP connection with undelivered data will have tried again.
    pub fn last_retransmission_ms(&self) -> u64 {
        in_kernel(|kernel| kernel.last_retransmission_ms())
    }

    /// Runs a round of background writeback on a host's disk.
    pub fn write_back_expired(&mut self, host: usize) {
        in_kernel(|kernel| kernel.select(host));
        // The disk learns of stores through memory mappings only when it asks.
        self.hosts[host].process.iter_mut().for_each(|process| process.before_crash());
        in_kernel(|kernel| kernel.disk_of(host).write_back_expired());
    }

    /// Installs and starts the software for the next host. `start` is called again on every restart.
    pub fn add(&mut self, name: &str, start: Box<dyn FnMut() -> Software>) {
        let start = RefCell::new(start);
        let software = Rc::new(move || start.borrow_mut()());
        self.hosts.push(Host { name: name.into(), software, process: None, clock_ms: 0, has_ended: false });
        self.start(self.hosts.len() - 1, 0);
    }

    /// Returns true if the host is up, even if its software has exited on its own.
    pub fn is_up(&self, host: usize) -> bool {
        self.hosts[host].process.is_some()
    }

    /// Returns true if the host's software has exited on its own.
    pub fn has_ended(&self, host: usize) -> bool {
        self.hosts[host].has_ended
    }

    /// Begins a simulation step by delivering all events that are due at `now_ms`.
    pub fn begin_step(&mut self, now_ms: u64) {
        in_kernel(|kernel| kernel.advance(now_ms));
    }

    /// Runs a host until its clock reaches `until_ms`. Only the last millisecond is executed; the clock skips earlier
    /// ones.
    ///
    /// # Errors
    ///
    /// Returns a message if the software exits with an error or panics.
    pub fn run(&mut self, host: usize, until_ms: u64) -> Result<(), String> {
        let Host { name, process, clock_ms, has_ended, .. } = &mut self.hosts[host];
        if until_ms <= *clock_ms {
            return Ok(());
        }
        let Some(process) = process.as_mut() else { return Ok(()) };
        *clock_ms = until_ms;
        in_kernel(|kernel| kernel.select(host));
        let Some(ending) = process.run(until_ms) else { return Ok(()) };
        *has_ended = true;
        match ending {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(format!("{name} exited with an error: {error}")),
            Err(panic) => Err(format!("{name} panicked: {panic}")),
        }
    }

    /// Crashes a host's software. Destructors run, but cannot affect the network or the disk.
    pub fn crash(&mut self, host: usize, crash: Crash) {
        self.stop(host, if let Crash::Machine(loss) = crash { Some(loss) } else { None });
    }

    /// Like [`crash`](Self::crash), with a power loss if `loss` is set. Returns true if the power loss hit a disk that
    /// contains data.
    pub fn stop(&mut self, host: usize, loss: Option<Loss>) -> bool {
        let mut process = self.hosts[host].process.take();
        self.hosts[host].has_ended = false;
        in_kernel(|kernel| kernel.select(host));
        process.iter_mut().for_each(|process| process.before_crash());
        let (has_hit_data, disk) = in_kernel(|kernel| {
            let scratch = kernel.disk_of(host).scratch();
            (kernel.crash(host, loss), kernel.set_dying(host, true, scratch))
        });
        drop(process);
        in_kernel(|kernel| {
            let scratch = kernel.set_dying(host, false, disk);
            kernel.disk_of(host).note_unwritten(scratch);
        });
        has_hit_data
    }

    /// Drains the descriptions of the disk changes lost in a host's last crash. Empty unless the disk records source
    /// locations.
    pub fn take_lost_changes(&mut self, host: usize) -> Vec<String> {
        in_kernel(|kernel| std::mem::take(&mut kernel.disk_of(host).lost))
    }

    /// Drains the descriptions of a host's failed reads, and of what it then did to their files. Empty unless the disk
    /// records source locations.
    pub fn take_read_errors(&mut self, host: usize) -> Vec<String> {
        let errors = in_kernel(|kernel| kernel.disk_of(host).take_read_errors());
        errors.iter().map(ToString::to_string).collect()
    }

    /// Returns the host and port of a loopback-bound socket that another host tried to reach, if any.
    pub fn unreachable_port(&self) -> Option<(usize, u16)> {
        in_kernel(|kernel| kernel.unreachable_port)
    }

    /// Starts the software on a host that is down, with its clock at `now_ms`.
    pub fn start(&mut self, host: usize, now_ms: u64) {
        assert!(!self.is_up(host), "host {host} is already running");
        in_kernel(|kernel| {
            kernel.boot(host);
            kernel.select(host);
        });
        self.starts += 1;
        let (runtime, software) = (runtime(self.key, self.starts), Rc::clone(&self.hosts[host].software));
        self.hosts[host].clock_ms = now_ms;
        self.hosts[host].process = Some((self.launch)(Launch { host, now_ms, runtime, software }));
    }

    /// Sets the active faults on a host's disk.
    pub fn set_disk_conditions(&mut self, host: usize, faults: DiskConditions) {
        in_kernel(|kernel| kernel.disk_of(host).faults = faults);
    }

    /// Returns the number of operations on a host that disk faults have affected since the last call.
    pub fn take_disk_strikes(&mut self, host: usize) -> u64 {
        in_kernel(|kernel| kernel.disk_of(host).take_fault_hits())
    }

    /// Returns true if the host's software has received an injected disk error since the last call.
    pub fn take_disk_error(&mut self, host: usize) -> bool {
        in_kernel(|kernel| std::mem::take(&mut kernel.disk_of(host).has_failed))
    }

    /// Resets the connections that one host has opened to another, and returns their number.
    pub fn reset_connections(&mut self, from: usize, to: usize) -> u64 {
        in_kernel(|kernel| kernel.reset_connections([from, to]))
    }

    /// Corrupts the disk of a host that is down. Returns false if there was nothing to corrupt.
    pub fn corrupt_disk(
        &mut self,
        host: usize,
        corruption: DiskCorruption,
        pick: impl FnMut(u64) -> u64,
    ) -> bool {
        in_kernel(|kernel| match corruption {
            DiskCorruption::BitFlip => kernel.disk_of(host).flip_bit(pick),
            DiskCorruption::Wipe => kernel.disk_of(host).wipe(),
        })
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for host in 0..self.hosts.len() {
            in_kernel(|kernel| kernel.disk_of(host).stop_recording_locations());
            self.stop(host, None);
        }
        kernel::stop();
    }
}

fn in_kernel<R>(act: impl FnOnce(&mut kernel::Kernel) -> R) -> R {
    kernel::with(act).expect("the kernel runs as long as its hosts")
}

/// Returns a builder for a host's tokio runtime.
#[cfg_attr(not(tokio_unstable), expect(unused_variables, reason = "only unstable tokio takes a seed"))]
fn runtime(key: u64, start: u64) -> Builder {
    let mut builder = Builder::new_current_thread();
    builder.enable_time();
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&[key.to_le_bytes(), start.to_le_bytes()].concat()));
    builder
}

/// A future whose sockets belong to a given host. Used for hosts without their own runtime, such as clients.
#[derive(Debug)]
pub struct OnHost<F> {
    host: usize,
    future: Pin<Box<F>>,
}

impl<F: Future> OnHost<F> {
    /// Wraps a future so that it runs on `host`.
    pub fn new(host: usize, future: F) -> Self {
        Self { host, future: Box::pin(future) }
    }
}

impl<F: Future> Future for OnHost<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        in_kernel(|kernel| kernel.select(self.host));
        self.future.as_mut().poll(context)
    }
}
