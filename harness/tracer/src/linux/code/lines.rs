//! A table that maps the addresses of an executable to source lines.

use std::collections::BTreeMap;
use std::ops::Range;

/// The code whose lines are read. The standard library never belongs to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Own,
    WithLibraries,
}

/// A line in one of the files of a [`LineTable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct SourceLine {
    pub(super) file: usize,
    pub(super) number: u32,
}

/// The source lines of a program's own code.
#[derive(Debug, Default)]
pub(super) struct LineTable {
    /// The index of each source file, by its path.
    pub(super) files: BTreeMap<String, usize>,
    /// Each row applies from its address to that of the next row. `None` marks code that is not the program's own.
    pub(super) rows: Vec<(u64, Option<SourceLine>)>,
}

impl LineTable {
    /// Returns the index of a source file, and adds the file if it is new.
    pub(super) fn file(&mut self, path: &str) -> usize {
        let next = self.files.len();
        *self.files.entry(path.into()).or_insert(next)
    }

    /// Sorts the rows. Where one function ends and the next begins, the row of the next one comes last.
    pub(super) fn sorted(mut self) -> Self {
        self.rows.sort_by_key(|(address, line)| (*address, line.is_some()));
        self
    }

    /// Returns the lines of the code at `addresses`, in the order of their rows.
    pub(super) fn lines(&self, addresses: Range<u64>) -> impl Iterator<Item = SourceLine> {
        let next = self.rows.partition_point(|(address, _)| *address < addresses.start);
        let begins_row = self.rows.get(next).is_some_and(|(address, _)| *address == addresses.start);
        let rows = self.rows[if begins_row { next } else { next.saturating_sub(1) }..].iter();
        rows.take_while(move |(address, _)| *address < addresses.end).filter_map(|(_, line)| *line)
    }
}
