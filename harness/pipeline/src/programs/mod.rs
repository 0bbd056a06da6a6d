//! Programs under test: a cluster of them as an experiment, which is soaked, replayed and shrunk like every other.
//!
//! A stored run does not say which program to start, so that a foreign file cannot start one: `replay` gets the program again.

#[doc(hidden)]
pub mod maelstrom;
mod server_plans;
mod servers;

use std::path::{Path, PathBuf};

#[doc(hidden)]
pub use crate::compat::programs::experiment_with;
#[doc(hidden)]
#[expect(deprecated, reason = "its released path")]
#[cfg(feature = "built-in")]
pub use crate::compat::programs::test_programs;
pub use squall_programs::{
    ClusterFile, ClusterFileError, MaelstromSystem, MaelstromTestSystem, ServerSystem,
};
use squall_tracer::{
    Command, LaunchError, check_own_addresses, gain_network_rights, isolate_network, self_check,
};
use squall_workloads::{MaelstromTest, MaelstromWorkload, Workload};
#[doc(hidden)]
pub use {
    squall_programs::{ProcessSystem, WITHOUT_CHECKS, compose_services, standings},
    squall_tracer::{check_snapshots, interrupt_programs},
};

use crate::experiment::{Experiment, TestedSystem, UnknownName};
use crate::invocation::Invocation;
use crate::model_program::ModelCommand;
use squall_engine::trial::run_summary::shell_quote;
use squall_engine::trial::{RunSettings, SystemMode};
use squall_workloads::choice::WorkloadChoice;

/// The time in which programs must serve again after all faults have ended. Elections in real time take a while.
const RECOVERY_MS: u64 = 10_000;

/// The variables of the environment that a program gets beside `PATH`, and those that it also gets under Maelstrom's command line. Others differ
/// from shell to shell, and a run could depend on them.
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

