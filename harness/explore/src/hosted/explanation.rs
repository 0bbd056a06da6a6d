//! Describes a schedule as text and plain data, independent of the system's types. Used for display and for building
//! simulation plans.

use std::fmt::{self, Debug, Display, Formatter};
use std::ops::RangeInclusive;

use squall_model::explored::name_of;
use squall_model::node::{Micros, NodeId};
use squall_model::running::Envelope;
use squall_model::vec_map::VecMap;

use super::participant::{DiskAfterCrash, Event, Fact, NodeInput, PartyTimer};
use super::{Hosted, Local, System};
use crate::explorer::{Counterexample, Explorer, rule};

/// Identifies a message as the nth of its kind sent on a link.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SentMessage {
    /// The kind of the message.
    pub kind: String,
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The 1-based position of this message among those of the same kind on this link.
    pub nth: u64,
}

/// The input that triggered a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A message arrives.
    Arrival {
        /// The message.
        message: SentMessage,
        /// True if the message is duplicated and will be delivered again later.
        is_repeated: bool,
    },
    /// A timer fires.
    Timer(String),
    /// A client invokes the operation described by the string.
    Invocation(String),
    /// A server crashes and restarts.
    Crash(DiskAfterCrash),
}

/// A timer's name, with its duration range if the step armed it, or `None` if the step cancelled it.
pub type ArmedTimer = (String, Option<RangeInclusive<Micros>>);

/// One step of a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplanationStep {
    /// The server or client that takes the step.
    pub node: NodeId,
    /// The input that triggered the step.
    pub cause: Cause,
    /// The timers that the step armed or cancelled, in order.
    pub timers: Vec<ArmedTimer>,
    /// The node's timers that would only send messages, with no other effect, if they fired now.
    pub idle_timers: Vec<String>,
    /// True if this step completes a client operation.
    pub ends_operation: bool,
    /// Human-readable descriptions of the step's effects.
    pub notes: Vec<String>,
}

/// A step-by-step explanation of a counterexample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// The violation message. The text before the first colon is the property name.
    pub breach: String,
    /// The steps in order.
    pub steps: Vec<ExplanationStep>,
    /// The server timers that were already armed before the first step, with their duration ranges.
    pub armed_before: Vec<(NodeId, String, RangeInclusive<Micros>)>,
}

impl Explanation {
    /// Returns the name of the violated property.
    pub fn rule(&self) -> &str {
        rule(&self.breach)
    }

    /// Returns true if this is a liveness violation, meaning that some client never gets a reply.
    pub fn is_hang(&self) -> bool {
        self.rule() == "hang"
    }

    /// Returns the violation message without the property name.
    pub fn explanation(&self) -> &str {
        self.breach.split_once(": ").map_or(&*self.breach, |(_, text)| text)
    }
}

impl Display for ExplanationStep {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let node = self.node;
        match &self.cause {
            Cause::Arrival { message, is_repeated } => {
                write!(f, "{node} receives `{}` from {}", message.kind, message.from)?;
                if *is_repeated {
                    write!(f, ", and will receive it again")?;
                }
            }
            Cause::Timer(timer) => write!(f, "{node}: the timer `{timer}` fires")?,
            Cause::Invocation(operation) => write!(f, "{node} begins: {operation}")?,
            Cause::Crash(DiskAfterCrash::Damaged) => {
                write!(f, "{node} crashes and restarts with a corrupted record")?
            }
            Cause::Crash(DiskAfterCrash::Intact) => write!(f, "{node} crashes and restarts")?,
            Cause::Crash(DiskAfterCrash::Empty) => {
                write!(f, "{node} crashes and restarts with an empty disk")?
            }
        }
        self.notes.iter().try_for_each(|note| write!(f, "; {note}"))
    }
}

