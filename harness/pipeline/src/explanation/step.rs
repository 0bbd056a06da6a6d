//! A step of an explanation: a claim about recorded events, and the sentence that is made from it.

use std::mem::discriminant;

use squall_checker::SharedSort;
use squall_engine::facts::{Prompt, ServerEvent, ServerEventKind, TraceEvent, TraceKind, TraceStep};
use squall_engine::nemesis::{EndingEvent, Family, FaultSpec, ProcessFaultSpec};
use squall_engine::trial::FaultEpisode;
use squall_model::ids::{Slot, TransactionId};
use squall_report::Stage;

use super::facts::logs::{LogLine, NewLine, raw_line};
use super::facts::path::{Fact, Path, Place};
use super::facts::protocol::group;
use super::facts::sequence::Sequence;
use super::facts::traffic::{REACTION_US_MAX, quote, quote_around};
use super::facts::write_trace::WriteTrace;
use super::facts::{Ending, RecordedOperation, RecordedRun, STEP_US};
use super::words::{listed, shortened};
use super::{fault_in_words, shown_detail};
use crate::claims::{Claim, FileChange};
use crate::observed::log_line::readable;
use crate::observed::roles::RoleChange;

/// The maximum length of a log line, in characters.
const LINE_CHARS_MAX: usize = 200;

#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) sequence: Sequence,
    pub(super) at_us: u64,
    pub(super) claim: Claim,
    pub(super) text: String,
}

impl Step {
    pub(super) fn fault(run: &RecordedRun<'_>, fault: &FaultEpisode) -> Self {
        let mut text = fault_in_words(fault, &run.outcome.nodes);
        if matches!(fault.fault, Some(FaultSpec::Process(ProcessFaultSpec::CrashAll { .. }))) {
            let mut down: Vec<&str> = fault.targets.iter().map(String::as_str).collect();
            down.retain(|node| {
                run.crash(node, fault.start_us.saturating_sub(STEP_US), fault.start_us).is_none()
            });
            if !down.is_empty() && down.len() == fault.targets.len() {
                text = "a crash of all servers finds them down already".into();
            } else if !down.is_empty() {
                text += &format!(" (down already: {})", down.join(", "));
            }
        }
        // The stages of a run's ending are Squall's own, and say nothing about the system.
        if run.outcome.activity.is_some()
            && let Some(trigger) = &fault.trigger
            && trigger.name().and_then(EndingEvent::named).is_none()
        {
            text += &format!("; its trigger is {trigger}");
        }
        let (claim, (at_us, _)) = (Claim::Fault(fault.clone().into()), run.outcome.acting_times(fault));
        Self { sequence: run.sequence_of_fault(fault), at_us, claim, text }
    }

    pub(super) fn event(run: &RecordedRun<'_>, event: &ServerEvent) -> Self {
        let (node, detail) = (run.server_of(event), shown_detail(event));
        let text = match &event.what {
            ServerEventKind::Crash { .. } => format!("{node} crashes"),
            ServerEventKind::Boot { .. } => format!("{node} restarts"),
            ServerEventKind::StoppedByDisk { .. } => format!("{node} exits"),
            ServerEventKind::RestartAfterFailedSync => format!("{node} is restarted {detail}"),
            ServerEventKind::CrashPoint(_) => format!("{node} {detail}"),
            ServerEventKind::DiskError(error) => format!("on {node}, {error}"),
            ServerEventKind::LockWait { .. }
            | ServerEventKind::Waiting(_)
            | ServerEventKind::ReadError { .. } => format!("on {node}, {detail}"),
            what if what.is_loss() => format!("{node} loses {detail}"),
            ServerEventKind::Output { is_of_server: false, .. } => {
                format!("on {node}, {}", shortened(&detail, LINE_CHARS_MAX))
            }
            what if what.is_log() => format!("{node} logs: {}", shortened(&detail, LINE_CHARS_MAX)),
            _ => format!("{node}: {detail}"),
        };
        let claim = Claim::Server(event.clone().into());
        Self { sequence: run.sequence_of_event(event), at_us: event.time_us, claim, text }
    }

    /// Describes a crash by the fault that began with it, if there is one.
    pub(super) fn crash(run: &RecordedRun<'_>, crash: &ServerEvent) -> Self {
        let fault = run.faults(0, crash.time_us + STEP_US).rfind(|fault| {
            fault.start_us >= crash.time_us
                && fault.family == Family::Process
                && fault.targets.iter().any(|target| target == run.server_of(crash))
        });
        fault.map_or_else(|| Self::event(run, crash), |fault| Self::fault(run, fault))
    }

