//! Captures the log of the software under test: its [`tracing`] events and the state variables that it records.
//!
//! Each line is attributed to the currently running server. `SQUALL_LOG=debug` records more. The log is not part of the
//! digest, so a failure can be replayed at another log level or with new log statements.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{Debug, Write as _};
use std::rc::Rc;

use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::DefaultGuard;
use tracing::{Event, Metadata, Subscriber};

use super::panics::from_its_package;
use crate::facts::{SERVER_EVENTS_MAX, ServerEvent, ServerEventKind, Stream, TraceEvent, TraceStep};

thread_local! {
    /// The log of the run executing on this thread, or `None` if no log is being collected.
    static LOG: RefCell<Option<Rc<RefCell<LogState>>>> = const { RefCell::new(None) };
    /// The spans that this thread has entered.
    static ENTERED: RefCell<Vec<u64>> = const { RefCell::new(Vec::new()) };
    /// Keeps the run's tracing subscriber installed on a node's thread.
    static SUBSCRIBER: RefCell<Option<DefaultGuard>> = const { RefCell::new(None) };
}

#[derive(Debug, Default)]
struct LogState {
    /// The index of the currently running server, or `None` while clients run.
    server: Option<usize>,
    lines: Vec<ServerEvent>,
    spans: BTreeMap<u64, OpenSpan>,
    last_span: u64,
}

/// A tracing span that has not been closed yet.
#[derive(Debug)]
struct OpenSpan {
    name: &'static str,
    /// The fields that have a value, each as ` name=value`.
    fields: String,
    handles: usize,
}

/// A guard that collects the log of the current thread's run until the guard is dropped.
pub(crate) struct NodeLog {
    /// Uninstalls the tracing subscriber when dropped.
    _subscriber: DefaultGuard,
}

impl NodeLog {
    /// Starts capturing log output on this thread.
    pub(crate) fn start() -> Self {
        let level = std::env::var("SQUALL_LOG").ok().and_then(|level| level.parse().ok());
        LOG.set(Some(Rc::default()));
        let subscriber = LogSubscriber { level: level.unwrap_or(LevelFilter::INFO) };
        Self { _subscriber: tracing::subscriber::set_default(subscriber) }
    }

    /// Returns a function that connects another thread of the run to this log.
    pub(crate) fn share() -> impl FnOnce() {
        let (log, subscriber) =
            (LOG.with_borrow(Clone::clone), tracing::dispatcher::get_default(Clone::clone));
        move || {
            LOG.set(log);
            SUBSCRIBER.set(Some(tracing::dispatcher::set_default(&subscriber)));
        }
    }

    /// Attributes subsequent log lines to `server`. `None` selects the clients, whose lines are discarded.
    pub(crate) fn select(server: Option<usize>) {
        with_log(|log| log.server = server);
    }

    /// Returns the currently running server. Safe to call from a panic hook while the log is borrowed.
    pub(crate) fn selected() -> Option<usize> {
        LOG.try_with(|log| log.try_borrow().ok()?.as_ref()?.try_borrow().ok()?.server).ok()?
    }

    /// Records an event for the currently running server.
    pub(crate) fn add(what: ServerEventKind) {
        with_log(|log| {
            if log.lines.len() >= SERVER_EVENTS_MAX {
                return;
            }
            let Some(server) = log.server else { return };
            let time_us =
                u64::try_from(squall_libc_shim::elapsed().as_micros()).expect("simulated time fits");
            log.lines.push(ServerEvent { time_us, server, trace_position: 0, what });
        });
    }

    /// Merges the log lines into the other server events. Returns the time at which the log was truncated, if it was.
    ///
    /// Within a millisecond, a line is ordered before the first message that its server sends.
    pub(crate) fn finish(
        self,
        servers: &[String],
        trace: &[TraceEvent],
        events: &mut Vec<ServerEvent>,
    ) -> Option<u64> {
        let lines = with_log(|log| std::mem::take(&mut log.lines))?;
        let full_us = lines.get(SERVER_EVENTS_MAX - 1).map(|last| last.time_us);
        for line in lines {
            let first = trace.partition_point(|entry| entry.time < line.time_us);
            let is_earlier = |entry: &&TraceEvent| {
                entry.time == line.time_us
                    && (entry.what != TraceStep::Send || entry.node != servers[line.server])
            };
            let trace_position = first + trace[first..].iter().take_while(is_earlier).count();
            events.push(ServerEvent { trace_position, ..line });
        }
        events.sort_by_key(|event| event.time_us);
        full_us
    }
}