fn timer_name<X: Debug, Y: Debug>(timer: &PartyTimer<X, Y>) -> String {
    match timer {
        PartyTimer::Server(timer) => name_of(timer),
        PartyTimer::Client(timer) => name_of(timer),
    }
}

impl<T: System> Hosted<T> {
    /// Returns the server's timers whose only effect would be to send messages, such as a leader's heartbeat timer.
    fn idle_timers(&self, participant: usize, local: &Local<T::Server, T::Client>) -> Vec<String> {
        let Local::Server { timers, .. } = local else { return Vec::new() };
        let is_idle = |timer: &PartyTimer<_, _>| {
            let event = self.advance(participant, local.clone(), NodeInput::Timer(*timer), Micros(0));
            event.local == *local && event.facts.is_empty()
        };
        timers
            .iter()
            .copied()
            .map(PartyTimer::Server)
            .filter(is_idle)
            .map(|timer| timer_name(&timer))
            .collect()
    }
}

impl<T: System> Explorer<Hosted<T>> {
    /// Replays a counterexample and describes each of its steps.
    pub fn explanation(&self, schedule: &Counterexample) -> Explanation {
        let hosted = &self.model;
        let mut locals = hosted.start.locals.clone();
        let mut counts = VecMap::<(String, NodeId, NodeId), u64>::new();
        let mut number = |envelope: &Envelope<_>| {
            let count = counts
                .entry((hosted.system.message_kind(&envelope.message), envelope.from, envelope.to))
                .or_default();
            *count += 1;
            (envelope.clone(), *count)
        };
        let sent = hosted.lost.iter().chain(&hosted.start.messages);
        let mut in_flight = sent.map(&mut number).collect::<Vec<_>>().split_off(hosted.lost.len());
        let armed_before = hosted.start.armed.iter().map(|((participant, timer), range)| {
            (hosted.address(*participant), timer_name(timer), range.clone())
        });
        let mut explanation = Explanation {
            breach: schedule.breach.clone(),
            steps: Vec::new(),
            armed_before: armed_before.collect(),
        };
        for action in &schedule.actions {
            let participant = self.table.participant(*action);
            let input = hosted.node_input(&locals[participant], self.input(*action));
            let mut cause = match &input {
                NodeInput::Message(envelope) => {
                    let index = in_flight.iter().position(|(message, _)| message == *envelope);
                    let index = index.expect("only an in-flight message can be delivered");
                    let nth =
                        if action.keeps_copy() { in_flight[index].1 } else { in_flight.remove(index).1 };
                    let kind = hosted.system.message_kind(&envelope.message);
                    let message = SentMessage { kind, from: envelope.from, to: envelope.to, nth };
                    Cause::Arrival { message, is_repeated: action.keeps_copy() }
                }
                NodeInput::Timer(timer) => Cause::Timer(timer_name(timer)),
                NodeInput::Crash(disk) => Cause::Crash(*disk),
                NodeInput::Invoke => Cause::Invocation(String::new()),
            };
            let Event { local, sent, facts, armings } =
                hosted.advance(participant, locals[participant].clone(), input, Micros(0));
            locals[participant] = local;
            let node = hosted.address(participant);
            let mut notes = Vec::new();
            for fact in &facts {
                match (fact, &mut cause) {
                    (Fact::Invoked(operation), Cause::Invocation(text)) => {
                        *text = hosted.system.describe_operation(operation);
                    }
                    _ => notes.extend(hosted.system.describe(node, fact)),
                }
            }
            in_flight.extend(sent.iter().map(&mut number));
            let ends_operation = facts.iter().any(|fact| matches!(fact, Fact::Answered(_)));
            let timers = armings.into_iter().map(|(timer, range)| (timer_name(&timer), range)).collect();
            let idle_timers = hosted.idle_timers(participant, &locals[participant]);
            explanation.steps.push(ExplanationStep {
                node,
                cause,
                timers,
                idle_timers,
                ends_operation,
                notes,
            });
        }
        explanation
    }
}
