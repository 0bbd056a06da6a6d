//! Runs a host's software on dedicated threads, which are time-sliced with those of other hosts.
//!
//! The host uses an ordinary tokio runtime with sockets and a running clock. It blocks in the simulated OS, so an idle
//! host costs nothing.

use std::cell::Cell;
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;
use std::sync::Once;

use squall_host::hosts::{Ending, Launch, Process};
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::task::{LocalSet, spawn_local};

use crate::sim::panics::PanicRecorder;

struct ThreadedProcess {
    /// Stops the software when dropped, which happens before the threads get their final time slices.
    _alive: oneshot::Sender<()>,
    threads: squall_libc_shim::Process,
    ending: Rc<Cell<Option<Ending>>>,
}

/// Opens the real file descriptors that libraries keep in statics. Call this outside a run, or they would be simulated.
pub(crate) fn open_static_descriptors() {
    static OPENED: Once = Once::new();
    OPENED.call_once(|| {
        // The first runtime opens the pipe on which tokio waits for signals.
        drop(Builder::new_current_thread().enable_all().build());
        #[cfg(unix)]
        squall_host::net::open_placeholder();
    });
}

/// Seeds this thread's `fastrand` generator from the run. By default it would be seeded from the thread id.
fn seed_fastrand() {
    fastrand::seed(RandomState::new().hash_one(()));
}

/// Starts the software of a host.
pub(super) fn launch(Launch { host, now_ms, mut runtime, software, .. }: Launch) -> Box<dyn Process> {
    let (alive, mut crashed) = oneshot::channel();
    let ending = Rc::new(Cell::new(None));
    let reported = Rc::clone(&ending);
    let main = move || {
        seed_fastrand();
        let runtime = runtime
            .enable_all()
            .on_thread_start(seed_fastrand)
            .build()
            .expect("the simulated system has descriptors");
        let tasks = LocalSet::new();
        tasks.block_on(&runtime, async move {
            let main = spawn_local(async move { software().await.map_err(|error| error.to_string()) });
            tokio::select! {
                biased;
                _ = &mut crashed => return,
                ending = main => reported.set(Some(ending)),
            }
            let _ = crashed.await;
        });
        let context = runtime.enter();
        drop((tasks, context));
        runtime.shutdown_background();
    };
    let threads = squall_libc_shim::Process::start(host, now_ms, Box::new(main));
    Box::new(ThreadedProcess { _alive: alive, threads, ending })
}

impl Process for ThreadedProcess {
    fn run(&mut self, until_ms: u64) -> Option<Ending> {
        self.threads.run(until_ms - 1);
        if let Some(exit) = self.threads.take_exit() {
            PanicRecorder::note_exit(exit);
            return Some(Ok(Ok(())));
        }
        self.ending.take()
    }

    fn before_crash(&mut self) {
        self.threads.write_back();
    }
}
