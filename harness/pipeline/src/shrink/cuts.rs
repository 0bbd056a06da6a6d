//! Treats links that are cut at the same moment as one partition.
//!
//! A plan may describe a partition as one fault per direction of a link. Together they are one event, so removing them
//! one by one wastes runs, and listing them one by one hides which server was cut off.

use std::collections::BTreeSet;
use std::ops::Range;

use squall_checker::SharedSort;
use squall_engine::nemesis::{
    ClientSide, FaultSpec, LinkFaultSpec, Links, PartitionFaultSpec, PlannedFaultSpec, Target,
};
use squall_engine::trial::RunSpec;
use squall_workloads::decide::PPM_ALWAYS;

use super::edits::edited;

/// The number of partitions to try in place of one group of cuts.
const PARTITIONS_MAX: usize = 2;

/// Directions of links, as the indexes of the sending and the receiving server.
type Cuts = BTreeSet<(u32, u32)>;

/// Returns the direction of a link in which a fault drops every message.
fn cut_by(planned: &PlannedFaultSpec) -> Option<(u32, u32)> {
    match &planned.fault {
        FaultSpec::Link(LinkFaultSpec::Loss {
            links: Links::Between { from: Target::Server(from), to: Target::Server(to) },
            ppm: PPM_ALWAYS,
            kinds,
        }) if kinds.is_empty() => Some((*from, *to)),
        _ => None,
    }
}

/// Groups the indexes of a plan's faults: cuts with the same start and end go together, and other faults stay alone.
pub(super) fn groups(plan: &RunSpec) -> Vec<Vec<usize>> {
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for (index, own) in plan.faults.iter().enumerate() {
        let is_together = |other: &PlannedFaultSpec| {
            cut_by(own).and(cut_by(other)).is_some()
                && (own.at_ms, own.for_ms, &own.on) == (other.at_ms, other.for_ms, &other.on)
        };
        match groups.iter_mut().find(|group| is_together(&plan.faults[group[0]])) {
            Some(group) => group.push(index),
            None => groups.push(vec![index]),
        }
    }
    groups
}

/// Removes a range of [`groups`].
pub(super) fn without_groups(plan: &RunSpec, range: Range<usize>) -> RunSpec {
    without(plan, &groups(plan)[range].concat())
}

fn without(plan: &RunSpec, indexes: &[usize]) -> RunSpec {
    let kept = plan.faults.iter().enumerate().filter(|(index, _)| !indexes.contains(index));
    edited(plan, |plan| plan.faults = kept.map(|(_, planned)| planned.clone()).collect())
}

/// Returns plans in which one partition replaces a group of cuts.
pub(super) fn with_a_partition(plan: &RunSpec) -> Vec<RunSpec> {
    let mut plans = Vec::new();
    for group in groups(plan).into_iter().filter(|group| group.len() > 1) {
        let cuts = group.iter().filter_map(|index| cut_by(&plan.faults[*index])).collect();
        for partition in nearest_partitions(&cuts, plan.config.nodes) {
            let mut merged = without(plan, &group[1..]);
            merged.faults[group[0]].fault = partition.into();
            plans.push(merged);
        }
    }
    plans
}

/// Returns the partitions that differ from `cuts` in the fewest directions of links.
fn nearest_partitions(cuts: &Cuts, servers: u32) -> Vec<PartitionFaultSpec> {
    let (clients, mut all, mut splits) = (ClientSide::ReachAll, Vec::new(), Vec::new());
    let between = |from: &[u32], to: &[u32]| -> Cuts {
        from.iter().flat_map(|from| to.iter().map(|to| (*from, *to))).collect()
    };
    let both_ways = |left: &[u32], right: &[u32]| &between(left, right) | &between(right, left);
    let touched: BTreeSet<u32> = cuts.iter().flat_map(|(from, to)| [*from, *to]).collect();
    for &server in &touched {
        let (target, others): (_, Vec<_>) =
            (Target::Server(server), (0..servers).filter(|other| *other != server).collect());
        all.push((both_ways(&[server], &others), PartitionFaultSpec::Isolate { target, clients }));
        all.push((between(&[server], &others), PartitionFaultSpec::Mute { target, clients }));
        all.push((between(&others, &[server]), PartitionFaultSpec::Deaf { target, clients }));
        // One side has the servers that this one has lost, and the other has those that have lost all of them.
        let is_cut = |one: u32, other: u32| cuts.contains(&(one, other)) || cuts.contains(&(other, one));
        let right: Vec<u32> = others.into_iter().filter(|other| is_cut(server, *other)).collect();
        let left: Vec<u32> =
            touched.iter().copied().filter(|one| right.iter().all(|other| is_cut(*one, *other))).collect();
        let targets = |side: &[u32]| side.iter().copied().map(Target::Server).collect();
        let split = PartitionFaultSpec::Split { left: targets(&left), right: targets(&right), clients };
        splits.push((both_ways(&left, &right), split));
    }
    // A split that isolates one server is harder to read than the isolation.
    all.extend(splits);
    let mut seen = BTreeSet::new();
    all.retain(|(own, _)| seen.insert(own.clone()));
    all.sort_shared_by_key(|(own, _)| own.symmetric_difference(cuts).count());
    all.into_iter().take(PARTITIONS_MAX).map(|(_, partition)| partition).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nearest(cuts: &[(u32, u32)], servers: u32) -> PartitionFaultSpec {
        nearest_partitions(&cuts.iter().copied().collect(), servers).remove(0)
    }

    #[test]
    fn cuts_become_the_partition_that_blocks_the_same_links() {
        let (target, clients) = (Target::Server(1), ClientSide::ReachAll);
        assert_eq!(nearest(&[(1, 0), (1, 2)], 3), PartitionFaultSpec::Mute { target, clients });
        assert_eq!(nearest(&[(0, 1), (2, 1)], 3), PartitionFaultSpec::Deaf { target, clients });
        assert_eq!(
            nearest(&[(0, 1), (1, 0), (1, 2), (2, 1)], 3),
            PartitionFaultSpec::Isolate { target, clients }
        );
        let (left, right) = (vec![Target::Server(0)], vec![Target::Server(2)]);
        assert_eq!(nearest(&[(0, 2), (2, 0)], 3), PartitionFaultSpec::Split { left, right, clients });
    }
}
