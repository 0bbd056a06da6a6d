//! Prints the result of a run for people: the verdict, the stored files and, in verbose output, all details.

use squall_checker::{Verdict, Violation};

use crate::experiment::ClusterPlan;
use crate::results::ShrunkRun;
use crate::shrink::PlanSize;
use crate::story::{fault_in_words, log_text, tell};
use crate::trial::Outcome;
use crate::trial::run_summary::RunSummary;

use super::console::Console;
use super::maelstrom::{print_figures, print_log};

/// Prints the result of a run, and the shrunk run if there is one. `results` is the folder of the run.
pub(super) fn print_run(
    console: &Console,
    plan: &ClusterPlan,
    outcome: &Outcome,
    results: Option<&str>,
    shrunk: Option<&ShrunkRun>,
) {
    let size = shrunk.map(|run| PlanSize::from(&run.shrunk.plan).to_string());
    let (config, seed, shrunk_to) = (&plan.config, plan.seed, size.as_deref());
    // The shrunk run has the shorter story.
    let story = shrunk.and_then(|run| run.record.story.clone()).or_else(|| tell(config, outcome));
    // Its report links to that of the original run.
    let shown = shrunk.and_then(|run| run.record.run.results.as_deref()).or(results);
    let account =
        RunSummary { config, seed, outcome, results: shown, shrunk: shrunk_to, story: story.as_ref() };
    print_log(console, plan, outcome);
    console.verdict(outcome.verdict, &account.to_string());
    print_figures(console, plan, outcome);
    if outcome.verdict == Verdict::Valid {
        if let Some(results) = results {
            console.say(format!("  report:    {results}/report.html"));
        }
        for remark in &outcome.remarks {
            console.say(format!("  {remark}"));
        }
    }
    if console.is_verbose() {
        print_details(console, plan, outcome);
    }
    if let Some(shrunk) = shrunk {
        shrunk.print(console);
    }
}

fn print_details(console: &Console, plan: &ClusterPlan, outcome: &Outcome) {
    for violation in &outcome.violations {
        print_explanation(console, violation);
    }
    if outcome.node_events.iter().any(|event| ["log", "show"].contains(&event.kind)) {
        console.detail(log_text(&plan.config, outcome).trim_end());
    }
    for fault in &outcome.faults {
        let effect = match &fault.withheld {
            Some(reason) => format!("withheld: {reason}"),
            None => format!("messages or steps changed: {}", fault.effective),
        };
        let words = if fault.withheld.is_some() { fault.description.clone() } else { fault_in_words(fault) };
        console.detail(format!("  {:>7} ms  fault {}: {words} ({effect})", fault.start_us / 1_000, fault.id));
    }
    let counts = outcome.operations;
    console.detail(format!(
        "  operations: {} ok, {} fail, {} info; digest {}; key {:#x}",
        counts.ok, counts.fail, counts.info, outcome.digest, plan.key
    ));
}

/// Prints the numbered steps of the argument that proves a violation.
pub(super) fn print_explanation(console: &Console, violation: &Violation) {
    for (number, step) in violation.steps.iter().enumerate() {
        console.say(format!("  {:>3}. {step}", number + 1));
    }
}
