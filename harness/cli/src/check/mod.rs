//! `squall check`: checks or converts histories recorded by Squall or other tools, without running a simulation.

mod appends;
mod etcd_report;
mod initial;
pub(crate) mod inputs;
mod maelstrom_run;
mod output;
mod progress;
mod proof;
pub(crate) mod watchdog;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use squall_checker::format::{Columns, Format, Limits, read_with_columns};
use squall_checker::judge::{
    CertifiedVerdict, FailedCas, JudgeOptions, Model, RecordingVerdict, judge_at_level,
};
use squall_checker::kv::InitialValues;
use squall_checker::render::PrecedenceGraph;
use squall_checker::transactions::ConsistencyLevel;
use squall_checker::{Bounds, Verdict, model_program};
use squall_files::FileKind;
use squall_files::results::{StoreError, check_output, ensure_different, write_file};
use squall_pipeline::experiment::UnknownName;
use squall_pipeline::model_program::ModelCommand;
use squall_report::{history_page, pluralize};

use super::console::{Console, error_text, print_error, print_line};
use super::exit::Exit;
use super::flags::{self, JobsFlag, OutputFlags};
use super::open::OpenFlag;
use crate::output_file::OutputFile;
use inputs::{HistorySource, find_histories};
use output::{CheckedHistory, UndecidedJson, UnreadableJson};
use progress::CheckProgress;
use watchdog::{CheckState, Watchdog};

/// The search may use `--memory` divided by this value. The remaining memory is for the history itself.
const SEARCH_SHARE: usize = 4;

