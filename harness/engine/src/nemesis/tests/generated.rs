//! Properties of generated plans, over many keys and topologies.

use std::collections::BTreeMap;

use squall_workloads::decide::Decide;

use super::*;
use crate::nemesis::budget::time_without_service_ms;
use crate::nemesis::catalogue::CATALOGUE;

const SEEDS: u64 = 2_000;

fn topologies() -> Vec<TopologySpec> {
    vec![
        topology(Mode::Single, 1, 1, 10_000),
        topology(Mode::Single, 1, 8, 3_000),
        topology(Mode::Paxos, 1, 2, 5_000),
        topology(Mode::Paxos, 2, 3, 10_000),
        topology(Mode::Paxos, 3, 8, 10_000),
        topology(Mode::Paxos, 4, 5, 2_000),
        topology(Mode::Paxos, 5, 8, 10_000),
        topology(Mode::Paxos, 7, 20, 60_000),
        topology(Mode::Paxos, 5, 8, 200),
        topology(Mode::Sharded, 7, 10, 10_000),
        topology(Mode::Sharded, 3, 2, 2_000),
    ]
}

fn plan(text: &str, seed: u64, topology: &TopologySpec) -> Vec<PlannedFaultSpec> {
    let selection: FaultSelection = text.parse().expect("the selection is known");
    generate_fault_plan(&selection, &Decide::new(seed), topology)
}

fn ten_seconds() -> TopologySpec {
    topology(Mode::Paxos, 5, 8, 10_000)
}

/// Returns true if the fault is outside the mode's fault model.
fn is_outside(fault: &FaultSpec, topology: &TopologySpec) -> bool {
    let guarantees = topology.guarantees();
    matches!(fault.definition().tolerance(guarantees), Tolerance::Never(_))
}

#[test]
fn plans_of_all_are_valid_effective_and_spare_the_service() {
    for topology in topologies() {
        for seed in 0..SEEDS / 4 {
            let faults = plan("all", seed, &topology);
            assert_eq!(check_plan(&faults, &topology), Ok(()), "seed {seed}");
            let acts = |planned: &PlannedFaultSpec| planned.fault.definition().can_act(topology.mode);
            assert!(faults.iter().any(acts), "seed {seed} of {topology:?} cannot act");
            let most = (topology.horizon_ms * 15 / 10_000).max(1) as usize + 1;
            assert!(faults.len() <= most, "seed {seed}: {} faults", faults.len());
            assert!(
                time_without_service_ms(&faults, &topology) * 10 <= topology.horizon_ms * 6,
                "seed {seed}"
            );
            assert!(faults.is_sorted_by_key(|planned| planned.at_ms));
            assert!(
                !faults.iter().any(|planned| is_outside(&planned.fault, &topology)),
                "seed {seed} leaves the model"
            );
        }
    }
}

#[test]
fn the_service_is_spared_also_by_the_naive_count() {
    // Cross-check the interval sweep with a naive per-millisecond count, using the simplest definition of "stopped".
    let topology = ten_seconds();
    for seed in 0..SEEDS {
        let faults = plan("all", seed, &topology);
        let stops = |planned: &PlannedFaultSpec, now_ms: u64| {
            (planned.at_ms..planned.end_ms()).contains(&now_ms)
                && matches!(
                    planned.fault.name(),
                    "crash"
                        | "crash-all"
                        | "crash-loop"
                        | "rolling-restart"
                        | "pause"
                        | "disk-full"
                        | "swizzle"
                )
        };
        let stopped =
            (0..10_000).filter(|now_ms| faults.iter().any(|planned| stops(planned, *now_ms))).count();
        assert!(stopped <= 6_000, "seed {seed}: {stopped} ms");
        assert!(stopped as u64 <= time_without_service_ms(&faults, &topology), "seed {seed}");
    }
}

fn of_a_user() -> TopologySpec {
    TopologySpec { system: &crate::systems::SANS_IO, ..topology(Mode::Paxos, 3, 10, 10_000) }
}

