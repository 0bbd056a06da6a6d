//! Tests that guided plans aim at every step of a protocol, and find a bug.

use std::collections::BTreeSet;

use squall_engine::nemesis::{Mode, Target, TopologySpec};

use super::*;
use crate::test_experiments::experiment;

/// The flags of a small experiment.
pub(crate) const SMALL: &str = "--nodes 3 --clients 3 --duration 800ms --simulator event-loop";

#[test]
fn guided_and_unguided_searches_find_an_easy_bug() {
    let experiment = experiment(&format!("{SMALL} --bug no-deduplication"));
    for is_guided in [false, true] {
        assert!(runs_to_find(&experiment, 0, 200, is_guided).is_some(), "guided: {is_guided}");
    }
}

#[test]
fn faults_fall_on_every_step_of_the_protocol_before_any_step_gets_a_second_one() {
    for mode in [Mode::Single, Mode::Paxos, Mode::PrimaryBackup, Mode::Sharded] {
        let topology = TopologySpec { mode, ..experiment(SMALL).spec(1).config.topology() };
        let mut fault_targets = targeting::FaultTargets::new(&topology);
        let mut draw = Decide::new(1).at("aims", &[]);
        let mut events: BTreeSet<&str> =
            squall_engine::nemesis::model::protocol_events(mode).iter().map(|(event, _)| *event).collect();
        events.insert("booted");
        let (mut pairs, mut others) = (0, 0);
        for _ in 0..4 {
            let mut steps = BTreeSet::new();
            for _ in 0..events.len() * 3 {
                let faults = fault_targets.faults(&topology, &mut draw);
                let in_time = |fault: &PlannedFaultSpec| fault.at_ms + fault.for_ms <= topology.horizon_ms;
                assert!(!faults.is_empty() && faults.iter().all(in_time), "{faults:?}");
                let is_other = |fault: &PlannedFaultSpec| {
                    fault.fault.targets().iter().any(|target| *target != Target::Actor)
                };
                others += u32::from(faults.iter().any(is_other));
                if let [lost, crash] = &faults[..] {
                    let nth = |fault: &PlannedFaultSpec| fault.on.as_ref().map_or(0, |trigger| trigger.nth);
                    assert_eq!((lost.fault.name(), crash.fault.name()), ("loss", "crash"));
                    assert!(nth(lost) < nth(crash), "messages are lost before the crash: {faults:?}");
                    pairs += 1;
                }
                let on = faults.into_iter().map(|fault| fault.on.expect("the fault has a trigger"));
                steps.extend(on.map(|trigger| (trigger.event.to_string(), trigger.moment)));
            }
            assert_eq!(steps.len(), events.len() * 3, "each once");
            assert!(events.iter().all(|event| steps.iter().any(|(targeted, _)| targeted == event)));
        }
        assert!(pairs > 0, "{mode:?}: no server crashes while it sends");
        assert_eq!(
            others > 0,
            mode == Mode::Sharded,
            "{mode:?}: other servers are struck in sharded clusters only"
        );
    }
}
