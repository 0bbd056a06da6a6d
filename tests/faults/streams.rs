//! Tests sliced streams and limited bandwidth: between nodes in the shim and as processes, and for built-in clients.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};

use serde_json::Value;

use super::timers::{assert_takes, connect, run};
use crate::common::replicas::{Replicas, assert_in_order};

/// The kinds of fault whose cells in the manual's table are tested here.
pub(super) const KINDS: [&str; 2] = ["slice", "bandwidth"];

/// Sends bytes and the end of the stream, and returns the number of reads that their echo takes.
fn count_reads(mut stream: &TcpStream, length: usize) -> io::Result<usize> {
    let sent: Vec<u8> = (0..251).cycle().take(length).collect();
    stream.write_all(&sent)?;
    stream.shutdown(Shutdown::Write)?;
    let (mut received, mut buffer, mut reads) = (Vec::new(), vec![0; length], 0);
    while let count @ 1.. = stream.read(&mut buffer)? {
        received.extend_from_slice(&buffer[..count]);
        reads += 1;
    }
    assert!(received == sent, "the stream has changed");
    Ok(reads)
}

#[test]
fn a_message_arrives_in_pieces_and_the_end_of_the_stream_follows_them() {
    run("at 1s: slice into 9 pieces from n2 to n1 for 1900ms", 3, |_| {
        // A host also makes a few short reads of its own.
        let reads = count_reads(&connect()?, 100)?;
        assert!((9..14).contains(&reads), "{reads} reads");
        Ok(())
    });
}

#[test]
fn slices_do_not_limit_the_rate_of_a_busy_connection() {
    run("at 1s: slice into 9 pieces between servers for 1900ms", 3, |_| {
        let mut stream = connect()?;
        stream.set_nodelay(true)?;
        assert_takes(200..400, None, || {
            for _ in 0..200 {
                stream.write_all(&[7; 20])?;
                std::thread::sleep(std::time::Duration::from_millis(1));
            }
            stream.read_exact(&mut [0; 4_000])
        });
        Ok(())
    });
}

#[test]
fn a_slow_link_carries_a_long_write_gradually() {
    run("at 1s: bandwidth 20KB/s from n1 to n2 for 2900ms", 4, |_| {
        let (stream, mut reads) = (connect()?, 0);
        assert_takes(1_000..1_050, None, || count_reads(&stream, 20_000).map(|count| reads = count));
        assert!(reads >= 14, "{reads} reads");
        Ok(())
    });
}

#[test]
fn the_end_of_a_limit_leaves_no_backlog() {
    run("at 1s: bandwidth 100B/s between servers for 1300ms", 3, |_| {
        let stream = connect()?;
        // In the shim, the plan's times start 200 ms after the boot.
        assert_takes(280..550, None, || count_reads(&stream, 50_000));
        Ok(())
    });
}

/// A server that takes one `recv` for one request, unless it is told to wait for the rest.
const SERVER: &str = r#"import socket, sys
lists, listener = {}, socket.create_server(("", 80))
while True:
    with listener.accept()[0] as client:
        request = client.recv(999)
        while "waits" in sys.argv and not request.endswith(b"\r\n\r\n") and (piece := client.recv(999)):
            request += piece
        assert request.endswith(b"\r\n\r\n"), "half a request"
        key, *value = request.split()[1][1:].split(b"/")
        lists.setdefault(key, []).extend(value)
        client.sendall(b"HTTP/1.0 200 -\r\n\r\n[%s]%s" % (b",".join(lists[key]), b" " * 3000))
"#;

fn server(mode: &str) -> Option<Replicas> {
    let server = Replicas::of_command(1, &format!("python3 -S main.py {mode}"), "")?;
    std::fs::write(server.0.path().join("main.py"), SERVER).expect("a file");
    Some(server)
}

#[test]
#[ignore = "slow: .ci/run"]
fn twenty_seeds_find_a_server_that_takes_one_read_for_a_request() {
    let soak = "soak --nemesis link --seeds 0..20 --fail-fast --jobs 1 --duration 500ms --clients 2";
    let Some(buggy) = server("") else { return };
    let (code, text) = buggy.squall(&format!("{soak} --shrink 60runs"));
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["half a request", "requests arrive in 2 pieces"]);

    let plan = "at 0ms: slice into 40 pieces on all links for 2s";
    let (code, text) = server("waits").unwrap().run(plan, "--check-determinism");
    assert_eq!(code, 0, "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_requests_and_replies_of_a_built_in_client_take_their_time() {
    let Some(server) = server("waits") else { return };
    for limit in ["500B/s on requests", "30KB/s on replies"] {
        let (code, text) = server.run(&format!("at 0ms: bandwidth {limit} for 2s"), "--ops 3");
        assert_eq!(code, 0, "{text}");
        let history = server.file("history.jsonl");
        let lines = history.lines().map(|line| line.parse::<Value>().expect("JSON"));
        let own = lines.skip_while(|line| line["f"] != "begin").filter(|line| line["process"] == 0);
        let times: Vec<_> = own.map(|line| line["time"].as_u64().expect("a time") / 1_000_000).collect();
        assert!((100..800).contains(&(times[1] - times[0])), "{limit}: {times:?}");
    }
}
