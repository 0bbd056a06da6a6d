//! Tests that the recorder links and works beside a library that replaces the clocks of the C library.

#![cfg(target_os = "linux")]

use std::time::Duration;

use squall_recorder::Recorder;

#[test]
fn a_test_with_simulated_clocks_is_recorded_with_its_times_clients_and_faults() {
    let _clocks = mad_turmoil::time::SimClocksGuard::init();
    let _ = mad_turmoil::rand::try_rng();
    let results = tempfile::tempdir().unwrap();
    let history = Recorder::new().clock(turmoil::sim_elapsed).results(results.path());
    let (alice, bob, carol) = (history.client("alice"), history.client("bob"), history.client("carol"));
    let mut sim = turmoil::Builder::new().build();
    // The crash of this host drops its operation.
    sim.host("carol", move || {
        let carol = carol.clone();
        async move {
            let _write = carol.write("y", 1);
            std::future::pending().await
        }
    });
    sim.client("clients", async move {
        alice.annotate("crash n2");
        tokio::time::sleep(Duration::from_millis(10)).await;
        let partition = alice.annotation("partition n1 | n2");
        alice.write("x", 1).complete(());
        tokio::time::sleep(Duration::from_millis(20)).await;
        drop(partition);
        bob.read("x").complete(());
        bob.annotate("crash n3");
        Ok(())
    });
    sim.run().unwrap();
    sim.crash("carol");

    let panic =
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| history.assert_valid())).unwrap_err();
    let (message, paths) = panic.downcast_ref::<String>().unwrap().split_once("\n  report:").unwrap();
    insta::assert_snapshot!(message);
    let page = std::fs::read_to_string(paths.lines().next().unwrap().trim()).unwrap();
    assert!(page.contains(r#""clock":"timed""#));
}
