//! Script generation and key selection.
//!
//! A step refers to a *slot* in a small table of active keys. The actual key depends on when the step is issued, and
//! the written value depends on the step id. Removing other steps changes neither.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::decide::{Decide, Draw};
use crate::workload::{ClientScript, ScriptSize, ScriptedStep};

/// Generates a script for each client. `step` generates one step, given that step's own random number generator.
pub(crate) fn generate_scripts<T>(
    shape: &ScriptSize,
    decide: &Decide,
    mut step: impl FnMut(&mut Draw) -> T,
) -> Vec<ClientScript<T>> {
    let mut steps_of = |client: u32| {
        let scripted = |nth: u32| {
            // Ids alternate between clients, so early steps have small ids.
            let id = nth * shape.clients + client;
            let mut draw = decide.at("script", &[u64::from(client), u64::from(nth)]);
            let pause_ms = draw.below(2 * u64::from(shape.pause_ms_mean) + 1);
            ScriptedStep {
                id,
                pause_ms: u32::try_from(pause_ms).expect("twice a number of 32 bits, at most"),
                step: step(&mut draw),
            }
        };
        ClientScript { steps: (0..shape.steps_per_client).map(scripted).collect() }
    };
    (0..shape.clients).map(&mut steps_of).collect()
}

/// Picks a random item, with probability proportional to its weight.
pub(crate) fn weighted<T: Copy>(draw: &mut Draw, mix: &[(u64, T)]) -> T {
    let mut left = draw.below(mix.iter().map(|(weight, _)| weight).sum());
    for (weight, item) in mix {
        if left < *weight {
            return *item;
        }
        left -= weight;
    }
    unreachable!("the draw is below the sum of the weights")
}

/// Returns the value that step `id` writes, which is unique within the run.
pub(crate) fn element(id: u32) -> i64 {
    i64::from(id) + 1
}

/// A step that either adds a unique value to a set or counter, or reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "lowercase", deny_unknown_fields)]
pub enum AddOrRead {
    /// Adds a unique element or amount.
    Add {
        /// The object's index in the table of active keys.
        slot: u32,
    },
    /// Reads the whole object.
    Read {
        /// The object's index in the table of active keys.
        slot: u32,
    },
}

impl AddOrRead {
    /// Generates an add with a probability of `adds_percent` percent, and a read otherwise.
    pub(crate) fn draw(draw: &mut Draw, keys: Keys, adds_percent: u64) -> Self {
        let adds = weighted(draw, &[(adds_percent, true), (100 - adds_percent, false)]);
        let slot = keys.slot(draw);
        if adds { Self::Add { slot } } else { Self::Read { slot } }
    }

    /// Returns the key slot that the step adds to or reads.
    pub(crate) fn slot(self) -> u32 {
        match self {
            Self::Add { slot } | Self::Read { slot } => slot,
        }
    }
}

/// How long a key stays active before it is replaced, in simulated milliseconds.
pub const KEY_LIFE_MS: u64 = 1_000;

/// The table of active keys. Each key is replaced about once per simulated second, so that indeterminate operations do
/// not pile up on one key and checking stays cheap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Keys(u32);

impl Keys {
    /// Creates a key table with `keys` slots.
    pub(crate) fn new(keys: u32) -> Self {
        assert!(keys > 0, "a workload needs at least one key");
        Self(keys)
    }

    pub(crate) fn count(self) -> u32 {
        self.0
    }

    /// Picks a slot uniformly at random.
    pub(crate) fn slot(self, draw: &mut Draw) -> u32 {
        u32::try_from(draw.below(u64::from(self.0))).expect("below the number of keys")
    }

    /// Returns the name of the key at index `slot` in the table of keys active at `now_ms`.
    pub(crate) fn name(self, slot: u32, now_ms: u64) -> Arc<str> {
        format!("k{}", self.number(slot, now_ms)).into()
    }

    /// Returns the number of the key in `slot` at `now_ms`. Key rotation is staggered across slots.
    pub(crate) fn number(self, slot: u32, now_ms: u64) -> u64 {
        let stagger = u64::from(slot) * KEY_LIFE_MS / u64::from(self.0);
        let generation = (now_ms + stagger) / KEY_LIFE_MS;
        generation * u64::from(self.0) + u64::from(slot)
    }

    /// Returns the names of all keys active at `now_ms`.
    pub(crate) fn names(self, now_ms: u64) -> impl Iterator<Item = Arc<str>> {
        (0..self.0).map(move |slot| self.name(slot, now_ms))
    }

    /// Returns the numeric IDs of all keys active at `now_ms`.
    #[cfg(feature = "maelstrom")]
    pub(crate) fn numbers(self, now_ms: u64) -> impl Iterator<Item = u64> {
        (0..self.0).map(move |slot| self.number(slot, now_ms))
    }

    /// Checks that all of `slots` exist in the key table.
    ///
    /// # Errors
    ///
    /// Returns a message about the first slot that does not exist.
    pub(crate) fn check(self, slots: impl IntoIterator<Item = u32>) -> Result<(), String> {
        match slots.into_iter().find(|slot| *slot >= self.0) {
            None => Ok(()),
            Some(slot) => Err(format!(
                "the plan uses the key in slot {slot}, but the run has {} keys, numbered from 0",
                self.0
            )),
        }
    }
}
