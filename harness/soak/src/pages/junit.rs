//! Formats a soak as JUnit XML. Each mode is a suite with one test case per workload and per failure cause. One more
//! suite covers the soak as a whole.
//!
//! Whenever the exit code is nonzero, at least one test case has a failure or error. Names contain no counts, because
//! reporters track cases by name. Seeds are counted rather than listed, because reporters cannot show a million cases.

use std::fmt::Write as _;

use squall_engine::facts::{Check, TestTotals};
use squall_pipeline::invocation::Invocation;
use squall_report::pluralize;

use super::{command, seed_list, unknown_seeds};
use crate::soak::account::{ACTIVITY, COMPLETENESS};
use crate::soak::{ConfigurationLine, FailureGroup, SoakResult, UnmetAssertion};

const END: &str = "</testsuites>\n";

/// A JUnit test case: its name and result.
struct Case(String, CaseResult);

/// The result of a JUnit test case, with its message.
enum CaseResult {
    Passed,
    Skipped(String),
    Error(String),
    Failure { kind: String, message: String, text: String },
}

impl CaseResult {
    fn failure(kind: &str, message: String) -> Self {
        Self::Failure { kind: kind.into(), text: message.clone(), message }
    }
}

/// Returns the text of `junit.xml`, which test reporters read.
/// Replay commands are built with `invocation`.
pub fn junit_for(invocation: &Invocation, soak: &SoakResult) -> String {
    let mut modes: Vec<&str> = soak.configurations.iter().map(|line| line.mode.as_str()).collect();
    modes.dedup();
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let _ = writeln!(xml, "<testsuites name=\"squall soak\" time=\"{}\">", seconds(soak.elapsed_ms));
    let results = format!("results: {}", soak.results);
    for mode in modes {
        let workloads =
            soak.configurations.iter().filter(|line| line.mode == mode).map(|line| workload_case(line, soak));
        let causes =
            soak.groups.iter().filter(|group| group.mode == mode).map(|group| cause_case(invocation, group));
        xml += &suite(mode, &workloads.chain(causes).collect::<Vec<_>>(), &results);
    }
    let tests = soak.tests.iter().flat_map(TestTotals::sentences);
    xml + &suite("soak", &soak_cases(soak), &tests.chain([results]).collect::<Vec<_>>().join("\n")) + END
}

/// Appends the error that aborted a soak to its `junit.xml`.
pub fn junit_with_error(xml: &str, message: &str) -> String {
    let case = Case("runs to its end".into(), CaseResult::Error(message.into()));
    xml.trim_end_matches(END).to_owned() + &suite("command", &[case], message) + END
}

fn workload_case(line: &ConfigurationLine, soak: &SoakResult) -> Case {
    let verdicts = line.verdicts;
    let result = if verdicts.unknown > 0 {
        CaseResult::Error(unknown_seeds(verdicts.unknown, soak))
    } else if verdicts.invalid > 0 {
        CaseResult::Skipped(format!("{verdicts}; each cause has its own test case"))
    } else if verdicts.valid == 0 {
        CaseResult::Skipped("too little happened to check".into())
    } else {
        CaseResult::Passed
    };
    Case(line.workload.clone(), result)
}

fn cause_case(invocation: &Invocation, group: &FailureGroup) -> Case {
    if group.is_known {
        return Case(group.title(), CaseResult::Skipped("a known cause".into()));
    }
    let again = command(invocation, group);
    let (count, first) = (pluralize(group.seeds, "seed"), seed_list(&group.first_seeds));
    let text = format!("{}\n{count}, first {first}\n{again}", group.explanation());
    Case(
        group.title(),
        CaseResult::Failure { kind: group.check.clone(), message: group.sentence().into(), text },
    )
}

/// Returns the result of one of the project's own tests, which has failed in this many seeds.
fn failed_test(seeds: u64, soak: &SoakResult) -> CaseResult {
    let message = format!("failed in {}; the case of its cause has the steps", pluralize(seeds, "seed"));
    if soak.groups.iter().all(|group| group.is_known) {
        CaseResult::Skipped(message)
    } else {
        CaseResult::failure("test", message)
    }
}

