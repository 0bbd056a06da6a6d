//! Fits an explanation on a terminal: wraps its sentences, and keeps the most important steps.

use std::cmp::Reverse;

use super::checked::CheckedExplanation;
use super::words::shortened;

/// The width of the terminal output, in characters.
const COLUMNS_MAX: usize = 120;
/// The maximum number of lines for the headline, which may hold a stack trace, and for each paragraph of the cause.
const HEADLINE_LINES_MAX: usize = 6;
const PARAGRAPH_LINES_MAX: [usize; 4] = [5, 3, 2, 3];
/// The indentation of a continued sentence, and of a continued step.
const SENTENCE_INDENT: usize = 3;
const STEP_INDENT: usize = 16;

impl CheckedExplanation {
    /// Returns the explanation as at most `lines_max` indented lines.
    pub fn brief(&self, lines_max: usize) -> Vec<String> {
        let (steps, needs) = (&self.explanation.steps, &self.explanation.needs);
        let mut lines = Vec::new();
        for line in self.explanation.headline.lines() {
            lines.extend(wrapped(&format!("  {line}"), HEADLINE_LINES_MAX - lines.len()));
        }
        for (text, count_max) in
            self.paragraphs.iter().zip(PARAGRAPH_LINES_MAX).filter(|(text, _)| !text.is_empty())
        {
            lines.extend(wrapped(&format!("  {text}"), count_max));
        }
        let room = lines_max.saturating_sub(lines.len());
        let mut shown: Vec<usize> = (0..steps.len()).collect();
        shown.sort_by_key(|index| (index + 1 < steps.len(), self.ranks[*index], Reverse(*index)));
        shown.truncate(if steps.len() > room { room.saturating_sub(1) } else { room });
        // Lines to spare let the most important steps continue on a second one.
        let (mut spare, mut texts) = (room.saturating_sub(steps.len()), vec![Vec::new(); steps.len()]);
        for &index in &shown {
            texts[index] = hanging(&format!("  {}", steps[index]), STEP_INDENT, 1 + spare.min(1));
            spare -= texts[index].len() - 1;
        }
        lines.extend(texts.concat());
        if shown.len() < steps.len() {
            lines.push(format!("  ({} of {} steps are shown)", shown.len(), steps.len()));
        } else if (1..spare).contains(&needs.len()) {
            lines.push("  The same plan passes without any one of these:".into());
            lines.extend(needs.iter().flat_map(|need| wrapped(&format!("      - {}", need.text), 1)));
        }
        lines.truncate(lines_max);
        lines
    }
}

/// Breaks a sentence at spaces into at most `lines_max` lines. An ellipsis marks any omitted rest.
pub fn wrapped(text: &str, lines_max: usize) -> Vec<String> {
    hanging(text, SENTENCE_INDENT, lines_max)
}

fn hanging(text: &str, indent: usize, lines_max: usize) -> Vec<String> {
    let (mut lines, mut rest) = (Vec::new(), text.replace(char::is_control, " "));
    while let Some((end, _)) = rest.char_indices().nth(COLUMNS_MAX).filter(|_| lines.len() + 1 < lines_max) {
        let end = rest[..end].rfind(' ').filter(|space| *space > STEP_INDENT).unwrap_or(end);
        lines.push(rest[..end].to_owned());
        rest = " ".repeat(indent) + rest[end..].trim_start();
    }
    lines.extend((lines_max > 0).then(|| shortened(&rest, COLUMNS_MAX)));
    lines
}
