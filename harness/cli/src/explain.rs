//! `squall explain`: explains why a run failed.

use clap::Args;
use squall_checker::{Verdict, Violation};
use squall_engine::systems;
use squall_engine::trial::FaultEpisode;
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::explanation::{
    CheckedExplanation, explain, fault_in_words, name_of_violation, with_clients,
};
use squall_pipeline::replay::read_page;
use squall_report::{Explanation, ExplanationStep};

use super::console::{Console, print_error};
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
        // A page has its explanation, so that needs neither the tested system nor the same build.
        if let Some(explanation) =
            read_page(&path)?.and_then(|page| page.explanation).filter(|_| !self.verify)
        {
            self.print(&console, &explanation)?;
            return Ok(Exit::Valid);
        }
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
            if let Some(violation) = run.outcome.first_violation() {
                self.print_proof(&console, &run, violation)?;
                return Ok(differs.unwrap_or(Exit::Valid));
            }
            print_error(&format!(
                "there is nothing to explain in {}, because the run did not fail: the verdict is {}",
                path.display(),
                run.outcome.verdict()
            ));
            return Ok(Exit::Usage);
        };
        self.print(&console, &explanation)?;
        run.outcome.cuts.notes().iter().for_each(|note| console.say(note));
        if let Some(CheckedExplanation { supported, rejected, .. }) = checked {
            console.say(format!("the trace supports {supported} of {} claims", supported + rejected.len()));
            rejected.iter().for_each(|claim| print_error(&format!("unsupported claim {claim}")));
            if !rejected.is_empty() {
                return Ok(Exit::Invalid);
            }
        }
        Ok(differs.unwrap_or(Exit::Valid))
    }

    fn print(&self, console: &Console, explanation: &Explanation) -> anyhow::Result<()> {
        if self.output.json {
            console.json(&serde_json::json!({ "schema": 1, "story": explanation }))?;
        } else {
            let variations = explanation.variations.as_ref().map(ToString::to_string).unwrap_or_default();
            console.text(&format!("{explanation}\n{variations}"))?;
        }
        Ok(())
    }

    /// Prints the faults and the checker's proof of a run that has no trace, from which to derive a cause.
    fn print_proof(&self, console: &Console, run: &ShownRun, violation: &Violation) -> anyhow::Result<()> {
        let ShownRun { plan, outcome, .. } = run;
        let in_words = |text: &String| with_clients(text, plan.config.clients.into());
        let injected = outcome.faults.iter().filter(|fault| fault.withheld.is_none());
        let step = |fault: &FaultEpisode| ExplanationStep {
            at_us: fault.start_us,
            text: fault_in_words(fault, &outcome.nodes),
        };
        let explanation = Explanation {
            name: name_of_violation(&violation.check, &violation.kind),
            headline: in_words(&violation.message),
            steps: injected.map(step).collect(),
            ..Explanation::default()
        };
        let proof: Vec<String> = violation.without_wrong_operation().steps.iter().map(in_words).collect();
        if self.output.json {
            console.json(&serde_json::json!({ "schema": 1, "story": explanation, "proof": proof }))?;
        } else {
            let mut text = format!("{}\n", explanation.headline);
            text.extend((1..).zip(&proof).map(|(number, step)| format!("{number:>5}. {step}\n")));
            if !explanation.steps.is_empty() {
                text += "The run had these faults:\n";
                text.extend(explanation.steps.iter().map(|step| format!("{step}\n")));
            }
            console.text(&text)?;
        }
        console.say(if plan.config.mode == systems::TURMOIL.mode() {
            "Squall cannot look for the cause, because turmoil records no messages; a trial on tokio::net does"
        } else {
            "Squall cannot look for the cause, because the run has no trace"
        });
        Ok(())
    }
}
