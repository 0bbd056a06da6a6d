//! Tests that `--check-determinism` compares what programs do, and how it reports a difference.

use crate::common::replicas::{Replicas, SAMPLES, assert_in_order};

fn check(mode: &str, command: &str) -> Option<(i32, String)> {
    let server = Replicas::of_command(1, &format!("{SAMPLES}/leaking.py {mode}"), "")?;
    Some(server.squall(&format!("{command} --nemesis none --clients 6 --duration 1s --check-determinism")))
}

#[test]
#[ignore = "slow: .ci/run"]
fn output_files_and_system_calls_are_compared() {
    for (mode, difference) in [
        ("prints", ["write(0x1, ", "] is all"]),
        ("stores", ["data from byte 49", "...pipe:["]),
        ("branches", ["the first system call that differs", "getppid("]),
        ("splices", ["the first output that differs", "n1 server stdout \"pipe:["]),
    ] {
        let Some((code, text)) = check(mode, "run") else { return };
        assert_eq!(code, 5, "{text}");
        assert_in_order(&text, &difference);
        assert_in_order(
            &text,
            &["acted differently", "may be the cause", "readlink(", "a host file that changes"],
        );
    }
}

#[test]
fn a_result_that_the_program_ignores_is_not_a_difference() {
    let Some((code, text)) = check("ignores", "run") else { return };
    assert_eq!(code, 0, "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_shows_the_whole_difference_and_does_not_blame_the_snapshot() {
    let Some((code, text)) = check("prints", "soak --seeds 0..2 --jobs 1") else { return };
    assert!(code == 5 && !text.contains("from a snapshot"), "{text}");
    assert_in_order(&text, &["] is all", "] is all", "usual suspects", "for these seeds: 0x0, 0x1"]);
}

#[test]
#[ignore = "slow: .ci/long servers"]
fn a_loop_of_untrapped_system_calls_is_still_preempted() {
    let Some((code, text)) = check("polls", "run") else { return };
    assert_eq!(code, 0, "{text}");
}
