//! Tests that a feature which is accepted but not simulated turns a failure into an unknown verdict, and nothing else.

use std::fs::{self, File, Permissions};
use std::io;
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt;

use socket2::SockRef;
use squall::Outcome;
use squall::checker::Verdict;

use super::{assert_valid, ms, servers, unknown_reason};

fn run(call: fn() -> io::Result<()>, passes: bool) -> Outcome {
    let trial = servers(1, async move |_| {
        tokio::time::sleep(ms(20)).await;
        let _ = call();
        Ok(assert!(passes))
    });
    trial.run()
}

#[track_caller]
fn assert_only_a_failure_is_unknown(words: &str, call: fn() -> io::Result<()>) {
    assert_valid(&run(call, true));
    let outcome = run(call, false);
    assert!(unknown_reason(&outcome).contains(words), "{:?}", outcome.remarks);
}

#[test]
fn a_failure_after_an_ignored_feature_is_unknown() {
    assert_only_a_failure_is_unknown("SO_BINDTODEVICE", || {
        SockRef::from(&UdpSocket::bind("127.0.0.1:0")?).bind_device(Some(b"lo"))
    });
    assert_only_a_failure_is_unknown("permissions", || {
        File::create("file")?.set_permissions(Permissions::from_mode(0o400))?;
        fs::write("file", "x")
    });
    assert_only_a_failure_is_unknown("extended attributes", || {
        File::create("file")?;
        Ok(rustix::fs::setxattr("file", "user.a", b"b", rustix::fs::XattrFlags::empty())?)
    });
}

#[test]
fn a_harmless_option_hides_no_failure() {
    assert_eq!(run(|| UdpSocket::bind("127.0.0.1:0")?.set_ttl(9), false).verdict, Verdict::Invalid);
}

#[test]
fn a_rejected_call_is_named() {
    let outcome = run(|| Ok(rustix::fs::syncfs(File::create("file")?)?), true);
    let reason = unknown_reason(&outcome);
    assert!(reason.contains("calls syncfs") && reason.contains(".as_processes()"), "{reason}");
}
