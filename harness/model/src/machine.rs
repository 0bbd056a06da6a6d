//! Machine-level events as plain data: thread delays, disk errors, and data lost in a power loss.
//!
//! The `Display` implementations produce human-readable text. Code should use the fields instead.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

/// Options that make language runtimes start faster. Plans store them, and only `squall-programs` interprets them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RuntimeOptions {
    /// True if Java servers start from a class data sharing archive.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub class_archive: bool,
    /// True if the schedulers of Erlang servers leave all polling to the poll thread.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub erlang_poll_thread: bool,
}

impl RuntimeOptions {
    /// The names of the fields in a plan file.
    pub const FIELDS: &[&str] = &["class_archive", "erlang_poll_thread"];
}

/// A period during which a thread is delayed by an fsync or a stall.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// The thread ID as seen by the program.
    pub thread: u32,
    /// The duration of the wait, in nanoseconds.
    pub length_ns: u64,
    /// Why the thread is waiting.
    pub reason: WaitReason,
    /// The thread's stack trace, innermost frame first. Code without symbols produces a single entry, such as
    /// `server at 0x4f20`. Empty if the stack is unknown or was not requested.
    pub stack: Vec<String>,
}

/// Threads of a program that are at the same place when a run ends in a hang.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingThreads {
    pub count: usize,
    pub are_goroutines: bool,
    pub awaited: Awaited,
    /// The frames of the program's own code, innermost first.
    pub stack: Vec<String>,
}

/// The reason why a thread waits. The earlier variants are more typical of a deadlock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Awaited {
    Lock,
    ChannelSend,
    /// A condition variable, a queue, or a futex whose purpose is unknown.
    Thread,
    Io,
    Timer,
    Unknown,
}

impl fmt::Display for WaitingThreads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = if self.are_goroutines { "goroutine" } else { "thread" };
        match self.count {
            1 => write!(f, "a {noun} is")?,
            count => write!(f, "{count} {noun}s are")?,
        }
        f.write_str(match self.awaited {
            Awaited::Lock => " waiting for a lock",
            Awaited::ChannelSend => " waiting to send on a channel",
            Awaited::Thread => " waiting",
            Awaited::Io => " blocked in a system call",
            Awaited::Timer => " sleeping",
            Awaited::Unknown => "",
        })?;
        write!(f, " in {}", self.stack.join(" < "))
    }
}

/// Why a thread is waiting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WaitReason {
    /// The thread is blocked in an fsync or a similar syscall.
    Sync {
        /// The path being synced: relative to the data directory if inside it, otherwise absolute. `None` if the
        /// syscall does not target a single file.
        file: Option<String>,
        /// True if the data directory itself is being synced, in which case `file` is `None`.
        is_data_directory: bool,
    },
    /// The thread is descheduled, as if it had been preempted.
    Stall {
        /// True if an injected fault caused the stall, false for the short stalls that occur in every run.
        is_by_fault: bool,
        /// The operation that the thread was about to perform.
        before: StallPlace,
    },
}

/// The operation that a thread was about to perform when it stalled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StallPlace {
    /// Reading a clock.
    ClockReading,
    /// Waking another thread.
    Waking,
    /// Writing to stdout or stderr.
    Output {
        /// A prefix of the output, escaped like a Rust byte string.
        text: String,
    },
    /// Any other system call.
    Call {
        /// The syscall name, such as `sendto`.
        name: String,
    },
    /// Entering one of the program's own functions.
    Function {
        /// The demangled name of the function.
        name: String,
    },
}

/// A crash point: a syscall that modifies the disk in a way that has so far been infrequent on this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashPoint {
    /// The file operation that the syscall performs.
    pub act: FileOperation,
    /// The affected path: relative to the data directory if inside it, otherwise absolute. Empty for the data directory
    /// itself.
    pub file: String,
    /// False at syscall entry, true at syscall exit.
    pub has_returned: bool,
    /// The caller's stack trace, in the same format as in [`Wait`].
    pub stack: Vec<String>,
}

impl CrashPoint {
    /// How many occurrences of each kind of file operation count as crash points. Log fsyncs exceed this limit soon
    /// after the first boot, while recovery steps stay below it for several restarts.
    pub const REPEATS_MAX: u32 = 8;

    /// Returns the verb and the file name, such as `rename log.7.new`. Triggers match against this string.
    pub fn short(&self) -> String {
        alloc::format!("{} {}", self.act.verb(), self.file.rsplit('/').next().unwrap_or_default())
    }

    /// Returns a regular expression that matches this crash point's [short form](Self::short), with a wildcard for each
    /// word that contains a digit.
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

/// An operation that modifies a file or directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileOperation {
    /// Creates the file or directory.
    Create,
    /// Changes the file size.
    Resize,
    /// Flushes the file or directory to disk.
    Sync,
    /// Renames the file or directory.
    Rename {
        /// The new path.
        to: String,
    },
    /// Unlinks the file or directory.
    Remove,
}

impl FileOperation {
    /// The names of all operations.
    pub const VERBS: [&str; 5] = ["create", "resize", "sync", "rename", "remove"];

