//! Prints a run's human-readable result: the verdict, the stored files and, in verbose mode, all details.

use squall_checker::{Verdict, Violation};

use squall_engine::facts::ServerEventKind;
use squall_engine::trial::run_summary::{pluralize, shell_quote};
use squall_engine::trial::{RunResult, RunSpec};
use squall_pipeline::explanation::{fault_in_words, run_log};
use squall_pipeline::pipeline::{FinishedRun, KeptRun, ShrunkRun};

use super::console::Console;
use super::maelstrom::{print_figures, print_log};
use super::shrunk_run::{print_not_stored, print_shrunk_run};

/// Prints the result of a run that was saved to the results directory.
pub(super) fn print_kept_run(console: &Console, run: &FinishedRun, kept: &KeptRun) {
    kept.shrunk.as_ref().err().into_iter().for_each(print_not_stored);
    print_run(console, run, Some(kept.shown_directory()), kept.shrunk());
}

/// Prints the result of a run, and its shrunk run if any. `results` is the directory to point the user to.
pub(super) fn print_run(
    console: &Console,
    run: &FinishedRun,
    results: Option<&str>,
    shrunk: Option<&ShrunkRun>,
) {
    let FinishedRun { system, plan, outcome, .. } = run;
    let mut text = run.summary(shrunk);
    if let Some(directory) = results.filter(|_| outcome.verdict() != Verdict::Valid) {
        let keep = system
            .invocation()
            .command(&format!("replay {} --save tests/regressions", shell_quote(directory)));
        text += &format!("{}\n  keep it:   {keep}", system.invocation().links(directory));
    }
    print_log(console, plan, outcome);
    console.verdict(outcome.verdict(), &text);
    if outcome.turmoil_datagrams > 0 {
        console.say(format!(
            "  simulator: turmoil, which carried {}",
            pluralize(outcome.turmoil_datagrams, "datagram")
        ));
    }
    print_figures(console, plan, outcome);
    if outcome.verdict() == Verdict::Valid {
        if let Some(results) = results {
            console.say(format!("  report:    {results}/report.html"));
        }
        for note in outcome.findings.notes_and_unmet_assertions() {
            console.say(format!("  {note}"));
        }
    } else if outcome.verdict() == Verdict::Invalid && plan.config.system().has_machines {
        // A note may show that the cluster file, rather than a server, is at fault.
        for note in outcome.findings.notes() {
            console.say(format!("  note:      {note}"));
        }
    }
    if console.is_verbose() {
        print_details(console, plan, outcome);
    }
    if let Some(shrunk) = shrunk {
        print_shrunk_run(console, shrunk);
    }
}

fn print_details(console: &Console, plan: &RunSpec, outcome: &RunResult) {
    for violation in outcome.findings.violations() {
        print_explanation(console, violation);
    }
    if outcome
        .node_events
        .iter()
        .any(|event| event.what.is_log() || matches!(event.what, ServerEventKind::Show { .. }))
    {
        console.detail(run_log(&plan.config, outcome).trim_end());
    }
    for fault in &outcome.faults {
        let effect = match &fault.withheld {
            Some(reason) => format!("withheld: {reason}"),
            None => format!("messages or steps changed: {}", fault.effective),
        };
        let words = if fault.withheld.is_some() {
            fault.description.clone()
        } else {
            fault_in_words(fault, &outcome.nodes)
        };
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
