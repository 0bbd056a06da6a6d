//! Lets a world run on in simulated time, without faults: to prepare it for clients, and to see whether clients that wait
//! get their answers.
//!
//! Messages take a millisecond, and timers fire within their ranges, as in the simulators.

use std::ops::RangeInclusive;

use squall_model::node::Micros;
use squall_model::running::Envelope;
use squall_model::vec_map::VecMap;

use super::party::{Arming, Event, Local, PartyInput, PartyTimer};
use super::system::{FactOf, MessageOf, System, TimerOf, TimerPurpose};
use super::{Hosted, World};
use crate::interner::mix;
use crate::model::Model;

/// The time in which a message arrives.
const LATENCY: u64 = 1_000;
/// The time in which a client must get its answer after the last fault.
const PATIENCE: Micros = Micros::from_millis(3_000);
/// The time in which a system must be ready for its first client.
const PREPARATION: Micros = Micros::from_millis(10_000);

/// An event that is due at some time.
enum Due<T: System> {
    Message(Envelope<MessageOf<T>>),
    /// A timer of a party, with the number of its arming.
    Timer(usize, TimerOf<T>, u64),
}

/// The way in which the time of a timer is chosen from its range.
#[derive(Clone, Copy)]
enum Spans {
    /// The first server is the fastest, so it becomes the leader.
    InOrder,
    /// Each time is another one.
    Mixed,
}

/// A world in simulated time.
struct Timeline<'a, T: System> {
    hosted: &'a Hosted<T>,
    spans: Spans,
    now: Micros,
    locals: Vec<Local<T::Server, T::Client>>,
    queue: VecMap<(Micros, u64), Due<T>>,
    /// The number of messages in the queue.
    under_way: usize,
    /// The armed timers with the number of their latest arming and their ranges.
    armed: VecMap<(usize, TimerOf<T>), (u64, RangeInclusive<Micros>)>,
    count: u64,
}

impl<'a, T: System> Timeline<'a, T> {
    fn new(
        hosted: &'a Hosted<T>,
        locals: Vec<Local<T::Server, T::Client>>,
        messages: impl IntoIterator<Item = Envelope<MessageOf<T>>>,
        spans: Spans,
    ) -> Self {
        let (queue, armed) = (VecMap::new(), VecMap::new());
        let mut timeline =
            Self { hosted, spans, now: Micros(0), locals, queue, under_way: 0, armed, count: 0 };
        messages.into_iter().for_each(|message| timeline.send(message));
        for party in 0..timeline.locals.len() {
            // How long the timers have run is unknown, so they have as long as an ordinary timeout left.
            let range = Micros::from_millis(60)..=Micros::from_millis(200);
            let armings: Vec<Arming<T>> = match &timeline.locals[party] {
                Local::Server { timers, .. } => {
                    timers.iter().map(|timer| (PartyTimer::Server(*timer), Some(range.clone()))).collect()
                }
                Local::Client { timers, .. } => {
                    timers.iter().map(|timer| (PartyTimer::Client(*timer), Some(range.clone()))).collect()
                }
                Local::Panicked => Vec::new(),
            };
            armings.into_iter().for_each(|arming| timeline.arm(party, arming));
        }
        timeline
    }

    fn push(&mut self, after: u64, due: Due<T>) {
        self.count += 1;
        self.queue.insert((Micros(self.now.0 + after), self.count), due);
    }

    fn send(&mut self, message: Envelope<MessageOf<T>>) {
        self.under_way += 1;
        self.push(LATENCY, Due::Message(message));
    }

    fn arm(&mut self, party: usize, (timer, range): Arming<T>) {
        let gives_up = matches!(&timer, PartyTimer::Client(timer)
            if self.hosted.system.purpose(timer) == TimerPurpose::GiveUp);
        let Some(range) = range.filter(|_| !gives_up) else {
            self.armed.remove(&(party, timer));
            return;
        };
        let width = range.end().0 - range.start().0;
        let extra = match self.spans {
            Spans::InOrder => width * party as u64 / self.locals.len() as u64,
            Spans::Mixed => mix(self.count) % (width + 1),
        };
        self.push(range.start().0 + extra, Due::Timer(party, timer, self.count + 1));
        self.armed.insert((party, timer), (self.count, range));
    }

    /// Lets a party handle an input. Returns the facts of the step.
    fn step(&mut self, party: usize, input: PartyInput<'_, T>) -> Vec<FactOf<T>> {
        let local = std::mem::replace(&mut self.locals[party], Local::Panicked);
        let Event { local, sent, facts, armings } = self.hosted.advance(party, local, input, self.now);
        self.locals[party] = local;
        sent.into_iter().for_each(|message| self.send(message));
        armings.into_iter().for_each(|arming| self.arm(party, arming));
        facts
    }

    /// Lets the next event happen. Returns the party that stepped with the facts of the step, or `None` if nothing is
    /// due until `end`.
    fn next(&mut self, end: Micros) -> Option<(usize, Vec<FactOf<T>>)> {
        loop {
            let ((due, _), event) = self.queue.pop_first().filter(|((due, _), _)| *due <= end)?;
            self.now = due;
            match event {
                Due::Message(message) => {
                    self.under_way -= 1;
                    let party = self.hosted.index(message.to);
                    if party < self.locals.len() {
                        return Some((party, self.step(party, PartyInput::Message(&message))));
                    }
                }
                Due::Timer(party, timer, number) => {
                    if self.armed.get(&(party, timer)).is_some_and(|(latest, _)| *latest == number) {
                        self.armed.remove(&(party, timer));
                        return Some((party, self.step(party, PartyInput::Timer(timer))));
                    }
                }
            }
        }
    }
}

impl<T: System> Hosted<T> {
    /// Lets time pass until the system is ready for clients and no message is under way. Returns `None` if it takes too
    /// long or breaks a rule.
    pub(super) fn prepare(&self, mut world: World<T>) -> Option<World<T>> {
        let clients = world.locals.split_off(self.servers());
        let mut timeline = Timeline::new(self, world.locals, world.messages, Spans::InOrder);
        while timeline.under_way > 0 || !self.system.is_ready(&self.nodes(&timeline.locals)) {
            let (party, facts) = timeline.next(PREPARATION)?;
            self.observe_all(&mut world.observers, party, facts).ok()?;
        }
        world.armed = timeline.armed.into_iter().map(|(timer, (_, range))| (timer, range)).collect();
        world.locals = timeline.locals;
        world.locals.extend(clients);
        Some(World { messages: Vec::new(), ..world })
    }

    /// Checks that every client that waits gets its answer without further faults.
    pub(super) fn answers_all(&self, locals: &[&Local<T::Server, T::Client>]) -> Result<(), String> {
        let waits = |local: &Local<_, _>| matches!(local, Local::Client { is_waiting: true, .. });
        if !locals.iter().copied().any(waits) {
            return Ok(());
        }
        let locals = locals.iter().map(|local| (*local).clone()).collect();
        let mut timeline = Timeline::new(self, locals, [], Spans::Mixed);
        while let Some(client) = timeline.locals.iter().position(waits) {
            if timeline.next(PATIENCE).is_none() {
                if self.system.is_beyond_repair(&self.nodes(&timeline.locals)) {
                    break;
                }
                let client = self.address(client);
                return Err(format!(
                    "hang: {client} got no answer within three seconds after the last fault"
                ));
            }
        }
        Ok(())
    }
}
