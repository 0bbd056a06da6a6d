//! Stores the report of a recorded history that is not valid, and words the panic message.

use std::collections::BTreeSet;
use std::path::PathBuf;

use squall_checker::longest_order::legal_prefix;
use squall_checker::{
    Bounds, CheckKind, Completion, OperationCounts, ProcessId, Spec, Verdict, Violation, ViolationKind,
};
use squall_files::results::{Store, StoreError, Timestamp};
use squall_report::data::{OperationOutcome, ReportOperation, ReportTime};
use squall_report::{ReportAnnotation, TestHistory, failed_check, pluralize, test_history_page};

use super::events::LoggedAnnotation;
use super::judging::JudgedLog;
use super::text::{json_lines, one_line};
use crate::recorder::Settings;

const REPORT: &str = "report.html";
const HISTORY: &str = "history.jsonl";

/// The maximum number of annotations in a message.
const FAULTS_MAX: usize = 10;

const PHANTOM_ADVICE: &str = "If keys have a value at first, record a write of it, or pass `Recorder::with_spec` a `KvSpec` with `initial` values.";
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
        let sizes = format!(
            "{}, {fail} failed, {info} indeterminate",
            pluralize((ok + fail + info) as u64, "operation")
        );
        let (verdict, reason) = (self.outcome.verdict, self.outcome.reason.as_deref().unwrap_or_default());
        let mut text = match self.outcome.violations.as_slice() {
            [] if verdict == Verdict::Vacuous => {
                format!("{verdict}: {subject} has nothing to check ({sizes})\n  {reason}\n  {VACUOUS_ADVICE}")
            }
            [] => format!("{verdict}: {subject} has no verdict ({sizes})\n  {reason}\n  {UNKNOWN_ADVICE}"),
            [first, others @ ..] => {
                let (complaint, proof) = (failed_check("", first), first.render(self.spec(), &self.history));
                let mut text = format!("{verdict}: {subject}{complaint} ({sizes})\n\n{proof}");
                text += &self.context(first);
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

    /// Returns the lines that connect a violation to the test: the names of its clients, and the faults until its end.
    fn context(&self, violation: &Violation) -> String {
        let log = &self.log;
        let operations = || violation.operations.iter().map(|id| &log.operations[id.index()]);
        let processes: BTreeSet<usize> = operations()
            .map(|logged| logged.process)
            .filter(|process| log.names.contains_key(process))
            .collect();
        let clients: Vec<_> = processes
            .into_iter()
            .map(|process| format!("process {process} is {}", log.name(process)))
            .collect();
        let mut text =
            if clients.is_empty() { String::new() } else { format!("\n  clients:   {}", clients.join(", ")) };

        let first = operations().map(|logged| logged.invoked).min().unwrap_or(0);
        let last = operations().map(|logged| logged.ended.unwrap_or(log.events)).max().unwrap_or(log.events);
        let begun =
            &log.annotations[..log.annotations.partition_point(|annotation| annotation.began <= last)];
        let is_during = |annotation: &LoggedAnnotation| annotation.ended.is_none_or(|ended| ended >= first);
        let mut shown: Vec<_> = begun.iter().rev().collect();
        shown.sort_by_key(|annotation| !is_during(annotation));
        shown.truncate(FAULTS_MAX);
        shown.sort_by_key(|annotation| annotation.began);
        for annotation in &shown {
            let times = match (log.time(annotation.began), annotation.ended) {
                (Some(began), Some(ended)) if ended == annotation.began => format!(" at {began:?}"),
                (Some(began), Some(ended)) => {
                    format!(" from {began:?} to {:?}", log.time(ended).unwrap_or(began))
                }
                (Some(began), None) => format!(" from {began:?}"),
                (None, _) => String::new(),
            };
            let when = if is_during(annotation) { "during" } else { "before" };
            text += &format!("\n  fault:     {}{times}, {when} these operations", one_line(&annotation.text));
        }
        if log.annotations.len() > shown.len() {
            let others = pluralize((log.annotations.len() - shown.len()) as u64, "other fault");
            text += &format!("\n  The report shows {others}.");
        }
        if violation.is(ViolationKind::Phantom) && self.inferred_spec.is_some() {
            text += &format!("\n  {PHANTOM_ADVICE}");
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
        let store =
            Store::open(&settings.results.clone().unwrap_or_else(squall_files::results::default_directory))?;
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
        let time_us = |position| {
            self.log
                .time(position)
                .map_or(position, |time| u64::try_from(time.as_micros()).unwrap_or(u64::MAX))
        };
        let at = |sequence: u64| ReportTime { time_us: time_us(sequence), sequence };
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
            words.push(match self.log.names.get(&logged.process) {
                Some(name) => format!("{name}: {description}"),
                None => description,
            });
        }
        let legal_order = match self.outcome.violations.first() {
            Some(first) if first.is_from(CheckKind::Linearizable) && first.longest_order.is_empty() => {
                legal_prefix(spec, &self.history, first, &Bounds::default())
            }
            _ => Vec::new(),
        };
        let annotations = self.log.annotations.iter().map(|annotation| ReportAnnotation {
            text: &annotation.text,
            start: time_us(annotation.began),
            end: time_us(annotation.ended.unwrap_or(self.log.events)),
        });
        let (outcome, counts, annotations) = (&self.outcome, self.counts(), annotations.collect());
        let is_timed = self.log.time(0).is_some();
        TestHistory { subject, is_timed, outcome, counts, operations, words, legal_order, annotations }
    }
}
