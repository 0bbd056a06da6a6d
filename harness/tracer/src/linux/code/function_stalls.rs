//! Selects the function entries at which a fault may stall the threads of one process.
//!
//! The selection depends only on the fault, the time and the executable, and never on what code coverage has reached.

use std::collections::BTreeSet;

use crate::linux::random::mix;

use super::code_map::CodeMap;

/// A fault selects one in this many functions, but at least about `FUNCTIONS_MIN` of them.
const ONE_IN_MAX: usize = 8;
const FUNCTIONS_MIN: usize = 16;
/// How long a selection lasts, in nanoseconds. A long fault thus reaches most functions.
const SELECTION_NS: u64 = 1_000_000_000;
/// How long a function runs at full speed after a hit, in nanoseconds.
const REST_NS: u64 = 20_000_000;

/// The selected function entries of a process.
#[derive(Clone, Debug, Default)]
pub(super) struct StallSites {
    /// The key of the current selection, if a fault is active.
    key: Option<u64>,
    /// The selected sites that have a breakpoint.
    armed: BTreeSet<usize>,
    /// The selected sites that have been hit, and the time at which they get their breakpoints back.
    resting: Vec<usize>,
    due_ns: u64,
}

impl StallSites {
    pub(super) fn contains(&self, site: usize) -> bool {
        self.armed.contains(&site)
    }

    /// Applies the fault with this key, or the end of a fault. Returns the sites whose breakpoints may have changed.
    pub(super) fn select(&mut self, fault: Option<u64>, now_ns: u64, map: &CodeMap) -> Vec<usize> {
        let key = fault.map(|key| key ^ mix(now_ns / SELECTION_NS));
        if key == self.key {
            return Vec::new();
        }
        let one_in = (map.own_entries.len() / FUNCTIONS_MIN).clamp(1, ONE_IN_MAX) as u64;
        let is_selected = |site: &usize| {
            key.is_some_and(|key| mix(mix(map.sites[*site].address) ^ key).is_multiple_of(one_in))
        };
        let armed = map.own_entries.iter().copied().filter(is_selected).collect();
        let before = std::mem::replace(self, Self { key, armed, ..Self::default() });
        before.armed.symmetric_difference(&self.armed).copied().collect()
    }

    /// Arms the sites whose rest has ended, and returns them.
    pub(super) fn rearm(&mut self, now_ns: u64) -> Vec<usize> {
        let due = if now_ns >= self.due_ns { std::mem::take(&mut self.resting) } else { Vec::new() };
        self.armed.extend(&due);
        due
    }

    /// Disarms a site that a thread has reached. Returns false if it was not armed.
    pub(super) fn hit(&mut self, site: usize, now_ns: u64) -> bool {
        if !self.armed.remove(&site) {
            return false;
        }
        if self.resting.is_empty() {
            self.due_ns = now_ns.saturating_add(REST_NS);
        }
        self.resting.push(site);
        true
    }
}
