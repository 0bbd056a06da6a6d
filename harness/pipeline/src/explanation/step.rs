//! A step of an explanation: a claim about recorded events, and the sentence that is made from it.

use squall_checker::SharedSort;
use squall_engine::facts::{ServerEvent, ServerEventKind, TraceEvent, TraceStep};
use squall_engine::nemesis::{FaultSpec, ProcessFaultSpec};
use squall_engine::trial::FaultEpisode;
use squall_model::ids::TransactionId;

use super::record::{Ending, RecordedOperation, RecordedRun, STEP_US, events_of};
use super::traffic::{REACTION_US_MAX, quote};
use super::{fault_in_words, logs, shown_detail};
use crate::claims::{Claim, FileChange};
use crate::observed::roles::RoleChange;

/// The maximum number of faults, role changes, restarts or calls to list.
pub(super) const CONTEXT_MAX: usize = 8;

#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) at_us: u64,
    pub(super) claim: Claim,
    pub(super) text: String,
}

/// The order of steps within one instant.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Order {
    Fault,
    Input,
    Role,
    Action,
    Response,
    Loss,
}

impl Step {
    pub(super) fn fault(run: &RecordedRun<'_>, fault: &FaultEpisode) -> Self {
        let mut text = fault_in_words(fault, &run.outcome.nodes);
        if matches!(fault.fault, Some(FaultSpec::Process(ProcessFaultSpec::CrashAll { .. }))) {
            let has_crashed = |node: &&String| {
                events_of(run.outcome, node, fault.start_us.saturating_sub(STEP_US), fault.start_us)
                    .any(|event| event.what.is_crash())
            };
            let down: Vec<&str> = run
                .outcome
                .nodes
                .iter()
                .filter(|node| fault.targets.contains(node) && !has_crashed(node))
                .map(String::as_str)
                .collect();
            if !down.is_empty() && down.len() == fault.targets.len() {
                text = "a crash of all servers finds them down already".into();
            } else if !down.is_empty() {
                text += &format!(" (down already: {})", down.join(", "));
            }
        }
        if let Some(trigger) = fault.trigger.as_ref().filter(|_| run.outcome.activity.is_some()) {
            text += &format!("; its trigger is {trigger}");
        }
        Self { at_us: fault.start_us, claim: Claim::Fault(fault.clone().into()), text }
    }

    pub(super) fn event(run: &RecordedRun<'_>, event: &ServerEvent) -> Self {
        let (node, detail) = (&run.outcome.nodes[event.server], shown_detail(event));
        let text = match &event.what {
            ServerEventKind::Crash { .. } => format!("{node} crashes"),
            ServerEventKind::RestartAfterFailedSync => format!("{node} is restarted {detail}"),
            ServerEventKind::CrashPoint(_) => format!("{node} {detail}"),
            ServerEventKind::DiskError(error) => format!("on {node}, {error}"),
            ServerEventKind::LockWait { .. }
            | ServerEventKind::Waiting(_)
            | ServerEventKind::ReadError { .. } => format!("on {node}, {detail}"),
            what if what.is_loss() => format!("{node} loses {detail}"),
            what if what.is_log() => logs::in_words(node, &detail),
            _ => format!("{node}: {detail}"),
        };
        // Power fails at the end of a simulation step, but the fault is timestamped with the next step.
        let delay_us = if matches!(event.what, ServerEventKind::Lost(_)) { STEP_US } else { 0 };
        Self { at_us: event.time_us + delay_us, claim: Claim::Server(event.clone().into()), text }
    }

    /// Describes a protocol event.
    pub(super) fn traced(run: &RecordedRun<'_>, event: &TraceEvent) -> Self {
        Self {
            at_us: event.time,
            claim: Claim::Traced { event: event.clone().into(), id: None },
            text: run.in_words(event),
        }
    }

    /// Describes the sending or arrival of a message, and quotes the part around `id`.
    pub(super) fn message(run: &RecordedRun<'_>, message: &TraceEvent, id: Option<String>) -> Self {
        let (node, peer) = (&message.node, run.name(message.peer.as_deref().unwrap_or_default()));
        let (what, quote) =
            (id.as_ref().map(|id| format!(" {id}")).unwrap_or_default(), quote(message, id.as_deref()));
        let text = if message.what == TraceStep::Send {
            let fate = if message.arrivals.is_empty() { ", but the message is dropped" } else { "" };
            format!("{node} sends{what} to {peer}{fate}: {quote}")
        } else {
            let slow =
                run.traffic.sending(message).filter(|(_, sent)| sent.time + REACTION_US_MAX < message.time);
            let sent =
                slow.map(|(_, sent)| format!(" (sent at {} ms)", sent.time / 1_000)).unwrap_or_default();
            format!(
                "{node} receives{what} from {peer}{sent}{}: {quote}",
                run.while_paused(node, message.time)
            )
        };
        Self { at_us: message.time, claim: Claim::Traced { event: message.clone().into(), id }, text }
    }

    pub(super) fn role(change: &RoleChange) -> Self {
        Self { at_us: change.at_us, claim: Claim::Role(change.clone()), text: change.to_string() }
    }

