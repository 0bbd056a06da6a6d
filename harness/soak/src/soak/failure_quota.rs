//! The limit on failures that a soak records and stores in full.
//!
//! Both the total and the number per cause are limited, so a frequent failure cannot crowd out rare ones.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// The maximum number of failures that a soak stores in full.
pub const FAILURES_MAX: usize = 20;
/// The maximum number of failures per cause that a soak stores in full.
pub const FAILURES_PER_CAUSE_MAX: usize = 5;

/// Counts a soak's stored failures by cause and rejects those over the limits.
#[derive(Debug, Default)]
pub struct FailureQuota {
    stored: Mutex<BTreeMap<String, usize>>,
}

impl FailureQuota {
    /// Creates the quota for a resumed soak. `stored` lists the causes of the failures that are already stored.
    pub fn with_stored<'a>(stored: impl IntoIterator<Item = &'a str>) -> Self {
        let mut counts = BTreeMap::new();
        for cause in stored {
            *counts.entry(cause.to_owned()).or_insert(0) += 1;
        }
        Self { stored: Mutex::new(counts) }
    }

    /// Reserves a slot for storing a failure with this cause. Returns false if the quota is used up.
    pub fn grant(&self, cause: &str) -> bool {
        let mut stored = self.stored.lock().unwrap_or_else(PoisonError::into_inner);
        if stored.values().sum::<usize>() >= FAILURES_MAX {
            return false;
        }
        let count = stored.entry(cause.to_owned()).or_insert(0);
        let has_room = *count < FAILURES_PER_CAUSE_MAX;
        *count += usize::from(has_room);
        has_room
    }

    /// Like `grant`, for a failure that gets a diagnosis. It may be a new bug, so mere examples cannot crowd it out.
    pub fn grant_to_diagnosed(&self, cause: &str) -> bool {
        let mut stored = self.stored.lock().unwrap_or_else(PoisonError::into_inner);
        let has_room = stored.values().sum::<usize>() < 2 * FAILURES_MAX;
        *stored.entry(cause.to_owned()).or_insert(0) += usize::from(has_room);
        has_room
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_cause_leaves_room_for_rare_ones() {
        let quota = FailureQuota::with_stored(["often", "often"]);
        let granted = (0..100).filter(|_| quota.grant("often")).count();
        assert_eq!(granted, FAILURES_PER_CAUSE_MAX - 2);
        assert!(quota.grant("rare"));
        let more = (0..100).filter(|number| quota.grant(&number.to_string())).count();
        assert_eq!(more, FAILURES_MAX - FAILURES_PER_CAUSE_MAX - 1);
        assert_eq!((0..100).filter(|_| quota.grant_to_diagnosed("often")).count(), FAILURES_MAX);
    }
}
