//! Tests that the seed decides what Linux and `std` leave unspecified.

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex, mpsc};
use std::time::Instant;
use std::{fs, thread};

use squall::prelude::*;

use super::{Served, ms, servers, shown};

/// Asserts that the values which a server shows depend only on the seed.
fn assert_varies(serve: impl AsyncFn(NodeContext) -> Served + Copy + Send + Sync + 'static) {
    let run = |seed| shown(&servers(1, serve).seed(seed).run()).concat();
    let all = || (0..12).map(run).collect::<Vec<_>>();
    let results = all();
    assert_eq!(results, all());
    assert!(BTreeSet::from_iter(results).len() > 1);
}

#[test]
fn the_order_of_a_directory_varies() {
    assert_varies(async |context: NodeContext| {
        for name in ["a", "b", "c", "d"] {
            fs::write(name, name)?;
        }
        let (mut order, mut of_host) = (String::new(), squall::host::fs::read_dir(".").await?);
        for entry in fs::read_dir(".")? {
            let path = entry?.path();
            order += &fs::read_to_string(&path)?;
            assert_eq!(of_host.next_entry().await?.map(|entry| entry.path()), Some(path));
        }
        Ok(context.show("order", order))
    });
}

#[test]
fn notify_one_wakes_any_waiter() {
    assert_varies(async |context: NodeContext| {
        let (is_open, changed, (sender, woken)) = (&Mutex::new(false), &Condvar::new(), &mpsc::channel());
        thread::scope(|scope| {
            for index in 0..3 {
                scope.spawn(move || {
                    drop(changed.wait_while(is_open.lock().expect("no panic"), |is_open| !*is_open));
                    sender.send(index)
                });
                thread::sleep(ms(10));
            }
            *is_open.lock().expect("no panic") = true;
            changed.notify_one();
            context.show("first", woken.recv()?);
            Ok(changed.notify_all())
        })
    });
}

#[test]
fn park_and_condvar_wake_spuriously() {
    assert_varies(async |context: NodeContext| {
        tokio::task::spawn_blocking(thread::park).await?;
        Ok(context.show("woken", true))
    });
    assert_varies(async |context: NodeContext| {
        let lock = Mutex::new(());
        let (_guard, result) =
            Condvar::new().wait_timeout(lock.lock().expect("no panic"), ms(9)).expect("no panic");
        Ok(context.show("timed out", result.timed_out()))
    });
}

#[test]
fn only_a_failure_after_an_unchecked_wakeup_mentions_it() {
    let message = |wait: fn()| {
        let trial = servers(1, async move |_| {
            thread::sleep(ms(5));
            for _ in 0..20 {
                let start = Instant::now();
                wait();
                assert!(start.elapsed() >= ms(2), "too early");
            }
            panic!("another bug")
        });
        let outcome = trial.run();
        format!("{} {:?}", outcome.violations[0].message, outcome.remarks)
    };
    let unchecked = message(|| thread::park_timeout(ms(2)));
    assert!(unchecked.contains("too early") && unchecked.contains("spurious wakeup"), "{unchecked}");
    let checked = message(|| _ = mpsc::channel::<()>().1.recv_timeout(ms(2)));
    assert!(checked.contains("another bug") && !checked.contains("spurious wakeup"), "{checked}");
}
