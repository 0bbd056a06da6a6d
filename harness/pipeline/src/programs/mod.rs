//! Wraps a cluster of external programs as an experiment, which can be soaked, replayed and shrunk like any other.
//!
//! A stored run does not specify which program to start, so an untrusted file cannot execute anything. The program must
//! be passed to `replay` again.

mod calibration;
mod cluster_source;
mod identity;
pub mod maelstrom;
mod server_runner;
mod servers;
mod system_name;

use std::path::Path;

use squall_engine::trial::{RunSettings, SystemMode, shell_quote};
use squall_secrets::SecretVariables;
use squall_tracer::{
    Command, LaunchError, check_own_addresses, gain_network_rights, isolate_network, self_check,
};
use squall_workloads::choice::WorkloadChoice;
use squall_workloads::{MaelstromTest, MaelstromWorkload, Workload};

use crate::clocks::delegated_cpu_time;
use crate::experiment::{Experiment, TestedSystem, UnknownName};
use crate::invocation::Invocation;
use crate::model_program::ModelCommand;
use identity::Identity;

#[cfg(feature = "programs")]
pub use servers::can_age;
pub use squall_programs::{
    ClusterFile, ClusterFileError, MaelstromSystem, MaelstromTestSystem, ServerSystem,
};

pub use {
    squall_programs::{
        Inputs, NODE_DECLARATIONS, ProcessSystem, WITHOUT_CHECKS, compose_services, progress_of_runs,
    },
    squall_tracer::{check_snapshots, hide_from_programs},
};

/// How soon programs must serve requests again after all faults end. Real-time elections can be slow.
const RECOVERY_MS: u64 = 10_000;

/// The environment variables passed to a program besides `PATH`, and the extra ones passed when using the Maelstrom
/// command line. All others are dropped, because they vary between shells and could affect a run.
const VARIABLES: [&str; 1] = ["HOME"];
const VARIABLES_OF_RUNTIMES: [&str; 9] = [
    "CLASSPATH",
    "GEM_HOME",
    "GEM_PATH",
    "JAVA_HOME",
    "LD_LIBRARY_PATH",
    "NODE_PATH",
    "PYTHONPATH",
    "RUST_BACKTRACE",
    "RUST_LOG",
];

/// Advice on configuring the host so that it can run programs in simulated time.
pub const MACHINE_ADVICE: &str = "\
Programs need Linux 5.12 on x86-64, with ptrace, seccomp and user namespaces.
On aarch64, they need Linux 6.12 with 4 KiB pages. On Apple silicon, use an arm64 container, not an emulated x86-64 one.
In Docker, the default security profiles block them. Start the container with:
  --cap-add SYS_PTRACE --cap-add SYS_ADMIN --security-opt seccomp=unconfined --security-opt apparmor=unconfined
    --security-opt systempaths=unconfined
On Ubuntu 24.04 and later, and on GitHub's runners, allow user namespaces:
  sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
Elsewhere, check that user.max_user_namespaces is above 0 and kernel.yama.ptrace_scope is below 2:
  sudo sysctl user.max_user_namespaces=15000
";

/// The error returned when programs cannot be tested.
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    /// The Maelstrom workload name is unknown.
    #[error(transparent)]
    Workload(#[from] UnknownName),
    /// The cluster file is unreadable or invalid.
    #[error(transparent)]
    Cluster(#[from] ClusterFileError),
    /// This machine cannot run programs in simulated time.
    #[error("{0}\n{MACHINE_ADVICE}`squall doctor` checks each requirement")]
    Machine(#[from] LaunchError),
    /// The program was not found.
    #[error("cannot find the program {0} as a file or in PATH")]
    Missing(String),
    /// A command is empty or has an unclosed quote.
    #[error("{0:?} is not a command: it is empty or has an unclosed quote")]
    Command(String),
    /// The stored run did not test external programs.
    #[error(
        "--program replays a run with another build of your program or server, but this run tested mode {0}, which starts neither; remove --program"
    )]
    NoPrograms(String),
    /// This process already tests another system.
    #[error("`test_programs` was called twice in one process, which can test only one system that way")]
    Occupied,
}

/// Checks whether this machine can test programs. Returns each required capability and, if it is missing, the reason.
pub fn examine_machine() -> Vec<(&'static str, Result<(), LaunchError>)> {
    gain_network_rights();
    let network = std::thread::spawn(isolate_network).join().expect("the examination does not panic");
    vec![
        ("programs in simulated time: ptrace and seccomp", self_check()),
        ("servers in an isolated network: network namespaces", network),
        ("an address for each server: veth devices and packet sockets", check_own_addresses()),
    ]
}

/// Acquires the privileges needed to run programs in simulated time. Must be called before any thread is spawned.
pub fn acquire_privileges() {
    gain_network_rights();
}

/// Returns true if [`acquire_privileges`] will enter a user namespace. Rootless Podman cannot create its own there, so
/// cluster files must be read before.
pub fn needs_user_namespace() -> bool {
    std::thread::spawn(isolate_network).join().expect("the attempt does not panic").is_err()
}

