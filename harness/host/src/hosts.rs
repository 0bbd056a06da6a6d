//! The hosts of a run: each has a real tokio runtime with a paused clock, which advances by one millisecond per step.
//!
//! Hosts run one after the other on one thread, in a fixed order. A host that is paused or slow does not run in some
//! steps. Its clock then jumps, as for a process that was stopped: timers that became due in the meantime fire together.
//! The clock of an idle host may also stay behind, but it catches up before any task can see it.

use std::error::Error;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinHandle, LocalSet};
use tokio::time::{Instant, Sleep};

use crate::disk::{DiskFaults, Loss};
use crate::kernel::{self, Draw};
use crate::links::Links;
use crate::wakeups::{STEP, Wakeups, unreported};

/// The software of a host, as a future. An error ends it as failed.
pub type Software = Pin<Box<dyn Future<Output = Result<(), Box<dyn Error>>>>>;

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

/// The runtime of a host, from one start to the next crash.
#[derive(Debug)]
struct RunningSoftware {
    tasks: LocalSet,
    signal: Arc<TaskSignal>,
    /// The timer that ends a step. Setting it again costs less than a new timer for each step.
    end_of_step: Pin<Box<Sleep>>,
    runtime: Runtime,
    /// `None` after the software has ended.
    main: Option<JoinHandle<Result<(), String>>>,
    wakeups: Wakeups,
    /// The time that has passed on the clock of the host, in milliseconds.
    clock_ms: u64,
    /// The time by which the clock of the runtime is behind that of the host.
    lag: Duration,
}

/// The waker of a host's local tasks. In most steps none of them is awake, and then they are not polled.
#[derive(Debug, Default)]
struct TaskSignal {
    is_idle: AtomicBool,
    /// The waker of the future that the host's runtime blocks on. It is the same in every step.
    runtime: OnceLock<Waker>,
}

impl Wake for TaskSignal {
    fn wake(self: Arc<Self>) {
        self.is_idle.store(false, Ordering::Relaxed);
        self.runtime.get().into_iter().for_each(Waker::wake_by_ref);
    }
}

impl RunningSoftware {
    /// Returns true if no task would run while the clock of the runtime catches up.
    fn is_idle(&self) -> bool {
        self.signal.is_idle.load(Ordering::Relaxed) && self.wakeups.is_idle_for(self.lag, &self.runtime)
    }

    /// Lets the clock of the runtime catch up. It jumps over all but the last millisecond, in which the tasks run.
    fn step(&mut self) {
        let Self { tasks, signal, end_of_step, runtime, wakeups, lag, .. } = self;
        let jump = std::mem::take(lag) - STEP;
        wakeups.record(|| {
            let mut end = std::pin::pin!(async {
                if !jump.is_zero() {
                    tokio::time::advance(jump).await;
                }
                end_of_step.as_mut().reset(Instant::now() + STEP);
                end_of_step.as_mut().await;
            });
            runtime.block_on(poll_fn(|context| {
                let ended = unreported(|| end.as_mut().poll(context));
                if ended.is_pending() && !signal.is_idle.load(Ordering::Relaxed) {
                    signal.is_idle.store(true, Ordering::Relaxed);
                    signal.runtime.get_or_init(|| context.waker().clone());
                    // The set is ready if it has no tasks.
                    let _ = Pin::new(&mut *tasks).poll(&mut Context::from_waker(&Arc::clone(signal).into()));
                }
                ended
            }));
        });
        wakeups.end_step(end_of_step.deadline());
    }
}

/// A host and what runs on it.
struct Host {
    name: String,
    start: Box<dyn FnMut() -> Software>,
    running: Option<RunningSoftware>,
}

