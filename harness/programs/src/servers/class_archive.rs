//! Builds a class data sharing (CDS) archive for Java servers, which roughly halves their restart time.
//!
//! The first server runs briefly on its own, and its JVM writes the archive on shutdown. This uses simulated time and
//! fixed randomness, so every Squall invocation gets the same archive. If it fails, as it does before Java 13, servers
//! start without an archive.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, fs, io};

use squall_engine::trial::RunContext;
use squall_tracer::{DATA_DIRECTORY, Routes, Sandbox};

use crate::running::node_program::{NodeProgram, NodeTime};
use crate::running::program_run::ProgramRun;
use crate::running::progress::Stage;
use crate::servers::setup::{STEP, Setup, lone_machine};
use squall_cluster_file::cluster_file::ClusterFile;

/// The archive's path inside a sandbox. It is outside the simulated disk.
const PATH: &str = "/squall/classes.jsa";
/// JVM options that stop it from constantly polling free memory, which never changes in the simulation.
const OPTIONS: [&str; 2] = ["-XX:-UseDynamicNumberOfCompilerThreads", "-XX:-UseContainerSupport"];
/// The time at which the server is asked to shut down.
const ASKED_AT: Duration = Duration::from_secs(2);
/// The time by which the server must have exited.
const ENDED_AT: Duration = Duration::from_secs(20);
const SIGTERM: i32 = 15;

#[derive(Default)]
pub(crate) struct ClassArchive(OnceLock<Option<Vec<u8>>>);

impl ClassArchive {
    /// Returns the first server's command if it starts a JVM installed on the host.
    pub(crate) fn command_of(cluster: &ClusterFile) -> Option<&[String]> {
        let words = cluster.services(1, false).first()?.words();
        (cluster.role(1).container.is_none() && Path::new(words.first()?).ends_with("java")).then_some(words)
    }

    /// Returns the command with the JVM options that load the archive, or `None` if no archive is available for it.
    pub(crate) fn added_to(
        &self,
        words: &[String],
        cluster: &ClusterFile,
        setup: &Setup,
    ) -> Option<Vec<String>> {
        Self::command_of(cluster).filter(|archived| *archived == words)?;
        let make = || {
            ProgramRun::make(cluster.secrets(), false, &RunContext::default(), |programs| {
                record(programs, words, cluster, setup)
            })
        };
        // Use a separate thread, because programs share their network namespace and CPU with the launching thread.
        let on_own_thread =
            || std::thread::scope(|scope| scope.spawn(make).join().expect("the recording does not panic"));
        self.0.get_or_init(on_own_thread).as_ref().map(|_| with_option(words, "SharedArchiveFile"))
    }

    /// Copies the archive into a sandbox, unless it has already been installed since the last boot.
    #[expect(clippy::disallowed_methods, reason = "the files belong to a machine under test")]
    pub(crate) fn install(&self, machine: &Sandbox) -> io::Result<()> {
        let path = machine.path(PATH.as_ref());
        self.0
            .get()
            .into_iter()
            .flatten()
            .filter(|_| !path.exists())
            .try_for_each(|bytes| fs::write(&path, bytes))
    }
}

/// Inserts JVM options before the user's options, so that the user's take precedence.
fn with_option(words: &[String], name: &str) -> Vec<String> {
    [&words[..1], &[format!("-XX:{name}={PATH}")], &OPTIONS.map(String::from), &words[1..]].concat()
}

fn record(
    programs: &Arc<ProgramRun>,
    words: &[String],
    cluster: &ClusterFile,
    setup: &Setup,
) -> Option<Vec<u8>> {
    programs.progress().stage = Stage::Setup;
    let ports = cluster.simulated_ports();
    let machine = lone_machine(cluster, &ports).ok()?;
    setup.install(cluster, 1, &machine.real()).ok()?;
    let command = cluster.server_command(
        &with_option(words, "ArchiveClassesAtExit"),
        1,
        DATA_DIRECTORY.as_ref(),
        &ports,
    );
    let (mut server, mut now, mut is_asked) = (NodeProgram::new(programs), NodeTime::default(), false);
    server.start_on(Some(&machine), &command, 0, 1, now).ok()?;
    server.simulated()?.ask((), |program| program.join_network(&Routes::default(), 0, 0));
    server.simulated()?.limit_output(cluster.limits.output_bytes());
    while server.end().is_none() && now.steady < ENDED_AT {
        if now.steady >= ASKED_AT && !std::mem::replace(&mut is_asked, true) {
            server.simulated()?.ask((), |program| program.signal(SIGTERM));
        }
        server.run(now);
        let last = if is_asked { ENDED_AT } else { ASKED_AT };
        now.steady = server.continues_at(now).map_or(last, |next| next.min(last)).max(now.steady + STEP);
    }
    // A JVM that was killed may have left a partial archive.
    let has_exited = matches!(server.end(), Some(squall_tracer::End::Exited(_)));
    fs::read(machine.real().path(PATH.as_ref())).ok().filter(|bytes| has_exited && !bytes.is_empty())
}

impl fmt::Debug for ClassArchive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClassArchive").finish_non_exhaustive()
    }
}
