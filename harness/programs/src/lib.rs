//! Tests unmodified programs: Maelstrom nodes, which exchange JSON messages over stdin and stdout, and TCP servers.
//!
//! Each node is a program running in simulated time, so it sees the same network and faults as any other simulated
//! node, and failures are reproducible. If time cannot be simulated, the programs run in real time and the simulation
//! is paced to match. This crate is independent of the CLI and of result files.
//!
//! This crate is internal to Squall. Depend on `squall`, which re-exports its public API.

mod clients;
mod inspection;
mod maelstrom;
mod network;
mod running;

mod servers;
mod snapshots;

use std::fmt;
use std::sync::{Arc, Mutex, OnceLock};

use squall_engine::sans_io::{Boot, SansIo, sans_io};
use squall_engine::systems;
use squall_engine::trial::{
    RunContext, RunOptions, RunResult, RunSpec, RunnableSystem, RuntimeOptions, Simulator,
};
use squall_tracer::{Command, CoverageCollector, check_own_addresses, self_check};
use squall_workloads::application::Application;
use squall_workloads::guarantees::GuaranteeWorkload;
use squall_workloads::test_commands::TestCommands;
use squall_workloads::{
    BankWorkload, CounterWorkload, KeyValue, LogWorkload, MaelstromTest, MaelstromWorkload, SetWorkload,
    Transactions, Workload,
};

use clients::health_client::{FinalWatch, HealthClient, HealthWatch};
use clients::test_controls::TestControls;
use clients::{Clients, WorkloadClients};
pub use squall_cluster_file::cluster_file::{ClusterFile, ClusterFileError};
pub use squall_cluster_file::compose::compose_services;
pub use squall_cluster_file::edits::ClusterEdit;
pub use squall_cluster_file::inputs::Inputs;

use clients::served_workloads::ServedWorkload;
pub use maelstrom::maelstrom_tests::MaelstromTestSystem;
use running::activity::Activity;
use running::hardware::Hardware;
use running::program_run::ProgramRun;
use running::progress::Stage;
use running::progress::lock;
pub use running::progress::{RunProgress, progress_of_runs};
use servers::erased::{AnyClients, Erased, NewClients};
use servers::readiness::Readiness;
pub use servers::rust_system::{ProcessSystem, WITHOUT_CHECKS};
use servers::server_node::ServerNode;
use servers::server_run::ServerRun;
use servers::setup::Setup;
pub use servers::site::NODE_DECLARATIONS;
use squall_cluster_file::ports::Ports;
pub use squall_cluster_file::search_path::{find_program, search_path};
pub use squall_engine::facts::line_shape;
use squall_files::TemporaryDirectory;
pub use squall_images::{cache_directory, interrupt_unpacking};
use squall_secrets::{Secrets, in_settings};

use crate::inspection::observers::Observers;
use crate::network::keepalive::TickCounts;
use crate::servers::class_archive::ClassArchive;
use crate::snapshots::cache::SnapshotCache;
use crate::snapshots::session::Session;
pub use squall_engine::trial::RecordedCall;

/// A cluster of programs that speak Maelstrom's protocol.
#[derive(Clone)]
pub struct MaelstromSystem {
    command: Arc<Command>,
    secrets: Arc<Secrets>,
    nodes: u32,
    is_in_real_time: bool,
}

impl fmt::Debug for MaelstromSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MaelstromSystem").field("command", &self.command).field("nodes", &self.nodes).finish()
    }
}

impl MaelstromSystem {
    /// Creates a cluster of `nodes` nodes, each started with `command`.
    pub fn new(command: Command, nodes: u32) -> Self {
        assert!(nodes > 0, "a cluster has nodes");
        let arguments: Vec<_> =
            command.to_process().get_args().map(|word| word.to_string_lossy().into_owned()).collect();
        let (text, mut secrets) = (arguments.join(" "), Secrets::default());
        in_settings(&text).into_iter().for_each(|secret| secrets.add(&text[secret.range]));
        Self { command: Arc::new(command), secrets: Arc::new(secrets), nodes, is_in_real_time: false }
    }

