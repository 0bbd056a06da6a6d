//! Tests that explanations blame no healthy server, and omit no decisive event. The claim checker sees all of them.

use crate::common::replicas::{CAUSES_ONLY, Replicas, SAMPLES, assert_in_order};

fn forwarding(bug: &str) -> Option<Replicas> {
    let client = "kind = 'http'\nread_list = { get = '/{key}', failed = 503 }\nappend = { put = '/{key}/{value}', failed = 503 }";
    let command = format!("{SAMPLES}/forwarding.py {{name}} {bug}");
    Replicas::with_client(3, &command, "leader = 'became leader'\nready_timeout_s = 4", client)
}

#[test]
fn a_follower_that_answers_from_its_own_copy_is_named_instead_of_either_leader() {
    let Some(cluster) = forwarding("skips") else { return };
    for seed in 0..3 {
        let (_, text) = cluster
            .squall(&format!("run --nemesis none --duration 200ms --clients 6 --shrink 0s --seed {seed}"));
        assert_in_order(
            &text,
            &["\n  n3 differs from n1 and n2 in the final reads", "The cause is unconfirmed"],
        );
        assert!(!text.contains("n1 answered") && !text.contains("replaced it as leader"), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_server_that_never_answers_is_named() {
    let Some(cluster) = forwarding("silent") else { return };
    assert_in_order(
        &cluster.squall("run --nemesis none").1,
        &["never became ready", "n2 did not respond to "],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_request_log_is_not_blamed_if_keeping_it_does_not_help() {
    let script =
        "import socket\nlists, log = {}, open('requests', 'ab', 0)\nlistener = socket.create_server(('', 80))
while True:
    with listener.accept()[0] as client:
        for path in client.recv(999).split()[1:2]:
            log.write(path + b'\\n')
            key, *value = path[1:].split(b'/')
            lists.setdefault(key, []).extend(value)
            client.sendall(b'HTTP/1.0 200 -\\r\\n\\r\\n[%s]' % b','.join(lists[key]))";
    let Some(server) = Replicas::of_command(1, "python3 -S main.py", "") else { return };
    std::fs::write(server.0.path().join("main.py"), script).unwrap();
    let (_, text) =
        server.run("at 500ms: crash n1 losing unsynced for 20ms", &format!("--ops 24 {CAUSES_ONLY}"));
    assert_in_order(&text, &["unconfirmed", "also fails if power losses discard nothing", "from requests"]);
    assert!(!text.contains("had not synced") && !server.file("run.json").contains("without-sync"), "{text}");
    // The new log may get the inode number of the lost one.
    assert!(!text.contains("n1 remove"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failed_fsync_is_shown_although_it_is_long_past() {
    let Some(server) = Replicas::compacting("no-sync", "") else { return };
    let plan = "at 0ms: failed-sync n1 for 100ms\nat 1ms: maintain n1 with compact for 1ms\n\
                at 1500ms: crash n1 losing unsynced for 20ms";
    assert_in_order(&server.run(plan, "").1, &["fails with EIO", "report:"]);
}
