//! Parses the Go runtime's function table, which is present even in stripped binaries.

use std::borrow::Cow;
use std::ops::Range;

use object::{Object, ObjectSection};

/// The positions of a function record's 32-bit fields, which follow its entry address.
const NAME: u64 = 0;
const FILE_VALUES: u64 = 4;
const LINE_VALUES: u64 = 5;
const UNIT: u64 = 7;
/// The offsets of the address of the first Go function: in the table's header, and from Go 1.26 on in the module data.
const TEXT_IN_HEADER: u64 = 3 * 8;
const TEXT_IN_MODULE: u64 = 22 * 8;
/// The offset of the header's byte that gives the unit of code lengths.
const QUANTUM_IN_HEADER: u64 = 6;

/// The section `.gopclntab`, and the offsets of its parts.
#[derive(Debug, Default)]
pub(crate) struct GoTable<'a> {
    bytes: &'a [u8],
    names: u64,
    /// The file lists of the compilation units. Before Go 1.16, there is a single list after the index.
    units: Option<u64>,
    paths: u64,
    values: u64,
    index: u64,
    records: u64,
    /// The size of an address in the index, and the address to which it is relative.
    width: u64,
    base: u64,
}

#[derive(Debug)]
pub(crate) struct GoFunction<'a> {
    pub(crate) addresses: Range<u64>,
    pub(crate) name: Cow<'a, str>,
    /// The offset of the function's fields in the table.
    fields: u64,
}

impl<'a> GoTable<'a> {
    /// Returns the table of a Go executable, or `None` for any other file.
    pub(crate) fn of(object: &impl Object<'a>) -> Option<Self> {
        let names = [".gopclntab", ".data.rel.ro.gopclntab"];
        let section = names.into_iter().find_map(|name| object.section_by_name(name))?;
        // An external linker puts C code first, so Go's code need not begin with the section.
        let text = || {
            let module = object.section_by_name(".go.module");
            let of_module = module.and_then(|module| pointer(object, &module, TEXT_IN_MODULE));
            let stored = of_module.or_else(|| pointer(object, &section, TEXT_IN_HEADER));
            stored.or_else(|| Some(object.section_by_name(".text")?.address()))
        };
        Self::new(section.data().ok()?, text)
    }

    /// Parses the header. `text` returns the address of the first Go function, which is needed from Go 1.18 on.
    fn new(bytes: &'a [u8], text: impl FnOnce() -> Option<u64>) -> Option<Self> {
        let plain = Self { bytes, index: 16, width: 8, ..Self::default() };
        let word = |nth: u64| plain.number(8 * nth, 8);
        let (first, width, base) = match plain.number(0, 4)? {
            0xffff_fffb => return Some(plain),
            0xffff_fffa => (3, 8, 0),
            0xffff_fff0 | 0xffff_fff1 => (4, 4, text()?),
            _ => return None,
        };
        let [names, units, paths, values, index] = [0, 1, 2, 3, 4].map(|nth| word(first + nth));
        let (names, paths, values, index) = (names?, paths?, values?, index?);
        Some(Self { bytes, names, units, paths, values, index, records: index, width, base })
    }

    fn number(&self, at: u64, bytes: u64) -> Option<u64> {
        let field = self.bytes.get(at as usize..at.checked_add(bytes)? as usize)?;
        Some(field.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    /// Returns element `nth` of the array of 32-bit numbers at `start`.
    fn element(&self, start: u64, nth: u64) -> Option<u64> {
        self.number(start.checked_add(nth.checked_mul(4)?)?, 4)
    }

    fn string(&self, part: u64, offset: u64) -> Option<Cow<'a, str>> {
        let rest = self.bytes.get(part.checked_add(offset)? as usize..)?;
        rest.split(|byte| *byte == 0).next().map(String::from_utf8_lossy)
    }

    /// Returns a field of the index, in which addresses and record offsets alternate.
    fn index_field(&self, nth: u64) -> Option<u64> {
        self.number(self.index.checked_add(nth.checked_mul(self.width)?)?, self.width)
    }

    /// Returns the functions in the order of their addresses, or `None` if the table is corrupt.
    pub(crate) fn functions(&self) -> Option<Vec<GoFunction<'a>>> {
        let function = |nth: u64| {
            let address = |nth: u64| self.base.checked_add(self.index_field(2 * nth)?);
            let fields = self.records.checked_add(self.index_field(2 * nth + 1)?)?.checked_add(self.width)?;
            let name = self.string(self.names, self.element(fields, NAME)?)?;
            Some(GoFunction { addresses: address(nth)?..address(nth + 1)?, name, fields })
        };
        (0..self.number(8, 8)?).map(function).collect()
    }

    /// Returns the addresses at which a function's line number changes, each with the new number.
    pub(crate) fn line_numbers(&self, function: &GoFunction<'_>) -> Option<Vec<(u64, i64)>> {
        self.decode(function, LINE_VALUES)
    }

    /// Returns the addresses at which a function's source file changes, each with the new path.
    pub(crate) fn files(&self, function: &GoFunction<'_>) -> Option<Vec<(u64, Cow<'a, str>)>> {
        let list = match self.units {
            Some(units) => units.checked_add(4 * self.element(function.fields, UNIT)?)?,
            None => {
                let fields = self.number(8, 8)?.checked_mul(2)?.checked_add(1)?;
                self.element(self.index.checked_add(fields.checked_mul(self.width)?)?, 0)?
            }
        };
        let path = |number: i64| self.string(self.paths, self.element(list, number.try_into().ok()?)?);
        let rows = self.decode(function, FILE_VALUES)?.into_iter();
        Some(rows.map(|(address, number)| (address, path(number).unwrap_or_default())).collect())
    }

    /// Decodes pairs of varints: the zigzag-encoded change of a value, and the length of the code that has that value.
    fn decode(&self, function: &GoFunction<'_>, field: u64) -> Option<Vec<(u64, i64)>> {
        let offset = self.element(function.fields, field)?;
        let mut rest = self.bytes.get(self.values.checked_add(offset)? as usize..)?;
        let mut varint = || {
            let bytes = rest.split_off(..=rest.iter().take(5).position(|byte| *byte < 0x80)?)?;
            Some(bytes.iter().rfold(0, |number, byte| number << 7 | i64::from(byte & 0x7f)))
        };
        let (mut rows, mut address, mut value) = (Vec::new(), function.addresses.start, -1_i64);
        while offset != 0 && address < function.addresses.end {
            let change = varint()?;
            if change == 0 && !rows.is_empty() {
                break;
            }
            value = value.checked_add((change >> 1) ^ -(change & 1))?;
            rows.push((address, value));
            address = address.checked_add(varint()? as u64 * self.number(QUANTUM_IN_HEADER, 1)?)?;
        }
        Some(rows)
    }
}

/// Reads a pointer at an offset in a section. In a position-independent executable, only its relocation may have it.
fn pointer<'a>(object: &impl Object<'a>, section: &impl ObjectSection<'a>, offset: u64) -> Option<u64> {
    let stored = u64::from_le_bytes(*section.data().ok()?.get(offset as usize..)?.first_chunk()?);
    let relocated = || {
        let mut relocations = object.dynamic_relocations()?;
        let (_, relocation) =
            relocations.find(|(address, _)| *address == section.address().wrapping_add(offset))?;
        Some(relocation.addend() as u64)
    };
    Some(stored).filter(|address| *address != 0).or_else(relocated)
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
        for bytes in [&table[..], &table[..20]] {
            assert!(GoTable::new(bytes, || Some(0)).and_then(|table| table.functions()).is_none());
        }
    }
}
