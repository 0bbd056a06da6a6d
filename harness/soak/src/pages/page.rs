//! Renders a soak's HTML page, in the same style as a run report.
//!
//! The page has no scripts. Its content security policy allows only the embedded style, and the template escapes all
//! values. Links are relative to the soak directory.

use askama::Template;
use squall_checker::Verdict;
use squall_engine::facts::Unmet;
use squall_engine::nemesis::Family;
use squall_engine::trial::{OperationCounts, SystemMode};
use squall_model::protocols::Mode;
use squall_pipeline::invocation::Invocation;
use squall_pipeline::record::FaultCounts;
use squall_pipeline::summary::OwnSystem;
use squall_report::{STYLE, hash, pluralize};

use super::{command, fault_words, format_confidence, seed_list, two_digits};
use crate::code_coverage::CoverageSummary;
use crate::soak::{
    CheckTotal, ConfigurationLine, CoverageTable, FailureExample, FailureGroup, Percentiles, RecoveryLine,
    SoakResult,
};

/// The stylesheet that the soak and planted bug pages add to [`STYLE`].
pub(super) const SOAK_STYLE: &str = include_str!("templates/soak.css");

#[derive(Template)]
#[template(path = "soak.html", config = "src/pages/askama.toml")]
struct SoakPage<'a> {
    style: &'a str,
    style_hash: &'a str,
    soak: &'a SoakResult,
    headline: String,
    facts: Vec<(&'static str, String)>,
    details: Vec<(&'static str, String)>,
    configurations: Vec<Vec<String>>,
    groups: Vec<FailureRow<'a>>,
    /// For each fault family: its name, its fault counts, and the percentage of faults that had an effect.
    families: Vec<(&'a str, FaultCounts, u64)>,
    coverage: Vec<CoverageSection>,
    code_coverage: Option<&'a CoverageSummary>,
    /// True if the code coverage names any function that never ran.
    lists_functions: bool,
    /// The common notes, except for the assertions, which have their own section.
    notes: Vec<&'a String>,
    not_deterministic: Vec<String>,
    /// The assertions that no seed met, each with the reason.
    unmet: Vec<(&'a str, Unmet)>,
}

/// A failure group, formatted for display.
struct FailureRow<'a> {
    group: &'a FailureGroup,
    /// The number of seeds, in words.
    seeds: String,
    facts: Vec<(&'static str, String)>,
    report: Option<String>,
    /// The seed and the report of each other stored failure.
    further_reports: Vec<(String, String)>,
    command: String,
    /// Advice on how to get past this group, and its command.
    advice: Option<&'a str>,
    next_command: Option<String>,
}

/// One mode's coverage table, formatted for display.
struct CoverageSection {
    mode: &'static str,
    headline: String,
    columns: Vec<&'static str>,
    rows: Vec<(&'static str, Vec<u64>)>,
    impossible: Vec<(&'static str, String)>,
    refuted: String,
}

/// Returns the HTML page of a soak, `index.html`.
/// Replay commands are built with `invocation`.
pub fn index_for(invocation: &Invocation, soak: &SoakResult) -> String {
    let style = [STYLE, SOAK_STYLE].concat();
    let groups = soak.shown_groups().map(|(group, next)| FailureRow {
        advice: next.map(|next| next.text.as_str()),
        next_command: next.map(|next| next.command(invocation)),
        further_reports: (soak.further_examples.get(&group.title()).into_iter().flatten())
            .map(|example| (format!("{:#x}", example.seed), report_of(example)))
            .collect(),
        ..failure(invocation, group)
    });
    let unmet: Vec<String> = soak.unmet_assertions.iter().map(ToString::to_string).collect();
    let page = SoakPage {
        style: &style,
        style_hash: &hash(&style),
        soak,
        headline: headline(soak),
        facts: facts(invocation, soak),
        details: details(soak),
        configurations: soak.configurations.iter().map(configuration).collect(),
        groups: groups.collect(),
        families: soak.faults.iter().map(family).collect(),
        coverage: soak.coverage.iter().map(coverage).collect(),
        code_coverage: soak.code_coverage.as_ref(),
        lists_functions: soak
            .code_coverage
            .iter()
            .flat_map(|code| &code.executables)
            .any(|one| !one.never_ran.is_empty()),
        notes: soak.common_notes.iter().filter(|note| !unmet.contains(note)).collect(),
        not_deterministic: soak.not_deterministic.iter().map(|seed| format!("{seed:#x}")).collect(),
        unmet: soak.unmet_assertions.iter().map(|unmet| (unmet.name.as_str(), unmet.reason)).collect(),
    };
    page.render().expect("a template writes to memory")
}

fn headline(soak: &SoakResult) -> String {
    let verdicts = soak.verdicts;
    match soak.verdict {
        Verdict::Valid => format!("{} ran without a violation", pluralize(soak.seeds, "seed")),
        Verdict::Unknown | Verdict::Vacuous if verdicts.unknown == 0 && !soak.unmet.is_empty() => {
            squall_report::capitalized(&soak.unmet[0].reason)
        }
        Verdict::Invalid => {
            let groups = pluralize(soak.groups.len() as u64, "group");
            format!("{} of {} seeds failed, in {groups}", verdicts.invalid, soak.seeds)
        }
        Verdict::Unknown if verdicts.unknown == 0 => {
            format!("The soak is incomplete after {}", pluralize(soak.seeds, "seed"))
        }
        Verdict::Unknown => {
            format!("The checker could not decide {} of {} seeds", verdicts.unknown, soak.seeds)
        }
        Verdict::Vacuous => {
            format!("Too little happened in {} of {} seeds to check them", verdicts.vacuous, soak.seeds)
        }
    }
}

/// Returns the lines of the header: what was tested and when, and what the verdict does not cover.
fn facts(invocation: &Invocation, soak: &SoakResult) -> Vec<(&'static str, String)> {
    let SoakResult { mode, workload, nemesis, shortfall, .. } = soak;
    let system = match invocation.own_system() {
        Some(OwnSystem::Programs(selection) | OwnSystem::Test(selection)) => selection.clone(),
        None if Mode::ALL.iter().any(|built_in| built_in.name() == mode) => {
            format!("the built-in cluster in {mode} mode")
        }
        None => format!("mode {}", SystemMode::from_name(mode).label()),
    };
    let bugs = if soak.bugs.is_empty() {
        String::new()
    } else {
        format!("; planted bugs: {}", soak.bugs.join(", "))
    };
    let mut facts = vec![("Tested", format!("{system}; workload: {workload}; faults: {nemesis}{bugs}"))];
    let seeds = format!(
        "{} from {:#x} in {}",
        pluralize(soak.seeds, "seed"),
        soak.seed_first,
        duration(soak.elapsed_ms)
    );
    facts.push(match &soak.summarized_at {
        Some(time) => ("When", format!("summarized at {time}, after {seeds}")),
        None => ("Ran", seeds),
    });
    if let Some(tests) = &soak.tests {
        facts.push(("Judged", tests.sentences().join("; ")));
    }
    facts.extend(soak.failure_probability_max.map(|bound| {
        let percent = two_digits(100.0 * bound);
        (
            "Confidence",
            format!("A seed of this soak fails with a probability under {percent} %, with 95 % confidence."),
        )
    }));
    facts.extend(soak.unmet.iter().map(|entry| ("Unmet", entry.to_string())));
    facts.extend(shortfall.sentences().into_iter().map(|sentence| ("Incomplete", sentence)));
    facts.extend(soak.not_tested().into_iter().map(|sentence| ("Not tested", sentence)));
    facts
}

/// Returns the figures at the end of the page: operations, CPU time, recovery times and the build.
fn details(soak: &SoakResult) -> Vec<(&'static str, String)> {
    let cpu_time = &soak.cpu_time;
    let recovery = |times: Percentiles| format!("{} / {} / {} ms", times.p50, times.p95, times.max);
    let OperationCounts { ok, fail, info } = soak.operations;
    let mut facts = vec![
        ("operations", format!("{ok} succeeded, {fail} failed, {info} with an unknown outcome")),
        ("checks", soak.checks.iter().map(CheckTotal::sentence).collect::<Vec<_>>().join(". ")),
        ("simulated time", duration(soak.simulated_ms)),
        ("wall-clock time", duration(soak.elapsed_ms)),
        ("CPU time", duration(cpu_time.total_ms)),
        ("shares of CPU time", cpu_time.shares()),
        ("seeds per CPU minute", format!("{:.0}", soak.seeds_per_cpu_minute)),
        ("operations per CPU minute", format!("{:.0}", soak.operations_per_cpu_minute)),
        ("recovery: first operation (median / p95 / max)", recovery(soak.recovery_first_ms)),
        ("recovery: all keys (median / p95 / max)", recovery(soak.recovery_all_ms)),
        ("build", soak.build.clone()),
    ];
    let family = |(name, line): (&String, &RecoveryLine)| format!("{name} {}", recovery(line.full_ms));
    let families: Vec<String> = soak.recovery.iter().map(family).collect();
    if !families.is_empty() {
        facts.push(("recovery by fault family (median / p95 / max)", families.join("; ")));
    }
    facts
}

/// Formats a duration: `3.5 s`, `2 min 5 s` or `1 h 20 min`.
pub fn duration(ms: u64) -> String {
    let seconds = ms / 1_000;
    match (seconds / 3_600, seconds / 60 % 60) {
        (0, 0) => format!("{}.{} s", seconds, ms / 100 % 10),
        (0, minutes) => format!("{minutes} min {} s", seconds % 60),
        (hours, minutes) => format!("{hours} h {minutes} min"),
    }
}

fn configuration(line: &ConfigurationLine) -> Vec<String> {
    let verdicts = line.verdicts;
    vec![
        line.mode.clone(),
        line.workload.clone(),
        verdicts.all().to_string(),
        verdicts.valid.to_string(),
        verdicts.invalid.to_string(),
        verdicts.unknown.to_string(),
        verdicts.vacuous.to_string(),
        line.completed_operations_per_seed_median.to_string(),
        duration(line.simulated_ms),
        format!("{:.0}", line.seeds_per_cpu_minute),
        format_confidence(line.failure_probability_max),
    ]
}

/// Returns the link to a stored failure's report, in its shrunk form if it has one.
fn report_of(example: &FailureExample) -> String {
    let directory = example.results.rsplit(['/', '\\']).next().unwrap_or_default();
    format!("failures/{directory}{}/report.html", if example.shrunk.is_some() { "/shrunk" } else { "" })
}

fn failure<'a>(invocation: &Invocation, group: &'a FailureGroup) -> FailureRow<'a> {
    let size = group.example.as_ref().and_then(|example| example.shrunk);
    let mut facts = match group.example.as_ref().and_then(|example| example.story.as_ref()) {
        Some(explanation) => {
            let cause = explanation.cause.iter().map(|cause| ("Cause", cause.clone()));
            [("Observed", explanation.headline.clone())].into_iter().chain(cause).collect()
        }
        None => vec![("Observed", group.sentence().to_owned())],
    };
    facts.extend(size.map(|size| ("Shrunk to", format!("{size} ({})", fault_words(group)))));
    facts.push(("First seeds", seed_list(&group.first_seeds)));
    FailureRow {
        group,
        seeds: pluralize(group.seeds, "seed"),
        facts,
        report: group.example.as_ref().map(report_of),
        further_reports: Vec::new(),
        command: command(invocation, group),
        advice: None,
        next_command: None,
    }
}

fn family<'a>((name, counts): (&'a String, &FaultCounts)) -> (&'a str, FaultCounts, u64) {
    (name, *counts, counts.effective.saturating_mul(100).checked_div(counts.injected).unwrap_or(0))
}

fn coverage(table: &CoverageTable) -> CoverageSection {
    let (reached, possible) = table.reached_and_possible();
    let families = table.families().into_iter();
    let impossible = table.impossible().into_iter();
    CoverageSection {
        mode: table.mode().name(),
        headline: format!("{reached} of {possible} pairs reached"),
        columns: families.map(|family| family.map_or("no fault", Family::name)).collect(),
        rows: table.rows(),
        impossible: impossible.map(|(reason, events)| (reason, events.join(", "))).collect(),
        refuted: table.refuted().join(", "),
    }
}
