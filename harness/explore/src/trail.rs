//! Executes a single schedule step by step, for random walks and shrinking.
//!
//! Observer states are updated in place instead of being interned. They rarely recur in long schedules, and copying
//! them would dominate the running time.

use crate::explorer::{Action, Counterexample, Explorer};
use crate::model::Model;
use crate::step_table::remove_message;

/// A partially executed schedule and the global state it has reached.
pub(crate) struct Trail<'a, M: Model> {
    pub(crate) explorer: &'a mut Explorer<M>,
    /// The current global state. Its observer ids keep their initial values; `observers` holds the current observer
    /// states.
    pub(crate) world: Vec<u32>,
    spare: Vec<u32>,
    observers: Vec<M::Observer>,
    /// The actions that had an effect.
    actions: Vec<Action>,
}

impl<'a, M: Model> Trail<'a, M> {
    /// Starts an empty schedule in the initial state.
    pub(crate) fn new(explorer: &'a mut Explorer<M>) -> Self {
        let world = explorer.start.clone();
        let observers = &world[explorer.table.participants..explorer.table.head()];
        let observers = observers.iter().map(|state| explorer.observers[*state].clone()).collect();
        Self { explorer, world, spare: Vec::new(), observers, actions: Vec::new() }
    }

    /// Lists the enabled actions that cost at most `faults_max` faults, each with its fault cost.
    pub(crate) fn possible(&mut self, faults_max: u8, actions: &mut Vec<(Action, u8)>) {
        self.explorer.actions(&self.world, faults_max, false, actions);
    }

    /// Executes an enabled action. If it causes a violation, returns the schedule so far as the error.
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

    /// Drops an in-flight message. No action is recorded, because the schedule simply never delivers the message.
    pub(crate) fn lose(&mut self, message: u32) {
        remove_message(&mut self.world, message);
    }

    /// Checks that every client gets a reply if no more faults occur.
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
