//! Reads tables that have a header row and are delimited by commas, semicolons, tabs or pipes.
//!
//! Titles above the header, empty rows, comments and repeated headers are skipped. Every other row is an event or an
//! operation.

use std::borrow::Cow;
use std::io::{Cursor, SeekFrom};

use csv::{Position, Reader, ReaderBuilder, StringRecord};

use crate::format::ambiguity::Rejection;
use crate::format::catalog::Format;
use crate::format::error::{FormatError, quote};
use crate::format::fields::columns::Columns;
use crate::format::fields::names::Part;
use crate::format::fields::record::{Field, Offer, Record, RecordFilter, Records, Scope};
use crate::format::fields::records::{Opener, RecordFile};
use crate::format::recording::Recording;
use crate::format::source::{LineCounter, Source, beginning};
use crate::format::syntax::cell;
use crate::format::syntax::datum::PlainDatum;
use crate::format::syntax::digits::positive_integer;
use crate::format::syntax::points::{self, Points};
use crate::format::syntax::tokens::Syntax;

/// Limits for header detection: the number of lines searched, and the bytes examined per line.
const HEADER_MAX: (usize, usize) = (30, 1 << 14);
/// The size of the CSV parser's buffer, which is refilled whenever rows were skipped.
const BUFFER_BYTES: usize = 1 << 10;

/// A table's header row.
#[derive(Clone, Copy)]
struct Header {
    offset: usize,
    delimiter: u8,
    /// A bit set of the operation attributes (key, value and so on) for which the header defines a column.
    parts: u32,
}

impl Header {
    /// Finds the first line with the most recognized column names. Returns `None` if there are only blank lines and
    /// comments.
    fn find(text: &str, given: &Columns) -> Option<Self> {
        let is_content = |line: &&str| !line.trim().is_empty() && !line.starts_with('#');
        let headers = text.lines().filter(is_content).take(HEADER_MAX.0).map(|line| {
            let offset = line.as_ptr() as usize - text.as_ptr() as usize;
            let line = beginning(line, HEADER_MAX.1);
            let count = |mark: &u8| line.bytes().filter(|byte| byte == mark).count();
            let delimiter = b"|\t;,".iter().copied().max_by_key(count).unwrap_or(b',');
            // A long string is not a column name, and a JSON line is not a header.
            let names = line.split(char::from(delimiter)).filter(|name| {
                name.len() < 100 && !name.trim_start_matches([':', '"', ' ']).contains([':', '{'])
            });
            let parts = names.take(200).filter_map(|name| given.role(Scope::Top, unquoted(name)).part());
            Self { offset, delimiter, parts: parts.fold(0, |parts, part| parts | part.bit()) }
        });
        let mut best: Option<Self> = None;
        for header in headers {
            if header.is_sufficient() {
                return Some(header);
            }
            best =
                best.filter(|best| best.parts.count_ones() + 1 >= header.parts.count_ones()).or(Some(header));
        }
        best
    }

    /// Returns true if the header has columns for the operation name and for either its type or its times.
    fn is_sufficient(self) -> bool {
        let has = |part: Part| self.parts & part.bit() != 0;
        let has_type = has(Part::Type) || has(Part::Status);
        (has(Part::F) && (has_type || has(Part::Start))) || (has(Part::Type) && has(Part::Start))
    }
}

fn unquoted(name: &str) -> &str {
    name.trim().trim_matches('"')
}

/// Returns true if one of the first lines looks like the header of a history table.
pub(crate) fn recognizes(text: &str, given: &Columns) -> bool {
    Header::find(text, given).is_some_and(Header::is_sufficient)
}

/// Reads a table.
pub(crate) fn read<'a>(source: Source<'a>, given: &Columns) -> Result<Recording<'a>, Rejection> {
    let header = Header::find(source.text, given);
    let header = header.unwrap_or(Header { offset: source.text.len(), delimiter: b',', parts: 0 });
    if points::may_be_doubtful(&source.text[header.offset..]) {
        TableRows::new(source, header).check_points(given)?;
    }
    let open: Opener<'_, 'a> = &|_| Box::new(TableRows::new(source, header));
    let mut recording =
        RecordFile { source, format: Format::CSV, is_whole: true, has_cells: true, open }.read(given)?;
    let is_title = |line: &&str| {
        line.contains(char::is_alphanumeric) && !line.starts_with('#') && !line.contains("sep=")
    };
    if source.text[..header.offset].lines().any(|line| is_title(&line)) {
        let line = LineCounter::new(0).line(source.text, header.offset);
        recording.notes.assumptions.push(format!("the table begins with its header in line {line}"));
    }
    Ok(recording)
}

