//! Reads events from Jepsen text logs and `history.txt`. Each line holds a process, a type such as `:invoke`, a
//! function such as `:read`, a value and an optional error, separated by tabs or spaces.
//!
//! A line without an operation is skipped if it has a log header, continues a log message or error, or is part of a
//! stack trace. Any other line is an error.

use std::ops::Range;
use std::sync::Arc;

use crate::format::ambiguity::Rejection;
use crate::format::assembly::event_stream::EventStream;
use crate::format::assembly::events::{self, EventType, Events, Process, RawEvent};
use crate::format::assembly::pairing::{Matching, NO_COMPLETION};
use crate::format::assembly::parts::{ChunkOutput, EventSink};
use crate::format::catalog::Format;
use crate::format::error::{FormatError, quote};
use crate::format::fields::columns::Columns;
use crate::format::fields::completion::Completed;
use crate::format::fields::outcome::Signals;
use crate::format::fields::outcome_log::OutcomeLog;
use crate::format::fields::words::{ErrorKind, first_word};
use crate::format::functions::{Signature, is_nemesis, known_name};
use crate::format::outcomes::OutcomeInterpretation;
use crate::format::recording::Recording;
use crate::format::source::{Source, SourceLine};
use crate::format::surroundings::Surroundings;
use crate::format::syntax::datum::Datum;
use crate::format::syntax::edn::EdnParser;
use crate::hash::HashMap;

const LEVELS: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

/// Returns true if a line looks like part of a Jepsen log.
pub(crate) fn recognizes(line: &str) -> bool {
    has_operation(line) || header_end(line).is_some()
}

fn has_operation(line: &str) -> bool {
    let mut words = line.split_whitespace().peekable();
    while let Some(word) = words.next() {
        let is_process = word.parse::<u64>().is_ok() || matches!(word, ":nemesis" | "nemesis");
        if is_process
            && words.peek().is_some_and(|next| next.strip_prefix(':').and_then(EventType::parse).is_some())
        {
            return true;
        }
    }
    false
}

/// Returns the offset just past a log header such as `INFO jepsen.util - `, which may include a date and thread name.
fn header_end(line: &str) -> Option<usize> {
    let mut level_seen = false;
    let mut offset = 0;
    for part in line.split_inclusive(char::is_whitespace).take(24) {
        let word = part.trim_end();
        let start = offset;
        offset += part.len();
        if !level_seen {
            let date = word.starts_with(|c: char| c.is_ascii_digit()) && word.contains(['-', ':']);
            level_seen = LEVELS.contains(&word);
            if !level_seen && !date && !word.is_empty() {
                return None;
            }
        } else if word == "-" || (word.len() > 1 && word.ends_with(':') && !line[..start].trim().is_empty()) {
            return Some(offset);
        }
    }
    None
}

/// Returns true if a line belongs to a stack trace.
fn is_stack_trace(line: &str) -> bool {
    let text = line.trim_start();
    let indented = text.len() < line.len();
    (indented && (text.starts_with("at ") || text.starts_with("...")))
        || text.starts_with("Caused by: ")
        || (text.starts_with("java.") && text.contains("Exception"))
}

impl ChunkOutput for OutcomeLog {
    fn add_lines(&mut self, _: u64) {}
}

/// Reads a Jepsen text log.
pub(crate) fn read<'a>(source: Source<'a>, given: &Columns) -> Result<Recording<'a>, Rejection> {
    let gives_up = given.outcomes(OutcomeInterpretation::Indeterminate).any(|text| text == NO_COMPLETION);
    let matching = if gives_up { Matching::Latest } else { Matching::Process };
    let (logs, events) =
        EventStream::read(source, false, matching, &|part, sink| read_events(source, given, part, sink))?;
    let (mut recording, mut outcomes) = (events.finish(Format::JEPSEN_LOG)?, OutcomeLog::default());
    logs.into_iter().for_each(|log| outcomes.merge(log));
    outcomes.add_uncompleted(NO_COMPLETION, recording.notes.uncompleted);
    outcomes.finish(&mut recording);
    Ok(recording)
}