    /// Runs the programs in real time. Such runs are not reproducible.
    #[must_use]
    pub fn in_real_time(self) -> Self {
        Self { is_in_real_time: true, ..self }
    }
}

impl RunnableSystem<MaelstromWorkload> for MaelstromSystem {
    fn mode(&self) -> String {
        systems::MAELSTROM.name.into()
    }

    fn nodes(&self) -> u32 {
        self.nodes
    }

    fn can_have(&self, nodes: u32) -> bool {
        // The programs learn the size of their cluster from `init`.
        nodes > 0
    }

    fn run_spec(
        &self,
        workload: &MaelstromWorkload,
        plan: &RunSpec<<MaelstromWorkload as Workload>::Step>,
        context: &RunContext,
    ) -> RunResult {
        self.run_test(&MaelstromTest::new(*workload), plan, context)
    }

    fn default_simulator(&self) -> Simulator {
        systems::MAELSTROM.simulator
    }
}

/// Returns the run context for testing programs. Panics if the host does not support the run.
fn program_context(context: &RunContext, is_in_real_time: bool) -> RunContext {
    static IS_ABLE: OnceLock<Result<(), String>> = OnceLock::new();
    if !is_in_real_time {
        let is_able = IS_ABLE.get_or_init(|| self_check().map_err(|error| error.to_string()));
        is_able.as_ref().unwrap_or_else(|error| panic!("{error}; `in_real_time` has no such requirements"));
    }
    // Stop when a program fails, since later client errors would only be consequences. Real-time runs cannot be
    // replayed, so trace them up front.
    let options =
        RunOptions { until_breach: true, trace: context.options.trace || is_in_real_time, ..context.options };
    RunContext { options, ..context.clone() }
}

/// A cluster of servers that speak TCP.
///
/// The cluster's clients run the `register`, `append`, `transactions`, `bank`, `set`, `counter` or `log` workload, or
/// the project's own [test commands](ClusterFile::test_commands).
#[derive(Clone, Debug)]
pub struct ServerSystem {
    cluster: Arc<ClusterFile>,
    setup: Arc<Setup>,
    classes: Arc<ClassArchive>,
    cache: Arc<SnapshotCache>,
    coverage: Arc<CoverageCollector>,
    test_controls: Arc<TestControls>,
    provoked_storms: Arc<running::storm_control::ProvokedStorms>,
    is_in_real_time: bool,
}

impl ServerSystem {
    /// Creates a system under test from a cluster file.
    pub fn new(cluster: ClusterFile) -> Self {
        Self {
            cache: SnapshotCache::new(cluster.limits.snapshots_bytes()).into(),
            cluster: Arc::new(cluster),
            setup: Arc::default(),
            classes: Arc::default(),
            coverage: Arc::default(),
            test_controls: Arc::default(),
            provoked_storms: Arc::default(),
            is_in_real_time: false,
        }
    }

    /// Runs the servers in real time. Such runs are not reproducible, and crashes do not lose file data.
    #[must_use]
    pub fn in_real_time(self) -> Self {
        Self { is_in_real_time: true, ..self }
    }

    /// Returns true if the client is a test command that Squall cannot split into its tests.
    pub fn runs_whole_suite(&self) -> bool {
        self.cluster.test_suite.as_ref().is_some_and(|suite| !suite.is_pytest())
    }

    /// Returns the kinds of disk corruption that the servers claim to survive.
    pub fn survives(&self) -> squall_engine::nemesis::ToleratedCorruption {
        self.cluster.survives
    }

    /// Returns the number of servers.
    pub fn nodes(&self) -> u32 {
        self.cluster.nodes
    }

    /// Returns the custom server names, or an empty list if the servers have their default names.
    pub fn names(&self) -> squall_engine::nemesis::ServerNames {
        self.cluster.names()
    }

