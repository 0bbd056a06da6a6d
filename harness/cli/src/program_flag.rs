//! Arguments that select the software under test: a cluster file, or a program after `--`.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use clap::Args;

use squall_engine::trial::RunSettings;
use squall_pipeline::experiment::{ExperimentConfig, PlanText, TestedSystem};
use squall_pipeline::model_program::ModelCommand;
use squall_pipeline::programs::{
    ClusterFile, ClusterFileError, ProgramError, Programs, ServerOptions, acquire_privileges,
    hide_from_programs, needs_user_namespace, system_of_servers, tested_system,
};
use squall_pipeline::replay;
use squall_workloads::choice::WorkloadChoice;

use super::console::{Console, print_line};
use super::heartbeat::Heartbeat;
use super::result_path::default_results;

/// The usual names of a cluster file and of a Compose file.
const PROJECT_FILES: [&str; 5] =
    ["cluster.toml", "compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// The arguments that select the user's program or servers instead of the built-in cluster.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Your programs or servers")]
pub(super) struct ProgramFlag {
    /// A Compose file, or a cluster file that describes how to start your servers and how clients talk to them;
    /// `squall init` creates one
    #[arg(value_name = "CLUSTER", group = "servers", conflicts_with = "program")]
    cluster: Option<PathBuf>,
    /// A program that speaks Maelstrom's protocol, with its arguments; every node runs it
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<String>,
    /// The same as CLUSTER
    #[arg(long, value_name = "FILE", group = "servers", conflicts_with = "program")]
    programs: Option<PathBuf>,
    /// Run the programs in real time. Use this on a machine that cannot simulate time. Failures may not be reproducible
    #[arg(long)]
    real_time: bool,
    /// Run your existing integration tests under faults, such as 'pytest tests/'. They reach the services on localhost.
    /// Requires a Compose file or a cluster file
    #[arg(long, value_name = "COMMAND", requires = "servers", conflicts_with_all = ["real_time", "model_command"])]
    tests: Option<String>,
    /// Let the tests and other programs of the host inherit this environment variable, such as a token. Results show only its
    /// name. May be repeated
    #[arg(long, value_name = "NAME", requires = "servers")]
    inherit: Vec<String>,
    /// Check the history against a custom model program, such as 'python3 model.py'. Requires a cluster file
    #[arg(long, value_name = "COMMAND", requires = "servers")]
    model_command: Option<ModelCommand>,
    /// Assume that a missing fsync is fixed: this file or directory loses nothing in a power loss. The path is relative to
    /// the data directory, and * matches any part of a name. May be repeated
    #[arg(long, value_name = "PATH", requires = "servers", hide_short_help = true)]
    assume_synced: Vec<String>,
    /// The cluster file, if it had to be read before the process got its privileges.
    #[arg(skip)]
    early_cluster: OnceLock<Box<Result<ClusterFile, ClusterFileError>>>,
}

impl ProgramFlag {
    /// Returns true if a program was given.
    pub(super) fn is_given(&self) -> bool {
        !self.program.is_empty()
    }

    fn cluster_file(&self) -> Option<&Path> {
        self.cluster.as_deref().or(self.programs.as_deref())
    }

    /// Selects the servers of a cluster file that was given in place of another argument.
    pub(super) fn set_cluster_file(&mut self, path: PathBuf) {
        self.cluster = Some(path);
    }

    /// Prepends arguments to the program's command line.
    pub(super) fn prepend(&mut self, words: impl Iterator<Item = String>) {
        self.program.splice(..0, words);
    }

    /// Returns the system under test for the given programs and flags, or `default` if no programs were given.
    pub(super) fn system(
        &self,
        default: &TestedSystem,
        requested: &ExperimentConfig,
    ) -> anyhow::Result<TestedSystem> {
        if !self.names_programs() && default.description().is_in_squall {
            ensure_built_in_is_meant(requested)?;
        }
        let workload = requested.workload.as_deref().map(WorkloadChoice::parse);
        self.system_under(default, workload.as_ref(), Some(requested))
    }

    fn system_under(
        &self,
        default: &TestedSystem,
        workload: Option<&WorkloadChoice>,
        requested: Option<&ExperimentConfig>,
    ) -> anyhow::Result<TestedSystem> {
        // A later replay hides its own results there, and must see the same files.
        hide_results_around(&default_results());
        if let Some(servers) = self.cluster_file() {
            self.model_command.iter().try_for_each(ModelCommand::try_out)?;
            let cluster = self.early_cluster.get().map(|read| Result::as_ref(read)).transpose();
            let options = ServerOptions {
                cluster: cluster.map_err(|error| ProgramError::Cluster(error.clone()))?,
                tests: self.tests.as_deref(),
                inherited: &self.inherit,
                workload,
                model: self.model_command.as_ref(),
                is_in_real_time: self.real_time,
            };
            let system = system_of_servers(servers, options, |uncalibrated| {
                requested.map_or(Ok(()), |requested| check_flags(uncalibrated, requested))
            })?;
            for warning in &system.warnings {
                print_line(&format!("warning: {warning}"));
            }
            return Ok(system.assuming_synced(&self.assume_synced));
        }
        if self.program.is_empty() {
            anyhow::ensure!(
                !self.real_time,
                "--real-time is for programs: name one after --, or a cluster file"
            );
            return Ok(default.clone());
        }
        let Some(workload) = workload else {
            anyhow::bail!(
                "a program needs a workload, such as --workload lin-kv; `squall maelstrom` lists them"
            );
        };
        Ok(tested_system(Programs::Maelstrom(&self.program), Some(workload), None, self.real_time)?)
    }

