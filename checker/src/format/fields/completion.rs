//! Extracts an operation's completion from a record: its result, error and flags.

use std::sync::Arc;

use super::columns::Columns;
use super::conventions::{Evidence, Layout};
use super::names::Part;
use super::outcome::{Outcome, Signals};
use super::outcome_log::{Ended, OutcomeLog};
use super::record::Scope;
use super::results::{is_unanswered, take_acknowledgement};
use super::view::View;
use super::words::{ErrorKind, StatusWord, hints_at_empty};
use super::write_results::RecordedResult;
use crate::format::functions::{Signature, returns_next_element};
use crate::format::outcomes::{OutcomeInterpretation, WriteResult};
use crate::format::raw::{Ending, FailureDetails};
use crate::format::syntax::cell;
use crate::format::syntax::datum::{Datum, is_zero};
use crate::value::Value;

/// An operation's completion as recorded.
#[derive(Debug, Default)]
pub(crate) struct Completed {
    pub(crate) signals: Signals,
    pub(crate) output: Option<Value>,
    /// The value returned by a write or delete.
    pub(crate) result: Option<RecordedResult>,
    /// The value that a failed compare-and-set saw.
    pub(crate) actual: Option<Value>,
    pub(crate) error: Option<Arc<str>>,
    /// The status or flag verbatim. `None` if the operation completed normally.
    pub(crate) status: Option<Box<str>>,
    /// True for a set operation, whose false success flag is kept as its output because it may be its result.
    pub(crate) keeps_flag: bool,
}

impl Completed {
    /// Determines the operation's outcome and records it in the outcome log.
    #[inline]
    pub(crate) fn decide(
        &mut self,
        (function, signature): (&str, Signature),
        key: Option<&str>,
        offset: usize,
        given: &Columns,
        log: &mut OutcomeLog,
    ) -> Outcome {
        let (signals, is_query) = (self.signals, signature == Signature::Query);
        if signals.is_plain() {
            log.has_certain_result |= is_query || signature == Signature::Cas;
            return Outcome::new(OutcomeInterpretation::Completed, signature);
        }
        let (error, status) = (self.error.as_deref(), self.status.as_deref().unwrap_or_default());
        let outcome = log.read(&Ended { signals, signature, function, key, error, status, offset }, given);
        if outcome.is_absent && is_query {
            self.output = Some(Value::Nil);
        } else if outcome.is_absent {
            self.result = Some(RecordedResult::NothingToDelete);
        } else if self.keeps_flag
            && outcome.ending == Ending::Fail
            && (signals.success == Some(false) || signals.lacks_flag)
        {
            self.output = Some(Value::boolean(false));
        }
        outcome
    }

    /// Moves out the failure details if the operation failed or is indeterminate.
    #[inline]
    pub(crate) fn failure(&mut self, outcome: Outcome) -> Option<Box<FailureDetails>> {
        let Outcome { ending, mismatch, .. } = outcome;
        (ending != Ending::Ok && (mismatch || self.error.is_some())).then(|| {
            Box::new(FailureDetails {
                mismatch,
                actual: self.actual.take().filter(|_| mismatch),
                error: self.error.take(),
            })
        })
    }
}

/// Extracts the completion from a single record.
pub(crate) struct CompletionReader<'c, 'a> {
    pub(crate) view: &'c View<'c, 'a>,
    /// The operation name, which a completion may omit.
    pub(crate) function: Option<&'c Arc<str>>,
    pub(crate) signature: Signature,
    pub(crate) layout: &'c Layout<'c>,
    pub(crate) evidence: &'c mut Evidence,
}

impl CompletionReader<'_, '_> {
    /// Reads a completion event. The result may be in a separate field, with `value` echoing the invocation.
    #[inline]
    pub(crate) fn event(mut self, mut signals: Signals, value: Option<Value>) -> Result<Completed, String> {
        let (view, is_query) = (self.view, self.signature == Signature::Query);
        let error = view.add_signals(&mut signals, self.signature)?;
        let actual =
            view.field(Part::Actual).and_then(|_| view.take(Part::Actual).unwrap_or(&Datum::NIL).to_value());
        let mut completed = Completed { signals, output: value, error, actual, ..Completed::default() };
        if view.has(Part::Output) && self.is_send() && !matches!(completed.output, Some(Value::List(_))) {
            completed.output = Some(Value::Nil);
        }
        // If a removal has a field for its result, even a null one, its value only echoes the invocation.
        if self.set_function() == Some("remove")
            && (view.has(Part::Output) || view.has(Part::Found))
            && matches!(completed.output, Some(Value::Int(_) | Value::Text(_)))
        {
            completed.output = Some(Value::Nil);
        }
        if let Some(result) = view.peek(Part::Output) {
            let is_status = result.word().and_then(StatusWord::parse).is_some();
            let is_answered =
                is_query && completed.output.as_ref().is_some_and(|it| !is_zero(it) && !is_unanswered(it));
            let is_object = matches!(result, Datum::Map(_) | Datum::Unsupported);
            match self.signature {
                Signature::Store | Signature::Cas | Signature::Delete if !is_object => {
                    let argument = completed.output.clone();
                    self.result_of_write(argument.as_ref(), &mut completed);
                }
                Signature::Store | Signature::Cas | Signature::Delete => {}
                _ if is_status && (is_answered || !is_query) => {
                    take_acknowledgement(view, None, &mut completed.signals);
                }
                _ if is_answered || (view.has(Part::Value) && is_object && !is_query) => {
                    view.take_if(Part::Output, |result| {
                        (result.to_value() == completed.output).then_some(())
                    });
                }
                _ => completed.output = view.take(Part::Output).and(result.to_value()),
            }
        }
        Ok(self.finish(completed))
    }

