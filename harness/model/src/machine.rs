//! The events on a machine, as plain data: the waits of threads, the disk errors, and what a power loss takes.
//!
//! Each type has a `Display` for people. No code reads them.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

/// A time for which a thread waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// The number of the thread, as its program sees it.
    pub thread: u32,
    /// The length of the wait, in nanoseconds.
    pub length_ns: u64,
    /// The reason why the thread waits.
    pub reason: WaitReason,
    /// The functions that the thread is in, the innermost first. Code without symbols gives one entry, such as `server at 0x4f20`.
    /// Empty if the stack is unknown, or was not asked for.
    pub stack: Vec<String>,
}

/// The reason why a thread waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WaitReason {
    /// The thread syncs files.
    Sync {
        /// The path of the file or directory, below the data directory or else absolute. `None` if the call names no single file.
        file: Option<String>,
        /// True if the thread syncs the data directory itself. `file` is `None` then.
        is_data_directory: bool,
    },
    /// The thread has lost its turn, as if it were preempted.
    Stall {
        /// True if a fault has caused the stall, false for one of the short stalls of every run.
        is_by_fault: bool,
        /// The step that the thread takes after the stall.
        before: StallPlace,
    },
}

/// The step before which a thread stalls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StallPlace {
    /// It reads a clock.
    ClockReading,
    /// It wakes another thread.
    Waking,
    /// It writes to a standard stream.
    Output {
        /// The first bytes that it writes, with the escapes of a Rust byte string.
        text: String,
    },
    /// It makes another system call.
    Call {
        /// The name of the call, such as `sendto`.
        name: String,
    },
}

/// A call that changes the disk, of a kind that its machine has seldom made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RareCall {
    /// The change that the call makes.
    pub act: DiskAct,
    /// The path of the file or directory, below the data directory or else absolute. Empty for the data directory itself.
    pub file: String,
    /// False before the call, true when it has returned.
    pub has_returned: bool,
    /// The functions that make the call, as in a [`Wait`].
    pub stack: Vec<String>,
}

impl RareCall {
    /// The number of calls of one kind that count as rare. The syncs of a log are beyond it soon after the first boot, and the
    /// steps of a recovery stay below it for several restarts.
    pub const REPEATS_MAX: u32 = 8;

    /// Returns the verb and the last part of the path, as in `rename log.7.new`. Triggers search this text.
    pub fn short(&self) -> String {
        alloc::format!("{} {}", self.act.verb(), self.file.rsplit('/').next().unwrap_or_default())
    }

    /// Returns a regular expression for the [short](Self::short) texts of all calls that differ from this one only in words with digits.
    pub fn kind(&self) -> String {
        let is_sign = |letter: char| !letter.is_ascii_alphanumeric();
        let mut pattern = String::new();
        for piece in self.short().split_inclusive(is_sign) {
            let word = piece.trim_end_matches(is_sign);
            pattern += if word.contains(char::is_numeric) { r"\w+" } else { word };
            pattern.extend(
                piece[word.len()..].chars().map(|sign| if " -_".contains(sign) { sign } else { '.' }),
            );
        }
        pattern + "$"
    }
}

/// The change that a call makes to a file or a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskAct {
    /// It is created.
    Create,
    /// It gets another length.
    Resize,
    /// It is made durable.
    Sync,
    /// It gets another name.
    Rename {
        /// The new path.
        to: String,
    },
    /// It loses its name.
    Remove,
}

impl DiskAct {
    /// Returns the verb for the change.
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Resize => "resize",
            Self::Sync => "sync",
            Self::Rename { .. } => "rename",
            Self::Remove => "remove",
        }
    }
}

/// The changes that a power loss spares although they were not synced. Names are those of a [`Loss`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Spared {
    /// The names in this directory, as if it had been synced. The name of the data directory is empty.
    Directory(String),
    /// The content and the name of this file.
    File(String),
    /// All changes.
    Everything,
}

/// An error that a fault of the disk has caused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskError {
    /// A call has failed with `ENOSPC`.
    Full {
        /// The name of the system call.
        call: String,
    },
    /// A full disk has taken only a part of the bytes of a call.
    ShortWrite {
        /// The name of the system call.
        call: String,
    },
    /// A sync has failed with `EIO`.
    FailedSync {
        /// The path of the file: below the data directory, or else absolute.
        file: String,
    },
}

