//! The probabilities of all seed profiles and their variations.
//!
//! Each weight names a decision site. The name is hashed with the seed, so renaming a site changes the plans.

use squall_workloads::Decide;
use squall_workloads::decide::{Draw, PPM_ALWAYS};

// Profiles, in the order in which they are tried. Each weight applies to the seeds that no earlier profile took,
// and the remaining seeds are light-load.

/// A backlog seed can cost as much as twenty other seeds.
pub(super) const BACKLOG: Weight = percent(3, "servers.backlog");
pub(super) const FULL_LOAD: Weight = percent(8, "servers.heavy");
/// Used instead if the seed's faults need load.
pub(super) const LOAD_DEPENDENT_FULL_LOAD: Weight = percent(60, "servers.heavy");
pub(super) const LONG_OUTAGE: Weight = percent(20, "servers.long");
/// A second chance, if failover is too slow for the other profiles.
pub(super) const SLOW_LONG_OUTAGE: Weight = percent(25, "servers.further-long");
pub(super) const CORRUPTION: Weight = percent(60, "servers.damage");
pub(super) const QUORUM_HANDOVER: Weight = percent(25, "servers.relay");
pub(super) const FIRST_BOOT: Weight = percent(7, "servers.first-boot");
pub(super) const RETRY: Weight = percent(15, "servers.retry");
pub(super) const CONTENTION: Weight = percent(6, "servers.contention");
pub(super) const TRANSACTIONS_CONTENTION: Weight = percent(50, "servers.contention");
pub(super) const CRASH_POINT: Weight = percent(20, "servers.rare-work");
/// Used instead if the cluster has maintenance commands.
pub(super) const MAINTAINED_CRASH_POINT: Weight = percent(50, "servers.rare-work");

// Variations, which are sampled independently of each other.

/// Files written during boot survive a power loss. Losing them would mask all other bugs.
pub(super) const DURABLE_BOOT: Weight = percent(50, "servers.durable-boot");
/// In a seed with stalls, a stall can occur at any syscall.
pub(super) const STALLS_ANYWHERE: Weight = percent(25, "servers.anywhere");
pub(super) const WRITE_ONCE: Weight = percent(20, "servers.write-once");
/// Used instead if the seed has targeted crashes.
pub(super) const TARGETED_WRITE_ONCE: Weight = percent(80, "servers.write-once");
pub(super) const BURSTS: Weight = percent(25, "servers.bursts");
pub(super) const STRETCHED_FAULTS: Weight = percent(40, "servers.stretched");
pub(super) const LATE_RETURN: Weight = percent(12, "servers.late-return");
pub(super) const OPERATOR_ACTION: Weight = percent(40, "servers.action");
/// Maintenance tasks run although all seeds are full-load.
pub(super) const MAINTENANCE: Weight = percent(50, "servers.maintained");

/// The probability that a seed gets a profile or a variation.
#[derive(Clone, Copy)]
pub(super) struct Weight {
    ppm: u32,
    site: &'static str,
}

const fn percent(percent: u32, site: &'static str) -> Weight {
    assert!(percent <= 100, "a weight is a probability");
    Weight { ppm: percent * (PPM_ALWAYS / 100), site }
}

impl Weight {
    /// Decides whether a seed gets the feature. If so, returns the RNG for the feature's other choices.
    pub(super) fn sample(self, decide: &Decide) -> Option<Draw> {
        let mut draw = decide.at(self.site, &[]);
        draw.chance(self.ppm).then_some(draw)
    }
}
