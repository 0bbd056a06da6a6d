//! Records the history of a run: the invocations and completions of operations, and the faults.
//!
//! Events are stored in the order they happened. Timestamps alone cannot order them, because many share a millisecond.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::rc::Rc;

use serde::Serialize;
use squall_checker::history::{Event, EventKind};
use squall_checker::{Completion, History, ProcessId, Spec};
use squall_model::node::Micros;
use squall_workloads::{Encoded, Workload};

/// The maximum number of events in a history.
pub(super) const EVENTS_MAX: usize = 1 << 20;
/// The number of events that are reserved for operations in flight and for the final reads.
const ROOM_AT_END: usize = 2 * u16::MAX as usize;

/// The client or nemesis that caused an event in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Actor {
    /// The client process with this number.
    Process(u64),
    /// The nemesis, with the name under which it appears in the history.
    Nemesis(&'static str),
}

/// A history event, stored as one line of `history.jsonl`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct HistoryLine {
    /// The index of the event in the history.
    pub index: usize,
    /// The simulated time of the event, in nanoseconds.
    pub time: u64,
    /// The client process or nemesis that caused the event.
    pub process: Actor,
    /// The type of the event: `invoke`, `ok`, `fail` or `info`.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// The name of the operation, for example `read`.
    pub f: String,
    /// The key of the operation, if it has one.
    pub key: Option<String>,
    /// The argument or the result of the operation.
    pub value: serde_json::Value,
    /// The server to which the client is connected, or the target of the fault.
    pub node: Option<String>,
    /// The reason for a failed or indeterminate operation.
    pub error: Option<String>,
}

impl HistoryLine {
    /// Formats the event as a line of text.
    pub fn text(&self) -> String {
        let actor = match self.process {
            Actor::Process(process) => format!("p{process}"),
            Actor::Nemesis(name) => name.into(),
        };
        self.text_of(&actor)
    }

    /// Like [`text`](Self::text), but names the client, as explanations and reports do. A client becomes a new process
    /// after each indeterminate operation, by adding the number of `clients` to its process number.
    pub fn text_by_client(&self, clients: u64) -> String {
        let actor = match self.process {
            Actor::Process(process) => format!("client {}", process % clients.max(1)),
            Actor::Nemesis(name) => name.into(),
        };
        self.text_of(&format!("{actor:<10} "))
    }

    /// Guesses from its name whether an operation changes data. Only results that have not recorded that need this.
    pub(super) fn is_named_like_a_write(&self) -> bool {
        const WRITES: [&str; 11] = [
            "w",
            "write",
            "append",
            "add",
            "cas",
            "put",
            "delete",
            "enqueue",
            "send",
            "transfer",
            "broadcast",
        ];
        let is_write = |step: &serde_json::Value| step[0].as_str().is_some_and(|name| WRITES.contains(&name));
        match self.value.as_array() {
            Some(steps) if self.f == "txn" => steps.iter().any(is_write),
            _ => WRITES.contains(&self.f.as_str()),
        }
    }

    fn text_of(&self, actor: &str) -> String {
        let seconds = self.time / 1_000_000_000;
        let micros = self.time / 1_000 % 1_000_000;
        let node = self.node.as_deref().unwrap_or("");
        let mut line =
            format!("{:>5}  {seconds:>3}.{micros:06}  {actor:<8}{node:<3} {:<7}", self.index, self.kind);
        let _ = write!(line, "{}", self.f);
        if let Some(key) = &self.key {
            let _ = write!(line, " {}", escape_control(key));
        }
        if !self.value.is_null() || self.kind == "ok" && self.f == "read" {
            let _ = write!(line, " {}", self.value);
        }
        if let Some(error) = &self.error {
            let _ = write!(line, "  ({})", escape_control(error));
        }
        line
    }
}

/// Escapes control characters, so that the text stays on its line.
pub(super) fn escape_control(text: &str) -> String {
    if text.chars().any(char::is_control) { text.escape_debug().to_string() } else { text.into() }
}

/// The time, process and server of an invocation or completion.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventOrigin<'a> {
    pub(crate) time: Micros,
    pub(crate) process: ProcessId,
    pub(crate) node: &'a str,
}

/// Collects a run's events into a history.
pub(crate) struct Recorder<W: Workload> {
    workload: Rc<W>,
    spec: W::Spec,
    /// The operation events, for the checker.
    events: Vec<Event<OpOf<W>, RetOf<W>>>,
    /// All operation and fault events, in the form used for display and storage.
    lines: Vec<HistoryLine>,
    /// The indexes of the lines that invoke or complete a write.
    write_lines: Vec<usize>,
}

/// A complete history.
pub(crate) struct Recorded<W: Workload> {
    pub(crate) lines: Vec<HistoryLine>,
    pub(crate) write_lines: Vec<usize>,
    /// The operations, for the checker.
    pub(crate) history: History<OpOf<W>, RetOf<W>>,
}

/// A workload's operation type.
pub type OpOf<W> = <<W as Workload>::Spec as Spec>::Op;
/// A workload's operation result type.
pub type RetOf<W> = <<W as Workload>::Spec as Spec>::Ret;

