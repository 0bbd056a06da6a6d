//! Tests that a run is reported as vacuous rather than valid if it has too few operations or no concurrency.

use std::time::Duration;

use squall::checker::Verdict;
use squall::trial;
use squall::workloads::{append, multi};

#[test]
fn generated_faults_that_change_nothing_are_listed_as_not_tested() {
    // Servers without leases never read their clocks.
    let outcome = trial(squall::paxos(3), append(2))
        .nemesis("clock-jump")
        .seed(1)
        .duration(Duration::from_millis(1_500))
        .run();
    assert_eq!(outcome.verdict, Verdict::Valid);
    assert!(
        outcome.remarks.iter().any(|note| note.contains("no fault had an effect")),
        "{:?}",
        outcome.remarks
    );
}

#[test]
fn operations_that_never_overlap_make_a_run_vacuous() {
    // Two clients with 500 keys hardly ever use the same key at the same time.
    let outcome = trial(squall::paxos(3), append(500))
        .nemesis("none")
        .clients(2)
        .seed(1)
        .duration(Duration::from_millis(1_500))
        .run();
    assert_eq!(outcome.verdict, Verdict::Vacuous, "{:?}\n{}", outcome.operations, outcome.history_text());
    assert!(outcome.remarks.iter().any(|note| note.contains("overlapped")), "{:?}", outcome.remarks);
}

#[test]
fn operations_on_several_registers_that_never_overlap_make_a_run_vacuous() {
    let outcome = trial(squall::paxos(3), multi(500))
        .nemesis("none")
        .clients(2)
        .seed(1)
        .duration(Duration::from_millis(1_500))
        .run();
    assert_eq!(outcome.verdict, Verdict::Vacuous, "{:?}\n{}", outcome.operations, outcome.history_text());
    assert!(outcome.remarks.iter().any(|note| note.contains("overlapped")), "{:?}", outcome.remarks);
}

#[test]
fn few_operations_make_a_run_vacuous() {
    // Hardly any operation completes within ten milliseconds.
    let outcome =
        trial(squall::paxos(3), append(2)).nemesis("none").seed(1).duration(Duration::from_millis(10)).run();
    assert_eq!(outcome.verdict, Verdict::Vacuous);
}

#[test]
fn many_concurrent_operations_make_a_run_valid() {
    let outcome =
        trial(squall::paxos(3), append(2)).nemesis("none").seed(1).duration(Duration::from_secs(3)).run();
    assert_eq!(outcome.verdict, Verdict::Valid, "{:?}", outcome.remarks);
    assert!(outcome.operations.ok > 50);
}
