//! State space reduction that drops dead messages: those that the receiver will never react to, such as an extra vote
//! for an already chosen slot.
//!
//! Global states that differ only in dead messages are merged. The search guesses which messages are dead, then
//! verifies the guess:
//!
//! 1. It drops each message that the receiver ignores in its current state.
//! 2. It checks that the receiver also ignores the message in every state reachable from there by known steps.
//! 3. If the check fails, the search restarts and keeps all messages of that kind.
//!
//! A search that completes and passes this check has missed nothing. Otherwise, the first missed step would deliver a
//! dropped message that has an effect in a state reached by known steps, contradicting the check.
//!
//! Messages are dropped only from states whose fault budget is used up. That covers nearly all states, and without
//! timers and restarts, an ignored message rarely becomes relevant again.

use rustc_hash::FxHashSet;

use crate::explorer::Explorer;
use crate::model::Model;
use crate::step_table::{Action, Missing, StepTable, pair, unpair};

impl StepTable {
    /// Appends the messages that are dead after `action` to `dead`, and returns the sum of their fingerprints. The last
    /// fault triggers a scan of all messages. After that, only new messages and messages to the stepping node can
    /// become dead.
    pub(crate) fn find_dead(
        &self,
        world: &[u32],
        action: Action,
        is_last_fault: bool,
        dead: &mut Vec<u32>,
    ) -> Result<u64, Missing> {
        let (participant, step) = (self.participant(action), self.step(world, action)?);
        let receiver = |message: u32| usize::from(self.receivers[message as usize]);
        let mut consumed = if action.keeps_copy() { None } else { action.message() };
        let old =
            world[self.head()..].iter().filter(|message| is_last_fault || receiver(**message) == participant);
        let old = old.filter(|message| consumed.take_if(|consumed| consumed == *message).is_none());
        old.chain(self.sent_by(step)).try_fold(0_u64, |sum, &message| {
            let local = if receiver(message) == participant { step.local } else { world[receiver(message)] };
            if !*self.dead.get(&pair(local, message)).ok_or(Missing::Deadness { local, message })? {
                return Ok(sum);
            }
            dead.push(message);
            Ok(sum.wrapping_add(self.message_fingerprints[message as usize]))
        })
    }

    /// Returns, for each local state, the states reachable in one known fault-free step.
    fn successors(&self) -> Vec<Vec<u32>> {
        let mut successors = vec![Vec::new(); self.local_fingerprints.len()];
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
    /// Returns true if all dropped messages stay dead in all known states. Otherwise, retracts the wrong guesses.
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
