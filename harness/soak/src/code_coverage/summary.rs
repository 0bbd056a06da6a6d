//! Selects the important functions that a soak never ran.
//!
//! A percentage misleads, because a server also contains tools, clients and features that are turned off. What matters
//! is a gap in code that the soak otherwise uses heavily, such as the snapshot handler of a Raft module.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Serialize;
use squall_model::code_coverage::{CoverageObstacle, CoveredExecutable, CoveredFile, CoveredFunction};
use squall_report::pluralize;
use squall_workloads::application::APPLICATION;
use squall_workloads::test_commands::HEALTH;

use super::SoakCoverage;

/// A missed function is important if at least this share of the functions around it has run.
const RUN_PERCENT_MIN: usize = 60;
/// Without source files, this many functions on each side count as the surroundings. The linker keeps the functions of
/// a file together.
const NEIGHBORS: usize = 8;
/// The limits on the source files of an executable, and on the functions of a file, that a summary lists.
const FILES_MAX: usize = 50;
const FUNCTIONS_MAX: usize = 50;
/// The same limits for the terminal.
const PRINTED_FILES_MAX: usize = 6;
const PRINTED_FUNCTIONS_MAX: usize = 4;

/// The code coverage in the summary of a soak.
#[derive(Clone, Debug, Serialize)]
pub struct CoverageSummary {
    /// The number of seeds whose coverage is missing, because they ran without it or their soak was killed.
    pub unmeasured_seeds: u64,
    /// The executables that were measured.
    pub executables: Vec<ExecutableSummary>,
    /// The other executables, each with the reason why it was not measured.
    pub unmeasured: BTreeMap<String, CoverageObstacle>,
}

/// The totals and the important gaps of one executable.
#[derive(Clone, Debug, Serialize)]
pub struct ExecutableSummary {
    /// The file name of the executable.
    pub name: String,
    /// The number of the executable's own functions.
    pub functions: usize,
    /// The number of those that have run.
    pub functions_run: usize,
    /// The number of source lines with machine code, or 0 without line information.
    pub lines: usize,
    /// The number of those that have run.
    pub lines_run: usize,
    /// The important functions that never ran, starting with the file in which the most lines have run.
    pub never_ran: Vec<MissedFunctions>,
    /// True if one of its source files is on this machine, which suggests that the user has built it.
    #[serde(skip)]
    has_sources: bool,
}

/// Functions of one source file that never ran.
#[derive(Clone, Debug, Serialize)]
pub struct MissedFunctions {
    /// The path of the source file, if it is known.
    pub file: Option<String>,
    /// The number of these functions.
    pub count: usize,
    /// The names of the largest ones, largest first.
    pub names: Vec<String>,
}

impl SoakCoverage {
    /// Summarizes the coverage of a soak with this many seeds. Returns `None` if it has seen no server.
    pub fn summary(&self, seeds: u64) -> Option<CoverageSummary> {
        (!self.is_empty()).then(|| CoverageSummary {
            unmeasured_seeds: seeds.saturating_sub(self.seeds),
            executables: self.code.executables.iter().map(ExecutableSummary::new).collect(),
            unmeasured: self.code.unmeasured.clone(),
        })
    }
}

/// Returns true if a source file exists where it was compiled, or below the current directory, as after a container build.
fn is_at_hand(source: &str) -> bool {
    let parts: Vec<_> = Path::new(source).components().collect();
    (0..parts.len()).any(|first| parts[first..].iter().collect::<PathBuf>().is_file())
}

/// Returns true if a source file of an executable is on this machine, which suggests that the user has built it.
fn has_sources(executable: &CoveredExecutable) -> bool {
    executable.files.iter().filter_map(|file| file.path.as_deref()).any(is_at_hand)
}

/// Returns true if a workload tests an application. The databases and runtimes that it uses are not under test.
fn is_of_application(workload: &str) -> bool {
    [APPLICATION, HEALTH].contains(&workload)
}

impl CoverageSummary {
    /// Returns the part that concerns the user.
    #[must_use]
    pub fn for_workload(&self, workload: &str) -> Self {
        let mut own = self.clone();
        if is_of_application(workload) {
            own.executables.retain(|executable| executable.has_sources);
            own.unmeasured.retain(|_, obstacle| *obstacle == CoverageObstacle::ChangedRun);
        }
        own
    }

