//! The memoized transition table, which represents a model's states, messages and step results as integer ids.
//!
//! A global state is a list of ids: each node's state, each observer's state, and then the in-flight messages in
//! ascending order. A failed lookup reports which entry is missing. The table holds no actual node state, so several
//! threads can read it while the nodes stay on one thread.

use rustc_hash::FxHashMap;

use crate::interner::mix;
use crate::model::Choice;

/// A message delivery or a node's choice (such as a timer or crash), encoded in 32 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Action(pub(crate) u32);

const IS_CHOICE: u32 = 1 << 31;
const KEEPS_COPY: u32 = 1 << 30;
/// The maximum number of distinct messages.
pub(crate) const MESSAGES_MAX: u32 = KEEPS_COPY;

impl Action {
    pub(crate) fn choice(participant: usize, number: u16) -> Self {
        let participant = u8::try_from(participant).expect("a small system has few nodes");
        Self(IS_CHOICE | u32::from(participant) << 16 | u32::from(number))
    }

    pub(crate) fn arrival(message: u32) -> Self {
        debug_assert!(message < MESSAGES_MAX, "the number of messages is bounded");
        Self(message)
    }

    /// Returns the variant of this delivery that leaves a duplicate of the message in flight.
    pub(crate) fn keeping_copy(self) -> Self {
        debug_assert!(self.message().is_some(), "only messages are duplicated");
        Self(self.0 | KEEPS_COPY)
    }

    /// Returns the variant of this action that does not duplicate its message.
    pub(crate) fn without_copy(self) -> Self {
        if self.message().is_some() { Self(self.0 & !KEEPS_COPY) } else { self }
    }

    /// Returns true if this delivery leaves a duplicate of the message in flight.
    pub fn keeps_copy(self) -> bool {
        self.0 & IS_CHOICE == 0 && self.0 & KEEPS_COPY != 0
    }

    /// Returns the id of the delivered message, or `None` if the action is a choice.
    pub(crate) fn message(self) -> Option<u32> {
        (self.0 & IS_CHOICE == 0).then_some(self.0 & !KEEPS_COPY)
    }

    /// Returns the choice id. The action must not be a message delivery.
    pub(crate) fn choice_number(self) -> u16 {
        debug_assert!(self.0 & IS_CHOICE != 0, "a message is not a choice");
        (self.0 & 0xffff) as u16
    }

    /// Returns the cache key for this input. It omits the duplicate flag, which does not affect the receiver.
    fn input(self) -> u32 {
        self.without_copy().0
    }
}

/// The memoized result of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KnownStep {
    pub(crate) local: u32,
    /// The offset and count of the step's sent messages in [`StepTable::sent`].
    pub(crate) sent: (u32, u16),
    /// The offset and count of the step's fact lists in [`StepTable::reported`].
    pub(crate) reported: (u32, u8),
    /// True if the step changes nothing, sends nothing and reports nothing.
    pub(crate) is_idle: bool,
    /// The delta to the global state fingerprint, excluding observers and the delivered message.
    pub(crate) difference: u64,
}

/// An interned list of facts that a step reports to one observer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    pub(crate) observer: u8,
    pub(crate) facts: u32,
}

/// A step table entry that has not been computed yet.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Missing {
    /// The result of applying `action` to a node in state `local`.
    Step { participant: usize, local: u32, action: Action },
    /// An observer's next state after it sees `facts` in `state`.
    Observation { observer: u8, state: u32, facts: u32 },
    /// Whether a receiver in state `local` will ignore `message` forever.
    Deadness { local: u32, message: u32 },
    /// Whether the fault model permits `choice`, given the current node states.
    Permission { key: u64, participant: usize, choice: u16 },
}

/// The sentinel state id of an observer that has detected a violation.
pub(crate) const BROKEN: u32 = u32::MAX;

/// The result of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Nothing changes.
    Idle,
    /// An observer reports a violation.
    Breach,
    /// The action leads to the global state with this fingerprint.
    World(u64),
}

