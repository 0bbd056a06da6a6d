//! Reads the explanations of all planted bugs as a user would, and checks their sentences against the history.
//!
//! The claim checker verifies the events behind the steps. This test verifies the words: each operation with its key,
//! value and client, each result, each order in real time, and that the cause is about the observed violation.

use std::collections::{BTreeMap, BTreeSet};

use regex_lite::{Captures, Regex};
use serde_json::Value;
use squall_cluster::bugs::Bug;
use squall_engine::trial::{Actor, RunResult, RunSpec, Simulator};
use squall_pipeline::experiment::ExperimentConfig;
use squall_pipeline::explanation::explain;
use squall_report::Explanation;
use squall_soak::mutants::{hunts_of, planted_failures};

use crate::common::experiments::{experiment_for, experiment_of};

/// An operation on one key: its function, key, argument, result and client.
const OPERATION: &str =
    r"(?i)\b(read|write|append) (k\d+)(?: (\d+))?(?: -> (\[[^\]]*\]|\w+))? (?:of|by) client (\d+)";
/// The result that follows an operation.
const RESULT: &str = r"^(?::| returned) (\[[^\]]*\]|\d+|nil)";
/// The label of a cause that is not known to be about the violation's operations.
const EARLIER: &str = "An invariant was violated earlier";

struct Operation {
    client: u64,
    function: String,
    key: Option<String>,
    argument: Value,
    /// The completion's value, if the operation succeeded.
    result: Option<Value>,
    invoked_ms: u64,
    ended_ms: Option<u64>,
}

fn operations(plan: &RunSpec, outcome: &RunResult) -> Vec<Operation> {
    let (mut operations, mut open) = (Vec::<Operation>::new(), BTreeMap::new());
    for line in &outcome.lines {
        let (Actor::Process(process), at_ms) = (line.process, line.time / 1_000_000) else { continue };
        if line.kind == "invoke" {
            open.insert(process, operations.len());
            operations.push(Operation {
                client: process % u64::from(plan.config.clients),
                function: line.f.clone(),
                key: line.key.clone(),
                argument: line.value.clone(),
                result: None,
                invoked_ms: at_ms,
                ended_ms: None,
            });
        } else if let Some(operation) = open.remove(&process).map(|id| &mut operations[id]) {
            (operation.result, operation.ended_ms) =
                ((line.kind == "ok").then(|| line.value.clone()), Some(at_ms));
        }
    }
    operations
}

/// Returns true if `shown` is a value, or a list with some of its elements in their order.
fn shows(shown: &str, value: &Value) -> bool {
    let Some(elements) = value.as_array() else { return shown == value.to_string().replace("null", "nil") };
    let parts: Vec<&str> =
        shown.trim_matches(['[', ']']).split(", ").filter(|part| !part.is_empty()).collect();
    let mut rest = elements.iter().map(Value::to_string);
    (parts.contains(&"…") || parts.len() == elements.len())
        && parts.iter().all(|part| *part == "…" || rest.any(|element| element == *part))
}

/// Returns, for each operation that a sentence names, those of the history that fit all its words.
fn named<'a>(sentence: &str, history: &'a [Operation]) -> Vec<Vec<&'a Operation>> {
    static PATTERNS: std::sync::LazyLock<[Regex; 2]> = std::sync::LazyLock::new(|| {
        [OPERATION, RESULT].map(|pattern| Regex::new(pattern).expect("a pattern"))
    });
    let fitting = |words: Captures<'_>| {
        let later = PATTERNS[1].captures(&sentence[words.get(0).expect("the match").end()..]);
        let result = words.get(4).or_else(|| later?.get(1));
        let fits = |one: &&Operation| {
            one.function.eq_ignore_ascii_case(&words[1])
                && one.key.as_deref() == Some(&words[2])
                && words.get(3).is_none_or(|argument| shows(argument.as_str(), &one.argument))
                && one.client.to_string() == words[5]
                && result
                    .is_none_or(|shown| one.result.as_ref().is_some_and(|value| shows(shown.as_str(), value)))
        };
        history.iter().filter(fits).collect()
    };
    PATTERNS[0].captures_iter(sentence).map(fitting).collect()
}

