//! The examples of snapshots in `docs/rust-scenarios.md`.

use std::path::Path;

use super::*;

#[test]
fn the_history_of_a_scenario() {
    let outcome = squall::trial(squall::paxos(3), workloads::register(1))
        .scenario(async |sim| {
            sim.client("n1").call(KvOp::put("x", 1)).await?;
            sim.restart("n2").await;
            sim.client("n3").call(KvOp::get("x")).await?;
            Ok(())
        })
        .run();
    assert_eq!(outcome.verdict, Verdict::Valid);
    insta::assert_snapshot!(outcome.history_outline());
}

#[test]
fn a_generated_history() {
    let trial = squall::trial(squall::paxos(3), workloads::register(1))
        .seed(7)
        .clients(2)
        .operations_per_client(2)
        .duration(Duration::from_secs(1));
    let plan = Path::new("tests/rust/scenarios/snapshots/generated-plan.json");
    if !plan.exists() {
        trial.save_plan(plan);
    }
    let outcome = squall::trial(squall::paxos(3), workloads::register(1)).plan_file(plan).run();
    assert!(outcome.verdict <= Verdict::Vacuous, "{:?}", outcome.violations);
    insta::assert_snapshot!(outcome.history_outline());
}

#[test]
fn the_outline_of_a_saved_scenario_does_not_depend_on_latency() {
    let scenario = || {
        squall::trial(squall::paxos(3), workloads::register(1)).scenario(async |sim| {
            sim.client("n1").call(KvOp::put("x", 1)).await?;
            sim.restart("n2").await;
            sim.client("n3").call(KvOp::get("x")).await?;
            Ok(())
        })
    };
    let (home, expected) = (directory(), scenario().run());
    let path = home.path().join("plan.json");
    scenario().save_plan(&path);
    assert_eq!(scenario().plan_file(&path).run().digest, expected.digest);

    let mut plan: serde_json::Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    for (key, (min_ms, max_ms)) in (0..).zip([(1, 1), (1, 8), (5, 5), (2, 20), (20, 30)]) {
        (plan["config"]["latency_min_ms"], plan["config"]["latency_max_ms"]) = (min_ms.into(), max_ms.into());
        plan["key"] = key.into();
        let outcome = scenario().plan_text(&plan.to_string()).run();
        assert_ne!(outcome.history_text(), expected.history_text());
        assert_eq!(outcome.history_outline(), expected.history_outline(), "{}", outcome.history_text());
    }
    assert_in_order(&panic_of(|| scenario().save_plan(home.path().join("no/plan.json"))), &["no/"]);
}

#[test]
fn the_outline_shows_results_that_differ() {
    let outcome = squall::trial(squall::paxos(3), workloads::register(1))
        .scenario(async |sim| {
            sim.client("n1").call(KvOp::get("x")).await?;
            sim.crash("n2").await;
            sim.crash("n3").await;
            assert!(sim.client("n1").call(KvOp::put("x", 1)).await.is_err());
            Ok(())
        })
        .run();
    let parts =
        ["n1: read x -> null\n", "nemesis: begin crash n2\n", "n1: write x 1 -> indeterminate\n", "final: "];
    assert_in_order(&outcome.history_outline(), &parts);
}

#[test]
fn the_manual_shows_these_examples() {
    let page = include_str!("../../../docs/rust-scenarios.md");
    let (_, section) = page.split_once("## Snapshot-testing histories").expect("the section");
    let blocks: Vec<_> = section.split("```rust\n").skip(1).collect();
    assert_eq!(blocks.len(), 2);
    for block in blocks {
        let code = block.split("```").next().unwrap().replace("tests/", "tests/rust/scenarios/snapshots/");
        assert!(include_str!("snapshot.rs").contains(&code), "{block}");
    }
}
