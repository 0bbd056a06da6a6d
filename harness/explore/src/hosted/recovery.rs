//! Runs the system forward in simulated time without faults, either to warm it up or to check that waiting clients
//! eventually get replies.
//!
//! Messages take a millisecond, and timers fire within their ranges, as in the simulators.

use std::ops::RangeInclusive;

use squall_model::node::Micros;
use squall_model::running::Envelope;
use squall_model::vec_map::VecMap;

use super::participant::{Arming, Event, Local, NodeInput, PartyTimer};
use super::system::{FactOf, MessageOf, System, TimerOf, TimerPurpose};
use super::{Hosted, World};
use crate::interner::mix;
use crate::model::Model;

/// The message latency, in microseconds.
const LATENCY: u64 = 1_000;
/// The deadline for a client to get its reply after the last fault.
const LIVENESS_TIMEOUT: Micros = Micros::from_millis(3_000);
/// The deadline for a system to become ready for its first client.
const PREPARATION: Micros = Micros::from_millis(10_000);

/// A scheduled message delivery or timer expiry.
enum Due<T: System> {
    Message(Envelope<MessageOf<T>>),
    /// A timer expiry: the node index, the timer, and a generation number that identifies when it was armed.
    Timer(usize, TimerOf<T>, u64),
}

/// How a timer's duration is chosen from its range.
#[derive(Clone, Copy)]
enum TimeoutPolicy {
    /// The first server gets the shortest timeouts, so it becomes the leader.
    InOrder,
    /// The duration varies each time a timer is armed.
    Mixed,
}

/// A fault-free discrete-event simulation that starts from a given global state.
struct Timeline<'a, T: System> {
    hosted: &'a Hosted<T>,
    spans: TimeoutPolicy,
    now: Micros,
    locals: Vec<Local<T::Server, T::Client>>,
    queue: VecMap<(Micros, u64), Due<T>>,
    /// The number of messages in the queue.
    in_flight: usize,
    /// The armed timers, each with its latest generation number and its duration range.
    armed: VecMap<(usize, TimerOf<T>), (u64, RangeInclusive<Micros>)>,
    count: u64,
}

impl<'a, T: System> Timeline<'a, T> {
    fn new(
        hosted: &'a Hosted<T>,
        locals: Vec<Local<T::Server, T::Client>>,
        messages: impl IntoIterator<Item = Envelope<MessageOf<T>>>,
        spans: TimeoutPolicy,
    ) -> Self {
        let (queue, armed) = (VecMap::new(), VecMap::new());
        let mut timeline =
            Self { hosted, spans, now: Micros(0), locals, queue, in_flight: 0, armed, count: 0 };
        messages.into_iter().for_each(|message| timeline.send(message));
        for participant in 0..timeline.locals.len() {
            // The elapsed time of each timer is unknown, so assume that a typical timeout remains.
            let range = Micros::from_millis(60)..=Micros::from_millis(200);
            let armings: Vec<Arming<T>> = match &timeline.locals[participant] {
                Local::Server { timers, .. } => {
                    timers.iter().map(|timer| (PartyTimer::Server(*timer), Some(range.clone()))).collect()
                }
                Local::Client { timers, .. } => {
                    timers.iter().map(|timer| (PartyTimer::Client(*timer), Some(range.clone()))).collect()
                }
                Local::Panicked => Vec::new(),
            };
            armings.into_iter().for_each(|arming| timeline.arm(participant, arming));
        }
        timeline
    }

    fn push(&mut self, after: u64, due: Due<T>) {
        self.count += 1;
        self.queue.insert((Micros(self.now.0 + after), self.count), due);
    }

    fn send(&mut self, message: Envelope<MessageOf<T>>) {
        self.in_flight += 1;
        self.push(LATENCY, Due::Message(message));
    }

