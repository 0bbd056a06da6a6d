//! Prints the results of a soak, formats its files, and reports to GitHub Actions.

use std::collections::BTreeSet;
use std::path::Path;

use squall_checker::Verdict;
use squall_engine::facts::TestTotals;
use squall_engine::nemesis::Family;
use squall_engine::trial::SystemMode;
use squall_files::results::append_file;
use squall_pipeline::invocation::Invocation;
use squall_report::pluralize;
use squall_soak::code_coverage::SoakCoverage;
use squall_soak::pages::{annotations_for, duration, index_for, junit_for, step_summary_for, two_digits};
use squall_soak::soak::{
    CoverageTable, FAILURES_MAX, FAILURES_PER_CAUSE_MAX, SeedRecord, Shortfall, SoakResult,
};
use squall_soak::store::SoakPages;

use crate::console::{self, Console, print_error, print_line, print_workflow_command, wrapped_message};
use crate::result_path::next_commands;
use crate::terminal::stderr_columns;

/// The file name of the JUnit XML report.
pub(super) const JUNIT: &str = "junit.xml";
/// The maximum number of failure causes to print. The HTML report shows all of them.
const GROUPS_MAX: usize = 10;
/// The maximum number of coverage holes to print per mode. The HTML report shows all of them.
const HOLES_MAX: usize = 6;

/// Prints a seed's result. Valid seeds are printed only in verbose mode.
pub(super) fn print_seed(console: &Console, line: &SeedRecord) {
    let run = &line.run;
    let seed = run.seed;
    if run.verdict == Verdict::Valid {
        console.detail(format!("valid: seed {seed:#x}, digest {}", run.digest));
    } else if run.verdict == Verdict::Unknown || console.is_verbose() && run.results.is_none() {
        let (verdict, replay) = (run.verdict, &run.replay);
        let reason = match run.violations.first() {
            Some(violation) => format!("{}: {}", violation.check, violation.message),
            None => line.notes.join("; "),
        };
        let headline = wrapped_message(&format!("{verdict}: seed {seed:#x}: {reason}"));
        console.verdict_verbatim(verdict, &format!("{headline}\n  replay:    {replay}"));
    }
    if let Some(differs) = &line.differs {
        print_error(&format!("seed {seed:#x}: {differs}"));
    }
}

/// Returns the files that are written at the end of a soak. A new output format only needs an entry here.
pub(crate) fn pages(
    invocation: &Invocation,
    soak: &SoakResult,
    coverage: &SoakCoverage,
) -> anyhow::Result<SoakPages> {
    let mut others = vec![(JUNIT, junit_for(invocation, soak)), ("index.html", index_for(invocation, soak))];
    others.extend(coverage.files());
    Ok(SoakPages { summary: Some(serde_json::to_string_pretty(soak)? + "\n"), others })
}

/// Prints annotations and writes the step summary if the command runs in GitHub Actions.
pub(crate) fn publish(invocation: &Invocation, soak: &SoakResult) -> anyhow::Result<()> {
    if std::env::var("GITHUB_ACTIONS").is_ok_and(|value| value == "true") {
        annotations_for(invocation, soak).lines().for_each(print_workflow_command);
    }
    if let Some(path) = std::env::var_os("GITHUB_STEP_SUMMARY").filter(|path| !path.is_empty()) {
        append_file(Path::new(&path), &step_summary_for(invocation, soak))?;
    }
    Ok(())
}

/// Prints the summary of a soak: the verdict, the failure groups with their next steps, and what was not tested. Verbose
/// mode adds statistics and coverage. The groups of the `printed` seeds are not explained again.
pub(crate) fn print_summary(
    console: &Console,
    invocation: &Invocation,
    soak: &SoakResult,
    printed: &BTreeSet<u64>,
) {
    let SoakResult { verdict, mode, workload, verdicts, .. } = soak;
    let seeds = pluralize(soak.seeds, "seed");
    let headline = match soak.seeds {
        0 => "no seed has finished".into(),
        _ => format!("{seeds} of {} {workload}: {verdicts}", SystemMode::from_name(mode).label()),
    };
    console.verdict(*verdict, &format!("{verdict}: {headline}{}", soak.caveat()));
    print_lines(console, soak.tests.iter().flat_map(TestTotals::lines));
    print_failures(console, invocation, soak, printed);
    print_lines(console, warning_lines(soak));
    print_suspicions(console, soak);
    print_lines(console, soak.unmet.iter().map(|entry| ("unmet", entry.to_string())));
    // After a new failure, the next step is to deal with that failure.
    if console.is_verbose() || soak.groups.iter().all(|group| group.is_known) {
        print_offered_rule(console, soak);
    }
    print_lines(console, soak.not_tested().into_iter().map(|sentence| ("not tested", sentence)));
    if console.is_verbose() {
        print_lines(console, statistics_lines(soak));
        print_lines(console, configuration_lines(soak));
        print_coverage(console, soak);
    } else if let Some(code) = soak.code_coverage.as_ref().filter(|code| code.has_changed_a_run()) {
        print_lines(console, code.limits().into_iter().map(|sentence| ("coverage", sentence)));
    }
    print_to_copy(console, "results", &format!("{}/index.html", soak.results));
    let has_new_example = soak.groups.iter().any(|group| !group.is_known && group.example.is_some());
    if has_new_example && stderr_columns().is_some() {
        for (label, command) in next_commands(invocation, Path::new(&soak.results), true) {
            print_to_copy(console, label, &command);
        }
    }
    print_shortfall(&soak.shortfall);
    let stored = soak.failures.iter().filter(|failure| failure.results.is_some()).count() as u64;
    let lacks_example = soak.groups.iter().any(|group| group.example.is_none());
    if verdicts.invalid > stored && (lacks_example || console.is_verbose()) {
        print_line(&format!(
            "  {} stored in full; the limit is {FAILURES_PER_CAUSE_MAX} per cause and {FAILURES_MAX} in total, besides \
             diagnosed ones. Run the others again with `squall run --seed`",
            pluralize(stored, "failure")
        ));
    }
}

