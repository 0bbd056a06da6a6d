//! A soak suggests only what reruns have borne out, and a long failure is shrunk to one that is as real.

use std::fs;

use super::groups::{hint, in_shell, store};
use crate::common::replicas::{Replicas, assert_in_order};

fn edit_cluster(server: &Replicas, edit: impl FnOnce(String) -> String) {
    let path = server.0.path().join("cluster.toml");
    fs::write(&path, edit(fs::read_to_string(&path).unwrap())).unwrap();
}

fn assert_hint_passes(server: &Replicas, text: &str) {
    let (code, next) = in_shell(server, &hint(text).expect(text));
    assert_eq!(code, 0, "{text}\n{next}");
}

/// The shrunk plan blames a missing fsync, but a kill at the same point has the same effect.
#[test]
#[ignore = "slow: .ci/run"]
fn a_fault_during_the_first_boot_is_not_taken_for_a_missing_fsync() {
    let Some(server) = store("two-files") else { return };
    let (_, text) = server.squall("soak --seeds 0..8 --fail-fast --jobs 1 --shrink 40runs");
    assert_in_order(&text, &["add `boot_faults = false`", "(tried on "]);
    edit_cluster(&server, |cluster| format!("boot_faults = false\n{cluster}"));
    assert_hint_passes(&server, &text);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_fault_is_excluded_only_from_the_role_that_mishandles_it() {
    let Some(server) = store("drops-last") else { return };
    edit_cluster(&server, |cluster| {
        let command = cluster.lines().find(|line| line.starts_with("command")).unwrap();
        let roles = format!("roles.store = {{ {command}, clients = true }}\nroles.spare = {{ {command} }}");
        cluster.replace("nodes = 1\n", "").replace(command, &roles)
    });
    let soak = "soak --nemesis crash,pause --duration 1s --clients 3 --seeds 0..4 --jobs 1 --vacuous-max 100";
    let (_, text) = server.squall(&format!("{soak} --shrink 120runs"));
    assert_in_order(&text, &["add \"crash\" to `roles.store.exclude_faults`"]);
    edit_cluster(&server, |cluster| {
        cluster.replace("clients = true", "clients = true, exclude_faults = ['crash']")
    });
    assert_hint_passes(&server, &text);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_file_without_roles_gets_no_hint_about_a_role() {
    let Some(server) = store("drops-last") else { return };
    edit_cluster(&server, |cluster| {
        let command = cluster.lines().find(|line| line.starts_with("command")).unwrap();
        cluster.replace(command, &format!("{command}\nmonitors = {{ nodes = 1, {command} }}"))
    });
    let soak = "soak --nemesis crash,pause --duration 1s --clients 3 --seeds 0..4 --jobs 1 --vacuous-max 100";
    let (code, text) = server.squall(&format!("{soak} --shrink 120runs"));
    assert!(code == 1 && !text.contains("roles."), "{text}");
    // With and without a power loss, this bug forms two groups. Each hint gets past one, and keeps the other's flag.
    let known = text.lines().find(|line| line.contains(">> known-causes.txt && ")).expect(&text);
    let (code, next) = in_shell(&server, known);
    assert!(code == 1 && next.contains("known cause") && !next.contains("roles."), "{next}");
    assert_hint_passes(&server, &next);
}

#[test]
fn a_known_message_has_more_than_one_word() {
    let Some(server) = store("overflows terse") else { return };
    let (_, text) = server.squall("soak --nemesis none --duration 1s --seeds 0..2 --jobs 1 --shrink 0s");
    assert_in_order(&text, &[r#"servers exit message "expected *, not *""#]);
    assert_hint_passes(&server, &text);
}

/// After one crash, the server only takes long to start. A candidate's short recovery timeout takes that for the hang.
#[test]
#[ignore = "slow: .ci/run"]
fn a_shrunk_hang_lasts_for_the_whole_timeout() {
    let Some(server) = store("worse-each-boot") else { return };
    let plan = "at 100ms: pause n1 for 10ms\nat 200ms: crash n1 for 10ms\nat 400ms: crash n1 for 10ms";
    let (_, text) = server.run(plan, "--recovery 4s --ops 8 --shrink 60runs");
    assert_in_order(&text, &["3 faults; shrunk to ", ", 2 faults)", "within 4"]);
}
