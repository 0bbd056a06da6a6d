//! A server's machine: manages its files and network, and starts programs on it.

mod listening;
mod observing;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use squall_checker::ViolationKind;
use squall_engine::sans_io::Blame;
use squall_engine::trial::{SystemRules, own_process};
use squall_tracer::Command;
use squall_workloads::OpError;

use crate::network::connection::Connection;
use crate::network::keepalive::TickCounts;
use crate::network::own_network::OwnNetwork;
use crate::network::packets::Datagram;
use crate::network::shared_network::SharedNetwork;
use crate::network::{Network, Outgoing, Side};
use crate::running::hardware::Tuning;
use crate::running::node_program::{NodeProgram, NodeTime};
use crate::running::operator_queue::{OperatorQueue, Step};
use crate::running::progress::{Stage, lock};
use crate::running::storm::ReceivedMessages;
use crate::running::stream_log::SERVER;
use crate::running::whole_lines::WholeLines;
use crate::servers::erlang;
use crate::servers::readiness::{NodeHealth, Readiness, UnmetCondition};
use crate::servers::server_run::ServerRun;
use crate::servers::setup::set_up_on_host;
use crate::servers::site::Site;
use crate::snapshots::logged::LoggedAssertions;
use squall_cluster_file::client_protocol::CommandLine;
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::lifecycle::Task;
use squall_cluster_file::placeholders::literal;
use squall_cluster_file::ports::{PortKind, Ports, Target};
use squall_cluster_file::role::{CompletionPolicy, Hook, Role};

/// If a plan lets partitions reset connections, one in this many connections is reset rather than surviving a partition.
const CONNECTIONS_PER_RESET: u64 = 4;
/// The difference between the wall clocks of consecutive servers. All of them together stay below a message's latency.
const CLOCK_SPACING_NS: i64 = 3_001;

/// A program on a server or client machine, with its assertion file.
#[derive(Debug)]
pub(crate) struct MachineProgram {
    pub(crate) program: NodeProgram,
    side: Side,
    assertions: LoggedAssertions,
    tuning: Tuning,
}

/// The machine that runs a server, including its network and clock.
#[derive(Debug)]
pub(crate) struct Machine {
    run: Arc<ServerRun>,
    pub(crate) number: u32,
    pub(crate) restarts: u64,
    /// The machine's network, or `None` until it [boots](Self::boot).
    network: Option<Box<dyn Network>>,
    /// True if a program has sent something to another node.
    has_reached_others: bool,
    /// The messages received since the last restart, by sending node.
    received: BTreeMap<u64, ReceivedMessages>,
    /// The time of the last connection probe to the server, in real-time mode.
    probed: Duration,
    /// The run-wide sequence number of the last election that this server won, or 0 if none.
    pub(crate) election: u64,
    /// The number of programs that were started.
    started: u64,
    /// The node's clock during the current time slice.
    pub(crate) now: NodeTime,
    /// True if a program may have sent data since its connections were last read.
    pub(crate) may_have_sent: bool,
    /// A program failure other than an exit, such as a violated assertion.
    failure: Option<(Blame, ViolationKind, String)>,
}

impl Machine {
    pub(crate) fn new(run: &Arc<ServerRun>, number: u32, restarts: u64) -> Self {
        Self {
            run: Arc::clone(run),
            number,
            restarts,
            network: None,
            has_reached_others: false,
            received: BTreeMap::new(),
            probed: Duration::ZERO,
            election: 0,
            started: 0,
            now: NodeTime::default(),
            may_have_sent: false,
            failure: None,
        }
    }

    pub(crate) fn cluster(&self) -> &ClusterFile {
        &self.run.cluster
    }

    pub(crate) fn rules(&self) -> &SystemRules {
        &self.run.hardware.rules
    }

    pub(crate) fn hardware(&self) -> &crate::running::hardware::Hardware {
        &self.run.hardware
    }

