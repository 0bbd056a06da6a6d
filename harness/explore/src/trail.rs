//! One schedule that is followed step by step, for random schedules and for shrinking.
//!
//! The states of observers are not remembered here, but changed in place. They rarely repeat in long schedules, and copying
//! them would take most of the time.

use crate::explorer::{Action, Counterexample, Explorer};
use crate::model::Model;
use crate::step_table::remove_message;

/// A schedule so far, and the world to which it has led.
pub(crate) struct Trail<'a, M: Model> {
    pub(crate) explorer: &'a mut Explorer<M>,
    /// The world. Its numbers of observers stay those of the first world.
    pub(crate) world: Vec<u32>,
    spare: Vec<u32>,
    observers: Vec<M::Observer>,
    /// The actions that had an effect.
    actions: Vec<Action>,
}

impl<'a, M: Model> Trail<'a, M> {
    /// Begins a schedule in the first world.
    pub(crate) fn new(explorer: &'a mut Explorer<M>) -> Self {
        let world = explorer.start.clone();
        let observers = &world[explorer.table.parties..explorer.table.head()];
        let observers = observers.iter().map(|state| explorer.observers[*state].clone()).collect();
        Self { explorer, world, spare: Vec::new(), observers, actions: Vec::new() }
    }

    /// Lists the possible actions with at most so many faults, each with its faults.
    pub(crate) fn possible(&mut self, faults_max: u8, actions: &mut Vec<(Action, u8)>) {
        self.explorer.actions(&self.world, faults_max, false, actions);
    }

    /// Takes a possible action. The error is the schedule, if it now breaks a rule.
    pub(crate) fn take(&mut self, action: Action) -> Result<(), Counterexample> {
        let step = self.explorer.step(&self.world, action);
        let explorer = &*self.explorer;
        explorer.table.apply(&self.world, action, &step, &mut self.spare);
        std::mem::swap(&mut self.world, &mut self.spare);
        if step.is_idle {
            return Ok(());
        }
        self.actions.push(action);
        for report in explorer.table.reports(&step) {
            let state = &mut self.observers[usize::from(report.observer)];
            explorer.observe(state, report.facts).map_err(|breach| self.breaking(breach))?;
        }
        if explorer.model.inspects() {
            explorer
                .model
                .inspect(&explorer.locals_of(&self.world))
                .map_err(|breach| self.breaking(breach))?;
        }
        Ok(())
    }

    /// Loses a message under way. That needs no action: the schedule never mentions the message.
    pub(crate) fn lose(&mut self, message: u32) {
        remove_message(&mut self.world, message);
    }

    /// Checks that every client gets its answer if no more faults happen.
    pub(crate) fn check_recovery(&self) -> Result<(), Counterexample> {
        self.explorer
            .model
            .recovers(&self.explorer.locals_of(&self.world))
            .map_err(|breach| self.breaking(breach))
    }

    fn breaking(&self, breach: String) -> Counterexample {
        Counterexample { breach, actions: self.actions.clone() }
    }
}
