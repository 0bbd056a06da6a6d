//! Enforces the layering of `src/format`: a file may import only from lower layers.

use std::fs;
use std::path::Path;

/// The layers, lowest first. Each directory has its own list of layers.
const LAYERS: [&[&str]; 11] = [
    &["error functions kept_record keys limits outcomes raw"],
    &["catalog clock key_value operation_table session_table source surroundings", "ambiguity"],
    &["compact/rows", "compact/table"],
    &["recording"],
    &["documents/entries", "documents/meaning", "documents/versions"],
    &[
        "syntax/brackets syntax/datum syntax/digits syntax/points syntax/values",
        "syntax/edn syntax/json syntax/times",
        "syntax/cell",
        "syntax/tokens",
    ],
    &[
        "assembly/event_times assembly/events assembly/sessions",
        "assembly/independent_keys assembly/parts assembly/processes",
        "assembly/event_survey assembly/intervals",
        "assembly/pairing",
        "assembly/event_stream",
    ],
    &[
        "exact fields/record",
        "fields/names",
        "fields/columns fields/failed_writes fields/texts fields/words",
        "fields/conventions fields/outcome fields/write_results remedies",
        "fields/outcome_log fields/profile",
        "fields/view",
        "fields/empty_texts fields/line_order fields/open_invocations fields/read_values",
        "fields/plan fields/results fields/survey fields/unused",
        "fields/completion",
        "fields/drafts",
        "fields/numbered fields/precedent",
        "fields/kept fields/mapping",
        "fields/planned",
        "fields/records",
    ],
    &[
        "readers/cobra readers/dbcop readers/edn readers/jepsen_log readers/json_flat readers/json_objects readers/porcupine_events",
        "readers/enum_layout",
        "readers/json_enums",
        "readers/json_records readers/session_text readers/spreadsheet readers/tsv",
        "readers/json",
    ],
    &["writers/event", "writers/edn writers/json_lines writers/tsv", "writers/convert"],
    &["assembly/mod compact/mod documents/mod fields/mod readers/mod syntax/mod writers/mod", "mod"],
];

/// Returns the layer index of a file. A name that is not a file refers to an export of a `mod.rs`.
fn height(file: &str) -> Option<usize> {
    LAYERS.concat().iter().position(|layer| layer.split(' ').any(|name| name == file))
}

/// Returns the paths that a file imports from its module, such as `syntax/cell` or `source/Source`.
fn imports(file: &str, text: &str) -> Vec<String> {
    let directory = file
        .rsplit_once('/')
        .filter(|(_, name)| *name != "mod")
        .map_or(String::new(), |(it, _)| format!("{it}/"));
    let code = text
        .split("#[cfg(test)]")
        .next()
        .unwrap()
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let code: String = code.collect::<String>().replace("::", "/");
    let mut found = Vec::new();
    for (prefix, base) in [("super/", directory.as_str()), ("crate/format/", "")] {
        for rest in code.split(prefix).skip(1) {
            let (path, rest) =
                rest.split_at(rest.find(|c: char| !c.is_alphanumeric() && !"_/".contains(c)).unwrap());
            let group = rest.strip_prefix('{').and_then(|group| group.split('}').next()).unwrap_or("");
            found.extend(group.split(',').map(|item| format!("{base}{path}{}", item.trim())));
        }
    }
    found
}

/// Returns the imports in a file that are not from a lower layer.
fn upward(file: &str, text: &str) -> Vec<String> {
    let Some(own) = height(file) else { return vec![format!("{file} belongs to no layer")] };
    let goes_up = |path: &String| {
        let mut ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]);
        ends.find_map(|end| height(&path[..end])).is_none_or(|height| height >= own)
    };
    imports(file, text).into_iter().filter(goes_up).map(|path| format!("{file} imports {path}")).collect()
}

#[test]
fn files_import_only_from_layers_below() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/format");
    let (mut directories, mut wrong, mut files) = (vec![root.clone()], Vec::new(), 0);
    while let Some(directory) = directories.pop() {
        for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                directories.push(path);
                continue;
            }
            if path.extension().is_none_or(|extension| extension != "rs") {
                continue;
            }
            let file =
                path.strip_prefix(&root).unwrap().with_extension("").to_str().unwrap().replace('\\', "/");
            wrong.extend(upward(&file, &fs::read_to_string(&path).unwrap()));
            files += 1;
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert_eq!(
        files,
        LAYERS.concat().join(" ").split(' ').count(),
        "a layer names a file that does not exist"
    );
}

#[test]
fn an_upward_import_is_found_however_it_is_written() {
    for line in [
        "use super::cell;",
        "use super::{datum, cell};",
        "fn f() { crate::format::fields::view::g() }",
        "use crate::format::Format;",
    ] {
        assert_eq!(upward("syntax/json", line).len(), 1, "{line}");
    }
    assert_eq!(
        upward("syntax/json", "use super::datum::{Datum, is_zero};\nuse crate::format::source::Source;"),
        [""; 0]
    );
}
