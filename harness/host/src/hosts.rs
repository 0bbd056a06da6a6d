//! The hosts of a run: each has a real tokio runtime, whose clock advances by one millisecond per step.
//!
//! Hosts run one after the other, in a fixed order. A host that is paused or slow does not run in some steps. Its clock then
//! jumps, as for a process that was stopped: timers that became due in the meantime fire together.

use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use tokio::runtime::Builder;

use crate::disk::{DiskConfig, DiskFaults, Loss};
use crate::kernel::{self, Draw};
use crate::links::Links;
use crate::process::launch_here;
pub use crate::process::{Ending, Launch, Process, Software};

/// The end of a host's software by a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The process ends. Its system closes the connections and keeps what was written to disk.
    Process,
    /// The machine loses its power. Its connections end without a word, and the disk loses what was not synced.
    Machine(Loss),
}

/// Damage to a disk while its host is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskDamage {
    /// One bit of a file flips.
    BitFlip,
    /// Everything on the disk is gone.
    Wipe,
}

/// The settings of the hosts of a run.
pub struct HostsConfig {
    /// The names of all hosts, also of those without a runtime of their own, such as clients.
    pub names: Vec<String>,
    /// The key of everything random. Equal keys give equal runs.
    pub key: u64,
    /// The network between the hosts.
    pub links: Box<dyn Links>,
    /// The source of other random decisions.
    pub draw: Draw,
    /// The shortest and longest duration of a sync of a disk without faults, in milliseconds.
    pub sync_ms: (u64, u64),
}

impl std::fmt::Debug for HostsConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HostsConfig").field("names", &self.names).finish_non_exhaustive()
    }
}

/// A host and what runs on it.
struct Host {
    name: String,
    software: Rc<dyn Fn() -> Software>,
    process: Option<Box<dyn Process>>,
    /// The time that has passed on the clock of the host, in milliseconds.
    clock_ms: u64,
    /// True if the software has ended by itself.
    has_ended: bool,
}

