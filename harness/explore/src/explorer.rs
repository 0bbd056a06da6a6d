//! The explorer: a model together with its interned states and memoized steps.

use squall_model::vec_map::VecSet;

use crate::interner::Interner;
use crate::model::{Input, Model};
use crate::step_table::{BROKEN, KnownStep, MESSAGES_MAX, Missing, Report, StepTable, pair};

pub use crate::step_table::Action;

/// A schedule that violates a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// A description of the violation.
    pub breach: String,
    /// The actions that lead from the initial state to the violation.
    pub actions: Vec<Action>,
}

/// Returns the name of the violated property, which is the part of `breach` before the first colon.
pub(crate) fn rule(breach: &str) -> &str {
    breach.split(':').next().unwrap_or_default()
}

/// A model checker for a [`Model`], which caches the states and steps discovered so far.
#[derive(Debug)]
pub struct Explorer<M: Model> {
    pub(crate) model: M,
    pub(crate) table: StepTable,
    pub(crate) locals: Interner<M::Local>,
    pub(crate) messages: Interner<M::Message>,
    pub(crate) observers: Interner<M::Observer>,
    pub(crate) facts: Interner<(usize, Vec<M::Fact>)>,
    pub(crate) start: Vec<u32>,
    /// The kinds of messages that a receiver may ignore at first and react to later.
    pub(crate) lasting_kinds: VecSet<String>,
}

/// Hash seeds that give messages, observer states and facts different fingerprints from node states.
const MESSAGE_PLACE: u64 = 1 << 32;
const OBSERVER_PLACE: u64 = 2 << 32;
const FACT_PLACE: u64 = 3 << 32;

impl<M: Model> Explorer<M> {
    /// Creates an explorer that starts from the model's initial state.
    pub fn new(model: M) -> Self {
        let (locals, messages) = (Interner::new(), Interner::new());
        let (observers, facts) = (Interner::new(), Interner::new());
        let (table, start) = (StepTable::default(), Vec::new());
        let mut explorer =
            Self { model, table, locals, messages, observers, facts, start, lasting_kinds: VecSet::new() };
        explorer.forget();
        explorer
    }

    /// Discards everything cached except the initial state, to bound memory use. Invalidates earlier counterexamples.
    pub fn forget(&mut self) {
        self.lasting_kinds.clear();
        let first = self.model.start();
        let (participants, observers) = (first.locals.len(), first.observers.len());
        self.table = StepTable { participants, observers, ..StepTable::default() };
        (self.locals, self.messages) = (Interner::new(), Interner::new());
        (self.observers, self.facts) = (Interner::new(), Interner::new());
        let mut start: Vec<u32> = Vec::new();
        for (participant, local) in first.locals.into_iter().enumerate() {
            start.push(self.local(participant, local));
        }
        for (observer, state) in first.observers.into_iter().enumerate() {
            start.push(self.observer(observer, state));
        }
        let mut messages: Vec<u32> = first.messages.into_iter().map(|one| self.message(one)).collect();
        messages.sort_unstable();
        start.extend(messages);
        self.start = start;
    }

    /// Returns the model.
    pub fn model(&self) -> &M {
        &self.model
    }

    /// Returns the number of distinct steps computed by running node code.
    pub fn steps_computed(&self) -> usize {
        self.table.steps.len()
    }

    /// Iterates over the distinct facts reported by all computed steps, each with the index of the reporting node.
    pub fn facts(&self) -> impl Iterator<Item = (usize, &M::Fact)> {
        self.facts.iter().flat_map(|(participant, facts)| facts.iter().map(|fact| (*participant, fact)))
    }

    fn local(&mut self, participant: usize, local: M::Local) -> u32 {
        let number = self.locals.insert(participant as u64, local);
        if number as usize == self.table.local_fingerprints.len() {
            let choices = self.model.choices(participant, &self.locals[number]);
            let first = u32::try_from(self.table.choices.len()).expect("bounded by the number of states");
            let count = u8::try_from(choices.len()).expect("a node has few timers");
            self.table.choice_places.push((first, count));
            self.table.choices.extend(choices);
            self.table.local_fingerprints.push(self.locals.fingerprint(number));
        }
        number
    }

    fn observer(&mut self, observer: usize, state: M::Observer) -> u32 {
        let number = self.observers.insert(OBSERVER_PLACE + observer as u64, state);
        if number as usize == self.table.observer_fingerprints.len() {
            self.table.observer_fingerprints.push(self.observers.fingerprint(number));
        }
        number
    }

    fn message(&mut self, message: M::Message) -> u32 {
        let number = self.messages.insert(MESSAGE_PLACE, message);
        if number as usize == self.table.message_fingerprints.len() {
            assert!(number < MESSAGES_MAX, "a small system has few different messages");
            let receiver = self.model.receiver(&self.messages[number]);
            self.table.receivers.push(u8::try_from(receiver).expect("a small system has few nodes"));
            self.table.message_fingerprints.push(self.messages.fingerprint(number));
        }
        number
    }

