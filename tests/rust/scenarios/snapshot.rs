//! The examples of snapshots in `docs/rust-scenarios.md`.

use super::*;

#[test]
fn a_generated_history() {
    let outcome = squall::trial(squall::paxos(3), workloads::register(1))
        .seed(7)
        .clients(2)
        .operations_per_client(2)
        .duration(Duration::from_secs(1))
        .run();
    assert!(outcome.verdict <= Verdict::Vacuous, "{:?}", outcome.violations);
    insta::assert_snapshot!(outcome.history_text());
}

#[test]
fn the_history_of_a_scenario() {
    let outcome = squall::trial(squall::paxos(3), workloads::register(1))
        .scenario(async |sim| {
            sim.client("n1").call(KvOp::put("x", 1)).await?;
            sim.restart("n2").await;
            Ok(())
        })
        .seed(7)
        .run();
    assert_eq!(outcome.verdict, Verdict::Valid);
    insta::assert_snapshot!(outcome.history_text());
}

#[test]
fn the_manual_shows_these_examples() {
    let page = include_str!("../../../docs/rust-scenarios.md");
    let (_, section) = page.split_once("## Snapshot-testing histories").expect("the section");
    let blocks: Vec<_> = section.split("```rust\n").skip(1).collect();
    assert_eq!(blocks.len(), 2);
    for block in blocks {
        assert!(include_str!("snapshot.rs").contains(block.split("```").next().unwrap()), "{block}");
    }
}
