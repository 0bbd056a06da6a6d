//! Detects crash points: infrequent file operations, such as the steps of a compaction, snapshot or recovery.
//!
//! Two syscalls are of the same kind if they perform the same operation on files whose names differ only in numbers.
//! Grouping by call site would not work, because Java and Python issue all syscalls from a few places in their
//! runtimes.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use libc::pid_t;

use crate::linux::calls::requests::{FileRequest, NameChange, Request, Resize, SyncRequest};
use crate::linux::machine::sandbox::Sandbox;
use crate::linux::threads::thread::Thread;
use crate::linux::threads::waits::WaitReporter;
use crate::{CrashPoint, FileOperation};

use super::{paths, places};

/// The maximum number of operation kinds tracked per machine. Further kinds never count as crash points.
const KINDS_MAX: usize = 256;
/// Directories that are not on the simulated disk.
const OFF_THE_DISK: [&str; 4] = ["/dev", "/proc", "/run", "/sys"];

/// Counts a machine's file operations by kind, across reboots.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallCounts(BTreeMap<(&'static str, String), u32>);

impl CallCounts {
    /// Counts a file operation. Returns true if it is still infrequent enough to be a crash point.
    fn count(&mut self, act: &FileOperation, file: &str) -> bool {
        let kind = (act.verb(), without_numbers(file));
        if self.0.len() == KINDS_MAX && !self.0.contains_key(&kind) {
            return false;
        }
        let count = self.0.entry(kind).or_default();
        *count = count.saturating_add(1);
        *count <= CrashPoint::REPEATS_MAX
    }
}

/// Removes words that contain a digit, such as `0000001f` and `tmp4x7`, from a path.
fn without_numbers(path: &str) -> String {
    let words = path.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| !word.contains(char::is_numeric)).collect::<Vec<_>>().join(" ")
}

/// Reports a program's crash points to its machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct CrashPoints {
    /// True if the program pauses before and after each crash point, so that a fault can be injected exactly there.
    pub(crate) halts: bool,
    /// The crash point that each thread is executing. An entry is kept until the thread's next stop.
    in_progress: BTreeMap<pid_t, CrashPoint>,
}

impl CrashPoints {
    /// Handles a syscall-entry stop, which also means that the thread's previous syscall has returned. Returns true if
    /// the program should pause.
    pub(crate) fn note_stop(&mut self, thread: &Thread, machine: &Sandbox, waits: &mut WaitReporter) -> bool {
        let ended = self.in_progress.remove(&thread.own_id);
        let begun = Self::crash_point(thread, machine, waits);
        if ended.is_none() && begun.is_none() {
            return false;
        }
        if let Some(call) = begun.as_ref()
            && self.halts
        {
            self.in_progress.insert(thread.own_id, CrashPoint { has_returned: true, ..call.clone() });
        }
        machine.disk().crash_points.extend(ended.into_iter().chain(begun));
        self.halts
    }

    fn crash_point(thread: &Thread, machine: &Sandbox, waits: &mut WaitReporter) -> Option<CrashPoint> {
        let (act, path) = disk_act(thread)?;
        let is_on_disk = path.is_absolute() && !OFF_THE_DISK.iter().any(|other| path.starts_with(other));
        let file = places::name_of(&path);
        if !is_on_disk || !machine.disk().call_counts.count(&act, &file) {
            return None;
        }
        let stack = if waits.describes_all() { waits.stack_of(thread) } else { Vec::new() };
        Some(CrashPoint { act, file, has_returned: false, stack })
    }
}

/// Returns the file operation that the thread's syscall is about to perform, and its path. Plain data writes return
/// `None`.
fn disk_act(thread: &Thread) -> Option<(FileOperation, PathBuf)> {
    let Request::File(request) = *thread.call.request() else { return None };
    let named = |name| paths::absolute(thread.id, name);
    let behind = |descriptor| fs::read_link(paths::path_of(&thread.copy_descriptor(descriptor)?)).ok();
    let exists = |path: &PathBuf| paths::find(thread.id, path).is_some();
    Some(match request {
        FileRequest::Sync(SyncRequest::File { descriptor, .. }) => (FileOperation::Sync, behind(descriptor)?),
        FileRequest::Resize(Resize::Descriptor(descriptor)) => (FileOperation::Resize, behind(descriptor)?),
        FileRequest::Resize(Resize::Path(name)) => (FileOperation::Resize, named(name)?),
        FileRequest::ChangeName(NameChange::Create(name) | NameChange::Link(name)) => {
            (FileOperation::Create, named(name).filter(|path| !exists(path))?)
        }
        FileRequest::ChangeName(NameChange::Remove(name)) => {
            (FileOperation::Remove, named(name).filter(exists)?)
        }
        FileRequest::ChangeName(NameChange::Rename { from, to }) => {
            (FileOperation::Rename { to: places::name_of(&named(to)?) }, named(from).filter(exists)?)
        }
        FileRequest::Open(open) => {
            let opened = paths::opened(thread.id, open)?;
            match exists(&opened.path) {
                false if opened.flags & libc::O_CREAT != 0 => (FileOperation::Create, opened.path),
                true if opened.flags & libc::O_TRUNC != 0 => (FileOperation::Resize, opened.path),
                _ => return None,
            }
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_on_numbered_files_are_of_one_kind() {
        let mut counts = CallCounts::default();
        let rare =
            (0..100).filter(|number| counts.count(&FileOperation::Sync, &format!("wal/{number:04x}.log")));
        assert_eq!(rare.count(), CrashPoint::REPEATS_MAX as usize);
        assert!(counts.count(&FileOperation::Remove, "wal/0001.log"));
        assert!(counts.count(&FileOperation::Sync, "wal/0001.snapshot"));
    }
}
