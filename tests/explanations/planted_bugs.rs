//! Tests the explanations for planted bugs. Each bug has a stored failing plan.

use std::collections::BTreeSet;

use serde_json::Value;
use squall::explore::node::NodeId;
use squall_engine::trial::{EnabledBug, RunResult, RunSpec, Simulator};
use squall_pipeline::explanation::{find_explanation, run_events};
use squall_pipeline::report::{Shrinking, run_page};
use squall_pipeline::shrink::{Cause, ShrunkPlan, plan_size};
use squall_pipeline::store::spec_text;
use squall_report::{EventType, Explanation, Variations};
use squall_soak::mutants::planted_failures;

use crate::common::experiments::{Outcomes, experiment_of};
use crate::common::page::embedded;
use crate::common::readable::{assert_readable, flaws_of_words};

/// Runs a plan, and returns the recording of its failure and its explanation.
fn explained(plan: &RunSpec) -> (RunSpec, RunResult, Explanation) {
    let plan = plan.clone();
    let experiment = experiment_of(&plan).expect("a plan that can run");
    let mut outcome = experiment.with_simulator(Simulator::EventLoop).execute_traced(&plan);
    outcome.is_shrunk = true;
    let explanation = find_explanation(&plan.config, &outcome)
        .unwrap_or_else(|| panic!("{:?} does not fail", plan.config.bugs));
    crate::common::command::checked(explanation.to_string());
    (plan, outcome, explanation)
}

fn explanation(plan: &RunSpec) -> Explanation {
    explained(plan).2
}

/// Returns the plan of each bug that `squall list bugs NAME` shows.
fn first_plans() -> Vec<RunSpec> {
    let mut plans = planted_failures();
    plans.dedup_by(|later, first| later.config.bugs == first.config.bugs);
    assert_eq!(plans.len(), 88);
    plans
}