/// Returns what is wrong with an explanation, and the number of operations that it names.
fn flaws(explanation: &Explanation, history: &[Operation]) -> (Vec<String>, usize) {
    let Explanation { headline, cause, steps, .. } = explanation;
    let (mut flaws, mut count) = (Vec::new(), 0);
    for sentence in steps.iter().map(|step| &step.text).chain(cause).chain([headline]) {
        let named = named(sentence, history);
        count += named.len();
        if named.iter().any(Vec::is_empty) {
            flaws.push(format!("the history has no such operation: {sentence}"));
        }
    }
    let gap = Regex::new(r"had been acknowledged (\d+) ms before it began").expect("a pattern");
    if let (Some(gap), [reads, writes]) = (gap.captures(headline), &named(headline, history)[..]) {
        let gap_ms: u64 = gap[1].parse().expect("a number");
        let follows = |read: &&Operation| {
            writes
                .iter()
                .any(|write| write.result.is_some() && write.ended_ms == read.invoked_ms.checked_sub(gap_ms))
        };
        flaws.extend((!reads.iter().any(follows)).then(|| format!("the order is wrong: {headline}")));
    }
    let key = Regex::new(r"\bk\d+\b").expect("a pattern");
    let keys = |text: &str| key.find_iter(text).map(|key| key.as_str().to_owned()).collect::<BTreeSet<_>>();
    let unlabelled = cause.as_deref().unwrap_or_default().split(EARLIER).next().unwrap_or_default();
    let (observed, blamed) = (keys(headline), keys(unlabelled));
    if !observed.is_empty() && !blamed.is_empty() && observed.is_disjoint(&blamed) {
        flaws.push(format!("the cause is about another key: {headline} {unlabelled}"));
    }
    (flaws, count)
}

fn assert_true(runs: impl Iterator<Item = (RunSpec, RunResult)>) {
    let (mut all, mut bugs, mut count) = (Vec::new(), BTreeSet::new(), 0);
    for (plan, outcome) in runs {
        let (bug, checked) =
            (&plan.config.bugs[0].name, explain(&plan.config, &outcome, None).expect("it fails"));
        println!(
            "# {bug}\n{}\n{}\n",
            checked.explanation.headline,
            checked.explanation.cause.as_deref().unwrap_or("")
        );
        let (flaws, named) = flaws(&checked.explanation, &operations(&plan, &outcome));
        all.extend(flaws.iter().chain(&checked.rejected).map(|flaw| format!("{bug}: {flaw}")));
        count += named;
        bugs.insert(bug.clone());
    }
    assert_eq!(all, [""; 0]);
    assert!(bugs.len() == 88 && count > 200, "{count} operations of {} bugs", bugs.len());
}

#[test]
fn the_sentences_about_shrunk_plans_are_true() {
    assert_true(planted_failures().into_iter().map(|plan| {
        let experiment = experiment_of(&plan).expect("a plan").with_simulator(Simulator::EventLoop);
        let outcome = RunResult { is_shrunk: true, ..experiment.execute_traced(&plan) };
        (plan, outcome)
    }));
}

#[test]
#[ignore = "slow: .ci/long workloads"]
fn the_sentences_about_unshrunk_plans_are_true() {
    let stored = planted_failures();
    assert_true(Bug::ALL.iter().map(|bug| {
        // The search of `squall mutants` has found each stored plan with that plan's seed.
        let found = stored.iter().find(|plan| plan.config.bugs[0].name == bug.name()).expect("a stored plan");
        let hunt =
            hunts_of(*bug).into_iter().find(|hunt| hunt.mode == found.config.mode.name()).expect("a search");
        let experiment =
            experiment_for(&hunt.requested(&ExperimentConfig::default())).expect("an experiment");
        let experiment = experiment.with_simulator(Simulator::EventLoop);
        let mut plans = [found.seed].into_iter().chain(0..2_000).map(|seed| experiment.spec(seed));
        let plan = plans.find(|plan| experiment.execute(plan).first_violation().is_some());
        let plan = plan.unwrap_or_else(|| panic!("no seed finds {}", bug.name()));
        let outcome = experiment.execute_traced(&plan);
        (plan, outcome)
    }));
}

#[test]
fn a_wrong_key_value_client_result_or_order_is_noticed() {
    let plan = planted_failures()
        .into_iter()
        .find(|plan| plan.config.bugs[0].name == "local-reads")
        .expect("a plan");
    let outcome =
        experiment_of(&plan).expect("a plan").with_simulator(Simulator::EventLoop).execute_traced(&plan);
    let (right, history) =
        (explain(&plan.config, &outcome, None).expect("it fails").explanation, operations(&plan, &outcome));
    for (word, wrong) in
        [("write k0", "write k9"), (" 23", " 24"), ("client 0", "client 1"), ("nil", "7"), (" ms", "1 ms")]
    {
        let changed = Explanation { headline: right.headline.replace(word, wrong), ..right.clone() };
        assert_ne!(flaws(&changed, &history).0, [""; 0], "{}", changed.headline);
    }
    let other_key = Explanation { cause: Some("n1 lost k7.".into()), ..right };
    assert_ne!(flaws(&other_key, &history).0, [""; 0]);
}
