//! Incrementally builds a table of key-value operations during parsing.
//!
//! Chunks are parsed separately and then merged. Finally, the whole table is validated: each key must be either a
//! register or a list, and each process must have at most one operation in flight.

use super::rows::{NEVER, Row, RowKind, Rows, Stamps, Summary, Target};
use crate::format::error::{FormatError, quote};
use crate::format::source::{Source, SourceLine};
use crate::hash::HashMap;
use crate::history::{Malformed, ProcessId};

/// The sentinel for a missing row or index.
const NONE: u32 = u32::MAX;
/// The maximum number of rows in a table. Every row may have a distinct key.
const ROWS_MAX: usize = Target::KEYS_MAX / 2 - 1;
/// Process ids below this bound are looked up in an array instead of a hash map.
const SMALL_PROCESSES: usize = 1 << 10;
const REGISTER: &str = "register (r w c)";
const LIST: &str = "list (g p a)";

/// The parsed cells of one table line.
pub(crate) struct Cells<'a> {
    pub(crate) process: u64,
    pub(crate) invoked: u64,
    /// The return timestamp, or [`NEVER`].
    pub(crate) returned: u64,
    pub(crate) kind: RowKind,
    pub(crate) key: &'a str,
    pub(crate) value: &'a str,
}

/// A key, with the first row that uses it as a register and the first that uses it as a list.
#[derive(Clone, Copy, Debug)]
struct KeyUse<'a> {
    name: &'a str,
    first: [u32; 2],
}

/// The rows parsed from one chunk of a table, or from the whole table.
#[derive(Debug)]
pub(crate) struct Table<'a> {
    source: Source<'a>,
    /// The invocation and return timestamps of each row.
    stamps: Vec<Stamps>,
    rows: Vec<Row>,
    keys: Vec<KeyUse<'a>>,
    key_numbers: HashMap<&'a str, u32>,
    /// The previous row's key, cached because consecutive rows often share a key.
    recent_key: u32,
    processes: Vec<u64>,
    process_numbers: HashMap<u64, u32>,
    /// Maps each process id below [`SMALL_PROCESSES`] to its index, or [`NONE`].
    small_processes: Vec<u32>,
    /// The number of lines that were read.
    pub(crate) lines: u32,
    /// The error that stopped parsing, if any.
    pub(crate) error: Option<FormatError>,
}

impl<'a> Table<'a> {
    pub(crate) fn new(source: Source<'a>) -> Self {
        Self {
            source,
            stamps: Vec::new(),
            rows: Vec::new(),
            keys: Vec::new(),
            key_numbers: HashMap::default(),
            recent_key: 0,
            processes: Vec::new(),
            process_numbers: HashMap::default(),
            small_processes: vec![NONE; SMALL_PROCESSES],
            lines: 0,
            error: None,
        }
    }

    /// Reserves memory for more rows.
    pub(crate) fn reserve(&mut self, rows: usize) {
        let rows = (rows + rows / 16).min(self.rows_max());
        self.stamps.reserve(rows);
        self.rows.reserve(rows);
    }

    /// Returns a process's index, assigning the next one if the process is new.
    fn process_number(&mut self, process: u64) -> u32 {
        let next = number(self.processes.len());
        let small = usize::try_from(process).ok().and_then(|small| self.small_processes.get_mut(small));
        let known = small.unwrap_or_else(|| self.process_numbers.entry(process).or_insert(NONE));
        if *known == NONE {
            *known = next;
            self.processes.push(process);
        }
        *known
    }

    /// Returns a key's index, assigning the next one if the key is new.
    fn key_number(&mut self, name: &'a str) -> u32 {
        if self.keys.get(self.recent_key as usize).is_some_and(|recent| recent.name == name) {
            return self.recent_key;
        }
        let next = number(self.keys.len());
        self.recent_key = *self.key_numbers.entry(name).or_insert_with(|| {
            self.keys.push(KeyUse { name, first: [NONE; 2] });
            next
        });
        self.recent_key
    }

    /// Adds the row parsed from `line`.
    pub(crate) fn add(&mut self, line: SourceLine<'a>, cells: &Cells<'a>) {
        let (process, key) = (self.process_number(cells.process), self.key_number(cells.key));
        let first = &mut self.keys[key as usize].first[usize::from(cells.kind.is_list())];
        *first = (*first).min(number(self.rows.len()));
        self.stamps.push((cells.invoked, cells.returned));
        self.rows.push(Row {
            value: line.offset_of(cells.value),
            length: u32::try_from(cells.value.len()).expect("lines have fewer bytes"),
            line: self.lines,
            process,
            target: Target::new(key, cells.kind),
        });
    }

