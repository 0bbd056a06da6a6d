//! Formats the verdict of a recorded history as human-readable text or as one JSON object.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall_checker::format::{OutcomeCount, Recording};
use squall_checker::judge::{LikelyInitial, RecordingVerdict};
use squall_checker::render::{WIDTH, render_within};
use squall_checker::verdict::PartitionOutcome;
use squall_checker::{OpId, Value, Verdict};
use squall_pipeline::clocks::saturated;
use squall_pipeline::record::ViolationLine;
use squall_report::{capitalized, failed_check, pluralize};

use super::inputs::Compression;
use crate::console::wrapped_message;
use crate::terminal::stderr_columns;

/// The maximum number of violations to print.
const VIOLATIONS_MAX: usize = 5;
/// The maximum number of keys in the per-key verdict table.
const KEYS_MAX: usize = 10;
/// The maximum number of keys in the per-key verdict table with `--verbose`.
const KEYS_VERBOSE_MAX: usize = 100;
/// The maximum number of unused fields to print.
const FIELDS_MAX: usize = 20;
/// The maximum number of distinct outcome strings (errors, statuses and flags) to print.
const OUTCOMES_MAX: usize = 20;
/// The maximum printed length of a key, in characters.
const KEY_CHARS_MAX: usize = 40;

/// A checked history with its verdict, to be printed.
#[derive(Clone, Copy)]
pub(super) struct CheckedHistory<'a> {
    pub(super) recorded: &'a Recording<'a>,
    pub(super) judged: &'a RecordingVerdict<'a>,
    pub(super) compression: Option<Compression>,
    pub(super) elapsed: Duration,
}

impl CheckedHistory<'_> {
    /// Returns the human-readable result, starting with the verdict. `explain` adds the operations involved in each
    /// violation, and `verbose` also lists valid keys. It fits the terminal.
    pub(super) fn text(&self, explain: bool, verbose: bool) -> String {
        let (recorded, judged) = (self.recorded, self.judged);
        let outcome = &judged.outcome;
        let mut sizes = vec![pluralize(judged.operations.total() as u64, "operation")];
        sizes.push(pluralize(judged.history.key_count().unwrap_or(outcome.partitions.len()) as u64, "key"));
        sizes.push(format!("format {}", recorded.format()));
        sizes.extend(self.compression.map(|compression| compression.name().to_owned()));
        sizes.push(format!("model {}{}", judged.model, if judged.model_guessed { ", guessed" } else { "" }));
        if recorded.fault_events() > 0 {
            sizes.push(format!("{} of faults left out", pluralize(recorded.fault_events() as u64, "event")));
        }
        if recorded.log_messages() > 0 {
            sizes.push(format!("{} left out", pluralize(recorded.log_messages() as u64, "log message")));
        }
        let first = outcome.violations.first();
        let check = first.map_or(String::new(), |first| failed_check(judged.model.name(), first));
        let name = recorded.name();
        let mut text = format!("{}: {}{check}, {name} ({})", outcome.verdict, judged.model, sizes.join(", "));
        if recorded.ends_at_lines() {
            text += "\n  assumed: operations ended in the order of their lines, and each began after its process's previous operation, because no invocation is recorded";
        }
        if recorded.lacks_times() {
            text += "\n  assumed: only the order of each session counts, because no times are recorded";
        }
        text += &notes(recorded);
        if outcome.verdict != Verdict::Unknown {
            for question in recorded.open_questions() {
                text += &format!("\n  ambiguous: {question}; the verdict does not depend on it");
            }
        }
        if let Some(initial) = &judged.initial {
            text += &initial_value(initial);
        }
        if let Some(reason) = &outcome.reason {
            text += &format!("\n  {reason}");
        }
        text = wrapped_message(&text);
        for violation in outcome.violations.iter().take(VIOLATIONS_MAX) {
            let sentence = format!("{}{}", violation.message, self.line_numbers(&violation.operations));
            // Keys are case-sensitive, so do not capitalize a sentence that starts with one.
            let begins_with_key =
                violation.key.as_ref().is_some_and(|key| sentence.starts_with(&format!("{key} ")));
            let sentence = if begins_with_key { sentence + "." } else { capitalized(&sentence) };
            text += &wrapped_message(&format!("\n  {sentence}"));
            if explain {
                let width = stderr_columns().map_or(WIDTH, |columns| columns.saturating_sub(2));
                for line in render_within(violation, &|id| judged.history.lane(id), width).lines() {
                    text += &wrapped_message(&format!("\n{}{line}", if line.is_empty() { "" } else { "  " }));
                }
            }
        }
        if outcome.violations.len() > VIOLATIONS_MAX {
            text += &format!("\n  and {} more", outcome.violations.len() - VIOLATIONS_MAX);
        }
        if explain || verbose || outcome.verdict == Verdict::Invalid {
            text += &wrapped_message(&super::appends::text(recorded));
        }
        text + &wrapped_message(&table(&outcome.partitions, verbose))
    }

    fn line_numbers(&self, operations: &[OpId]) -> String {
        let lines: Vec<String> =
            operations.iter().take(12).map(|id| self.recorded.line(*id).to_string()).collect();
        match lines.as_slice() {
            [] => String::new(),
            [line] => format!(" (line {line})"),
            _ => format!(" (lines {})", lines.join(", ")),
        }
    }

    /// Returns the JSON object that `squall check --json` prints for the history.
    pub(super) fn json(&self) -> CheckJson<'_> {
        let RecordingVerdict { model, model_guessed, operations, outcome, .. } = self.judged;
        CheckJson {
            schema: 1,
            verdict: outcome.verdict,
            model: model.name(),
            format: self.recorded.format().name(),
            operations: operations.total(),
            partitions: outcome.partitions.iter().map(PartitionJson::from).collect(),
            violations: outcome.violations.iter().map(ViolationLine::from).collect(),
            elapsed_us: saturated(self.elapsed.as_micros()),
            file: self.recorded.name(),
            packing: self.compression.map(Compression::name),
            model_guessed: *model_guessed,
            outcomes: OutcomesJson { ok: operations.ok, fail: operations.fail, info: operations.info },
            fault_events: self.recorded.fault_events(),
            log_messages: self.recorded.log_messages(),
            reason: outcome.reason.as_deref(),
            assumed_initial: self.judged.initial.as_ref().filter(|it| it.is_assumed).map(|it| &it.value),
            assumptions: self.recorded.assumptions(),
            unused_fields: self.recorded.unused_fields(),
            outcome_texts: self.recorded.outcomes(),
            open_questions: self.recorded.open_questions().collect(),
        }
    }
}

