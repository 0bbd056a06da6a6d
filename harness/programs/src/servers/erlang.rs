//! A flag that halves the cost of starting a server in Erlang.
//!
//! Erlang hands each operation on a file to another thread. If its scheduler waits for that in `epoll`, the operation costs ten stops.
//! If it leaves `epoll` to the thread that is made for it, four remain.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use squall_tracer::Command;

use crate::cluster::cluster_file::ClusterFile;
use crate::running::search_path::find_program;

/// The flags in this variable come first, so those of the user prevail.
const VARIABLE: &str = "ERL_AFLAGS";
const FLAG: &str = "+IOs false";
/// The first release of Erlang/OTP that always knows the flag.
const RELEASE_MIN: u32 = 22;
/// The most bytes of a start script that are searched.
const SCRIPT_BYTES_MAX: u64 = 64 << 10;

/// Returns true if the first server is started by a script that names `erl`, and the host's Erlang knows the flag.
pub(crate) fn is_used_by(cluster: &ClusterFile) -> bool {
    let script = || -> Option<PathBuf> { find_program(cluster.programs().first()?) };
    cluster.role(1).container.is_none()
        && find_program("erl").and_then(|erl| release_of(&erl)) >= Some(RELEASE_MIN)
        && script().is_some_and(|script| names_erl(&script))
}

/// Returns the command of a server with the flag, unless the server has its own Erlang or its own value of the variable.
pub(crate) fn with_flag(command: Command, cluster: &ClusterFile, node: u32) -> Command {
    let role = cluster.role(node);
    let is_set = cluster.environment.contains_key(VARIABLE) || role.environment.contains_key(VARIABLE);
    if is_set || role.container.is_some() { command } else { command.env(VARIABLE, FLAG) }
}

/// Returns the release of the installation that has this file as `bin/erl`.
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
