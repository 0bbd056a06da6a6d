//! Advances a run's simulated time step by step, using turmoil, the event loop, or Squall's hosts.
//!
//! Runs are deterministic because the tick length, epoch and seed are fixed, and the run advances the simulation
//! explicitly. Each thread runs at most one simulation at a time, and a simulation never moves between threads.

use std::cell::RefCell;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Waker};
use std::time::Duration;

use squall_model::node::Micros;

use super::panics::{Panic, PanicRecorder};
use super::tokio_world::TokioWorld;
use super::turmoil_hosts;

/// The name of the host on which all clients of a run execute.
pub(crate) const CLIENTS: &str = "clients";

/// The future that a turmoil host runs. It is boxed so that turmoil and tokio are monomorphized only once.
pub(crate) type HostFuture = Pin<Box<dyn Future<Output = turmoil::Result>>>;

/// A simulation in progress, which advances one millisecond at a time.
pub(crate) struct Simulation {
    engine: Engine,
    steps: u64,
    panics: PanicRecorder,
}

/// The simulator that executes the servers and clients.
enum Engine {
    /// Hosts any software that is written for tokio.
    Turmoil(Box<turmoil::Sim<'static>>),
    /// Executes the servers, which are state machines, and then the clients, once per step.
    EventLoop { servers: Box<dyn FnMut()>, clients: Pin<Box<dyn Future<Output = ()>>> },
    /// Runs a user's system and the clients on Squall's hosts.
    Hosts(Rc<RefCell<TokioWorld>>),
}

impl Simulation {
    /// Returns a turmoil simulation without hosts. `latency_ms` is the shortest and longest latency of a message.
    pub(crate) fn turmoil(key: u64, latency_ms: (u64, u64)) -> Self {
        Self::new(Engine::Turmoil(Box::new(turmoil_hosts::new(key, latency_ms))))
    }

    /// Returns a simulation that calls `servers` and then polls `clients` in every step.
    pub(crate) fn event_loop(servers: Box<dyn FnMut()>, clients: Pin<Box<dyn Future<Output = ()>>>) -> Self {
        Self::new(Engine::EventLoop { servers, clients })
    }

    /// Returns a simulation that runs a world's hosts. Their threads share `panics`, so it must be started before them.
    pub(crate) fn hosts(world: Rc<RefCell<TokioWorld>>, panics: PanicRecorder) -> Self {
        Self { engine: Engine::Hosts(world), steps: 0, panics }
    }

    fn new(engine: Engine) -> Self {
        Self { engine, steps: 0, panics: PanicRecorder::start() }
    }

    /// Returns the underlying turmoil simulation. Panics if the run uses a different simulator.
    pub(super) fn turmoil_mut(&mut self) -> &mut turmoil::Sim<'static> {
        match &mut self.engine {
            Engine::Turmoil(sim) => sim,
            Engine::EventLoop { .. } | Engine::Hosts(_) => {
                unreachable!("another simulator executes this run")
            }
        }
    }

    /// Adds a turmoil host. `software` is called each time the host starts.
    pub(crate) fn host(&mut self, name: &str, software: Box<dyn Fn() -> HostFuture>) {
        self.turmoil_mut().host(name, software);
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

    /// Simulates one millisecond.
    ///
    /// # Errors
    ///
    /// Returns every panic and host failure, after which the run cannot continue. The event loop aborts the step at the
    /// panic, while turmoil may still execute other hosts.
    pub(crate) fn step(&mut self) -> Result<(), Vec<Panic>> {
        let (now, elapsed) = (self.now(), Duration::from_millis(self.steps));
        let engine = &mut self.engine;
        let result = catch_unwind(AssertUnwindSafe(|| match engine {
            Engine::Turmoil(sim) => {
                squall_libc_shim::set_time(elapsed, 0);
                sim.step().map(|_| ()).map_err(|error| format!("a host failed: {error}"))
            }
            Engine::Hosts(world) => world.borrow_mut().step(now),
            Engine::EventLoop { servers, clients } => {
                squall_libc_shim::set_time(elapsed, 0);
                servers();
                // Every step polls the clients, so their wake-ups are not needed.
                let _ = clients.as_mut().poll(&mut Context::from_waker(Waker::noop()));
                Ok(())
            }
        }));
        self.steps += 1;
        let result = result.map_err(|_| self.take_panics())?;
        let mut failures = self.panics.take();
        if let Err(error) = result
            && failures.is_empty()
        {
            failures.push(error.into());
        }
        if failures.is_empty() { Ok(()) } else { Err(failures) }
    }
}
