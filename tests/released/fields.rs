//! Lists every field and variant that serde reads, so that a change of a stored format shows as a change of a snapshot.

use crate::project::tidy::{code, sources};

/// The crates whose types reach stored files.
const CRATES: [&str; 8] = [
    "harness/report",
    "harness/soak",
    "checker/src",
    "workloads/src",
    "harness/model",
    "harness/engine",
    "harness/explore",
    "harness/pipeline",
];

/// Returns the names and serde attributes of an item on one line, given rustfmt's layout. Types are left out.
fn outline(lines: &[&str]) -> String {
    let text: Vec<&str> =
        lines.iter().map(|line| line.trim()).filter(|line| !line.starts_with("//")).collect();
    let (text, mut words) = (text.join(" "), Vec::new());
    let (mut rest, mut depth) = (text.as_str(), 0);
    while let Some(letter) = rest.chars().next() {
        let end = match letter {
            '#' => rest.find("] ").expect("an attribute ends") + 1,
            _ => rest
                .find(|other: char| !other.is_alphanumeric() && other != '_')
                .unwrap_or(rest.len())
                .max(letter.len_utf8()),
        };
        let (word, before) = (&rest[..end], text[..text.len() - rest.len()].trim_end());
        rest = &rest[end..];
        let is_field = rest.starts_with(": ");
        let is_name = before.ends_with("struct") || before.ends_with("enum");
        depth += i32::from("(<{".contains(letter)) - i32::from(")>}".contains(letter));
        let is_variant =
            depth == 1 && letter.is_uppercase() && before.ends_with(['{', ',', ']']) && before.contains('{');
        if word.starts_with("#[serde") || letter.is_alphabetic() && (is_field || is_name || is_variant) {
            words.push(word);
        }
    }
    let name = words.iter().position(|word| !word.starts_with('#')).expect("an item has a name");
    format!("{}: {}", words.remove(name), words.join(" "))
}

/// A diff that removes or renames anything needs a `serde(alias)` or a migration, and a fixture that shows it.
#[test]
fn stored_fields_and_variants_keep_their_names() {
    let mut outlines = Vec::new();
    let is_stored =
        |name: &str| CRATES.iter().any(|start| name.starts_with(start)) && !name.contains("tests");
    for (_, text) in sources().iter().filter(|(name, _)| is_stored(name)) {
        let code = code(text);
        let lines: Vec<&str> = code.lines().collect();
        let derives = |line: &str| {
            !line.contains("use ") && (line.contains("Deserialize,") || line.contains("Deserialize)"))
        };
        for (at, _) in lines.iter().enumerate().filter(|(_, line)| derives(line)) {
            let start = at
                + lines[at..].iter().position(|line| line.ends_with(")]")).expect("the end of the list")
                + 1;
            let is_head = |line: &&&str| {
                !line.trim().starts_with("//") && (line.contains("struct ") || line.contains("enum "))
            };
            let head = lines[start..].iter().find(is_head).expect("an item");
            let closing = format!("{}}}", &head[..head.len() - head.trim_start().len()]);
            let is_last = |line: &&str| *line == closing || line == head && line.ends_with([';', '}']);
            let end = start + lines[start..].iter().position(is_last).expect("the end of the item");
            outlines.push(outline(&lines[start..=end]));
        }
    }
    outlines.sort();
    insta::assert_snapshot!(outlines.join("\n"));
}
