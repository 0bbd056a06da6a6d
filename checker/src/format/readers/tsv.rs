//! Reads the compact TSV, one operation per line: client, call, return (-1 if it never returned), kind, key, value.
//!
//! The kinds are get, put and append for lists (`g`, `p`, `a`), and read, write and cas for registers (`r`, `w`, `c`).
//! A list is the concatenation of its elements, a cas value is `old:new`, and an empty value is nil. `#` starts a
//! comment. Operations are ordered by timestamp, not by line. Large tables are read in parallel chunks.

use std::ops::Range;

use memchr::memchr;

use crate::format::assembly::parts::split_lines;
use crate::format::compact::rows::{NEVER, RowKind, Rows};
use crate::format::compact::table::{Cells, Table};
use crate::format::error::{FormatError, quote};
use crate::format::recording::Recording;
use crate::format::source::{Source, SourceLine};
use crate::format::syntax::cell::{formula_error, unmarked};
use crate::parallel;

const COLUMNS: usize = 6;
const EXPECTED: &str =
    "expected 6, separated by tabs: client, call, return (-1: never), kind (g p a r w c), key, value";

/// Returns true if a line is a row of compact TSV.
pub(crate) fn recognizes(line: &str) -> bool {
    let columns = saved_columns(line);
    // An editor may have removed the tab before an empty value. Reading the line reports that.
    (COLUMNS - 1..=COLUMNS).contains(&columns.len())
        && whole_number(columns[0]).is_some()
        && parse_kind(columns[3]).is_some()
}

/// Splits a line saved by a spreadsheet, which may quote cells and add trailing empty columns.
fn saved_columns(line: &str) -> Vec<&str> {
    let columns = line.split('\t').map(str::trim);
    let mut columns: Vec<&str> =
        columns.map(|column| column.strip_circumfix('"', '"').unwrap_or(column)).collect();
    while columns.len() > COLUMNS && columns.last() == Some(&"") {
        columns.pop();
    }
    columns
}

/// The maximum number of decimal digits guaranteed to fit in a `u64`.
const SAFE_DIGITS: usize = 19;

/// Parses an unsigned decimal integer. Rejects `u64::MAX`, which is reserved for [`NEVER`].
fn whole_number(text: &str) -> Option<u64> {
    let mut number = 0u64;
    for byte in text.bytes() {
        let digit = byte.wrapping_sub(b'0');
        if digit > 9 {
            return None;
        }
        number = number.checked_mul(10)?.checked_add(u64::from(digit))?;
    }
    (!text.is_empty() && number != NEVER).then_some(number)
}

fn parse_kind(column: &str) -> Option<RowKind> {
    let [letter] = column.as_bytes() else { return None };
    RowKind::from_letter(letter.to_ascii_lowercase())
}

/// Reads a recorded history in the compact TSV format: a row for each operation.
pub(crate) fn read(source: Source<'_>) -> Result<Recording<'_>, FormatError> {
    Ok(Recording::from_rows(source, parse_parts(source, &split_lines(source.text, source.limits.threads))?))
}

fn parse_parts<'a>(source: Source<'a>, parts: &[Range<usize>]) -> Result<Rows<'a>, FormatError> {
    let read = |number: usize| {
        let mut table = Table::new(source);
        table.error = read_rows(source, parts[number].clone(), &mut table).err();
        table
    };
    let mut tables = parallel::map_range(parts.len(), source.limits.threads, read).into_iter();
    let mut all = tables.next().expect("there is a part");
    tables.for_each(|table| all.extend(table));
    all.finish()
}

/// Reads one chunk of a table, stopping at the first error.
fn read_rows<'a>(source: Source<'a>, part: Range<usize>, table: &mut Table<'a>) -> Result<(), FormatError> {
    table.reserve(source.estimated_lines(part.clone()));
    let mut lines = source.lines_within(part);
    while let Some(line) = lines.next()? {
        table.lines = table.lines.saturating_add(1);
        match parse_row(line.text) {
            Some(cells) => table.add(line, &cells),
            None if line.text.starts_with('#') && formula_error(line.text).is_none() => {}
            None if line.text.chars().all(|c| c.is_whitespace() || c == '"') => {}
            None => table.add(line, &parse_saved_row(source, line)?),
        }
        if table.is_full() {
            break;
        }
    }
    Ok(())
}

