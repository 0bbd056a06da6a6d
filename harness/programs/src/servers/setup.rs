//! Builds the servers' initial disk contents from the cluster file's templates and its `setup` command.
//!
//! `setup` runs once, before any run and without faults. It uses simulated time and fixed randomness, so it produces
//! the same files in every process and stored runs stay reproducible.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use squall_engine::sim::CLOCK_START;
use squall_engine::trial::RunContext;
use squall_tracer::{Command, DATA_DIRECTORY, HostFiles, Routes, Sandbox, isolate_network};

use crate::running::node_program::{NodeProgram, NodeTime};
use crate::running::program_run::ProgramRun;
use crate::running::progress::{Stage, lock};
use crate::servers::bind_copies::BindCopies;
use crate::snapshots::logged::LoggedMachine;
use crate::snapshots::replay_log::Slot;
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::ports::Ports;

/// The timeout for the `setup` command.
const SETUP_MAX: Duration = Duration::from_mins(10);
/// How far the `setup` command's clock is behind the run's clock, in nanoseconds.
const EARLIER_NS: i64 = 3_600_000_000_000;
/// The clock offset between the `setup` commands of consecutive servers, in nanoseconds.
const BETWEEN_NODES_NS: i64 = 61_001_001_000;
/// The monotonic time at the start of a run, in nanoseconds. The `setup` command's clock starts at 0.
#[expect(clippy::cast_possible_wrap, reason = "twelve days")]
const CLOCK_START_NS: i64 = CLOCK_START.as_secs() as i64 * 1_000_000_000;

/// The minimum interval between the `setup` command's time slices.
pub(crate) const STEP: Duration = Duration::from_micros(100);

/// The cached results of running a cluster's `setup` command in simulated time.
#[derive(Debug, Default)]
pub(crate) struct Setup {
    contents: OnceLock<Result<BTreeMap<u32, Arc<Content>>, String>>,
    binds: OnceLock<Result<BindCopies, String>>,
    /// The host files that the `setup` commands read.
    pub(crate) files_read: Mutex<BTreeSet<PathBuf>>,
}

/// An in-memory directory tree, ordered with parents before their children.
#[derive(Debug, Default)]
struct Content(BTreeMap<PathBuf, (Permissions, Entry)>);

#[derive(Debug)]
enum Entry {
    Directory,
    Link(PathBuf),
    /// A file's contents without trailing zeros, and its full length.
    File(Vec<u8>, u64),
}

impl Setup {
    /// Runs `setup` for each server and caches the results. Servers with the same command and files share one result.
    fn contents(&self, cluster: &ClusterFile) -> Result<&BTreeMap<u32, Arc<Content>>, String> {
        let run_all = || {
            let (ports, mut done) = (cluster.simulated_ports(), Vec::<(_, Arc<Content>)>::new());
            let mut contents = BTreeMap::new();
            for node in 1..=cluster.machines() {
                let Some(command) = cluster.setup(node, Path::new(DATA_DIRECTORY), &ports) else { continue };
                let input = (command, cluster.first_files(node, &ports));
                let content = match done.iter().find(|(other, _)| *other == input) {
                    Some((_, content)) => Arc::clone(content),
                    None => ProgramRun::make(cluster.secrets(), false, &RunContext::default(), |programs| {
                        let content = run_sandboxed(programs, cluster, node, &ports);
                        lock(&self.files_read).append(&mut lock(&programs.files_read));
                        content
                    })
                    .map_err(|error| {
                        format!(
                            "the setup of {} {error}{}",
                            cluster.name(node),
                            cluster.start_hint(node, &error)
                        )
                    })?
                    .into(),
                };
                contents.insert(node, Arc::clone(&content));
                done.push((input, content));
            }
            Ok(contents)
        };
        // Use a separate thread, because programs share their network namespace and CPU with the launching thread.
        let on_own_thread =
            || std::thread::scope(|scope| scope.spawn(run_all).join().expect("the setup does not panic"));
        self.contents.get_or_init(on_own_thread).as_ref().map_err(Clone::clone)
    }

    /// Builds the servers' initial disk contents now, instead of on first use.
    pub(crate) fn prepare(&self, cluster: &ClusterFile) -> Result<(), String> {
        self.binds.get_or_init(|| BindCopies::make(cluster)).as_ref()?;
        self.contents(cluster).map(drop)
    }

    /// Returns the copies of the containers' bind sources, once they are [prepared](Self::prepare).
    pub(super) fn binds(&self) -> Option<&BindCopies> {
        self.binds.get()?.as_ref().ok()
    }

    /// Writes a node's initial files to its new machine.
    pub(crate) fn install(&self, cluster: &ClusterFile, node: u32, machine: &Sandbox) -> Result<(), String> {
        let disk = machine.path(Path::new(DATA_DIRECTORY));
        let written = match self.contents(cluster)?.get(&node) {
            Some(content) => content.write(&disk),
            None => write_files(cluster, node, &cluster.simulated_ports(), &disk),
        };
        written.map_err(|error| format!("the disk of {} is not set up: {error}", cluster.name(node)))
    }
}

/// Sets up a node's data directory on the host, for real-time mode.
pub(crate) fn set_up_on_host(
    cluster: &ClusterFile,
    node: u32,
    ports: &Ports,
    data: &Path,
) -> Result<(), String> {
    write_files(cluster, node, ports, data)
        .map_err(|error| format!("the files of {} are not written: {error}", cluster.name(node)))?;
    let command = cluster.setup(node, data, ports);
    let run_here = |command| {
        ProgramRun::make(cluster.secrets(), true, &RunContext::default(), |programs| {
            run(programs, None, cluster, node, &command)
        })
    };
    command.map_or(Ok(()), run_here).map_err(|error| format!("the setup of {} {error}", cluster.name(node)))
}