/// Returns the test cases that apply to the soak as a whole.
fn soak_cases(soak: &SoakResult) -> Vec<Case> {
    let determinism = match &soak.not_deterministic[..] {
        [] => CaseResult::Passed,
        seeds => CaseResult::failure(
            "determinism",
            format!("the same plan produced different runs for these seeds: {}", seed_list(seeds)),
        ),
    };
    let checks = soak.checks.iter().map(|total| {
        let result = total.never_performed().map(|omission| CaseResult::Skipped(omission.reason.clone()));
        match &total.check {
            Check::Test(name) if total.failed > 0 => Case(name.clone(), failed_test(total.failed, soak)),
            Check::Test(name) => Case(name.clone(), result.unwrap_or(CaseResult::Passed)),
            other => Case(format!("tests {other}"), result.unwrap_or(CaseResult::Passed)),
        }
    });
    let assertion = |unmet: &UnmetAssertion| Case(unmet.name.clone(), CaseResult::Skipped(unmet.to_string()));
    let cases =
        [Case("no two runs of a plan differ".into(), determinism), Case(ACTIVITY.into(), CaseResult::Passed)];
    let completeness = (!soak.shortfall.is_empty())
        .then(|| Case(COMPLETENESS.into(), CaseResult::Skipped(soak.shortfall.sentences().join("; "))));
    let suspicions = soak.suspicions.iter().map(|group| {
        let message = format!("{}\n{}\n{}", group.headline(), group.suspicion.message, group.replay);
        Case(format!("suspicion {}", group.suspicion.title()), CaseResult::Skipped(message))
    });
    let assertions = soak.unmet_assertions.iter().map(assertion);
    let mut cases: Vec<Case> =
        cases.into_iter().chain(completeness).chain(checks).chain(assertions).chain(suspicions).collect();
    for entry in &soak.unmet {
        match cases.iter_mut().find(|Case(name, _)| *name == entry.name) {
            Some(Case(_, result)) => {
                let details = if let CaseResult::Skipped(details) = result { details.as_str() } else { "" };
                let is_new = !entry.reason.contains(details);
                *result =
                    CaseResult::Error(if is_new { format!("{entry}\n{details}") } else { entry.to_string() });
            }
            None => cases.push(Case(entry.name.clone(), CaseResult::Error(entry.to_string()))),
        }
    }
    cases
}

fn suite(name: &str, cases: &[Case], output: &str) -> String {
    let (name, mut body) = (escaped(name), String::new());
    let (mut failures, mut errors, mut skipped) = (0, 0, 0);
    for Case(case, result) in cases {
        let end = match result {
            CaseResult::Passed => "/>".into(),
            CaseResult::Skipped(message) => {
                skipped += 1;
                format!("><skipped message=\"{0}\">{0}</skipped></testcase>", escaped(message))
            }
            CaseResult::Error(message) => {
                errors += 1;
                // GitLab shows an element's text, and not its message.
                format!("><error message=\"{0}\">{0}</error></testcase>", escaped(message))
            }
            CaseResult::Failure { kind, message, text } => {
                failures += 1;
                let [kind, message, text] = [kind, message, text].map(|text| escaped(text));
                format!("><failure type=\"{kind}\" message=\"{message}\">{text}</failure></testcase>")
            }
        };
        let _ = writeln!(body, "    <testcase classname=\"squall.{name}\" name=\"{}\"{end}", escaped(case));
    }
    let (tests, output) = (cases.len(), escaped(output));
    format!(
        "  <testsuite name=\"squall.{name}\" tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\" \
         skipped=\"{skipped}\">\n{body}    <system-out>{output}</system-out>\n  </testsuite>\n"
    )
}

fn seconds(ms: u64) -> String {
    format!("{}.{:03}", ms / 1_000, ms % 1_000)
}

/// Escapes a string for XML. Characters that are invalid in XML become U+FFFD.
fn escaped(text: &str) -> String {
    let mut xml = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => xml.push_str("&amp;"),
            '<' => xml.push_str("&lt;"),
            '>' => xml.push_str("&gt;"),
            '"' => xml.push_str("&quot;"),
            '\n' => xml.push_str("&#10;"),
            '\t' => xml.push(' '),
            '\u{fffe}' | '\u{ffff}' => xml.push('\u{fffd}'),
            control if control.is_control() => xml.push('\u{fffd}'),
            plain => xml.push(plain),
        }
    }
    xml
}
