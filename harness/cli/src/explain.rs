//! `squall explain`: explains why a run failed.

use clap::Args;
use squall_checker::Verdict;

use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::explanation::{CheckedExplanation, explain};

use super::console::print_error;
use super::exit::Exit;
use super::flags::OutputFlags;
use super::program_flag::ProgramFlag;
use super::result_path::{RunArgument, default_results, smallest};
use super::shown_run::ShownRun;

/// Explain a failing run: the violation, its cause, and the events that led to it
#[derive(Args, Debug)]
#[command(
    after_help = "If the run was shrunk, this explains the shrunk run, which fails in the same way.\n\nExamples:\n  squall explain\n  squall explain results/latest/failures/paxos-0x7"
)]
pub(super) struct ExplainCommand {
    #[command(flatten)]
    run: RunArgument,
    /// Derive the explanation again from the run's files, and check each of its claims against the trace
    #[arg(long)]
    verify: bool,
    #[command(flatten)]
    output: OutputFlags,
    #[command(flatten)]
    program: ProgramFlag,
}

impl ExplainCommand {
    pub(super) fn execute(mut self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let path = smallest(&self.run.find(&console, &default_results(), &mut self.program)?)?;
        let run = ShownRun::new(system, &self.program, &path)?;
        // If the failure reproduces, its explanation is useful even when the replay is not byte-identical.
        let differs = run.print_difference();
        let still_fails =
            |exit: &Exit| *exit == Exit::NotDeterministic && run.outcome.verdict() == Verdict::Invalid;
        if let Some(exit) = differs.filter(|exit| !still_fails(exit)) {
            return Ok(exit);
        }
        let checked = self.verify.then(|| explain(&run.plan.config, &run.outcome, None)).flatten();
        let Some(explanation) =
            checked.as_ref().map(|checked| checked.explanation.clone()).or_else(|| run.explanation())
        else {
            let reason = match run.outcome.verdict() {
                Verdict::Invalid => "the run has no trace; `squall replay` records one".into(),
                verdict => format!("the run did not fail: the verdict is {verdict}"),
            };
            print_error(&format!("there is nothing to explain in {}, because {reason}", path.display()));
            return Ok(Exit::Usage);
        };
        if self.output.json {
            console.json(&serde_json::json!({ "schema": 1, "story": explanation }))?;
        } else {
            let variations = explanation.variations.as_ref().map(ToString::to_string).unwrap_or_default();
            console.text(&format!("{explanation}\n{variations}"))?;
        }
        if let Some(CheckedExplanation { supported, rejected, .. }) = checked {
            console.say(format!("the trace supports {supported} of {} claims", supported + rejected.len()));
            rejected.iter().for_each(|claim| print_error(&format!("unsupported claim {claim}")));
            if !rejected.is_empty() {
                return Ok(Exit::Invalid);
            }
        }
        Ok(differs.unwrap_or(Exit::Valid))
    }
}
