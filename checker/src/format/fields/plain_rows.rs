//! A fast path for table rows that differ from an earlier row only in their times and in one integer value.
//!
//! ```text
//! 3,enqueue,17,100,140      is mapped like any record, and becomes a template
//! 3,enqueue,25,210,260      is stored as a copy of that operation, with 25, 210 and 260
//! ```
//!
//! This module never decides what a row means. A copy adds nothing to the evidence about the file's conventions.

use csv::StringRecord;

use super::drafts::Draft;
use super::names::{Part, Role};
use super::record::Record;
use crate::format::assembly::intervals::Intervals;
use crate::format::raw::EventPlace;
use crate::format::syntax::digits::positive_integer;
use crate::format::syntax::times::Timestamp;
use crate::hash::HashMap;
use crate::value::Value;

/// The number of rows without a template after which the fast path ends, in addition to one per copied row.
const MISSES_MAX: usize = 1 << 13;

/// The templates of one table.
#[derive(Default)]
pub(crate) struct PlainRows {
    /// The attribute in each column, or `None` for metadata.
    columns: Vec<Option<Part>>,
    /// Maps a pattern to the index of its operation.
    templates: HashMap<Vec<u8>, usize>,
    misses_left: usize,
    /// The last row without its metadata and numbers.
    pattern: Vec<u8>,
    /// The last row's numbers, if it has a pattern.
    numbers: Option<RowNumbers>,
}

#[derive(Clone, Copy)]
struct RowNumbers {
    value: Option<i64>,
    times: [Timestamp; 2],
}

impl PlainRows {
    /// Resolves the columns. No row is copied if one of them may be unknown, because all its values are then examined.
    pub(crate) fn new(roles: &[Role]) -> Self {
        let columns: Vec<_> = roles.iter().map(|role| role.part()).collect();
        let is_outranked =
            (0..columns.len()).any(|at| columns[at].is_some() && columns[..at].contains(&columns[at]));
        let may_hide_key = roles.contains(&Role::Position) && !columns.contains(&Some(Part::Key));
        let has_unknown = is_outranked
            || may_hide_key
            || roles.contains(&Role::Unknown)
            || columns.contains(&Some(Part::Changed));
        Self { columns, misses_left: if has_unknown { 0 } else { MISSES_MAX }, ..Self::default() }
    }

    /// Adds a row to `intervals` and returns true if it has a template.
    pub(crate) fn copy(
        &mut self,
        row: &StringRecord,
        place: EventPlace,
        intervals: &mut Intervals<'_>,
    ) -> bool {
        self.numbers =
            if self.misses_left > 0 && row.len() == self.columns.len() { self.split(row) } else { None };
        let Some((numbers, template)) =
            self.numbers.and_then(|it| Some((it, *self.templates.get(&self.pattern)?)))
        else {
            self.misses_left = self.misses_left.saturating_sub(1);
            return false;
        };
        self.misses_left += 1;
        intervals.push_copy(template, numbers.value, numbers.times, place);
        true
    }

    /// Makes the last row a template if it completed normally, and its numbers reached `draft` unchanged.
    pub(crate) fn learn(&mut self, record: &Record<'_>, draft: &Draft<'_>, index: usize) {
        let Some(RowNumbers { value, times: [start, end] }) = self.numbers.take() else { return };
        let is_plain =
            |it: &Option<Value>| *it == Some(Value::Nil) || (it.is_some() && *it == value.map(Value::Int));
        if record.fields.len() == self.columns.len()
            && draft.completed.signals.is_plain()
            && draft.completed.result.is_none()
            && (draft.start, draft.end) == (start, Some(end))
            && is_plain(&draft.input)
            && is_plain(&draft.completed.output)
        {
            self.templates.insert(self.pattern.clone(), index);
        }
    }

    /// Stores the pattern of a row, and returns its numbers.
    fn split(&mut self, row: &StringRecord) -> Option<RowNumbers> {
        let (mut value, mut start, mut end) = (None, None, None);
        self.pattern.clear();
        for (cell, part) in row.as_byte_record().iter().zip(&self.columns) {
            match part {
                Some(Part::Start) => start = positive_integer(cell),
                Some(Part::End) => end = positive_integer(cell),
                Some(Part::Value | Part::Output) if cell.iter().any(u8::is_ascii_digit) => {
                    // A 1 may be a flag, and two numbers mean something else if they are equal.
                    value = Some(positive_integer(cell).filter(|number| *number > 1 && value.is_none())?);
                    self.pattern.push(b'2');
                }
                // A formula error is refused even in metadata.
                None if !cell.contains(&b'#') => {}
                _ => self.pattern.extend_from_slice(cell),
            }
            // This byte never occurs in UTF-8.
            self.pattern.push(0xff);
        }
        let times = [start?, end?].map(|time| Timestamp::new(time.cast_unsigned(), 0));
        (start <= end && !times[1].is_never()).then_some(RowNumbers { value, times })
    }
}
