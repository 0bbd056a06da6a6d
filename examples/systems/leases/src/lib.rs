//! A UDP service that grants a lease to one worker at a time. It does not depend on Squall.

use std::io;
use std::time::{Duration, SystemTime};

use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep, timeout};

const PORT: u16 = 7_000;
/// How long a worker may use a lease, measured from when it sent the request.
const LEASE: Duration = Duration::from_millis(200);
/// How long the service waits before granting the lease again. This exceeds `LEASE` to allow for clock drift.
const EXPIRY: Duration = Duration::from_millis(400);

/// Runs the lease service. If `uses_wall_clock` is true, a clock jump can expire a lease early.
pub async fn grant(uses_wall_clock: bool) -> io::Result<()> {
    let socket = UdpSocket::bind(("0.0.0.0", PORT)).await?;
    // A lease granted before a crash may still be valid.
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

/// Requests the lease in a loop. After each grant, calls `hold` with the remaining lease time and awaits it.
pub async fn work(service: &str, hold: impl AsyncFn(Duration)) -> io::Result<()> {
    loop {
        // Use a new port to avoid receiving a late reply to an earlier request.
        let (socket, asked) = (UdpSocket::bind("0.0.0.0:0").await?, Instant::now());
        socket.send_to(b"acquire!", (service, PORT)).await?;
        match timeout(LEASE / 10, socket.recv(&mut [0; 8])).await {
            Ok(Ok(_)) => hold(LEASE.saturating_sub(asked.elapsed())).await,
            _ => sleep(LEASE / 10).await,
        }
    }
}
