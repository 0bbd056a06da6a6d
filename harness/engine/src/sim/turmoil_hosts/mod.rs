//! The turmoil backend, which hosts either the state machine world or a user's software that uses turmoil's sockets.

mod surface;

use std::time::{Duration, UNIX_EPOCH};

pub(crate) use surface::{TurmoilFaults, TurmoilSurface};

/// The simulated time of one step. Turmoil is exact only at one millisecond.
const TICK: Duration = Duration::from_millis(1);

/// Returns a simulation without hosts. `latency_ms` is the shortest and longest latency of a message.
pub(super) fn new(key: u64, latency_ms: (u64, u64)) -> turmoil::Sim<'static> {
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
    builder.build()
}