impl Drop for NodeLog {
    fn drop(&mut self) {
        LOG.set(None);
    }
}

/// Appends a line of program output to the current server's log, unless `SQUALL_LOG` disables the info level.
pub fn log_output(program: &str, is_of_server: bool, stream: Stream, line: &str) {
    if tracing::enabled!(tracing::Level::INFO) {
        NodeLog::add(ServerEventKind::Output {
            program: program.into(),
            is_of_server,
            stream,
            line: line.into(),
        });
    }
}

fn with_log<R>(act: impl FnOnce(&mut LogState) -> R) -> Option<R> {
    LOG.try_with(|log| log.borrow().as_ref().map(|log| act(&mut log.borrow_mut()))).ok()?
}

/// The formatted fields of a tracing event: the message, followed by `name=value` pairs.
#[derive(Default)]
struct FieldText {
    message: String,
    others: String,
}

impl Visit for FieldText {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a string never fails.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.others, " {name}={value:?}"),
        };
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }
}

/// Converts tracing events into log lines.
struct LogSubscriber {
    level: LevelFilter,
}

impl Subscriber for LogSubscriber {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= self.level && !metadata.target().starts_with("turmoil")
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.level)
    }

    fn new_span(&self, attributes: &Attributes<'_>) -> Id {
        let mut fields = FieldText::default();
        attributes.record(&mut fields);
        let span = OpenSpan { name: attributes.metadata().name(), fields: fields.others, handles: 1 };
        let id = with_log(|log| {
            log.last_span += 1;
            log.spans.insert(log.last_span, span);
            log.last_span
        });
        Id::from_u64(id.unwrap_or(1))
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        let mut fields = FieldText::default();
        values.record(&mut fields);
        with_log(|log| log.spans.get_mut(&span.into_u64()).map(|span| span.fields.push_str(&fields.others)));
    }

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut fields = FieldText::default();
        event.record(&mut fields);
        let spans = with_log(|log| {
            let text = |id: &u64| {
                log.spans.get(id).map(|span| format!("{}{{{}}}: ", span.name, span.fields.trim_start()))
            };
            ENTERED
                .try_with(|entered| entered.borrow().iter().filter_map(text).collect::<String>())
                .unwrap_or_default()
        });
        let (metadata, spans) = (event.metadata(), spans.unwrap_or_default());
        let FieldText { message, others } = fields;
        // Syscall log lines come from Squall itself, so omit their source location.
        let is_of_program = metadata.target() == "call";
        let place = if is_of_program { None } else { metadata.file().zip(metadata.line()) };
        let place = place.map(|(file, line)| format!(" ({}:{line})", from_its_package(file).display()));
        let (level, target, place) = (metadata.level(), metadata.target(), place.unwrap_or_default());
        NodeLog::add(ServerEventKind::Log {
            line: format!("{level} {target}: {spans}{message}{others}{place}"),
        });
    }

    fn enter(&self, span: &Id) {
        let _ = ENTERED.try_with(|entered| entered.borrow_mut().push(span.into_u64()));
    }

    fn exit(&self, span: &Id) {
        let _ = ENTERED.try_with(|entered| {
            let entered = &mut *entered.borrow_mut();
            if let Some(position) = entered.iter().rposition(|id| *id == span.into_u64()) {
                entered.remove(position);
            }
        });
    }

    fn clone_span(&self, span: &Id) -> Id {
        with_log(|log| {
            if let Some(open) = log.spans.get_mut(&span.into_u64()) {
                open.handles += 1;
            }
        });
        span.clone()
    }

    fn try_close(&self, span: Id) -> bool {
        let is_last = with_log(|log| {
            let open = log.spans.get_mut(&span.into_u64())?;
            open.handles -= 1;
            (open.handles == 0).then(|| log.spans.remove(&span.into_u64()))
        });
        is_last.flatten().is_some()
    }
}