/// The hosts of a run and the clients that use them. The thread has one such value at a time.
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
    /// Creates hosts, on which nothing runs yet.
    ///
    /// # Panics
    ///
    /// If the thread has hosts already.
    pub fn new(config: HostsConfig) -> Self {
        Self::with(config, &DiskConfig::default(), None)
    }

    /// Creates hosts with these disks. `launch` starts their software; without it, software runs on the current thread.
    pub fn with(
        config: HostsConfig,
        disks: &DiskConfig,
        launch: Option<fn(Launch) -> Box<dyn Process>>,
    ) -> Self {
        let HostsConfig { names, key, links, draw, sync_ms } = config;
        kernel::start(names, links, draw, sync_ms, disks);
        Self { hosts: Vec::new(), key, starts: 0, launch: launch.unwrap_or(launch_here) }
    }

    /// Adds the software of the next host, and starts it. `start` is called at every start.
    pub fn add(&mut self, name: &str, start: Box<dyn FnMut() -> Software>) {
        let start = RefCell::new(start);
        let software = Rc::new(move || start.borrow_mut()());
        self.hosts.push(Host { name: name.into(), software, process: None, clock_ms: 0, has_ended: false });
        self.start(self.hosts.len() - 1, 0);
    }

    /// Returns true if the software of a host runs or has ended by itself.
    pub fn is_up(&self, host: usize) -> bool {
        self.hosts[host].process.is_some()
    }

    /// Returns true if the software of a host has ended by itself.
    pub fn has_ended(&self, host: usize) -> bool {
        self.hosts[host].has_ended
    }

    /// Begins a step: everything arrives that is due at this time.
    pub fn begin_step(&mut self, now_ms: u64) {
        in_kernel(|kernel| kernel.advance(now_ms));
    }

    /// Lets the software of a host run until its clock shows `until_ms`. Its clock jumps over all but the last millisecond.
    ///
    /// # Errors
    ///
    /// The error with which the software has ended.
    pub fn run(&mut self, host: usize, until_ms: u64) -> Result<(), String> {
        let Host { name, process, clock_ms, has_ended, .. } = &mut self.hosts[host];
        let Some(process) = process.as_mut().filter(|_| until_ms > *clock_ms) else { return Ok(()) };
        *clock_ms = until_ms;
        in_kernel(|kernel| kernel.select(host));
        let Some(ending) = process.run(until_ms) else { return Ok(()) };
        *has_ended = true;
        match ending {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(format!("the software of {name} ended with an error: {error}")),
            Err(panic) => Err(format!("the software of {name} panicked: {panic}")),
        }
    }

    /// Ends the software of a host. Its destructors run, but reach neither the network nor the disk.
    pub fn crash(&mut self, host: usize, crash: Crash) {
        self.stop(host, if let Crash::Machine(loss) = crash { Some(loss) } else { None });
    }

    /// Ends the software of a host like [`crash`](Self::crash), with a power loss if there is a `loss`. Returns true if that has hit
    /// a disk with data.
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

    /// Returns the changes that the last crash of a host has lost, in words, if the disk keeps the places of changes.
    pub fn take_lost_changes(&mut self, host: usize) -> Vec<String> {
        in_kernel(|kernel| std::mem::take(&mut kernel.disk_of(host).lost))
    }

    /// Returns the host and the port of a socket on a loopback address that another host has tried to reach.
    pub fn unreachable_port(&self) -> Option<(usize, u16)> {
        in_kernel(|kernel| kernel.unreachable_port)
    }

    /// Starts the software of a host that is down. Its clock begins at this time.
    pub fn start(&mut self, host: usize, now_ms: u64) {
        assert!(!self.is_up(host), "host {host} runs already");
        in_kernel(|kernel| {
            kernel.boot(host);
            kernel.select(host);
        });
        self.starts += 1;
        let (runtime, software) = (runtime(self.key, self.starts), Rc::clone(&self.hosts[host].software));
        self.hosts[host].clock_ms = now_ms;
        self.hosts[host].process = Some((self.launch)(Launch { host, now_ms, runtime, software }));
    }

    /// Sets the faults of a host's disk that are active.
    pub fn set_disk_faults(&mut self, host: usize, faults: DiskFaults) {
        in_kernel(|kernel| kernel.disk_of(host).faults = faults);
    }

    /// Returns the number of operations that faults of a host's disk have changed since the last call.
    pub fn take_disk_strikes(&mut self, host: usize) -> u64 {
        in_kernel(|kernel| kernel.disk_of(host).take_strikes())
    }

    /// Returns true if a fault of the disk has given the software of a host an error. Software may then end.
    pub fn has_failed_disk(&self, host: usize) -> bool {
        in_kernel(|kernel| kernel.disk_of(host).has_failed)
    }

    /// Damages the disk of a host that is down. Returns false if there was nothing to damage.
    pub fn damage_disk(&mut self, host: usize, damage: DiskDamage, pick: impl FnMut(u64) -> u64) -> bool {
        in_kernel(|kernel| match damage {
            DiskDamage::BitFlip => kernel.disk_of(host).flip_bit(pick),
            DiskDamage::Wipe => kernel.disk_of(host).wipe(),
        })
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for host in 0..self.hosts.len() {
            in_kernel(|kernel| kernel.disk_of(host).forget_places());
            self.stop(host, None);
        }
        kernel::stop();
    }
}

fn in_kernel<R>(act: impl FnOnce(&mut kernel::Kernel) -> R) -> R {
    kernel::with(act).expect("the kernel runs as long as its hosts")
}

/// Returns the builder of a host's runtime.
#[cfg_attr(not(tokio_unstable), expect(unused_variables, reason = "only unstable tokio takes a seed"))]
fn runtime(key: u64, start: u64) -> Builder {
    let mut builder = Builder::new_current_thread();
    builder.enable_time();
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&[key.to_le_bytes(), start.to_le_bytes()].concat()));
    builder
}

/// A future that runs on a host without a runtime of its own, such as a client: its sockets belong to this host.
#[derive(Debug)]
pub struct OnHost<F> {
    host: usize,
    future: Pin<Box<F>>,
}

impl<F: Future> OnHost<F> {
    /// Lets a future run on this host.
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
