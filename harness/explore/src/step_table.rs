//! What is known of a model, in numbers alone: its states, its messages, and the results of its steps.
//!
//! A world is a list of numbers: the state of each party, the state of each observer, then the messages under way in
//! ascending order. A lookup that fails returns what is missing. The table holds no state of a node, so several threads
//! can read it while the nodes themselves stay on one.

use rustc_hash::FxHashMap;

use crate::interner::mix;
use crate::model::Choice;

/// An action in 32 bits: a choice of a party, or the arrival of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Action(pub(crate) u32);

const IS_CHOICE: u32 = 1 << 31;
const KEEPS_COPY: u32 = 1 << 30;
/// The largest number of different messages.
pub(crate) const MESSAGES_MAX: u32 = KEEPS_COPY;

impl Action {
    pub(crate) fn choice(party: usize, number: u16) -> Self {
        let party = u8::try_from(party).expect("a small system has few parties");
        Self(IS_CHOICE | u32::from(party) << 16 | u32::from(number))
    }

    pub(crate) fn arrival(message: u32) -> Self {
        debug_assert!(message < MESSAGES_MAX, "the number of messages is bounded");
        Self(message)
    }

    /// Returns the arrival of the same message, of which a copy stays under way.
    pub(crate) fn keeping_copy(self) -> Self {
        debug_assert!(self.message().is_some(), "only messages are duplicated");
        Self(self.0 | KEEPS_COPY)
    }

    /// Returns the arrival of the same message without a copy.
    pub(crate) fn without_copy(self) -> Self {
        if self.message().is_some() { Self(self.0 & !KEEPS_COPY) } else { self }
    }

    /// Returns true if a copy of the arriving message stays under way.
    pub fn keeps_copy(self) -> bool {
        self.0 & IS_CHOICE == 0 && self.0 & KEEPS_COPY != 0
    }

    /// Returns the number of the arriving message, or `None` for a choice.
    pub(crate) fn message(self) -> Option<u32> {
        (self.0 & IS_CHOICE == 0).then_some(self.0 & !KEEPS_COPY)
    }

    /// Returns the number of the choice. It must not be the arrival of a message.
    pub(crate) fn choice_number(self) -> u16 {
        debug_assert!(self.0 & IS_CHOICE != 0, "a message is no choice");
        (self.0 & 0xffff) as u16
    }

    /// Returns the key of the step's input: copies make no difference to the receiver.
    fn input(self) -> u32 {
        self.without_copy().0
    }
}

/// The remembered result of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KnownStep {
    pub(crate) local: u32,
    /// The place of the sent messages in [`StepTable::sent`].
    pub(crate) sent: (u32, u16),
    /// The place of the facts in [`StepTable::reported`].
    pub(crate) reported: (u32, u8),
    /// True if the step changes nothing, sends nothing and reports nothing.
    pub(crate) is_idle: bool,
    /// The change of the world's fingerprint, without observers and without the arriving message.
    pub(crate) difference: u64,
}

/// A fact list of one observer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    pub(crate) observer: u8,
    pub(crate) facts: u32,
}

/// Knowledge that the table lacks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Missing {
    /// The step of a party in this state.
    Step { party: usize, local: u32, action: Action },
    /// The reaction of an observer in this state.
    Observation { observer: u8, state: u32, facts: u32 },
    /// The answer whether a receiver in this state ignores a message for ever.
    Deadness { local: u32, message: u32 },
    /// The fault model's answer about a choice in these states of the parties.
    Permission { key: u64, party: usize, choice: u16 },
}

/// The state of an observer that has seen a broken rule.
pub(crate) const BROKEN: u32 = u32::MAX;

/// The result of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Nothing changes.
    Idle,
    /// An observer reports a broken rule.
    Breach,
    /// The world with this fingerprint.
    World(u64),
}

/// All knowledge about a model in numbers.
#[derive(Debug, Default)]
pub(crate) struct StepTable {
    pub(crate) parties: usize,
    pub(crate) observers: usize,
    pub(crate) local_prints: Vec<u64>,
    pub(crate) observer_prints: Vec<u64>,
    pub(crate) message_prints: Vec<u64>,
    /// The receiver of each message.
    pub(crate) receivers: Vec<u8>,
    /// The choices of each local state, as places in one list.
    pub(crate) choice_places: Vec<(u32, u8)>,
    pub(crate) choices: Vec<Choice>,
    pub(crate) steps: FxHashMap<u64, KnownStep>,
    pub(crate) sent: Vec<u32>,
    pub(crate) reported: Vec<Report>,
    pub(crate) observations: FxHashMap<u64, u32>,
    pub(crate) permissions: FxHashMap<u64, bool>,
    /// For the state of a receiver and a message: true if the message is dropped from worlds.
    pub(crate) dead: FxHashMap<u64, bool>,
}

/// Joins two numbers into the key of a map.
pub(crate) fn pair(first: u32, second: u32) -> u64 {
    u64::from(first) << 32 | u64::from(second)
}

