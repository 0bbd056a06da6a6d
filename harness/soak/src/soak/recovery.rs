//! Aggregates recovery times by fault family across runs.
//!
//! `trial/recovery.rs` defines and measures a recovery. A recovery counts toward every family whose faults were active
//! before it. One that the next fault interrupts is counted, but its missing times are not estimated.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_engine::trial::Recovery;

use super::distribution::{Distribution, Percentiles};

/// Accumulates recovery times by fault family.
#[derive(Clone, Debug, Default)]
pub(super) struct RecoveryTally {
    families: BTreeMap<String, FamilyRecoveries>,
}

#[derive(Clone, Debug, Default)]
struct FamilyRecoveries {
    count: u64,
    interrupted: u64,
    first_us: Distribution,
    full_us: Distribution,
}

/// Recovery statistics for one fault family, across runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryLine {
    /// The number of recovery periods after faults of this family.
    pub healings: u64,
    /// The number of recoveries cut short by another fault or the end of the run before service was fully restored.
    pub interrupted: u64,
    /// The time from the end of the faults to the first successful operation, in milliseconds.
    pub first_ms: Percentiles,
    /// The time from the end of the faults until every active client completed an operation successfully, in
    /// milliseconds.
    pub full_ms: Percentiles,
}

impl RecoveryTally {
    pub(super) fn add(&mut self, recoveries: &[Recovery]) {
        for recovery in recoveries {
            for family in &recovery.families {
                let healings = self.families.entry(family.name().to_owned()).or_default();
                healings.count += 1;
                healings.interrupted += u64::from(recovery.full_us.is_none());
                recovery.first_us.into_iter().for_each(|us| healings.first_us.add(us));
                recovery.full_us.into_iter().for_each(|us| healings.full_us.add(us));
            }
        }
    }

    /// Returns the recovery statistics, keyed by family name.
    pub(super) fn lines(&self) -> BTreeMap<String, RecoveryLine> {
        let line = |healings: &FamilyRecoveries| RecoveryLine {
            healings: healings.count,
            interrupted: healings.interrupted,
            first_ms: healings.first_us.percentiles().us_to_ms(),
            full_ms: healings.full_us.percentiles().us_to_ms(),
        };
        self.families.iter().map(|(family, healings)| (family.clone(), line(healings))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall_engine::nemesis::Family;

    #[test]
    fn a_recovery_counts_for_every_family_and_missing_times_are_left_out() {
        let healing = |families: &[Family], first_us, full_us| Recovery {
            families: families.iter().copied().collect(),
            healed_us: 1,
            first_us,
            full_us,
        };
        let mut tally = RecoveryTally::default();
        tally.add(&[
            healing(&[Family::Disk, Family::Link], Some(3_000), Some(9_000)),
            healing(&[Family::Link], Some(5_000), None),
        ]);
        let lines = tally.lines();
        assert_eq!((lines["disk"].healings, lines["disk"].interrupted, lines["disk"].full_ms.max), (1, 0, 9));
        assert_eq!(
            (lines["link"].healings, lines["link"].interrupted, lines["link"].first_ms.max),
            (2, 1, 5)
        );
    }
}
