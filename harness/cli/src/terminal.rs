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
/// The following stay on one line even if they do not fit:
/// - a word, such as a path, a command in backticks, and an indented `squall` command, so that they can be copied;
/// - a line that is quoted from a file, and the line below it that points to a column.
pub(crate) fn fitted(text: &str, columns: Option<usize>) -> String {
    let Some(columns) = columns else { return text.to_owned() };
    text.split('\n').map(|line| fitted_line(line, columns)).collect::<Vec<_>>().join("\n")
}

fn fitted_line(line: &str, columns: usize) -> String {
    if is_command(line) || is_excerpt(line) {
        return line.to_owned();
    }
    let indent = hanging_indent(line, columns / 2);
    let mut is_quoted = false;
    let words = line.split_inclusive(|character| {
        is_quoted ^= character == '`';
        character == ' ' && !is_quoted
    });
    let (mut text, mut used) = (String::new(), 0);
    for word in words {
        let length = visible_length(word.trim_end());
        if length > 0 && used > indent && used + length > columns {
            text.truncate(text.trim_end().len());
            text.push('\n');
            text += &" ".repeat(indent);
            used = indent;
        }
        text += word;
        used += visible_length(word);
    }
    text
}

/// Returns true for an indented command, unless a description follows it, or it is a line of the usage.
fn is_command(line: &str) -> bool {
    let words = line.trim_start();
    words != line && words.starts_with("squall ") && !words.contains("  ") && !words.contains("[OPTIONS]")
}

/// Returns true for `12 | nodes = ` and `   |         ^`.
fn is_excerpt(line: &str) -> bool {
    line.trim_start()
        .trim_start_matches(|character: char| character.is_ascii_digit())
        .trim_start()
        .starts_with("| ")
}

/// Returns the number of characters without the escape sequences for colours, which the help has.
fn visible_length(text: &str) -> usize {
    let mut parts = text.split("\x1b[");
    let first = parts.next().unwrap_or_default();
    let others = parts.map(|part| part.split_once('m').map_or(part, |(_, visible)| visible));
    others.chain([first]).map(|visible| visible.chars().count()).sum()
}

/// Groups the columns of a table into blocks that each fit the terminal, and that each begin with the first column.
pub(crate) fn column_blocks(widths: &[usize], columns: Option<usize>) -> Vec<Vec<usize>> {
    let mut blocks = Vec::new();
    let mut block = vec![0];
    for (column, width) in widths.iter().enumerate().skip(1) {
        let used: usize = block.iter().map(|column| widths[*column] + 2).sum();
        if block.len() > 1 && columns.is_some_and(|columns| used + width > columns) {
            blocks.push(std::mem::replace(&mut block, vec![0]));
        }
        block.push(column);
    }
    blocks.push(block);
    blocks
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
    fn commands_and_excerpts_of_files_stay_whole() {
        for line in [
            "  squall run --workload register --seed 11",
            "12 | command = ['a', 'b' 'c']",
            "   |      ^ here it is",
        ] {
            assert_eq!(fitted(line, Some(12)), line);
        }
        assert_eq!(fitted("  squall open  show the report", Some(30)), "  squall open  show the report");
        assert_eq!(fitted("\x1b[1mUsage:\x1b[0m squall run", Some(17)).lines().count(), 1);
    }

    #[test]
    fn a_wide_table_continues_below_and_repeats_its_first_column() {
        assert_eq!(column_blocks(&[10, 5, 5, 30, 5], Some(24)), [vec![0, 1, 2], vec![0, 3], vec![0, 4]]);
        assert_eq!(column_blocks(&[10, 5, 30], None), [[0, 1, 2]]);
    }

    #[test]
    fn no_width_loses_a_word() {
        let text = "      7 ms  n1 répond à `x  y\n\n  a";
        for columns in 1..40 {
            assert!(fitted(text, Some(columns)).split_whitespace().eq(text.split_whitespace()), "{columns}");
        }
    }
}