/// Prints (label, text) pairs in two columns.
fn print_lines(console: &Console, lines: impl IntoIterator<Item = (&'static str, String)>) {
    for (label, text) in lines {
        console.say(two_columns(label, &text));
    }
}

/// Prints a label with a command, a path or a line of a file, which is never wrapped.
fn print_to_copy(console: &Console, label: &str, text: &str) {
    console.say_verbatim(two_columns(label, text));
}

fn two_columns(label: &str, text: &str) -> String {
    format!("  {label:<12} {text}")
}

/// Prints the coverage of protocol events and of the servers' code.
fn print_coverage(console: &Console, soak: &SoakResult) {
    for table in &soak.coverage {
        print_lines(console, [("coverage", coverage_text(table))]);
        console.say(coverage_table(table));
    }
    if let Some(code) = &soak.code_coverage {
        print_lines(console, code.for_workload(&soak.workload).lines());
    }
}

/// Formats the number of runs for each event and fault family, followed by what no run has reached.
fn coverage_table(table: &CoverageTable) -> String {
    let families = table.families().into_iter().map(|family| family.map_or("none", Family::name));
    let header: Vec<&str> = ["runs with"].into_iter().chain(families).collect();
    let cell = |runs: u64| if runs == 0 { "-".to_owned() } else { runs.to_string() };
    let mut rows = table
        .rows()
        .into_iter()
        .map(|(event, runs)| [event.to_owned()].into_iter().chain(runs.into_iter().map(cell)).collect());
    console::table(&header, &mut rows) + &table.notes()
}

/// Prints the work that a soak has left undone, even in quiet mode.
pub(super) fn print_shortfall(shortfall: &Shortfall) {
    shortfall
        .sentences()
        .iter()
        .for_each(|sentence| print_line(&format!("  {:<12} {sentence}", "incomplete")));
}

/// Returns the figures that only verbose mode prints, as (label, text) pairs.
fn statistics_lines(soak: &SoakResult) -> Vec<(&'static str, String)> {
    let cpu_time = &soak.cpu_time;
    let operations = soak.operations;
    let (first, all) = (soak.recovery_first_ms, soak.recovery_all_ms);
    let fault = |(family, counts): (&String, &squall_pipeline::record::FaultCounts)| {
        format!("{} {family} ({} effective)", counts.injected, counts.effective)
    };
    let faults: Vec<String> = soak.faults.iter().map(fault).collect();
    let mut lines = vec![
        (
            "operations",
            format!(
                "{} ok, {} fail, {} info; {} ok per seed (median)",
                operations.ok, operations.fail, operations.info, soak.completed_operations_per_seed_median
            ),
        ),
        ("faults", if faults.is_empty() { "none".into() } else { faults.join(", ") }),
        (
            "recovery",
            format!(
                "median {} ms to the first operation, {} ms to all keys; at most {} ms and {} ms",
                first.p50, all.p50, first.max, all.max
            ),
        ),
        (
            "time",
            format!(
                "{} simulated in {}, with {} of CPU time",
                duration(soak.simulated_ms),
                duration(soak.elapsed_ms),
                duration(cpu_time.total_ms)
            ),
        ),
        ("CPU shares", cpu_time.shares()),
        (
            "speed",
            format!(
                "{:.0} seeds and {:.0} operations per minute of the seeds' own CPU time",
                soak.seeds_per_cpu_minute, soak.operations_per_cpu_minute
            ),
        ),
    ];
    if let Some(bound) = soak.failure_probability_max {
        let percent = two_digits(100.0 * bound);
        lines.push((
            "confidence",
            format!("a seed fails with a probability under {percent} % (95 % confidence)"),
        ));
    }
    for (family, line) in &soak.recovery {
        let (first, full) = (line.first_ms, line.full_ms);
        let text = if line.interrupted == line.healings {
            format!(
                "after {family} faults: service was never fully restored before the next fault or the end of the run"
            )
        } else {
            format!(
                "after {family} faults: median {} ms to the first operation, {} ms to full service; at most {} ms and {} ms",
                first.p50, full.p50, first.max, full.max
            )
        };
        lines.push(("recovery", text));
    }
    lines.extend(soak.checks.iter().map(|total| ("checked", total.sentence())));
    lines.extend(soak.activity_notes.iter().map(|note| ("in all seeds", note.clone())));
    lines
}

/// Returns the lines that qualify the verdict, such as an assertion that never held.
fn warning_lines(soak: &SoakResult) -> Vec<(&'static str, String)> {
    let warnings = soak.common_notes.iter().filter(|note| {
        !soak.activity_notes.contains(note) && soak.unmet.iter().all(|entry| entry.reason != **note)
    });
    let mut lines: Vec<_> = warnings.map(|note| ("in all seeds", note.clone())).collect();
    if !soak.not_deterministic.is_empty() {
        let seeds: Vec<String> = soak.not_deterministic.iter().map(|seed| format!("{seed:#x}")).collect();
        let text = format!("the same plan produced different runs for these seeds: {}", seeds.join(", "));
        lines.push(("determinism", text));
    }
    if soak.outside_model > 0 {
        let seeds = pluralize(soak.outside_model, "seed");
        lines.push(("fault model", format!("{seeds} had faults that the mode is not guaranteed to survive")));
    }
    lines
}

/// Returns one line of verdict counts per combination of mode and workload, if the soak ran more than one.
fn configuration_lines(soak: &SoakResult) -> Vec<(&'static str, String)> {
    if soak.configurations.len() < 2 {
        return Vec::new();
    }
    let line = |line: &squall_soak::soak::ConfigurationLine| {
        let name = format!("{} {}", line.mode, line.workload);
        ("", format!("{name:<28} {}", line.verdicts))
    };
    soak.configurations.iter().map(line).collect()
}

/// Formats the number of (event, fault family) pairs covered, followed by the first few uncovered pairs.
fn coverage_text(table: &CoverageTable) -> String {
    let ((reached, possible), holes) = (table.reached_and_possible(), table.holes_summarized());
    let mode = table.mode().name();
    let mut text = format!("{mode}: {reached} of {possible} pairs of event and fault family reached");
    if !holes.is_empty() {
        text += &format!("; missing: {}", holes[..holes.len().min(HOLES_MAX)].join(", "));
    }
    if holes.len() > HOLES_MAX {
        text += &format!(" and {} more", holes.len() - HOLES_MAX);
    }
    if !table.refuted().is_empty() {
        text += &format!("; listed as impossible, but seen: {}", table.refuted().join(", "));
    }
    text
}

/// Prints each failure cause: its name, its explanation, its report and the next step.
fn print_failures(console: &Console, invocation: &Invocation, soak: &SoakResult, printed: &BTreeSet<u64>) {
    for (group, next) in soak.shown_groups().take(GROUPS_MAX) {
        let label = if group.is_known { "known cause" } else { "cause" };
        print_lines(console, [(label, format!("{}: {}", group.title(), pluralize(group.seeds, "seed")))]);
        if let Some(example) = group.example.as_ref().filter(|_| !group.is_known) {
            if !group.first_seeds.iter().chain([&example.seed]).any(|seed| printed.contains(seed)) {
                print_lines(console, [("", group.sentence().to_owned())]);
            }
            let shrunk = if example.shrunk.is_some() { "/shrunk" } else { "" };
            print_to_copy(console, "", &format!("report: {}{shrunk}/report.html", example.results));
        }
        if let Some(next) = next {
            print_lines(console, [("next", next.text.clone())]);
            print_to_copy(console, "", &next.command(invocation));
        }
    }
    if soak.groups.len() > GROUPS_MAX {
        print_lines(console, [("", format!("and {} more causes", soak.groups.len() - GROUPS_MAX))]);
    }
}

/// Prints each group of suspicions. Their messages quote the servers' logs, so only verbose mode shows them.
fn print_suspicions(console: &Console, soak: &SoakResult) {
    for group in soak.suspicions.iter().take(GROUPS_MAX) {
        print_lines(console, [("suspicion", group.headline())]);
        console.detail(two_columns("", &group.suspicion.message));
        print_to_copy(console, "", &group.replay);
    }
    if soak.suspicions.len() > GROUPS_MAX {
        print_lines(console, [("", format!("and {} more suspicions", soak.suspicions.len() - GROUPS_MAX))]);
    }
}

/// Prints the log rule that the soak offers, if any.
fn print_offered_rule(console: &Console, soak: &SoakResult) {
    let Some(rule) = &soak.offered_rule else { return };
    let advice = "no term had two leaders. If that must always hold, add this to the cluster file:";
    print_lines(console, [("log rule", advice.to_owned())]);
    rule.lines().for_each(|line| print_to_copy(console, "", line));
}