    /// Returns the lines of the terminal's summary, as (label, text) pairs.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::new();
        for executable in &self.executables {
            lines.push(("coverage", executable.totals()));
            let printed = executable.never_ran.iter().take(PRINTED_FILES_MAX).map(MissedFunctions::text);
            lines.extend(
                printed.enumerate().map(|(nth, text)| (if nth == 0 { "never ran" } else { "" }, text)),
            );
        }
        lines.extend(self.limits().into_iter().map(|sentence| ("coverage", sentence)));
        lines
    }

    /// Returns true if the breakpoints have changed a run, which the user must know even without the figures.
    pub fn has_changed_a_run(&self) -> bool {
        self.unmeasured.values().any(|obstacle| *obstacle == CoverageObstacle::ChangedRun)
    }

    /// Returns sentences about the seeds and executables that were not measured.
    pub fn limits(&self) -> Vec<String> {
        let seeds = (self.unmeasured_seeds > 0 && !self.executables.is_empty()).then(|| {
            format!("not recorded for {}, which may have run more", pluralize(self.unmeasured_seeds, "seed"))
        });
        let executables = self
            .unmeasured
            .iter()
            .map(|(name, obstacle)| format!("not measured for {name}: {}", reason(*obstacle)));
        seeds.into_iter().chain(executables).collect()
    }
}

fn reason(obstacle: CoverageObstacle) -> &'static str {
    match obstacle {
        CoverageObstacle::Runtime => "it is a language runtime, and only native code has coverage",
        CoverageObstacle::NoSymbols => "it has no function names; use a build that is not stripped",
        CoverageObstacle::ChecksItself => "it verifies a checksum of its own code",
        CoverageObstacle::Unwritable => "its code could not be given breakpoints",
        CoverageObstacle::ChangedRun => {
            "a run with breakpoints differed from the same run without them; use --no-coverage"
        }
    }
}

impl ExecutableSummary {
    fn new(executable: &CoveredExecutable) -> Self {
        let lines_run = |file: &CoveredFile| file.lines.values().filter(|has_run| **has_run).count();
        let mut files: Vec<&CoveredFile> = executable.files.iter().collect();
        files.sort_by_cached_key(|file| Reverse(lines_run(file)));
        Self {
            name: executable.name.clone(),
            functions: files.iter().map(|file| file.functions.len()).sum(),
            functions_run: files.iter().map(|file| count_run(&file.functions)).sum(),
            lines: files.iter().map(|file| file.lines.len()).sum(),
            lines_run: files.iter().map(|file| lines_run(file)).sum(),
            has_sources: has_sources(executable),
            never_ran: files.into_iter().filter_map(MissedFunctions::new).take(FILES_MAX).collect(),
        }
    }

    /// Describes how much of the executable has run.
    pub fn totals(&self) -> String {
        let Self { name, functions, functions_run, lines, lines_run, .. } = self;
        match lines {
            0 => format!(
                "{name} called {functions_run} of {functions} named functions; it has no line information, so inlined \
                 calls are not seen"
            ),
            _ => format!(
                "{name} ran {functions_run} of {functions} functions and {lines_run} of {lines} lines"
            ),
        }
    }
}

impl MissedFunctions {
    /// Returns the important missed functions of a file, if it has any.
    fn new(CoveredFile { path, functions, .. }: &CoveredFile) -> Option<Self> {
        let is_important = |index: usize| {
            let nearby = index.saturating_sub(NEIGHBORS)..functions.len().min(index + NEIGHBORS + 1);
            let around = if path.is_some() { functions } else { &functions[nearby] };
            100 * count_run(around) >= RUN_PERCENT_MIN * (around.len() - 1).max(1)
        };
        let missed = functions.iter().enumerate().filter(|(index, one)| !one.has_run && is_important(*index));
        let mut missed: Vec<&CoveredFunction> = missed.map(|(_, function)| function).collect();
        missed.sort_by_key(|function| Reverse(function.bytes));
        let names = missed.iter().take(FUNCTIONS_MAX).map(|function| function.name.clone()).collect();
        (!missed.is_empty()).then(|| Self { file: path.clone(), count: missed.len(), names })
    }

    /// Names the file with its innermost directory, and the largest functions.
    fn text(&self) -> String {
        let (place, printed) = match &self.file {
            Some(path) => {
                let start = path.rmatch_indices('/').nth(1).map_or(0, |(slash, _)| slash + 1);
                (format!("{}: ", &path[start..]), PRINTED_FUNCTIONS_MAX)
            }
            None => (String::new(), PRINTED_FUNCTIONS_MAX * PRINTED_FILES_MAX / 2),
        };
        format!("{place}{}", self.list(printed))
    }

    /// Lists all names that the summary has.
    pub fn all(&self) -> String {
        self.list(self.names.len())
    }

    /// Lists up to `names_max` names, and counts the rest.
    fn list(&self, names_max: usize) -> String {
        let names = &self.names[..self.names.len().min(names_max)];
        match self.count - names.len() {
            0 => names.join(", "),
            more => format!("{} and {more} more", names.join(", ")),
        }
    }
}

fn count_run(functions: &[CoveredFunction]) -> usize {
    functions.iter().filter(|function| function.has_run).count()
}
