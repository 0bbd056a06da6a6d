//! Reads source lines from an executable's DWARF sections, which C, C++ and Rust compilers write with `-g`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use gimli::{Dwarf, EndianSlice, FileEntry, LineProgramHeader, LittleEndian, Unit};
use object::{Object, ObjectSection};
use squall_model::rust_symbols::is_standard_library;

use super::lines::{LineTable, Scope, SourceLine};

/// Parts of the paths of system headers, and of those of Cargo dependencies.
const SYSTEM_PATHS: [&str; 2] = ["/usr/include/", "/usr/lib/"];
const LIBRARY_PATHS: [&str; 2] = ["cargo/registry/", "cargo/git/"];
/// The largest line table that is read. It has about a million basic blocks.
const TABLE_BYTES_MAX: u64 = 16 << 20;

type Bytes<'a> = EndianSlice<'a, LittleEndian>;

/// Returns the lines of the files in `scope`, or `None` if its line table is missing, compressed, corrupt or too large.
pub(super) fn read<'a>(object: &impl Object<'a>, scope: Scope) -> Option<LineTable> {
    object.section_by_name(".debug_line").filter(|section| section.size() <= TABLE_BYTES_MAX)?;
    let dwarf = Dwarf::load(|id| {
        let Some(section) = object.section_by_name(id.name()) else { return Ok(Bytes::default()) };
        match section.compressed_data() {
            Ok(data) if data.format == object::CompressionFormat::None => {
                Ok(Bytes::new(data.data, LittleEndian))
            }
            _ => Err(()),
        }
    });
    let (dwarf, mut table) = (dwarf.ok()?, LineTable::default());
    let mut headers = dwarf.units();
    while let Some(header) = headers.next().ok()? {
        add_unit(&mut table, &dwarf, &dwarf.unit(header).ok()?, scope).ok()?;
    }
    Some(table.sorted())
}

fn add_unit(
    table: &mut LineTable,
    dwarf: &Dwarf<Bytes<'_>>,
    unit: &Unit<Bytes<'_>>,
    scope: Scope,
) -> gimli::Result<()> {
    let Some(program) = unit.line_program.clone() else { return Ok(()) };
    let (mut rows, mut files, mut sequence) = (program.rows(), BTreeMap::new(), Vec::new());
    while let Some((header, row)) = rows.next_row()? {
        let file = *files.entry(row.file_index()).or_insert_with(|| {
            let path = path_of(dwarf, unit, header, row.file(header)?)?;
            let is_among = |parts: &[&str]| parts.iter().any(|part| path.contains(part));
            let is_foreign = is_among(&SYSTEM_PATHS)
                || is_standard_library(&path)
                || scope == Scope::Own && is_among(&LIBRARY_PATHS);
            (!is_foreign).then(|| table.file(&path))
        });
        let line =
            file.zip(row.line()).map(|(file, number)| SourceLine { file, number: number.get() as u32 });
        sequence.push((row.address(), line));
        if row.end_sequence() {
            // The linker moves the rows of a discarded function to address 0.
            if sequence[0].0 != 0 {
                // Rows at the end address would apply to whatever code follows.
                table.rows.extend(sequence.iter().filter(|(address, _)| *address < row.address()));
                table.rows.push((row.address(), None));
            }
            sequence.clear();
        }
    }
    Ok(())
}

fn path_of(
    dwarf: &Dwarf<Bytes<'_>>,
    unit: &Unit<Bytes<'_>>,
    header: &LineProgramHeader<Bytes<'_>>,
    file: &FileEntry<Bytes<'_>>,
) -> Option<String> {
    let string = |value| dwarf.attr_string(unit, value).ok();
    // Directory 0 is the compilation directory itself.
    let directory = file.directory(header).filter(|_| file.directory_index() != 0).and_then(string);
    let parts = [unit.comp_dir, directory, Some(string(file.path_name())?)];
    let path: PathBuf = parts.into_iter().flatten().map(|part| part.to_string_lossy().into_owned()).collect();
    Some(path.components().collect::<PathBuf>().to_string_lossy().into_owned())
}