/// Ends all current and future runs of programs in this process, and the unpacking of their images.
pub fn interrupt_programs() {
    squall_tracer::interrupt_programs();
    squall_programs::interrupt_unpacking();
}

/// Acquires and verifies the privileges needed for simulated time. Must be called before any thread is spawned.
fn prepare_machine(is_in_real_time: bool) -> Result<(), LaunchError> {
    if is_in_real_time {
        return Ok(());
    }
    gain_network_rights();
    self_check()
}

/// The programs that nodes run.
#[derive(Clone, Copy, Debug)]
pub enum Programs<'a> {
    /// A program that speaks Maelstrom's protocol, with its arguments. Every node runs it.
    Maelstrom(&'a [String]),
    /// The path of a cluster file.
    Servers(&'a Path),
}

/// How to test the servers of a cluster file.
#[derive(Clone, Copy, Debug, Default)]
pub struct ServerOptions<'a> {
    /// The command of the project's own tests, which replaces the client.
    pub tests: Option<&'a str>,
    /// The variables that the host's programs inherit, besides those in the cluster file.
    pub inherited: &'a [String],
    /// The cluster file with these tests, if it has been read already.
    pub cluster: Option<&'a ClusterFile>,
    /// The workload, if it is not that of the cluster file.
    pub workload: Option<&'a WorkloadChoice>,
    /// The program that checks the runs.
    pub model: Option<&'a ModelCommand>,
    pub is_in_real_time: bool,
}

/// An experiment on a cluster of programs, with the files and options that identify the programs in results.
struct TestedPrograms {
    experiment: Experiment,
    identity: Identity,
    /// See [`TestedSystem::name`].
    name: String,
    /// The `squall` options that select the programs.
    options: String,
    warnings: Vec<String>,
    is_in_real_time: bool,
}

impl TestedPrograms {
    /// Creates a cluster of the given programs. Without a workload, the cluster file determines what clients do.
    fn new(
        programs: Programs<'_>,
        workload: Option<&WorkloadChoice>,
        model: Option<&ModelCommand>,
        is_in_real_time: bool,
    ) -> Result<Self, ProgramError> {
        squall_files::remove_abandoned(&std::env::temp_dir());
        match programs {
            Programs::Maelstrom(program) => {
                Self::maelstrom(program, &workload.cloned().unwrap_or_default(), is_in_real_time)
            }
            Programs::Servers(path) => {
                let options = ServerOptions { workload, model, is_in_real_time, ..Default::default() };
                Self::servers(path, options, no_flags)
            }
        }
    }

    /// Creates a cluster of programs that speak Maelstrom's protocol.
    fn maelstrom(
        program: &[String],
        workload: &WorkloadChoice,
        is_in_real_time: bool,
    ) -> Result<Self, ProgramError> {
        prepare_machine(is_in_real_time)?;
        // Workload settings only come from plans. Invalid settings are reported as an unknown workload name.
        let of_plan = MaelstromTest::from_choice(workload).ok().filter(|_| !workload.settings.is_empty());
        let test = match of_plan {
            Some(test) => test,
            None => MaelstromTest::new(parse_workload(&workload.to_string())?),
        };
        let (name, arguments) = program.split_first().expect("a program has a name");
        if squall_programs::find_program(name).is_none() {
            return Err(ProgramError::Missing(name.clone()));
        }
        let mut command = Command::new(name).env("LANG", "C.UTF-8").env("PYTHONDONTWRITEBYTECODE", "1");
        command = command.env("PATH", squall_programs::search_path());
        for argument in arguments {
            command = command.arg(argument);
        }
        for variable in VARIABLES.iter().chain(VARIABLES_OF_RUNTIMES.iter().filter(|_| test.pace().is_some()))
        {
            if let Some(value) = std::env::var_os(variable) {
                command = command.env(variable, value);
            }
        }
        let words = SecretVariables::default().words(program, shell_quote);
        let system = |nodes| {
            let system = MaelstromSystem::new(command, nodes);
            if is_in_real_time { system.in_real_time() } else { system }
        };
        Ok(Self {
            experiment: maelstrom::experiment(test, system),
            identity: Identity::of_files(
                program.iter().filter_map(|word| squall_programs::find_program(word)),
            ),
            options: format!("-- {words}"),
            name: words,
            warnings: Vec::new(),
            is_in_real_time,
        })
    }