    /// Returns how soon the servers must serve requests again after faults end, in milliseconds, if configured.
    pub fn recovery_ms(&self) -> Option<u64> {
        self.cluster.recovery_ms
    }

    /// Returns the longest `start_period` of a health check, in milliseconds.
    pub fn start_period_ms(&self) -> u64 {
        self.cluster.longest_of_checks_ms(|check| check.start_period)
    }

    /// Returns the longest time for which a health check may fail after a start, in milliseconds.
    pub fn health_grace_ms(&self) -> u64 {
        self.cluster.longest_of_checks_ms(|check| check.startup_grace)
    }

    /// Returns the client operation timeout in milliseconds, if configured.
    pub fn timeout_ms(&self) -> Option<u64> {
        self.cluster.timeout_ms
    }

    /// Returns true if the clients support a function such as `cas`. For a client program, this is certain only at run
    /// time.
    pub fn has_function(&self, function: &str) -> bool {
        self.cluster.has_function(function)
    }

    /// Returns true if each concurrent operation needs a client process.
    pub fn has_client_programs(&self) -> bool {
        self.cluster.has_client_programs()
    }

    /// Returns true if there are several servers, and they report which is the leader.
    pub fn reports_leader(&self) -> bool {
        self.cluster.servers > 1 && self.cluster.lifecycle.leader.is_some()
    }

    /// Returns the operator actions configured in the cluster file, and the number of nodes that serve clients.
    pub fn actions(&self) -> (Vec<squall_engine::nemesis::Action>, u32) {
        let actions = self.cluster.lifecycle.operator.actions();
        (actions.into_iter().filter(|_| !self.is_in_real_time).collect(), self.cluster.servers)
    }

    /// Returns the indexes of the nodes that may be restarted gracefully, each with whether the cluster file has a `stop`
    /// key for it. A role that excludes crashes may have no durable state, so it needs that key.
    pub fn restartable(&self) -> Vec<(u32, bool)> {
        use squall_engine::nemesis::{Action, DiskLoss, FaultSpec, ProcessFaultSpec, Target};
        let target = Target::Leader;
        let stop = FaultSpec::Server(Action::Stop.targeting(target));
        let crash = ProcessFaultSpec::Crash { target, loss: DiskLoss::Nothing }.into();
        let restartable = |index| {
            let role = self.cluster.role(index + 1);
            let is_configured = role.shutdown.configured.is_some();
            let is_excluded = role.faults.excludes(&stop) || !is_configured && role.faults.excludes(&crash);
            (role.has_faults && !is_excluded && !self.is_in_real_time).then_some((index, is_configured))
        };
        (0..self.cluster.machines()).filter_map(restartable).collect()
    }

    /// Returns the indexes of the servers that faults may target during first boot. Excludes the one that runs
    /// `after_start`.
    pub fn boot_targets(&self) -> std::ops::Range<u32> {
        let first = u32::from(self.cluster.lifecycle.after_start.is_some());
        if self.cluster.has_boot_faults { first..self.cluster.servers } else { 0..0 }
    }

    /// Returns the indexes of the servers that the cluster file allows to be down, and how many may be at once.
    pub fn may_be_down(&self) -> Option<(Vec<u32>, u32)> {
        self.cluster.may_be_down.as_ref().map(|outages| (outages.servers.clone(), outages.count))
    }

    /// Returns the role of each node, or an empty list unless the file declares several roles with faults.
    pub fn roles(&self) -> Vec<String> {
        let roles = || self.cluster.members.iter().map(|member| &member.role).filter(|role| role.has_faults);
        let is_alone = roles().zip(roles().skip(1)).all(|(one, next)| one.name == next.name);
        if is_alone || !self.cluster.has_roles {
            Vec::new()
        } else {
            self.cluster.members.iter().map(|member| member.role.name.clone()).collect()
        }
    }

