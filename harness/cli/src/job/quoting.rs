//! Writes a user's text into shell scripts and YAML files, so that no shell or scheduler interprets it.

use std::fmt::Write;

use squall_engine::trial::shell_quote;

/// Quotes `text` as one shell word.
///
/// Schedulers read a script before the shell does: GitHub expands `${{`, Kubernetes expands `$(` and `$$`, and `sbatch`
/// rejects CR LF. An empty string between the two characters hides them from the scheduler, and the shell removes it.
pub(super) fn shell_word(text: &str) -> String {
    shell_quote(text).replace('$', "$''").replace('\r', "\r''")
}

/// Returns shell commands that stop a script unless it has these variables. Each begins with a line break.
pub(super) fn require_variables<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().map(|name| format!("\n: \"${{{name}:?the job needs this secret}}\"")).collect()
}

/// Returns true if YAML parsers may reject this character, or take it for a line break, unless it is escaped.
fn needs_escape(letter: char) -> bool {
    letter.is_control() || ['\u{2028}', '\u{2029}', '\u{feff}', '\u{fffe}', '\u{ffff}'].contains(&letter)
}

/// Returns `text` as a YAML string in double quotes, on one line.
pub(super) fn yaml_string(text: &str) -> String {
    let mut quoted = String::from('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' => quoted.extend(['\\', letter]),
            '\n' => quoted.push_str("\\n"),
            _ if needs_escape(letter) => {
                write!(quoted, "\\u{:04x}", u32::from(letter)).expect("a string grows")
            }
            _ => quoted.push(letter),
        }
    }
    quoted + "\""
}

/// Returns `text` as a YAML block whose lines start in column `indent`, or in quotes if a block would change it.
pub(super) fn yaml_block(text: &str, indent: usize) -> String {
    let is_plain = |body: &&str| {
        body.starts_with(|first: char| !first.is_whitespace())
            && body.ends_with(|last: char| !last.is_whitespace())
            && body.chars().all(|letter| "\n\t".contains(letter) || !needs_escape(letter))
    };
    let Some(body) = text.strip_suffix('\n').filter(is_plain) else { return yaml_string(text) };
    let indented = |line: &str| if line.is_empty() { "\n".into() } else { format!("\n{:indent$}{line}", "") };
    format!("|{}", body.split('\n').map(indented).collect::<String>())
}

/// Replaces each `@NAME@` in `template` with its value. Values are not searched for further names.
pub(super) fn fill(template: &str, values: &[(&str, &dyn std::fmt::Display)]) -> String {
    let (mut filled, mut rest) = (String::new(), template);
    while let Some((before, after)) = rest.split_once('@') {
        filled += before;
        let found = values
            .iter()
            .find_map(|(name, value)| Some((value, after.strip_prefix(name)?.strip_prefix('@')?)));
        filled += &found.map_or_else(|| "@".into(), |(value, _)| value.to_string());
        rest = found.map_or(after, |(_, remainder)| remainder);
    }
    filled + rest
}