    /// Returns the operation's name, such as `create`.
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

/// Unsynced changes that are exempt from a power loss. Paths have the same format as in [`Loss`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Spared {
    /// This directory's entries survive, as if it had been fsynced. An empty path means the data directory.
    Directory(String),
    /// This file's contents and directory entry survive.
    File(String),
    /// All changes survive.
    Everything,
}

/// Returns true if a path, in the format of [`Loss`], matches a user's pattern. A `*` matches any part of a name, and `.` is
/// the data directory.
pub fn path_matches(pattern: &str, path: &str) -> bool {
    fn names(path: &str) -> impl Iterator<Item = &str> {
        path.split('/').filter(|name| !["", "."].contains(name))
    }
    pattern.starts_with('/') == path.starts_with('/')
        && names(pattern).count() == names(path).count()
        && names(pattern).zip(names(path)).all(|(pattern, name)| name_matches(pattern, name))
}

fn name_matches(pattern: &str, name: &str) -> bool {
    let Some((first, others)) = pattern.split_once('*') else { return pattern == name };
    let (middle, last) = others.rsplit_once('*').unwrap_or(("", others));
    let Some(rest) = name.strip_prefix(first).and_then(|rest| rest.strip_suffix(last)) else { return false };
    middle.split('*').try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

/// Returns a pattern for [`path_matches`] with a `*` for each word that contains a digit.
pub fn path_pattern(path: &str) -> String {
    let is_sign = |letter: char| !letter.is_ascii_alphanumeric();
    let mut pattern = String::from(if path.is_empty() { "." } else { "" });
    for piece in path.split_inclusive(is_sign) {
        let word = piece.trim_end_matches(is_sign);
        pattern += if word.contains(char::is_numeric) { "*" } else { word };
        pattern += &piece[word.len()..];
    }
    pattern
}

/// Substrings with which software reports a disk error. The first letter is omitted where its case varies.
pub const DISK_ERROR_PATTERNS: [&str; 11] = [
    "o space left",
    "nput/output error",
    "I/O error",
    "IO error",
    "ENOSPC",
    "EIO",
    "hort write",
    "isk is full",
    // The debug forms of the errors of Rust's standard library and of SQLite, as `unwrap` prints them.
    "StorageFull",
    "DiskFull",
    "SystemIoFailure",
];

/// Returns true if a transfer's file offset and buffer lengths are whole sectors, as `O_DIRECT` requires.
pub fn is_aligned_for_direct_io(offset: u64, lengths: impl Iterator<Item = u64>) -> bool {
    const ALIGNMENT_BYTES: u64 = 512;
    lengths.chain([offset]).all(|bytes| bytes.is_multiple_of(ALIGNMENT_BYTES))
}

/// An error caused by an injected disk fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskError {
    /// A syscall failed with `ENOSPC`.
    Full {
        /// The name of the system call.
        call: String,
        /// The path of the file or its directory, as for a failed fsync. Earlier releases left it empty.
        #[serde(default)]
        file: String,
    },
    /// A write was only partially completed because the disk is full.
    ShortWrite {
        /// The name of the system call.
        call: String,
        /// The path of the file or its directory, as for a failed fsync. Earlier releases left it empty.
        #[serde(default)]
        file: String,
    },
    /// An fsync failed with `EIO`.
    FailedSync {
        /// The file's path: relative to the data directory if inside it, otherwise absolute.
        file: String,
    },
    /// A read failed with `EIO`.
    FailedRead {
        /// The file's path, as for a failed fsync.
        file: String,
    },
}

impl DiskError {
    /// Returns the path of the file.
    pub fn file(&self) -> &str {
        let (Self::Full { file, .. }
        | Self::ShortWrite { file, .. }
        | Self::FailedSync { file }
        | Self::FailedRead { file }) = self;
        file
    }
}

