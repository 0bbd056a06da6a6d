//! The calls that change a disk in a way that its machine has seldom seen: the steps of a compaction, a snapshot or a recovery.
//!
//! Two calls are of one kind if they do the same to files whose names differ only in their numbers. The place in the code would not
//! do, because all calls of Java or Python come from a few places in their runtimes.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use libc::pid_t;

use crate::linux::calls::requests::{FileRequest, NameChange, Request, Resize, SyncRequest};
use crate::linux::machine::sealed::SealedMachine;
use crate::linux::threads::thread::Thread;
use crate::linux::threads::waits::WaitReporter;
use crate::{DiskAct, RareCall};

use super::{paths, places};

/// The most kinds that a machine counts. Calls of further kinds are not rare.
const KINDS_MAX: usize = 256;
/// The directories whose files are on no disk.
const OFF_THE_DISK: [&str; 4] = ["/dev", "/proc", "/run", "/sys"];

/// The number of calls of each kind that a machine has made, over all its boots.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallCounts(BTreeMap<(&'static str, String), u32>);

impl CallCounts {
    /// Counts a call. Returns true if it is rare.
    fn count(&mut self, act: &DiskAct, file: &str) -> bool {
        let kind = (act.verb(), without_numbers(file));
        if self.0.len() == KINDS_MAX && !self.0.contains_key(&kind) {
            return false;
        }
        let count = self.0.entry(kind).or_default();
        *count = count.saturating_add(1);
        *count <= RareCall::REPEATS_MAX
    }
}

/// Returns a path without the words that have a digit, such as `0000001f` and `tmp4x7`.
fn without_numbers(path: &str) -> String {
    let words = path.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| !word.contains(char::is_numeric)).collect::<Vec<_>>().join(" ")
}

/// Reports the rare calls of one program to its machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct RareCalls {
    /// True if the program halts before and after each, so that a fault can begin exactly there.
    pub(crate) halts: bool,
    /// The rare call that each thread has made last, until its next stop.
    in_progress: BTreeMap<pid_t, RareCall>,
}

impl RareCalls {
    /// Notes that a thread has stopped before a call, and so has ended its last one. Returns true if the program is to halt.
    pub(crate) fn note_stop(
        &mut self,
        thread: &Thread,
        machine: &SealedMachine,
        waits: &mut WaitReporter,
    ) -> bool {
        let ended = self.in_progress.remove(&thread.own_id);
        let begun = Self::rare_call(thread, machine, waits);
        if ended.is_none() && begun.is_none() {
            return false;
        }
        if let Some(call) = begun.as_ref().filter(|_| self.halts) {
            self.in_progress.insert(thread.own_id, RareCall { has_returned: true, ..call.clone() });
        }
        machine.disk().rare_calls.extend(ended.into_iter().chain(begun));
        self.halts
    }

    fn rare_call(thread: &Thread, machine: &SealedMachine, waits: &mut WaitReporter) -> Option<RareCall> {
        let (act, path) = disk_act(thread)?;
        let is_on_disk = path.is_absolute() && !OFF_THE_DISK.iter().any(|other| path.starts_with(other));
        let file = places::name_of(&path);
        if !is_on_disk || !machine.disk().call_counts.count(&act, &file) {
            return None;
        }
        let stack = if waits.describes_all() { waits.stack_of(thread) } else { Vec::new() };
        Some(RareCall { act, file, has_returned: false, stack })
    }
}

/// Returns the change that the call of a thread is about to make, and the path of its file. `None` if it changes nothing but bytes.
fn disk_act(thread: &Thread) -> Option<(DiskAct, PathBuf)> {
    let Request::File(request) = *thread.call.request() else { return None };
    let named = |name| paths::absolute(thread.id, name);
    let behind = |descriptor| fs::read_link(paths::path_of(&thread.copy_descriptor(descriptor)?)).ok();
    let exists = |path: &PathBuf| paths::find(thread.id, path).is_some();
    Some(match request {
        FileRequest::Sync(SyncRequest::File { descriptor, .. }) => (DiskAct::Sync, behind(descriptor)?),
        FileRequest::Resize(Resize::Descriptor(descriptor)) => (DiskAct::Resize, behind(descriptor)?),
        FileRequest::Resize(Resize::Path(name)) => (DiskAct::Resize, named(name)?),
        FileRequest::ChangeName(NameChange::Create(name) | NameChange::Link(name)) => {
            (DiskAct::Create, named(name).filter(|path| !exists(path))?)
        }
        FileRequest::ChangeName(NameChange::Remove(name)) => (DiskAct::Remove, named(name).filter(exists)?),
        FileRequest::ChangeName(NameChange::Rename { from, to }) => {
            (DiskAct::Rename { to: places::name_of(&named(to)?) }, named(from).filter(exists)?)
        }
        FileRequest::Open(open) => {
            let opened = paths::opened(thread.id, open)?;
            match exists(&opened.path) {
                false if opened.flags & libc::O_CREAT != 0 => (DiskAct::Create, opened.path),
                true if opened.flags & libc::O_TRUNC != 0 => (DiskAct::Resize, opened.path),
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
        let rare = (0..100).filter(|number| counts.count(&DiskAct::Sync, &format!("wal/{number:04x}.log")));
        assert_eq!(rare.count(), RareCall::REPEATS_MAX as usize);
        assert!(counts.count(&DiskAct::Remove, "wal/0001.log"));
        assert!(counts.count(&DiskAct::Sync, "wal/0001.snapshot"));
    }
}
