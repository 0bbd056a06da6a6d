//! Tests the seeds in which one majority hands over to the next.

use super::*;

/// Returns the sets of nodes that are absent in the rounds of each handover among the first seeds.
fn handovers(cluster: &Calibrated, seeds: u64) -> Vec<Vec<BTreeSet<Target>>> {
    let generator = servers::Generator::new(cluster);
    let absent = |round: &Episode| round.causes.iter().flat_map(|cause| cause.fault.targets()).collect();
    let outlines = (0..seeds).map(|number| generator.outline(number).1);
    let rounds = outlines.map(|outline| {
        outline.episodes.iter().filter(|episode| episode.activity == Activity::Handover).map(absent).collect()
    });
    rounds.filter(|rounds: &Vec<_>| !rounds.is_empty()).collect()
}

#[test]
fn handovers_begin_among_the_first_seeds_and_each_minority_comes_from_the_last_majority() {
    for (nodes, minority) in [(2, 1), (3, 1), (4, 1), (5, 2), (7, 3)] {
        let cluster = Calibrated::new(&settings(nodes, "isolate,crash"), Failover::AfterMs(300), facts());
        assert!(!handovers(&cluster, 4).is_empty(), "{nodes}");
        for rounds in handovers(&cluster, 40) {
            assert!(rounds.len() > 8 && rounds.iter().all(|absent| absent.len() == minority), "{rounds:?}");
            assert!(rounds.windows(2).all(|pair| pair[0].is_disjoint(&pair[1])), "{rounds:?}");
        }
    }
    let without_spare = Calibrated::new(&settings(3, "all"), Failover::Never, facts());
    assert_eq!(handovers(&without_spare, 40).len(), 0);
}

#[test]
fn a_role_that_serves_no_clients_hands_over_too() {
    let roles = ["store", "store", "store", "proxy", "vote", "vote", "vote"].map(String::from).into();
    let facts = SystemFacts { monitors: 4, roles, ..facts() };
    let cluster = Calibrated::new(&settings(7, "isolate"), Failover::AfterMs(300), facts);
    let groups: BTreeSet<BTreeSet<_>> =
        handovers(&cluster, 40).into_iter().map(|rounds| rounds.into_iter().flatten().collect()).collect();
    assert_eq!(groups, [0..3, 4..7].map(|nodes| nodes.map(Target::Server).collect()).into());
}

#[test]
fn some_seeds_cut_off_several_leaders_in_a_row() {
    let all = plans(&settings(3, "isolate"), Failover::AfterMs(300), 40);
    let waits_for_third_election = |planned: &PlannedFaultSpec| {
        planned.on.as_ref().is_some_and(|on| on.event.name() == Some("leader-elected") && on.nth == 3)
    };
    assert!(count(&all, waits_for_third_election) > 3);
}