    /// Creates the servers described by a cluster file.
    fn servers<E: From<ProgramError>>(
        path: &Path,
        options: ServerOptions<'_>,
        check_flags: impl FnOnce(&TestedSystem) -> Result<(), E>,
    ) -> Result<Self, E> {
        let ServerOptions { tests, inherited, model, is_in_real_time, .. } = options;
        // Run the container engine before this process enters a user namespace, where Podman could not create its own.
        let cluster = match options.cluster {
            Some(cluster) => cluster.clone(),
            None => ClusterFile::read_with_tests(path, tests).map_err(ProgramError::Cluster)?,
        };
        let cluster = cluster.inheriting(inherited).map_err(ProgramError::Cluster)?;
        prepare_machine(is_in_real_time).map_err(ProgramError::Machine)?;
        let (inputs, mut files) = (cluster.inputs(), vec![path.to_owned()]);
        for program in &inputs.programs {
            files.push(
                squall_programs::find_program(program)
                    .ok_or_else(|| ProgramError::Missing(program.clone()))?,
            );
        }
        let name = system_name::of_servers(&cluster, path, &inputs.files);
        let mut identity = Identity::of_files(files);
        identity.add_inputs(&inputs);
        let warnings = cluster.warnings();
        let before = delegated_cpu_time();
        let experiment = servers::experiment_of(cluster, options, check_flags)?;
        experiment.system().count_calibration_since(before);
        let (mut options, mut variables) = (shell_quote(&path.to_string_lossy()), SecretVariables::default());
        options.extend(tests.map(|command| format!(" --tests={}", variables.word(command, shell_quote))));
        options.extend(inherited.iter().map(|name| format!(" --inherit={}", shell_quote(name))));
        options.extend(
            model.map(|model| format!(" --model-command {}", variables.word(model.text(), shell_quote))),
        );
        Ok(Self { experiment, identity, name, options, warnings, is_in_real_time })
    }

    /// Converts the programs into a system under test.
    fn into_system(mut self) -> TestedSystem {
        if self.is_in_real_time {
            self.options.insert_str(0, "--real-time ");
        }
        let mut system = self.experiment.system().clone().in_real_time(self.is_in_real_time);
        (system.warnings, system.name) = (self.warnings, Some(self.name));
        let Identity { files_id, checksums } = self.identity;
        system.identified(Invocation::by_options(self.options), files_id, checksums)
    }
}

/// Returns a cluster of programs as a system under test, running in simulated or real time.
pub fn tested_system(
    programs: Programs<'_>,
    workload: Option<&WorkloadChoice>,
    model: Option<&ModelCommand>,
    is_in_real_time: bool,
) -> Result<TestedSystem, ProgramError> {
    TestedPrograms::new(programs, workload, model, is_in_real_time).map(TestedPrograms::into_system)
}

/// Returns the servers of a cluster file as a system under test. Calibrating a project's tests takes long, so
/// `check_flags` first gets the uncalibrated system, and can reject it.
pub fn system_of_servers<E: From<ProgramError>>(
    path: &Path,
    options: ServerOptions<'_>,
    check_flags: impl FnOnce(&TestedSystem) -> Result<(), E>,
) -> Result<TestedSystem, E> {
    squall_files::remove_abandoned(&std::env::temp_dir());
    TestedPrograms::servers(path, options, check_flags).map(TestedPrograms::into_system)
}

/// The check of a caller that has no flags.
fn no_flags(_: &TestedSystem) -> Result<(), ProgramError> {
    Ok(())
}

/// Creates an experiment that replays a stored run, with the given mode and workload, against a different build.
/// `build` is a command or a cluster file.
///
/// # Errors
///
/// Returns an error if the run did not test programs, if a program or its cluster file is unusable, or if this machine
/// cannot run it.
pub fn experiment_of_build(
    build: &str,
    mode: &SystemMode,
    workload: &WorkloadChoice,
) -> Result<Experiment, ProgramError> {
    let programs = match mode.description() {
        system if system.has_machines => {
            TestedPrograms::new(Programs::Servers(Path::new(build)), Some(workload), None, false)
        }
        system if system.speaks_maelstrom => {
            let program = shlex::split(build).filter(|program| !program.is_empty());
            let program = program.ok_or_else(|| ProgramError::Command(build.into()))?;
            TestedPrograms::new(Programs::Maelstrom(&program), Some(workload), None, false)
        }
        _ => Err(ProgramError::NoPrograms(mode.to_string())),
    };
    Ok(programs?.experiment)
}

/// Like [`experiment_of_build`], for a build whose cluster file at `path` has been read already.
///
/// # Errors
///
/// Returns an error if a program of the cluster is unusable, or if this machine cannot run it.
pub fn experiment_of_cluster(
    path: &Path,
    cluster: &ClusterFile,
    workload: &WorkloadChoice,
) -> Result<Experiment, ProgramError> {
    squall_files::remove_abandoned(&std::env::temp_dir());
    let options = ServerOptions { cluster: Some(cluster), workload: Some(workload), ..Default::default() };
    Ok(TestedPrograms::servers(path, options, no_flags)?.experiment)
}

/// Returns the default settings for running programs with a workload.
fn config(mode: SystemMode, nodes: u32, workload: &impl Workload) -> RunSettings {
    RunSettings {
        mode,
        nodes,
        keys: workload.keys().max(1),
        recovery_ms: RECOVERY_MS,
        ..RunSettings::default().with_workload(workload.choice())
    }
}

/// Returns the workload with this name.
pub fn parse_workload(name: &str) -> Result<MaelstromWorkload, UnknownName> {
    let names = MaelstromWorkload::ALL.map(MaelstromWorkload::name);
    MaelstromWorkload::parse(name).ok_or_else(|| UnknownName::new("workload", name, &names))
}
