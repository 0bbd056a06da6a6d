//! Logs recent disk changes with their source locations, so that a power loss can report which changes it discarded.
//! Also logs failed reads.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::{self, Display};
use std::ops::Range;
use std::rc::Rc;

use super::Inode;
use super::content::{Content, index};
use super::tree::Tree;

/// The maximum number of changes kept in the log.
const CHANGES_MAX: usize = 4_096;
/// The maximum number of files for which lost changes are reported.
const FILES_MAX: usize = 3;
/// The message fragment for a write that was still buffered at the crash and was flushed only by a destructor.
const UNWRITTEN: &str = "which was still in its memory";

/// Returns the current source location in the software under test. An unknown location displays as an empty string.
pub type Locate = fn() -> Rc<dyn Display>;

#[derive(Debug)]
enum LoggedChange {
    /// A file write. Once an fsync has failed for it, no later fsync makes it durable.
    Write {
        file: Inode,
        bytes: Range<u64>,
        has_failed: bool,
    },
    Names {
        words: &'static str,
        path: String,
    },
}

/// A read that a fault has made fail, or a later truncation of its file.
pub(crate) struct ReadError {
    what: String,
    place: Rc<dyn Display>,
}

impl Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.place.to_string() {
            place if place.is_empty() => f.write_str(&self.what),
            place => write!(f, "{}, in {place}", self.what),
        }
    }
}

/// Returns a file's name without its parent directories, which may have random names.
fn file_name(path: &str) -> String {
    path.rsplit('/').next().unwrap_or_default().escape_debug().to_string()
}

/// A log of recent disk changes. It stays empty unless `locate` is set.
#[derive(Default)]
pub(super) struct ChangeLog {
    pub(super) locate: Option<Locate>,
    changes: VecDeque<(u64, LoggedChange, Rc<dyn Display>)>,
    /// The total number of changes so far.
    pub(super) last: u64,
    /// The most recent path of each file.
    paths: BTreeMap<Inode, String>,
    /// The source location where each open file's first handle was opened.
    openings: BTreeMap<Inode, Rc<dyn Display>>,
    /// True for a scratch disk, which only receives writes from destructors after a crash.
    is_scratch: bool,
    /// The files of which a read has failed since the software started.
    pub(super) unreadable: BTreeSet<Inode>,
    pub(super) read_errors: Vec<ReadError>,
}

impl fmt::Debug for ChangeLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChangeLog").field("last", &self.last).finish_non_exhaustive()
    }
}

impl ChangeLog {
    fn note(&mut self, act: impl FnOnce() -> LoggedChange) {
        self.last += 1;
        let Some(locate) = self.locate else { return };
        if self.changes.len() == CHANGES_MAX {
            self.changes.pop_front();
        }
        let act = act();
        let opening = match &act {
            LoggedChange::Write { file, .. } if self.is_scratch => self.openings.get(file).cloned(),
            _ => None,
        };
        self.changes.push_back((self.last, act, opening.unwrap_or_else(locate)));
    }

    pub(super) fn note_write(&mut self, file: Inode, bytes: Range<u64>) {
        self.note(|| LoggedChange::Write { file, bytes, has_failed: false });
    }

    pub(super) fn note_names(&mut self, words: &'static str, path: &str, named: Option<Inode>) {
        self.note(|| LoggedChange::Names { words, path: path.into() });
        named.into_iter().for_each(|inode| self.note_path(inode, path));
    }

    pub(super) fn note_path(&mut self, inode: Inode, path: &str) {
        if self.locate.is_some() {
            self.paths.insert(inode, path.into());
        }
    }

    /// Records the first failed read of a file.
    pub(super) fn note_failed_read(&mut self, file: Inode, at: u64) {
        let Some(locate) = self.locate else { return };
        if self.unreadable.insert(file) {
            let what = format!("the read at offset {at} of {} fails with EIO", file_name(self.path(file)));
            self.read_errors.push(ReadError { what, place: locate() });
        }
    }

    /// Records that a file was truncated, if a read of it has failed.
    pub(super) fn note_truncation(&mut self, file: Inode, before: u64, after: u64) {
        let Some(locate) = self.locate else { return };
        if self.unreadable.remove(&file) {
            let name = file_name(self.path(file));
            let what = format!("{name} is truncated from {before} to {after} bytes after its failed read");
            self.read_errors.push(ReadError { what, place: locate() });
        }
    }