    /// Reads the completion from a record that holds a whole operation. `input` is the operation's argument.
    pub(crate) fn operation(
        mut self,
        mut signals: Signals,
        input: Option<&Value>,
    ) -> Result<Completed, String> {
        let view = self.view;
        let error = view.add_signals(&mut signals, self.signature)?;
        // Unlike Jepsen, many programs that write one row per operation also report a timeout as `fail`.
        signals.is_vague |= signals.stated == Some(Ending::Fail) && signals.error == ErrorKind::Transient;
        let mut completed = Completed { signals, output: Some(Value::Nil), error, ..Completed::default() };
        // A table may have one column for the argument and the result.
        let read_value =
            if self.signature == Signature::Query && !self.layout.is_nested { input } else { None };
        match (self.signature, view.peek(Part::Output)) {
            (_, Some(_)) if self.result_means("ignore") => drop(view.take(Part::Output)),
            (Signature::Store | Signature::Cas | Signature::Delete, Some(_)) => {
                self.result_of_write(input, &mut completed)
            }
            (Signature::Update | Signature::Lock, Some(result))
                if result.word().and_then(StatusWord::parse).is_some() =>
            {
                take_acknowledgement(view, None, &mut completed.signals);
            }
            (_, Some(result)) => {
                completed.output = view.take(Part::Output).and(result.to_value());
                let field = view.field(Part::Output).filter(|field| field.scope == Scope::Top);
                let beside =
                    read_value.filter(|value| !is_zero(value) && completed.output.as_ref() != Some(value));
                match field.zip(beside) {
                    Some((_, value)) if result.word() == Some("") => completed.output = Some(value.clone()),
                    Some((field, _)) => self.evidence.add_result_beside_value(field, view.record.offset),
                    None => {}
                }
            }
            (Signature::Query, None) if !self.layout.is_nested => completed.output = input.cloned(),
            // The number that a send returns is its offset.
            (Signature::Other, None) if self.is_send() && !matches!(input, Some(Value::List(_))) => {}
            (Signature::Other, None) if self.set_function().is_none() => completed.output = input.cloned(),
            (_, None) => {}
        }
        completed.actual = completed.actual.take().or(view.actual());
        Ok(self.finish(completed))
    }

    fn is_dequeue(&self) -> bool {
        self.function.is_some_and(|function| returns_next_element(function))
    }

    fn is_send(&self) -> bool {
        self.function.is_some_and(|function| &**function == "send")
    }

    /// Returns the operation name if it may be an operation on one element of a set.
    fn set_function(&self) -> Option<&str> {
        let function = &**self.function.filter(|_| !self.layout.keeps_fields)?;
        matches!(function, "add" | "insert" | "remove" | "contains").then_some(function)
    }

    fn result_means(&self, meaning: &str) -> bool {
        self.function.is_some_and(|function| self.layout.given.result_means(meaning, function))
    }

    /// Reads the result field of an operation that modifies a key.
    fn result_of_write(&mut self, argument: Option<&Value>, completed: &mut Completed) {
        let view = self.view;
        let value = view.peek(Part::Output).and_then(Datum::to_value);
        let is_flag = matches!(value, Some(Value::Int(0 | 1) | Value::Literal(_)))
            && self.signature == Signature::Delete;
        if is_flag && self.result_means("success") {
            completed.signals.success = view.take_if(Part::Output, Datum::flag).or(completed.signals.success);
            return;
        }
        let is_echo = value.as_ref() == argument;
        if let Some(value) = value.clone()
            && !is_echo
        {
            self.evidence.add_result_of_write(value);
        }
        let has_meaning = is_flag || ["version", "previous"].iter().any(|meaning| self.result_means(meaning));
        let is_understood = !has_meaning && take_acknowledgement(view, argument, &mut completed.signals);
        if is_understood && !is_echo {
            return;
        }
        view.take(Part::Output);
        if !is_understood && completed.signals.outcome(self.signature).mismatch {
            completed.actual = value;
        } else if !self.result_means("ignore") {
            completed.result = value.map(RecordedResult::Unnamed);
        }
    }

