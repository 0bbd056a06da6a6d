//! The conditions that seeds get by their number.

use super::*;

#[test]
fn faults_on_streams_change_nothing_but_their_own_seeds() {
    for (nodes, failover) in [(1, Failover::Never), (3, Failover::AfterMs(300))] {
        let [with, without] =
            ["all", "all,-slice,-bandwidth"].map(|text| plans(&settings(nodes, text), failover, 40));
        let counts = ["slice", "bandwidth"].map(|name| count(&with, |planned| planned.fault.name() == name));
        assert_eq!(counts, [4, 2]);
        assert_eq!(with.iter().zip(&without).filter(|(one, other)| one != other).count(), 6);
        assert!(with.iter().zip(&without).all(|(one, other)| one.script == other.script));
    }
}

/// Returns the longest period of a plan in which no operation is due and no fault is active, in milliseconds.
fn longest_rest(plan: &RunSpec) -> Range<u64> {
    let mut busy: Vec<_> = plan.faults.iter().map(|planned| (planned.at_ms, planned.end_ms())).collect();
    for script in &plan.script {
        let mut due_ms = 0;
        busy.extend(script.steps.iter().map(|scripted| {
            due_ms += u64::from(scripted.pause_ms);
            (due_ms, due_ms)
        }));
    }
    busy.sort_unstable();
    let (mut longest, mut free_ms) = (0..0, 0);
    for (from_ms, to_ms) in busy {
        if from_ms.saturating_sub(free_ms) > longest.end - longest.start {
            longest = free_ms..from_ms;
        }
        free_ms = free_ms.max(to_ms);
    }
    longest
}

#[test]
fn idle_time_is_free_of_operations_and_faults_and_is_as_long_as_the_cluster_can_afford() {
    let facts = SystemFacts { can_age: false, boot_targets: 0..0, ..facts() };
    for (nodes, failover, stops, longest_ms) in
        [(1, Failover::Never, 0, 40_000..63_000), (3, Failover::AfterMs(300), 9_000, 3_000..7_000)]
    {
        let mut cluster = Calibrated::new(&settings(nodes, "all"), failover, facts.clone());
        cluster.survey.usage = Some(costs::Usage { stops, operations: 0, simulated_ms: 1_000 });
        let mut rests_ms = Vec::new();
        for number in (14..600).step_by(20) {
            let (seed, outline, _) = servers::Generator::new(&cluster).outline(number);
            let idle = outline.episodes.iter().take_while(|episode| episode.activity == Activity::Idle);
            let end_ms: u64 = idle.map(|episode| episode.length_ms).sum();
            let mut plan = servers::Cluster::compile(&cluster, &seed, &outline);
            plan.faults.retain(|planned| planned.at_ms < end_ms);
            for script in &mut plan.script {
                let mut due_ms = 0;
                script.steps.retain(|scripted| {
                    due_ms += u64::from(scripted.pause_ms);
                    due_ms < end_ms
                });
            }
            let rest = longest_rest(&plan);
            let last = plan.faults.last().expect("a restart");
            assert!(last.at_ms > rest.end && ["crash", "stop"].contains(&last.fault.name()), "seed {number}");
            rests_ms.push(rest.end - rest.start);
        }
        rests_ms.sort_unstable();
        assert!(rests_ms[0] >= 2_000 && longest_ms.contains(rests_ms.last().unwrap()), "{rests_ms:?}");
    }
}

#[test]
fn every_aged_seed_waits_for_the_same_number_of_seeds() {
    let cluster = Calibrated::new(&settings(3, "all"), Failover::AfterMs(300), facts());
    let generator = servers::Generator::new(&cluster);
    let is_aged = |number: &u64| generator.outline(*number).2.load.is_some();
    let first = (0..1_000).find(is_aged).unwrap();
    let later = 5_000..5_020;
    assert!(first > 1 && later.clone().any(|number| is_aged(&number)), "{first}");
    for number in later {
        assert_eq!(servers::seeds_before_aging(&cluster, number), is_aged(&number).then_some(3 * first));
    }
}