/// Check recorded histories, without a simulation
#[derive(Args, Debug)]
pub(crate) struct CheckCommand {
    /// The histories to check: files (optionally .gz or .zst), directories such as Jepsen test results, or - for stdin
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,
    /// The format of the histories. Use auto to detect it. `squall list formats` shows all formats
    #[arg(long, value_name = "NAME", default_value = "auto", value_parser = format)]
    format: OrAuto<Format>,
    /// Map the parts of an operation to the fields of a CSV, JSON or EDN file, such as process=client,f=op,start=t0. The parts are process,
    /// type, status, f, key, value, expected, new, output, actual, error, success, found, changed, unknown, version, id, time, start,
    /// end and duration. If the file has its own name for an operation, map that too, as in write=1. To classify an error, use absent=TEXT,
    /// failed=TEXT or indeterminate=TEXT. To skip a field, use ignore=FIELD, and to leave out an operation, use skip=NAME. For a
    /// bank, total=100 gives the sum of the balances, balances=negative allows overdrafts, and accounts=nonzero lets reads omit
    /// empty accounts
    #[arg(long, value_name = "PART=COLUMN,…", value_parser = columns)]
    map: Option<Columns>,
    /// The data type to check against, such as register or queue. Use auto to detect it. `squall list models` shows all models
    #[arg(long, value_name = "NAME", default_value = "auto", value_parser = model)]
    model: OrAuto<Model>,
    /// Check against a custom model program, such as 'python3 model.py'. It answers each JSON line on stdin with one
    /// line: `{"init":true}` with the initial `{"states":[…]}`, `{"key":OPERATION}` with the object's `{"key":K}`, and
    /// `{"state":S,"input":I,"output":O}` with the next `{"states":[…]}`, of which an illegal operation has none
    #[arg(long, value_name = "COMMAND")]
    #[arg(conflicts_with_all = ["model", "initial", "failed_cas", "level", "certificate", "convert"])]
    model_command: Option<ModelCommand>,
    /// The initial value of the registers, such as 0 or {"x":1,"y":2}. Use @FILE to read the JSON from a file [default:
    /// nil; Squall asks if the first reads suggest another value]
    #[arg(long, value_name = "VALUE", value_parser = initial::parse)]
    initial: Option<InitialValues>,
    /// When to treat a failed compare-and-set as proof that the key held a different value: `evidence` does so only if the error reports a
    /// mismatch, `always` does so for every failure, and `ignore` never does
    #[arg(long, default_value = "evidence", value_parser = failed_cas())]
    failed_cas: FailedCas,
    /// The consistency or isolation level to check, such as causal or serializable; `squall list levels` shows all levels
    #[arg(long, value_name = "NAME", default_value = "strict-serializable", value_parser = level)]
    level: ConsistencyLevel,
    /// The time limit per history; if it is exceeded, the verdict is unknown
    #[arg(long, value_name = "TIME", value_parser = flags::duration)]
    timeout: Option<Duration>,
    /// The total memory limit, a quarter of which is for the linearization search. If the limit is exceeded, the verdict is
    /// unknown
    #[arg(long, value_name = "SIZE", default_value = "4G", value_parser = bytes)]
    memory: usize,
    /// Draw the operations of each violation and explain it step by step
    #[arg(long)]
    explain: bool,
    /// Verify the proof of each verdict, such as its linearization, with a simpler, independent verifier
    #[arg(long)]
    verify: bool,
    /// Write the proofs of the verdicts as JSON. Requires a single history
    #[arg(long, value_name = "FILE")]
    #[arg(value_parser = OutputFile::parser(FileKind::Certificate))]
    certificate: Option<OutputFile>,
    /// Write an HTML report. Requires a single history
    #[arg(long, value_name = "FILE")]
    #[arg(value_parser = OutputFile::parser(FileKind::Page))]
    report: Option<OutputFile>,
    /// Show the report in the browser
    #[arg(long, requires = "report")]
    open: bool,
    /// Write the precedence graph of the first violation in Graphviz DOT format. Requires a single history
    #[arg(long, value_name = "FILE")]
    #[arg(value_parser = OutputFile::parser(FileKind::Graph))]
    dot: Option<OutputFile>,
    /// Convert a single history instead of checking it. Specify either a format (jsonl, edn or tsv) or a file name with one of these
    /// extensions
    #[arg(long, value_name = "FORMAT", conflicts_with_all = ["report", "dot", "certificate", "verify"])]
    convert: Option<PathBuf>,
    /// The file that --convert writes the converted history to [default: stdout]
    #[arg(long = "output", short, value_name = "FILE", requires = "convert", visible_alias = "output-file")]
    #[arg(value_parser = OutputFile::parser(FileKind::History))]
    output_file: Option<OutputFile>,
    #[command(flatten)]
    jobs: JobsFlag,
    #[command(flatten)]
    output: OutputFlags,
}

/// Returns the parser of `--failed-cas`.
fn failed_cas() -> impl TypedValueParser<Value = FailedCas> {
    PossibleValuesParser::new(["evidence", "always", "ignore"]).map(|name| match name.as_str() {
        "ignore" => FailedCas::Ignore,
        "always" => FailedCas::Always,
        _ => FailedCas::Evidence,
    })
}

/// A flag value that is either explicit or `auto` (`None`).
#[derive(Clone, Copy, Debug)]
struct OrAuto<T>(Option<T>);

fn format(text: &str) -> Result<OrAuto<Format>, String> {
    or_auto("format", text, &Format::ALL.map(Format::name))
}

fn columns(text: &str) -> Result<Columns, String> {
    text.parse().map_err(|error: squall_checker::format::UnknownName| error.to_string())
}

fn model(text: &str) -> Result<OrAuto<Model>, String> {
    or_auto("model", text, &Model::all().iter().map(|model| model.name()).collect::<Vec<_>>())
}

fn level(text: &str) -> Result<ConsistencyLevel, String> {
    text.parse().map_err(|unknown: squall_checker::format::UnknownName| unknown.to_string())
}

fn or_auto<T: std::str::FromStr>(
    what: &'static str,
    text: &str,
    known: &[&str],
) -> Result<OrAuto<T>, String> {
    if text == "auto" {
        return Ok(OrAuto(None));
    }
    let unknown = |_| UnknownName::new(what, text, known).to_string();
    text.parse().map(|value| OrAuto(Some(value))).map_err(unknown)
}

