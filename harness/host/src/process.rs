//! The software of a host from one start to the next crash, and the way to run it that works on every platform.
//!
//! That way is a tokio runtime with a paused clock on the thread of the run, which advances by one millisecond per step. The clock
//! of an idle host may stay behind, but it catches up before any task can see it.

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

/// The software of a host, as a future. An error ends it as failed.
pub type Software = Pin<Box<dyn Future<Output = Result<(), Box<dyn Error>>>>>;

/// The end of a host's software: its result, or its panic.
pub type Ending = Result<Result<(), String>, JoinError>;

/// Everything that starts the software of a host.
#[non_exhaustive]
pub struct Launch {
    /// The index of the host.
    pub host: usize,
    /// The time on the clock of the host, in milliseconds.
    pub now_ms: u64,
    /// The builder of a runtime with timers and a seed.
    pub runtime: Builder,
    /// Returns the software. It is called within the runtime.
    pub software: Rc<dyn Fn() -> Software>,
}

impl std::fmt::Debug for Launch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Launch").field("host", &self.host).finish_non_exhaustive()
    }
}

/// The software of a host, from one start to the next crash. Dropping it runs the destructors of the software.
pub trait Process {
    /// Runs the millisecond before `until_ms`. The clock jumps over earlier ones. Returns the end of the software, once.
    fn run(&mut self, until_ms: u64) -> Option<Ending>;

    /// Hands everything to the disk that a system would keep if the process ended now.
    fn before_crash(&mut self) {}
}

/// Starts software on the current thread.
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

/// Software on the current thread; `None` only while it is dropped.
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
