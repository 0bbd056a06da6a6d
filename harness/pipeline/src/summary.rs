//! The short run summary used in command output, test panic messages and report headers.
//!
//! Snapshot tests check the format. Scripts should read the JSON of a run instead.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use squall_checker::{Verdict, Violation};
use squall_engine::trial::{RunResult, RunSettings, shell_quote};
use squall_report::{Explanation, pluralize};

mod failure_words;

pub use failure_words::failure_in_words;

/// The maximum number of sentences shown in a summary. The rest are reported as a count.
const SENTENCES_MAX: usize = 3;

/// Formats a run as a short summary.
#[derive(Clone, Copy, Debug)]
pub struct ResultSummary<'a> {
    /// The configuration of the run.
    pub config: &'a RunSettings,
    /// The seed that generated the plan.
    pub seed: u64,
    /// The outcome of the run, which the summary describes.
    pub outcome: &'a RunResult,
    /// The directory with the report and the plan, if the run was stored.
    pub results: Option<&'a str>,
    /// A description of the shrunk plan's size, if the plan was shrunk.
    pub shrunk: Option<&'a str>,
    /// The failure explanation. If present, it is shown instead of the violations.
    pub explanation: Option<&'a Explanation>,
}

/// A user's system under test, described by how to run Squall commands against it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnSystem {
    /// The shell command that runs the test which defines the system.
    Test(String),
    /// The `squall` options that specify the programs, in shell syntax.
    Programs(String),
}

impl OwnSystem {
    /// Returns the shell command that runs a `squall` subcommand, such as `run --seed 7`, against this system.
    pub fn command(&self, words: &str) -> String {
        match self {
            Self::Test(test) => format!("SQUALL_COMMAND={} {test}", shell_quote(words)),
            Self::Programs(options) => format!("squall {words} {options}"),
        }
    }
}

/// Returns the shell command that runs a `squall` subcommand, such as `run --seed 7`.
pub fn squall_command(words: &str) -> String {
    format!("squall {words}")
}

/// Returns the command that replays a stored run. `path` is its results directory or plan file.
pub fn replay_command(path: &str) -> String {
    squall_command(&format!("replay {}", shell_quote(path)))
}

impl ResultSummary<'_> {
    /// Returns the summary's first line, which shows the verdict, check, seed and run size.
    pub fn headline(&self) -> String {
        let Self { config, outcome, seed, .. } = *self;
        let counts = outcome.operations;
        let mut sizes = vec![
            config.mode.label().to_owned(),
            pluralize(u64::from(config.nodes), "node"),
            pluralize(u64::from(config.clients), "client"),
            pluralize(counts.ok + counts.fail + counts.info, "operation"),
            pluralize(outcome.faults_injected() as u64, "fault"),
        ];
        let shrunk = self.shrunk.map_or(String::new(), |sizes| format!("; shrunk to {sizes}"));
        let outside = if outcome.outside_model { "; outside the fault model" } else { "" };
        let unsure = if outcome.is_repeatable { "" } else { "; not reproducible" };
        let name = if config.workload == "none" { "the system" } else { config.workload.as_str() };
        if config.workload == "none" {
            sizes.drain(2..4);
        }
        let subject = match outcome.first_violation() {
            None => name.to_owned(),
            Some(first) => failure_in_words(&config.workload_choice(), first),
        };
        let (verdict, sizes) = (outcome.verdict(), sizes.join(", "));
        let caveat = match outcome.findings.tests().and_then(|tests| tests.totals().caveat()) {
            Some(caveat) if verdict == Verdict::Valid => format!("; {caveat}"),
            _ => String::new(),
        };
        format!("{verdict}: {subject}, seed {seed:#x} ({sizes}{outside}{unsure}{shrunk}){caveat}")
    }

    /// Returns one sentence per violation, or per reason for an unknown or vacuous verdict.
    pub fn sentences(&self) -> Vec<String> {
        let all: Vec<String> = match self.outcome.verdict() {
            Verdict::Invalid => self.distinct_violations().map(|one| one.message.clone()).collect(),
            Verdict::Valid => Vec::new(),
            Verdict::Vacuous | Verdict::Unknown => self.outcome.remarks(),
        };
        let more = all.len().saturating_sub(SENTENCES_MAX);
        let mut sentences: Vec<String> = all.iter().take(SENTENCES_MAX).map(|text| one_line(text)).collect();
        if more > 0 {
            sentences.push(format!("and {more} more"));
        }
        sentences
    }

    /// Returns the violations, except those of a key that an earlier check has already reported.
    fn distinct_violations(&self) -> impl Iterator<Item = &Violation> {
        let mut first_checks = BTreeMap::new();
        self.outcome.findings.violations().filter(move |violation| match &violation.key {
            Some(key) => *first_checks.entry(key).or_insert(&violation.check) == &violation.check,
            None => true,
        })
    }
}

/// Replaces line breaks by spaces.
fn one_line(text: &str) -> String {
    text.replace(['\n', '\r'], " ")
}

impl Display for ResultSummary<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.headline())?;
        let explanation =
            self.explanation.map(|explanation| explanation.to_string().lines().map(str::to_owned).collect());
        for line in explanation.unwrap_or_else(|| self.sentences()) {
            write!(f, "\n  {line}")?;
        }
        if let (Some(directory), true) = (self.results, self.outcome.verdict() != Verdict::Valid) {
            let keep = format!("replay {} --save tests/regressions", shell_quote(directory));
            write!(f, "\n  report:    {directory}/report.html")?;
            write!(f, "\n  replay:    {}", replay_command(directory))?;
            write!(f, "\n  keep it:   {}", squall_command(&keep))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