    /// Describes a restart, with the files in which a write has survived if the server had it.
    pub(super) fn restart(write: &WriteTrace<'_>, boot: &ServerEvent) -> Self {
        let (run, value) = (write.run, write.disputed.value);
        let (node, step) = (run.server_of(boot), Self::event(run, boot));
        // A server that boots in the instant of its crash has lost the data by then, and has not written any.
        let is_at_once = run.crash(node, boot.time_us, boot.time_us).is_some();
        let down_us = if is_at_once { boot.time_us } else { boot.time_us.saturating_sub(1) };
        if !write.shows_files || write.path.on(node, down_us).next().is_none() {
            return step;
        }
        let files = write.path.files(node, down_us);
        let text = if files.is_empty() {
            format!("{node} restarts, and none of its files shows {value}")
        } else {
            format!("{node} restarts with {value} in {}", listed(&files))
        };
        let files = files.into_iter().map(Into::into).collect();
        Self { claim: Claim::Restarts { node: node.into(), value, files }, text, ..step }
    }

    pub(super) fn log(run: &RecordedRun<'_>, LogLine { event, text }: &LogLine<'_>) -> Self {
        Self::event(run, event).worded(format!(
            "{} logs: {}",
            run.server_of(event),
            shortened(text, LINE_CHARS_MAX)
        ))
    }

    /// Describes the first of the lines that differ only in their numbers. The count precedes it, since a long line is cut.
    pub(super) fn new_line(run: &RecordedRun<'_>, line: &NewLine<'_>) -> Self {
        let NewLine { server, first, count, last_us, .. } = line;
        if *count == 1 {
            return Self::log(run, first);
        }
        let (last_ms, text) = (last_us / 1_000, shortened(&first.text, LINE_CHARS_MAX));
        Self::event(run, first.event)
            .worded(format!("{server} logs ({count} such lines until {last_ms} ms): {text}"))
    }

    fn of_entry(run: &RecordedRun<'_>, entry: &TraceEvent, claim: Claim, text: String) -> Self {
        Self { sequence: run.sequence_of_entry(entry), at_us: entry.time, claim, text }
    }

    /// Describes a protocol event.
    pub(super) fn traced(run: &RecordedRun<'_>, event: &TraceEvent) -> Self {
        // A violation repeats the event that precedes it.
        let event = if event.what == TraceStep::Breach { run.offending_event(event) } else { event };
        let mut text = run.in_words(event);
        if run.is_built_in && is_unprompted(run, event) {
            text += ", when a timer fires";
        }
        Self::of_entry(run, event, Claim::Traced { event: event.clone().into(), id: None }, text)
    }

    /// Describes a state machine's message by its kind. Of many log entries, it names the one in the slot `focus`.
    pub(super) fn by_kind(run: &RecordedRun<'_>, message: &TraceEvent, focus: Option<Slot>) -> Self {
        let content = run.content_in_words(message, focus);
        let content = if content.is_empty() { content } else { format!(": {content}") };
        let text = passage(run, message, &format!(" {}", message.kind)) + &content;
        Self::of_entry(run, message, Claim::Traced { event: message.clone().into(), id: None }, text)
    }

    /// Describes the sending or arrival of a message, and quotes the part around `id`.
    pub(super) fn message(run: &RecordedRun<'_>, message: &TraceEvent, id: Option<String>) -> Self {
        if run.is_built_in {
            return Self::by_kind(run, message, None);
        }
        let what = id.as_ref().map(|id| format!(" {id}")).unwrap_or_default();
        let text = format!("{}: {}", passage(run, message, &what), quote(message, id.as_deref()));
        Self::of_entry(run, message, Claim::Traced { event: message.clone().into(), id }, text)
    }

