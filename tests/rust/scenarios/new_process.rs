//! A seed gives the same run in every process, or a failing trial says that it does not.

use std::hash::BuildHasher;

use tokio::time::sleep;

use super::*;

/// Returns a trial whose node sends datagrams at times that depend on the bits of `number`, and then panics.
fn timed_by(number: fn() -> u64) -> Trial<impl Fn() -> Nodes, workloads::NoWorkload> {
    let nodes = move || {
        let sender = async move |_| -> Served {
            let (socket, number) = (tokio::net::UdpSocket::bind("0.0.0.0:0").await?, number());
            for bit in 0..64 {
                sleep(Duration::from_millis(1 + (number >> bit) % 2)).await;
                socket.send_to(b"tick", "sink:9").await?;
            }
            panic!("all bits are sent")
        };
        Nodes::new().node("sender", sender).node("sink", async |_| std::future::pending().await)
    };
    trial(nodes, workloads::none()).nemesis("none").duration(3 * MOMENT).seeds(0..2)
}

/// Returns the message with which a trial fails.
fn failure_of<S: SystemUnderTest<workloads::NoWorkload>>(test: Trial<S, workloads::NoWorkload>) -> String {
    let results = directory();
    panic_of(|| test.results(results.path()).shrink_limit(Duration::ZERO).assert_valid())
}

fn idle() -> Trial<impl Fn() -> Nodes, workloads::NoWorkload> {
    let nodes = || Nodes::new().node("db", async |_| std::future::pending().await);
    trial(nodes, workloads::none()).nemesis("none").duration(MOMENT).seed(0)
}

fn process_id() -> u64 {
    u64::from(std::process::id())
}

fn hash_of_foldhash() -> u64 {
    foldhash::fast::RandomState::default().hash_one(7)
}

#[test]
fn the_default_hasher_of_hashbrown_depends_only_on_the_seed() {
    let message = failure_of(timed_by(hash_of_foldhash));
    assert!(message.contains("all bits are sent") && !message.contains("not deterministic"), "{message}");
    let digest = |seed| timed_by(hash_of_foldhash).seed(seed).run().digest;
    assert_eq!(digest(1), digest(1));
}

#[test]
fn nodes_have_different_hashers() {
    let record = async |context: NodeContext| -> Served {
        context.shared::<std::cell::RefCell<Vec<u64>>>().borrow_mut().push(hash_of_foldhash());
        std::future::pending().await
    };
    let nodes = move || Nodes::new().node("a", record).node("b", record);
    let test = trial(nodes, workloads::none()).scenario(async |sim| {
        let hashes = sim.shared::<std::cell::RefCell<Vec<u64>>>().take();
        assert_ne!(hashes[0], hashes[1]);
        Ok(())
    });
    assert_eq!(test.run().verdict, Verdict::Valid);
}

#[test]
fn a_run_that_differs_only_between_processes_is_noticed() {
    // The new process skips the trials that have passed.
    for _ in 0..5 {
        idle().assert_valid();
    }
    assert_fails(timed_by(process_id), &["not deterministic", "in a new process", "addresses", "process ID"]);
}

#[test]
fn a_trial_can_accept_a_difference_between_processes() {
    let message = failure_of(timed_by(process_id).repeated_seeds(0));
    assert!(message.contains("all bits are sent") && !message.contains("not deterministic"), "{message}");
}

#[test]
fn a_passing_trial_runs_the_setup_of_its_test_once() {
    // A copy of this test would have this process as its parent.
    let marker = |process: u32| format!("{}/setup-by-child-of-{process}", env!("CARGO_TARGET_TMPDIR"));
    let own_marker = marker(std::os::unix::process::parent_id());
    std::fs::write(&own_marker, "").expect("written");
    idle().assert_valid();
    std::fs::remove_file(own_marker).expect("removed");
    assert!(std::fs::remove_file(marker(std::process::id())).is_err(), "the setup ran again");
}
