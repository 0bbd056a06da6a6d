//! Prints a run's human-readable result: the verdict, the stored files and, in verbose mode, all details.

use squall_checker::{Verdict, Violation};

use squall_engine::facts::ServerEventKind;
use squall_engine::trial::run_summary::{pluralize, shell_quote};
use squall_engine::trial::{RunResult, RunSpec};
use squall_pipeline::diagnosis::{Diagnosis, FinishedRun};
use squall_pipeline::explanation::{fault_in_words, run_log, wrapped};

use super::console::{Console, print_error};
use super::maelstrom::{print_figures, print_log};

/// The maximum number of lines for a failure, and of those for its notes.
const LINES_MAX: usize = 25;
const NOTE_LINES_MAX: usize = 4;

/// Prints the result of a run. A failure is shown in its short form, unless the output is verbose.
pub(super) fn print_diagnosis(console: &Console, diagnosis: &Diagnosis) {
    let (FinishedRun { plan, outcome, .. }, shown) = (&diagnosis.run, diagnosis.shown());
    let summary = diagnosis.run.summary(diagnosis.shrunk.as_ref());
    let (links, mut notes) = (links(shown), notes(diagnosis));
    let mut lines: Vec<String> = summary.lines().map(Into::into).collect();
    // Without stored files, `squall explain` cannot show the rest.
    if outcome.verdict() == Verdict::Invalid && !console.is_verbose() && shown.directory.is_some() {
        notes = notes.iter().flat_map(|note| wrapped(note, NOTE_LINES_MAX)).take(NOTE_LINES_MAX).collect();
        let rest = lines.split_off(1);
        lines = wrapped(&lines[0], 2);
        let room = LINES_MAX - lines.len() - links.len() - notes.len();
        match &shown.explained {
            Some(explained) => lines.extend(explained.brief(room)),
            None => lines.extend(rest.iter().flat_map(|line| wrapped(line, room / rest.len()))),
        }
    }
    print_log(console, plan, outcome);
    console.verdict(outcome.verdict(), &[lines, links].concat().join("\n"));
    notes.iter().for_each(|note| console.say(note));
    print_figures(console, plan, outcome);
    if outcome.verdict() == Verdict::Valid {
        shown.results().iter().for_each(|results| console.say(format!("  report:    {results}/report.html")));
        for note in outcome.findings.notes_and_unmet_assertions() {
            console.say(format!("  {note}"));
        }
    }
    if console.is_verbose() {
        print_details(console, plan, outcome);
        diagnosis.shrunk.iter().for_each(|shrunk| print_shrunk_run(console, shrunk));
    }
    // A violation determines the exit code even if the run cannot be stored.
    if let Some(error) = diagnosis.error.as_ref().filter(|_| outcome.verdict() == Verdict::Invalid) {
        print_error(&error.to_string());
    }
}

/// Returns the report and the commands for a stored run that is not valid. They are never wrapped, so they can be copied.
fn links(run: &FinishedRun) -> Vec<String> {
    let Some(directory) = run.results().filter(|_| run.outcome.verdict() != Verdict::Valid) else {
        return Vec::new();
    };
    let (invocation, path) = (run.system.invocation(), shell_quote(&directory));
    let mut lines: Vec<String> = invocation.links(&directory).lines().skip(1).map(Into::into).collect();
    lines.extend(run.explained.as_ref().map(|_| format!("  explain:   squall explain {path}")));
    let keep = invocation.command(&format!("replay {path} --save tests/regressions"));
    lines.push(format!("  keep it:   {keep}"));
    lines
}

fn notes(diagnosis: &Diagnosis) -> Vec<String> {
    let (FinishedRun { plan, outcome, .. }, mut notes) = (&diagnosis.run, Vec::new());
    if outcome.turmoil_datagrams > 0 {
        notes.push(format!(
            "  simulator: turmoil, which carried {}",
            pluralize(outcome.turmoil_datagrams, "datagram")
        ));
    }
    if let Some(runs) = diagnosis.stopped_after {
        notes.push(format!(
            "  shrinking reached its limit after {runs} runs; `squall shrink` may find a smaller plan"
        ));
    }
    if outcome.verdict() == Verdict::Invalid && plan.config.system().has_machines {
        // A note may show that the cluster file, rather than a server, is at fault.
        notes.extend(
            diagnosis.shown().outcome.findings.notes().iter().map(|note| format!("  note:      {note}")),
        );
    }
    notes
}

fn print_shrunk_run(console: &Console, run @ FinishedRun { plan, outcome, .. }: &FinishedRun) {
    if let Some(directory) = run.results().filter(|_| run.rust_test.is_some()) {
        console.detail(format!("  as a test: {directory}/replay.rs"));
    }
    for fault in &plan.faults {
        console.detail(format!("    {}", plan.config.names.in_fault(&fault.to_string())));
    }
    for line in &outcome.lines {
        console.detail(format!("    {}", line.text_by_client(plan.config.clients.into())));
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
