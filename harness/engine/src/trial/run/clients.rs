//! The tasks that run on the clients' hosts, and their progress: the clients, the scenario and the one-time setup.

use std::cell::{Ref, RefCell, RefMut};
use std::rc::Rc;
use std::time::Duration;

use squall_model::node::Micros;
use squall_workloads::workload::{FinalRound, RunRules};
use tokio::sync::Notify;

use crate::system::{NodeName, SharedValues};
use crate::trial::client_executor::ClientFuture;
use crate::trial::client_task::{ClientProgress, ClientTask, SharedState};
use crate::trial::config::limits;
use crate::trial::connector::Connector;
use crate::trial::hosted_system::HostedSystem;
use crate::trial::operations::Operations;
use crate::trial::phase::PhaseSignal;
use crate::trial::rules::TrialRules;
use crate::trial::scenario::ScenarioState;
use crate::trial::setup::SetupProgress;
use crate::trial::spec::RunSpec;

/// A task, with the index of the client on whose host it runs.
type HostedTask = (usize, ClientFuture);

/// The grace period before a client cancels a timed-out operation. It lets a connection that has its own timeout report
/// the result first.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(100);

/// The clients of a run, independent of the system and the workload.
///
/// Their tasks change the operations and the progress during a step. Between steps, only the methods here do, and the
/// history also gets the faults. The public fields never change.
pub(super) struct RunClients {
    futures: Vec<HostedTask>,
    scenario: Option<Rc<ScenarioState>>,
    operations: Rc<RefCell<dyn Operations>>,
    shared: SharedState,
    /// One signal per client. Notifying it crashes the client.
    crash_signals: Vec<Rc<Notify>>,
    pub(super) rules: RunRules,
    /// The number of nodes on which the final reads are performed.
    pub(super) servers: usize,
    /// The time limit for the system's first response.
    pub(super) start_max: Micros,
    /// The number of nodes at the end of the node list that are exempt from faults.
    pub(super) spared: usize,
}

impl RunClients {
    pub(super) fn new(
        system: &Rc<dyn HostedSystem>,
        connector: &Rc<dyn Connector>,
        operations: Rc<RefCell<dyn Operations>>,
        plan: &RunSpec<()>,
        trial: &TrialRules,
    ) -> Self {
        let (shared, count) = (SharedState::default(), operations.borrow().clients());
        let crash_signals: Vec<Rc<Notify>> = (0..count).map(|_| Rc::default()).collect();
        let (rules, service) = (operations.borrow().run_rules(), connector.service());
        let nodes = target_nodes(system.nodes(), rules, service.servers);
        let start_ms = service.start_max.map_or(plan.config.rules.start_ms(), |time| time.as_secs() * 1_000);
        // An explicit schedule controls client timeouts itself.
        let [timeout_ms, script_timeout_ms] = match plan.schedule {
            Some(_) => [limits::DURATION_MS_MAX; 2],
            None => [plan.config.timeout_ms, plan.config.script_timeout_ms()],
        };
        let tasks = if rules.has_no_clients { 0 } else { count };
        let scenario = if plan.config.rules.scripted { trial.scenario.as_ref() } else { None };
        let (scenario, scenario_task) = scenario
            .map(|function| function.start(Rc::clone(system) as _, shared.clone(), tasks, &plan.config))
            .unzip();
        let clients = (0..tasks).map(|client| -> ClientFuture {
            let task = ClientTask {
                connector: Rc::clone(connector),
                operations: Rc::clone(&operations),
                rules,
                shared: shared.clone(),
                crash: Rc::clone(&crash_signals[client]),
                client,
                clients: count as u64,
                home: if rules.spares_last_server { nodes.len() - 1 } else { client % nodes.len() },
                warms_up: plan.config.rules.boot_key().is_some()
                    && !rules.has_no_ping
                    && client < nodes.len(),
                servers: nodes.clone(),
                timeout: Duration::from_millis(timeout_ms) + TIMEOUT_MARGIN,
                script_timeout: Duration::from_millis(script_timeout_ms) + TIMEOUT_MARGIN,
                is_sticky: plan
                    .config
                    .rules
                    .clients
                    .sticky_clients
                    .is_some_and(|count| client < count.get() as usize),
                follows_leader: plan.config.rules.clients.clients_follow_leader,
                shares_ending: plan.config.has_common_ending(),
                boot_timeout: Duration::from_millis(timeout_ms.max(plan.config.boot_timeout_ms()))
                    + TIMEOUT_MARGIN,
                recovery: Duration::from_millis(plan.config.recovery_ms),
                scheduled_ms: plan.scheduled_ms(),
            };
            match &scenario {
                Some(scenario) => Box::pin(task.run_scripted(Rc::clone(scenario))),
                None => Box::pin(task.run()),
            }
        });
        // Each step polls the tasks in this order, so it is part of every digest.
        let mut futures: Vec<_> = clients.enumerate().collect();
        futures.extend(scenario_task.map(|task| (0, task)));
        let setup = || Rc::clone(&shared.setup).start(Rc::clone(system), Rc::clone(&shared.clock));
        futures.extend(system.has_setup().then(|| (0, Box::pin(setup()) as ClientFuture)));
        let reads_all =
            plan.config.system().has_thorough_ending && !rules.spares_last_server && !rules.has_no_clients;
        let servers = if reads_all { nodes.len() } else { nodes.len().min(count) };
        let start_max = Micros::from_millis(start_ms);
        let spared = service.spared.max(rules.spares_last_server.into()) as usize;
        Self { futures, scenario, operations, shared, crash_signals, rules, servers, start_max, spared }
    }