/// Parses a size such as `512M`.
pub(crate) fn bytes(text: &str) -> Result<usize, String> {
    let expected = || "expected a size such as 512M or 2G".to_owned();
    let text = text.trim_end_matches(['B', 'b']).trim_end_matches('i');
    let (digits, shift) = match text.char_indices().last() {
        Some((end, 'K' | 'k')) => (&text[..end], 10),
        Some((end, 'M' | 'm')) => (&text[..end], 20),
        Some((end, 'G' | 'g')) => (&text[..end], 30),
        _ => (text, 0),
    };
    let number: usize = digits.trim().parse().map_err(|_| expected())?;
    number.checked_mul(1 << shift).ok_or_else(expected)
}

/// Returns the more severe of two exit codes. Lower codes are more severe, except that 0 is the least severe and an
/// internal error is the most severe, because it makes all other results unreliable.
fn most_severe(one: Exit, other: Exit) -> Exit {
    let rank = |exit: &Exit| match exit {
        Exit::Internal => 0,
        Exit::Valid => u8::MAX,
        code => *code as u8,
    };
    std::cmp::min_by_key(one, other, rank)
}

/// Returns an error if writing `output` would overwrite the input history.
fn ensure_kept(source: &HistorySource, output: &Path) -> Result<(), StoreError> {
    ensure_different(
        output,
        match source {
            HistorySource::Stdin => Path::new("/dev/stdin"),
            HistorySource::File(path) | HistorySource::Cobra(path) => path,
        },
    )
}

/// Writes the precedence graph of the first violation. If there is none, writes an empty graph to replace any stale
/// file.
fn write_graph(console: &Console, file: &OutputFile, judged: &RecordingVerdict<'_>) -> anyhow::Result<()> {
    let (graph, note) = match judged.outcome.violations.first() {
        Some(violation) => (PrecedenceGraph::new(violation, &|id| judged.history.lane(id)), ""),
        None => (PrecedenceGraph::empty(), " (empty, because no violation was found)"),
    };
    file.write(&graph.to_dot())?;
    console.say(format!("  graph:     {}{note}", file.path.display()));
    Ok(())
}

