//! `squall verify`: verifies the proof of a verdict on a recorded history, without rerunning the checker.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use serde_json::{Map, Value};
use squall_checker::Bounds;
use squall_checker::format::{Format, Limits, read, read_with_columns};
use squall_checker::judge::CertifiedVerdict;

use squall_pipeline::clocks::Stopwatch;

use super::check::inputs::find_histories;
use super::console::print_line;
use super::exit::Exit;
use super::flags::{self, OutputFlags};

/// Verify a proof written by `squall check --certificate`
///
/// An independent verifier checks the proof without rerunning the checker. The exit code is 0 if the verdict is proven
/// (whatever the verdict), 1 if it is not, and 3 if the proof is missing or too large.
#[derive(Args, Debug)]
pub(super) struct VerifyCommand {
    /// The history: a file (optionally .gz or .zst), a Jepsen test directory, or - for stdin
    #[arg(value_name = "HISTORY")]
    history: PathBuf,
    /// The file that `squall check --certificate` wrote
    #[arg(value_name = "CERTIFICATE")]
    certificate: PathBuf,
    /// The consistency level that the history was checked at; needed only for certificates from early releases, which
    /// do not record it [default: strict-serializable]
    #[arg(long, value_name = "NAME")]
    level: Option<String>,
    /// How the check treated failed compare-and-sets (see `squall check --help`); needed only for certificates from
    /// early releases, which do not record it [default: evidence]
    #[arg(long, value_name = "NAME")]
    failed_cas: Option<String>,
    /// The time limit for verification; if it is exceeded, the verdict counts as not proven
    #[arg(long, value_name = "TIME", value_parser = flags::duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    output: OutputFlags,
}

impl VerifyCommand {
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let (console, stopwatch) = (self.output.console(), Stopwatch::start());
        let is_over = || self.timeout.is_some_and(|timeout| stopwatch.wall() >= timeout);
        let bounds = Bounds { should_stop: &is_over, ..Bounds::default() };
        let certificate = self.certificate.display();
        let expected = "pass the file that `squall check --certificate` wrote";
        let text = squall_files::read_text(&self.certificate)
            .with_context(|| format!("cannot read {certificate}; {expected}"))?;
        let unreadable = || format!("{certificate} is not a certificate; {expected}");
        let mut fields: Map<String, Value> = serde_json::from_str(&text).with_context(unreadable)?;
        let sources = find_histories(&self.history)?;
        let [source] = sources.as_slice() else {
            anyhow::bail!(
                "{} has {} histories, but a certificate is for one; pass that history's file",
                self.history.display(),
                sources.len()
            )
        };
        let (name, (bytes, _)) = (source.name(), source.read()?);
        let names_settings = fields.contains_key("format");
        if names_settings {
            let has_flags = self.level.is_some() || self.failed_cas.is_some();
            anyhow::ensure!(
                !has_flags,
                "{certificate} records its own settings; remove --level and --failed-cas"
            );
        } else {
            self.add_settings(&mut fields, read(&name, &bytes, None, Limits::default())?.format());
        }
        let certified: CertifiedVerdict = serde_json::from_value(fields.into()).with_context(unreadable)?;
        let (format, model) = certified.format_and_model().with_context(unreadable)?;
        let recorded =
            read_with_columns(&name, &bytes, Some(format), Limits::default(), certified.columns())?;
        let (verdict, proven) = (certified.verdict, certified.verify(&recorded, model, &bounds)?);
        let exit = match &proven {
            Ok(()) => Exit::Valid,
            Err(reason) if reason.is_undecided() => Exit::Unknown,
            Err(_) => Exit::Invalid,
        };
        match &proven {
            Ok(()) => console.say(format!("proven: {name} is {verdict} (model {model})")),
            Err(reason) => {
                print_line(&format!("not proven: {certificate} says that {name} is {verdict}; {reason}"))
            }
        }
        if exit == Exit::Invalid && !names_settings {
            print_line(
                "  it does not record the --level and --failed-cas of its check; if you used them, pass them again",
            );
        }
        if self.output.json {
            console.json(&serde_json::json!({
                "schema": 1,
                "file": name,
                "model": model.name(),
                "verdict": verdict,
                "proven": proven.is_ok(),
                "reason": proven.err().map(|reason| reason.to_string()),
            }))?;
        }
        Ok(exit)
    }

    /// Fills in the settings that are missing from certificates written by the first release.
    fn add_settings(&self, fields: &mut Map<String, Value>, format: Format) {
        let level = self.level.as_deref().unwrap_or("strict-serializable");
        let failed_cas = self.failed_cas.as_deref().unwrap_or("evidence");
        for (field, value) in [("format", format.name()), ("level", level), ("failed_cas", failed_cas)] {
            fields.insert(field.into(), value.into());
        }
    }
}