/// Reads the events in one chunk of a text log and returns their outcomes.
fn read_events<'a>(
    source: Source<'a>,
    given: &Columns,
    part: Range<usize>,
    sink: &mut dyn EventSink<'a>,
) -> Result<OutcomeLog, FormatError> {
    let (events, outcomes, functions) = (Events::default(), OutcomeLog::default(), HashMap::default());
    let mut reader = LogReader { source, given, outcomes, events, functions, may_continue: false };
    let mut lines = source.lines_within(part);
    while let Some(line) = lines.next()? {
        if !line.is_blank() {
            reader.read_line(line)?;
        }
        if reader.events.is_full() {
            sink.take(&mut reader.events);
        }
    }
    sink.take(&mut reader.events);
    Ok(reader.outcomes)
}

/// Extracts the faults from a text log. Text logs do not record nodes.
pub(crate) fn read_surroundings(source: Source<'_>) -> Surroundings {
    let (mut found, mut lines) = (Surroundings::default(), source.lines_within(0..source.text.len()));
    while let Ok(Some(line)) = lines.next() {
        let words: Vec<&str> = line.text.split_whitespace().skip_while(|word| *word != ":nemesis").collect();
        let [process, ":info" | ":invoke", function, value @ ..] = words.as_slice() else { continue };
        found.add(line.number, line.offset, &|name| match name {
            "process" => Some((*process).to_owned()),
            "f" => Some(function.trim_start_matches(':').to_owned()),
            "value" => Some(value.join(" ")).filter(|value| value != "nil"),
            _ => None,
        });
    }
    found
}

struct LogReader<'g, 'a> {
    source: Source<'a>,
    given: &'g Columns,
    outcomes: OutcomeLog,
    events: Events<'a>,
    /// Maps each recorded function name to its canonical name.
    functions: HashMap<&'a str, Arc<str>>,
    /// True if the previous line may continue on the next: it was a log message, a fault, or an operation with an
    /// error.
    may_continue: bool,
}

impl<'a> LogReader<'_, 'a> {
    /// Adds the event on a line, or counts the line as a fault or log message.
    fn read_line(&mut self, line: SourceLine<'a>) -> Result<(), FormatError> {
        let mut before = None;
        let mut words = line.text.split_whitespace();
        let found = words.by_ref().find_map(|word| {
            let event_type = word.strip_prefix(':').and_then(EventType::parse);
            let process = before.replace(word);
            event_type.map(|event_type| (process, event_type, word))
        });
        let Some((process_word, event_type, type_word)) = found else { return self.other_line(line) };
        let function = words.next().filter(|word| word.starts_with(':'));
        let process = process_word.and_then(|word| word.parse::<u64>().ok());
        if (process.is_none() || function.is_none()) && self.continues_message(line) {
            return Ok(());
        }
        let Some(process_word) = process_word else {
            let message = "the process number is missing";
            return Err(self.source.error(line.offset_of(type_word), message));
        };
        if is_nemesis(process_word) {
            self.events.fault_events += 1;
            self.may_continue = true;
            return Ok(());
        }
        let Some(process) = process else {
            // A message from another logger may happen to contain an event type keyword.
            if function.is_none() && !line.text.contains("jepsen.util") {
                return self.other_line(line);
            }
            let message = format!("the process is {}; expected a number or :nemesis", quote(process_word));
            return Err(self.source.error(line.offset_of(process_word), message));
        };
        let Some(function_word) = function else {
            let message = "the operation name is missing; expected for example :read";
            return Err(self.source.error(line.offset_of(type_word), message));
        };
        let name = &function_word[1..];
        if self.given.skips(name) {
            self.may_continue = true;
            return Ok(());
        }
        let known = || self.given.function(name).map_or_else(|| known_name(name).into(), Arc::from);
        let function = Arc::clone(self.functions.entry(function_word).or_insert_with(known));
        let (mut event, mut completed) = event(self.source, line, process, event_type, function_word)?;
        self.may_continue =
            completed.error.is_some() || (!event_type.needs_value() && header_end(line.text).is_some());
        if event_type != EventType::Invoke {
            completed.status = (!event_type.needs_value()).then(|| type_word[1..].into());
            let called = (&*function, Signature::from_name(&function));
            let outcome = completed.decide(called, None, event.offset, self.given, &mut self.outcomes);
            (event.event_type, event.failure) =
                (EventType::Complete(outcome.ending), completed.failure(outcome));
        }
        self.events.add(Some(RawEvent { function: Some(function), value: completed.output, ..event }));
        Ok(())
    }

    /// Returns true if a line has no header and continues the previous message.
    fn continues_message(&self, line: SourceLine<'_>) -> bool {
        // In `history.txt`, this prefix starts an operation, even a corrupt one.
        let is_row = line.text.split_once('\t').is_some_and(|(first, _)| first.parse::<u64>().is_ok());
        self.may_continue && header_end(line.text).is_none() && !is_row
    }

    /// Handles a line without an operation: counts it if it is a log message, and returns an error otherwise.
    fn other_line(&mut self, line: SourceLine<'_>) -> Result<(), FormatError> {
        let message = header_end(line.text).map(|end| &line.text[end..]);
        let looks_like_operation = message.is_some_and(|message| {
            let first = message.split_whitespace().next();
            first.is_some_and(|first| first.parse::<u64>().is_ok()) && line.text.contains("jepsen.util")
        });
        if (message.is_some() && !looks_like_operation) || is_stack_trace(line.text) {
            self.events.log_messages += 1;
            self.may_continue = message.is_some() || self.may_continue;
            return Ok(());
        }
        if self.continues_message(line) {
            return Ok(());
        }
        let message = "the line is neither an operation nor a log message; expected for example `INFO  jepsen.util - 3 :invoke :read nil`";
        Err(self.source.error(line.offset, message))
    }
}

