//! Errors that prevent a snapshot. Code that finds unsupported state says what it is, and its callers add whose it is.

use std::{fmt, io};

use libc::pid_t;

use super::kernel::{in_namespace, read_text};
use crate::linux::Sandbox;

/// The maximum length of a command line in a message, in characters.
const COMMAND_CHARS_MAX: usize = 60;

#[derive(Debug)]
struct Obstacle {
    /// The program and machine that have the state, once they are known.
    owner: Option<String>,
    state: String,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} has {}", self.owner.as_deref().unwrap_or("a program"), self.state)
    }
}

impl std::error::Error for Obstacle {}

/// Returns the error for program state that snapshots do not support.
pub(crate) fn refuse<T>(state: impl fmt::Display) -> io::Result<T> {
    Err(io::Error::other(Obstacle { owner: None, state: state.to_string() }))
}

/// Returns a function that attributes an error to a process, or to an unknown program on `machine`.
pub(super) fn of_process(machine: &Sandbox, process: Option<pid_t>) -> impl Fn(io::Error) -> io::Error {
    move |error| {
        let program = process.and_then(command_line).unwrap_or_else(|| "a program".into());
        with_owner(error, format!("{program} on {}", host_name(machine)))
    }
}

/// Attributes an error to a whole machine, because the kernel does not record which process created the state.
/// `programs` has the first process of each program.
pub(super) fn of_machine(
    error: io::Error,
    machine: &Sandbox,
    programs: impl Iterator<Item = pid_t>,
) -> io::Error {
    let (name, commands) = (host_name(machine), programs.filter_map(command_line).collect::<Vec<_>>());
    let owner =
        if commands.is_empty() { name } else { format!("{name}, which runs {},", commands.join(" and ")) };
    with_owner(error, owner)
}

fn with_owner(error: io::Error, owner: String) -> io::Error {
    let state = match error.downcast::<Obstacle>() {
        Ok(obstacle) => obstacle.state,
        // The memory limit applies to the whole snapshot.
        Err(error) if error.kind() == io::ErrorKind::QuotaExceeded => return error,
        Err(error) => format!("state that could not be saved ({error})"),
    };
    io::Error::other(Obstacle { owner: Some(owner), state })
}

fn host_name(machine: &Sandbox) -> String {
    let name = in_namespace(machine, "ns/uts", || read_text("/proc/sys/kernel/hostname"));
    name.map_or_else(|_| "a machine".into(), |name| name.trim().into())
}

/// Returns the start of a process's command line, without directories.
fn command_line(process: pid_t) -> Option<String> {
    let line = read_text(format!("/proc/{process}/cmdline")).ok()?.replace(char::is_control, " ");
    let words = line.split_whitespace().map(|word| match word.rsplit_once('/') {
        Some((_, name)) if word.starts_with('/') => name,
        _ => word,
    });
    let line = words.collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(COMMAND_CHARS_MAX) {
        Some((end, _)) => Some(format!("`{}…`", &line[..end])),
        None => (!line.is_empty()).then(|| format!("`{line}`")),
    }
}