    /// Computes a missing step table entry for the global state `world`.
    pub(crate) fn learn(&mut self, world: &[u32], missing: Missing) {
        match missing {
            Missing::Step { participant, local, action } => self.learn_step(participant, local, action),
            Missing::Observation { observer, state, facts } => {
                let mut next = self.observers[state].clone();
                let next = match self.observe(&mut next, facts) {
                    Ok(()) => self.observer(observer.into(), next),
                    Err(_) => BROKEN,
                };
                self.table.observations.insert(pair(state, facts), next);
            }
            Missing::Deadness { local, message } => {
                let is_dead = self.seems_dead(local, message);
                self.table.dead.insert(pair(local, message), is_dead);
            }
            Missing::Permission { key, participant, choice } => {
                let permitted = self.model.permits(&self.locals_of(world), participant, choice);
                self.table.permissions.insert(key, permitted);
            }
        }
    }

    pub(crate) fn locals_of(&self, world: &[u32]) -> Vec<&M::Local> {
        world[..self.table.participants].iter().map(|local| &self.locals[*local]).collect()
    }

    /// Decodes a counterexample action into the node input that it represents.
    pub fn input(&self, action: Action) -> Input<'_, M::Message> {
        match action.message() {
            Some(message) => Input::Message(&self.messages[message]),
            None => Input::Choice(action.choice_number()),
        }
    }

    fn learn_step(&mut self, participant: usize, local: u32, action: Action) {
        let before = &self.locals[local];
        let step = self.model.step(participant, before, self.input(action));
        let is_idle = step.is_idle(before);
        let after = self.local(participant, step.local);
        let mut sent: Vec<u32> = step.sent.into_iter().map(|message| self.message(message)).collect();
        sent.sort_unstable();
        let fingerprints =
            (self.table.local_fingerprints[local as usize], self.table.local_fingerprints[after as usize]);
        let difference = sent.iter().fold(fingerprints.1.wrapping_sub(fingerprints.0), |sum, message| {
            sum.wrapping_add(self.table.message_fingerprints[*message as usize])
        });
        let mut lists: Vec<Vec<M::Fact>> = vec![Vec::new(); self.table.observers];
        for fact in step.facts {
            lists[self.model.observer(&fact)].push(fact);
        }
        let place = |len: usize| u32::try_from(len).expect("bounded by the number of steps");
        let reported = place(self.table.reported.len());
        for (observer, facts) in lists.into_iter().enumerate().filter(|(_, facts)| !facts.is_empty()) {
            let facts = self.facts.insert(FACT_PLACE + observer as u64, (participant, facts));
            let observer = u8::try_from(observer).expect("a model has few observers");
            self.table.reported.push(Report { observer, facts });
        }
        let count = u8::try_from(self.table.reported.len() - reported as usize).expect("few observers");
        let known = KnownStep {
            local: after,
            sent: (
                place(self.table.sent.len()),
                u16::try_from(sent.len()).expect("a step sends few messages"),
            ),
            reported: (reported, count),
            is_idle,
            difference,
        };
        self.table.sent.extend(sent);
        let input = action.without_copy();
        self.table.steps.insert(pair(local, input.0), known);
    }

    /// Returns the result of `action` in the global state `world`, computing it if it is not cached.
    pub(crate) fn step(&mut self, world: &[u32], action: Action) -> KnownStep {
        loop {
            match self.table.step(world, action) {
                Ok(step) => return *step,
                Err(missing) => self.learn(world, missing),
            }
        }
    }

    /// Feeds the interned fact list with id `facts` to an observer.
    pub(crate) fn observe(&self, state: &mut M::Observer, facts: u32) -> Result<(), String> {
        let (participant, list) = &self.facts[facts];
        list.iter().try_for_each(|fact| self.model.observe(state, *participant, fact))
    }

    /// Returns true if a message has no effect on its receiver in state `local`. The step is not cached, because this
    /// combination may never occur.
    pub(crate) fn ignores(&self, local: u32, message: u32) -> bool {
        if let Some(step) = self.table.steps.get(&pair(local, message)) {
            return step.is_idle;
        }
        let (before, action) = (&self.locals[local], Action::arrival(message));
        self.model.step(self.table.participant(action), before, self.input(action)).is_idle(before)
    }

    /// Guesses whether a receiver in state `local` will ignore a message forever. `dead_messages.rs` verifies the
    /// guess.
    fn seems_dead(&self, local: u32, message: u32) -> bool {
        self.ignores(local, message)
            && !self.lasting_kinds.contains(&self.model.kind(&self.messages[message]))
    }

    /// Lists the actions enabled in a global state, each with its fault cost.
    pub(crate) fn actions(
        &mut self,
        world: &[u32],
        faults_max: u8,
        duplicates: bool,
        actions: &mut Vec<(Action, u8)>,
    ) {
        while let Err(missing) = self.table.actions(world, faults_max, duplicates, actions) {
            self.learn(world, missing);
        }
    }

    /// Returns the violation, if any, that an already computed action causes in the global state `world`.
    pub(crate) fn breach(&self, world: &[u32], action: Action) -> Option<String> {
        self.table.reports(self.table.step(world, action).ok()?).iter().find_map(|report| {
            let state = &self.observers[world[self.table.participants + usize::from(report.observer)]];
            self.observe(&mut state.clone(), report.facts).err()
        })
    }
}