impl<W: Workload> Recorder<W> {
    /// Creates an empty recorder with capacity for `operations` operations.
    pub(crate) fn new(workload: Rc<W>, operations: usize) -> Self {
        let events = (2 * operations).min(EVENTS_MAX);
        Self {
            spec: workload.spec(),
            workload,
            events: Vec::with_capacity(events),
            lines: Vec::with_capacity(events),
            write_lines: Vec::new(),
        }
    }

    /// Returns all operations that were invoked, in order.
    pub(crate) fn invoked(&self) -> impl Iterator<Item = &OpOf<W>> {
        self.events.iter().filter_map(|event| match &event.kind {
            EventKind::Invoke(op) => Some(op),
            EventKind::Complete(_) => None,
        })
    }

    /// Returns how many operations have succeeded, not counting the first `skipped` ones that were invoked.
    pub(crate) fn successes_from(&self, skipped: usize) -> u64 {
        let (mut invoked, mut counted, mut successes) = (0, BTreeSet::new(), 0);
        for line in &self.lines {
            let Actor::Process(process) = line.process else { continue };
            if line.kind == "invoke" {
                counted.extend((invoked >= skipped).then_some(process));
                invoked += 1;
            } else if counted.remove(&process) && line.kind == "ok" {
                successes += 1;
            }
        }
        successes
    }

    /// Returns the servers on which a function succeeded before the first fault.
    pub(crate) fn servers_before_faults(&self, function: &str) -> BTreeSet<&str> {
        let early = self.lines.iter().take_while(|line| matches!(line.process, Actor::Process(_)));
        early
            .filter(|line| line.kind == "ok" && line.f == function)
            .filter_map(|line| line.node.as_deref())
            .collect()
    }

    /// Returns true if the history has reached its size limit, in which case clients stop.
    pub(crate) fn is_full(&self) -> bool {
        self.lines.len() + ROOM_AT_END > EVENTS_MAX
    }

    /// Records the invocation of an operation.
    pub(crate) fn invoke(&mut self, origin: EventOrigin<'_>, op: OpOf<W>) {
        let EventOrigin { time, process, node } = origin;
        let encoded = self.workload.encode(&op, None);
        self.line(time, Actor::Process(process.0), "invoke", encoded, Some(node.into()), None);
        self.note_if_write(&op);
        self.event(time, process, EventKind::Invoke(op));
    }

    /// Records the completion of an operation. `error` is the reason for a failure or an unknown outcome.
    pub(crate) fn complete(
        &mut self,
        origin: EventOrigin<'_>,
        op: &OpOf<W>,
        completion: Completion<RetOf<W>>,
        error: Option<String>,
    ) {
        let EventOrigin { time, process, node } = origin;
        let ret = match &completion {
            Completion::Ok(ret) => Some(ret),
            Completion::Fail | Completion::Info => None,
        };
        let encoded = self.workload.encode(op, ret);
        let (kind, error) = match &completion {
            Completion::Ok(ret) if self.workload.is_mismatch(ret) => ("fail", Some("precondition".into())),
            Completion::Ok(_) => ("ok", None),
            Completion::Fail => ("fail", error),
            Completion::Info => ("info", error),
        };
        self.line(time, Actor::Process(process.0), kind, encoded, Some(node.into()), error);
        self.note_if_write(op);
        self.event(time, process, EventKind::Complete(completion));
    }

    /// Records a fault event. `what` is `begin`, `end` or `withheld`.
    pub(crate) fn nemesis(&mut self, time: Micros, what: &str, description: String, target: Option<String>) {
        let encoded = Encoded {
            function: what.to_owned().into(),
            key: None,
            value: serde_json::Value::String(description),
        };
        self.line(time, Actor::Nemesis("nemesis"), "info", encoded, target, None);
    }

    fn line(
        &mut self,
        time: Micros,
        process: Actor,
        kind: &'static str,
        encoded: Encoded,
        node: Option<String>,
        error: Option<String>,
    ) {
        let Encoded { function, key, value } = encoded;
        let (index, time, f) = (self.lines.len(), time.0 * 1_000, function.into_owned());
        self.lines.push(HistoryLine { index, time, process, kind, f, key, value, node, error });
    }

    /// Records whether the most recent history line, which belongs to `op`, is that of a write.
    fn note_if_write(&mut self, op: &OpOf<W>) {
        if self.workload.is_write(&self.spec, op) {
            self.write_lines.push(self.lines.len() - 1);
        }
    }

    /// Adds the checker event that corresponds to the most recent history line.
    fn event(&mut self, time: Micros, process: ProcessId, kind: EventKind<OpOf<W>, RetOf<W>>) {
        let event = Event { process, kind, place: self.lines.len() as u64 - 1 };
        self.workload.observe(&event, time.0 / 1_000);
        self.events.push(event);
    }

    pub(crate) fn history_so_far(&self) -> History<OpOf<W>, RetOf<W>> {
        History::from_events(self.events.clone()).expect("the recorder writes well-formed histories")
    }

    pub(crate) fn finish(self) -> Recorded<W> {
        let history = History::from_events(self.events).expect("the recorder writes well-formed histories");
        Recorded { lines: self.lines, write_lines: self.write_lines, history }
    }
}
