//! The interface to a running instance of a host's software, and a portable implementation of it.
//!
//! The implementation runs a tokio runtime on the simulation thread, and advances its paused clock by one millisecond
//! per step. An idle host's clock may lag, but catches up before any task can observe it.

use std::error::Error;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinError, JoinHandle, LocalSet};
use tokio::time::{Instant, Sleep};

use crate::wakeups::{STEP, Wakeups, unreported};

/// A host's software, as a future. Returning an error counts as a failure.
pub type Software = Pin<Box<dyn Future<Output = Result<(), Box<dyn Error>>>>>;

/// How a host's software exited: with a result or a panic.
pub type Ending = Result<Result<(), String>, JoinError>;

/// The parameters for starting a host's software.
#[non_exhaustive]
pub struct Launch {
    /// The index of the host.
    pub host: usize,
    /// The current time on the host's clock, in milliseconds.
    pub now_ms: u64,
    /// A seeded runtime builder with timers enabled.
    pub runtime: Builder,
    /// Creates the software's main future. Called inside the runtime.
    pub software: Rc<dyn Fn() -> Software>,
}

impl std::fmt::Debug for Launch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Launch").field("host", &self.host).finish_non_exhaustive()
    }
}

/// A running instance of a host's software, from start to crash. Dropping it runs the software's destructors.
pub trait Process {
    /// Runs the millisecond before `until_ms`, skipping the clock over earlier ones. Returns the exit result once, when
    /// the software finishes.
    fn run(&mut self, until_ms: u64) -> Option<Ending>;

    /// Passes to the disk any data that the kernel would keep if the process were killed now.
    fn before_crash(&mut self) {}
}

/// Starts a host's software on the current thread.
pub(crate) fn launch_here(Launch { now_ms, mut runtime, software, .. }: Launch) -> Box<dyn Process> {
    let runtime = runtime.start_paused(true).build().expect("a runtime without threads needs no system call");
    let tasks = LocalSet::new();
    let context = runtime.enter();
    let end_of_step = Box::pin(tokio::time::sleep(Duration::ZERO));
    let mut wakeups = Wakeups::new(Instant::now());
    let software = wakeups.record(|| software());
    drop(context);
    let main = Some(tasks.spawn_local(async { software.await.map_err(|error| error.to_string()) }));
    let (signal, lag) = (Arc::default(), Duration::ZERO);
    let running =
        RunningSoftware { tasks, signal, end_of_step, runtime, main, wakeups, clock_ms: now_ms, lag };
    Box::new(SteppedProcess(Some(running)))
}

/// Software that runs on the current thread. The field is `None` only during drop.
struct SteppedProcess(Option<RunningSoftware>);

impl Process for SteppedProcess {
    fn run(&mut self, until_ms: u64) -> Option<Ending> {
        let running = self.0.as_mut()?;
        running.lag += Duration::from_millis(until_ms - running.clock_ms);
        running.clock_ms = until_ms;
        if running.is_idle() {
            return None;
        }
        running.step();
        let main = running.main.take_if(|main| main.is_finished())?;
        Some(running.runtime.block_on(main))
    }
}

impl Drop for SteppedProcess {
    fn drop(&mut self) {
        if let Some(RunningSoftware { tasks, end_of_step, runtime, main, .. }) = self.0.take() {
            let _context = runtime.enter();
            drop((main, tasks, end_of_step));
        }
    }
}

/// A host's tokio runtime and tasks, which last until the next crash.
#[derive(Debug)]
struct RunningSoftware {
    tasks: LocalSet,
    signal: Arc<TaskSignal>,
    /// The timer that ends a step. Resetting it is cheaper than creating a timer per step.
    end_of_step: Pin<Box<Sleep>>,
    runtime: Runtime,
    /// The main task, or `None` once it has finished.
    main: Option<JoinHandle<Result<(), String>>>,
    wakeups: Wakeups,
    /// The elapsed time on the host's clock, in milliseconds.
    clock_ms: u64,
    /// How far the runtime's clock lags behind the host's clock.
    lag: Duration,
}

/// The waker for a host's local tasks. It avoids polling them in the many steps where none has been woken.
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
    /// Returns true if no task would run while the runtime's clock catches up.
    fn is_idle(&self) -> bool {
        self.signal.is_idle.load(Ordering::Relaxed) && self.wakeups.is_idle_for(self.lag, &self.runtime)
    }

    /// Advances the runtime's clock to the host's time, running tasks only in the last millisecond.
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
                    // Ignore the result: `Ready` only means that the task set is empty.
                    let _ = Pin::new(&mut *tasks).poll(&mut Context::from_waker(&Arc::clone(signal).into()));
                }
                ended
            }));
        });
        wakeups.end_step(end_of_step.deadline());
    }
}
