//! The verdicts and messages of scenarios that fail, hang or contain a mistake.

use super::*;

#[test]
fn a_failed_assertion_names_its_line_and_what_came_before() {
    let line = format!("verdicts.rs:{}: assertion", line!() + 4);
    let test = store().scenario(async |sim| {
        sim.client("proxy").call(KvOp::append("x", 1)).await?;
        sim.partition("proxy", "db").await;
        assert!(sim.client("proxy").call(KvOp::get("x")).await.is_ok());
        Ok(())
    });
    let steps = [
        "calls append x 1 on proxy: done",
        "partition between proxy and db",
        "read x on proxy: indeterminate",
    ];
    assert_fails(
        test,
        &[&["invalid: the system fails its scenario", &line], &steps[..], &["report.html"]].concat(),
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_error_names_the_line_of_its_question_mark() {
    let line = format!("verdicts.rs:{}: ", line!() + 3);
    let test = store().scenario(async |sim| {
        sim.crash("db").await;
        sim.client("db").call(KvOp::get("x")).await?;
        Ok(())
    });
    assert_fails(test, &["invalid", &line, "db crashes"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_final_reads_find_a_lost_write_without_an_assertion() {
    let test = store().scenario(async |sim| {
        // A scenario may repeat a value, and leave a call in flight.
        sim.client("db").call(KvOp::append("x", 1)).await?;
        sim.client("db").call(KvOp::append("x", 1)).await?;
        sim.client("db").call(KvOp::append("y", 2)).await?;
        drop(sim.client("proxy").call(KvOp::append("z", 3)));
        sim.inject(Fault::power_loss("db")).await;
        Ok(())
    });
    test.assert_valid();
    assert_fails(test.bug("no-sync"), &["invalid: append is not", "db loses the write"]);
    assert_fails(
        store().bug("no-sync").scenario(faults::overtake),
        &["is not", "In addition, the scenario failed"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_mistake_or_a_hang_is_unknown_and_names_its_line() {
    let faults = [
        (Fault::crash("n1"), "no node is named \"n1\"; the system has db, proxy"),
        (Fault::partition("db", "db"), "no link between db and db"),
        (Fault::loss("db", "proxy", f64::NAN), "a probability is between 0 and 1"),
        (Fault::delay("db", "proxy", Duration::MAX), "a delay is at most"),
        (Fault::clock_behind("db", Duration::MAX), "cannot inject clock-jump"),
        (Fault::pause("db").one_way(), "remove .one_way()"),
        (Fault::crash("db"), "db is down already"),
        (Fault::hold("db", "proxy"), "raise .duration(…)"),
    ];
    for (fault, problem) in faults {
        let test = store().seed(0).scenario(async move |sim| {
            sim.inject(fault.clone()).await;
            sim.inject(fault.clone()).await;
            sim.sleep(Duration::MAX).await;
            Ok(())
        });
        assert_fails(test, &["unknown", "verdicts.rs:", problem]);
    }
    let crowded = store().scenario(async |sim| {
        let _clients = [(); 5].map(|()| sim.client("db"));
        Ok(())
    });
    assert_fails(crowded, &["unknown", "all 4 clients are in use"]);
    let with_timer = trial(squall::paxos(3), workloads::register(1)).scenario(async |_| {
        tokio::time::sleep(SECOND).await;
        Ok(())
    });
    assert_fails(with_timer, &["unknown", "Use its own `sleep`"]);
    assert_fails(store().scenario(faults::overtake).nemesis("crash"), &["a scenario injects its own faults"]);
}

#[test]
fn a_background_client_ends_with_its_scenario() {
    let test = store().scenario(async |sim| {
        let reader = sim.client("proxy");
        tokio::task::spawn_local(async move {
            loop {
                reader.call(KvOp::get("x")).await.unwrap();
            }
        });
        sim.client("db").call(KvOp::append("x", 1)).await?;
        Ok(())
    });
    test.assert_valid();
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_setup_that_keeps_failing_is_unknown() {
    assert_fails(
        store().bug("no-table").start_timeout(SECOND),
        &["unknown", "one_time_setup", "the table is missing"],
    );
}

#[tokio::test]
#[ignore = "slow: .ci/run"]
async fn a_trial_works_inside_a_tokio_test() {
    store().scenario(faults::overtake).assert_valid();
    let paxos = trial(squall::paxos(3), workloads::register(1)).nemesis("none").duration(2 * SECOND);
    assert_eq!(paxos.simulator(Simulator::Turmoil).run().verdict, Verdict::Valid);
    assert_fails(
        store().bug("no-sync").scenario(faults::overtake),
        &["a_trial_works_inside_a_tokio_test -- --exact"],
    );
}