/// The memoized transitions of a model, expressed in interned ids.
#[derive(Debug, Default)]
pub(crate) struct StepTable {
    pub(crate) participants: usize,
    pub(crate) observers: usize,
    pub(crate) local_fingerprints: Vec<u64>,
    pub(crate) observer_fingerprints: Vec<u64>,
    pub(crate) message_fingerprints: Vec<u64>,
    /// The receiver of each message.
    pub(crate) receivers: Vec<u8>,
    /// The offset and count of each local state's choices in `choices`.
    pub(crate) choice_places: Vec<(u32, u8)>,
    pub(crate) choices: Vec<Choice>,
    pub(crate) steps: FxHashMap<u64, KnownStep>,
    pub(crate) sent: Vec<u32>,
    pub(crate) reported: Vec<Report>,
    pub(crate) observations: FxHashMap<u64, u32>,
    pub(crate) permissions: FxHashMap<u64, bool>,
    /// Maps a (receiver state, message) pair to whether the message is considered dead and dropped.
    pub(crate) dead: FxHashMap<u64, bool>,
}

/// Combines two ids into one map key.
pub(crate) fn pair(first: u32, second: u32) -> u64 {
    u64::from(first) << 32 | u64::from(second)
}

/// Splits a map key back into its two ids.
pub(crate) fn unpair(key: u64) -> (u32, u32) {
    ((key >> 32) as u32, (key & 0xffff_ffff) as u32)
}

/// Removes one copy of an in-flight message from a global state.
pub(crate) fn remove_message(world: &mut Vec<u32>, message: u32) {
    let index = world.iter().rposition(|one| *one == message);
    world.remove(index.expect("the message is in flight"));
}

impl StepTable {
    /// Returns the number of nodes and observers, which is the index of the first message in a global state.
    pub(crate) fn head(&self) -> usize {
        self.participants + self.observers
    }

    /// Returns the index of the node that handles `action`.
    pub(crate) fn participant(&self, action: Action) -> usize {
        match action.message() {
            Some(message) => self.receivers[message as usize].into(),
            None => (action.0 >> 16 & 0xff) as usize,
        }
    }

    /// Returns the fingerprint of a global state, which is the sum of its components' fingerprints.
    pub(crate) fn fingerprint(&self, world: &[u32]) -> u64 {
        let locals = self.locals_fingerprint(world);
        let observers = world[self.participants..self.head()]
            .iter()
            .map(|state| self.observer_fingerprints[*state as usize]);
        let messages =
            world[self.head()..].iter().map(|message| self.message_fingerprints[*message as usize]);
        observers.chain(messages).fold(locals, u64::wrapping_add)
    }

    pub(crate) fn locals_fingerprint(&self, world: &[u32]) -> u64 {
        let fingerprints =
            world[..self.participants].iter().map(|local| self.local_fingerprints[*local as usize]);
        fingerprints.fold(0, u64::wrapping_add)
    }

    /// Lists the enabled actions that cost at most `faults_max` faults, each with its fault cost.
    pub(crate) fn actions(
        &self,
        world: &[u32],
        faults_max: u8,
        duplicates: bool,
        actions: &mut Vec<(Action, u8)>,
    ) -> Result<(), Missing> {
        actions.clear();
        let mut last = None;
        for message in &world[self.head()..] {
            if last == Some(message) {
                continue;
            }
            last = Some(message);
            let arrival = Action::arrival(*message);
            actions.push((arrival, 0));
            if duplicates && faults_max > 0 {
                actions.push((arrival.keeping_copy(), 1));
            }
        }
        for participant in 0..self.participants {
            for choice in self.choices_of(world[participant]) {
                let is_possible = choice.faults <= faults_max
                    && (!choice.is_guarded || self.is_permitted(world, participant, choice.number)?);
                if is_possible {
                    actions.push((Action::choice(participant, choice.number), choice.faults));
                }
            }
        }
        Ok(())
    }

