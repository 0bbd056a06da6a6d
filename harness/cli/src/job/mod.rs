//! `squall job`: prints a job that runs a soak in shards on an existing scheduler, and then merges the shards.
//!
//! Every job runs the same two commands, which `soak_options` builds. Each scheduler's module only fills in a template.
//! This command submits nothing and contacts no scheduler.

mod github;
mod image_script;
mod kubernetes;
mod project_files;
mod quoting;
mod slurm;
mod soak_options;

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum, value_parser};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::programs::Inputs;
use squall_secrets::SecretVariables;

use super::console::{Console, print_line};
use super::exit::Exit;
use soak_options::SoakOptions;

/// The maximum number of shards, which fits Slurm's default `MaxArraySize`.
const SHARDS_MAX: i64 = 1_000;
/// Leaves room for the suffixes of pod names within the 63 characters of a DNS label.
const NAME_LENGTH_MAX: usize = 40;

/// Print a Slurm, Kubernetes or GitHub Actions job that runs a soak on many machines
#[derive(Args, Debug)]
#[command(
    after_help = "The job runs one shard of the soak on each machine, and then merges the results. It fails if a \
    shard is missing. Among the soak options, --jobs sets the CPUs of each shard [default: 2; on GitHub, all], and \
    --timeout limits its time [default: 1h, or 15m more than --budget].\n\n\
    Examples:\n  \
    squall job slurm --shards 16 -- cluster.toml --seeds 0..5000 > soak.sh\n  \
    squall job kubernetes --image my-soak:1 --claim shared -- cluster.toml --budget 1h > soak.yaml\n  \
    squall job github --install ci/install-squall.sh -- compose.yaml --budget 30m > soak.yaml"
)]
pub(super) struct JobCommand {
    /// The scheduler that runs the job
    scheduler: Scheduler,
    /// The arguments of `squall soak`, such as a cluster file and --seeds
    #[arg(last = true, value_name = "SOAK_OPTIONS")]
    soak: Vec<String>,
    /// The number of shards
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = value_parser!(u32).range(1..=SHARDS_MAX))]
    shards: u32,
    /// Start each run of the job from new seeds, which follow from the scheduler's number for that run. This is the default
    /// for GitHub, unless the soak options name seeds
    #[arg(long)]
    new_seeds: bool,
    /// The name of the job
    #[arg(long, default_value = "squall-soak", value_parser = job_name)]
    name: String,
    /// Slurm and Kubernetes: the memory of each shard [default: the cluster file's limit for snapshots, plus 512 for each
    /// node on each CPU]
    #[arg(long, value_name = "MIB", value_parser = value_parser!(u32).range(1..))]
    memory_mib: Option<u32>,
    /// The container image, which has squall, your servers and a shell
    #[arg(long, help_heading = "Kubernetes", required_if_eq("scheduler", "kubernetes"), value_parser = NonEmptyStringValueParser::new())]
    image: Option<String>,
    /// The PersistentVolumeClaim for the results, to which all pods can write
    #[arg(long, value_name = "NAME", help_heading = "Kubernetes", required_if_eq("scheduler", "kubernetes"), value_parser = NonEmptyStringValueParser::new())]
    claim: Option<String>,
    /// Text files to include in the job besides those that the cluster file names, such as a module that the client imports
    #[arg(long, value_name = "FILE", num_args = 1.., help_heading = "Kubernetes")]
    include: Vec<PathBuf>,
    /// Print the Secret that the job needs, instead of the job. Pipe it to `kubectl create -f -`, and do not save it
    #[arg(long, help_heading = "Kubernetes")]
    secret: bool,
    /// A shell command that installs squall in PATH. It runs once, and all shards use that binary
    #[arg(long, value_name = "COMMAND", help_heading = "GitHub Actions", required_if_eq("scheduler", "github"), value_parser = NonEmptyStringValueParser::new())]
    install: Option<String>,
    /// A shell command that installs your servers or what your tests need. It runs before each shard, and before the
    /// workflow builds and pulls the container images for all of them
    #[arg(long, value_name = "COMMAND", help_heading = "GitHub Actions", value_parser = NonEmptyStringValueParser::new())]
    setup: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Scheduler {
    Slurm,
    Kubernetes,
    Github,
}

/// Prints a label and its names, unless there are none.
fn print_names(label: &str, names: impl IntoIterator<Item = String>) {
    let names = Vec::from_iter(names);
    if !names.is_empty() {
        print_line(&format!("{label}: {}", names.join(", ")));
    }
}