/// Formats the parser's assumptions and the fields it did not use, with a newline before each line.
pub(super) fn notes(recorded: &Recording<'_>) -> String {
    let mut text: String =
        recorded.assumptions().iter().flat_map(|assumption| ["\n  assumed: ", assumption]).collect();
    let unused = recorded.unused_fields();
    if !unused.is_empty() {
        text += &format!("\n  unused fields: {}", unused[..unused.len().min(FIELDS_MAX)].join(", "));
    }
    if unused.len() > FIELDS_MAX {
        text += &format!(" and {} more", unused.len() - FIELDS_MAX);
    }
    let outcomes = recorded.outcomes();
    for OutcomeCount { text: words, count, reading, .. } in outcomes.iter().take(OUTCOMES_MAX) {
        text += &format!("\n  read as {reading}: `{words}` ({})", pluralize(*count as u64, "operation"));
    }
    if outcomes.len() > OUTCOMES_MAX {
        text += &format!("\n  and {} more outcomes, which --json lists", outcomes.len() - OUTCOMES_MAX);
    }
    text
}

/// Formats a note about the initial value inferred from the first reads, preceded by a newline.
fn initial_value(LikelyInitial { value, is_assumed }: &LikelyInitial) -> String {
    if *is_assumed {
        format!(
            "\n  assumed: every register held {value} at first, because the first reads returned it; use --initial nil to override"
        )
    } else {
        format!("\n  if the register held {value} before the first operation, add --initial '{value}'")
    }
}

/// Formats a table of the keys whose verdict is not valid, worst first, with a count of the remaining keys. `verbose`
/// also lists valid keys. Returns an empty string if there is only one key.
fn table(partitions: &[PartitionOutcome], verbose: bool) -> String {
    let is_listed = |partition: &&PartitionOutcome| verbose || partition.verdict != Verdict::Valid;
    if partitions.len() < 2 || !partitions.iter().any(|partition| is_listed(&partition)) {
        return String::new();
    }
    let mut rows: Vec<&PartitionOutcome> = partitions.iter().filter(is_listed).collect();
    rows.sort_by_key(|partition| {
        (std::cmp::Reverse(partition.verdict), std::cmp::Reverse(partition.operations))
    });
    rows.truncate(if verbose { KEYS_VERBOSE_MAX } else { KEYS_MAX });
    let key = |partition: &PartitionOutcome| {
        let key: String = partition.key.chars().take(KEY_CHARS_MAX).flat_map(char::escape_debug).collect();
        if partition.key.chars().count() > KEY_CHARS_MAX { key + "…" } else { key }
    };
    let width = rows.iter().map(|row| key(row).chars().count()).max().unwrap_or(0).max("key".len());
    let mut text = format!("\n  {:<width$}  operations  verdict", "key");
    for row in &rows {
        text += &format!("\n  {:<width$}  {:>10}  {}", key(row), row.operations, row.verdict);
    }
    if rows.len() < partitions.len() {
        let counts: Vec<String> = [Verdict::Invalid, Verdict::Unknown, Verdict::Vacuous, Verdict::Valid]
            .into_iter()
            .filter_map(|verdict| {
                let of = |partition: &&PartitionOutcome| partition.verdict == verdict;
                let shown = rows.iter().filter(|row| row.verdict == verdict).count();
                let more = partitions.iter().filter(of).count() - shown;
                (more > 0).then(|| format!("{more} {verdict}"))
            })
            .collect();
        text += &format!("\n  more keys: {}", counts.join(", "));
    }
    text
}