    pub(crate) fn is_in_shared_boot(&self) -> bool {
        self.run.hardware.tuning().is_shared
    }

    pub(crate) fn role(&self) -> &Role {
        self.cluster().role(self.number)
    }

    /// Returns true if exit code 0 counts as successful completion for this server.
    pub(crate) fn may_end(&self) -> bool {
        match self.role().ending {
            CompletionPolicy::Never => false,
            CompletionPolicy::UnlessItHasListened => {
                !self.run.routes(self.number).has_listened(self.number, None)
            }
            CompletionPolicy::Always => true,
        }
    }

    /// Returns true while the node's first start is blocked on other nodes, and records why it is not ready.
    pub(crate) fn waits_for_others(&self) -> bool {
        let awaited = self.readiness().awaited_by(self.number, self.cluster());
        let missing = match &awaited {
            Some(name) => format!("started, because it waits for {name}"),
            None => self.cluster().readiness_condition(self.number, &self.run.ports),
        };
        self.health(|health| health.unmet = Some(UnmetCondition::Listener(missing)));
        awaited.is_some()
    }

    /// Returns a shared handle to the cluster file, so that the caller need not keep the machine borrowed.
    pub(crate) fn shared_cluster(&self) -> Arc<ClusterFile> {
        Arc::clone(&self.run.cluster)
    }

    pub(crate) fn network(&mut self) -> &mut dyn Network {
        self.network.as_deref_mut().expect("the machine has booted")
    }

    fn ports(&self) -> &Ports {
        self.network.as_deref().map_or(&self.run.ports, Network::ports)
    }

    /// Begins a time slice at `now`. In real-time mode, sleeps until then.
    pub(crate) fn begin_time_slice(&mut self, now: NodeTime) {
        self.set_time(now);
        self.update_durability();
        self.run.hardware.write_back_expired(self.number as usize - 1);
        self.run.programs.begin_time_slice(self.number.into(), now.steady);
    }

    pub(crate) fn set_time(&mut self, now: NodeTime) {
        // The first starts are staggered, so their clocks differ already.
        let is_distinct = self.restarts > 0;
        let own_ns = if is_distinct { i64::from(self.number) * CLOCK_SPACING_NS } else { 0 };
        self.now = now.ahead(self.cluster().date.ahead_ns() + own_ns);
    }

    pub(crate) fn tick_counts(&self) -> &TickCounts {
        &self.run.tick_counts
    }

    pub(crate) fn readiness(&self) -> &Readiness {
        &self.run.readiness
    }

    /// Records that a client received a result from this node.
    pub(crate) fn note_result<T>(&self, result: &Result<T, OpError>) {
        self.health(|health| health.note_result(result));
        lock(&self.run.activity).operations += 1;
        if result.is_ok() {
            self.note_output();
            self.run.programs.progress().stage = Stage::Work;
            self.run.hardware.note_success();
        }
    }

    /// Collects the packets that the kernel sent when the server's processes were killed.
    pub(crate) fn note_kill(&mut self) {
        let now = self.now.steady;
        self.network().note_kill(now);
        self.may_have_sent = true;
    }

    /// Returns true while a fault makes writes or fsyncs fail.
    pub(crate) fn has_disk_errors(&self) -> bool {
        self.run.hardware.has_disk_errors(self.number)
    }

    /// Returns true if the exited server should restart immediately as part of a disk fault.
    pub(crate) fn take_restart(&self) -> bool {
        self.run.hardware.take_restart(self.number)
    }

    /// Returns a random number below `bound`, determined only by the plan and the given position in a connection.
    pub(crate) fn draw_for_stream(&self, place: &[u64], bound: u64) -> u64 {
        self.run.hardware.decide().at("server.parts", place).below(bound)
    }

