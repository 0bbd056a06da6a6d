//! Tests that neither Squall's own sockets nor the host's limits show in a server.

use std::fs;

use crate::common::command::{self, directory, stderr};
use crate::common::needs::{can_simulate_servers, has_program};

/// Runs a server in the shared network that accepts a client's connection, and then prints `expression`.
fn printed(limits: &str, expression: &str) -> Option<String> {
    if !can_simulate_servers() || !has_program("python3") {
        return None;
    }
    let directory = directory();
    let server = format!(
        "import resource, socket, sys\n\
         connection, (_, source) = socket.create_server(('', int(sys.argv[1]))).accept()\n\
         def listen(port):\n    listener = socket.socket()\n    listener.bind(('', port))\n    listener.listen()\n\
         sys.exit('printed ' + str({expression}))"
    );
    fs::write(directory.path().join("server.py"), server).expect("a file");
    let cluster = "nodes = 1\ncommand = 'python3 -S server.py {client-port}'\nclient.kind = 'redis'";
    fs::write(directory.path().join("cluster.toml"), cluster).expect("a file");
    let run = command::squall(directory.path(), "run cluster.toml --nemesis none --shrink 0s");
    let shell = format!(r#"ulimit {limits} && exec "$0" "$@""#);
    Some(stderr(&command::wrapped(&["sh", "-c", &shell], &run).output().expect("it runs")))
}

#[test]
fn a_server_can_bind_the_ports_around_squalls_connections() {
    let Some(text) = printed("-c 0", "[listen(source), listen(23001)]") else { return };
    assert!(text.contains("printed [None, None]"), "{text}");
}

#[test]
fn the_limit_on_open_files_is_the_same_on_every_host() {
    let expression = "[resource.getrlimit(7), resource.setrlimit(7, (99, 65536)), resource.getrlimit(7)]";
    for limits in ["-Sn 64", "-n 2000"] {
        let Some(text) = printed(limits, expression) else { return };
        assert!(text.contains("printed [(65536, 65536), None, (99, 65536)]"), "{text}");
    }
}