impl CheckCommand {
    pub(crate) fn execute(self) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let watchdog = Watchdog::start(self.timeout, self.memory);
        let limit = watchdog.state().limit.take();
        let mut sources = Vec::new();
        for path in &self.paths {
            match find_histories(path) {
                Ok(found) => sources.extend(found),
                // The error was already printed before the watchdog re-executed the process.
                Err(_) if limit.is_some() => {}
                Err(error) => {
                    print_error(&error_text(&error));
                    watchdog.state().exit = Exit::Usage;
                }
            }
        }
        let count = sources.len();
        for (flag, is_given) in [
            ("--report", self.report.is_some()),
            ("--dot", self.dot.is_some()),
            ("--certificate", self.certificate.is_some()),
            ("--convert", self.convert.is_some()),
        ] {
            anyhow::ensure!(
                !is_given || count <= 1,
                "{flag} needs a single history, but {count} were found; pass one of them"
            );
        }
        if let Some(limit) = limit {
            self.report_limit(&console, &mut watchdog.state(), &limit)?;
        }
        if let Some(source) = sources.first() {
            let mut outputs = [&self.report, &self.dot, &self.certificate].into_iter().flatten();
            outputs.try_for_each(|output| ensure_kept(source, &output.path))?;
        }
        let several = count > 1 || self.paths.iter().any(|path| path.is_dir());
        let done = watchdog.state().done;
        for source in sources.iter().skip(done) {
            if let Some(target) = &self.convert {
                self.convert(&console, source, target, &watchdog)?;
            } else if let Err(error) = self.check(&console, source, &watchdog) {
                self.report_error(&console, &mut watchdog.state(), &error, several)?;
            }
        }
        let state = watchdog.state();
        if several && state.totals.files > 0 {
            console.say(state.totals.text());
            if self.output.json {
                console.json(&state.totals)?;
            }
        }
        Ok(state.exit)
    }

    /// Prints the error that aborted a check. If the history has no verdict yet, counts it as unreadable.
    fn report_error(
        &self,
        console: &Console,
        state: &mut CheckState,
        error: &anyhow::Error,
        several: bool,
    ) -> anyhow::Result<()> {
        let error = error_text(error);
        print_error(&error);
        if let Some(current) = state.current.take_if(|current| !current.is_counted) {
            state.totals.count(None);
            if self.output.json && several {
                let file = &current.name;
                console.json(&UnreadableJson { schema: 1, verdict: None, file, error: &error })?;
            }
        }
        state.finish(Exit::Usage);
        Ok(())
    }

    /// Prints the verdict of the history that hit a resource limit and made the watchdog re-execute the process.
    fn report_limit(&self, console: &Console, state: &mut CheckState, limit: &str) -> anyhow::Result<()> {
        progress::clear_line(console);
        let Some(current) = state.current.take() else { return Ok(()) };
        let verdict = current.verdict.unwrap_or(Verdict::Unknown);
        if current.is_counted {
            print_line(&format!("  {limit} before the report or the proof was complete"));
        } else {
            let what = if verdict == Verdict::Unknown { "" } else { " before the verdict was explained" };
            console.verdict(verdict, &format!("{verdict}: {}\n  {limit}{what}", current.name));
            if self.output.json {
                console.json(&UndecidedJson { schema: 1, verdict, file: &current.name, reason: limit })?;
            }
            state.totals.count(Some((verdict, 0)));
        }
        state.finish(most_severe(verdict.into(), Exit::Unknown));
        Ok(())
    }

    /// Returns the options for checking a history, and what they assume because of its location.
    fn options(&self, source: &HistorySource) -> (JudgeOptions, Option<String>) {
        let mut options = JudgeOptions {
            format: self.format.0,
            columns: self.map.clone().unwrap_or_default(),
            model: self.model.0,
            failed_cas: self.failed_cas,
            initial: self.initial.clone(),
            ..JudgeOptions::default()
        };
        let assumption = match source {
            HistorySource::File(path) if self.model_command.is_none() => {
                maelstrom_run::apply_rules(path, self.level, &mut options)
            }
            _ => None,
        };
        (options, assumption)
    }

    /// Checks a history, prints its verdict and adds it to the totals.
    fn check(&self, console: &Console, source: &HistorySource, watchdog: &Watchdog) -> anyhow::Result<()> {
        let name = source.name();
        let progress = CheckProgress::start(console, watchdog, &name);
        let program = self.model_command.as_ref().map(|command| command.start(self.timeout)).transpose()?;
        let (bytes, compression) = source.read()?;
        let is_over = || progress.is_over();
        let bounds = Bounds {
            memory_bytes_max: self.memory / SEARCH_SHARE,
            threads: self.jobs.threads(),
            should_stop: &is_over,
            certificates: self.verify || self.certificate.is_some(),
            progress: Some(&progress.counters),
            ..Bounds::default()
        };
        let (options, assumption) = self.options(source);
        let result = match program {
            Some(ask) => {
                model_program::judge(&name, &bytes, &options, &bounds, ask).map_err(anyhow::Error::from)
            }
            None => judge_at_level(&name, &bytes, &options, self.level, &bounds).map_err(anyhow::Error::from),
        };
        let elapsed = progress.finish();
        let (mut recorded, mut judged) = result?;
        recorded.add_assumptions(assumption);
        let (verdict, operations) = (judged.outcome.verdict, judged.operations.total());
        watchdog.set_verdict(verdict);
        if verdict == Verdict::Unknown
            && let Some(limit) = watchdog.limit(elapsed)
        {
            let reason = judged.outcome.reason.unwrap_or_default();
            judged.outcome.reason = Some(format!("{limit}; {reason}"));
        } else if verdict == Verdict::Unknown && progress.counters.is_out_of_memory() {
            let reason = judged.outcome.reason.unwrap_or_default();
            judged.outcome.reason = Some(format!("{reason}; to allow more memory, raise --memory"));
        }
        let checked = CheckedHistory { recorded: &recorded, judged: &judged, compression, elapsed };
        let text = checked.text(self.explain, console.is_verbose());
        let json = self.output.json.then(|| serde_json::to_string(&checked.json())).transpose()?;
        {
            let mut state = watchdog.state();
            console.verdict_verbatim(verdict, &text);
            if let Some(json) = json {
                console.data(&(json + "\n"))?;
            }
            state.count(verdict, operations);
        }
        if let Some(file) = &self.report {
            file.write(&history_page(&recorded, &judged, &bounds))?;
            console.say(format!("  report:    {}", file.path.display()));
            OpenFlag { open: self.open }.show(&file.path);
        }
        if let Some(file) = &self.dot {
            write_graph(console, file, &judged)?;
        }
        if let Some(file) = &self.certificate {
            let certified = CertifiedVerdict::new(&recorded, &options, &judged).at_level(self.level);
            file.write(&serde_json::to_string(&certified)?)?;
            console.say(format!("  proof:     {} ({})", file.path.display(), proof::describe(&judged)));
        }
        let unproven = if self.verify { proof::verify(console, &name, &judged, &bounds) } else { None };
        watchdog.state().finish(unproven.unwrap_or(verdict.into()));
        Ok(())
    }

    /// Writes a history in another format.
    fn convert(
        &self,
        console: &Console,
        source: &HistorySource,
        target: &Path,
        watchdog: &Watchdog,
    ) -> anyhow::Result<()> {
        let (format, file) = self.target(target)?;
        file.map_or(Ok(()), |file| {
            ensure_kept(source, file).and_then(|()| check_output(file, FileKind::History))
        })?;
        let name = source.name();
        watchdog.begin(&name);
        let (bytes, _) = source.read()?;
        let columns = self.map.clone().unwrap_or_default();
        let recorded = read_with_columns(&name, &bytes, self.format.0, Limits::default(), &columns)?;
        let text = recorded.converted(format)?;
        let mut state = watchdog.state();
        output::notes(&recorded).lines().skip(1).for_each(|note| print_line(note.trim_start()));
        match file {
            None => console.data(&text)?,
            Some(file) => {
                write_file(file, FileKind::History, text.as_bytes())?;
                let operations = recorded.len() as u64;
                console.say(format!(
                    "{}: {} from {} to {format}",
                    file.display(),
                    pluralize(operations, "operation"),
                    recorded.format()
                ));
            }
        }
        state.finish(Exit::Valid);
        Ok(())
    }

    /// Parses the `--convert` argument, a format name or a file name. Returns the format and the output file, if any.
    fn target<'a>(&'a self, target: &'a Path) -> anyhow::Result<(Format, Option<&'a Path>)> {
        let text = target.to_string_lossy();
        if let Ok(format) = text.parse() {
            return Ok((format, self.output_file.as_ref().map(|file| &*file.path)));
        }
        let ending = target.extension().map(|extension| extension.to_string_lossy().to_lowercase());
        match ending.as_deref().and_then(|ending| ending.parse().ok()) {
            Some(_) if self.output_file.is_some() => {
                anyhow::bail!("--convert and --output name different files; remove one of them")
            }
            Some(format) => Ok((format, Some(target))),
            None => {
                let known = ["jsonl", "edn", "tsv"];
                let unknown = UnknownName::new("format", &text, &known);
                anyhow::bail!("{unknown}, or a file with one of these extensions")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_severe_exit_code_counts() {
        let by_severity =
            [Exit::Internal, Exit::Invalid, Exit::Usage, Exit::Unknown, Exit::Vacuous, Exit::Valid];
        for (at, one) in by_severity.iter().enumerate() {
            for other in &by_severity[at..] {
                assert_eq!((most_severe(*one, *other), most_severe(*other, *one)), (*one, *one));
            }
        }
    }
}
