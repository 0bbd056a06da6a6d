//! The outages in spite of which a plan requires writes, as the cluster file declares them or calibration has shown.

use squall_engine::trial::ToleratedOutages;

use super::seed::Seed;
use super::system_facts::{Redundancy, SystemFacts};
use super::weights;

/// Returns the outages that the cluster must tolerate, and how many servers may be down at once.
pub(super) fn redundancy(seed: &Seed<'_>) -> (Redundancy, u32) {
    let Some((servers, count)) = seed.facts.may_be_down.clone() else {
        return (seed.measurements.redundancy(), 1);
    };
    let is_any_one = count == 1 && servers.len() == seed.servers() as usize;
    if is_any_one && seed.chooses_size() && seed.measurements.redundancy() == Redundancy::Quorums {
        return (Redundancy::Quorums, 1);
    }
    (Redundancy::Without(servers), count)
}

/// Returns true if seeds like this one require a write during an outage, provided that the cluster tolerates one.
pub(super) fn is_checked(seed: &Seed<'_>) -> bool {
    let is_wanted = match &seed.facts.may_be_down {
        Some((_, count)) => *count > 0,
        None => seed.chooses_size() && seed.servers() > 1,
    };
    seed.facts.has_common_ending && seed.allows("crash") && is_wanted
}

/// Returns the outages of a seed's chaos phase that are checked.
///
/// Calibration shows of a cluster without quorums only that it spares a server once all have caught up, which no run can
/// tell before its ending.
pub(super) fn of_seed(seed: &Seed<'_>) -> Option<ToleratedOutages> {
    if !["crash", "pause", "isolate"].into_iter().any(|name| seed.allows(name)) {
        return None;
    }
    let patience_ms = (weights::PATIENCE_FAILOVERS * seed.failover_ms).max(weights::PATIENCE_MS_MIN);
    if is_checked(seed) && redundancy(seed).0 == Redundancy::Quorums {
        let servers = bits(0..seed.servers());
        return Some(ToleratedOutages { servers, count: 1, has_quorums: true, patience_ms });
    }
    Some(ToleratedOutages { patience_ms, ..declared(seed.facts)? })
}

/// Returns the outages that the cluster file declares, if the workload can check them.
pub(crate) fn declared(facts: &SystemFacts) -> Option<ToleratedOutages> {
    let (servers, count) = facts.may_be_down.clone()?;
    (facts.has_common_ending && count > 0).then(|| ToleratedOutages {
        servers: bits(servers),
        count,
        has_quorums: false,
        patience_ms: weights::PATIENCE_MS_MIN,
    })
}

fn bits(servers: impl IntoIterator<Item = u32>) -> u64 {
    servers.into_iter().filter_map(|server| 1_u64.checked_shl(server)).sum()
}
