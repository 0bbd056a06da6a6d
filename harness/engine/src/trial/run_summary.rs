//! The summary of a run in a few lines, which commands print, tests panic with, and reports show at the top.
//!
//! Snapshot tests check the format. Scripts should read the JSON of a run instead.

use std::fmt::{self, Display, Formatter};

use squall_checker::Verdict;

use super::config::RunConfig;
use super::outcome::Outcome;
use super::released::offered_system;
use super::story::Story;

#[expect(deprecated, reason = "its released path")]
pub use super::released::offer_commands_by;

/// The maximum number of sentences in a summary. Further ones are only counted.
const SENTENCES_MAX: usize = 3;

/// A run, to be formatted as a summary of a few lines.
#[derive(Clone, Copy, Debug)]
pub struct RunSummary<'a> {
    /// The configuration of the run.
    pub config: &'a RunConfig,
    /// The seed that generated the plan.
    pub seed: u64,
    /// The outcome of the run, which the summary describes.
    pub outcome: &'a Outcome,
    /// The folder with the report and the plan, if the run was stored.
    pub results: Option<&'a str>,
    /// The size of the shrunk plan in words, if the plan was shrunk.
    pub shrunk: Option<&'a str>,
    /// The story of the failure. It takes the place of the violations.
    pub story: Option<&'a Story>,
}

/// Formats a count with its noun: `1 fault`, `4 faults`.
pub fn pluralize(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Quotes a word for a shell, if that is necessary.
pub fn shell_quote(word: &str) -> String {
    let plain = |letter: char| letter.is_alphanumeric() || "/._-+:=,@%".contains(letter);
    if !word.is_empty() && word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// A system under test that squall knows only from its user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnSystem {
    /// The shell command of the test that creates the system.
    Test(String),
    /// The options of squall that name the programs, as words of a shell command.
    Programs(String),
}

impl OwnSystem {
    /// Returns the shell command that executes a command of squall on this system, such as `run --seed 7`.
    pub fn command(&self, words: &str) -> String {
        match self {
            Self::Test(test) => format!("SQUALL_COMMAND={} {test}", shell_quote(words)),
            Self::Programs(options) => format!("squall {words} {options}"),
        }
    }
}

/// Returns the shell command that executes a command of squall, such as `run --seed 7`.
pub fn squall_command(words: &str) -> String {
    offered_system().map_or_else(|| format!("squall {words}"), |system| system.command(words))
}

/// Returns the command that repeats a stored run. `path` is its results folder or its plan.
pub fn replay_command(path: &str) -> String {
    squall_command(&format!("replay {}", shell_quote(path)))
}

impl RunSummary<'_> {
    /// Returns the first line: the verdict, the check, the seed, and the size of the run.
    pub fn headline(&self) -> String {
        let Self { config, outcome, seed, .. } = *self;
        let check =
            outcome.violations.first().map_or(String::new(), |first| complaint(&config.workload, first));
        let counts = outcome.operations;
        let mut sizes = vec![
            config.mode.clone(),
            pluralize(u64::from(config.nodes), "node"),
            pluralize(u64::from(config.clients), "client"),
            pluralize(counts.ok + counts.fail + counts.info, "operation"),
            pluralize(outcome.faults_injected() as u64, "fault"),
        ];
        let shrunk = self.shrunk.map_or(String::new(), |sizes| format!("; shrunk to {sizes}"));
        let outside = if outcome.outside_model { "; outside the fault model" } else { "" };
        let unsure = if outcome.is_repeatable { "" } else { "; not reproducible" };
        let (verdict, mut workload) = (outcome.verdict, config.workload_name());
        if workload == "none" {
            workload = "the system";
            sizes.drain(2..4);
        }
        format!(
            "{verdict}: {workload}{check}, seed {seed:#x} ({}{outside}{unsure}{shrunk})",
            sizes.join(", ")
        )
    }

    /// Returns one sentence for each violation, or for each reason of an unknown or vacuous verdict.
    pub fn sentences(&self) -> Vec<String> {
        let all: Vec<String> = match self.outcome.verdict {
            Verdict::Invalid => self.outcome.violations.iter().map(|one| one.message.clone()).collect(),
            Verdict::Valid => Vec::new(),
            Verdict::Vacuous | Verdict::Unknown => self.outcome.remarks.clone(),
        };
        let more = all.len().saturating_sub(SENTENCES_MAX);
        let mut sentences: Vec<String> = all.iter().take(SENTENCES_MAX).map(|text| one_line(text)).collect();
        if more > 0 {
            sentences.push(format!("and {more} more"));
        }
        sentences
    }
}

/// Says that a check has failed, as the words that follow the name of the workload.
#[doc(hidden)]
pub fn complaint(workload: &str, violation: &squall_checker::Violation) -> String {
    let check: &str = &violation.check;
    match check {
        "durable" => " lost an acknowledged write".into(),
        "linearizable" | "exactly-once" => format!(" is not {check}"),
        "transactions" if workload == check => " are not strictly serializable".into(),
        "transactions" if workload.starts_with("transactions:") => {
            format!(" are not {}", &workload["transactions:".len()..])
        }
        "transactions" => " has transactions that are not isolated".into(),
        "monitor" if violation.kind == "exit" => " makes a program exit".into(),
        "monitor" => " breaks an invariant".into(),
        "recovery" | "availability" | "start" => " gets no answer".into(),
        "settled" => " leaves the replicas different".into(),
        "panic" => " causes a panic".into(),
        _ => format!(" fails the check {check}"),
    }
}

