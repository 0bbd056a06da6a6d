//! A service that grants a lease to one worker at a time, over UDP. It knows nothing of Squall.

use std::io;
use std::time::{Duration, SystemTime};

use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep, timeout};

const PORT: u16 = 7_000;
/// The time for which a worker uses a lease, from the moment at which it has asked for it.
const LEASE: Duration = Duration::from_millis(200);
/// The time after which the service grants the lease again. It is longer, because clocks may run at different rates.
const EXPIRY: Duration = Duration::from_millis(400);

/// Grants the lease. With `uses_wall_clock`, a clock that jumps ends a lease early.
pub async fn grant(uses_wall_clock: bool) -> io::Result<()> {
    let socket = UdpSocket::bind(("0.0.0.0", PORT)).await?;
    // A lease from before a crash may still run.
    let (mut granted, mut request) = ((Instant::now(), SystemTime::now()), [0; 8]);
    loop {
        let (_, worker) = socket.recv_from(&mut request).await?;
        let age = if uses_wall_clock { granted.1.elapsed().unwrap_or_default() } else { granted.0.elapsed() };
        if age >= EXPIRY {
            granted = (Instant::now(), SystemTime::now());
            socket.send_to(&request, worker).await?;
        }
    }
}

/// Asks a service for the lease again and again. Calls `hold` with each lease, and waits for it; the lease ends after that time.
pub async fn work(service: &str, hold: impl AsyncFn(Duration)) -> io::Result<()> {
    loop {
        // A new port gets no late answer to an earlier request.
        let (socket, asked) = (UdpSocket::bind("0.0.0.0:0").await?, Instant::now());
        socket.send_to(b"acquire!", (service, PORT)).await?;
        match timeout(LEASE / 10, socket.recv(&mut [0; 8])).await {
            Ok(Ok(_)) => hold(LEASE.saturating_sub(asked.elapsed())).await,
            _ => sleep(LEASE / 10).await,
        }
    }
}