/// The fast path for parsing a line. Returns `None` unless the line is in canonical form; see [`parse_saved_row`]. All
/// columns but the last are short, so parsing them in place is faster than searching for tabs first.
fn parse_row(line: &str) -> Option<Cells<'_>> {
    let (process, rest) = number_and_tab(line.as_bytes())?;
    let (invoked, rest) = number_and_tab(rest)?;
    let (returned, rest) = match rest {
        [b'-', b'1', b'\t', rest @ ..] => (NEVER, rest),
        _ => number_and_tab(rest)?,
    };
    let [kind, b'\t', rest @ ..] = rest else { return None };
    let kind = RowKind::from_letter(*kind)?;
    let tab = rest.iter().position(|byte| *byte == b'\t')?;
    let begin = line.len() - rest.len();
    let (key, value) = (&line[begin..begin + tab], &line[begin + tab + 1..]);
    let is_valid = invoked <= returned
        && memchr(b'\t', value.as_bytes()).is_none()
        && (kind != RowKind::Cas || value.contains(':'));
    is_valid.then_some(Cells { process, invoked, returned, kind, key: unmarked(key), value: unmarked(value) })
}

/// Parses a number and the tab after it, and returns the rest of the text.
///
/// Up to eight digits are parsed at once (Lemire, "Number parsing at a gigabyte per second", 2021).
#[inline(always)]
fn number_and_tab(text: &[u8]) -> Option<(u64, &[u8])> {
    const EACH_BYTE: u64 = u64::MAX / 0xff;
    let Some(first) = text.first_chunk() else { return long_number_and_tab(text) };
    let digits = u64::from_le_bytes(*first) ^ (EACH_BYTE * b'0' as u64);
    // The highest bit of a byte is set if the byte is greater than 9.
    let others = (digits | digits.wrapping_add(EACH_BYTE * 0x76)) & (EACH_BYTE * 0x80);
    let length = (others.trailing_zeros() / 8) as usize;
    let (1.., Some([b'\t', rest @ ..])) = (length, text.get(length..)) else {
        return long_number_and_tab(text);
    };
    let padded = digits << (64 - 8 * length);
    let pairs = (padded.wrapping_mul(10 << 8 | 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let halves = (pairs.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    Some((halves.wrapping_mul(10_000 << 32 | 1) >> 32, rest))
}

/// Like [`number_and_tab`], but parses one digit at a time.
fn long_number_and_tab(text: &[u8]) -> Option<(u64, &[u8])> {
    let mut number = 0u64;
    for (at, byte) in text.iter().enumerate() {
        match byte.wrapping_sub(b'0') {
            digit @ 0..=9 if at < SAFE_DIGITS => {
                number = number.wrapping_mul(10).wrapping_add(u64::from(digit));
            }
            _ if *byte == b'\t' && at > 0 => return Some((number, &text[at + 1..])),
            _ => {
                let end = memchr(b'\t', text)?;
                let number = whole_number(std::str::from_utf8(&text[..end]).ok()?)?;
                return Some((number, &text[end + 1..]));
            }
        }
    }
    None
}

/// The slow path for lines that [`parse_row`] rejects. Returns an error if the line is malformed.
#[cold]
fn parse_saved_row<'a>(source: Source<'_>, line: SourceLine<'a>) -> Result<Cells<'a>, FormatError> {
    let columns = saved_columns(line.text);
    let [client, call, back, kind, key, value] = columns[..] else {
        let message = format!("the line has {} columns; {EXPECTED}", columns.len());
        return Err(source.error(line.offset, message));
    };
    let at = |column: &str, message: String| source.error(line.offset_of(column), message);
    let number = |column: &str, name: &str, or_never: &str| {
        let message = || format!("the {name} is {}; expected an integer{or_never}", quote(column));
        whole_number(column).ok_or_else(|| at(column, message()))
    };
    let (process, invoked) = (number(client, "client", "")?, number(call, "call", "")?);
    let returned = if back == "-1" { NEVER } else { number(back, "return", ", or -1 if it never returned")? };
    if returned < invoked {
        return Err(at(back, format!("the return ({back}) is earlier than the call ({call})")));
    }
    let unknown = || at(kind, format!("unknown kind {}; expected one of g p a r w c", quote(kind)));
    let kind = parse_kind(kind).ok_or_else(unknown)?;
    if kind == RowKind::Cas && !value.contains(':') {
        return Err(at(value, format!("the value of the cas is {}; expected old:new", quote(value))));
    }
    Ok(Cells { process, invoked, returned, kind, key, value })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Limits;

    #[test]
    fn numbers_have_only_digits_and_the_largest_is_reserved() {
        assert_eq!(whole_number("0"), Some(0));
        assert_eq!(whole_number("0017"), Some(17));
        assert_eq!(whole_number("18446744073709551614"), Some(u64::MAX - 1));
        assert_eq!(number_and_tab(b"18446744073709551614\tx"), Some((u64::MAX - 1, &b"x"[..])));
        assert_eq!(number_and_tab(b"0000000000000000000017\t"), Some((17, &b""[..])));
        assert_eq!(number_and_tab(b"17"), None);
        for text in [
            "",
            "-1",
            "+1",
            "1a",
            "1 ",
            "/",
            ":",
            "18446744073709551615",
            "18446744073709551616",
            "99999999999999999999",
        ] {
            assert_eq!(whole_number(text), None, "{text}");
            assert_eq!(number_and_tab(format!("{text}\t").as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn eight_digits_at_once_give_the_same_as_one_by_one() {
        for (tab, changed) in (0..12).flat_map(|tab| (0..12).map(move |changed| (tab, changed))) {
            for byte in 0..=u8::MAX {
                let mut text = *b"998765432109";
                (text[tab], text[changed]) = (b'\t', byte);
                assert_eq!(number_and_tab(&text), long_number_and_tab(&text), "{text:?}");
            }
        }
    }

    /// Reads `text` in chunks that start at the given lines.
    fn read_in_parts<'a>(text: &'a str, begins: &[usize]) -> Result<Rows<'a>, FormatError> {
        let source = Source::new("t", text.as_bytes(), Limits { operations_max: 6, ..Limits::default() })?;
        let offset = |line: usize| text.split_inclusive('\n').take(line).map(str::len).sum::<usize>();
        let ends = begins.iter().skip(1).map(|line| offset(*line)).chain([text.len()]);
        let parts: Vec<_> = begins.iter().zip(ends).map(|(begin, end)| offset(*begin)..end).collect();
        parse_parts(source, &parts)
    }

    #[test]
    fn a_table_reads_the_same_in_parts() {
        let sound = "1\t5\t9\tw\tx\t1\n# x\n2\t4\t9\ta\ty\t1;\n1\t9\t-1\tr\tx\t\n3\t0\t7\tg\tz\t2;\n1\t10\t11\tp\ty\t3;\n";
        let wrong = [
            ("x\t1\t2\tr\tx\t\n", "the client is `x`"),
            ("4\t1\t2\tg\tx\t\n", "in line 1"),
            ("2\t5\t6\tr\tx\t\n", "another operation"),
            ("5\t1\t1\tr\tx\t\n6\t1\t1\tr\tx\t\n", "more than 6"),
            ("5\t1\t1\ta\tx\t;\n6\t1\n", "in line 1"),
            ("5\t1\t1\tr\tx\t\n6\t1\n", "2 columns"),
        ];
        let texts = wrong.map(|(line, cause)| (sound.to_owned() + line, cause));
        for (text, cause) in [(sound.to_owned(), "")].into_iter().chain(texts) {
            let shown = |rows: Result<Rows<'_>, FormatError>| {
                rows.map(|rows| (rows.history(), rows.keys().join(" "))).map_err(|error| error.to_string())
            };
            let whole = shown(read_in_parts(&text, &[0]));
            assert!(
                whole.as_ref().map_or_else(|error| error.contains(cause), |_| cause.is_empty()),
                "{whole:?}"
            );
            for one in 1..text.lines().count() {
                for other in one..text.lines().count() {
                    assert_eq!(shown(read_in_parts(&text, &[0, one, other])), whole, "{text}");
                }
            }
        }
    }
}