/// Parses a name that all schedulers accept without quotes.
fn job_name(text: &str) -> Result<String, String> {
    let is_allowed = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-';
    let is_label = text.starts_with(|first: char| first.is_ascii_lowercase()) && !text.ends_with('-');
    if is_label && text.chars().all(is_allowed) && text.len() <= NAME_LENGTH_MAX {
        return Ok(text.to_owned());
    }
    Err(format!(
        "expected at most {NAME_LENGTH_MAX} lowercase letters, digits and inner dashes, starting with a letter"
    ))
}

impl JobCommand {
    pub(super) fn execute(self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let mut soak = SoakOptions::parse(&self.soak, self.shards)?;
        // A nightly job that repeats its seeds tests nothing new.
        if self.new_seeds || (self.scheduler == Scheduler::Github && !soak.has_seeds()) {
            soak.use_new_seeds()?;
        }
        self.refuse_unused_flags(&soak)?;
        if self.scheduler != Scheduler::Slurm {
            soak.named_files().try_for_each(project_files::require_inside)?;
        }
        let needs = soak.check(system)?;
        let memory_mib = self.memory_mib.map_or(needs.memory_mib, u64::from);
        let variables = self.variables_of(needs.inputs.as_ref())?;
        let text = match self.scheduler {
            Scheduler::Slurm => slurm::script(&self, &soak, memory_mib, variables),
            Scheduler::Kubernetes => kubernetes::manifest(&self, &soak, memory_mib, &needs, variables)?,
            Scheduler::Github => github::workflow(&self, &soak, needs.inputs.as_ref(), variables)?,
        };
        needs.inputs.iter().for_each(|inputs| self.warn_of_local_inputs(inputs));
        Console::new(false, false).data(&text)?;
        Ok(Exit::Valid)
    }

    /// Returns the variables that the soak takes from this shell. A pod gets a Compose project that is already resolved.
    fn variables_of(&self, inputs: Option<&Inputs>) -> anyhow::Result<SecretVariables> {
        let mut names: Vec<String> = inputs.iter().flat_map(|inputs| inputs.inherited.clone()).collect();
        if let Some(compose) = inputs.and_then(|inputs| inputs.compose.as_ref())
            && self.scheduler != Scheduler::Kubernetes
        {
            names.extend(compose.variables().map_err(anyhow::Error::msg)?);
        }
        let with_value = |name: String| {
            let is_name = name.bytes().all(|letter| letter.is_ascii_alphanumeric() || letter == b'_');
            anyhow::ensure!(
                is_name,
                "a job cannot pass on the variable {name:?}; use letters, digits and underscores"
            );
            Ok((name.clone(), std::env::var(name)?))
        };
        names.into_iter().map(with_value).collect::<anyhow::Result<_>>().map(SecretVariables)
    }

    /// Warns about the inputs that this machine has, and that the job's machines may lack.
    fn warn_of_local_inputs(&self, inputs: &Inputs) {
        if self.scheduler == Scheduler::Slurm
            && inputs.images.iter().any(|image| image.origin.bundle.is_none())
        {
            print_line(
                "warning: images come from this machine's container engine, and all shards need the same ones; save them \
                 as images.tar next to the file that names them",
            );
        }
    }

    fn refuse_unused_flags(&self, soak: &SoakOptions) -> anyhow::Result<()> {
        use Scheduler::{Github, Kubernetes, Slurm};
        let flags: [(&str, bool, &[Scheduler]); 8] = [
            ("--results", soak.results().is_some(), &[Slurm]),
            ("--memory-mib", self.memory_mib.is_some(), &[Slurm, Kubernetes]),
            ("--image", self.image.is_some(), &[Kubernetes]),
            ("--claim", self.claim.is_some(), &[Kubernetes]),
            ("--include", !self.include.is_empty(), &[Kubernetes]),
            ("--secret", self.secret, &[Kubernetes]),
            ("--install", self.install.is_some(), &[Github]),
            ("--setup", self.setup.is_some(), &[Github]),
        ];
        let scheduler = self.scheduler.to_possible_value().expect("no scheduler is hidden");
        for (flag, is_given, schedulers) in flags {
            anyhow::ensure!(
                !is_given || schedulers.contains(&self.scheduler),
                "{flag} has no effect on a {} job; remove it",
                scheduler.get_name()
            );
        }
        Ok(())
    }
}
