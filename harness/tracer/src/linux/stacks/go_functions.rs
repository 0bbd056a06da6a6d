//! Parses the Go runtime's function table, which is present even in stripped binaries.

use std::ops::Range;

/// Returns the address range and name of each function in `.gopclntab`. `text` is the address of the `.text` section.
pub(crate) fn read(table: &[u8], text: u64) -> Option<Vec<(Range<u64>, String)>> {
    let number = |at: u64, bytes: u64| {
        let field = table.get(at as usize..at.checked_add(bytes)? as usize)?;
        Some(field.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
    };
    let word = |index: u64| number(8 * index, 8);
    // The offsets of the names, index and records; the width of an index field; and the base address.
    let (names, index, records, width, base) = match number(0, 4)? {
        0xffff_fffb => (0, 16, 0, 8, 0),
        0xffff_fffa => (word(3)?, word(7)?, word(7)?, 8, 0),
        0xffff_fff0 | 0xffff_fff1 => {
            (word(4)?, word(8)?, word(8)?, 4, word(3).filter(|start| *start != 0).unwrap_or(text))
        }
        _ => return None,
    };
    let function = |nth: u64| {
        let field = |offset: u64| number(index.checked_add((2 * nth + offset) * width)?, width);
        let name = names.checked_add(number(records.checked_add(field(1)?)?.checked_add(width)?, 4)?)?;
        let name = table.get(name as usize..)?.split(|byte| *byte == 0).next()?;
        Some((
            base.checked_add(field(0)?)?..base.checked_add(field(2)?)?,
            String::from_utf8_lossy(name).into(),
        ))
    };
    (0..word(1)?).map(function).collect()
}

/// Returns true for a Go standard library function, such as `net/http.Serve`. Other import paths start with a domain
/// name.
pub(crate) fn is_of_standard_library(name: &str) -> bool {
    let name = without_type_arguments(name);
    match name.split_once('/') {
        Some((first, _)) => !first.contains('.') || name.starts_with("golang.org/x/"),
        None => !name.starts_with("main."),
    }
}

/// Strips the leading import path from a function name.
pub(crate) fn short_name(name: &str) -> &str {
    &name[without_type_arguments(name).rfind('/').map_or(0, |slash| slash + 1)..]
}

fn without_type_arguments(name: &str) -> &str {
    name.split('[').next().unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_show_their_package() {
        let own = "example.org/store/wal.(*Log[a/b.T]).sync";
        assert_eq!((short_name(own), is_of_standard_library(own)), ("wal.(*Log[a/b.T]).sync", false));
        let standard =
            ["runtime.mcall", "internal/poll.(*FD).Fsync", "main.serve"].map(is_of_standard_library);
        assert_eq!(standard, [true, true, false]);
    }

    #[test]
    fn a_corrupt_table_has_no_functions() {
        let table = [[0xf1, 0xff, 0xff, 0xff, 0, 0, 1, 8].as_slice(), &[0xff; 72]].concat();
        assert_eq!((read(&table, 0), read(&table[..20], 0)), (None, None));
    }
}