    /// Boots the machine: creates its network, and prepares its disk with the state from setup or the last crash.
    pub(crate) fn boot(&mut self) -> Result<(), String> {
        let (run, number) = (Arc::clone(&self.run), self.number);
        let network: Result<Box<dyn Network>, _> = if run.ports.has_own_addresses() {
            OwnNetwork::new(&run, number).map(|network| Box::new(network) as _)
        } else {
            SharedNetwork::new(&run, number)
                .map(|network| Box::new(network) as _)
                .map_err(|error| error.to_string())
        };
        self.network = Some(network.map_err(|error| format!("has no network: {error}"))?);
        if run.hardware.take_reboot(number) {
            run.routes(number).ask((), |routes| routes.end_time_waits());
        }
        let site = self.site(Side::Server)?;
        let set_up = match (&site.machine, self.restarts) {
            (Some(machine), _) if run.hardware.is_blank(number) => {
                machine.attempt((), |machine| run.setup.install(&run.cluster, number, machine))
            }
            (None, 0) => set_up_on_host(&run.cluster, number, self.ports(), &site.data),
            _ => Ok(()),
        };
        set_up.inspect_err(|error| run.programs.gaps.add_fatal(error.clone()))
    }

    /// Starts the server if `index` is 0, and otherwise the sidecar with that number.
    pub(crate) fn start_service(&mut self, index: usize) -> Result<MachineProgram, String> {
        let name = if index == 0 { SERVER.into() } else { format!("sidecar {index}") };
        let is_upgraded =
            self.run.hardware.operator_queue(self.number, |operator_queue| operator_queue.is_upgraded);
        let command =
            self.service_command(self.cluster().services(self.number, is_upgraded)[index].words())?;
        let command = match &self.cluster().rust {
            Some(nodes) => nodes.assign(
                command,
                self.number,
                own_process::Role::Node { boot: self.run.hardware.count_start(self.number) },
            ),
            None => command,
        };
        self.run.before_launch(self.number, index)?;
        self.run.hardware.note_start(self.number);
        if index == 0 {
            self.note_restart_in_log();
        }
        let mut service = self.start_at(Side::Server, name, command)?;
        service.program.whole_lines = Some(WholeLines::default());
        self.run.after_launch(self.number, index, &mut service.program);
        Ok(service)
    }

    /// Builds a server's command, adding any language runtime options that the plan enables.
    fn service_command(&self, words: &[String]) -> Result<Command, String> {
        let ServerRun { cluster, setup, classes, hardware, .. } = &*self.run;
        if hardware.rules.runtimes.class_archive
            && let Some(machine) = self.site(Side::Server)?.machine
            && let Some(words) = classes.added_to(words, cluster, setup)
        {
            machine.attempt((), |machine| classes.install(machine))?;
            return self.command(Side::Server, &words);
        }
        let command = self.command(Side::Server, words)?;
        Ok(if hardware.rules.runtimes.erlang_poll_thread {
            erlang::with_flag(command, cluster, self.number)
        } else {
            command
        })
    }

    /// Starts the process that runs a Rust system's clients for this node.
    pub(crate) fn start_rust_clients(&mut self, role: own_process::Role) -> Result<MachineProgram, String> {
        let nodes = self.cluster().rust.as_ref().expect("only a Rust system has such clients");
        let command = nodes.assign(self.command(Side::Clients, &nodes.plain_words())?, self.number, role);
        self.start(command)
    }

    /// Starts the helper command configured under `key` in the cluster file.
    pub(crate) fn start_helper_command(
        &mut self,
        key: &str,
        words: &CommandLine,
    ) -> Result<MachineProgram, String> {
        let command =
            self.site(Side::Server)?.with_python_module(self.command(Side::Server, words.words())?)?;
        let command = match &self.cluster().rust {
            // The only helper command of a Rust system is its one-time setup.
            Some(nodes) => nodes.assign(command, self.number, own_process::Role::Setup),
            None => command,
        };
        self.start_at(Side::Server, key.into(), command)
    }

