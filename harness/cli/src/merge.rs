//! `squall merge`: combines the results of several soaks, or the shards of one soak, into a new directory.

use std::path::PathBuf;

use clap::Args;
use squall_files::results::{Timestamp, ensure_different};
use squall_pipeline::experiment::TestedSystem;
use squall_report::pluralize;
use squall_soak::code_coverage::SoakCoverage;
use squall_soak::soak::{KnownCauses, MergedRecords, Tolerance, common_config, merge_for};
use squall_soak::store::{DownloadedSoaks, MergedDirectory, SoakSource, SoakStore};

use super::console::print_line;
use super::exit::Exit;
use super::flags::{OutputFlags, ResultsFlag};
use super::soak::output::{pages, print_summary, publish};
use super::soak::{exit_code, known_causes, migrate};

/// Merge results of `squall soak`, for example from several CI machines
#[derive(Args, Debug)]
pub(super) struct MergeCommand {
    /// Result directories of `squall soak` or `squall merge`, or URLs that `squall soak --upload` wrote to
    #[arg(value_name = "DIR", required = true)]
    directories: Vec<PathBuf>,
    /// The directory for the merged results. It must be new or empty, or hold only an earlier merge [default: a new directory
    /// under --results]
    #[arg(long, value_name = "DIR", visible_alias = "output")]
    into: Option<PathBuf>,
    /// A file of known failures that should not affect the exit code. List one cause per line, as printed in the summary,
    /// such as `paxos missed-write`
    #[arg(long, value_name = "FILE", value_parser = known_causes)]
    known: Option<KnownCauses>,
    /// Judge the seeds that are there. Without this, a missing seed or an unfinished shard makes the verdict unknown
    #[arg(long)]
    partial: bool,
    /// Has no effect, because every merge requires this
    #[arg(long, hide = true)]
    require_assertions: bool,
    /// Has no effect, because it is the default
    #[arg(long, hide = true, conflicts_with = "partial")]
    require_complete: bool,
    #[command(flatten)]
    results: ResultsFlag,
    #[command(flatten)]
    output: OutputFlags,
}

impl MergeCommand {
    /// Opens the soaks to merge. Downloaded ones are deleted when the first value is dropped.
    fn sources(&self) -> anyhow::Result<(Vec<DownloadedSoaks>, Vec<SoakSource>)> {
        let mut downloads = Vec::new();
        let mut sources = Vec::new();
        for path in &self.directories {
            match path.to_str().filter(|text| text.contains("://")) {
                None => sources.push(SoakSource::open(path)?),
                Some(address) => {
                    let store = self.results.store()?;
                    let (download, directories) = DownloadedSoaks::download(&store, address)?;
                    downloads.push(download);
                    for directory in directories {
                        sources.push(SoakSource::open(&directory)?);
                    }
                }
            }
        }
        Ok((downloads, sources))
    }

    pub(super) fn execute(self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        if let Some(into) = &self.into {
            self.directories.iter().try_for_each(|input| ensure_different(into, input))?;
            MergedDirectory::check(into)?;
        }
        let (_downloads, sources) = self.sources()?;
        let config = common_config(&sources)?;
        let records = MergedRecords::read(&sources)?;
        records.warnings.iter().for_each(|warning| print_line(&format!("warning: {warning}")));
        let into = match self.into {
            Some(path) => path,
            None => self.results.store()?.merged_directory(&Timestamp::now().stamp)?,
        };
        let mut directory = MergedDirectory::begin(&into, &config.text())?;
        records.write(&directory)?;
        if config.guided
            && sources.iter().try_fold(false, |is_early, source| {
                anyhow::Ok(is_early || migrate::has_early_lines(source)?)
            })?
        {
            anyhow::ensure!(
                self.known.is_none(),
                "guided soaks of such an early release are merged without --known; pass the flag to each soak instead"
            );
            return migrate::merge(
                (&console, self.output.json),
                system,
                &sources,
                &config,
                (directory, &into),
                (&records, !self.partial),
            );
        }
        let known = self.known.unwrap_or_default();
        let merged = merge_for(system, &sources, &config, &known, &mut directory)?;
        for path in &merged.torn {
            console.say(format!("{}: the last line is incomplete and was skipped", path.display()));
        }
        let mut soak = merged.tally.result(&config, merged.tally.elapsed(), &merged.stored, &into);
        soak.shortfall = records.shortfall(&config, soak.seeds);
        soak.changed_files.clone_from(&records.changed_files);
        soak.cpu_time = records.cpu_time(soak.cpu_ms);
        let coverage = SoakCoverage::merge(&sources, soak.seeds)?;
        soak.code_coverage = coverage.summary(soak.seeds);
        let vacuous_percent_max = config.vacuous_percent_max;
        let warnings = soak.settle(Tolerance {
            known: &known,
            vacuous_percent_max,
            accepts_missing_seeds: self.partial,
        });
        directory.finish(&pages(system.invocation(), &soak, &coverage)?)?;
        print_summary(&console, system.invocation(), &soak, &[].into());
        warnings.iter().for_each(|warning| console.say(warning));
        if merged.repeated > 0 {
            console.say(format!(
                "  {} for seeds that were in several directories",
                pluralize(merged.repeated, "additional line")
            ));
        }
        publish(system.invocation(), &soak)?;
        if self.output.json {
            console.json(&soak)?;
        }
        Ok(exit_code(&soak))
    }
}