/// The rows of a table.
struct TableRows<'a> {
    source: Source<'a>,
    header: Header,
    /// The parser of the text from the header on.
    reader: Reader<Cursor<&'a [u8]>>,
    row: StringRecord,
    /// The names of the columns. Empty before the header is read.
    names: Vec<Cow<'a, str>>,
    lines: LineCounter,
}

impl<'a> TableRows<'a> {
    fn new(source: Source<'a>, header: Header) -> Self {
        let mut builder = ReaderBuilder::new();
        builder.delimiter(header.delimiter).comment(Some(b'#')).has_headers(false).flexible(true);
        let reader = builder
            .buffer_capacity(BUFFER_BYTES)
            .from_reader(Cursor::new(&source.text.as_bytes()[header.offset..]));
        let (row, names, lines) = (StringRecord::new(), Vec::new(), LineCounter::new(0));
        Self { source, header, reader, row, names, lines }
    }

    /// Reads the next row that `takes` does not consume, and returns its byte offset, or `None` at the end of input.
    fn read_row(&mut self, takes: RecordFilter<'_, 'a>) -> Result<Option<usize>, FormatError> {
        let (source, Header { offset: start, delimiter, .. }) = (self.source, self.header);
        let parsed =
            source.text.len().min(start + usize::try_from(self.reader.position().byte()).unwrap_or(0));
        let (mut end, mut offset) = (parsed, self.row_after(parsed)?);
        while !self.names.is_empty() && offset < source.text.len() {
            let (text, line) = (&source.text[offset..], self.lines.line(source.text, offset));
            let Some(length) = takes(&Offer { syntax: Syntax::Table(delimiter), text, line, offset }) else {
                break;
            };
            self.lines.skip_within_line(length);
            end = offset + length;
            offset = self.row_after(end)?;
        }
        let invalid = |error| source.error(offset, format!("{error}; expected a row of the table"));
        if end > parsed {
            let mut position = Position::new();
            position.set_byte((end - start) as u64);
            self.reader.seek_raw(SeekFrom::Start(position.byte()), position).map_err(invalid)?;
        }
        Ok(self.reader.read_record(&mut self.row).map_err(invalid)?.then_some(offset))
    }

    /// Returns the offset of the first row from `offset` on. Like the parser, it skips blank lines and comments.
    #[inline]
    fn row_after(&self, mut offset: usize) -> Result<usize, FormatError> {
        let text = self.source.text;
        loop {
            match text.as_bytes().get(offset) {
                Some(b'\r' | b'\n') => offset += 1,
                Some(b'#') => {
                    // A failed formula looks like a comment.
                    let rest = &text[offset..];
                    cell::formula_error(rest)
                        .map_or(Ok(()), |message| Err(self.source.error(offset, message)))?;
                    offset += rest.find('\n').unwrap_or(rest.len());
                }
                _ => return Ok(offset),
            }
        }
    }

    /// Returns the cells of the row at `offset`, each with the offset at which its text probably starts.
    fn cells(&self, mut offset: usize) -> impl Iterator<Item = (usize, &str)> {
        let text = self.source.text;
        self.row.iter().map(move |cell| {
            let is_quoted = text.as_bytes().get(offset) == Some(&b'"');
            let start = offset + usize::from(is_quoted);
            offset = start + cell.len() + 1 + usize::from(is_quoted);
            (start, cell)
        })
    }

