//! Tests the cluster files that new users write: each one either works, or gets a message that says what to change.

use std::fs;

use crate::common::command::{self, stderr};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::project::tidy::root;

const REDIS: &str = "nodes = 1\ncommand = 'python3 -S get_set.py 9001'\nclient.kind = 'redis'";
const HTTP: &str = "nodes = 1\ncommand = 'python3 -S server.py {client-port}'\n[client]\nkind = 'http'
read = { post = '/read/{key}', value = '/result' }";
const WRITE: &str = "write = { post = '/write/{key}', json = '{value}' }";

/// Runs a cluster file without faults, and asserts the exit code and parts of the output.
#[track_caller]
fn expect(cluster: &str, code: i32, parts: &[&str]) {
    if !can_simulate_servers() || !has_program("python3") {
        return;
    }
    let directory = command::directory();
    for name in ["server.py", "get_set.py"] {
        fs::copy(root().join("tests/servers/clients").join(name), directory.path().join(name)).unwrap();
    }
    fs::write(directory.path().join("cluster.toml"), cluster).unwrap();
    let output = command::done(directory.path(), "run cluster.toml --nemesis none --duration 1s --shrink 0s");
    let text = stderr(&output);
    assert_eq!(output.status.code(), Some(code), "{text}");
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
    let warnings = parts.iter().filter(|part| part.contains("has no effect")).count();
    assert_eq!(text.matches("warning:").count(), warnings, "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn messages_lead_from_a_server_on_localhost_without_cas_to_a_valid_run() {
    let impatient = format!("{REDIS}\nready_timeout_s = 2");
    expect(&format!("{impatient}\nport = 8080"), 3, &["only on another port"]);
    expect(&format!("{impatient}\nport = 9001"), 3, &["remove `port`"]);
    expect(&impatient, 3, &["set `port` or `client_ports`"]);
    expect(&format!("{REDIS}\nclient_ports = [9001]\nport = 9001"), 2, &["without `port`"]);
    expect(&format!("{REDIS}\nclient_ports = [9001, 9002]"), 2, &["a different port for each"]);
    expect(&format!("{REDIS}\nclient_ports = [9001]"), 1, &["write cas = false"]);
    expect(&format!("{REDIS}\nclient_ports = [9001]\nclient.cas = false"), 0, &[]);
}

#[test]
fn an_http_client_accepts_cas_false_and_a_table_as_its_body() {
    let read = HTTP.replace("'/result'", "'/result/a', missing = { lacks = '/result' }");
    let write = "write = { post = '/write/{key}', json = { a = '{value}' } }";
    expect(&format!("{read}\n{write}\ncas = false"), 0, &[]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn errors_name_the_line_and_the_key() {
    expect(&format!("{HTTP}\nwrite = {{ post = 1 }}"), 2, &["line 6", "`client.write.post`"]);
    expect(&format!("{HTTP}\ncas = true"), 2, &["line 6", "`client.cas`"]);
    expect("[client]\nkind = 'command'\ncommand = ['a']", 2, &["line 3", "`client.command`"]);
    expect("limits = { disk_mib = 'a' }", 2, &["line 1", "`limits.disk_mib`"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn keys_without_an_effect_get_a_warning() {
    let write = WRITE.replace("json", "missing = 404, json");
    expect(
        &format!("setup_complete = true\n{HTTP}\n{write}"),
        0,
        &["`setup_complete` has no effect", "`client.write.missing` has no effect"],
    );
    expect(
        &format!("{REDIS}\nclient_ports = [9001]\nclient.cas = false\nclient.leader = 'a'"),
        0,
        &["cluster.toml: `client.leader` has no effect"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_leader_message_that_no_server_logs_gets_a_note() {
    let cluster = "leader = 'I lead'\nroles.a = { nodes = 2, command = 'sleep 999', ready = 'true' }";
    expect(cluster, 0, &["`leader` in the cluster file never matched"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn placeholders_give_the_index_and_the_other_nodes() {
    let cluster = r#"roles.a.nodes = 3
        roles.a.command = """sh -c 'test $0 = 1 || exec sleep 999; echo $# $@; exit 1' \
            {index} {others:-p {name}| } {a.others:{index}|,}""""#;
    expect(cluster, 3, &["a-2 exited", "5 -p a-1 -p a-3 0,2"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_worker_need_not_listen_on_the_port_of_another_role() {
    let cluster = r#"port = 80
        ready_timeout_s = 8
        setup_complete = false
        roles.store.command = "python3 -Sc 'import socket; socket.create_server((str(), 80)).accept()'"
        roles.worker.command = "sleep 999""#;
    expect(cluster, 0, &[]);
    expect(&format!("{cluster}\nroles.worker.clients = true"), 3, &["worker never became ready"]);
}