    /// Starts one of the hooks under `key` in this node's container.
    pub(crate) fn start_hook(&mut self, key: &str, hook: &Hook) -> Result<MachineProgram, String> {
        let mut command = self.command(Side::Server, hook.command.words())?;
        for (name, value) in &hook.environment {
            command = command.without_env(name).env(name, value);
        }
        let command = command.account(hook.account.clone()).directory(&hook.directory);
        self.start_at(Side::Server, key.into(), command)
    }

    /// Builds a client program's command, expanding placeholders with this server's names and addresses.
    pub(crate) fn client_command(&self, words: &[String]) -> Result<Command, String> {
        let site = self.site(Side::Clients)?;
        let command = site.with_python_module(self.command(Side::Clients, words)?)?;
        let command = site.with_pytest_plugin(command, self.cluster())?;
        if self.rules().clients.pooled_clients { site.with_node_package(command) } else { Ok(command) }
    }

    fn command(&self, side: Side, words: &[String]) -> Result<Command, String> {
        let command =
            if side == Side::Server { ClusterFile::server_command } else { ClusterFile::clients_command };
        Ok(command(self.cluster(), words, self.number, &self.site(side)?.data, self.ports()))
    }

    fn site(&self, side: Side) -> Result<Site, String> {
        self.run.site(self.number, side)
    }

    /// Starts a test command, either in this node's container or on the client machine.
    pub(crate) fn start_test(&mut self, name: &str) -> Result<MachineProgram, String> {
        let path = self.cluster().test_command(self.number, name).expect("other commands are rejected");
        let side = if self.cluster().has_test_directory() { Side::Clients } else { Side::Server };
        let command = self.command(side, &[literal(&path.to_string_lossy())])?;
        let command = self.site(side)?.with_python_module(command)?;
        if side == Side::Server { self.start_at(side, name.into(), command) } else { self.start(command) }
    }

    /// Starts a client program.
    pub(crate) fn start(&mut self, command: Command) -> Result<MachineProgram, String> {
        self.start_at(Side::Clients, format!("client program #{}", self.started), command)
    }

    fn start_at(&mut self, side: Side, log_name: String, command: Command) -> Result<MachineProgram, String> {
        self.started += 1;
        let (site, node, now) = (self.site(side)?, self.number.into(), self.now);
        let name = format!("n{node}-{}-{}", self.restarts, self.started);
        let (command, assertions) = site.with_assertions(&name, command)?;
        let has_open_input = site.container.is_none() || log_name == SERVER && self.role().has_open_input;
        let command = command
            .with_empty_input(!has_open_input)
            .stalling_anywhere(side == Side::Server && self.run.hardware.rules.machines.stalls_anywhere)
            .with_fixed_file_limit(true);
        let seed =
            self.run.hardware.decide().at("server.program", &[node, self.restarts, self.started]).u64();
        let mut program = NodeProgram::new(&self.run.programs).logged(log_name, side == Side::Server);
        program.container = site.container.clone();
        let launch =
            |program: &mut NodeProgram| program.start_on(site.machine.as_ref(), &command, seed, node, now);
        self.network().start(side, &mut program, &launch)?;
        match site.machine.as_ref().zip(program.simulated()) {
            Some((machine, program)) if side == Side::Server => {
                self.run.hardware.install(node, machine, program);
                program.limit_output(self.run.cluster.limits.output_bytes());
            }
            Some((machine, program)) => self.run.hardware.install_client(machine, program),
            None => {}
        }
        Ok(MachineProgram { program, side, assertions, tuning: self.run.hardware.tuning() })
    }