/// Splits the key of a map into its two numbers.
pub(crate) fn unpair(key: u64) -> (u32, u32) {
    ((key >> 32) as u32, (key & 0xffff_ffff) as u32)
}

/// Removes one copy of a message that is under way in a world.
pub(crate) fn remove_message(world: &mut Vec<u32>, message: u32) {
    let index = world.iter().rposition(|one| *one == message);
    world.remove(index.expect("the message is under way"));
}

impl StepTable {
    /// Returns the number of parties and observers, which is the index of a world's first message.
    pub(crate) fn head(&self) -> usize {
        self.parties + self.observers
    }

    /// Returns the party that an action steps.
    pub(crate) fn party(&self, action: Action) -> usize {
        match action.message() {
            Some(message) => self.receivers[message as usize].into(),
            None => (action.0 >> 16 & 0xff) as usize,
        }
    }

    /// Returns the fingerprint of a world: the sum of those of its parts.
    pub(crate) fn fingerprint(&self, world: &[u32]) -> u64 {
        let locals = self.locals_print(world);
        let observers =
            world[self.parties..self.head()].iter().map(|state| self.observer_prints[*state as usize]);
        let messages = world[self.head()..].iter().map(|message| self.message_prints[*message as usize]);
        observers.chain(messages).fold(locals, u64::wrapping_add)
    }

    pub(crate) fn locals_print(&self, world: &[u32]) -> u64 {
        let prints = world[..self.parties].iter().map(|local| self.local_prints[*local as usize]);
        prints.fold(0, u64::wrapping_add)
    }

    /// Lists the actions that are possible in a world with at most `faults_max` faults, each with its faults.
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
        for party in 0..self.parties {
            for choice in self.choices_of(world[party]) {
                let is_possible = choice.faults <= faults_max
                    && (!choice.is_guarded || self.is_permitted(world, party, choice.number)?);
                if is_possible {
                    actions.push((Action::choice(party, choice.number), choice.faults));
                }
            }
        }
        Ok(())
    }

    fn is_permitted(&self, world: &[u32], party: usize, choice: u16) -> Result<bool, Missing> {
        let key = mix(self.locals_print(world) ^ u64::from(Action::choice(party, choice).0));
        self.permissions.get(&key).copied().ok_or(Missing::Permission { key, party, choice })
    }

    fn choices_of(&self, local: u32) -> &[Choice] {
        let (first, count) = self.choice_places[local as usize];
        &self.choices[first as usize..][..count.into()]
    }

    /// Returns the choice that an action is for a party in this state; `None` for the arrival of a message.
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
        let party = self.party(action);
        let local = world[party];
        self.steps.get(&pair(local, action.input())).ok_or(Missing::Step { party, local, action })
    }

    fn observation(&self, observer: u8, state: u32, facts: u32) -> Result<u32, Missing> {
        self.observations.get(&pair(state, facts)).copied().ok_or(Missing::Observation {
            observer,
            state,
            facts,
        })
    }

    /// Returns what an action leads to in the world with this fingerprint, without building the next world.
    pub(crate) fn outcome(&self, world: &[u32], print: u64, action: Action) -> Result<Outcome, Missing> {
        let step = self.step(world, action)?;
        if step.is_idle {
            return Ok(Outcome::Idle);
        }
        let mut next = print.wrapping_add(step.difference);
        if let Some(message) = action.message().filter(|_| !action.keeps_copy()) {
            next = next.wrapping_sub(self.message_prints[message as usize]);
        }
        for report in self.reports(step) {
            let before = world[self.parties + usize::from(report.observer)];
            let after = self.observation(report.observer, before, report.facts)?;
            if after == BROKEN {
                return Ok(Outcome::Breach);
            }
            let prints = (self.observer_prints[before as usize], self.observer_prints[after as usize]);
            next = next.wrapping_sub(prints.0).wrapping_add(prints.1);
        }
        Ok(Outcome::World(next))
    }

    /// Writes the world after an action to `next`. Its [`outcome`](Self::outcome) must be known to be a world.
    pub(crate) fn build(&self, world: &[u32], action: Action, next: &mut Vec<u32>) {
        let step = self.step(world, action).expect("the outcome is known");
        self.apply(world, action, step, next);
        for report in self.reports(step) {
            let state = &mut next[self.parties + usize::from(report.observer)];
            *state = self.observation(report.observer, *state, report.facts).expect("the outcome is known");
        }
    }

    /// Writes the world after a step to `next`, with the observers as they were.
    pub(crate) fn apply(&self, world: &[u32], action: Action, step: &KnownStep, next: &mut Vec<u32>) {
        next.clear();
        next.extend_from_slice(&world[..self.head()]);
        next[self.party(action)] = step.local;
        let mut consumed = action.message().filter(|_| !action.keeps_copy());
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
        debug_assert!(consumed.is_none(), "only a message under way arrives");
    }
}
