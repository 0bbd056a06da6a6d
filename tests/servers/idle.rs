//! Default seeds leave a store idle and then restart it, and their reads follow keys that are written once.

use serde_json::Value;

use crate::common::replicas::Replicas;

const CLIENT: &str =
    "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}' }";

/// A store that closes its log after 2 s without a request. With the flaw, it reopens the log without `O_APPEND`.
const SERVER: &str = r#"import os, select, socket, sys
log = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
values = dict(line.split() for line in os.read(log, 1 << 24).splitlines())
listener = socket.create_server(("", 80))
while True:
    if not select.select([listener], [], [], 2)[0]:
        os.close(log)
        log = os.open("log", os.O_RDWR | (0 if "rewinds" in sys.argv else os.O_APPEND))
        continue
    with listener.accept()[0] as client:
        request = b""
        while not request.endswith(b"\r\n\r\n") and (piece := client.recv(999)):
            request += piece
        for path in request.split()[1:2]:
            key, *value = path[1:].split(b"/")
            if value:
                values[key] = value[0]
                os.write(log, b"%15s %15s\n" % (key, value[0]))
            client.sendall(b"HTTP/1.0 %d -\r\n\r\n%s" % (200 if key in values else 404, values.get(key, b"")))
"#;

fn store(flaw: &str) -> Option<Replicas> {
    let server = Replicas::with_client(1, &format!("python3 -S main.py {flaw}"), "", CLIENT)?;
    std::fs::write(server.0.path().join("main.py"), SERVER).expect("a file");
    Some(server)
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_seed_writes_to_a_store_that_has_been_idle_and_restarts_it() {
    let soak =
        "soak --nemesis all,-disk,-partition,-link,-pause --clients 3 --seeds 14..18 --jobs 1 --shrink 0s";
    for (flaw, expected) in [("rewinds", 1), ("correct", 0)] {
        let Some(server) = store(flaw) else { return };
        let (code, text) = server.squall(soak);
        assert_eq!((code, text.contains("not linearizable")), (expected, expected == 1), "{text}");
    }
}

#[test]
fn reads_find_the_keys_that_are_written_once() {
    let Some(server) = store("correct") else { return };
    let (code, text) = server.run("at 0ms: delay 1ms on requests for 1s", "--seed 1 --ops 20");
    assert!(code == 0 && server.file("plan.json").contains("write_once_from"), "{text}");
    let history = server.file("history.jsonl");
    let lines = history.lines().map(|line| line.parse::<Value>().expect("JSON"));
    let scripted = lines.filter(|line| line["time"].as_u64() < Some(2_000_000_000));
    let reads: Vec<_> = scripted.filter(|line| line["type"] == "ok" && line["f"] == "read").collect();
    let found = reads.iter().filter(|line| !line["value"].is_null()).count();
    assert!(2 * found > reads.len(), "{found} of {}", reads.len());
}
