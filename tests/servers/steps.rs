//! Tests the rule that selects the steps of an explanation: the faults that touched the disputed value or call.

use std::fs;

use super::applications::{PAID_ONCE, shop};
use crate::common::command::{done, stderr};
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

const CLIENT: &str = "kind = 'http'
read = { get = '/{key}', missing = 404, failed = 503 }
write = { put = '/{key}/{value}', failed = 503 }";

fn mirrors(bug: &str) -> Option<Replicas> {
    Replicas::with_client(
        3,
        &format!("{SAMPLES}/mirrors.py {{name}} {bug}"),
        "recovery_timeout_s = 1",
        CLIENT,
    )
}

/// Runs a plan that must fail, and returns only what the terminal shows.
fn short_form(cluster: &Replicas, plan: &str, options: &str) -> String {
    fs::write(cluster.0.path().join("faults"), plan).unwrap();
    let output = done(cluster.0.path(), &format!("run cluster.toml --plan faults --shrink 0s {options}"));
    let text = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{text}");
    text
}

#[test]
#[ignore = "slow: .ci/run"]
fn no_caveat_doubts_the_server_that_the_final_reads_single_out() {
    let Some(cluster) = mirrors("keeps") else { return };
    // The stale value is that of a write which overlapped the missing one.
    let (_, text) = cluster.squall("run --nemesis none --clients 3 --duration 200ms --shrink 0s");
    assert!(text.contains("n3 differs from n1 and n2"), "{text}");
    assert!(!text.contains("the wrong answer") && !text.contains("may only have relayed"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_worker_that_held_a_job_is_named_whichever_fault_hit_it() {
    let Some(shop) = shop("forgetful", PAID_ONCE) else { return };
    let text =
        short_form(&shop, "on value-received of worker: stop worker for 100ms", "--ops 8 --duration 1s");
    assert_in_order(&text, &["worker was sent 900", "the operator stops worker", "The cause is unconfirmed"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_fault_during_the_failed_call_displaces_those_that_ended_before_it() {
    let methods = "
    @operation(weight=9)
    def prompt(self):
        self.get('/pay')
        assert __import__('time').time() < 1701000001";
    let Some(shop) = shop("none", methods) else { return };
    let earlier: String = (1..10).map(|nth| format!("at {nth}0ms: pause worker for 2ms\n")).collect();
    let text = short_form(&shop, &(earlier + "at 500ms: delay 3ms between servers for 1s"), "--duration 2s");
    assert_in_order(&text, &["(9 more faults", "take 3 ms longer", "the assertion fails"]);
    assert!(!text.contains("is paused"), "{text}");
}
