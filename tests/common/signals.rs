//! Sends a signal to a command once it has reached a given state.

use std::process::{Command, Output, Stdio};
use std::time::Duration;

/// Starts `command`, sends it the signal `name` as soon as `is_ready` returns true, and returns its output.
pub(crate) fn signalled(command: &mut Command, name: &str, is_ready: impl Fn() -> bool) -> Output {
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    while !is_ready() {
        assert!(
            child.try_wait().expect("a child").is_none(),
            "it ended early: {:?}",
            child.wait_with_output()
        );
        std::thread::sleep(Duration::from_millis(2));
    }
    let sent = Command::new("kill").args(["-s", name, &child.id().to_string()]).status();
    assert!(sent.expect("it runs").success());
    child.wait_with_output().expect("it ends")
}
