//! Tests large clusters with several roles, and how machine names appear in commands, plans, explanations and reports.

use std::fs;

use crate::common::command::directory;
use crate::common::needs::{can_simulate_servers, has_program};
use crate::common::replicas::{CAUSES_ONLY, Replicas, assert_in_order};

fn cluster(text: &str) -> Option<Replicas> {
    let cluster = can_simulate_servers().then(|| Replicas(directory()))?;
    fs::write(cluster.0.path().join("cluster.toml"), text).unwrap();
    Some(cluster)
}

#[test]
#[ignore = "slow: .ci/run"]
fn sixty_four_machines_have_their_names_everywhere() {
    let text = r#"
        setup_complete = false
        roles.worker = { nodes = 61, command = "sh -c 'mkdir lock || exit 9; exec sleep 999'", ready = "true" }
        roles.db = { nodes = 2, command = "sleep 999", ready = "true" }
        [roles.admin]
        command = "sh -c 'echo {name} {db.each:{number}={name}|,} {worker-61.host} $OWN'"
        environment.OWN = "{first:yes|no}"
        after = ["db"]
        faults = false
        ends = true"#;
    let Some(cluster) = cluster(text) else { return };
    let (code, text) =
        cluster.run("at 10ms: isolate db-2 for 200ms\nat 100ms: crash worker-40 for 100ms", "");
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["worker-40 exited with code 9", "worker-40 crashes"]);
    assert!(cluster.file("log.txt").contains("admin 1=db-1,2=db-2 10.0.0.63 yes"));
    for name in ["history.txt", "history.jsonl", "log.txt", "report.html", "run.json", "plan.json"] {
        let file = cluster.file(name);
        let mut words = file.split([' ', '"', ',', ':', '\n']);
        assert!(file.contains("worker-40") && !words.any(|word| word == "n42"), "{name}");
    }
    let (code, text) = cluster.run("at 10ms: crash worker for 200ms", "");
    assert!(code == 2 && text.contains("one of db-1, db-2, worker-1"), "{text}");
    let (code, text) = cluster.run("at 10ms: crash admin for 200ms", "");
    assert!(code == 2 && text.contains("faults are disabled for admin"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn clients_ask_one_role_and_the_explanation_blames_another() {
    let example = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/compose");
    let text = format!(
        r#"port = 7000
        workload = "append"
        roles.sequencer.command = "python3 -S {0}/lists.py sequencer"
        roles.store = {{ command = "python3 -S {0}/lists.py store", faults = false }}
        roles.web = {{ command = "python3 -S {0}/lists.py gateway", clients = true }}
        client = {{ kind = "command", command = "python3 -S {0}/lists_client.py {{host}}" }}"#,
        example.display()
    );
    let Some(cluster) = cluster(&text).filter(|_| has_program("python3")) else { return };
    let (code, text) = cluster.run("at 300ms: crash sequencer losing unsynced for 100ms", CAUSES_ONLY);
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["passes if tickets survives", "sequencer crashes", "web answers"]);
}

#[test]
fn a_note_names_the_outside_host_unless_a_role_has_it_as_an_alias() {
    let Some(servers) = crate::common::replicas::Replicas::new(1, "", "") else { return };
    let script = "getent ahosts pay.example; getent ahosts mail.example; echo tried; sleep 1000";
    let text = format!(
        "workload = 'health'\n[roles.shop]\ncommand = \"sh -c '{script}'\"\naliases = ['mail.example']"
    );
    std::fs::write(servers.0.path().join("cluster.toml"), text).expect("a file");
    let (code, text) = servers.squall("run --nemesis none --duration 100ms --check-determinism");
    assert!(code == 0 && text.contains("shop could not resolve the host pay.example;"), "{text}");
    assert!(!text.contains("mail.example") && servers.file("log.txt").contains("tried"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn windows_line_ends_do_not_reach_scripts() {
    let Some(servers) = crate::common::replicas::Replicas::new(1, "", "") else { return };
    let write =
        |name: &str, text: &str| std::fs::write(servers.0.path().join(name), text.replace('\n', "\r\n"));
    let text = "workload = 'health'\nroles.a.command = 'sh {dir}/main'\n[files]\n\
                main = '''\nset -e\ncd {dir}\nsh copied\necho sizes $(wc -c <escaped) $(wc -c <data)\nsleep 1000'''\n\
                escaped = \"a\\r\\n\"\ncopied = { copy = 'run.sh' }\ndata = { copy = 'data.csv' }";
    for (name, text) in [("cluster.toml", text), ("run.sh", "set -e\n"), ("data.csv", "a\n")] {
        write(name, text).expect("a file");
    }
    let (code, text) = servers.squall("run --nemesis none --duration 100ms");
    assert!(code == 0 && servers.file("log.txt").contains("sizes 3 3"), "{text}");
}