    /// Appends the next chunk, unless parsing has already stopped.
    pub(crate) fn extend(&mut self, part: Table<'a>) {
        if self.error.is_some() || self.is_full() {
            return;
        }
        let before = number(self.rows.len());
        let keys: Vec<u32> = part.keys.iter().map(|key| self.key_number(key.name)).collect();
        for (key, part) in keys.iter().zip(&part.keys) {
            for (first, part) in self.keys[*key as usize].first.iter_mut().zip(part.first) {
                *first = (*first).min(before.saturating_add(part));
            }
        }
        let processes: Vec<u32> =
            part.processes.iter().map(|process| self.process_number(*process)).collect();
        self.stamps.extend(part.stamps);
        self.rows.extend(part.rows.into_iter().map(|row| Row {
            line: row.line.saturating_add(self.lines),
            process: processes[row.process as usize],
            target: row.target.with_key(keys[row.target.key() as usize]),
            ..row
        }));
        self.lines = self.lines.saturating_add(part.lines);
        self.error = part.error;
    }

    /// Returns true if the row limit is exceeded, so parsing can stop.
    pub(crate) fn is_full(&self) -> bool {
        self.rows.len() > self.rows_max()
    }

    fn rows_max(&self) -> usize {
        self.source.limits.operations_max.min(ROWS_MAX)
    }

    /// Validates the table and returns its rows in history order.
    ///
    /// # Errors
    /// Returns the first error in the table.
    pub(crate) fn finish(mut self) -> Result<Rows<'a>, FormatError> {
        if let Some(error) = self.first_error() {
            return Err(error);
        }
        let summary = match self.summarize()? {
            Some(summary) => summary,
            None => {
                self.sort();
                self.renumber_keys();
                self.summarize()?.expect("they are sorted")
            }
        };
        let Self { source, stamps, rows, keys, processes, .. } = self;
        let keys = keys.into_iter().map(|key| key.name).collect();
        Ok(Rows { source, stamps, rows, keys, processes, summary })
    }

    fn first_error(&mut self) -> Option<FormatError> {
        let bound = self.rows_max();
        let mixed = self.keys.iter().filter(|key| !key.first.contains(&NONE));
        let first = mixed.min_by_key(|key| key.first.iter().max());
        if let Some(KeyUse { name, first: [register, list] }) = first {
            let (here, since) =
                (self.rows[*register.max(list) as usize], self.rows[*register.min(list) as usize]);
            if (*register.max(list) as usize) < bound {
                let (holds, held) = if list > register { (LIST, REGISTER) } else { (REGISTER, LIST) };
                let message = format!(
                    "key {} is a {holds} here but a {held} in line {}; use different keys",
                    quote(name),
                    since.line,
                );
                return Some(self.row_error(&here, message));
            }
        }
        if self.is_full() {
            let message =
                format!("the history has more than {bound} operations (operations_max); split it by key");
            return Some(self.row_error(&self.rows[bound], message));
        }
        self.error.take()
    }

    fn row_error(&self, row: &Row, message: String) -> FormatError {
        self.source.error(self.source.line_offset(row.line.into()), message)
    }

    /// Returns a row's sort key: its timestamps, then its offset in the source.
    fn sort_key(&self, index: usize) -> (Stamps, usize) {
        (self.stamps[index], self.rows[index].value)
    }

    fn sort(&mut self) {
        let mut indices: Vec<u32> = (0..number(self.rows.len())).collect();
        indices.sort_unstable_by_key(|index| self.sort_key(*index as usize));
        self.stamps = indices.iter().map(|index| self.stamps[*index as usize]).collect();
        self.rows = indices.iter().map(|index| self.rows[*index as usize]).collect();
    }

    /// Renumbers the keys in order of first use.
    fn renumber_keys(&mut self) {
        let mut numbers = vec![NONE; self.keys.len()];
        let mut keys = Vec::with_capacity(self.keys.len());
        for row in &mut self.rows {
            let known = &mut numbers[row.target.key() as usize];
            if *known == NONE {
                *known = number(keys.len());
                keys.push(self.keys[row.target.key() as usize]);
            }
            row.target = row.target.with_key(*known);
        }
        self.keys = keys;
    }

    /// Summarizes the rows and checks that no process has overlapping operations. Returns `None` if the rows are not
    /// sorted.
    fn summarize(&self) -> Result<Option<Summary>, FormatError> {
        let mut summary = Summary::default();
        let mut busy_until = vec![0; self.processes.len()];
        let mut before = ((0, 0), 0);
        for (index, (row, (invoked, returned))) in self.rows.iter().zip(&self.stamps).enumerate() {
            let sort_key = self.sort_key(index);
            if std::mem::replace(&mut before, sort_key) > sort_key {
                return Ok(None);
            }
            summary.add(index, *returned, row);
            let busy = &mut busy_until[row.process as usize];
            if *invoked < *busy {
                let process = ProcessId(self.processes[row.process as usize]);
                let overlap = Malformed::Overlap { place: row.line.into(), process };
                return Err(self.source.malformed(&overlap));
            }
            *busy = if *returned == NEVER { *invoked } else { *returned };
        }
        Ok(Some(summary))
    }
}

fn number(index: usize) -> u32 {
    u32::try_from(index).expect("there are fewer than u32::MAX rows")
}