/// The reason why programs cannot be tested.
#[derive(Debug, thiserror::Error)]
#[doc(hidden)]
pub enum ProgramError {
    /// No workload of Maelstrom has this name.
    #[error(transparent)]
    Workload(#[from] UnknownName),
    /// The file of a cluster cannot be used.
    #[error(transparent)]
    Cluster(#[from] ClusterFileError),
    /// Programs cannot run in simulated time here.
    #[error("{0}\n--real-time works without special rights, but its failures may not be reproducible")]
    Machine(#[from] LaunchError),
    /// There is no such program.
    #[error("there is no program {0}, neither as a file nor in PATH")]
    Missing(String),
    /// A command has no words, or no end of its quotes.
    #[error("{0:?} is not a command: quotes are missing, or it is empty")]
    Command(String),
    /// The run is not one of programs.
    #[error(
        "--program replays a run with another build of your program or server, but this run tested mode {0}, which starts neither; remove --program"
    )]
    NoPrograms(String),
    /// This process already tests another system.
    #[error("`test_programs` was called twice in one process, which can test only one system that way")]
    Occupied,
}

/// Says whether this machine can test programs: an ability and, if it is missing, the reason.
#[doc(hidden)]
pub fn examine_machine() -> Vec<(&'static str, Result<(), LaunchError>)> {
    gain_network_rights();
    let network = std::thread::spawn(isolate_network).join().expect("the examination does not panic");
    vec![
        ("programs in simulated time: ptrace and seccomp", self_check()),
        ("servers in a network of their own: network namespaces", network),
        ("an address for each server: veth devices and packet sockets", check_own_addresses()),
    ]
}

/// Gives this process the rights that programs in simulated time need. This must come before its first thread.
#[doc(hidden)]
pub fn gain_rights() {
    gain_network_rights();
}

/// Gains the rights for simulated time, and checks that they suffice. This must come before the first thread.
fn prepare_machine(is_in_real_time: bool) -> Result<(), LaunchError> {
    if is_in_real_time {
        return Ok(());
    }
    gain_network_rights();
    self_check()
}

/// The programs that nodes run.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub enum Programs<'a> {
    /// A program that speaks Maelstrom's protocol, with its arguments. Every node runs it.
    Maelstrom(&'a [String]),
    /// The file that describes a cluster of servers.
    Servers(&'a Path),
}

/// A cluster of programs as an experiment, with the names by which results refer to them.
struct TestedPrograms {
    experiment: Experiment,
    /// The files that make a build of the programs.
    files: Vec<PathBuf>,
    /// The options of squall that name the programs.
    options: String,
    is_in_real_time: bool,
}

impl TestedPrograms {
    /// Creates a cluster of these programs. Without a workload, clients do what the file of a cluster describes.
    fn new(
        programs: Programs<'_>,
        workload: Option<&WorkloadChoice>,
        model: Option<&ModelCommand>,
        is_in_real_time: bool,
    ) -> Result<Self, ProgramError> {
        let mut tested = match programs {
            Programs::Maelstrom(program) => {
                Self::maelstrom(program, &workload.cloned().unwrap_or_default(), is_in_real_time)
            }
            Programs::Servers(path) => Self::servers(path, workload, model, is_in_real_time),
        }?;
        if is_in_real_time {
            tested.options.insert_str(0, "--real-time ");
        }
        Ok(tested)
    }

    /// Creates a cluster of programs that speak Maelstrom's protocol.
    fn maelstrom(
        program: &[String],
        workload: &WorkloadChoice,
        is_in_real_time: bool,
    ) -> Result<Self, ProgramError> {
        prepare_machine(is_in_real_time)?;
        // Only a plan gives settings. If they are wrong, no workload has that name.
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
        let words: Vec<_> = program.iter().map(|word| shell_quote(word)).collect();
        let system = |nodes| {
            let system = MaelstromSystem::new(command, nodes);
            if is_in_real_time { system.in_real_time() } else { system }
        };
        Ok(Self {
            experiment: maelstrom::experiment(test, system),
            files: program.iter().filter_map(|word| squall_programs::find_program(word)).collect(),
            options: format!("-- {}", words.join(" ")),
            is_in_real_time,
        })
    }

    /// Creates the cluster of servers that a file describes. A model program judges its runs, if one is given.
    fn servers(
        path: &Path,
        workload: Option<&WorkloadChoice>,
        model: Option<&ModelCommand>,
        is_in_real_time: bool,
    ) -> Result<Self, ProgramError> {
        // The user's engine runs before this process has a namespace of users, in which Podman could not create its own.
        let cluster = ClusterFile::read(path)?;
        prepare_machine(is_in_real_time)?;
        let mut files = vec![path.to_owned()];
        for program in cluster.programs() {
            files.push(squall_programs::find_program(&program).ok_or(ProgramError::Missing(program))?);
        }
        files.extend(cluster.files());
        let experiment = servers::experiment_of(cluster, workload, model, is_in_real_time)?;
        let options = format!(
            "{}{}",
            shell_quote(&path.to_string_lossy()),
            model.map(ModelCommand::option).unwrap_or_default()
        );
        Ok(Self { experiment, files, options, is_in_real_time })
    }

    /// Returns the programs as the system under test of a command.
    fn into_system(self) -> TestedSystem {
        let system = self.experiment.system().clone().in_real_time(self.is_in_real_time);
        system.named(Invocation::by_options(self.options), &self.files)
    }
}

/// Returns a cluster of programs as a system under test, in simulated time or in that of the world.
#[doc(hidden)]
pub fn tested_system(
    programs: Programs<'_>,
    workload: Option<&WorkloadChoice>,
    model: Option<&ModelCommand>,
    is_in_real_time: bool,
) -> Result<TestedSystem, ProgramError> {
    TestedPrograms::new(programs, workload, model, is_in_real_time).map(TestedPrograms::into_system)
}

/// Returns the experiment of another build of the programs in a stored run, whose mode and workload are given. `build` is a command,
/// or the file of a cluster of servers.
///
/// # Errors
///
/// If the run is not one of programs, if a program or its file cannot be used, or if this machine cannot run it.
#[doc(hidden)]
pub fn experiment_of_build(
    build: &str,
    mode: &SystemMode,
    workload: &WorkloadChoice,
) -> Result<Experiment, ProgramError> {
    let programs = match mode {
        SystemMode::Servers => {
            TestedPrograms::new(Programs::Servers(Path::new(build)), Some(workload), None, false)
        }
        SystemMode::Maelstrom => {
            let program = shlex::split(build).filter(|program| !program.is_empty());
            let program = program.ok_or_else(|| ProgramError::Command(build.into()))?;
            TestedPrograms::new(Programs::Maelstrom(&program), Some(workload), None, false)
        }
        _ => Err(ProgramError::NoPrograms(mode.to_string())),
    };
    Ok(programs?.experiment)
}

/// Returns the usual configuration of programs under a workload.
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
#[doc(hidden)]
pub fn parse_workload(name: &str) -> Result<MaelstromWorkload, UnknownName> {
    let names = MaelstromWorkload::ALL.map(MaelstromWorkload::name);
    MaelstromWorkload::parse(name).ok_or_else(|| UnknownName::new("workload", name, &names))
}
