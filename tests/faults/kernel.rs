//! Tests what the kernel does for a process: clean fsyncs, flushes at `close`, the data of a killed sender, and UDP
//! buffers. Each case runs in the shim, and as processes.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::thread::sleep;
use std::time::Duration;

use socket2::SockRef;

use super::timers::{assert_takes, run, run_with_peer};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn an_fsync_with_nothing_to_write_is_quick() {
    run("at 1900ms: pause n2 for 1ms", 2, |_| {
        let mut file = File::create("data")?;
        assert_takes(100..1_000, None, || {
            (0..100).try_for_each(|_| file.write_all(b"x").and_then(|()| file.sync_all()))
        });
        assert_takes(1..25, None, || (0..100).try_for_each(|_| file.sync_all()));
        assert_takes(1..25, None, || (0..100).try_for_each(|_| File::open(".")?.sync_all()));
        Ok(())
    });
}

#[test]
fn a_truncated_file_is_flushed_when_it_is_closed() {
    run("at 1s: crash n1 losing unsynced for 100ms", 2, |boot| {
        let names = |kind| (0..8).map(move |nth| format!("{kind}-{nth}"));
        if boot > 0 {
            let kept = |kind| names(kind).filter(|name| fs::read(name).unwrap() == b"new").count();
            let counts = ["closed", "reopened", "open"].map(kept);
            assert!(matches!(counts, [8, 8, ..8]), "{counts:?}");
            return Ok(());
        }
        for name in ["closed", "reopened", "open"].into_iter().flat_map(names) {
            fs::write(&name, "old")?;
            File::open(name)?.sync_all()?;
        }
        let mut open = Vec::new();
        for name in names("open") {
            let mut file = File::create(name)?;
            file.write_all(b"new")?;
            open.push(file);
        }
        for name in names("reopened") {
            fs::write(&name, "new")?;
            open.push(File::options().write(true).open(name)?);
        }
        names("closed").try_for_each(|name| fs::write(name, "new"))?;
        File::create("other")?.sync_all()?;
        sleep(10 * SECOND);
        Err(ErrorKind::Interrupted.into())
    });
}

/// Writes during a partition that starts at 1 s, in the first boot only.
fn send_and_wait(boot: u64) -> io::Result<()> {
    if boot == 0 {
        sleep(SECOND / 2);
        let mut stream = TcpStream::connect("n1:7001")?;
        sleep(SECOND);
        stream.write_all(b"late write")?;
        sleep(60 * SECOND);
    }
    Ok(())
}

fn receive_late(_boot: u64) -> io::Result<()> {
    let (mut stream, mut text) = (TcpListener::bind("0.0.0.0:7001")?.accept()?.0, String::new());
    // The data is sent after 1 s, and its fourth retransmission is 3 s later.
    assert_takes(3_950..4_100, None, || stream.read_to_string(&mut text));
    assert_eq!(text, "late write");
    Ok(())
}

#[test]
fn the_kernel_retransmits_what_a_killed_process_has_sent_while_it_is_down() {
    run_with_peer("at 1s: isolate n2 for 3s\nat 2s: crash n2 for 6s", 9, receive_late, send_and_wait);
}

#[test]
fn the_kernel_retransmits_what_a_killed_process_has_sent_after_its_restart() {
    run_with_peer("at 1s: isolate n2 for 3s\nat 2s: crash n2 for 10ms", 9, receive_late, send_and_wait);
}

#[test]
fn a_power_loss_discards_what_a_killed_process_has_sent() {
    let plan = "at 1s: isolate n2 for 3s\nat 2s: crash n2 for 10ms\nat 3s: crash n2 losing unsynced for 10ms";
    let receive = |_| {
        let mut stream = TcpListener::bind("0.0.0.0:7001")?.accept()?.0;
        stream.set_read_timeout(Some(7 * SECOND))?;
        assert!(stream.read(&mut [0]).is_err());
        Ok(())
    };
    run_with_peer(plan, 9, receive, send_and_wait);
}

#[test]
fn a_udp_buffer_is_bounded_in_bytes() {
    run("at 1900ms: pause n2 for 1ms", 2, |_| {
        let received = |length: usize, buffer_bytes: Option<usize>| {
            let socket = UdpSocket::bind("127.0.0.1:0")?;
            socket.set_nonblocking(true)?;
            buffer_bytes.map_or(Ok(()), |bytes| SockRef::from(&socket).set_recv_buffer_size(bytes))?;
            for _ in 0..400 {
                socket.send_to(&vec![0; length], socket.local_addr()?)?;
            }
            sleep(SECOND / 100);
            io::Result::Ok((0..400).take_while(|_| socket.recv(&mut [0]).is_ok()).count())
        };
        let counts = [received(1_000, None)?, received(10, None)?, received(1_000, Some(20_000))?];
        assert!(matches!(counts, [85..=95, 200..=280, 16..=18]), "{counts:?}");
        Ok(())
    });
}
