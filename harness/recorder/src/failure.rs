//! Stores the report of a recorded history that is not valid, and words the panic message.

use std::path::PathBuf;

use squall_checker::longest_order::legal_prefix;
use squall_checker::{CheckKind, Completion, ProcessId, Spec, Verdict};
use squall_engine::trial::OperationCounts;
use squall_report::{failed_check, pluralize};
use squall_files::results::{Timestamp};
use squall_report::data::{OperationOutcome, ReportOperation, ReportTime};
use squall_report::{ReportAnnotation, TestHistory, test_history_page};
use squall_files::results::{Store, StoreError};

use super::Settings;
use super::judging::JudgedLog;
use super::text::{json_lines, one_line};

const REPORT: &str = "report.html";
const HISTORY: &str = "history.jsonl";

const UNKNOWN_ADVICE: &str = "Record fewer concurrent operations, write unique values, `fail` the operations that \
                              certainly had no effect, give your Spec partitions, or raise .check_limit(…).";
const VACUOUS_ADVICE: &str = "Run the clients before the check, call `complete` on each operation that returns, and end \
                              with reads after the faults.";

impl<S: Spec + 'static> JudgedLog<'_, S> {
    /// Writes the report and the history, and returns the message.
    pub(super) fn store_failure(&self, settings: &Settings) -> String {
        let subject = match &settings.name {
            Some(name) => format!("the history of {}", one_line(name)),
            None => "the history".to_owned(),
        };
        let OperationCounts { ok, fail, info } = self.counts();
        let sizes =
            format!("{}, {fail} failed, {info} indeterminate", pluralize(ok + fail + info, "operation"));
        let (verdict, reason) = (self.outcome.verdict, self.outcome.reason.as_deref().unwrap_or_default());
        let mut text = match self.outcome.violations.as_slice() {
            [] if verdict == Verdict::Vacuous => {
                format!("{verdict}: {subject} has nothing to check ({sizes})\n  {reason}\n  {VACUOUS_ADVICE}")
            }
            [] => format!("{verdict}: {subject} has no verdict ({sizes})\n  {reason}\n  {UNKNOWN_ADVICE}"),
            [first, others @ ..] => {
                let (complaint, proof) = (
                    failed_check("", first),
                    first.render(self.spec(), &self.history),
                );
                let mut text = format!("{verdict}: {subject}{complaint} ({sizes})\n\n{proof}");
                if !others.is_empty() {
                    text += &format!(
                        "\n  The report lists {}.",
                        pluralize(others.len() as u64, "more violation")
                    );
                }
                text
            }
        };
        if self.history.is_empty() {
            return text;
        }
        let lines = json_lines(self.spec(), self.log.clone());
        match (self.store(settings, subject, lines.as_deref().ok()), lines) {
            (Ok(directory), lines) => {
                text += &format!("\n  report:    {}", directory.join(REPORT).display());
                text += &match lines {
                    Ok(_) => format!("\n  history:   {}", directory.join(HISTORY).display()),
                    Err(error) => format!("\n  cannot save the history as JSON: {error}"),
                };
            }
            (Err(error), _) => text += &format!("\n  not stored: {error}"),
        }
        text
    }

    /// Returns the absolute path of the new directory, because Cargo runs a test in that of its package.
    fn store(
        &self,
        settings: &Settings,
        subject: String,
        lines: Option<&str>,
    ) -> Result<PathBuf, StoreError> {
        let page = test_history_page(self.for_report(subject));
        let files: Vec<_> =
            [(REPORT, page.as_str())].into_iter().chain(lines.map(|lines| (HISTORY, lines))).collect();
        let store = Store::open(&settings.results.clone().unwrap_or_else(squall_files::results::default_directory))?;
        let label = [squall_files::results::test_name(), settings.name.clone()].into_iter().flatten();
        let directory =
            store.save_history(&Timestamp::now().stamp, &label.collect::<Vec<_>>().join("-"), &files)?;
        Ok(std::path::absolute(&directory).unwrap_or(directory))
    }

    fn counts(&self) -> OperationCounts {
        let mut counts = OperationCounts::default();
        for operation in self.history.operations() {
            match operation.completion {
                Completion::Ok(_) => counts.ok += 1,
                Completion::Fail => counts.fail += 1,
                Completion::Info => counts.info += 1,
            }
        }
        counts
    }

    fn for_report(&self, subject: String) -> TestHistory<'_> {
        let spec = self.spec();
        let at = |sequence: u64| ReportTime { time_us: sequence, sequence };
        let (mut operations, mut words) = (Vec::new(), Vec::new());
        for ((id, operation), logged) in self.history.iter().zip(&self.log.operations) {
            let description = spec.describe(&operation.op, operation.ret());
            let ProcessId(client) = operation.process;
            operations.push(ReportOperation {
                id,
                process: operation.process,
                client,
                function: description.split(|letter: char| !letter.is_alphabetic()).take(1).collect(),
                key: spec.partition(&operation.op).map(Into::into),
                input: String::new(),
                output: None,
                invoke: at(logged.invoked),
                complete: logged.ended.map(at),
                outcome: match operation.completion {
                    Completion::Ok(_) => OperationOutcome::Ok,
                    Completion::Fail => OperationOutcome::Fail,
                    Completion::Info => OperationOutcome::Info,
                },
                error: logged.error.clone(),
                node: None,
                attempts: None,
            });
            words.push(description);
        }
        let legal_order = match self.outcome.violations.first() {
            Some(first) if first.is_from(CheckKind::Linearizable) && first.longest_order.is_empty() => {
                legal_prefix(spec, &self.history, first.key.as_deref().unwrap_or_default())
            }
            _ => Vec::new(),
        };
        let annotations = self.log.annotations.iter().map(|annotation| ReportAnnotation {
            text: &annotation.text,
            start: annotation.began,
            end: annotation.ended.unwrap_or(self.log.events),
        });
        let (outcome, counts, annotations) = (&self.outcome, self.counts(), annotations.collect());
        TestHistory { subject, outcome, counts, operations, words, legal_order, annotations }
    }
}
