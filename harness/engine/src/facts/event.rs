//! The events of servers that are no messages: starts, crashes, losses, waits of threads, and lines of logs.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use squall_model::machine::{DiskError, Loss, RareCall, Wait, WaitReason};

use crate::nemesis::DiskLoss;

/// The most events of servers that a run keeps, and the most lines of logs.
pub(crate) const SERVER_EVENTS_MAX: usize = 100_000;

/// An event of a server, with its place in the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerEvent {
    pub time_us: u64,
    /// The index of the server, from 0.
    pub server: usize,
    /// The number of entries that the trace had before the event. It orders events of the same millisecond.
    pub trace_position: usize,
    pub what: Happening,
}

/// The thing that happens in an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Happening {
    /// The server starts. `incarnation` counts its starts, where the simulation knows that number.
    Boot {
        incarnation: Option<u64>,
    },
    /// The server crashes. `has_files` is false for a node whose disk holds records.
    Crash {
        loss: DiskLoss,
        has_files: bool,
    },
    Pause,
    Resume,
    /// The server has ended because of its disk.
    StoppedByDisk {
        reason: String,
    },
    /// The server has ended after a failed sync, and starts again without a reboot. So it reads pages that were never written.
    RestartAfterFailedSync,
    /// A power loss has taken a change of a program's files.
    Lost(Loss),
    /// A power loss has taken a change that a Rust system has made.
    LostChange {
        description: String,
    },
    /// A thread of a program syncs a file, or stalls.
    Wait(Wait),
    /// A program changes its disk in a way that is rare on its machine.
    RareCall(RareCall),
    /// So many threads of a Rust system wait for locks at a place in its code, until the end of the run.
    LockWait {
        threads: usize,
        place: String,
    },
    /// A fault has let a call of a program fail.
    DiskError(DiskError),
    /// A fault has corrupted the disk of a program.
    DiskDamage {
        description: String,
    },
    /// A program on the server's machine has written a line. `is_of_server` is false for clients and other commands.
    Output {
        program: String,
        is_of_server: bool,
        stream: Stream,
        line: String,
    },
    /// A Rust system has logged a line, or a program has made a system call that the log takes.
    Log {
        line: String,
    },
    /// A Rust system shows a value of its state.
    Show {
        name: String,
        value: String,
    },
    /// The node reports an event of its protocol, in its own words.
    Reported {
        kind: Cow<'static, str>,
        detail: String,
    },
}

/// A standard stream to which a program writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stream {
    Stdout,
    Stderr,
}

impl Happening {
    /// Returns the name by which reports and exports show the kind of the event.
    pub fn kind(&self) -> &str {
        if let Self::Reported { kind, .. } = self { kind } else { self.own_kind() }
    }

    /// Returns the kind, with one name for all events that nodes report.
    pub(crate) fn own_kind(&self) -> &'static str {
        match self {
            Self::Boot { .. } => "boot",
            Self::Crash { .. } => "crash",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::StoppedByDisk { .. } => "disk-failed",
            Self::RestartAfterFailedSync => "restart",
            Self::Lost(_) | Self::LostChange { .. } => "lost",
            Self::Wait(Wait { reason: WaitReason::Sync { .. }, .. }) => "sync",
            Self::Wait(Wait { reason: WaitReason::Stall { .. }, .. }) => "stall",
            Self::DiskError(_) | Self::DiskDamage { .. } | Self::Output { .. } | Self::Log { .. } => "log",
            Self::RareCall(_) => "call",
            Self::LockWait { .. } => "blocked",
            Self::Show { .. } => "show",
            Self::Reported { .. } => "reported",
        }
    }

    /// Describes the event for people, without its server and its kind.
    pub fn detail(&self) -> String {
        match self {
            Self::Boot { incarnation: Some(incarnation) } => format!("incarnation {incarnation}"),
            Self::Boot { incarnation: None } | Self::Pause | Self::Resume => String::new(),
            Self::RestartAfterFailedSync => "after a failed fsync, without a reboot".into(),
            Self::Crash { loss, has_files } => crash_in_words(*loss, *has_files).into(),
            Self::Lost(loss) => match loss.readable_text() {
                Some(text) => format!("{loss}: {text}"),
                None => loss.to_string(),
            },
            Self::RareCall(call) => call.to_string(),
            Self::Wait(wait) => wait.to_string(),
            Self::LockWait { threads, place } => {
                let who =
                    if *threads == 1 { "a thread waits".into() } else { format!("{threads} threads wait") };
                let place = if place.is_empty() { "an unknown place" } else { place };
                format!("{who} in {place} for a lock, until the end of the run")
            }
            Self::DiskError(error) => format!("INFO disk: {error}"),
            Self::DiskDamage { description } => format!("INFO disk: {description}"),
            Self::Output { program, stream: Stream::Stdout, line, .. } => {
                format!("INFO output: {program} stdout: {line}")
            }
            Self::Output { program, stream: Stream::Stderr, line, .. } => {
                format!("INFO output: {program} stderr: {line}")
            }
            Self::Show { name, value } => format!("{name} = {value}"),
            Self::StoppedByDisk { reason: text }
            | Self::LostChange { description: text }
            | Self::Log { line: text }
            | Self::Reported { detail: text, .. } => text.clone(),
        }
    }

    /// Returns true if the event is a line of the server's log.
    pub fn is_log(&self) -> bool {
        matches!(self, Self::DiskError(_) | Self::DiskDamage { .. } | Self::Output { .. } | Self::Log { .. })
    }

    /// Returns true if a power loss has taken something.
    pub fn is_loss(&self) -> bool {
        matches!(self, Self::Lost(_) | Self::LostChange { .. })
    }

    pub fn is_crash(&self) -> bool {
        matches!(self, Self::Crash { .. })
    }
}

fn crash_in_words(loss: DiskLoss, has_files: bool) -> &'static str {
    match (loss, has_files) {
        (DiskLoss::Nothing, false) => "its disk loses nothing",
        (DiskLoss::Unsynced, false) => "its disk loses unsynced records",
        (DiskLoss::Torn, false) => "its disk tears an unsynced record",
        (DiskLoss::Nothing, true) => "the process ends",
        (DiskLoss::Unsynced, true) => "the machine loses its power",
        (DiskLoss::Torn, true) => "the machine loses its power during a write",
    }
}
