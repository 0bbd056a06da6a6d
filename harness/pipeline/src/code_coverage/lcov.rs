//! Writes code coverage as an lcov tracefile, whose format `man geninfo` describes.
//!
//! A breakpoint is removed at its first hit, so every count is 0 or 1.

use std::collections::BTreeMap;

use squall_model::code_coverage::{CodeCoverage, CoveredFile};

/// Returns the tracefile, with one record for each source file of each executable.
pub(super) fn text(coverage: &CodeCoverage) -> String {
    let files =
        coverage.executables.iter().flat_map(|one| one.files.iter().map(move |file| (&one.name, file)));
    files.flat_map(|(executable, file)| record(executable, file)).map(|line| line + "\n").collect()
}

/// Returns the lines of a record. Tools ignore a file without lines, so an executable without line information stands in
/// for its source, with one line per function.
fn record(executable: &str, file: &CoveredFile) -> Vec<String> {
    let functions =
        || (1..).zip(&file.functions).map(|(nth, function)| (function.line.unwrap_or(nth), function));
    let lines: BTreeMap<u32, bool> = match file.path {
        Some(_) => file.lines.clone(),
        None => functions().map(|(line, function)| (line, function.has_run)).collect(),
    };
    let path = file.path.as_deref().unwrap_or(executable).replace(char::is_control, " ");
    // A comma would end the name.
    let field = |name: &str| name.replace(char::is_control, " ").replace(',', ";");
    let mut record = vec![format!("SF:{path}")];
    record.extend(functions().map(|(line, function)| format!("FN:{line},{}", field(&function.name))));
    record.extend(
        file.functions.iter().map(|one| format!("FNDA:{},{}", u8::from(one.has_run), field(&one.name))),
    );
    record.push(format!("FNF:{}", file.functions.len()));
    record.push(format!("FNH:{}", file.functions.iter().filter(|function| function.has_run).count()));
    record.extend(lines.iter().map(|(line, has_run)| format!("DA:{line},{}", u8::from(*has_run))));
    record.push(format!("LF:{}", lines.len()));
    record.push(format!("LH:{}", lines.values().filter(|has_run| **has_run).count()));
    record.push("end_of_record".into());
    record
}