    /// Applies the file's recording conventions to `completed`, and adds results from fields such as `version`.
    #[inline]
    fn finish(&mut self, mut completed: Completed) -> Completed {
        if let (Signature::Query, Some(Value::Text(text)), true) =
            (self.signature, &completed.output, self.layout.is_json || self.view.has(Part::Output))
        {
            let text = Arc::clone(text);
            self.read_text(&text, &mut completed);
        }
        if completed.signals.is_plain() {
            self.read_flag(&mut completed);
        } else if let (Some(Value::Text(text)), None) = (&completed.output, &completed.error) {
            // Jepsen's `:fail :dequeue :empty` has its error in place of its value.
            completed.error = (self.is_dequeue() && hints_at_empty(text)).then(|| Arc::clone(text));
        }
        if let Some(function) = self.set_function() {
            completed.keeps_flag = true;
            let has_flag =
                matches!(&completed.output, Some(Value::Literal(word)) if word.parse::<bool>().is_ok());
            if !has_flag
                && let Some(result) = self.view.set_result(function)
                && completed.signals.is_plain()
            {
                completed.output = Some(result);
            }
        }
        if self.view.has(Part::Version) || self.view.has(Part::Found) {
            completed.result = self.named_result().or(completed.result);
        }
        if !completed.signals.is_plain() && completed.status.is_none() {
            completed.status = Some(self.view.status_text(completed.signals).into());
        }
        completed
    }

    /// Interprets a string returned by a read, which may be an outcome keyword rather than a value.
    fn read_text(&mut self, text: &Arc<str>, completed: &mut Completed) {
        if text.is_empty() && self.is_dequeue() && !self.layout.is_nested {
            completed.output = Some(Value::Nil);
        }
        self.evidence.add_read(text);
        if !self.layout.conventions.outcome_words.contains(text) || !completed.signals.is_plain() {
            return;
        }
        (completed.output, completed.status) = (Some(Value::Nil), Some(text.as_ref().into()));
        completed.signals.stated = None;
        match StatusWord::parse(text).filter(|_| !cell::is_absent(text)) {
            Some(word) => completed.signals.add_status(word),
            None => completed.signals.error = ErrorKind::Absent,
        }
    }

    /// Notes whether the record of an apparently successful operation includes a success flag.
    #[inline]
    fn read_flag(&mut self, completed: &mut Completed) {
        let may_lack_flag = match self.signature {
            Signature::Cas | Signature::Lock => true,
            _ => completed.signals.stated.is_none(),
        };
        if !may_lack_flag {
            return;
        }
        let Some(function) = self.function else { return };
        let field = [Part::Success, Part::Output]
            .into_iter()
            .find_map(|part| self.view.peek(part).and(self.view.field(part)));
        let flag = field.filter(|_| completed.signals.success.is_some()).map_or("", |field| &field.name);
        // A read that returned a value succeeded, and a result such as OK substitutes for the flag.
        let has_result = match self.signature {
            Signature::Query => completed.output.as_ref().is_some_and(|output| !is_zero(output)),
            // A compare-and-set may return the observed value whether or not it swapped.
            Signature::Cas if completed.result.is_some() => false,
            _ => field.is_some_and(|field| !field.datum.is_zero()),
        };
        if flag.is_empty() && (has_result || completed.signals.success.is_some()) {
            return;
        }
        self.evidence.add_flag(function, flag);
        if let Some(omitted) =
            self.layout.conventions.omitted_flags.get(function).filter(|omitted| *omitted != flag)
        {
            completed.signals.lacks_flag = true;
            completed.status = Some(format!("without {omitted}").into());
        }
    }

    /// Returns a write or delete result stored in a dedicated field, such as `version`.
    fn named_result(&self) -> Option<RecordedResult> {
        let view = self.view;
        match self.signature {
            Signature::Delete => view
                .take_if(Part::Found, Datum::flag)
                .map(|found| RecordedResult::Named(WriteResult::Existed(found))),
            Signature::Store | Signature::Cas => {
                // Go writes zero for an unset version.
                let version =
                    view.take_if(Part::Version, |datum| datum.scalar()?.parse().ok().filter(|it| *it != 0))?;
                let field = view.field(Part::Version)?;
                Some(match field.scope == Scope::Output || self.layout.given.names(Part::Version) {
                    true => RecordedResult::Named(WriteResult::Version(version)),
                    false => RecordedResult::Version(version, field.name.as_ref().into()),
                })
            }
            _ => None,
        }
    }
}
