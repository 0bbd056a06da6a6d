//! Advances a run's simulated time step by step, using turmoil, the event loop, or Squall's hosts.
//!
//! Runs are deterministic because the tick length, epoch and seed are fixed, and the run advances the simulation
//! explicitly. Each thread runs at most one simulation at a time, and a simulation never moves between threads.

use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;

use squall_model::node::Micros;

use super::panics::{Panic, PanicRecorder};

/// The name of the host on which all clients of a run execute.
pub(crate) const CLIENTS: &str = "clients";

/// The future that a turmoil host runs. It is boxed so that turmoil and tokio are monomorphized only once.
pub(crate) type HostFuture = Pin<Box<dyn Future<Output = turmoil::Result>>>;

/// Executes the servers and clients for the millisecond that begins at the given time. Fails if a host has failed.
pub(crate) type Step = Box<dyn FnMut(Micros) -> Result<(), String>>;

/// A simulation in progress, which advances one millisecond at a time.
pub(crate) struct Simulation {
    step: Step,
    steps: u64,
    panics: PanicRecorder,
}

impl Simulation {
    /// Returns a simulation that advances with `step`. Hosts' threads share `panics`, so it must be started before them.
    pub(crate) fn new(step: Step, panics: PanicRecorder) -> Self {
        Self { step, steps: 0, panics }
    }

    /// Returns the simulated time since the start of the run.
    pub(crate) fn now(&self) -> Micros {
        Micros::from_millis(self.steps)
    }

    /// Drains the recorded panics after one was caught. Never returns an empty list.
    pub(crate) fn take_panics(&self) -> Vec<Panic> {
        let panics = self.panics.take();
        // Another panic hook may have replaced the recorder.
        if panics.is_empty() { vec!["the simulation panicked".to_owned().into()] } else { panics }
    }

    /// Simulates one millisecond. A panic whose message contains one of `allowed_panics` is ignored if its host goes on.
    ///
    /// # Errors
    ///
    /// Returns every panic and host failure, after which the run cannot continue. The event loop aborts the step at the
    /// panic, while turmoil may still execute other hosts.
    pub(crate) fn step(&mut self, allowed_panics: &[String]) -> Result<(), Vec<Panic>> {
        let now = self.now();
        let result = catch_unwind(AssertUnwindSafe(|| (self.step)(now)));
        self.steps += 1;
        let result = result.map_err(|_| self.take_panics())?;
        let mut failures = self.panics.take();
        if result.is_ok() {
            failures.retain(|panic| {
                panic.place.is_none() || !allowed_panics.iter().any(|text| panic.text.contains(text))
            });
            failures.iter_mut().for_each(|panic| panic.is_caught = panic.place.is_some());
        }
        if let Err(error) = result
            && failures.is_empty()
        {
            failures.push(Panic::of_running_node(error));
        }
        if failures.is_empty() { Ok(()) } else { Err(failures) }
    }
}