    /// Trims a cell. The result is borrowed from the source, unless the row has escaped quotes.
    fn trimmed(&self, (start, cell): (usize, &str)) -> Cow<'a, str> {
        match self.source.text.get(start..start + cell.len()).filter(|written| *written == cell) {
            Some(written) => Cow::Borrowed(written.trim()),
            None => Cow::Owned(cell.trim().to_owned()),
        }
    }

    /// Reads the column names from the row at `offset`. pandas writes its index as an unnamed first column.
    fn read_header(&mut self, offset: usize) {
        let mut names: Vec<Cow<'a, str>> = Vec::new();
        for (number, name) in (1..).zip(self.cells(offset).map(|cell| self.trimmed(cell))) {
            names.push(match name {
                _ if unquoted(&name).is_empty() && number == 1 => "index".into(),
                _ if unquoted(&name).is_empty() => format!("column{number}").into(),
                Cow::Borrowed(name) => unquoted(name).into(),
                Cow::Owned(name) => unquoted(&name).to_owned().into(),
            });
        }
        self.names = names;
    }

    /// Returns an error if the points in the table's times, values or keys may separate either thousands or decimals.
    fn check_points(mut self, given: &Columns) -> Result<(), FormatError> {
        let Some(offset) = self.read_row(&mut |_| None)? else { return Ok(()) };
        self.read_header(offset);
        let kind_of = |name: &Cow<'_, str>| match given.role(Scope::Top, name).part()? {
            Part::Start | Part::End | Part::Duration => Some(Part::Time),
            Part::Expected | Part::New | Part::Output | Part::Actual => Some(Part::Value),
            Part::Error | Part::Status | Part::Type | Part::F => None,
            part => Some(part),
        };
        let kinds: Vec<Option<Part>> = self.names.iter().map(kind_of).collect();
        let mut points = Points::new();
        // A key or a value may be text, but a time is a number, and so shows how the whole table writes those.
        while !points.are_decimal(Part::Time)
            && let Some(offset) = self.read_row(&mut |_| None)?
        {
            for (kind, cell) in kinds.iter().zip(&self.row) {
                if let Some(kind) = *kind {
                    points.add(kind, cell.trim(), offset);
                }
            }
        }
        if points.are_decimal(Part::Time) {
            return Ok(());
        }
        points.ambiguity().map_or(Ok(()), |(offset, message)| Err(self.source.error(offset, message)))
    }

    /// Returns true if the row is empty, a separator line, or a repeated header.
    fn is_filler(&self) -> bool {
        let is_ruler = |cell: &str| cell.trim().chars().all(|c| matches!(c, '-' | '=' | ':'));
        let is_name = |(cell, name): (&str, &Cow<'_, str>)| unquoted(cell) == name || cell.is_empty();
        self.row.iter().all(is_ruler)
            || (self.row.len() == self.names.len() && self.row.iter().zip(&self.names).all(is_name))
    }
}

impl<'a> Records<'a> for TableRows<'a> {
    fn next(&mut self, record: &mut Record<'a>) -> Result<bool, FormatError> {
        self.next_unless(record, &mut |_| None)
    }

    fn next_unless(
        &mut self,
        record: &mut Record<'a>,
        takes: RecordFilter<'_, 'a>,
    ) -> Result<bool, FormatError> {
        let (line, offset) = loop {
            let Some(offset) = self.read_row(takes)? else { return Ok(false) };
            let line = self.lines.line(self.source.text, offset);
            if self.names.is_empty() {
                self.read_header(offset);
            } else if !self.is_filler() {
                break (line, offset);
            }
        };
        record.begin(line, offset);
        let mut cells = self.cells(offset);
        for name in &self.names {
            let cell = cells.next().unwrap_or_default();
            if let (Cow::Borrowed(name), Some(number)) = (name, positive_integer(cell.1.as_bytes())) {
                record.push_plain(name, PlainDatum::Int(number), "");
                continue;
            }
            let text = self.trimmed(cell);
            cell::formula_error(&text).map_or(Ok(()), |message| Err(self.source.error(offset, message)))?;
            let (is_blank, datum) = (text.is_empty(), cell::parse(text));
            record.fields.push(Field { scope: Scope::Top, name: name.clone(), datum, written: "", is_blank });
        }
        let Some(surplus) = cells.map(|(_, cell)| cell.trim()).find(|cell| !cell.is_empty()) else {
            return Ok(true);
        };
        let (surplus, columns) = (quote(surplus), self.names.len());
        let message = format!(
            "the row has {surplus} beyond the {columns} columns of the header; put a value with a separator in quotes"
        );
        Err(self.source.error(offset, message))
    }
}