    /// Returns the system under test for the given programs and a stored run's workload, or `default` if none were
    /// given.
    pub(super) fn system_of(&self, default: &TestedSystem, path: &Path) -> anyhow::Result<TestedSystem> {
        let config = replay::read_files(path)?.1.config;
        self.check_fits(&config, path)?;
        hide_results_around(path);
        let path = path.display();
        if config.system().speaks_maelstrom && self.program.is_empty() {
            anyhow::bail!(
                "{path} tested your own program, and a stored run does not say how to start it: add -- and the program with its arguments"
            );
        }
        if config.system().has_machines && self.cluster_file().is_none() {
            anyhow::bail!(
                "{path} tested your own servers, and a stored run does not say how to start them: add their cluster file, such as cluster.toml"
            );
        }
        self.system_under(default, Some(&config.workload_choice()), None)
    }

    /// Acquires the privileges needed to run programs, and returns true if any were given. Call before spawning
    /// threads.
    pub(super) fn prepare_process(&self) -> bool {
        if let Some(path) = self.early_cluster_file() {
            self.read_early(path);
        }
        if self.names_programs() && !self.real_time {
            acquire_privileges();
        }
        self.names_programs()
    }

    /// Like [`prepare_process`](Self::prepare_process), but a signal or `must_stop` interrupts the loading of images.
    pub(super) fn prepare_process_until(
        &self,
        must_stop: impl Fn() -> bool + Send + 'static,
    ) -> std::io::Result<bool> {
        if let Some(path) = self.early_cluster_file() {
            Heartbeat::before_privileges(must_stop, || self.read_early(path))?;
        }
        Ok(self.prepare_process())
    }

    /// Returns the cluster file if it has yet to be read, and a container engine may not work with the privileges.
    fn early_cluster_file(&self) -> Option<&Path> {
        let path = self.cluster_file()?;
        (self.early_cluster.get().is_none() && !self.real_time && needs_user_namespace()).then_some(path)
    }

    fn read_early(&self, path: &Path) {
        self.early_cluster.get_or_init(|| ClusterFile::read_with_tests(path, self.tests.as_deref()).into());
    }

    /// Prepares the process for the programs, if any were given, and starts their progress lines. Until the result is
    /// dropped, a signal interrupts the programs, which then remove their files. Call before spawning threads.
    pub(super) fn watch(&self, console: &Console) -> std::io::Result<Option<Heartbeat>> {
        self.prepare_process_until(|| false)?.then(|| Heartbeat::of_run(console)).transpose()
    }

    /// Returns true if a program or a cluster file was given.
    pub(super) fn names_programs(&self) -> bool {
        self.is_given() || self.cluster_file().is_some()
    }

    /// Checks that the given program or cluster file matches the kind of system that the stored run tested.
    pub(super) fn check_fits(&self, config: &RunSettings, path: &Path) -> anyhow::Result<()> {
        let (mode, path) = (&config.mode, path.display());
        if (!mode.description().speaks_maelstrom && self.is_given())
            || (!mode.description().has_machines && self.cluster_file().is_some())
        {
            anyhow::bail!(
                "{path} is a run of mode {}, which starts no such program; remove the program from the command",
                mode.label()
            );
        }
        anyhow::ensure!(
            !self.real_time || self.names_programs(),
            "--real-time is for programs: name one after --, or a cluster file"
        );
        Ok(())
    }
}

/// Returns an error if the current directory has a project, and no flag selects the built-in cluster instead.
fn ensure_built_in_is_meant(requested: &ExperimentConfig) -> anyhow::Result<()> {
    let ExperimentConfig { mode, bugs, scenario, reads, simulator, plan, .. } = requested;
    let is_selected = [mode, scenario, reads, simulator].iter().any(|flag| flag.is_some())
        || !bugs.is_empty()
        || plan.as_ref().is_some_and(PlanText::is_whole);
    match PROJECT_FILES.into_iter().find(|name| !is_selected && Path::new(name).is_file()) {
        Some(file) => anyhow::bail!(
            "this directory has {file}, so it is not clear what to test; add `{file}` for your servers, or `--mode paxos` for \
             Squall's built-in cluster"
        ),
        None => Ok(()),
    }
}

/// Hides the results directory that is or contains `path` from the programs, if there is one.
fn hide_results_around(path: &Path) {
    let path = path.canonicalize().unwrap_or_default();
    if let Some(results) = path.ancestors().find(|above| above.join("latest").is_symlink()) {
        hide_from_programs(results);
    }
}

/// Checks that the flags suit a system, without running anything or warning of those that it ignores.
fn check_flags(system: &TestedSystem, requested: &ExperimentConfig) -> anyhow::Result<()> {
    let mut requested = ExperimentConfig { mode: None, ..requested.clone() };
    system.remove_ignored_flags(&mut requested);
    system.experiment(&requested)?;
    Ok(())
}