#[test]
fn users_nodes_lose_their_leader_in_the_end_for_longer_than_an_election() {
    for (recovery_ms, least_ms) in [(2_000, 800), (6_000, 2_400)] {
        for seed in 0..200 {
            let takes_leader = |planned: &PlannedFaultSpec| {
                planned.end_ms() == 10_000
                    && planned.for_ms >= least_ms
                    && planned.fault.targets() == [Target::Leader]
            };
            assert!(
                plan("all", seed, &TopologySpec { recovery_ms, ..of_a_user() }).iter().any(takes_leader),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn users_nodes_lose_synced_records_only_if_they_tolerate_it() {
    let corruption = |survives| {
        let topology = TopologySpec { survives, ..of_a_user() };
        assert!(!FaultSelection::ALL.leaves_model(&topology));
        let names =
            (0..300).flat_map(|seed| plan("all", seed, &topology)).map(|planned| planned.fault.name());
        let names: Vec<&str> = names.collect();
        let rare = ["wipe", "bit-flip", "truncate", "lying-sync", "filter"];
        rare.into_iter().filter(|name| names.contains(name)).collect::<Vec<_>>()
    };
    assert_eq!(corruption(ToleratedCorruption::default()), [""; 0]);
    for name in ["wipe", "bit-flip", "lying-sync"] {
        assert_eq!(corruption(name.parse().expect("known")), [name]);
    }
    let error = "wipe, crash".parse::<ToleratedCorruption>().expect_err("every system must survive a crash");
    assert_eq!(error, "\"crash\" is not a fault that corrupts a disk: use lying-sync, bit-flip or wipe");
}

#[test]
fn servers_get_the_disk_faults_that_they_must_survive() {
    for servers in [1, 3] {
        let topology =
            TopologySpec { system: &crate::systems::SERVERS, ..topology(Mode::Paxos, servers, 10, 10_000) };
        let faults: Vec<PlannedFaultSpec> = (0..200).flat_map(|seed| plan("all", seed, &topology)).collect();
        let has = |name| faults.iter().any(|planned| planned.fault.name() == name);
        assert!(["slow-sync", "failed-sync", "disk-full", "torn-write"].into_iter().all(has));
        assert!(!["wipe", "bit-flip", "lying-sync", "truncate"].into_iter().any(has));
        assert!(
            (0..50)
                .flat_map(|seed| plan("partition,pause", seed, &topology))
                .all(|planned| planned.on.is_none())
        );
    }
}

#[test]
fn programs_have_no_roles_and_crash_only_if_a_user_selects_that() {
    for servers in [1, 2, 3, 5] {
        let topology =
            TopologySpec { system: &crate::systems::MAELSTROM, ..topology(Mode::Paxos, servers, 10, 10_000) };
        for seed in 0..300 {
            let faults = plan("all", seed, &topology);
            let has_role = |planned: &PlannedFaultSpec| {
                planned.fault.targets().iter().any(|target| !matches!(target, Target::Server(_)))
            };
            assert!(
                !faults.iter().any(|planned| has_role(planned) || planned.fault.restarts_servers()),
                "{faults:?}"
            );
        }
        let crashes = plan("crash", 1, &topology);
        assert!(crashes.iter().all(|planned| planned.fault.restarts_servers()) && !crashes.is_empty());
    }
}

#[test]
fn the_same_key_gives_the_same_plan_and_another_one_another() {
    let topology = ten_seconds();
    let plans: Vec<Vec<PlannedFaultSpec>> = (0..200).map(|seed| plan("all", seed, &topology)).collect();
    for (seed, first) in (0..).zip(&plans) {
        assert_eq!(plan("all", seed, &topology), *first);
    }
    let mut texts: Vec<String> = plans.iter().map(|plan| format!("{plan:?}")).collect();
    texts.sort_unstable();
    texts.dedup();
    assert_eq!(texts.len(), 200);
}

#[test]
fn a_selection_is_respected_and_never_empty() {
    for topology in topologies() {
        for kind in CATALOGUE.iter().filter(|kind| kind.fits(&topology)) {
            for seed in 0..20 {
                let faults = plan(kind.name, seed, &topology);
                assert!(!faults.is_empty(), "{} on {topology:?}, seed {seed}", kind.name);
                assert!(
                    faults.iter().all(|planned| planned.fault.name() == kind.fault.name()),
                    "{}",
                    kind.name
                );
            }
        }
        for seed in 0..100 {
            let faults = plan("partition,crash", seed, &topology);
            assert!(!faults.is_empty());
            let is_selected =
                |fault: &FaultSpec| fault.family() == Family::Partition || fault.name() == "crash";
            assert!(faults.iter().all(|planned| is_selected(&planned.fault)));
        }
        assert_eq!(plan("none", 1, &topology), []);
    }
}

#[test]
fn every_kind_and_every_shape_of_seed_occurs() {
    let topology = ten_seconds();
    let mut seen = std::collections::BTreeSet::new();
    let (mut without_crashes, mut only_disk, mut stable, mut leader, mut quiet) = (0, 0, 0, 0, 0);
    let mut counts = Vec::new();
    for seed in 0..SEEDS {
        let faults = plan("all", seed, &topology);
        seen.extend(faults.iter().map(|planned| planned.fault.name()));
        counts.push(faults.len());
        let crashes = |planned: &PlannedFaultSpec| planned.fault.name().contains("crash");
        without_crashes += u64::from(!faults.iter().any(crashes));
        only_disk += u64::from(faults.iter().all(|planned| planned.fault.family() == Family::Disk));
        stable += u64::from(faults.iter().any(|planned| planned.for_ms == topology.horizon_ms));
        leader += u64::from(faults.iter().any(|planned| planned.fault.targets().contains(&Target::Leader)));
        quiet += u64::from(longest_fault_free_ms(&faults) >= 3_000);
    }
    // A hold occurs only if it is asked for by name.
    assert!(!seen.contains("hold"));
    seen.extend(plan("hold", 0, &topology).iter().map(|planned| planned.fault.name()));
    for kind in CATALOGUE
        .iter()
        .filter(|kind| !is_outside(&kind.fault, &topology))
        .filter(|kind| kind.fits(&topology))
    {
        assert!(seen.contains(kind.fault.name()), "{} never occurs", kind.name);
    }
    counts.sort_unstable();
    let tenth = SEEDS / 10;
    assert!(counts[0] >= 1 && counts[counts.len() - 1] <= 15, "{counts:?}");
    assert!((3..=8).contains(&counts[counts.len() / 2]), "median {}", counts[counts.len() / 2]);
    assert!(without_crashes > tenth && stable > tenth && quiet > tenth, "{without_crashes} {stable} {quiet}");
    assert!(leader > SEEDS / 2, "{leader} of {SEEDS} seeds aim at the leader");
    assert!(only_disk > SEEDS / 50, "{only_disk} of {SEEDS} seeds have nothing but disk faults");
}

fn longest_fault_free_ms(faults: &[PlannedFaultSpec]) -> u64 {
    let mut longest_ms = 0;
    let mut free_from_ms = 0;
    for planned in faults {
        longest_ms = longest_ms.max(planned.at_ms.saturating_sub(free_from_ms));
        free_from_ms = free_from_ms.max(planned.end_ms());
    }
    longest_ms.max(10_000_u64.saturating_sub(free_from_ms))
}

#[test]
fn what_is_total_is_never_stable() {
    for topology in topologies() {
        for seed in 0..SEEDS / 4 {
            for planned in plan("all", seed, &topology) {
                let is_total = matches!(planned.fault.name(), "disk-full" | "crash-loop" | "crash-all")
                    || matches!(&planned.fault, FaultSpec::Partition(PartitionFaultSpec::ClientCut { clients, .. }) if clients.is_empty());
                let most_ms = (topology.horizon_ms / 2).min(1_200);
                assert!(!is_total || planned.for_ms <= most_ms, "seed {seed}: {planned}");
            }
        }
    }
}

#[test]
fn what_is_only_named_runs_only_when_named() {
    let topology = topology(Mode::Single, 1, 3, 10_000);
    for name in ["wipe", "bit-flip", "lying-sync", "truncate"] {
        let named: FaultSelection = name.parse().expect("the fault is known");
        assert!(named.leaves_model(&topology));
        assert!((0..300).all(|seed| {
            plan("all", seed, &topology)
                .iter()
                .chain(&plan("disk", seed, &topology))
                .all(|planned| planned.fault.name() != name)
        }));
    }
    let paxos = ten_seconds();
    assert!(!"wipe,bit-flip".parse::<FaultSelection>().expect("known").leaves_model(&paxos));
    assert!("lying-sync".parse::<FaultSelection>().expect("known").leaves_model(&paxos));
    assert!(!"all".parse::<FaultSelection>().expect("known").leaves_model(&paxos));
}

#[test]
fn selections_are_read_written_and_explained() {
    for text in ["none", "all", "partition", "partition,process,wipe", "clock-jump"] {
        let selection: FaultSelection = text.parse().expect("the selection is known");
        assert_eq!(selection.to_string(), text);
    }
    let spaced: FaultSelection = " wipe , partition,wipe, ".parse().expect("spaces and repetitions are fine");
    assert_eq!(spaced.to_string(), "partition,wipe");
    let error = |text: &str| text.parse::<FaultSelection>().expect_err("it means nothing").to_string();
    assert_eq!(error(""), "no fault specified: use none, all, or a list such as partition,crash");
    assert_eq!(error("all,wipe"), "in --nemesis, all cannot be combined with other faults");
    assert_eq!(
        error("partitoin"),
        "unknown fault \"partitoin\"; did you mean partition? `squall list faults` shows all faults"
    );
    assert_eq!(error("xyzzyx"), "unknown fault \"xyzzyx\"; `squall list faults` shows all faults");
    let alone = topology(Mode::Single, 1, 1, 1_000);
    let ring: FaultSelection = "ring".parse().expect("known");
    assert_eq!(
        ring.check(&alone).expect_err("a ring needs four").to_string(),
        "no fault in `ring` applies to this system (mode: single, servers: 1); choose other faults"
    );
}

#[test]
fn the_list_has_every_name_once() {
    let mut names: Vec<&str> = list().iter().map(|(name, _)| *name).collect();
    assert_eq!(names.len(), CATALOGUE.len() + Family::ALL.len());
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), CATALOGUE.len() + Family::ALL.len());
    let lines: Vec<String> = list().iter().map(|(name, summary)| format!("{name:18} {summary}")).collect();
    insta::assert_snapshot!("list", lines.join("\n"));
}

#[test]
fn a_generated_plan_runs_to_its_end() {
    let topology = ten_seconds();
    for seed in 0..300 {
        let faults = plan("all", seed, &topology);
        let mut mock = mock::Mock::new(5, 8);
        let mut nemesis = Interpreter::new(faults, Limits::inside(Mode::Paxos));
        for now_ms in 0..=10_000 {
            nemesis.tick(now_ms, &mut mock);
            mock.leader = Some((now_ms / 700 % 5) as usize);
        }
        nemesis.heal_all(&mut mock);
        assert!(mock.is_healed() && !nemesis.outside_model(), "seed {seed}");
    }
}

#[test]
fn no_pattern_is_too_rare() {
    // A bug that only one pattern exposes must be found in a soak of a few hundred seeds.
    let topology = ten_seconds();
    let mut counts: BTreeMap<&str, u64> =
        crate::nemesis::patterns::PATTERNS.iter().map(|pattern| (pattern.name, 0)).collect();
    for seed in 0..SEEDS {
        for name in generate::patterns_of(&FaultSelection::ALL, &Decide::new(seed), &topology) {
            *counts.get_mut(name).expect("the pattern is known") += 1;
        }
    }
    assert!(counts.values().all(|count| *count >= SEEDS / 50), "{counts:?}");
}

#[test]
fn most_seeds_leave_most_of_the_time_for_work() {
    let topology = ten_seconds();
    let mut costs_ms: Vec<u64> = (0..SEEDS)
        .map(|seed| {
            plan("all", seed, &topology).iter().map(|planned| budget::cost_ms(planned, &topology)).sum()
        })
        .collect();
    costs_ms.sort_unstable();
    let median_ms = costs_ms[costs_ms.len() / 2];
    // Losing three eighths of the run time leaves 500 of 800 operations.
    assert!((1_000..=3_750).contains(&median_ms), "the median plan costs {median_ms} ms of 10,000");
}

/// Only sharded clusters are reconfigured, and every kind of change occurs.
#[test]
fn groups_come_and_go_and_shards_move() {
    let sharded = TopologySpec { mode: Mode::Sharded, servers: 7, ..ten_seconds() };
    let of_cluster = |planned: &PlannedFaultSpec| planned.fault.family() == Family::Cluster;
    let mut changes = Vec::new();
    for seed in 0..300 {
        assert!(!plan("all", seed, &ten_seconds()).iter().any(of_cluster));
        let planned = plan("all", seed, &sharded).into_iter().filter(of_cluster);
        changes.extend(planned.map(|planned| planned.fault));
    }
    let has = |requested: fn(&ClusterChange) -> bool| {
        changes.iter().any(|fault| matches!(fault, FaultSpec::Cluster(ClusterFaultSpec::Reconfigure { change }) if requested(change)))
    };
    assert!(has(|change| matches!(change, ClusterChange::Join(_))));
    assert!(has(|change| matches!(change, ClusterChange::Leave(_))));
    assert!(has(|change| matches!(change, ClusterChange::Move { .. })));
    assert!(changes.iter().any(
        |fault| matches!(fault, FaultSpec::Cluster(ClusterFaultSpec::Storm { changes }) if changes.len() > 1)
    ));
}

#[test]
fn some_seeds_have_triggers_and_every_plan_has_a_timed_fault() {
    let topology = ten_seconds();
    let (mut seeds, mut events, mut phases) = (0, BTreeMap::new(), BTreeMap::new());
    for seed in 0..SEEDS {
        let faults = plan("all", seed, &topology);
        let acts = |planned: &PlannedFaultSpec| {
            planned.on.is_none() && planned.fault.definition().can_act(topology.mode)
        };
        assert!(faults.iter().any(acts), "seed {seed}: an event may never come");
        let triggers: Vec<&TriggerSpec> = faults.iter().filter_map(|planned| planned.on.as_ref()).collect();
        seeds += u64::from(!triggers.is_empty());
        for trigger in triggers {
            *events.entry(trigger.event.to_string()).or_insert(0) += 1;
            *phases.entry(trigger.moment).or_insert(0) += 1;
        }
    }
    assert!((SEEDS / 5..SEEDS / 2).contains(&seeds), "{seeds} seeds of {SEEDS} have triggers");
    assert!(events.len() == 14 && phases.len() == 3, "{events:?} {phases:?}");
    assert!(events.values().chain(phases.values()).all(|count| *count >= 10), "{events:?} {phases:?}");
}