    /// Returns the maintenance tasks defined in the cluster file.
    pub fn maintenance(&self) -> Vec<String> {
        if self.is_in_real_time { Vec::new() } else { self.cluster.lifecycle.maintenance.tasks() }
    }

    /// Runs the cluster's setup now instead of during the first run.
    ///
    /// # Errors
    ///
    /// Returns an error if setup fails, or if the cluster cannot run on this host or in the selected time mode.
    pub fn prepare(&self) -> Result<(), ClusterFileError> {
        let has_own_addresses = self.cluster.simulated_ports().has_own_addresses();
        let prepared = match (self.is_in_real_time, has_own_addresses) {
            (true, _) if self.cluster.has_roles => Err("roles and containers need simulated time; remove --real-time, and see `squall doctor` if this machine cannot simulate time".into()),
            (true, true) => Err("`port` needs simulated time; for --real-time, remove it, and write the placeholders {client} and {peer} as the addresses in `command`".into()),
            (true, false) if !self.cluster.client_ports.is_empty() => Err("`client_ports` needs simulated time; for --real-time, remove it, and pass {client-port} to the servers".into()),
            (true, false) => Ok(()),
            (false, true) => check_own_addresses().map_err(|error| format!("{error}; see `squall doctor`")),
            (false, false) => Ok(()),
        };
        let prepared = prepared
            .and_then(|()| if self.is_in_real_time { Ok(()) } else { self.setup.prepare(&self.cluster) });
        prepared.map_err(|reason| self.cluster.error(reason))
    }

    /// Returns true if snapshots are possible, which requires simulated time and an IP address per server.
    pub fn can_have_snapshots(&self) -> bool {
        !self.is_in_real_time && self.cluster.simulated_ports().has_own_addresses()
    }

    /// Returns the options that speed up the language runtime of the server command.
    pub fn runtime_options(&self) -> RuntimeOptions {
        RuntimeOptions {
            class_archive: ClassArchive::command_of(&self.cluster).is_some(),
            erlang_poll_thread: servers::erlang::is_used_by(&self.cluster),
        }
    }

    /// Disables snapshots and records `reason`. All later runs boot the servers from scratch.
    pub fn give_up_snapshots(&self, reason: &str) {
        self.cache.close(reason.into());
    }

    /// Returns the collector for the runs that measure code coverage, or `None` in real time.
    pub fn coverage_collector(&self) -> Option<Arc<CoverageCollector>> {
        (!self.is_in_real_time).then(|| Arc::clone(&self.coverage))
    }

    /// Runs a plan, using snapshots if the context allows them. This may take more than one attempt.
    fn make<T>(
        &self,
        plan: &RunSpec<T>,
        context: &RunContext,
        attempt: impl Fn(&Arc<ProgramRun>) -> RunResult,
    ) -> RunResult {
        let new = || Session::new(&self.cache, plan, context, self.cluster.servers);
        let session =
            self.can_have_snapshots().then(new).flatten().map(|session| Arc::new(Mutex::new(session)));
        let mut outcome = ProgramRun::make_with(
            session.as_ref(),
            self.cluster.secrets(),
            self.is_in_real_time,
            context,
            attempt,
        );
        session.iter().for_each(|session| lock(session).complete(&mut outcome));
        outcome
    }

    /// Runs a plan. Each time a server starts, `clients` is called to create its clients.
    fn run<C: Clients, W: Workload<Spec = C::Spec> + Clone>(
        &self,
        programs: &Arc<ProgramRun>,
        workload: &W,
        plan: &RunSpec<W::Step>,
        context: &RunContext,
        clients: impl Fn(&Arc<ProgramRun>) -> C + Send + Sync + 'static,
    ) -> RunResult {
        let clients =
            move |programs: &Arc<ProgramRun>| -> Box<dyn AnyClients> { Box::new(clients(programs)) };
        // A plan's node count excludes machines that are exempt from faults.
        let mut plan = plan.clone();
        (plan.config.nodes, plan.config.names) =
            (plan.config.nodes.max(self.cluster.placements()), self.names());
        self.run_servers(programs, &plan.without_script(), context, Box::new(clients), &|system, context| {
            system.run_translated(workload, &plan, context, Erased::new, Erased::into_inner)
        })
    }

