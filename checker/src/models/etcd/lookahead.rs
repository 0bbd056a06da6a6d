//! Ranks the candidate writes for a revision gap by looking ahead to the next response that observes their keys.
//!
//! ```text
//! get a -> version 3      (a gap)      put a      get a -> version 5        a needs one more put, so such a put is tried first
//! ```
//!
//! The ranking affects only search speed, never the verdict.

use super::facts::{Branch, Entry, Fact};
use super::schedule::{Schedule, Step};
use super::store::Store;
use crate::hash::HashMap;

/// The maximum number of schedule steps to look ahead for one key.
const FOLLOWED_MAX: usize = 256;

/// The search priority of a candidate write. The lowest rank is tried first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Omitting the write causes a contradiction at the given step. The flag is true if the key runs into a
    /// contradiction even with the write.
    Needed(usize, bool),
    Harmless,
    /// Applying the write causes a contradiction at a later step.
    Harmful,
}

pub(super) struct Lookahead<'s, 'h> {
    schedule: &'s Schedule<'h>,
    /// For each key, the schedule steps that refer to it.
    by_key: HashMap<&'h str, Vec<usize>>,
    /// The schedule steps that may involve any key.
    wide: Vec<usize>,
}

impl<'s, 'h> Lookahead<'s, 'h> {
    pub(super) fn new(schedule: &'s Schedule<'h>) -> Self {
        let (mut by_key, mut wide) = (HashMap::<&str, Vec<usize>>::default(), Vec::new());
        for (index, step) in schedule.steps.iter().enumerate() {
            match step {
                Step::Gap(gap) => {
                    gap.pins.iter().for_each(|&(key, ..)| by_key.entry(key).or_default().push(index))
                }
                Step::Request { facts, .. } => {
                    for fact in *facts {
                        fact.key().map_or(&mut wide, |key| by_key.entry(key).or_default()).push(index);
                    }
                }
            }
        }
        Self { schedule, by_key, wide }
    }

    /// Ranks `branch` as a candidate for the revision gap at `step`. `store` must be exact, not an approximation.
    pub(super) fn rank(&self, store: &Store, branch: &Branch, step: usize, revision: i64) -> Rank {
        let (mut best, mut is_harmful) = (Rank::Harmless, false);
        for fact in &branch.writes {
            for key in store.keys_of(fact) {
                let old = store.contents(&key)[0].clone();
                let new = fact.after(&key, old.as_ref(), revision).flatten();
                match (self.first_contradiction(&key, old, step), self.first_contradiction(&key, new, step)) {
                    (Some(without), with) => best = best.min(Rank::Needed(without, with.is_some())),
                    (None, with) => is_harmful |= with.is_some(),
                }
            }
        }
        if is_harmful { Rank::Harmful } else { best }
    }

    /// Returns the first step after `from` that contradicts the key's entry, assuming no further unobserved writes.
    fn first_contradiction(&self, key: &str, mut entry: Option<Entry>, mut from: usize) -> Option<usize> {
        let lists = [self.by_key.get(key).map_or(&[][..], Vec::as_slice), &self.wide];
        for _ in 0..FOLLOWED_MAX {
            from = *lists
                .iter()
                .filter_map(|steps| steps.get(steps.partition_point(|step| *step <= from)))
                .min()?;
            match &self.schedule.steps[from] {
                Step::Gap(gap) => {
                    let value = gap
                        .pins
                        .iter()
                        .filter(|(pinned, ..)| ***pinned == *key)
                        .find_map(|pin| pin.1)
                        .cloned();
                    let version = entry.map_or(0, |entry| entry.version) + 1;
                    entry = Some(Entry { value, revision: gap.revision, version, lease: 0 });
                }
                Step::Request { facts, revision, .. } => {
                    for fact in *facts {
                        let Some(next) = fact.after(key, entry.as_ref(), *revision) else {
                            return Some(from);
                        };
                        if matches!(fact, Fact::Range(range) if range.observation(key).is_some()) {
                            return None;
                        }
                        entry = next;
                    }
                }
            }
        }
        None
    }
}