    /// Describes a fact of a path. `operation` is the one whose request has the id.
    pub(super) fn fact(
        run: &RecordedRun<'_>,
        path: &Path<'_>,
        fact: &Fact<'_>,
        operation: &RecordedOperation,
    ) -> Self {
        let (id, node) = (&path.id.text, fact.node);
        let file = match fact.place {
            Place::Message(message) => return Self::message(run, message, Some(id.clone())),
            Place::Client(request) if fact.stage == Stage::Received => {
                return Self::request(run, request, operation);
            }
            Place::Client(response) => return Self::answer(run, response, operation, None),
            Place::Log(event) => {
                let text = quote_around(&readable(raw_line(event).unwrap_or_default()), Some(id));
                return Self::log(run, &LogLine { event, text });
            }
            Place::File(file) => file,
        };
        let (change, text) = match fact.stage {
            Stage::Removed => (FileChange::Removed, format!("{node} removes {id} from {file}")),
            Stage::Lost => (FileChange::Lost, format!("{node} loses {id} from {file}")),
            _ => {
                let mut later = path.on(node, u64::MAX).filter(|one| one.sequence > fact.sequence);
                let fsync =
                    later.find(|one| one.file() == Some(file)).filter(|one| one.stage == Stage::Fsynced);
                let fsync = fsync.map(|fsync| format!(", fsynced at {} ms", fsync.at_us / 1_000));
                (FileChange::Written, format!("{node} writes {id} to {file}{}", fsync.unwrap_or_default()))
            }
        };
        let value = path.id.number.expect("only numbers are found in files");
        let claim = Claim::File { node: node.into(), value, file: file.into(), change };
        Self { sequence: fact.sequence, at_us: fact.at_us, claim, text }
    }

    pub(super) fn of_write(write: &WriteTrace<'_>, fact: &Fact<'_>) -> Self {
        Self::fact(write.run, &write.path, fact, write.disputed.write)
    }

    pub(super) fn role(run: &RecordedRun<'_>, change: &RoleChange) -> Self {
        let sequence = run.sequence_of_action(&change.node, change.at_us, |_| true);
        Self { sequence, at_us: change.at_us, claim: Claim::Role(change.clone()), text: change.to_string() }
    }

    pub(super) fn begins(operation: &RecordedOperation) -> Self {
        let RecordedOperation { client, call, invocation, invoked_us, .. } = operation;
        Self {
            sequence: Sequence::of_history(*invoked_us, *invocation),
            at_us: *invoked_us,
            claim: Claim::Begins { operation: *invocation },
            text: format!("client {client} begins {call}"),
        }
    }

    /// Describes the start of an application's operation.
    pub(super) fn calls(operation: &RecordedOperation) -> Self {
        Self::begins(operation).worded(format!("client {} calls {}", operation.client, operation.call))
    }

    /// Returns `None` if the operation never ended.
    pub(super) fn ends(operation: &RecordedOperation, text: String) -> Option<Self> {
        let at_us = operation.ended_us?;
        let sequence = Sequence::of_history(at_us, operation.completion?);
        Some(Self { sequence, at_us, claim: Claim::Ends { operation: operation.invocation }, text })
    }

    pub(super) fn request(
        run: &RecordedRun<'_>,
        request: &TraceEvent,
        operation: &RecordedOperation,
    ) -> Self {
        let node = &request.node;
        let text = format!("{node} receives {operation}{}", run.while_paused(node, request.time));
        Self::of_entry(run, request, Claim::Request { node: node.clone() }, text)
    }

    /// Describes a response. `result` replaces the operation's own.
    pub(super) fn answer(
        run: &RecordedRun<'_>,
        response: &TraceEvent,
        operation: &RecordedOperation,
        result: Option<&str>,
    ) -> Self {
        let (node, outcome) =
            (&response.node, if operation.ending == Ending::Failed { "failed" } else { "done" });
        let text = format!(
            "{node} answers {operation}: {}",
            result.or(operation.result.as_deref()).unwrap_or(outcome)
        );
        Self::of_entry(
            run,
            response,
            Claim::Answers { node: node.clone(), operation: operation.invocation },
            text,
        )
    }

    /// Like [`answer`](Self::answer), but returns `None` if the trace does not show the response.
    pub(super) fn answer_to(
        run: &RecordedRun<'_>,
        operation: &RecordedOperation,
        result: Option<&str>,
    ) -> Option<Self> {
        Some(Self::answer(run, run.response(operation)?, operation, result))
    }

    pub(super) fn executes(
        run: &RecordedRun<'_>,
        event: &TraceEvent,
        request: TransactionId,
        operation: &RecordedOperation,
    ) -> Self {
        let node = &event.node;
        Self::of_entry(
            run,
            event,
            Claim::Executes { node: node.clone(), request },
            format!("{node} executes {operation}"),
        )
    }

    /// Returns a note that is about no event of the run.
    pub(super) fn summary(at_us: u64, text: String) -> Self {
        Self { sequence: Sequence::start_of(at_us), at_us, claim: Claim::Summary, text }
    }