    /// Sets up the servers for a plan, runs them with `simulate`, and adds their findings to the result. This function
    /// is not generic over the workload, so the server simulation is compiled only once.
    fn run_servers(
        &self,
        programs: &Arc<ProgramRun>,
        plan: &RunSpec<()>,
        context: &RunContext,
        clients: NewClients,
        simulate: &dyn Fn(&SansIo<ServerNode>, &RunContext) -> RunResult,
    ) -> RunResult {
        let data = self.is_in_real_time.then(|| TemporaryDirectory::new("servers")).transpose();
        let data =
            data.unwrap_or_else(|error| panic!("the servers have no directory for their data: {error}"));
        let nodes = self.cluster.nodes;
        if self.is_in_real_time {
            self.prepare().unwrap_or_else(|error| panic!("{error}"));
        }
        let ports =
            if self.is_in_real_time { Ports::free(nodes) } else { Ok(self.cluster.simulated_ports()) };
        let ports = ports.unwrap_or_else(|error| panic!("the servers have no ports: {error}"));
        let readiness = Arc::new(Readiness::new(&self.cluster, &ports, &plan.config));
        self.cluster.notes.iter().cloned().for_each(|note| programs.gaps.add_note(note));
        programs.progress().names = self.names();
        programs.progress().stage = Stage::Boot;
        let mut context = program_context(context, self.is_in_real_time);
        context.rules.external_setup = self.cluster.rust.is_some().then(|| Arc::clone(&readiness) as _);
        context.rules.server_faults =
            self.cluster.members.iter().map(|member| member.role.faults.clone()).collect();
        let hardware = Hardware::new(programs, plan, context.options, Some(&self.cluster));
        let observers = Observers::new(&self.cluster, plan, &hardware.excuses);
        context.rules.replicas = observers.replicas.clone().map(|comparison| comparison as _);
        let activity = Arc::new(Mutex::new(Activity::new(self.reports_leader())));
        let own_coverage = (context.reports_coverage && !self.is_in_real_time).then(Arc::default);
        let shared_coverage = if context.measures_coverage { self.coverage_collector() } else { None };
        let run = Arc::new(ServerRun {
            activity: Arc::clone(&activity),
            observers: Arc::clone(&observers),
            cluster: Arc::clone(&self.cluster),
            programs: Arc::clone(programs),
            setup: Arc::clone(&self.setup),
            classes: Arc::clone(&self.classes),
            coverage: own_coverage.clone().or(shared_coverage),
            routes: OnceLock::new(),
            ports,
            readiness: Arc::clone(&readiness),
            elections: 0.into(),
            tick_counts: TickCounts::default(),
            directory: data.as_ref().map(|data| data.path().to_owned()),
            hardware: Arc::clone(&hardware),
        });
        let (machines, settings) = (Arc::clone(&hardware), plan.config.clone());
        let start = move |boot: Boot<()>| ServerNode::new(&boot, &run, clients(&run.programs), &settings);
        let system =
            sans_io(nodes, start).ordered_links().with_machines(machines).sparing(plan.config.nodes - nodes);
        let system = system.serving(self.cluster.servers, self.cluster.lifecycle.ready_timeout);
        let session = programs.session.clone();
        let system = system.guarded(move || Attempt::begin(session.clone()));
        let mut outcome = programs.complete(simulate(&system, &context));
        outcome.files_read.extend(lock(&self.setup.files_read).iter().cloned());
        outcome.code_coverage = own_coverage.as_deref().map(CoverageCollector::coverage);
        outcome.findings.add_notes(hardware.unmatched_assumptions());
        lock(&activity).complete(hardware.action_counts(), &mut outcome);
        // A broken rule ends the run, which explains a cluster that has not become ready.
        observers.complete(&mut outcome);
        let mut outcome = readiness.complete(&self.cluster, outcome);
        programs.suspicions.complete(&self.cluster.fail_on, &mut outcome);
        outcome.findings.put_known_last(&plan.config.known);
        outcome
    }
}

