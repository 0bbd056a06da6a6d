//! Compares the history of a scenario with an insta snapshot. `docs/quickstart.md` explains this test.

use std::time::Duration;

use squall::checker::Verdict;
use squall::prelude::*;
use squall::scenario::Fault;

#[test]
fn retried_append() {
    let outcome = squall::trial(squall::paxos(3), workloads::append(1))
        .scenario(async |sim| {
            let client = sim.client("n1");
            client.call(KvOp::append("x", 1)).await?;
            // Requests still arrive, but the replies are lost, so the client retries.
            sim.inject(Fault::partition(sim.nodes(), &client).one_way()).await;
            let append = client.call(KvOp::append("x", 2));
            sim.sleep(Duration::from_millis(400)).await;
            sim.heal().await;
            append.await?;
            client.call(KvOp::get("x")).await?;
            Ok(())
        })
        .run();
    insta::assert_snapshot!(outcome.history_outline());
    assert_eq!(outcome.verdict, Verdict::Valid);
}
