//! Decides which stored run a command works on, and words the commands that select a result again.
//!
//! A run that the user names is taken as it is. Otherwise Squall chooses: the latest result, a soak's first failure, and
//! the smallest form of that run.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use squall_engine::trial::shell_quote;
use squall_files::results::below;
use squall_pipeline::invocation::Invocation;
use squall_pipeline::replay::read_files;
use squall_soak::store::{first_failure, is_soak};

use super::console::Console;
use super::program_flag::ProgramFlag;

/// The link to the newest run or soak in a results directory.
const LATEST: &str = "latest";
/// The extensions of cluster files and Compose files.
const CLUSTER_EXTENSIONS: [&str; 3] = ["toml", "yaml", "yml"];

/// The argument that selects a stored run.
#[derive(Args, Debug)]
pub(super) struct RunArgument {
    /// A run's directory, plan.json or report.html, or a soak's directory, which stands for its first failure [default: the latest
    /// result, in its shrunk form]
    #[arg(value_name = "PATH")]
    path: Option<PathBuf>,
}

impl RunArgument {
    /// Returns the selected run. If the argument is a cluster file, as in `squall replay cluster.toml`, moves it to
    /// `program` and selects the latest result in `results`.
    pub(super) fn find(
        &self,
        console: &Console,
        results: &Path,
        program: &mut ProgramFlag,
    ) -> anyhow::Result<PathBuf> {
        match &self.path {
            Some(path) if !program.names_programs() && is_cluster_file(path) => {
                program.set_cluster_file(path.clone());
                find_run(console, results, None)
            }
            path => find_run(console, results, path.as_deref()),
        }
    }
}

fn is_cluster_file(path: &Path) -> bool {
    let has_extension = |extension: &str| path.extension().is_some_and(|own| own == extension);
    // A plan may have any name.
    CLUSTER_EXTENSIONS.into_iter().any(has_extension) && path.is_file() && read_files(path).is_err()
}

/// Returns the results directory of the commands that have no `--results` flag.
pub(super) fn default_results() -> PathBuf {
    std::env::var_os("SQUALL_RESULTS").map_or_else(|| "results".into(), PathBuf::from)
}

/// Returns the directory of the newest run or soak in `results`.
pub(super) fn latest(results: &Path) -> anyhow::Result<PathBuf> {
    let link = results.join(LATEST);
    anyhow::ensure!(
        link.exists(),
        "there is no latest result, because {} does not exist; pass the directory of a result, or start with `squall run` \
         or `squall soak`",
        link.display()
    );
    // Reports and messages keep the path, and the link moves on with the next run.
    Ok(fs::read_link(&link).map_or(link, |target| results.join(target)))
}

/// Returns the run that `path` stands for, or that of the latest result in `results`. Prints a soak's chosen failure.
pub(super) fn find_run(console: &Console, results: &Path, path: Option<&Path>) -> anyhow::Result<PathBuf> {
    let result = match path {
        Some(path) if !is_soak(path) => return Ok(path.to_owned()),
        Some(soak) => soak.to_owned(),
        None => latest(results)?,
    };
    if !is_soak(&result) {
        return smallest(&result);
    }
    let failure = first_failure(&result)?.with_context(|| {
        format!(
            "{} is a soak that has stored no failure; pass the directory of a run, or store one of its seeds with \
             `squall run --seed N`",
            result.display()
        )
    })?;
    let run = smallest(&failure)?;
    console.say(format!("the soak's first failure is {}", run.display()));
    Ok(run)
}

/// Returns the shrunk form of a run, or `run` itself if it has none. A shrunk run may have been shrunk again.
pub(super) fn smallest(run: &Path) -> anyhow::Result<PathBuf> {
    let mut run = run.to_owned();
    // The depth is finite, because `below` refuses links.
    while run.is_dir() && below(&run, "shrunk")?.is_dir() {
        run.push("shrunk");
    }
    Ok(run)
}

/// Returns the labels and commands with which to go on from a run or soak that is not valid.
///
/// They omit the path of the latest result, so they hold only until the next run. That suits a terminal, but not a log.
pub(super) fn next_commands(
    invocation: &Invocation,
    result: &Path,
    has_explanation: bool,
) -> Vec<(&'static str, String)> {
    let short_path = path_through_latest(result);
    let path = format!(" {}", shell_quote(&short_path.as_deref().unwrap_or(result).display().to_string()));
    let to_show = if short_path.is_some() { "" } else { path.as_str() };
    // Some options of servers need the cluster file in its own place, which follows the path.
    let to_run = if invocation.has_arguments() { path.as_str() } else { to_show };
    let mut commands = vec![("open", format!("squall open{to_show}"))];
    if has_explanation {
        commands.push(("explain", format!("squall explain{to_show}")));
    }
    commands.push(("replay", invocation.command(&format!("replay{to_run}"))));
    commands.push(("keep it", invocation.command(&format!("replay{to_run} --save tests/regressions"))));
    commands
}

/// Returns the path of a result through the link `latest`, if a command without a path selects that result.
fn path_through_latest(result: &Path) -> Option<PathBuf> {
    let results = default_results();
    let link = results.join(LATEST);
    let (result, newest) = (result.canonicalize().ok()?, link.canonicalize().ok()?);
    let selected = if is_soak(&result) {
        newest.clone()
    } else {
        find_run(&Console::new(true, false), &results, None).ok()?.canonicalize().ok()?
    };
    let rest = result.strip_prefix(&newest).ok()?;
    (selected == result).then(|| link.components().chain(rest.components()).collect())
}