/// Replaces line breaks by spaces.
fn one_line(text: &str) -> String {
    text.replace(['\n', '\r'], " ")
}

impl Display for RunSummary<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.headline())?;
        let story = self.story.map(|story| story.to_string().lines().map(str::to_owned).collect());
        for line in story.unwrap_or_else(|| self.sentences()) {
            write!(f, "\n  {line}")?;
        }
        if let (Some(folder), true) = (self.results, self.outcome.verdict != Verdict::Valid) {
            let keep = format!("replay {} --save tests/regressions", shell_quote(folder));
            write!(f, "\n  report:    {folder}/report.html")?;
            write!(f, "\n  replay:    {}", replay_command(folder))?;
            write!(f, "\n  keep it:   {}", squall_command(&keep))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use squall_checker::Violation;

    use super::*;
    use crate::nemesis::Family;
    use crate::trial::{FaultRecord, OperationCounts};

    fn fault(id: u32) -> FaultRecord {
        FaultRecord {
            id,
            family: Family::Link,
            description: "lose 10% of replies".into(),
            targets: Vec::new(),
            start_us: 0,
            end_us: None,
            effective: 1,
            withheld: None,
        }
    }

    fn outcome(verdict: Verdict, messages: &[&str]) -> Outcome {
        let violation = |message: &&str| Violation {
            check: "exactly-once".into(),
            kind: "duplicated".into(),
            key: Some("k3".into()),
            message: (*message).into(),
            operations: Vec::new(),
            edges: Vec::new(),
            steps: Vec::new(),
            longest_order: Vec::new(),
        };
        Outcome {
            verdict,
            violations: messages.iter().map(violation).collect(),
            remarks: vec!["vacuous: operations that succeeded: 0, at least 100 needed".into()],
            checks: Vec::new(),
            digest: String::new(),
            operations: OperationCounts { ok: 300, fail: 4, info: 8 },
            faults: (0..4).map(fault).collect(),
            outside_model: false,
            phases: Vec::new(),
            simulated_us: 0,
            recovery_us: None,
            lines: Vec::new(),
            node_events: Vec::new(),
            nodes: Vec::new(),
            messages: Vec::new(),
            node_states: Vec::new(),
            coverage: Default::default(),
            trace: Vec::new(),
            processor_time: Default::default(),
            is_repeatable: true,
            calls_digest: 0,
        }
    }

    fn summary(outcome: &Outcome, results: Option<&str>) -> String {
        let config = RunConfig { clients: 8, ..RunConfig::default() };
        RunSummary { config: &config, seed: 0x3f2a, outcome, results, shrunk: None, story: None }.to_string()
    }

    #[test]
    fn the_summary_of_a_failure_names_the_report_and_the_replay_command() {
        let twice =
            "append k3 17 by process 2 was applied twice: read k3 by process 5 returned [4, 17, 9, 17]";
        let text = summary(
            &outcome(Verdict::Invalid, &[twice]),
            Some("results/append/20260712T101500Z-paxos-0x3f2a"),
        );
        insta::assert_snapshot!(text, @r"
        invalid: append is not exactly-once, seed 0x3f2a (paxos, 5 nodes, 8 clients, 312 operations, 4 faults)
          append k3 17 by process 2 was applied twice: read k3 by process 5 returned [4, 17, 9, 17]
          report:    results/append/20260712T101500Z-paxos-0x3f2a/report.html
          replay:    squall replay results/append/20260712T101500Z-paxos-0x3f2a
          keep it:   squall replay results/append/20260712T101500Z-paxos-0x3f2a --save tests/regressions
        ");
    }

    #[test]
    fn the_summary_of_a_shrunk_failure_has_its_new_size() {
        let (outcome, config) = (outcome(Verdict::Invalid, &["one"]), RunConfig::default());
        let shrunk = Some("3 nodes, 2 clients, 4 operations, 1 fault");
        let summary =
            RunSummary { config: &config, seed: 7, outcome: &outcome, results: None, shrunk, story: None };
        insta::assert_snapshot!(summary.headline(), @"invalid: append is not exactly-once, seed 0x7 (paxos, 5 nodes, 10 clients, 312 operations, 4 faults; shrunk to 3 nodes, 2 clients, 4 operations, 1 fault)");
    }

    #[test]
    fn only_the_first_violations_are_listed_each_on_one_line() {
        let outcome = outcome(Verdict::Invalid, &["one", "two\nlines", "three", "four", "five"]);
        insta::assert_snapshot!(summary(&outcome, None), @r"
        invalid: append is not exactly-once, seed 0x3f2a (paxos, 5 nodes, 8 clients, 312 operations, 4 faults)
          one
          two lines
          three
          and 2 more
        ");
    }

    #[test]
    fn a_vacuous_run_has_its_reasons_and_a_valid_run_one_line() {
        let mut vacuous = outcome(Verdict::Vacuous, &[]);
        vacuous.outside_model = true;
        insta::assert_snapshot!(summary(&vacuous, Some("a folder")), @r"
        vacuous: append, seed 0x3f2a (paxos, 5 nodes, 8 clients, 312 operations, 4 faults; outside the fault model)
          vacuous: operations that succeeded: 0, at least 100 needed
          report:    a folder/report.html
          replay:    squall replay 'a folder'
          keep it:   squall replay 'a folder' --save tests/regressions
        ");
        assert_eq!(summary(&outcome(Verdict::Valid, &[]), Some("x")).lines().count(), 1);
    }
}