    fn is_permitted(&self, world: &[u32], participant: usize, choice: u16) -> Result<bool, Missing> {
        let key = mix(self.locals_fingerprint(world) ^ u64::from(Action::choice(participant, choice).0));
        self.permissions.get(&key).copied().ok_or(Missing::Permission { key, participant, choice })
    }

    fn choices_of(&self, local: u32) -> &[Choice] {
        let (first, count) = self.choice_places[local as usize];
        &self.choices[first as usize..][..count.into()]
    }

    /// Returns the choice that `action` selects for a node in state `local`, or `None` for a message delivery.
    pub(crate) fn choice(&self, local: u32, action: Action) -> Option<&Choice> {
        let is_meant =
            |choice: &&Choice| action.message().is_none() && choice.number == action.choice_number();
        self.choices_of(local).iter().find(is_meant)
    }

    pub(crate) fn reports(&self, step: &KnownStep) -> &[Report] {
        &self.reported[step.reported.0 as usize..][..step.reported.1.into()]
    }

    pub(crate) fn sent_by(&self, step: &KnownStep) -> &[u32] {
        &self.sent[step.sent.0 as usize..][..step.sent.1.into()]
    }

    pub(crate) fn step(&self, world: &[u32], action: Action) -> Result<&KnownStep, Missing> {
        let participant = self.participant(action);
        let local = world[participant];
        self.steps.get(&pair(local, action.input())).ok_or(Missing::Step { participant, local, action })
    }

    fn observation(&self, observer: u8, state: u32, facts: u32) -> Result<u32, Missing> {
        self.observations.get(&pair(state, facts)).copied().ok_or(Missing::Observation {
            observer,
            state,
            facts,
        })
    }

    /// Returns the outcome of `action` in `world`, whose fingerprint is `fingerprint`, without building the successor state.
    pub(crate) fn outcome(
        &self,
        world: &[u32],
        fingerprint: u64,
        action: Action,
    ) -> Result<Outcome, Missing> {
        let step = self.step(world, action)?;
        if step.is_idle {
            return Ok(Outcome::Idle);
        }
        let mut next = fingerprint.wrapping_add(step.difference);
        if let Some(message) = action.message()
            && !action.keeps_copy()
        {
            next = next.wrapping_sub(self.message_fingerprints[message as usize]);
        }
        for report in self.reports(step) {
            let before = world[self.participants + usize::from(report.observer)];
            let after = self.observation(report.observer, before, report.facts)?;
            if after == BROKEN {
                return Ok(Outcome::Breach);
            }
            let fingerprints =
                (self.observer_fingerprints[before as usize], self.observer_fingerprints[after as usize]);
            next = next.wrapping_sub(fingerprints.0).wrapping_add(fingerprints.1);
        }
        Ok(Outcome::World(next))
    }

    /// Writes the successor state for `action` to `next`. Its [`outcome`](Self::outcome) must already be known to be a
    /// state.
    pub(crate) fn build(&self, world: &[u32], action: Action, next: &mut Vec<u32>) {
        let step = self.step(world, action).expect("the outcome is known");
        self.apply(world, action, step, next);
        for report in self.reports(step) {
            let state = &mut next[self.participants + usize::from(report.observer)];
            *state = self.observation(report.observer, *state, report.facts).expect("the outcome is known");
        }
    }

    /// Writes the global state after `step` to `next`, leaving the observer states unchanged.
    pub(crate) fn apply(&self, world: &[u32], action: Action, step: &KnownStep, next: &mut Vec<u32>) {
        next.clear();
        next.extend_from_slice(&world[..self.head()]);
        next[self.participant(action)] = step.local;
        let mut consumed = if action.keeps_copy() { None } else { action.message() };
        let mut sent = self.sent_by(step).iter().copied().peekable();
        for message in &world[self.head()..] {
            if consumed == Some(*message) {
                consumed = None;
                continue;
            }
            while let Some(earlier) = sent.next_if(|sent| sent < message) {
                next.push(earlier);
            }
            next.push(*message);
        }
        next.extend(sent);
        debug_assert!(consumed.is_none(), "only an in-flight message can be delivered");
    }
}