    /// Returns the step that stands for several omitted ones, which are in sequence. A single step stands for itself.
    pub(super) fn count_of(omitted: &[Self], noun: &str) -> Option<Self> {
        let [first, .., last] = omitted else { return omitted.first().cloned() };
        let text = format!("({} more {noun} until {} ms)", omitted.len(), last.at_us / 1_000);
        Some(Self { claim: Claim::Summary, text, ..first.clone() })
    }

    /// Returns the server at which the step happens, followed by the other end of a message between servers.
    pub(super) fn servers<'s>(&'s self, run: &RecordedRun<'s>) -> Vec<&'s str> {
        let mut nodes: Vec<&str> = match &self.claim {
            Claim::Server(event) => vec![run.server_of(event)],
            Claim::Traced { event, .. } => {
                [event.node.as_str()].into_iter().chain(event.peer.as_deref()).collect()
            }
            Claim::Role(RoleChange { node, .. })
            | Claim::Request { node }
            | Claim::Answers { node, .. }
            | Claim::Executes { node, .. }
            | Claim::Panics { node }
            | Claim::File { node, .. }
            | Claim::Restarts { node, .. } => vec![node],
            _ => Vec::new(),
        };
        nodes.retain(|node| run.traffic.is_server(node));
        nodes
    }

    /// Replaces the usual sentence for this claim.
    pub(super) fn worded(self, text: String) -> Self {
        Self { text, ..self }
    }

    /// Places an exit after the log lines of its millisecond, which are recorded later than it is.
    pub(super) fn after_last_lines(self) -> Self {
        Self { sequence: Sequence::start_of(self.at_us + 1), ..self }
    }

    pub(super) fn with_suffix(self, suffix: &str) -> Self {
        Self { text: self.text + suffix, ..self }
    }

    /// Returns true if another step is about the same event, in whatever words.
    pub(super) fn repeats(&self, other: &Self) -> bool {
        // Several of these can have the same place in the sequence.
        let is_shared =
            matches!(self.claim, Claim::Fault(_) | Claim::File { .. } | Claim::Role(_) | Claim::Summary);
        let is_entry = |step: &Self| {
            matches!(step.claim, Claim::Traced { .. } | Claim::Executes { .. } | Claim::Request { .. })
        };
        let is_same_kind =
            discriminant(&self.claim) == discriminant(&other.claim) || is_entry(self) && is_entry(other);
        self.sequence == other.sequence && (self.text == other.text || !is_shared && is_same_kind)
    }
}

/// Says who sends or receives a message. `what` follows the verb.
fn passage(run: &RecordedRun<'_>, message: &TraceEvent, what: &str) -> String {
    let (node, peer) = (&message.node, run.name(message.peer.as_deref().unwrap_or_default()));
    if message.what == TraceStep::Send {
        let fate = if message.arrivals.is_empty() { ", but the message is dropped" } else { "" };
        return format!("{node} sends{what} to {peer}{fate}");
    }
    let slow = run.traffic.sending(message).filter(|sent| sent.time + REACTION_US_MAX < message.time);
    let sent = slow.map(|sent| format!(" (sent at {} ms)", sent.time / 1_000)).unwrap_or_default();
    format!("{node} receives{what} from {peer}{sent}{}", run.while_paused(node, message.time))
}

/// Returns true if a timer alone has caused an event that usually needs a message.
fn is_unprompted(run: &RecordedRun<'_>, event: &TraceEvent) -> bool {
    let needs_message = event.is_one_of(&[TraceKind::ProposalSent, TraceKind::OperationPerformed, TraceKind::TransactionFinished])
        // A group of one replica elects itself.
        || event.kind == TraceKind::LeaderElected && group(event).is_none();
    needs_message && event.prompt == Some(Prompt::Timer) && run.neighbour_behind(event).is_none()
}

/// Replaces the middle of a list of more than `count_max` steps with their count.
pub(super) fn abridged(steps: impl IntoIterator<Item = Step>, count_max: usize, noun: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = steps.into_iter().collect();
    steps.sort_shared_by_key(|step| step.sequence);
    steps.dedup_by(|later, earlier| later.repeats(earlier));
    if steps.len() > count_max + 1 {
        let middle = count_max / 2..steps.len() - count_max / 2;
        let summary = Step::count_of(&steps[middle.clone()], noun);
        steps.splice(middle, summary);
    }
    steps
}
