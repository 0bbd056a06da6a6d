//! Measures the time and memory that the checker needs.
//!
//! Each measurement runs in its own process and lasts until all memory is freed. It records CPU time (user plus system)
//! and peak memory. The best of several rounds is reported, because background load can only make a result worse.

mod histories;
mod table;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use anyhow::Context;
use clap::{Parser, ValueEnum};
use squall_checker::format::{Limits, read, write_tsv};
use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::{Bounds, Verdict};
use squall_files::results::create_file;
use squall_pipeline::clocks::{Stopwatch, process_cpu_time, saturated};

use histories::{BenchHistory, histories};
use table::{Measured, MeasuredRow, table};

/// Measure the speed and memory of the checker
#[derive(Parser, Debug)]
struct BenchCheckCommand {
    /// Measure only the benchmark histories whose names contain this string
    #[arg(long, value_name = "TEXT", default_value = "")]
    only: String,
    /// How many times to check each history; the fastest time is reported
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// A directory of recorded histories. The benchmark checks the Jepsen etcd logs in its porcupine/jepsen subdirectory as well as the
    /// generated histories
    #[arg(long, value_name = "DIR", env = "SQUALL_HISTORIES", hide_env_values = true)]
    histories: Option<PathBuf>,
    /// The stage that a measured process runs; set by the parent process
    #[arg(long, hide = true, requires = "files")]
    stage: Option<BenchStage>,
    /// The number of threads that the measured process uses
    #[arg(long, hide = true, default_value_t = 1)]
    threads: usize,
    /// The history files that the measured process reads
    #[arg(hide = true)]
    files: Vec<PathBuf>,
}

/// The work that a benchmark subprocess performs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum BenchStage {
    /// Reads all operations.
    Read,
    /// Reads all operations and sorts their event timestamps.
    Sort,
    /// Reads and checks the history.
    Judge,
}

fn main() -> anyhow::Result<()> {
    // This links the allocator of the `squall` command.
    squall_limits::call_on_failure(squall_cli::report_refused_memory);
    BenchCheckCommand::parse().execute()
}

impl BenchCheckCommand {
    fn execute(self) -> anyhow::Result<()> {
        if let Some(stage) = self.stage {
            println!("{}", serde_json::to_string(&measured(stage, self.threads, &self.files)?)?);
            return Ok(());
        }
        let mut measured = Vec::new();
        for row in histories().iter().filter(|row| row.name.contains(&self.only)) {
            eprintln!("measuring {}", row.name);
            measured.push(self.simulated(row)?);
        }
        let logs = self.histories.as_ref().map(|directory| directory.join("porcupine/jepsen"));
        if let Some(directory) = logs.filter(|directory| directory.is_dir()) {
            measured.push(self.recorded(&directory)?);
        }
        print!("{}", table(&measured));
        Ok(())
    }

    fn simulated(&self, row: &BenchHistory) -> anyhow::Result<MeasuredRow> {
        let text = write_tsv(&row.shape.history()).context("cannot write a generated history for the benchmark; check the free space in the temporary directory")?;
        let directory = squall_files::TemporaryDirectory::new("bench")?;
        let file = directory.path().join("history.tsv");
        create_file(&file, text.as_bytes())?;
        drop(text);
        let measured = self.row(row.name.clone(), std::slice::from_ref(&file))?;
        for judged in [measured.one, measured.two] {
            anyhow::ensure!(
                judged.verdict == Some(row.verdict()),
                "the checker is wrong: the verdict of {} is {:?}, not {}",
                row.name,
                judged.verdict,
                row.verdict()
            );
        }
        Ok(measured)
    }

    /// Benchmarks all logs in `directory` together, in a single process.
    fn recorded(&self, directory: &Path) -> anyhow::Result<MeasuredRow> {
        let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.with_context(|| format!("cannot list {}", directory.display()))?;
        let mut files: Vec<PathBuf> = entries.into_iter().map(|entry| entry.path()).collect();
        files.retain(|file| file.extension().is_some_and(|extension| extension == "log"));
        files.sort();
        self.row(format!("{} etcd logs", files.len()), &files)
    }

    fn row(&self, name: String, files: &[PathBuf]) -> anyhow::Result<MeasuredRow> {
        let round = || -> anyhow::Result<[Measured; 4]> {
            Ok([
                process(BenchStage::Read, 1, files)?,
                process(BenchStage::Sort, 1, files)?,
                process(BenchStage::Judge, 1, files)?,
                process(BenchStage::Judge, 2, files)?,
            ])
        };
        let mut best = round()?;
        for _ in 1..self.rounds {
            for (best, next) in best.iter_mut().zip(round()?) {
                *best = best.best(next);
            }
        }
        let [read, sort, one, two] = best;
        Ok(MeasuredRow { name, read, sort, one, two })
    }
}

/// Runs a stage in a new process and returns what it measured.
fn process(stage: BenchStage, threads: usize, files: &[PathBuf]) -> anyhow::Result<Measured> {
    let program = env::current_exe().context(
        "cannot find Squall's own executable, which the benchmark starts again for each measurement",
    )?;
    let stage = stage.to_possible_value().expect("no stage is hidden");
    let output = Command::new(program)
        .args(["--stage", stage.get_name(), "--threads", &threads.to_string()])
        .args(files)
        .output()
        .context("cannot start Squall's own executable again for a measurement")?;
    anyhow::ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
    serde_json::from_slice(&output.stdout).context(
        "cannot read the result of a measurement from the process that took it; run the benchmark again",
    )
}

/// Runs a stage in this process and measures it.
fn measured(stage: BenchStage, threads: usize, files: &[PathBuf]) -> anyhow::Result<Measured> {
    let stopwatch = Stopwatch::start();
    let (mut operations, mut verdict) = (0, None);
    for file in files {
        let judged = run_stage(stage, threads, file)?;
        operations += judged.0 as u64;
        verdict = verdict.max(judged.1);
    }
    let cpu_us = saturated(process_cpu_time().as_micros());
    let wall_us = saturated(stopwatch.wall().as_micros());
    Ok(Measured { cpu_us, wall_us, peak_kb: peak_kb(), operations, verdict })
}

/// Runs a stage on one file. Returns the number of operations, and the verdict if the stage produces one.
fn run_stage(stage: BenchStage, threads: usize, file: &Path) -> anyhow::Result<(usize, Option<Verdict>)> {
    let name = file.display().to_string();
    let bytes = fs::read(file).with_context(|| format!("cannot read {name}"))?;
    if stage == BenchStage::Judge {
        let bounds = Bounds { threads, ..Bounds::default() };
        let (recorded, judged) = judge(&name, &bytes, &JudgeOptions::default(), &bounds)?;
        return Ok((recorded.len(), Some(judged.outcome.verdict)));
    }
    let recorded = read(&name, &bytes, None, Limits { threads, ..Limits::default() })?;
    if stage == BenchStage::Sort {
        std::hint::black_box(recorded.sorted_stamps());
    }
    Ok((recorded.len(), None))
}

/// Returns the peak memory of this process in kibibytes, or 0 if the operating system does not report it.
fn peak_kb() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    peak.and_then(|peak| peak.trim().trim_end_matches("kB").trim().parse().ok()).unwrap_or(0)
}
