//! Sets an Erlang VM flag that halves the cost of starting a server.
//!
//! Erlang hands each file operation to another thread. If the scheduler waits for the result in `epoll`, the operation
//! costs ten ptrace stops. Leaving `epoll` to the dedicated poll thread reduces that to four.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use squall_tracer::Command;

use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::search_path::find_program;

/// Erlang prepends the flags in this environment variable, so the user's flags take precedence.
const VARIABLE: &str = "ERL_AFLAGS";
const FLAG: &str = "+IOs false";
/// The first Erlang/OTP release in which every version supports `+IOs`.
const RELEASE_MIN: u32 = 22;
/// The maximum number of bytes to scan in a start script.
const SCRIPT_BYTES_MAX: u64 = 64 << 10;

/// Returns true if the first server's start script mentions `erl` and the host's Erlang supports `+IOs`.
pub(crate) fn is_used_by(cluster: &ClusterFile) -> bool {
    let script = || -> Option<PathBuf> { find_program(cluster.programs().first()?) };
    cluster.role(1).container.is_none()
        && find_program("erl").and_then(|erl| release_of(&erl)) >= Some(RELEASE_MIN)
        && script().is_some_and(|script| names_erl(&script))
}

/// Adds the `+IOs` flag to a server command, unless the server runs in a container or sets `ERL_AFLAGS` itself.
pub(crate) fn with_flag(command: Command, cluster: &ClusterFile, node: u32) -> Command {
    let role = cluster.role(node);
    let is_set = cluster.environment.contains_key(VARIABLE) || role.environment.contains_key(VARIABLE);
    if is_set || role.container.is_some() { command } else { command.env(VARIABLE, FLAG) }
}

/// Returns the OTP release number of the installation whose `bin/erl` is `erl`.
fn release_of(erl: &Path) -> Option<u32> {
    let releases = fs::read_dir(erl.canonicalize().ok()?.parent()?.with_file_name("releases")).ok()?;
    releases.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).min()
}

fn names_erl(script: &Path) -> bool {
    let mut text = Vec::new();
    File::open(script).and_then(|file| file.take(SCRIPT_BYTES_MAX).read_to_end(&mut text)).is_ok()
        && text.starts_with(b"#!")
        && text.split(|byte| !byte.is_ascii_alphanumeric()).any(|word| word == b"erl" || word == b"erlexec")
}
