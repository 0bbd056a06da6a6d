//! The flag with which `run` and `replay` record the code coverage of one run.

use anyhow::anyhow;
use squall_engine::trial::RunSpec;
use squall_files::FileKind;
use squall_pipeline::experiment::Experiment;
use squall_soak::code_coverage::lcov_of_run;

use super::console::Console;
use crate::output_file::OutputFile;

#[derive(clap::Args, Clone, Debug, Default)]
pub(super) struct CoverageFlag {
    /// Write the code that native servers reach in this run to FILE, in lcov format. This takes one more run
    #[arg(long, value_name = "FILE")]
    #[arg(value_parser = OutputFile::parser(FileKind::Coverage))]
    coverage: Option<OutputFile>,
}

impl CoverageFlag {
    pub(super) fn record(
        &self,
        console: &Console,
        experiment: &Experiment,
        plan: &RunSpec,
    ) -> anyhow::Result<()> {
        let Some(file) = &self.coverage else { return Ok(()) };
        let text = lcov_of_run(experiment, plan).map_err(|reason| anyhow!("{reason}; remove --coverage"))?;
        // The test name tells this file from those of other tools.
        file.write(&format!("TN:squall\n{text}"))?;
        console.say(format!("  coverage:  {}", file.path.display()));
        Ok(())
    }
}
