//! What a disk error excuses, how a failed read is explained, and how long a restarted node runs.

use std::future::pending;
use std::io::{self, Write};
use std::{fs, thread};

use tokio::time::sleep;

use super::*;

fn save(path: &str) -> io::Result<()> {
    let mut file = fs::File::create(path)?;
    file.write_all(b"ballot")?;
    file.sync_all()
}

/// Returns the verdict on a node that passes each disk error to `handle`.
fn verdict_with_handler(fault: &str, handle: fn(io::Error)) -> Verdict {
    let nodes = move || {
        Nodes::new().node("db", async move |_| {
            loop {
                sleep(MOMENT).await;
                save("log").unwrap_or_else(handle);
            }
        })
    };
    let plan = format!("at 300ms: {fault} db for 200ms");
    trial(nodes, workloads::none()).duration(SECOND).plan_text(&plan).run().verdict
}

#[test]
fn a_disk_error_excuses_only_a_panic_that_mentions_it() {
    let deliberate: [fn(io::Error); 3] = [
        |error| panic!("cannot write the log: {error}"),
        |error| panic!("{:?}", io::Error::from_raw_os_error(error.raw_os_error().unwrap())),
        // The second panic is only a consequence of the first.
        |error| thread::spawn(move || panic!("{error:?}")).join().expect("the writer is alive"),
    ];
    let mistaken: [fn(io::Error); 3] = [
        |_| assert_eq!(Vec::<u32>::new().pop().unwrap(), 1),
        |_| panic!("two leaders"),
        // A later panic that mentions the error does not hide the first.
        |error| thread::spawn(|| panic!("two leaders")).join().unwrap_or_else(|_| panic!("{error}")),
    ];
    for fault in ["failed-sync", "disk-full"] {
        assert_eq!(
            deliberate.map(|handle| verdict_with_handler(fault, handle)),
            [Verdict::Valid; 3],
            "{fault}"
        );
        assert_eq!(
            mistaken.map(|handle| verdict_with_handler(fault, handle)),
            [Verdict::Invalid; 3],
            "{fault}"
        );
    }
}

/// Returns the message of a trial whose node calls `stop` some time after a failed fsync.
fn failure_after_failed_sync(delay: Duration, stop: fn()) -> String {
    let nodes = move || {
        Nodes::new().node("db", async move |_| {
            while save("log").is_ok() {
                sleep(MOMENT).await;
            }
            sleep(delay).await;
            stop();
            pending().await
        })
    };
    let (results, plan) = (directory(), "at 300ms: failed-sync db for 200ms");
    let test = trial(nodes, workloads::none()).seed(0).duration(2 * SECOND).plan_text(plan);
    panic_of(|| test.results(results.path()).shrink_limit(Duration::ZERO).assert_valid())
}

#[test]
fn a_panic_says_whether_a_disk_error_preceded_it_and_whether_it_can_be_allowed() {
    let in_serve: fn() = || panic!("the log is unusable");
    let in_task: fn() = || drop(tokio::task::spawn_local(async { panic!("the log is unusable") }));
    for (delay, stop, expected) in [
        (Duration::ZERO, in_serve, [true, false]),
        (MOMENT, in_task, [true, true]),
        (SECOND + MOMENT, in_serve, [false, false]),
    ] {
        let message = failure_after_failed_sync(delay, stop);
        assert!(message.contains("the log is unusable"), "{message}");
        let counts = ["A disk error preceded this", ".allow_panic"].map(|part| message.matches(part).count());
        assert_eq!(counts, expected.map(usize::from), "{message}");
    }
}

#[test]
fn a_failed_read_and_the_truncation_after_it_are_named() {
    let nodes = || {
        Nodes::new().node("db", async |context| {
            if context.boot == 0 {
                save("votes.bin")?;
            } else if fs::read("votes.bin").is_err() {
                fs::File::options().write(true).open("votes.bin")?.set_len(0)?;
                panic!("the vote is gone");
            }
            pending().await
        })
    };
    let test = trial(nodes, workloads::none()).seed(0).scenario(async |sim| {
        sim.inject(Fault::read_error("db", 0)).await;
        sim.restart("db").await;
        sim.sleep(MOMENT).await;
        Ok(())
    });
    let read = "on db, the read at offset 0 of votes.bin fails with EIO";
    assert_fails(test, &[read, "on db, votes.bin is truncated from 6 to 0 bytes after its failed read"]);
}

#[test]
fn a_node_that_restarts_at_the_end_runs_for_the_recovery_timeout() {
    let nodes = || {
        Nodes::new().node("db", async |context| {
            sleep(25 * MOMENT).await;
            assert_eq!(context.boot, 0, "the recovery fails");
            pending().await
        })
    };
    let verdict = |timeout| {
        let test = trial(nodes, workloads::none()).recovery_timeout(timeout).scenario(async |sim| {
            sim.crash("db").await;
            Ok(())
        });
        test.run().verdict
    };
    assert_eq!([verdict(2 * SECOND), verdict(3 * SECOND)], [Verdict::Valid, Verdict::Invalid]);
}
