//! Tests simulated scheduling of threads and blocking tasks: time advances, panics are reported, and runs are
//! reproducible.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use squall::checker::Verdict;
use squall::prelude::*;
use tokio::task::{spawn_blocking, yield_now};

use super::{servers, shown};

const MS: Duration = Duration::from_millis(1);

#[test]
fn a_panic_in_blocking_work_counts() {
    let work = || {
        std::thread::sleep(5 * MS);
        panic!("a broken invariant")
    };
    let outcome = servers(1, async move |_| Ok(drop(spawn_blocking(work)))).run();
    assert_eq!(outcome.verdict, Verdict::Invalid);
    assert!(outcome.violations[0].message.starts_with("n1 panicked"), "{:?}", outcome.violations);
}

#[test]
fn the_seed_decides_how_long_blocking_work_takes() {
    let trial = || {
        servers(1, async |context: NodeContext| {
            let began = Instant::now();
            for _ in 0..40 {
                spawn_blocking(|| {}).await?;
            }
            Ok(context.show("ms", began.elapsed().as_millis()))
        })
    };
    let times = |seed| shown(&trial().seed(seed).run()).concat();
    assert_eq!(times(0), times(0));
    assert!((0..4).map(times).collect::<BTreeSet<_>>().len() > 1);
}

#[test]
fn timers_fire_while_blocking_work_never_ends_and_a_task_spins() {
    let trial = servers(1, async |context: NodeContext| {
        let (_jobs, queue) = mpsc::channel::<()>();
        spawn_blocking(move || queue.iter().count());
        let began = tokio::time::Instant::now();
        while began.elapsed() < 5 * MS {
            yield_now().await;
        }
        tokio::time::sleep(7 * MS).await;
        context.show("time", format!("{:?}", began.elapsed()));
        std::future::pending().await
    });
    assert_eq!(shown(&trial.run()), ["time = 12ms"]);
}

#[test]
fn the_seed_determines_the_thread_schedule() {
    let trial = || {
        servers(1, async |context: NodeContext| {
            let (order, is_done) =
                (Arc::new((Mutex::new(String::new()), Condvar::new())), Arc::new(AtomicBool::new(false)));
            let work = |name: char| {
                let order = Arc::clone(&order);
                thread::spawn(move || {
                    for _ in 0..4 {
                        let mut text = order.0.lock().expect("no panic");
                        thread::sleep(MS);
                        text.push(name);
                        order.1.notify_all();
                        drop(text);
                        thread::sleep(MS);
                    }
                })
            };
            let (workers, flag) = (['a', 'b', 'c'].map(work), Arc::clone(&is_done));
            let spinner = thread::spawn(move || {
                while !flag.load(Ordering::Relaxed) {
                    thread::yield_now()
                }
            });
            let text = order
                .1
                .wait_while(order.0.lock().expect("no panic"), |text| text.len() < 12)
                .expect("no panic")
                .clone();
            is_done.store(true, Ordering::Relaxed);
            workers.into_iter().chain([spinner]).for_each(|thread| thread.join().expect("no panic"));
            Ok(context.show("order", text))
        })
    };
    let order = |seed| shown(&trial().seed(seed).run()).concat();
    assert!(order(0) == order(0) && order(0).len() == "order = ".len() + 12);
    assert!((0..4).map(order).collect::<BTreeSet<_>>().len() > 1);
}

#[test]
fn other_nodes_run_while_one_blocks_on_a_socket_of_std() {
    let trial = servers(2, async |context: NodeContext| {
        if context.index == 0 {
            let (mut stream, _) = std::net::TcpListener::bind("0.0.0.0:7000")?.accept()?;
            return Ok(context.show("text", std::io::read_to_string(&mut stream)?));
        }
        thread::sleep(20 * MS);
        Ok(std::io::Write::write_all(&mut std::net::TcpStream::connect("n1:7000")?, b"late")?)
    });
    assert_eq!(shown(&trial.run()), ["text = late"]);
}

#[test]
fn a_crash_ends_a_thread_that_never_would() {
    let trial = servers(1, async |context: NodeContext| {
        thread::spawn(move || {
            loop {
                thread::sleep(50 * MS)
            }
        });
        context.show("boot", context.boot);
        std::future::pending().await
    });
    assert!(shown(&trial.nemesis("crash").duration(Duration::from_secs(3)).run()).contains(&"boot = 1"));
}

#[test]
fn a_lock_that_parallel_runs_share_changes_no_run() {
    static SHARED: Mutex<u64> = Mutex::new(0);
    let time = || {
        let trial = servers(1, async |context: NodeContext| {
            let began = Instant::now();
            for _ in 0..100 {
                spawn_blocking(|| (0..2_000).for_each(|_| *SHARED.lock().expect("no panic") += 1)).await?;
            }
            Ok(context.show("ms", began.elapsed().as_millis()))
        });
        shown(&trial.run()).concat()
    };
    let alone = time();
    thread::scope(|scope| (0..4).for_each(|_| _ = scope.spawn(|| assert_eq!(time(), alone))));
}
