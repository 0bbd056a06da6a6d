//! `squall test` skips idle hosts. Their tasks must still run at exactly the right times.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use squall_host::hosts::{Hosts, HostsConfig, Software};
use squall_host::links::{Arrival, Links, Message};
use squall_host::net::UdpSocket;
use tokio::runtime::Handle;
use tokio::time::{Instant, interval, sleep, timeout};

/// A network in which every message takes 30 ms.
struct Slow;

impl Links for Slow {
    fn send(&mut self, _: Message<'_>) -> Vec<Arrival> {
        vec![Arrival { after_ms: 30, corrupt: None }]
    }

    fn arrive(&mut self, _: Message<'_>) -> bool {
        true
    }
}

/// The current simulated time and a log of timestamped events. Times are in milliseconds.
#[derive(Default)]
struct Log {
    now_ms: u64,
    events: Vec<(&'static str, u64)>,
    /// The number of times that the runtime has parked.
    parks: u64,
}

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Exercises each of tokio's waiting primitives, and logs when each wait ends.
async fn wait_in_every_way(log: Arc<Mutex<Log>>) -> std::io::Result<()> {
    let began = Instant::now();
    let note = |event| {
        let mut log = log.lock().expect("no panic");
        let now_ms = log.now_ms;
        assert_eq!(began.elapsed(), ms(now_ms), "the clock of the host at {event}");
        log.events.push((event, now_ms));
        log.parks = Handle::current().metrics().worker_park_count(0);
    };
    sleep(ms(100)).await;
    note("sleep");
    sleep(Duration::from_micros(10_500)).await;
    note("sleep between two steps");
    let mut timer = Box::pin(sleep(ms(5_000)));
    assert!(timeout(ms(89), timer.as_mut()).await.is_err());
    note("timeout");
    timer.as_mut().reset(began + ms(300));
    timer.await;
    note("timer that was set again");
    let mut ticks = interval(ms(200));
    for _ in 0..3 {
        ticks.tick().await;
        note("tick");
    }
    let socket = UdpSocket::bind("0.0.0.0:7000").await?;
    socket.send_to(b"ping", "n2:7000").await?;
    socket.recv_from(&mut [0; 4]).await?;
    note("answer");
    Ok(())
}

fn echo() -> Software {
    Box::pin(async {
        let socket = UdpSocket::bind("0.0.0.0:7000").await?;
        let (_, sender) = socket.recv_from(&mut [0; 4]).await?;
        socket.send_to(b"pong", sender).await?;
        Ok(())
    })
}

#[test]
fn tasks_of_idle_hosts_run_on_time() {
    for is_local in [true, false] {
        let log = Arc::<Mutex<Log>>::default();
        let (names, links) = (vec!["n1".into(), "n2".into()], Box::new(Slow));
        let mut hosts =
            Hosts::new(HostsConfig { names, key: 0, links, draw: Box::new(|_, _| 0), sync_ms: (1, 1) });
        let shared = Arc::clone(&log);
        let start = move || -> Software {
            let waits = wait_in_every_way(Arc::clone(&shared));
            Box::pin(async move { Ok(if is_local { waits.await } else { tokio::spawn(waits).await? }?) })
        };
        hosts.add("n1", Box::new(start));
        hosts.add("n2", Box::new(echo));
        for now_ms in 0..1_000 {
            log.lock().expect("no panic").now_ms = now_ms;
            hosts.begin_step(now_ms);
            (0..2).try_for_each(|host| hosts.run(host, now_ms + 1)).expect("no error");
        }
        let Log { events, parks, .. } = &*log.lock().expect("no panic");
        let expected = [
            ("sleep", 100),
            ("sleep between two steps", 111),
            ("timeout", 200),
            ("timer that was set again", 300),
            ("tick", 300),
            ("tick", 500),
            ("tick", 700),
            ("answer", 760),
        ];
        assert_eq!(events[..], expected);
        let is_patched = std::env::var_os("SQUALL_PATCHED_TOKIO").is_some();
        assert_eq!(*parks < 50, is_patched, "the runtime has waited {parks} times");
    }
}
