//! Fits text to the width of the terminal. Text that goes to a file or a pipe is never changed.

use std::io;

use terminal_size::{Width, terminal_size_of};

/// The additional indentation of a continued line that has no columns.
const CONTINUATION_INDENT: usize = 2;

/// Returns the width of the terminal that shows messages, or `None` if stderr is not a terminal.
pub(crate) fn stderr_columns() -> Option<usize> {
    terminal_size_of(io::stderr()).map(|(Width(columns), _)| columns.into())
}

/// Returns the width of the terminal that shows results, or `None` if stdout is not a terminal.
pub(crate) fn stdout_columns() -> Option<usize> {
    terminal_size_of(io::stdout()).map(|(Width(columns), _)| columns.into())
}

/// Breaks the lines of `text` that are wider than `columns` at spaces.
///
/// A word, such as a path, and a command in backticks stay on one line even if they do not fit, so that they can be copied.
pub(crate) fn fitted(text: &str, columns: Option<usize>) -> String {
    let Some(columns) = columns else { return text.to_owned() };
    text.split('\n').map(|line| fitted_line(line, columns)).collect::<Vec<_>>().join("\n")
}

fn fitted_line(line: &str, columns: usize) -> String {
    let indent = hanging_indent(line, columns / 2);
    let mut is_quoted = false;
    let words = line.split_inclusive(|character| {
        is_quoted ^= character == '`';
        character == ' ' && !is_quoted
    });
    let (mut text, mut used) = (String::new(), 0);
    for word in words {
        let length = word.trim_end().chars().count();
        if length > 0 && used > indent && used + length > columns {
            text.truncate(text.trim_end().len());
            text.push('\n');
            text += &" ".repeat(indent);
            used = indent;
        }
        text += word;
        used += word.chars().count();
    }
    text
}

/// Returns the position at which a line continues: below its last column, which follows two spaces, or else indented.
fn hanging_indent(line: &str, indent_max: usize) -> usize {
    let start: Vec<char> = line.chars().take(indent_max).collect();
    let margin = start.iter().take_while(|character| **character == ' ').count();
    let gap = start.windows(3).rposition(|three| three[..2] == [' ', ' '] && three[2] != ' ');
    match gap.map(|gap| gap + 2) {
        Some(column) if column > margin => column,
        _ => margin + CONTINUATION_INDENT,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_continues_below_its_last_column() {
        let text =
            "warning: no seed failed with this cause\n  next    To look for other bugs, list this one\n";
        let expected = "warning: no seed failed with\n  this cause\n  next    To look for other\n          bugs, list this one\n";
        assert_eq!(fitted(text, Some(30)), expected);
        assert_eq!(fitted(text, None), text);
    }

    #[test]
    fn paths_and_quoted_commands_stay_whole() {
        let path = "  report:  results/append/20260301T120000Z-paxos-0x3f2a/report.html";
        assert_eq!(fitted(path, Some(30)), path);
        assert_eq!(
            fitted("or try `squall run --seed 7` now", Some(20)),
            "or try\n  `squall run --seed 7`\n  now"
        );
    }

    #[test]
    fn no_width_loses_a_word() {
        let text = "      7 ms  n1 répond à `x  y\n\n  a";
        for columns in 1..40 {
            assert!(fitted(text, Some(columns)).split_whitespace().eq(text.split_whitespace()), "{columns}");
        }
    }
}