    /// Updates a program's timing settings if the run's settings have changed.
    fn retune(&self, running: &mut MachineProgram) {
        let (hardware, tuning) = (&self.run.hardware, self.run.hardware.tuning());
        if std::mem::replace(&mut running.tuning, tuning) != tuning
            && let Some(program) = running.program.simulated()
        {
            let key = hardware.decide().key;
            program.ask(key, |program| program.reseed(key));
            if running.side == Side::Server {
                hardware.tune_disk(program);
            } else if let Ok(Site { machine: Some(machine), .. }) = self.site(Side::Clients) {
                hardware.install_client(&machine, program);
            }
        }
    }

    /// Runs a program until it blocks. Returns its stdout output and whether it made any progress.
    pub(crate) fn run(&mut self, running: &mut MachineProgram) -> (Vec<u8>, bool) {
        self.retune(running);
        let before = running.program.turns();
        let output = running.program.run(self.now);
        let has_acted = before.is_some() && running.program.turns() != before;
        self.may_have_sent |= has_acted || before.is_none();
        if has_acted || before.is_none() {
            let now = self.now.steady;
            self.network().collect_traffic(running.side, &mut running.program, now);
        }
        let lines = std::mem::take(&mut running.program.new_lines);
        if let Some(remedy) = lines.iter().find_map(|line| self.cluster().date.remedy(line)) {
            self.add_note(&remedy);
        }
        let whole_lines = running.program.whole_lines.as_mut().map(|own| std::mem::take(&mut own.finished));
        if running.side == Side::Server && !lines.is_empty() {
            self.note_lines(lines, &whole_lines.unwrap_or_default());
        }
        for line in running.assertions.take_lines() {
            if let Some(broken) = self.run.programs.note_assertion(&line) {
                self.failure.get_or_insert((Blame::Node, ViolationKind::Assertion, broken));
            }
        }
        (output, has_acted)
    }

    /// Drains and returns the new outbound connections and datagrams.
    pub(crate) fn take_outgoing(&mut self) -> Vec<Outgoing> {
        let outgoing = self.network().take_outgoing();
        self.has_reached_others |= !outgoing.is_empty();
        outgoing
    }

    /// Returns true if a program may have received network data since the last call.
    pub(crate) fn take_has_delivered(&mut self) -> bool {
        let has_delivered = self.network().take_has_delivered();
        self.may_have_sent |= has_delivered;
        has_delivered
    }

    /// Delivers a datagram from another machine.
    pub(crate) fn deliver(&mut self, datagram: &Datagram) {
        self.network().deliver(datagram);
    }

    /// Returns true if connection `id` retransmits data lost in a partition.
    pub(crate) fn repeats_lost_bytes(&self, id: [u64; 3]) -> bool {
        if !self.run.hardware.rules.machines.resetting_partitions {
            return true;
        }
        self.run.ports.has_own_addresses()
            && self.run.hardware.decide().at("server.repeats", &id).below(CONNECTIONS_PER_RESET) > 0
    }