#[test]
fn explanations_read_well() {
    let mut all = String::new();
    for plan in first_plans() {
        let (bug, text) = (&plan.config.bugs[0].name, explanation(&plan).to_string());
        assert_readable(bug, &text);
        assert!(!text.contains("possibly unrelated"), "{bug}:\n{text}");
        all += &format!("# {bug}\n{text}\n\n");
    }
    insta::assert_snapshot!(all);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_pages_of_all_planted_bugs_read_well() {
    for plan in planted_failures() {
        let (spec, outcome, explanation) = explained(&plan);
        let (bug, steps) = (&plan.config.bugs[0].name, explanation.steps.clone());
        let page =
            embedded(&run_page(&spec, &outcome, Some(explanation), Shrinking::None, "squall replay", None));
        let header =
            ["title", "evidence", "cause"].map(|part| page[part].as_str().unwrap_or_default().to_owned());
        let lines: Vec<_> = header.into_iter().chain(steps.iter().map(ToString::to_string)).collect();
        assert_readable(bug, &lines.join("\n"));

        let list = |value: &Value| value.as_array().expect("a list").clone();
        let (faults, marks) = (list(&page["faults"]), list(&page["node_events"]));
        let shown = [list(&page["picture"]["events"]), faults.clone(), marks.clone()].concat();
        let fields = shown
            .iter()
            .flat_map(|one| ["text", "content", "description", "detail"].map(|field| one[field].as_str()));
        let words = fields.flatten().chain(page["heading"].as_str()).collect::<Vec<_>>().join("\n");
        assert_eq!(flaws_of_words(&words), [""; 0], "the page of {bug}");

        for mark in marks.iter().filter(|mark| mark["kind"] == "crash" || mark["kind"] == "pause") {
            let at_us = mark["at"]["time_us"].as_u64();
            let covers = |fault: &Value| {
                fault["start_us"].as_u64() <= at_us
                    && fault["end_us"].as_u64().is_none_or(|end_us| Some(end_us) >= at_us)
            };
            assert!(
                faults.iter().any(covers),
                "on the page of {bug}, no fault is active at {mark}: {faults:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_fault_of_a_shrunk_plan_is_a_step() {
    let (mut bugs, mut faults) = (BTreeSet::new(), 0);
    for plan in planted_failures() {
        let experiment = experiment_of(&plan).expect("a plan that can run");
        let outcome = experiment.with_simulator(Simulator::EventLoop).execute_traced(&plan);
        let story = find_explanation(&plan.config, &outcome).expect("it fails");
        let text = crate::common::command::checked(story.to_string());
        let begun: Vec<_> = run_events(&plan.config, &outcome)
            .into_iter()
            .filter(|event| event.event_type == EventType::Fault)
            .collect();
        assert_eq!(begun.len(), plan.faults.len(), "{:?}", plan.config.bugs);
        for fault in &begun {
            let is_step = story
                .steps
                .iter()
                .any(|step| step.at_us == fault.at_us && step.text.starts_with(&fault.text));
            assert!(is_step, "{:?} lacks {:?}:\n{text}", plan.config.bugs, fault.text);
        }
        faults += begun.len();
        bugs.extend(plan.config.bugs.into_iter().map(|bug| bug.name));
    }
    println!("{faults} faults of {} bugs are steps", bugs.len());
    assert!(bugs.len() >= 88);
}

#[test]
fn a_duplicate_shows_each_arrival_before_its_execution() {
    for plan in planted_failures()
        .iter()
        .filter(|plan| plan.config.bugs == [EnabledBug::everywhere("no-deduplication")])
    {
        let story = explanation(plan);
        let steps_with = |words: &str| -> Vec<usize> {
            (0..story.steps.len()).filter(|index| story.steps[*index].text.contains(words)).collect()
        };
        // The steps may also show a later request of the same client.
        let first = story.steps.iter().find_map(|step| step.text.split_once(" receives append"));
        let (_, call) = first.expect("an arrival");
        let [arrivals, executions] =
            ["receives", "executes"].map(|verb| steps_with(&format!(" {verb} append{call}")));
        assert!(arrivals.len() >= 2 && executions.len() == 2, "{story}");
        assert!(arrivals[0] < executions[0] && arrivals[1] < executions[1], "{story}");
    }
}

/// Planted failures whose explanations do not identify a single responsible node, each with the reason.
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    ("accepted-before-sync", "paxos", ALIKE),
    ("configuration-outside-log", "sharded", ALIKE),
    ("configuration-skipped", "sharded", ALIKE),
    ("deduplication-before-log", "paxos", ALIKE),
    ("lease-by-peer-clock", "paxos", NAMES_ANOTHER),
    ("rebalance-hash-order", "sharded", ALIKE),
    ("rejection-cached", "paxos", ALIKE),
    ("retry-with-new-sequence", "primary-backup", ALIKE),
    ("sessions-evicted", "paxos", ALIKE),
    ("sessions-evicted", "primary-backup", ALIKE),
];
const ALIKE: &str =
    "several nodes make the same mistake, so the plan fails without the bug on any one of them";
const NAMES_ANOTHER: &str = "the explanation names a server that acted on what another one had done wrongly";

/// Only one in this many plans has its claims replayed, unless `SQUALL_EXPLANATIONS=all` is set.
const SAMPLE_STEP: usize = 9;

/// Returns true if a plan passes when its bug is disabled on just one node.
fn passes_without(plan: &RunSpec, party: &str) -> bool {
    let number = |text: &str| text.parse::<u32>().expect("a number");
    let party = party.replace("client ", "c");
    let node = match party.split_at(1) {
        ("c", client) => NodeId(NodeId::FIRST_CLIENT + number(client)),
        (_, server) => NodeId(number(server)),
    };
    let mut plan = plan.clone();
    plan.config.bugs.iter_mut().for_each(|bug| bug.except = Some(node));
    let experiment = experiment_of(&plan).expect("only a bug has changed");
    experiment.with_simulator(Simulator::EventLoop).run(&plan).violations.is_empty()
}

/// Returns the plans to try: a sample, or all with `SQUALL_EXPLANATIONS=all`.
fn sample() -> Vec<RunSpec> {
    let is_whole = std::env::var("SQUALL_EXPLANATIONS").is_ok_and(|value| value == "all");
    planted_failures().into_iter().step_by(if is_whole { 1 } else { SAMPLE_STEP }).collect()
}

/// The plan must pass when the bug is disabled on the server or client that the explanation blames.
#[test]
#[ignore = "slow: .ci/run"]
fn the_party_of_an_explanation_is_at_fault() {
    let (plans, mut holds, mut wrong) = (planted_failures(), 0, Vec::new());
    for plan in &plans {
        let (bug, mode) = (plan.config.bugs[0].name.as_str(), plan.config.mode.name());
        let is_right = explanation(plan).party.is_some_and(|party| passes_without(plan, &party));
        holds += usize::from(is_right);
        let servers = (1..=plan.config.nodes).map(|number| format!("n{number}"));
        let mut nodes = servers.chain((0..plan.config.clients).map(|number| format!("c{number}")));
        let reason = (!is_right)
            .then(|| if nodes.any(|node| passes_without(plan, &node)) { NAMES_ANOTHER } else { ALIKE });
        let listed = EXCEPTIONS.iter().find(|(known, in_mode, _)| (*known, *in_mode) == (bug, mode));
        if reason != listed.map(|(.., reason)| *reason) {
            wrong.push(format!("{bug} in {mode} mode: {reason:?}"));
        }
    }
    println!("the explanation names the party at fault in {holds} of {} failures", plans.len());
    assert!(wrong.is_empty(), "not as listed: {wrong:#?}");
    // The first plan of a bug is the one that `squall list bugs NAME` shows.
    let first: Vec<_> =
        plans.chunk_by(|one, next| one.config.bugs == next.config.bugs).map(|all| &all[0].config).collect();
    let named = first
        .iter()
        .filter(|one| {
            !EXCEPTIONS
                .iter()
                .any(|(bug, mode, _)| one.bugs == [EnabledBug::everywhere(bug)] && one.mode.name() == *mode)
        })
        .count();
    println!("and in the lessons of {named} of {} bugs", first.len());
    assert!(named >= 80);
}

/// Every counterfactual claim has its own stored plan, which must pass when loaded and replayed.
#[test]
#[ignore = "slow: .ci/run"]
fn what_a_failure_needs_can_be_replayed() {
    let mut claims = 0;
    for plan in sample() {
        let experiment =
            experiment_of(&plan).expect("a plan that can run").with_simulator(Simulator::EventLoop);
        let outcome = RunResult { is_shrunk: true, ..experiment.execute_traced(&plan) };
        let cause = Cause::from_result(&outcome).expect("it fails");
        let simulator = Simulator::EventLoop;
        let shrunk = ShrunkPlan { plan, outcome, cause, runs: 0, is_minimal: true, simulator, is_own: false };
        let (explanation, changed) = shrunk.explain(&experiment, &|| false).expect("an explanation");
        let explanation = explanation.explanation;
        let Variations { messages, windows, nearest, .. } = explanation.variations.unwrap_or_default();
        let needs = explanation.needs.into_iter().chain(messages).map(|need| need.plan);
        let passing: BTreeSet<String> = needs.chain(nearest.map(|run| run.plan)).collect();
        let edges = windows.into_iter().flat_map(|window| [window.earlier, window.later]).flatten();
        let claimed: BTreeSet<String> = edges.chain(passing.clone()).collect();
        assert_eq!(claimed, changed.iter().map(|(name, _)| name.clone()).collect());
        for (name, changed) in changed {
            let changed: RunSpec = serde_json::from_str(&spec_text(&changed)).expect("a plan");
            let outcome = experiment_of(&changed).expect("a plan that can run").execute(&changed);
            let is_right = if passing.contains(&name) {
                outcome.findings.violations().next().is_none()
            } else {
                !shrunk.cause.is_in(&outcome)
            };
            assert!(is_right, "{:?}: {name}: {:?}", changed.config.bugs, outcome.findings);
            claims += 1;
        }
    }
    println!("{claims} claims hold");
    assert!(claims >= 100);
}

#[test]
fn three_quarters_of_the_stored_failures_are_small() {
    let plans = planted_failures();
    let small = plans.iter().filter(|plan| plan_size(plan).is_small()).count();
    assert!(4 * small >= 3 * plans.len(), "{small} of {}", plans.len());
}

#[test]
fn shrinking_removes_a_power_loss_that_the_failure_does_not_need() {
    let needs_none = |plan: &RunSpec| plan.config.bugs == [EnabledBug::everywhere("own-vote-not-persisted")];
    let text = spec_text(&planted_failures().into_iter().find(needs_none).expect("a plan"));
    assert!(text.contains(r#""crash-all":{"loss":"nothing"}"#), "{text}");
    let directory = crate::common::command::directory();
    std::fs::write(directory.path().join("plan.json"), text.replace("nothing", "torn")).expect("a plan");
    let output = crate::common::command::done(directory.path(), "shrink plan.json --budget 60runs --jobs 1");
    let explanation = crate::common::command::stderr(&output);
    assert!(
        explanation.contains("the crash discarded nothing") && !explanation.contains("unsynced"),
        "{explanation}"
    );
}