    fn path(&self, file: Inode) -> &str {
        self.paths.get(&file).map_or("a file", String::as_str)
    }

    /// Records that the first handle to a file was opened.
    pub(super) fn note_open(&mut self, file: Inode) {
        self.openings.extend(self.locate.map(|locate| (file, locate())));
    }

    /// Records that the last handle to a file was closed.
    pub(super) fn note_close(&mut self, file: Inode) {
        self.openings.remove(&file);
    }

    /// Records the completion of an fsync that covers writes to the byte range `part`, up to change number `last`.
    pub(super) fn note_sync(&mut self, synced: Inode, part: &Range<u64>, last: u64, is_failure: bool) {
        self.changes.retain_mut(|(number, act, _)| match act {
            LoggedChange::Write { file, bytes, has_failed }
                if *file == synced
                    && *number <= last
                    && part.start <= bytes.start
                    && bytes.end <= part.end =>
            {
                *has_failed |= is_failure;
                *has_failed
            }
            _ => true,
        });
    }

    /// Drains the log and describes the changes that a power loss discarded: the first for each file, plus a count of
    /// the rest.
    pub(super) fn take_lost(&mut self, before: &mut Tree, after: &mut Tree) -> Vec<String> {
        let mut lost = std::mem::take(&mut self.changes);
        lost.retain(|(_, act, _)| match act {
            LoggedChange::Write { file, bytes, .. } => {
                let read = |content: &Content| {
                    let mut buffer = vec![0; index(bytes.end - bytes.start)];
                    (content.read(bytes.start, &mut buffer), buffer)
                };
                let [old, new] =
                    [&*before, &*after].map(|tree| tree.files.get(file).map(|one| read(&one.current)));
                old != new && before.links(*file) + after.links(*file) > 0
            }
            LoggedChange::Names { path, .. } => before.find(path).ok() != after.find(path).ok(),
        });
        self.describe(lost)
    }

    /// Returns a log for the scratch disk that receives writes from destructors after a crash.
    ///
    /// A destructor runs wherever the software last blocked, which is unrelated to the buffered write. Each write is
    /// therefore attributed to the location where its file was opened.
    pub(super) fn scratch(&self) -> Self {
        Self {
            locate: self.locate,
            paths: self.paths.clone(),
            openings: self.openings.clone(),
            is_scratch: true,
            ..Self::default()
        }
    }

    /// Drains a scratch disk's log and describes its writes.
    pub(super) fn take_unwritten(&mut self) -> Vec<String> {
        let mut writes = std::mem::take(&mut self.changes);
        writes.retain(|(_, act, _)| matches!(act, LoggedChange::Write { .. }));
        self.describe(writes)
    }

    fn describe(&self, mut lost: VecDeque<(u64, LoggedChange, Rc<dyn Display>)>) -> Vec<String> {
        let mut described = Vec::new();
        while let Some((_, act, place)) = lost.pop_front().filter(|_| described.len() < FILES_MAX) {
            let count = lost.len();
            let path = self.path_of(&act);
            let is_write = |act: &LoggedChange| matches!(act, LoggedChange::Write { .. });
            lost.retain(|(_, other, _)| self.path_of(other) != path || is_write(other) != is_write(&act));
            let name = file_name(path);
            let what = match &act {
                LoggedChange::Write { bytes, .. } => {
                    let count = bytes.end - bytes.start;
                    format!(
                        "the write of {count} byte{} at offset {} of {name}",
                        if count == 1 { "" } else { "s" },
                        bytes.start
                    )
                }
                LoggedChange::Names { words, .. } => format!("{words} {name}"),
            };
            let place = Some(place.to_string()).filter(|place| !place.is_empty());
            let more = Some(count - lost.len()).filter(|more| *more > 0);
            let more = more.map(|more| format!(", and {more} more")).unwrap_or_default();
            described.push(match (self.is_scratch, place) {
                (false, Some(place)) => format!("{what}, made in {place}{more}"),
                (false, None) => format!("{what}{more}"),
                (true, Some(place)) => format!("{what}, {UNWRITTEN}{more}; the file was opened in {place}"),
                (true, None) => format!("{what}, {UNWRITTEN}{more}"),
            });
        }
        described
    }

    fn path_of<'a>(&'a self, act: &'a LoggedChange) -> &'a str {
        match act {
            LoggedChange::Write { file, .. } => self.path(*file),
            LoggedChange::Names { path, .. } => path,
        }
    }
}