#[expect(clippy::disallowed_methods, reason = "the files belong to a machine under test")]
fn write_files(cluster: &ClusterFile, node: u32, ports: &Ports, data: &Path) -> io::Result<()> {
    cluster.first_files(node, ports).into_iter().try_for_each(|(name, text)| {
        let path = data.join(name);
        fs::create_dir_all(path.parent().expect("a path below the directory"))?;
        fs::write(path, text)
    })
}

/// Creates an isolated sandbox, moving the current thread into a new network namespace.
pub(crate) fn lone_machine(cluster: &ClusterFile, ports: &Ports) -> Result<LoggedMachine, String> {
    let files = HostFiles::new(&cluster.all_commands(ports));
    let machine = isolate_network().and_then(|()| {
        Slot::create((), || Sandbox::in_current_network("setup", &files, cluster.limits.disk_bytes()))
    });
    machine.map_err(|error| format!("has no machine: {error}"))
}

/// Runs a node's `setup` command in its own sandbox, and returns the resulting files.
fn run_sandboxed(
    programs: &Arc<ProgramRun>,
    cluster: &ClusterFile,
    node: u32,
    ports: &Ports,
) -> Result<Content, String> {
    let machine = lone_machine(cluster, ports)?;
    let disk = machine.real().path(Path::new(DATA_DIRECTORY));
    write_files(cluster, node, ports, &disk).map_err(|error| format!("has no files: {error}"))?;
    run(
        programs,
        Some(&machine),
        cluster,
        node,
        &cluster.setup(node, Path::new(DATA_DIRECTORY), ports).expect("a server has the command"),
    )?;
    let mut content = Content::default();
    content
        .read(&disk, Path::new(""))
        .map_err(|error| format!("has left files that cannot be read: {error}"))?;
    Ok(content)
}

/// Runs a command to completion: in simulated time if `machine` is given, and in real time otherwise.
fn run(
    programs: &Arc<ProgramRun>,
    machine: Option<&LoggedMachine>,
    cluster: &ClusterFile,
    node: u32,
    command: &Command,
) -> Result<(), String> {
    programs.progress().stage = Stage::Setup;
    programs.progress().names = cluster.names();
    // IDs that the command derives from randomness or the clock must differ between servers.
    let (seed, later_ns) = (u64::from(node - 1), i64::from(node - 1) * BETWEEN_NODES_NS);
    let node = node.into();
    let mut now = NodeTime::default().ahead(cluster.date.ahead_ns() + CLOCK_START_NS - EARLIER_NS + later_ns);
    let mut program = NodeProgram::new(programs).logged("setup".into(), true);
    program.start_on(machine, command, seed, node, now).map_err(|error| format!("did not start: {error}"))?;
    if let Some(program) = program.simulated() {
        program.ask((), |program| program.join_network(&Routes::default(), 0, 0));
        program.limit_output(cluster.limits.output_bytes());
    }
    loop {
        program.run(now);
        let next = program.continues_at(now).map(|next| next.max(now.steady + STEP));
        let failure = match (program.end(), next) {
            (Some(squall_tracer::End::Exited(0)), _) => return Ok(()),
            _ if programs.is_cut_off() => format!("was ended: {}", programs.gaps.first().unwrap_or_default()),
            (Some(end), _) => end.to_string(),
            (None, None) => "is blocked forever".into(),
            (None, Some(next)) if next > SETUP_MAX => format!("did not finish within {SETUP_MAX:?}"),
            (None, Some(next)) => {
                programs.begin_time_slice(node, next);
                now.steady = next;
                continue;
            }
        };
        return Err(failure + &program.stop());
    }
}

impl Content {
    /// Recursively adds the entries of `directory`, which is relative to `root`. Skips sockets and pipes.
    fn read(&mut self, root: &Path, directory: &Path) -> io::Result<()> {
        for entry in fs::read_dir(root.join(directory))? {
            let entry = entry?;
            let (name, file) = (directory.join(entry.file_name()), entry.metadata()?);
            let kind = if file.is_dir() {
                self.read(root, &name)?;
                Entry::Directory
            } else if file.is_symlink() {
                Entry::Link(fs::read_link(entry.path())?)
            } else if file.is_file() {
                let mut bytes = fs::read(entry.path())?;
                bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
                bytes.shrink_to_fit();
                Entry::File(bytes, file.len())
            } else {
                continue;
            };
            self.0.insert(name, (file.permissions(), kind));
        }
        if directory.as_os_str().is_empty() {
            self.0.insert(PathBuf::new(), (fs::metadata(root)?.permissions(), Entry::Directory));
        }
        Ok(())
    }

    #[expect(clippy::disallowed_methods, reason = "the files belong to a machine under test")]
    fn write(&self, root: &Path) -> io::Result<()> {
        for (name, (_, entry)) in &self.0 {
            let path = root.join(name);
            match entry {
                Entry::Directory => fs::create_dir_all(path)?,
                Entry::Link(target) => link(target, &path)?,
                Entry::File(bytes, length) => {
                    fs::write(&path, bytes)?;
                    File::options().write(true).open(path)?.set_len(*length)?;
                }
            }
        }
        let mut own = self.0.iter().rev().filter(|(_, (_, entry))| !matches!(entry, Entry::Link(_)));
        own.try_for_each(|(name, (permissions, _))| fs::set_permissions(root.join(name), permissions.clone()))
    }
}

#[cfg(unix)]
use std::os::unix::fs::symlink as link;

#[cfg(not(unix))]
fn link(_target: &Path, _path: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