    pub(crate) fn resets(&self) -> std::sync::MutexGuard<'_, crate::running::resets::Resets> {
        self.run.hardware.resets()
    }

    /// Returns a handle that expires when the machine loses power.
    pub(crate) fn kernel(&self) -> std::sync::Weak<()> {
        self.run.hardware.kernel(self.number)
    }

    pub(crate) fn is_paused(&self, node: u64) -> bool {
        self.run.hardware.is_paused(node)
    }

    /// Records when the last of the node's retransmission timers fires, by the node's clock.
    pub(crate) fn note_last_retransmission(&self, due: Option<Duration>) {
        let wait = due.unwrap_or_default().saturating_sub(self.now.steady);
        self.run.hardware.note_last_retransmission(self.number, squall_engine::sim::elapsed() + wait);
    }

    /// Calls `act` with mutable access to the server's readiness state.
    pub(crate) fn health<R: Default>(&self, act: impl FnOnce(&mut NodeHealth) -> R) -> R {
        self.run.readiness.with(self.number, act).unwrap_or_default()
    }

    /// Returns the readiness check or `after_start` task that this node should run now, if any.
    pub(crate) fn task(&self) -> Option<Task> {
        self.run.readiness.task(self.number)
    }

    /// Records the result of one attempt at a task: success or an error message.
    pub(crate) fn note_attempt(&self, task: Task, result: Result<(), String>) {
        self.run.readiness.note_attempt(self.number, task, result);
    }

    /// Dequeues the next maintenance task and counts it as started.
    pub(crate) fn begin_maintenance(&self) -> Option<String> {
        let task = self.run.hardware.take_maintenance(self.number)?;
        lock(&self.run.activity).note_maintenance_begun();
        Some(task)
    }

    /// Records the result of a maintenance task: success or an error message.
    pub(crate) fn end_maintenance(&self, task: &str, result: Result<(), String>) {
        lock(&self.run.activity).note_maintenance_end(result.is_ok());
        match result {
            Ok(()) => self.run.hardware.note_operator_done(self.number),
            Err(words) => self.add_note(&format!("has not completed `{task}`: {words}")),
        }
    }

    /// Records that a program crashed due to its own bug.
    pub(crate) fn note_defect(&self) {
        self.run.hardware.note_defect(self.number);
    }

    /// Returns the current operator step for this node, if any.
    pub(crate) fn step(&self) -> Option<Step> {
        self.run.hardware.operator_queue(self.number, OperatorQueue::step)
    }

    /// Returns the number of outages that have begun anywhere in the cluster.
    pub(crate) fn outages(&self) -> u64 {
        *lock(&self.run.hardware.outages)
    }

    /// Returns true if a node need not be up, because its disk is corrupt or it is no member.
    pub(crate) fn may_be_down(&self, node: u32) -> bool {
        self.run.hardware.excuses.may_be_down(node)
    }

    pub(crate) fn finish_step(&self, has_succeeded: bool) {
        if self.step() == Some(Step::Add) {
            self.run.hardware.excuses.note_addition(self.number, squall_engine::sim::elapsed());
        }
        self.run.hardware.operator_queue(self.number, |queue| queue.finish_step(has_succeeded));
        if has_succeeded {
            self.run.hardware.note_operator_done(self.number);
        }
    }

    /// Records an event that may trigger a fault.
    pub(crate) fn note_event(&self, event: &'static str) {
        self.run.hardware.note_event(self.number, event);
    }

    /// Returns true if the plan lets client programs keep running when this node crashes.
    pub(crate) fn has_lasting_clients(&self) -> bool {
        self.run.hardware.rules.clients.lasting_clients && self.network.is_some()
    }

    /// Returns true if the cluster is still starting up, so clients must wait.
    pub(crate) fn is_cluster_forming(&self) -> bool {
        self.run.readiness.is_forming()
    }

    /// Adds a note to the run result, prefixed with this node's name.
    pub(crate) fn add_note(&self, words: &str) {
        self.run.programs.gaps.add_note(format!("{} {words}", self.cluster().name(self.number)));
    }

    /// Removes and returns the recorded failure of a program that is still running.
    pub(crate) fn take_failure(&mut self) -> Option<(Blame, ViolationKind, String)> {
        self.failure.take()
    }

    /// Records the failure of a required program and attributes it to this node.
    pub(crate) fn fail(&mut self, kind: ViolationKind, text: String) {
        self.fail_for(Blame::Node, kind, text);
    }

    /// Records a failure and attributes it to `blame`, which need not be the server.
    pub(crate) fn fail_for(&mut self, blame: Blame, kind: ViolationKind, text: String) {
        self.failure.get_or_insert((blame, kind, text));
    }

    /// Opens a connection to the server's peer port or client port.
    pub(crate) fn connect(&mut self, kind: PortKind) -> io::Result<Connection> {
        self.connect_to(Target::Port(kind))
    }

    /// Opens a connection to the server.
    pub(crate) fn connect_to(&mut self, target: Target) -> io::Result<Connection> {
        self.network().connect(target)
    }
}