/// A change of the files that a power loss has taken. Names are paths below the data directory, or else absolute.
///
/// A `text` holds the printable words of the lost bytes, with a space for each run of white space, and a zero for each run of
/// other bytes. `Display` leaves it out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    /// A directory is gone.
    Directory {
        /// The path of the directory.
        name: String,
    },
    /// A file is gone.
    File {
        /// The path of the file.
        name: String,
        /// The length that the file had.
        bytes: u64,
        /// The words that stood in the file.
        text: String,
    },
    /// A file is gone that was in a directory which every boot empties.
    InMemory {
        /// The path of the file.
        name: String,
        /// The words that stood in the file.
        text: String,
    },
    /// A name leads again to the file that a new one had replaced.
    Replacement {
        /// The path of both files.
        name: String,
        /// The words that stood in the new file.
        text: String,
    },
    /// A file has lost writes.
    Bytes {
        /// The path of the file.
        name: String,
        /// The offset of the first lost byte.
        first: u64,
        /// The offset of the last lost byte.
        last: u64,
        /// The words that stood in the lost bytes.
        text: String,
    },
    /// More files have lost changes than the list names.
    MoreFiles {
        /// The number of files that the list leaves out.
        count: u64,
    },
}

impl Loss {
    /// Returns the path of the file or directory; `None` for [`MoreFiles`](Self::MoreFiles).
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Directory { name }
            | Self::File { name, .. }
            | Self::InMemory { name, .. }
            | Self::Replacement { name, .. }
            | Self::Bytes { name, .. } => Some(name),
            Self::MoreFiles { .. } => None,
        }
    }

    /// Returns the words that stood in the lost bytes. Empty if there were none.
    pub fn text(&self) -> &str {
        match self {
            Self::File { text, .. }
            | Self::InMemory { text, .. }
            | Self::Replacement { text, .. }
            | Self::Bytes { text, .. } => text,
            Self::Directory { .. } | Self::MoreFiles { .. } => "",
        }
    }

    /// Returns the lost text; `None` if there was none, or if the bytes were binary.
    pub fn readable_text(&self) -> Option<&str> {
        Some(self.text()).filter(|text| !text.is_empty() && !text.contains('\0'))
    }
}

impl fmt::Display for RareCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moment = if self.has_returned { "ends" } else { "begins" };
        let file = if self.file.is_empty() { "its directory" } else { &self.file };
        write!(f, "{moment} a call to {} {file}", self.act.verb())?;
        if let DiskAct::Rename { to } = &self.act {
            write!(f, " to {to}")?;
        }
        if !self.stack.is_empty() {
            write!(f, ", in {}", self.stack.join(" < "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let length_ms = self.length_ns as f64 / 1e6;
        write!(f, "thread {} {} for {length_ms:.1} ms", self.thread, self.reason)?;
        if let WaitReason::Stall { before, .. } = &self.reason {
            write!(f, " before {before}")?;
        }
        if !self.stack.is_empty() {
            write!(f, ", in {}", self.stack.join(" < "))?;
        }
        Ok(())
    }
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sync { file: Some(file), .. } => write!(f, "syncs {file}"),
            Self::Sync { file: None, is_data_directory: true } => f.write_str("syncs its directory"),
            Self::Sync { file: None, is_data_directory: false } => f.write_str("syncs its files"),
            Self::Stall { .. } => f.write_str("stalls"),
        }
    }
}

impl fmt::Display for StallPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClockReading => f.write_str("a reading of the clock"),
            Self::Waking => f.write_str("the waking of another thread"),
            Self::Output { text } => write!(f, "the output of \"{text}\""),
            Self::Call { name } => write!(f, "a call of {name}"),
        }
    }
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full { call } => write!(f, "{call} fails with ENOSPC"),
            Self::ShortWrite { call } => write!(f, "{call} writes only a part, because the disk is full"),
            Self::FailedSync { file } => write!(f, "the fsync of {file} fails with EIO"),
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory { name } => write!(f, "the directory {name}"),
            Self::File { name, bytes, .. } => write!(f, "the file {name} with its {bytes} bytes"),
            Self::InMemory { name, .. } => write!(f, "the file {name}, as at every boot"),
            Self::Replacement { name, .. } => write!(f, "the new {name}, and has the one before"),
            Self::Bytes { name, first, last, .. } => write!(f, "bytes {first} to {last} of {name}"),
            Self::MoreFiles { count } => write!(f, "changes of {count} more files"),
        }
    }
}
