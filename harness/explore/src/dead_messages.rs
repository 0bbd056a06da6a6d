//! Drops messages to which their receiver never reacts again, such as the second vote for a slot that is chosen.
//!
//! Worlds that differ only in such messages become one. The search guesses, and then proves the guess:
//!
//! 1. It drops each message that the receiver ignores in its present state.
//! 2. It checks that the receiver also ignores the message in every state to which known steps lead from there.
//! 3. If not, messages of that kind are kept from then on, and the search begins again.
//!
//! A search that closes and passes the check has missed nothing. Take the first step of a missed schedule: it would deliver
//! a dropped message with some effect, in a state that known steps have reached.
//!
//! Messages are dropped only from worlds in which no further fault may happen. These are nearly all worlds, and without
//! timers and restarts, few messages come back to life.

use rustc_hash::FxHashSet;

use crate::explorer::Explorer;
use crate::model::Model;
use crate::step_table::{Action, Missing, StepTable, pair, unpair};

impl StepTable {
    /// Drops the dead messages among those that `is_suspect` selects. Returns the sum of their fingerprints.
    pub(crate) fn drop_dead(
        &self,
        world: &mut Vec<u32>,
        is_suspect: impl Fn(u32, usize) -> bool,
    ) -> Result<u64, Missing> {
        let (mut kept, mut dropped) = (self.head(), 0_u64);
        for index in self.head()..world.len() {
            let message = world[index];
            let receiver = usize::from(self.receivers[message as usize]);
            let local = world[receiver];
            if is_suspect(message, receiver)
                && *self.dead.get(&pair(local, message)).ok_or(Missing::Deadness { local, message })?
            {
                dropped = dropped.wrapping_add(self.message_prints[message as usize]);
            } else {
                world[kept] = message;
                kept += 1;
            }
        }
        world.truncate(kept);
        Ok(dropped)
    }

    /// Returns for each state of a party the states to which a known step without a fault leads.
    fn successors(&self) -> Vec<Vec<u32>> {
        let mut successors = vec![Vec::new(); self.local_prints.len()];
        for (key, step) in &self.steps {
            let (local, action) = unpair(*key);
            if step.local != local
                && self.choice(local, Action(action)).is_none_or(|choice| choice.faults == 0)
            {
                successors[local as usize].push(step.local);
            }
        }
        successors
    }
}

impl<M: Model> Explorer<M> {
    /// Returns true if all dropped messages stay dead in all known states. Otherwise it withdraws the wrong guesses.
    pub(crate) fn check_dead_messages(&mut self) -> bool {
        let successors = self.table.successors();
        let dropped = self.table.dead.iter().filter(|(_, is_dead)| **is_dead);
        let mut waiting: Vec<u64> = dropped.map(|(key, _)| *key).collect();
        let mut visited: FxHashSet<u64> = waiting.iter().copied().collect();
        let mut holds = true;
        while let Some((local, message)) = waiting.pop().map(unpair) {
            for next in successors[local as usize].iter().filter(|next| visited.insert(pair(**next, message)))
            {
                if self.ignores(*next, message) {
                    waiting.push(pair(*next, message));
                } else {
                    self.lasting_kinds.insert(self.model.kind(&self.messages[message]));
                    holds = false;
                }
            }
        }
        if !holds {
            self.table.dead.clear();
        }
        holds
    }
}