impl ServerSystem {
    /// Runs a plan with the clients configured in the `[client]` table.
    fn run_calls<W: ServedWorkload>(
        &self,
        workload: &W,
        plan: &RunSpec<W::Step>,
        context: &RunContext,
    ) -> RunResult {
        let run = |plan: &RunSpec<W::Step>, context: &RunContext| {
            self.run_watched(plan, context, &|plan, context| self.watch_calls(workload, plan, context)).0
        };
        // `fail_on` forbids every storm.
        if self.cluster.fail_on.contains(&squall_engine::facts::SuspicionKind::Storm) {
            return run(plan, context);
        }
        running::storm_control::run_with_storm_control(plan, context, &self.provoked_storms, &run)
    }

    fn watch_calls<W: ServedWorkload>(
        &self,
        workload: &W,
        plan: &RunSpec<W::Step>,
        context: &RunContext,
    ) -> (RunResult, HealthWatch) {
        let watch = Arc::<Mutex<HealthWatch>>::default();
        let outcome = self.make(plan, context, |programs| {
            *lock(&watch) = HealthWatch::beside_clients(&self.cluster, plan).unwrap_or_default();
            let (workload, context) =
                (workload.with_settings(&plan.config), FinalWatch::added_to(context, &watch, plan));
            let (own, cluster, settings) = (workload.clone(), Arc::clone(&self.cluster), plan.config.clone());
            let watch = lock(&watch).has_clients.then(|| Arc::clone(&watch));
            let clients = move |_: &_| {
                WorkloadClients::new(own.clone(), &cluster, &settings, watch.as_ref().map(HealthClient::new))
            };
            let mut outcome = self.run(programs, &workload, plan, &context, clients);
            workload.complete(plan.minima.is_some(), &mut outcome);
            outcome
        });
        (outcome, std::mem::take(&mut lock(&watch)))
    }
}

/// A guard that keeps the snapshot session active on the current thread for one run attempt.
struct Attempt(Option<Arc<Mutex<Session>>>);

impl Attempt {
    fn begin(session: Option<Arc<Mutex<Session>>>) -> Self {
        session.iter().for_each(|session| lock(session).begin());
        Self(session)
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        servers::survivors::end_all();
        // After a panic, the session is not used again.
        self.0.iter().flat_map(|session| session.lock()).for_each(|mut session| session.end());
    }
}

/// Implements `SystemUnderTest` for each listed workload by delegating to the given method.
macro_rules! test_servers {
    ($($workload:ty: $run:ident),*) => {$(
        impl RunnableSystem<$workload> for ServerSystem {
            fn mode(&self) -> String {
                systems::SERVERS.name.into()
            }

            fn nodes(&self) -> u32 {
                self.cluster.nodes
            }

            fn can_have(&self, nodes: u32) -> bool {
                nodes == self.cluster.nodes
            }

            fn run_spec(
                &self,
                workload: &$workload,
                plan: &RunSpec<<$workload as Workload>::Step>,
                context: &RunContext,
            ) -> RunResult {
                self.$run(workload, plan, context)
            }

            fn default_simulator(&self) -> Simulator {
                systems::SERVERS.simulator
            }
        }
    )*};
}

test_servers!(
    KeyValue: run_calls,
    Transactions: run_calls,
    BankWorkload: run_calls,
    SetWorkload: run_calls,
    CounterWorkload: run_calls,
    LogWorkload: run_calls,
    GuaranteeWorkload: run_calls,
    Application: run_application,
    TestCommands: run_commands
);
