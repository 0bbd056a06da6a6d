//! Ranks the writes that may fill a gap, by following their keys to the next response that shows them.
//!
//! ```text
//! get a -> version 3      (a gap)      put a      get a -> version 5        a needs one more put, so such a put is tried first
//! ```
//!
//! The rank decides only how soon the search succeeds, never the verdict.

use super::facts::{Branch, Entry, Fact};
use super::schedule::{Schedule, Step};
use super::store::Store;
use crate::hash::HashMap;

/// The largest number of steps over which a key is followed.
const FOLLOWED_MAX: usize = 256;

/// The promise of a write. The smallest is tried first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Without the write, its key contradicts this step. The flag is true if it contradicts a step with the write too.
    Needed(usize, bool),
    Harmless,
    /// The key contradicts a step only because of the write.
    Harmful,
}

pub(super) struct Lookahead<'s, 'h> {
    schedule: &'s Schedule<'h>,
    /// The steps that name each key.
    by_key: HashMap<&'h str, Vec<usize>>,
    /// The steps that may concern any key.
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

    /// Ranks a branch for the gap at a step, in an exact store.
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

    /// Returns the first step after `from` that a key contradicts if no further gap changes it unseen.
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
                        if matches!(fact, Fact::Range(range) if range.sight(key).is_some()) {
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
