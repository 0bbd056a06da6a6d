//! Shrinks a counterexample by removing the steps that the violation does not need.

use crate::explorer::{Action, Counterexample, Explorer, rule};
use crate::model::Model;
use crate::trail::Trail;

impl<M: Model> Explorer<M> {
    /// Returns a schedule that violates the same property, and from which no single step or message duplication can be
    /// removed.
    pub fn shrink(&mut self, found: Counterexample) -> Counterexample {
        let is_hang = self.rerun(&found.actions, false).is_ok();
        let mut improve = |best: &mut Counterexample, actions: &[Action]| {
            let smaller = self.rerun(actions, is_hang).err();
            smaller
                .filter(|smaller| rule(&smaller.breach) == rule(&best.breach))
                .map(|smaller| *best = smaller)
                .is_some()
        };
        let mut best = found;
        let mut size = (best.actions.len() / 2).max(1);
        loop {
            let (mut has_shrunk, mut begin) = (false, 0);
            while begin < best.actions.len() {
                let mut fewer = best.actions.clone();
                fewer.drain(begin..(begin + size).min(fewer.len()));
                let mut single = best.actions.clone();
                single[begin] = single[begin].without_copy();
                if improve(&mut best, &fewer) || (single != best.actions && improve(&mut best, &single)) {
                    has_shrunk = true;
                } else {
                    begin += size;
                }
            }
            if !has_shrunk && size == 1 {
                return best;
            }
            size = (size / 2).max(1);
        }
    }

    /// Replays a schedule, skipping actions that are not enabled. On a violation, the error contains the actions up to
    /// that point.
    fn rerun(&mut self, actions: &[Action], judges_hangs: bool) -> Result<(), Counterexample> {
        let (mut trail, mut possible) = (Trail::new(self), Vec::new());
        for action in actions {
            trail.possible(u8::MAX, &mut possible);
            if possible.iter().any(|(one, _)| *one == action.without_copy()) {
                trail.take(*action)?;
            }
        }
        if judges_hangs { trail.check_recovery() } else { Ok(()) }
    }
}