/// The JSON output for a history. Keys are serialized in field order.
#[derive(Serialize)]
pub(super) struct CheckJson<'a> {
    schema: u32,
    verdict: Verdict,
    model: &'a str,
    format: &'a str,
    operations: usize,
    partitions: Vec<PartitionJson<'a>>,
    violations: Vec<ViolationLine>,
    elapsed_us: u64,
    file: &'a str,
    packing: Option<&'static str>,
    model_guessed: bool,
    outcomes: OutcomesJson,
    fault_events: usize,
    log_messages: usize,
    reason: Option<&'a str>,
    /// The initial value of all registers, if it was inferred rather than specified.
    #[serde(skip_serializing_if = "Option::is_none")]
    assumed_initial: Option<&'a Value>,
    /// The assumptions that the parser made about the file.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    assumptions: &'a [String],
    /// The input fields that the checker ignored, and that the verdict therefore does not cover.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    unused_fields: &'a [String],
    /// The errors, statuses and flags found in the file, and how each was interpreted.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    outcome_texts: &'a [OutcomeCount],
    /// Unresolved ambiguities in the history file.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    open_questions: Vec<&'a str>,
}

#[derive(Serialize)]
struct PartitionJson<'a> {
    key: &'a str,
    operations: usize,
    verdict: Verdict,
}

impl<'a> From<&'a PartitionOutcome> for PartitionJson<'a> {
    fn from(partition: &'a PartitionOutcome) -> Self {
        let PartitionOutcome { key, operations, verdict, .. } = partition;
        Self { key, operations: *operations, verdict: *verdict }
    }
}

#[derive(Serialize)]
struct OutcomesJson {
    ok: usize,
    fail: usize,
    info: usize,
}

/// The JSON output for a history whose check hit a time or memory limit.
#[derive(Serialize)]
pub(super) struct UndecidedJson<'a> {
    pub(super) schema: u32,
    pub(super) verdict: Verdict,
    pub(super) file: &'a str,
    pub(super) reason: &'a str,
}

/// The JSON output for an unreadable history when several histories are checked.
#[derive(Serialize)]
pub(super) struct UnreadableJson<'a> {
    pub(super) schema: u32,
    pub(super) verdict: Option<Verdict>,
    pub(super) file: &'a str,
    pub(super) error: &'a str,
}

/// History counts by verdict. Printed as the last line of JSON output when several histories are checked.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct CheckTotals {
    pub(super) schema: u32,
    /// The worst verdict; absent if no history was readable.
    pub(super) verdict: Option<Verdict>,
    pub(super) files: usize,
    pub(super) operations: usize,
    pub(super) valid: usize,
    pub(super) vacuous: usize,
    pub(super) unknown: usize,
    pub(super) invalid: usize,
    pub(super) unreadable: usize,
}

impl CheckTotals {
    /// Adds a history to the totals. `judged` is its verdict and operation count, or `None` if it was unreadable.
    pub(super) fn count(&mut self, judged: Option<(Verdict, usize)>) {
        self.files += 1;
        let Some((verdict, operations)) = judged else {
            self.unreadable += 1;
            return;
        };
        self.operations += operations;
        self.verdict = self.verdict.max(Some(verdict));
        *match verdict {
            Verdict::Valid => &mut self.valid,
            Verdict::Vacuous => &mut self.vacuous,
            Verdict::Unknown => &mut self.unknown,
            Verdict::Invalid => &mut self.invalid,
        } += 1;
    }

    /// Formats the number of histories and operations, and the number of histories by verdict.
    pub(super) fn text(&self) -> String {
        let counts = [
            (self.invalid, "invalid"),
            (self.unreadable, "unreadable"),
            (self.unknown, "unknown"),
            (self.vacuous, "vacuous"),
            (self.valid, "valid"),
        ];
        let counts: Vec<String> = counts
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, verdict)| format!("{count} {verdict}"))
            .collect();
        let files = if self.files == 1 { "history" } else { "histories" };
        let operations = pluralize(self.operations as u64, "operation");
        format!("{} {files}, {operations}: {}", self.files, counts.join(", "))
    }
}
