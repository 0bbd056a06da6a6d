//! The turmoil backend, which hosts either the state machine world or a user's software that uses turmoil's sockets.

mod surface;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

use squall_model::node::Micros;

use super::HostFuture;

pub(crate) use surface::TurmoilWorld;

/// The simulated time of one step. Turmoil is exact only at one millisecond.
const TICK: Duration = Duration::from_millis(1);

/// A turmoil simulation.
pub(crate) struct Turmoil(Rc<RefCell<turmoil::Sim<'static>>>);

impl Turmoil {
    /// Returns a simulation without hosts. `latency_ms` is the shortest and longest latency of a message.
    pub(crate) fn new(key: u64, latency_ms: (u64, u64)) -> Self {
        let mut builder = turmoil::Builder::new();
        builder
            .tick_duration(TICK)
            .epoch(UNIX_EPOCH + Duration::from_secs(1_700_000_000))
            .rng_seed(key)
            .min_message_latency(Duration::from_millis(latency_ms.0))
            .max_message_latency(Duration::from_millis(latency_ms.1))
            .fail_rate(0.0)
            .udp_capacity(1 << 16)
            .tcp_capacity(1 << 10)
            .simulation_duration(Duration::from_secs(1 << 24));
        Self(Rc::new(RefCell::new(builder.build())))
    }

    /// Adds a host. `software` is called each time the host starts.
    pub(crate) fn host(&self, name: &str, software: Box<dyn Fn() -> HostFuture>) {
        self.0.borrow_mut().host(name, software);
    }

    /// Simulates the millisecond that begins at `now`.
    pub(crate) fn step(&self, now: Micros) -> Result<(), String> {
        squall_libc_shim::set_time(Duration::from_micros(now.0), 0);
        self.0.borrow_mut().step().map(drop).map_err(|error| format!("a host failed: {error}"))
    }
}
