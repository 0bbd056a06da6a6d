//! Tests the rule that selects the steps of an explanation: the faults that touched the disputed value or call, the
//! messages that prompted a mistake, and the new log lines.

use std::fs;

use super::applications::{PAID_ONCE, shop};
use crate::common::command::{done, stderr};
use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

const CLIENT: &str = "kind = 'http'
read = { get = '/{key}', missing = 404, failed = 503 }
write = { put = '/{key}/{value}', failed = 503 }";

fn mirrors(bug: &str, keys: &str) -> Option<Replicas> {
    let keys = format!("recovery_timeout_s = 1\n{keys}");
    Replicas::with_client(3, &format!("{SAMPLES}/mirrors.py {{name}} {bug}"), &keys, CLIENT)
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
fn a_broken_log_rule_shows_the_message_before_each_line() {
    let rule = r"log_rules.leader = { pattern = 'term (?<term>\d+)', key = 'term', determines = 'server' }";
    let Some(cluster) = mirrors("revotes", rule) else { return };
    let text = short_form(&cluster, "at 1ms: pause n3 for 1ms", "--clients 2 --ops 1 --duration 1s");
    let votes =
        ["n1 receives from n3: ballot granted", "n1 logs", "n2 receives from n3: ballot granted", "n2 logs"];
    assert_in_order(&text, &votes);
    assert!(!text.contains("becomes leader"), "each line is shown once: {text}");
}

#[test]
fn a_hang_quotes_the_new_line_that_repeats_and_no_routine_one() {
    let Some(cluster) = mirrors("jams", "") else { return };
    let text = short_form(&cluster, "at 20ms: pause n3 for 1ms", "--clients 3 --duration 500ms");
    assert_in_order(
        &text,
        &["is the last write that succeeds", " such lines until ", "waits behind the cleaner"],
    );
    assert!(text.matches("behind the cleaner").count() == 1 && !text.contains("routine"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_difference_between_replicas_is_traced_through_digests_and_files() {
    for (digest, words) in [
        ("cat data", "is in the answer of n1 and n2, but not in that of n3"),
        ("cksum data", "the files of n1 and n2 show the value of write k"),
    ] {
        let Some(cluster) = mirrors("drops", &format!("replicas.digest = '{digest}'")) else { return };
        let text = short_form(&cluster, "at 20ms: pause n2 for 1ms", "--clients 3 --duration 300ms");
        let sentences = ["n3 differs from n1 and n2, which agree", words, "n3 received it at"];
        assert_in_order(&text, &[&sentences[..], &["begins write k", "n3 receives 900"]].concat());
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn no_caveat_doubts_the_server_that_the_final_reads_single_out() {
    let Some(cluster) = mirrors("keeps", "") else { return };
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