/// Parses the value and error message that follow the function name on a line. Returns the event, with its function
/// unset, and the outcome information on the line.
fn event<'a>(
    source: Source<'a>,
    line: SourceLine<'a>,
    process: u64,
    event_type: EventType,
    function: &'a str,
) -> Result<(RawEvent<'a>, Completed), FormatError> {
    let offset = line.offset_of(function) + function.len();
    let rest = &line.text[offset - line.offset..];
    let text = rest.trim_start();
    let offset = offset + rest.len() - text.len();
    let needs_value = event_type.needs_value();
    if text.is_empty() && needs_value {
        return Err(source.error(offset, "the value is missing; expected for example nil, 3 or [1 2]"));
    }
    let mut parser = EdnParser::new(source.text, offset..offset + text.len());
    let (datum, after) = match parser.datum() {
        Ok(datum) => (datum, parser.rest()),
        Err(error) if needs_value => return Err(source.error(error.0, error.1)),
        // The value of a failed or indeterminate operation may be any text.
        Err(_) => (Datum::NIL, &text[text.find(char::is_whitespace).unwrap_or(text.len())..]),
    };
    let after = after.trim();
    if needs_value && !after.is_empty() {
        let message = format!("unexpected text {} after the value", quote(after));
        return Err(source.error(offset + text.len() - after.len(), message));
    }
    let key = match &datum {
        Datum::Pair(None, _) => return Err(source.error(offset, events::UNSUPPORTED_KEY)),
        Datum::Pair(Some(key), _) => Some(key.to_string().into()),
        _ => None,
    };
    let mismatch = events::is_mismatch(after) || first_word(&datum).is_some_and(events::is_mismatch);
    // The error message comes after the value or replaces it.
    let error = match (needs_value, datum.word()) {
        (false, _) if !after.is_empty() => after,
        (false, Some(_)) => text,
        _ => "",
    };
    let stated = if let EventType::Complete(ending) = event_type { Some(ending) } else { None };
    let kind = if error.is_empty() { ErrorKind::None } else { ErrorKind::from_text(error) };
    let completed = Completed {
        signals: Signals { stated, error: kind, names_mismatch: mismatch, ..Signals::default() },
        output: datum.to_value(),
        error: (!error.is_empty()).then(|| error.into()),
        ..Completed::default()
    };
    let event = RawEvent {
        line: line.number,
        offset,
        time: None,
        process: Process::Number(process),
        id: 0,
        event_type,
        function: None,
        key,
        first: None,
        value: None,
        failure: None,
    };
    Ok((event, completed))
}