/// A file system change that did not survive a power loss. Paths are relative to the data directory if inside it,
/// otherwise absolute.
///
/// Each `text` field holds the printable text in the lost bytes. Runs of whitespace collapse to one space, and runs of
/// unprintable bytes to one NUL. `Display` omits this field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    /// A directory was lost.
    Directory {
        /// The path of the directory.
        name: String,
    },
    /// An entire file was lost.
    File {
        /// The path of the file.
        name: String,
        /// The size of the lost file.
        bytes: u64,
        /// The printable text in the lost file.
        text: String,
    },
    /// A file was lost because its directory is cleared on every boot.
    InMemory {
        /// The path of the file.
        name: String,
        /// The printable text in the lost file.
        text: String,
    },
    /// The replacement of a file was rolled back, so the path refers to the old file again.
    Replacement {
        /// The path of the file that was being replaced.
        name: String,
        /// The printable text in the lost new file.
        text: String,
    },
    /// Some writes to a file were lost.
    Bytes {
        /// The path of the file.
        name: String,
        /// The offset of the first lost byte.
        first: u64,
        /// The offset of the last lost byte.
        last: u64,
        /// The printable text in the lost bytes.
        text: String,
        /// The first and the last of the lost bytes that remain in the file as zeros, if any do.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        zeros: Option<(u64, u64)>,
    },
    /// A change to a file's length was lost, beyond any lost bytes.
    Length {
        /// The path of the file.
        name: String,
        /// The length before the power loss, in bytes.
        lost: u64,
        /// The length after it.
        kept: u64,
    },
    /// Marks a truncated list: additional files lost changes.
    MoreFiles {
        /// The number of files omitted from the list.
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
            | Self::Bytes { name, .. }
            | Self::Length { name, .. } => Some(name),
            Self::MoreFiles { .. } => None,
        }
    }

    /// Returns the printable text in the lost bytes, which may be empty.
    pub fn text(&self) -> &str {
        match self {
            Self::File { text, .. }
            | Self::InMemory { text, .. }
            | Self::Replacement { text, .. }
            | Self::Bytes { text, .. } => text,
            Self::Directory { .. } | Self::Length { .. } | Self::MoreFiles { .. } => "",
        }
    }

    /// Returns the lost text; `None` if there was none, or if the bytes were binary.
    pub fn readable_text(&self) -> Option<&str> {
        Some(self.text()).filter(|text| !text.is_empty() && !text.contains('\0'))
    }
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moment = if self.has_returned { "completes" } else { "enters" };
        let file = if self.file.is_empty() { "its directory" } else { &self.file };
        write!(f, "{moment} the syscall to {} {file}", self.act.verb())?;
        if let FileOperation::Rename { to } = &self.act {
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
            Self::ClockReading => f.write_str("reading the clock"),
            Self::Waking => f.write_str("waking another thread"),
            Self::Output { text } => write!(f, "printing \"{text}\""),
            Self::Call { name } => write!(f, "calling {name}"),
            Self::Function { name } => write!(f, "entering {name}"),
        }
    }
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full { call, file } if file.is_empty() => write!(f, "{call} fails with ENOSPC"),
            Self::Full { call, file } => write!(f, "{call} fails with ENOSPC for {file}"),
            Self::ShortWrite { call, file } if file.is_empty() => {
                write!(f, "{call} does a short write, because the disk is full")
            }
            Self::ShortWrite { call, file } => {
                write!(f, "{call} does a short write to {file}, because the disk is full")
            }
            Self::FailedSync { file } => write!(f, "the fsync of {file} fails with EIO"),
            Self::FailedRead { file } => write!(f, "a read of {file} fails with EIO"),
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory { name } => write!(f, "the directory {name}"),
            Self::File { name, bytes, .. } => write!(f, "the file {name} with its {bytes} bytes"),
            Self::InMemory { name, .. } => write!(f, "the file {name}, as at every boot"),
            Self::Replacement { name, .. } => write!(f, "the new {name}, and reverts to the old one"),
            Self::Bytes { name, first, last, zeros, .. } => {
                write!(f, "bytes {first} to {last} of {name}")?;
                match zeros {
                    None => Ok(()),
                    Some(zeros) if *zeros == (*first, *last) => f.write_str(" (they now read as zeros)"),
                    Some((first, last)) => write!(f, " (bytes {first} to {last} now read as zeros)"),
                }
            }
            Self::Length { name, lost, kept } => {
                write!(f, "the new length of {name} (it has {kept} bytes again, not {lost})")
            }
            Self::MoreFiles { count } => write!(f, "changes to {count} more files"),
        }
    }
}

/// A system call that has returned, or a piece of a program's output.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LoggedCall {
    pub kind: LoggedKind,
    /// One line with the thread, the call, its result and the first bytes of `data`.
    pub text: String,
    /// The path or the transferred bytes, if `text` does not show them all. Long data is truncated.
    pub data: Vec<u8>,
    /// A hash of the program's action: the thread, the call, its path and the data written.
    pub action: u64,
    /// A hash of the program's input: the result and the data read.
    pub input: u64,
}

/// The role of a [`LoggedCall`] when two runs are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LoggedKind {
    Call,
    /// A system call that equal runs may make a different number of times.
    Incidental,
    Output,
}

impl LoggedCall {
    /// The maximum number of data bytes in `text`.
    const SHOWN_BYTES_MAX: usize = 80;
    /// The maximum length of `data`.
    const DATA_BYTES_MAX: usize = 64 << 10;

    /// Creates an entry whose text is `head`, followed by the first bytes of `data`.
    pub fn new(kind: LoggedKind, head: &str, data: &[u8], action: u64, input: u64) -> Self {
        let (text, data) = match data.split_at_checked(Self::SHOWN_BYTES_MAX) {
            _ if data.is_empty() => (head.into(), Vec::new()),
            Some((first, [_, ..])) => (
                alloc::format!("{head} \"{}\"... #{:08x}", first.escape_ascii(), (action ^ input) >> 32),
                data[..data.len().min(Self::DATA_BYTES_MAX)].to_vec(),
            ),
            _ => (alloc::format!("{head} \"{}\"", data.escape_ascii()), Vec::new()),
        };
        Self { kind, text, data, action, input }
    }

    /// Returns the memory that the entry uses.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.text.len() + self.data.len()
    }
}
