//! Formats a soak for GitHub Actions: an annotation per cause of failure, and a step summary in Markdown.

use std::fmt::Write as _;

use squall_pipeline::invocation::Invocation;
use squall_report::pluralize;

use super::{command, fault_words, format_confidence, seed_list, unknown_seeds};
use crate::soak::SoakResult;

/// The maximum number of annotations that GitHub shows per step.
const ANNOTATIONS_MAX: usize = 10;

/// Returns one workflow command per cause of failure. GitHub shows them as annotations.
/// Replay commands are built with `invocation`.
pub fn annotations_for(invocation: &Invocation, soak: &SoakResult) -> String {
    let mut text = String::new();
    for group in soak.groups.iter().take(ANNOTATIONS_MAX) {
        let (explanation, level) = (group.explanation(), if group.is_known { "notice" } else { "error" });
        let again = command(invocation, group);
        let message = format!("{explanation}\n{}; {again}", pluralize(group.seeds, "seed"));
        let _ = writeln!(
            text,
            "::{level} title={}::{}",
            escape_property(&group.title()),
            escape_message(&message)
        );
    }
    if soak.verdicts.unknown > 0 {
        let message = unknown_seeds(soak.verdicts.unknown, soak);
        let _ = writeln!(text, "::warning title=squall soak::{}", escape_message(&message));
    }
    if !soak.not_deterministic.is_empty() {
        let seeds = seed_list(&soak.not_deterministic);
        let message = format!("the same plan produced different runs for these seeds: {seeds}");
        let _ =
            writeln!(text, "::error title=squall soak%3A not deterministic::{}", escape_message(&message));
    }
    text
}

/// Escapes the message of a workflow command.
fn escape_message(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Escapes a property of a workflow command.
fn escape_property(text: &str) -> String {
    escape_message(text).replace(':', "%3A").replace(',', "%2C")
}

/// Formats the soak summary as Markdown for the GitHub workflow run page.
/// Replay commands are built with `invocation`.
pub fn step_summary_for(invocation: &Invocation, soak: &SoakResult) -> String {
    let mut text = format!(
        "### squall soak: {} ({} seeds, {} simulated hours)\n\n",
        soak.verdict,
        soak.seeds,
        soak.simulated_ms / 3_600_000
    );
    if let Some(tests) = &soak.tests {
        let _ = writeln!(text, "Tests: {}{}. Excused: {}.\n", tests.judged(), soak.caveat(), tests.excuses());
    }
    text.push_str(
        "| mode | workload | valid | invalid | unknown | vacuous | failure probability (95 % confidence) |\n",
    );
    text.push_str("|---|---|---|---|---|---|---|\n");
    for line in &soak.configurations {
        let verdicts = line.verdicts;
        let _ = writeln!(
            text,
            "| {} | {} | {} | {} | {} | {} | {} |",
            escape_cell(&line.mode),
            escape_cell(&line.workload),
            verdicts.valid,
            verdicts.invalid,
            verdicts.unknown,
            verdicts.vacuous,
            format_confidence(line.failure_probability_max)
        );
    }
    if !soak.groups.is_empty() {
        text.push_str(
            "\n| failure | faults after shrinking | seeds | example | replay |\n|---|---|---|---|---|\n",
        );
    }
    for (group, _) in soak.shown_groups() {
        let example = escape_cell(group.sentence());
        let again = command(invocation, group);
        let _ = writeln!(
            text,
            "| {} | {} | {} | {example} | {} |",
            escape_cell(&group.title()),
            escape_cell(&fault_words(group)),
            group.seeds,
            code_cell(&again)
        );
    }
    for (group, next) in soak.shown_groups() {
        let Some(next) = next else { continue };
        let command = code_cell(&next.command(invocation));
        let _ = writeln!(text, "\n{}: {} {command}", escape_cell(&group.title()), escape_cell(&next.text));
    }
    for group in &soak.suspicions {
        let [headline, message] = [&group.headline(), &group.suspicion.message].map(|text| escape_cell(text));
        let _ = writeln!(text, "\nSuspicion {headline}. {message} {}", code_cell(&group.replay));
    }
    for entry in &soak.unmet {
        let _ = writeln!(text, "\nUnmet: {}", escape_cell(&entry.to_string()));
    }
    for sentence in soak.shortfall.sentences() {
        let _ = writeln!(text, "\nIncomplete: {}", escape_cell(&sentence));
    }
    for (nth, unmet) in soak.unmet_assertions.iter().enumerate() {
        let _ = writeln!(text, "{}- {}", if nth == 0 { "\n" } else { "" }, escape_cell(&unmet.to_string()));
    }
    text
}

/// Replaces line breaks, which would end a table row, and terminal control characters.
fn on_one_line(text: &str) -> String {
    let plain = |letter: char| match letter {
        '\n' | '\r' | '\t' => ' ',
        control if control.is_control() => '\u{fffd}',
        plain => plain,
    };
    text.chars().map(plain).collect()
}

/// Escapes a string for a Markdown table cell, so that it cannot produce markup, images or links.
fn escape_cell(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in on_one_line(text).chars() {
        match character {
            '<' => escaped.push_str("&lt;"),
            '&' => escaped.push_str("&amp;"),
            '\\' | '|' | '`' | '*' | '_' | '~' | '[' | ']' | '$' | '@' => escaped.extend(['\\', character]),
            plain => escaped.push(plain),
        }
    }
    escaped.replace("://", "\\://").replace("www.", "www\\.")
}

/// Formats a command as inline code in a Markdown table cell. Only the `|` character needs escaping.
fn code_cell(command: &str) -> String {
    let longest = command.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    let (fence, space) = ("`".repeat(longest + 1), if longest > 0 { " " } else { "" });
    format!("{fence}{space}{}{space}{fence}", on_one_line(command).replace('|', "\\|"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_have_no_markup_and_commands_stay_as_they_are() {
        let text = escape_cell("![i](p.png) a\\|b &lt; http://x \x1b[2J");
        assert_eq!(text, "!\\[i\\](p.png) a\\\\\\|b &amp;lt; http\\://x \u{fffd}\\[2J");
        assert_eq!(code_cell("run 'a<b'"), "`run 'a<b'`");
        assert_eq!(code_cell("run '`a`|'"), "`` run '`a`\\|' ``");
    }
}
