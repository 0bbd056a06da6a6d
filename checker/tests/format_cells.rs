//! Cells keep their text when they are borrowed from the source, and each column keeps its time notation.

use squall_checker::format::{Columns, Format, Limits, read_with_columns};

use crate::common::{Random, cases};

/// Returns the keys of a table's operations, or `None` if the table is rejected.
fn keys(text: &str) -> Option<Vec<String>> {
    let read = read_with_columns(
        "history.csv",
        text.as_bytes(),
        Some(Format::CSV),
        Limits::default(),
        &Columns::default(),
    );
    Some(read.ok()?.operations().map(|raw| raw.key.as_deref().unwrap_or_default().to_owned()).collect())
}

#[test]
fn cells_are_split_as_by_the_csv_crate() {
    let pieces = ["a", "é", " ", "\"", "\"", "\"\"", ",", "\nread,1,2,", "\r\nread,1,2,"];
    for number in cases(2_000) {
        let random = &mut Random(number);
        let cells: String = (0..random.below(8)).map(|_| pieces[random.pick(pieces.len())]).collect();
        let text = format!("op,start,end,key\nread,1,2,{cells}");
        let reader = csv::ReaderBuilder::new().flexible(true).from_reader(text.as_bytes());
        let rows: Vec<_> = reader.into_records().map(Result::unwrap).collect();
        let has_surplus = rows.iter().any(|row| row.iter().skip(4).any(|cell| !cell.trim().is_empty()));
        let keys = keys(&text);
        assert_eq!(keys.as_ref().map(Vec::len), (!has_surplus).then_some(rows.len()), "{text:?}");
        for (key, row) in keys.iter().flatten().zip(&rows) {
            // A cell that still starts with a quote is then parsed as a string literal.
            assert!(key == row[3].trim() || row[3].trim().starts_with('"'), "{key:?} in {text:?}");
        }
    }
}

/// Returns why a table is rejected.
fn rejection(text: &str) -> Option<String> {
    let read = read_with_columns("h.csv", text.as_bytes(), None, Limits::default(), &Columns::default());
    read.err().map(|error| error.to_string())
}

#[test]
fn a_point_that_may_separate_thousands_is_rejected_with_both_remedies() {
    for (rows, number) in [
        ("write;x;1;100;150\nread;x;1;2.200;2.250", "2.200"),
        ("write;x;1;950;1.000", "1.000"),
        ("write;1.5;2.5;100;150\nread;1.5;2.5;2.200;2.250", "2.200"),
        ("write;x;1;100,5;150\nread;x;1;2.000;3.000", "2.000"),
        ("write;x;1;100 ms;150 ms\nread;x;1;2.200 ms;2.250 ms", "2.200 ms"),
        ("write;x;1;1;2\nwrite;x;1.000;3;4", "1.000"),
        ("write;1;5;1;2\nread;1.000;5;3;4", "1.000"),
    ] {
        for separator in [";", "\t", "|"] {
            let table = format!("op;key;value;start;end\n{rows}\n").replace(';', separator);
            let message = rejection(&table).expect(&table);
            assert!(message.contains(&format!("the point in {number} may separate thousands")), "{message}");
            let (grouped, decimal) = (number.replace('.', ""), format!("{}0{}", &number[..5], &number[5..]));
            assert!(message.contains(&grouped) && message.contains(&decimal), "{message}");
            assert!(rejection(&table.replace('.', "")).is_none(), "{table}");
            let answered = rejection(&table.replace(number, &decimal)).unwrap_or_default();
            assert!(!answered.contains("thousands"), "{answered}");
        }
    }
}

#[test]
fn other_thousands_separators_in_times_are_named_as_the_cause() {
    for time in ["2,200", "2\u{a0}200", "2'200", "1.002.200", "2.200,5"] {
        let message = rejection(&format!("op;value;start;end\nread;1;100;{time}\n")).expect(time);
        assert!(message.contains("without thousands separators"), "{message}");
    }
}

#[test]
fn a_point_is_decimal_if_the_table_shows_that_or_if_only_the_scale_depends_on_it() {
    for rows in [
        "write,x,1,0,1.100\nread,x,1,2.200,12.250",
        "write,x,1,1,1.5\nread,x,1,2.200,3",
        "write,x,1,0.125,1\nread,x,1,2.200,3",
        "write,x,1,1,2.200\nread,x,1,2000,3000",
        "write,x,1,50µs,1.032ms",
        "write,10.100.1.1,1,1,2\nread,7,1,3,4",
    ] {
        assert_eq!(rejection(&format!("op,key,value,start,end\n{rows}\n")), None, "{rows}");
    }
}

#[test]
fn mixed_time_notations_are_rejected_in_every_row() {
    for count in 1..100 {
        let numbers = format!("op,start,end\n{}", "read,1,2\n".repeat(count));
        assert!(keys(&numbers).is_some());
        assert_eq!(
            keys(&(numbers + "read,2026-01-02T10:00:00Z,2026-01-02T10:00:01Z")),
            None,
            "after {count} rows"
        );
    }
}