    /// Removes the tasks, and returns them with what their hosts need: the crash signals and the shared values.
    pub(super) fn take_tasks(&mut self) -> (Vec<HostedTask>, &[Rc<Notify>], &SharedValues) {
        (std::mem::take(&mut self.futures), &self.crash_signals, &self.shared.values)
    }

    pub(super) fn scenario(&self) -> Option<Rc<ScenarioState>> {
        self.scenario.clone()
    }

    pub(super) fn setup(&self) -> &SetupProgress {
        &self.shared.setup
    }

    pub(super) fn phase_signal(&self) -> Rc<PhaseSignal> {
        Rc::clone(&self.shared.phase)
    }

    /// Returns the history, so that faults can be recorded in it, and so that it can be checked at the end.
    pub(super) fn history(&self) -> Rc<RefCell<dyn Operations>> {
        Rc::clone(&self.operations)
    }

    pub(super) fn operations(&self) -> Ref<'_, dyn Operations> {
        self.operations.borrow()
    }

    /// Starts the clock that the scripts and the workload's keys follow.
    pub(super) fn begin_chaos(&mut self, now: Micros) {
        self.progress_mut().chaos_began = now;
    }

    /// Shortens the pauses of the scripts. With `repeats`, each client also issues its first steps again.
    pub(super) fn extend_scripts(&mut self, repeats: bool) {
        self.operations.borrow_mut().extend_scripts(repeats);
    }

    /// Queues an operation on every key that is in use at `chaos_ms`. Like all queued operations, they wait for the next
    /// round or phase.
    pub(super) fn queue_recovery(&mut self, chaos_ms: u64) {
        self.operations.borrow_mut().require_recovery(chaos_ms);
        self.progress_mut().first_recovery = None;
    }

    /// Like `queue_recovery`, but any one write suffices.
    pub(super) fn queue_any_write(&mut self, chaos_ms: u64) {
        self.operations.borrow_mut().require_any_write(chaos_ms);
        self.progress_mut().first_recovery = None;
    }

    /// Has a client of each server interrupt its script and write, from the next round until the demand is withdrawn.
    pub(super) fn demand_write(&mut self, is_demanded: bool) {
        self.progress_mut().is_write_demanded = is_demanded;
    }

    pub(super) fn queue_reads_at_risk(&mut self) {
        self.operations.borrow_mut().require_reads_at_risk(self.servers);
    }

    pub(super) fn queue_reads_of(&mut self, key: &str) {
        self.operations.borrow_mut().require_reads_of(key, self.servers);
    }

    pub(super) fn queue_final_reads(&mut self) {
        self.operations.borrow_mut().require_final_reads(self.servers);
    }

    /// Queues the workload's nth round after the final reads. Returns `None` if it has no such round.
    pub(super) fn queue_final_round(&mut self, nth: usize, servers: &[NodeName]) -> Option<FinalRound> {
        self.operations.borrow_mut().require_final_round(nth, servers)
    }

    /// Keeps the clients of these servers from failing over, and releases all others.
    pub(super) fn pin_to(&mut self, servers: Vec<usize>) {
        assert!(servers.iter().all(|server| *server < self.servers), "clients reach only these servers");
        self.progress_mut().must_answer = servers;
    }

    /// Forgets the writes that have failed so far.
    pub(super) fn excuse_writes(&mut self, now: Micros) {
        self.progress_mut().writes.reset(now);
    }

    /// Tells the clients the time of the step that is about to run.
    pub(super) fn begin_step(&mut self, now: Micros) {
        let previous = std::mem::replace(&mut self.progress_mut().now, now);
        assert!(previous <= now, "simulated time never goes back");
        self.shared.clock.set_now(now);
    }

    pub(super) fn count(&self) -> usize {
        self.crash_signals.len()
    }

    /// Borrows the progress. The clients update it during a step, so the borrow must end before the next one.
    pub(super) fn progress(&self) -> Ref<'_, ClientProgress> {
        self.shared.progress.borrow()
    }

    fn progress_mut(&self) -> RefMut<'_, ClientProgress> {
        self.shared.progress.borrow_mut()
    }

    /// Returns the number of operations that the clients have issued so far.
    pub(super) fn issued(&self) -> usize {
        self.operations.borrow().issued()
    }

    /// Returns true if every step of the scripts has been issued, and has ended.
    pub(super) fn have_finished_scripts(&self) -> bool {
        self.progress().in_flight == 0 && self.issued() >= self.operations.borrow().planned()
    }

    /// Returns true if no client waits for a server that is obliged to respond, so that no operation has to succeed.
    pub(super) fn are_idle(&self) -> bool {
        let progress = self.progress();
        assert!(progress.sticky_in_flight <= progress.in_flight);
        progress.in_flight == progress.sticky_in_flight
    }

    /// Returns true while an operation is known to be at work, so that its time counts towards no limit.
    pub(super) fn has_operation_in_progress(&self) -> bool {
        self.operations.borrow().is_in_progress(None)
    }

    /// Returns true once every recovery operation has succeeded, and nothing else is in flight.
    pub(super) fn have_recovered(&self) -> bool {
        let progress = self.progress();
        self.operations.borrow().required() == 0 && progress.repeated == 0 && progress.in_flight == 0
    }

    /// Returns true once every queued read has succeeded.
    pub(super) fn have_read_all(&self) -> bool {
        !self.operations.borrow().has_final_reads() && self.progress().repeated == 0
    }
}

/// Returns the nodes to which clients connect. `servers` is their number if the other nodes serve no client.
fn target_nodes(mut nodes: Vec<NodeName>, rules: RunRules, servers: Option<u32>) -> Vec<NodeName> {
    if let Some(mask) = rules.server_mask {
        let chosen = (0..u64::BITS).zip(nodes).filter(|(index, _)| mask & (1 << index) != 0);
        return chosen.map(|(_, node)| node).collect();
    }
    if let Some(servers) = servers
        && !rules.spares_last_server
    {
        nodes.truncate(servers as usize);
    }
    nodes
}
