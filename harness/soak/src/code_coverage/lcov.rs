//! Writes code coverage as an lcov tracefile, whose format `man geninfo` describes.
//!
//! A breakpoint is removed at its first hit, so every count is 0 or 1. `genhtml` requires that a function has run if
//! and only if one of its lines has. By default it extends a function to the next one, over any that exist only inlined.

use std::collections::{BTreeMap, BTreeSet};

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
    let mut functions: Vec<_> =
        (1..).zip(&file.functions).map(|(nth, function)| (function.line.unwrap_or(nth), function)).collect();
    let mut lines: BTreeMap<u32, bool> = match file.path {
        Some(_) => file.lines.clone(),
        None => functions.iter().map(|(line, function)| (*line, function.has_run)).collect(),
    };
    lines.extend(functions.iter().filter(|(_, function)| function.has_run).map(|(line, _)| (*line, true)));
    // The first line of a closure runs when it is created. The format cannot say that it was never called.
    functions.retain(|(line, function)| function.has_run || lines.get(line) != Some(&true));
    let starts: BTreeSet<u32> = functions.iter().map(|(line, _)| *line).collect();
    let path = file.path.as_deref().unwrap_or(executable).replace(char::is_control, " ");
    // A comma would end the name.
    let field = |name: &str| name.replace(char::is_control, " ").replace(',', ";");
    let mut record = vec![format!("SF:{path}")];
    for (start, function) in &functions {
        let next_start = starts.range(start..).nth(1).copied().unwrap_or(u32::MAX);
        let inlined = lines.range(*start..next_start).find(|(_, has_run)| **has_run && !function.has_run);
        // lcov 1 cannot read an end line, so there is one only where it is needed.
        let end = inlined.map(|(line, _)| format!("{},", line - 1)).unwrap_or_default();
        record.push(format!("FN:{start},{end}{}", field(&function.name)));
    }
    record.extend(
        functions.iter().map(|(_, one)| format!("FNDA:{},{}", u8::from(one.has_run), field(&one.name))),
    );
    record.push(format!("FNF:{}", functions.len()));
    record.push(format!("FNH:{}", functions.iter().filter(|(_, function)| function.has_run).count()));
    record.extend(lines.iter().map(|(line, has_run)| format!("DA:{line},{}", u8::from(*has_run))));
    record.push(format!("LF:{}", lines.len()));
    record.push(format!("LH:{}", lines.values().filter(|has_run| **has_run).count()));
    record.push("end_of_record".into());
    record
}