/// The hosts of a run and the clients that use them. The thread has one such value at a time.
pub struct Hosts {
    hosts: Vec<Host>,
    key: u64,
    starts: u64,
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
        let HostsConfig { names, key, links, draw, sync_ms } = config;
        kernel::start(names, links, draw, sync_ms);
        Self { hosts: Vec::new(), key, starts: 0 }
    }

    /// Adds the software of the next host, and starts it. `start` is called at every start.
    pub fn add(&mut self, name: &str, start: Box<dyn FnMut() -> Software>) {
        self.hosts.push(Host { name: name.into(), start, running: None });
        self.start(self.hosts.len() - 1, 0);
    }

    /// Returns true if the software of a host runs or has ended by itself.
    pub fn is_up(&self, host: usize) -> bool {
        self.hosts[host].running.is_some()
    }

    /// Returns true if the software of a host has ended by itself.
    pub fn has_ended(&self, host: usize) -> bool {
        self.hosts[host].running.as_ref().is_some_and(|running| running.main.is_none())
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
        let Host { name, running, .. } = &mut self.hosts[host];
        let Some(running) = running else { return Ok(()) };
        if until_ms <= running.clock_ms {
            return Ok(());
        }
        running.lag += Duration::from_millis(until_ms - running.clock_ms);
        running.clock_ms = until_ms;
        if running.is_idle() {
            return Ok(());
        }
        in_kernel(|kernel| kernel.select(host));
        running.step();
        let Some(main) = running.main.take_if(|main| main.is_finished()) else { return Ok(()) };
        match running.runtime.block_on(main) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(format!("the software of {name} ended with an error: {error}")),
            Err(panic) => Err(format!("the software of {name} panicked: {panic}")),
        }
    }

    /// Ends the software of a host.
    pub fn crash(&mut self, host: usize, crash: Crash) {
        let loss = if let Crash::Machine(loss) = crash { Some(loss) } else { None };
        in_kernel(|kernel| kernel.crash(host, loss));
        self.stop(host);
    }

    /// Starts the software of a host that is down. Its clock begins at this time.
    pub fn start(&mut self, host: usize, now_ms: u64) {
        assert!(!self.is_up(host), "host {host} runs already");
        in_kernel(|kernel| {
            kernel.boot(host);
            kernel.select(host);
        });
        self.starts += 1;
        let runtime = runtime(self.key, self.starts);
        let tasks = LocalSet::new();
        let context = runtime.enter();
        let end_of_step = Box::pin(tokio::time::sleep(Duration::ZERO));
        let mut wakeups = Wakeups::new(Instant::now());
        let software = wakeups.record(&mut self.hosts[host].start);
        drop(context);
        let main = Some(tasks.spawn_local(async { software.await.map_err(|error| error.to_string()) }));
        let (signal, lag) = (Arc::default(), Duration::ZERO);
        let running =
            RunningSoftware { tasks, signal, end_of_step, runtime, main, wakeups, clock_ms: now_ms, lag };
        self.hosts[host].running = Some(running);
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
            DiskDamage::Wipe => {
                kernel.disk_of(host).wipe();
                true
            }
        })
    }

    /// Drops everything that runs on a host.
    fn stop(&mut self, host: usize) {
        if let Some(RunningSoftware { tasks, end_of_step, runtime, main, .. }) =
            self.hosts[host].running.take()
        {
            in_kernel(|kernel| kernel.select(host));
            let context = runtime.enter();
            drop((main, tasks, end_of_step));
            drop(context);
            drop(runtime);
        }
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for host in 0..self.hosts.len() {
            self.stop(host);
        }
        kernel::stop();
    }
}

fn in_kernel<R>(act: impl FnOnce(&mut kernel::Kernel) -> R) -> R {
    kernel::with(act).expect("the kernel runs as long as its hosts")
}

/// Creates the runtime of a host.
#[cfg_attr(not(tokio_unstable), expect(unused_variables, reason = "only unstable tokio takes a seed"))]
fn runtime(key: u64, start: u64) -> Runtime {
    let mut builder = Builder::new_current_thread();
    builder.enable_time().start_paused(true);
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&[key.to_le_bytes(), start.to_le_bytes()].concat()));
    builder
        .build()
        .unwrap_or_else(|error: io::Error| panic!("a runtime without threads needs no system call: {error}"))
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
