//! Fits an explanation on a terminal: wraps its sentences, and keeps the most important steps.

use std::cmp::Reverse;

use super::checked::CheckedExplanation;
use super::selection::Rank;
use super::words::shortened;

/// The width of output to a file or a pipe, in characters. The limits on lines are chosen for it.
const COLUMNS_USUAL: usize = 120;
/// The smallest width, which leaves room for words after the indentation of a step.
const COLUMNS_MIN: usize = 40;
/// The maximum number of lines for the headline, which may hold a stack trace.
const HEADLINE_LINES_MAX: usize = 6;
/// The same for each paragraph. The first two state the cause and its certainty, and are never cut.
const PARAGRAPH_LINES_MAX: [Option<usize>; 4] = [None, None, Some(2), Some(3)];
/// The indentation of a continued sentence and step.
const SENTENCE_INDENT: usize = 3;
const STEP_INDENT: usize = 16;

/// The number of characters in a line of output.
#[derive(Clone, Copy, Debug)]
pub struct TextWidth(usize);

impl Default for TextWidth {
    fn default() -> Self {
        Self(COLUMNS_USUAL)
    }
}

impl TextWidth {
    /// Returns the width for a terminal with this many columns.
    pub fn new(columns: usize) -> Self {
        Self(columns.max(COLUMNS_MIN))
    }

    /// Converts a limit on lines of the usual width, so that a narrow terminal shows as much text.
    pub fn lines(self, usual_lines: usize) -> usize {
        (usual_lines * COLUMNS_USUAL).div_ceil(self.0).max(usual_lines)
    }
}

impl CheckedExplanation {
    /// Returns the explanation as indented lines. Only the cause and the required steps can exceed `lines_max`.
    pub fn brief(&self, lines_max: usize, width: TextWidth) -> Vec<String> {
        let steps = &self.explanation.steps;
        let mut lines = headline_lines(&self.explanation.headline, width);
        for (text, count_max) in
            self.paragraphs.iter().zip(PARAGRAPH_LINES_MAX).filter(|(text, _)| !text.is_empty())
        {
            lines.extend(wrapped(
                &format!("  {text}"),
                count_max.map_or(usize::MAX, |count| width.lines(count)),
                width,
            ));
        }
        let is_optional = |index: usize| self.ranks[index] != Rank::Required;
        let required = (0..steps.len()).filter(|index| !is_optional(*index)).count();
        let room = lines_max.saturating_sub(lines.len()).max(steps.len().min(required + 1));
        let mut shown: Vec<usize> = (0..steps.len()).collect();
        shown.sort_by_key(|index| {
            (is_optional(*index), index + 1 < steps.len(), self.ranks[*index], Reverse(*index))
        });
        shown.truncate(if steps.len() > room { room.saturating_sub(1) } else { room });
        // Lines to spare let the most important steps continue.
        let (mut spare, mut texts) = (room.saturating_sub(steps.len()), vec![Vec::new(); steps.len()]);
        for &index in &shown {
            let count_max = width.lines(2).min(1 + spare);
            texts[index] = hanging(&format!("  {}", steps[index]), STEP_INDENT, count_max, width);
            spare -= texts[index].len() - 1;
        }
        lines.extend(texts.concat());
        if shown.len() < steps.len() {
            lines.push(format!("  ({} of {} steps are shown)", shown.len(), steps.len()));
        }
        lines
    }
}

/// Wraps a headline. A long one keeps its start and its last lines. A quoted line loses its end, and never its start,
/// because programs name the error before they quote its data.
fn headline_lines(headline: &str, width: TextWidth) -> Vec<String> {
    let wrap = |line: &str, count_max| wrapped(&format!("  {line}"), count_max, width);
    let count_max = width.lines(HEADLINE_LINES_MAX);
    let mut quoted: Vec<&str> = headline.trim_end().lines().collect();
    if quoted.len() > count_max {
        let start = count_max / 3;
        quoted.splice(start..=quoted.len() - (count_max - start), ["[…]"]);
    }
    // The last lines have the program's final message, so they get the spare room first.
    let mut spare = count_max - quoted.len();
    let mut lines = Vec::new();
    for line in quoted.into_iter().rev() {
        let own = wrap(line, 1 + spare);
        spare -= own.len() - 1;
        lines.splice(..0, own);
    }
    lines
}

/// Breaks a sentence at spaces into at most `lines_max` lines. An ellipsis marks any omitted rest.
pub fn wrapped(text: &str, lines_max: usize, width: TextWidth) -> Vec<String> {
    hanging(text, SENTENCE_INDENT, lines_max, width)
}

fn hanging(text: &str, indent: usize, lines_max: usize, TextWidth(columns): TextWidth) -> Vec<String> {
    let (mut lines, mut rest) = (Vec::new(), text.replace(char::is_control, " "));
    while let Some((end, _)) = rest.char_indices().nth(columns).filter(|_| lines.len() + 1 < lines_max) {
        let end = rest[..end].rfind(' ').filter(|space| *space > STEP_INDENT).unwrap_or(end);
        lines.push(rest[..end].to_owned());
        rest = " ".repeat(indent) + rest[end..].trim_start();
    }
    lines.extend((lines_max > 0).then(|| shortened(&rest, columns)));
    lines
}

#[cfg(test)]
mod tests {
    use squall_report::{Explanation, ExplanationStep};

    use super::*;
    use crate::explanation::Conclusion;

    #[test]
    fn a_long_quotation_keeps_its_start_and_its_final_message() {
        let headline =
            format!("n1 exited; it wrote last: {}the catalog is empty", "a long line\n".repeat(20));
        let lines = headline_lines(&headline, TextWidth::default());
        assert_eq!(lines.len(), HEADLINE_LINES_MAX);
        assert!(
            lines[0].contains("n1 exited") && lines[2] == "  […]" && lines[5] == "  the catalog is empty"
        );
    }

    #[test]
    fn an_error_is_kept_and_the_data_that_it_quotes_is_cut() {
        let (start, error) =
            ("n1 exited; it wrote last: ".to_owned() + &"starting\n".repeat(3), "bad checksum in line: ");
        for end in ["", "\ngoodbye"] {
            let lines =
                headline_lines(&format!("{start}{error}{}{end}", "data ".repeat(200)), TextWidth::default());
            assert_eq!(lines.len(), HEADLINE_LINES_MAX);
            assert!(lines[0].contains("n1 exited") && lines[3].contains(error), "{lines:#?}");
        }
    }

    #[test]
    fn neither_the_cause_nor_a_required_step_is_cut() {
        let ranks = [Rank::Required, Rank::Path, Rank::Required, Rank::Evidence, Rank::Required].to_vec();
        let steps = (0..5).map(|nth| ExplanationStep { at_us: nth, text: format!("step {nth}") }).collect();
        let explained = CheckedExplanation {
            explanation: Explanation { headline: "A read is stale.".into(), steps, ..Explanation::default() },
            supported: 0,
            rejected: Vec::new(),
            conclusion: Conclusion::default(),
            paragraphs: [
                "An observation. ".repeat(60) + "The cause.",
                String::new(),
                String::new(),
                String::new(),
            ],
            ranks,
        };
        let lines = explained.brief(8, TextWidth::default());
        let words: Vec<_> = lines.iter().flat_map(|line| line.split_whitespace()).collect();
        let end = "The cause. 0 ms step 0 0 ms step 2 0 ms step 4 (3 of 5 steps are shown)";
        assert!(words.join(" ").ends_with(end), "{lines:#?}");
    }
}
