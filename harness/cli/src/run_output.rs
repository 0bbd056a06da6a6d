//! Prints a run's human-readable result: the verdict, the stored files and, in verbose mode, all details.

use squall_checker::{Verdict, Violation};
use squall_engine::facts::ServerEventKind;
use squall_engine::trial::{RunResult, RunSpec, shell_quote};
use squall_pipeline::diagnosis::{Diagnosis, FinishedRun};
use squall_pipeline::explanation::{TextWidth, fault_in_words, run_log, wrapped};
use squall_pipeline::shrink::plan_size;
use squall_report::pluralize;

use super::console::{Console, print_error, wrapped_message};
use super::maelstrom::{print_figures, print_log};
use super::result_path::next_commands;
use super::terminal::stderr_columns;

/// The maximum number of lines for a failure, and of those for its notes, at the usual width.
const LINES_MAX: usize = 25;
const NOTE_LINES_MAX: usize = 4;

/// Prints the result of a run. A failure is shown in its short form, unless the output is verbose.
pub(super) fn print_diagnosis(console: &Console, diagnosis: &Diagnosis) {
    print_with_links(console, diagnosis, links(diagnosis.shown()));
}

/// Prints a failure that a running soak has put into the group `cause`.
pub(super) fn print_failure_of_soak(console: &Console, diagnosis: &Diagnosis, cause: &str) {
    let mut links = lasting_links(diagnosis.shown());
    if stderr_columns().is_some() {
        // The report and the replay suffice, because the soak's summary has the other commands in their short form.
        links.truncate(2);
        links.insert(0, link("cause", cause));
    }
    print_with_links(console, diagnosis, links);
}

fn print_with_links(console: &Console, diagnosis: &Diagnosis, links: Vec<String>) {
    let (FinishedRun { plan, outcome, .. }, shown) = (&diagnosis.run, diagnosis.shown());
    let summary = diagnosis.run.summary(diagnosis.shrunk.as_ref());
    let mut notes = notes(diagnosis);
    let mut lines: Vec<String> = summary.lines().map(Into::into).collect();
    // Without stored files, `squall explain` cannot show the rest.
    if outcome.verdict() == Verdict::Invalid && !console.is_verbose() && shown.directory.is_some() {
        let width = stderr_columns().map_or_else(TextWidth::default, TextWidth::new);
        let note_lines_max = width.lines(NOTE_LINES_MAX);
        notes =
            notes.iter().flat_map(|note| wrapped(note, note_lines_max, width)).take(note_lines_max).collect();
        let rest = lines.split_off(1);
        lines = wrapped(&lines[0], width.lines(2), width);
        let room = width.lines(LINES_MAX) - lines.len() - links.len() - notes.len();
        match &shown.explained {
            Some(explained) => lines.extend(explained.brief(room, width)),
            None => lines.extend(rest.iter().flat_map(|line| wrapped(line, room / rest.len(), width))),
        }
    }
    print_log(console, plan, outcome);
    let text = [vec![wrapped_message(&lines.join("\n"))], links].concat().join("\n");
    console.verdict_verbatim(outcome.verdict(), &text);
    notes.iter().for_each(|note| console.say(note));
    print_figures(console, plan, outcome);
    if outcome.verdict() == Verdict::Valid {
        if let Some(results) = shown.results() {
            console.say_verbatim(link("report", &format!("{results}/report.html")));
        }
        for note in outcome.remarks() {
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
    let lasting = lasting_links(run);
    let (Some(report), Some(directory), Some(_)) = (lasting.first(), &run.directory, stderr_columns()) else {
        return lasting;
    };
    let commands = next_commands(run.system.invocation(), directory, run.explained.is_some());
    [report.clone()].into_iter().chain(commands.iter().map(|(label, command)| link(label, command))).collect()
}

/// Returns the links for a log, which name the run's directory. The report and the replay come first.
fn lasting_links(run: &FinishedRun) -> Vec<String> {
    let Some(directory) = run.results().filter(|_| run.outcome.verdict() != Verdict::Valid) else {
        return Vec::new();
    };
    let (invocation, path) = (run.system.invocation(), shell_quote(&directory));
    let mut lines: Vec<String> = invocation.links(&directory).lines().skip(1).map(Into::into).collect();
    lines.extend(run.explained.as_ref().map(|_| link("explain", &format!("squall explain {path}"))));
    let keep = invocation.command(&format!("replay {path} --save tests/regressions"));
    lines.push(link("keep it", &keep));
    lines
}

fn link(label: &str, target: &str) -> String {
    format!("  {:<10} {target}", format!("{label}:"))
}

fn notes(diagnosis: &Diagnosis) -> Vec<String> {
    let (FinishedRun { plan, outcome, .. }, mut notes) = (&diagnosis.run, Vec::new());
    if let Some(runs) = diagnosis.stopped_after {
        notes.push(format!(
            "  shrinking reached its limit after {}; `squall shrink` may find a smaller plan",
            pluralize(runs, "run")
        ));
    }
    if outcome.verdict() == Verdict::Invalid && plan.config.system().has_machines {
        // A note may show that the cluster file, rather than a server, is at fault.
        notes.extend(
            diagnosis.shown().outcome.findings.notes().iter().map(|note| format!("  note:      {note}")),
        );
    }
    if outcome.verdict() == Verdict::Invalid {
        let whose = if diagnosis.shrunk.is_some() { "in the original run, " } else { "" };
        notes.splice(..0, outcome.cuts.notes().iter().map(|note| format!("  note:      {whose}{note}")));
    }
    notes
}

fn print_shrunk_run(console: &Console, run @ FinishedRun { plan, outcome, .. }: &FinishedRun) {
    if let Some(directory) = run.results().filter(|_| run.rust_test.is_some()) {
        console.detail(format!("  as a test: {directory}/replay.rs"));
    }
    console.detail(format!("  shrunk plan: {}", plan_size(plan)));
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
        console.detail(format!(
            "  {:>7} ms  fault {}: {words} ({effect})",
            outcome.acting_times(fault).0 / 1_000,
            fault.id
        ));
    }
    if outcome.turmoil_datagrams > 0 {
        console.detail(format!(
            "  simulator: turmoil, which carried {}",
            pluralize(outcome.turmoil_datagrams, "datagram")
        ));
    }
    let counts = outcome.operations;
    console.detail(format!(
        "  operations: {} ok, {} fail, {} info; digest {}; key {:#x}",
        counts.ok, counts.fail, counts.info, outcome.digest, plan.key
    ));
}

/// Prints the numbered steps of the argument that proves a violation.
pub(super) fn print_explanation(console: &Console, violation: &Violation) {
    for (number, step) in violation.without_wrong_operation().steps.iter().enumerate() {
        console.say(format!("  {:>3}. {step}", number + 1));
    }
}
