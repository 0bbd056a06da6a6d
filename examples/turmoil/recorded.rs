//! An ordinary turmoil test of the store, with a recorder added.

use std::time::Duration;

use crate::store::{Bug, StoreClient, serve};

/// Runs three clients while the messages of one are held for a while.
pub(crate) fn simulate(seed: u64, bug: Option<Bug>) -> turmoil::Result<squall_recorder::Recorder> {
    let mut sim = turmoil::Builder::new().rng_seed(seed).build();
    for node in ["n1", "n2"] {
        sim.host(node, move || serve(bug));
    }
    let history = squall_recorder::Recorder::new().named(format!("seed {seed}"));
    for number in 0..3 {
        let (client, history) = (StoreClient(bug), history.clone());
        sim.client(format!("client{number}"), async move {
            for element in 10 * number..10 * number + 4 {
                let append = history.append("x", element);
                if client.append("x", element).await.is_ok() {
                    append.complete(());
                }
                let read = history.read("x");
                if let Ok(list) = client.read("x").await {
                    read.complete(list);
                }
            }
            Ok(())
        });
    }
    let faults = history.clone();
    sim.client("nemesis", async move {
        tokio::time::sleep(Duration::from_millis(60)).await;
        let _held = faults.annotation("hold client0 and n1");
        turmoil::hold("client0", "n1");
        tokio::time::sleep(Duration::from_millis(400)).await;
        turmoil::release("client0", "n1");
        Ok(())
    });
    sim.run()?;
    Ok(history)
}

#[test]
fn the_store_is_linearizable() -> turmoil::Result {
    for seed in 0..20 {
        simulate(seed, None)?.assert_valid();
    }
    Ok(())
}

#[test]
fn a_history_stays_the_same() -> turmoil::Result {
    insta::assert_snapshot!(simulate(0, None)?.history_outline());
    Ok(())
}
