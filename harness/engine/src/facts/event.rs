//! Server events other than messages: boots, crashes, data loss, thread waits and log lines.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use squall_model::machine::{CrashPoint, DiskError, Loss, Wait, WaitReason, WaitingThreads};

use crate::nemesis::DiskLoss;

/// The maximum number of server events that a run keeps. The same limit applies to log lines.
pub(crate) const SERVER_EVENTS_MAX: usize = 100_000;

/// A server event with its timestamp and trace position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerEvent {
    pub time_us: u64,
    /// The zero-based server index.
    pub server: usize,
    /// The length of the trace when the event occurred. Orders events within the same millisecond.
    pub trace_position: usize,
    pub what: ServerEventKind,
}

/// The kind of a server event, with its details.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ServerEventKind {
    /// The server boots. `incarnation` is its boot count, if the simulation tracks it.
    Boot {
        incarnation: Option<u64>,
    },
    /// The server crashes. `has_files` is false if its simulated disk is a record log rather than a file system.
    Crash {
        loss: DiskLoss,
        has_files: bool,
    },
    Pause,
    Resume,
    /// The server stopped because of a disk failure.
    StoppedByDisk {
        reason: String,
    },
    /// The server exited after a failed fsync and restarts without a reboot, so it reads cached pages that never
    /// reached the disk.
    RestartAfterFailedSync,
    /// A power loss discarded a change to a program's files.
    Lost(Loss),
    /// A power loss discarded a change to a Rust system's files.
    LostChange {
        description: String,
    },
    /// A fault has made a Rust system's read fail, or the system has then truncated that file.
    ReadError {
        description: String,
    },
    /// A program's thread fsyncs a file or stalls.
    Wait(Wait),
    /// A program reaches a crash point: a file operation that is infrequent on its machine.
    #[serde(rename = "rare-call")]
    CrashPoint(CrashPoint),
    /// Threads of a Rust system are blocked on locks at the source location `place` until the run ends.
    LockWait {
        threads: usize,
        place: String,
    },
    /// Threads of a program are at this place when the run ends in a hang.
    Waiting(WaitingThreads),
    /// A disk fault made a program's system call fail.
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
    /// A log line from a Rust system, or a logged system call from a program.
    Log {
        line: String,
    },
    /// A Rust system records the value of a state variable.
    Show {
        name: String,
        value: String,
    },
    /// A protocol event, with a kind and description that the node provides.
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

impl ServerEventKind {
    /// Returns the name of the event kind, as shown in reports and exports.
    pub fn kind(&self) -> &str {
        if let Self::Reported { kind, .. } = self { kind } else { self.own_kind() }
    }

    /// Like `kind`, but all node-reported events share one name.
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
            Self::ReadError { .. } => "read-error",
            Self::CrashPoint(_) => "call",
            Self::LockWait { .. } | Self::Waiting(_) => "blocked",
            Self::Show { .. } => "show",
            Self::Reported { .. } => "reported",
        }
    }

    /// Returns a human-readable description, without the server name or event kind.
    pub fn detail(&self) -> String {
        match self {
            Self::Boot { incarnation: Some(incarnation) } => format!("incarnation {incarnation}"),
            Self::Boot { incarnation: None } | Self::Pause | Self::Resume => String::new(),
            Self::RestartAfterFailedSync => "after a failed fsync, without a reboot".into(),
            Self::Crash { loss, has_files } => describe_crash(*loss, *has_files).into(),
            Self::Lost(loss) => match loss.readable_text() {
                Some(text) => format!("{loss}: {text}"),
                None => loss.to_string(),
            },
            Self::CrashPoint(call) => call.to_string(),
            Self::Wait(wait) => wait.to_string(),
            Self::Waiting(threads) => threads.to_string(),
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
            | Self::ReadError { description: text }
            | Self::Log { line: text }
            | Self::Reported { detail: text, .. } => text.clone(),
        }
    }

    /// Returns true if the event is a line of the server's log.
    pub fn is_log(&self) -> bool {
        matches!(self, Self::DiskError(_) | Self::DiskDamage { .. } | Self::Output { .. } | Self::Log { .. })
    }

    /// Returns true if the event reports data discarded by a power loss.
    pub fn is_loss(&self) -> bool {
        matches!(self, Self::Lost(_) | Self::LostChange { .. })
    }

    pub fn is_crash(&self) -> bool {
        matches!(self, Self::Crash { .. })
    }
}

fn describe_crash(loss: DiskLoss, has_files: bool) -> &'static str {
    match (loss, has_files) {
        (DiskLoss::Nothing, false) => "its disk loses nothing",
        (DiskLoss::Unsynced, false) => "its disk loses unsynced records",
        (DiskLoss::Torn, false) => "its disk tears an unsynced record",
        (DiskLoss::Nothing, true) => "the process is killed",
        (DiskLoss::Unsynced, true) => "the machine loses power",
        (DiskLoss::Torn, true) => "the machine loses power during a write",
    }
}