    fn arm(&mut self, participant: usize, (timer, range): Arming<T>) {
        let gives_up = matches!(&timer, PartyTimer::Client(timer)
            if self.hosted.system.purpose(timer) == TimerPurpose::GiveUp);
        let Some(range) = range.filter(|_| !gives_up) else {
            self.armed.remove(&(participant, timer));
            return;
        };
        let width = range.end().0 - range.start().0;
        let extra = match self.spans {
            TimeoutPolicy::InOrder => width * participant as u64 / self.locals.len() as u64,
            TimeoutPolicy::Mixed => mix(self.count) % (width + 1),
        };
        self.push(range.start().0 + extra, Due::Timer(participant, timer, self.count + 1));
        self.armed.insert((participant, timer), (self.count, range));
    }

    /// Steps a node with one input, and returns the facts that the step reports.
    fn step(&mut self, participant: usize, input: NodeInput<'_, T>) -> Vec<FactOf<T>> {
        let local = std::mem::replace(&mut self.locals[participant], Local::Panicked);
        let Event { local, sent, facts, armings } = self.hosted.advance(participant, local, input, self.now);
        self.locals[participant] = local;
        sent.into_iter().for_each(|message| self.send(message));
        armings.into_iter().for_each(|arming| self.arm(participant, arming));
        facts
    }

    /// Processes the next event. Returns the node that stepped and the facts it reported, or `None` if nothing is due
    /// by `end`.
    fn next(&mut self, end: Micros) -> Option<(usize, Vec<FactOf<T>>)> {
        loop {
            let ((due, _), event) = self.queue.pop_first().filter(|((due, _), _)| *due <= end)?;
            self.now = due;
            match event {
                Due::Message(message) => {
                    self.in_flight -= 1;
                    let participant = self.hosted.index(message.to);
                    if participant < self.locals.len() {
                        return Some((participant, self.step(participant, NodeInput::Message(&message))));
                    }
                }
                Due::Timer(participant, timer, number) => {
                    if self.armed.get(&(participant, timer)).is_some_and(|(latest, _)| *latest == number) {
                        self.armed.remove(&(participant, timer));
                        return Some((participant, self.step(participant, NodeInput::Timer(timer))));
                    }
                }
            }
        }
    }
}

impl<T: System> Hosted<T> {
    /// Runs until the system is ready for clients and no message is in flight. Returns `None` on a timeout or a
    /// violation.
    pub(super) fn prepare(&self, mut world: World<T>) -> Option<World<T>> {
        let clients = world.locals.split_off(self.servers());
        let mut timeline = Timeline::new(self, world.locals, world.messages, TimeoutPolicy::InOrder);
        while timeline.in_flight > 0 || !self.system.is_ready(&self.nodes(&timeline.locals)) {
            let (participant, facts) = timeline.next(PREPARATION)?;
            self.observe_all(&mut world.observers, participant, facts).ok()?;
        }
        world.armed = timeline.armed.into_iter().map(|(timer, (_, range))| (timer, range)).collect();
        world.locals = timeline.locals;
        world.locals.extend(clients);
        Some(World { messages: Vec::new(), ..world })
    }

    /// Checks that every waiting client gets a reply if no more faults occur.
    pub(super) fn answers_all(&self, locals: &[&Local<T::Server, T::Client>]) -> Result<(), String> {
        let waits = |local: &Local<_, _>| matches!(local, Local::Client { is_waiting: true, .. });
        if !locals.iter().copied().any(waits) {
            return Ok(());
        }
        let locals = locals.iter().map(|local| (*local).clone()).collect();
        let mut timeline = Timeline::new(self, locals, [], TimeoutPolicy::Mixed);
        while let Some(client) = timeline.locals.iter().position(waits) {
            if timeline.next(LIVENESS_TIMEOUT).is_none() {
                if self.system.is_beyond_repair(&self.nodes(&timeline.locals)) {
                    break;
                }
                let client = self.address(client);
                return Err(format!("hang: {client} got no reply within three seconds of the last fault"));
            }
        }
        Ok(())
    }
}