    pub(super) fn begins(operation: &RecordedOperation) -> Self {
        let text = format!("client {} begins {}", operation.client, operation.call);
        Self { at_us: operation.invoked_us, claim: Claim::Begins { operation: operation.invocation }, text }
    }

    /// Returns `None` if the operation never ended.
    pub(super) fn ends(operation: &RecordedOperation, text: String) -> Option<Self> {
        Some(Self {
            at_us: operation.ended_us?,
            claim: Claim::Ends { operation: operation.invocation },
            text,
        })
    }

    pub(super) fn request(
        run: &RecordedRun<'_>,
        (node, at_us): (&str, u64),
        operation: &RecordedOperation,
    ) -> Self {
        let text = format!("{node} receives {operation}{}", run.while_paused(node, at_us));
        Self { at_us, claim: Claim::Request { node: node.into() }, text }
    }

    /// Describes a response. `result` replaces the operation's own.
    pub(super) fn answer(
        (node, at_us): (&str, u64),
        operation: &RecordedOperation,
        result: Option<&str>,
    ) -> Self {
        let outcome = if operation.ending == Ending::Failed { "failed" } else { "done" };
        let text = format!(
            "{node} answers {operation}: {}",
            result.or(operation.result.as_deref()).unwrap_or(outcome)
        );
        Self { at_us, claim: Claim::Answers { node: node.into(), operation: operation.invocation }, text }
    }

    pub(super) fn executes(
        (node, at_us): (&str, u64),
        request: TransactionId,
        operation: &RecordedOperation,
    ) -> Self {
        Self {
            at_us,
            claim: Claim::Executes { node: node.into(), request },
            text: format!("{node} executes {operation}"),
        }
    }

    pub(super) fn file((node, at_us): (&str, u64), change: FileChange, value: u32, file: &str) -> Self {
        let (at_us, text) = match change {
            FileChange::Written => (at_us, format!("{node} writes {value} to {file}")),
            FileChange::Removed => (at_us, format!("{node} removes {value} from {file}")),
            FileChange::Lost => (at_us + STEP_US, format!("{node} loses {value} from {file}")),
        };
        Self { at_us, claim: Claim::File { node: node.into(), value, file: file.into(), change }, text }
    }

    /// Replaces the usual sentence for this claim.
    pub(super) fn worded(self, text: String) -> Self {
        Self { text, ..self }
    }

    pub(super) fn with_suffix(self, suffix: &str) -> Self {
        Self { text: self.text + suffix, ..self }
    }

    fn order(&self) -> Order {
        match &self.claim {
            Claim::Fault(_) => Order::Fault,
            Claim::Begins { .. } | Claim::Request { .. } => Order::Input,
            Claim::Traced { event, .. } if event.what == TraceStep::Receive => Order::Input,
            Claim::Role(_) => Order::Role,
            Claim::Answers { .. } | Claim::Ends { .. } => Order::Response,
            Claim::Server(event) if event.what.is_loss() || event.what.is_crash() => Order::Loss,
            Claim::File { change: FileChange::Lost, .. } => Order::Loss,
            _ => Order::Action,
        }
    }

    /// Returns true if another step has the same sentence or is about the same entry of the trace.
    fn repeats(&self, other: &Self) -> bool {
        let is_same_entry = matches!((&self.claim, &other.claim), (Claim::Traced { event, .. }, Claim::Traced { event: same, .. }) if event == same);
        self.at_us == other.at_us && (self.text == other.text || is_same_entry)
    }

    /// Inserts this step at its place in a sorted list, unless the list already has it.
    pub(super) fn insert_into(self, steps: &mut Vec<Self>) {
        if !steps.iter().any(|other| self.repeats(other)) {
            steps.insert(
                steps.partition_point(|other| {
                    other.at_us < self.at_us || (other.at_us == self.at_us && other.order() < self.order())
                }),
                self,
            );
        }
    }
}

/// Sorts steps by time, and removes repetitions.
pub(super) fn in_order(mut steps: Vec<Step>) -> Vec<Step> {
    steps.sort_shared_by_key(|step| (step.at_us, step.order()));
    let mut distinct: Vec<Step> = Vec::new();
    for step in steps {
        if !distinct
            .iter()
            .rev()
            .take_while(|other| other.at_us == step.at_us)
            .any(|other| step.repeats(other))
        {
            distinct.push(step);
        }
    }
    distinct
}

/// Replaces the middle of a list of more than `count_max` steps with their count.
pub(super) fn abridged(steps: Vec<Step>, count_max: usize, noun: &str) -> Vec<Step> {
    let mut steps = in_order(steps);
    if steps.len() > count_max + 1 {
        let middle = count_max / 2..steps.len() - count_max / 2;
        let text = format!("({} more {noun} until {} ms)", middle.len(), steps[middle.end - 1].at_us / 1_000);
        let summary = Step { at_us: steps[middle.start].at_us, claim: Claim::Summary, text };
        steps.splice(middle, [summary]);
    }
    steps
}
