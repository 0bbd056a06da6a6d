//! Creates the tasks that run on the clients' hosts: the clients, the scenario and the one-time setup.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use squall_model::node::Micros;
use squall_workloads::workload::RunRules;
use tokio::sync::Notify;

use crate::trial::client_executor::ClientFuture;
use crate::trial::client_task::{ClientTask, SharedState};
use crate::trial::config::limits;
use crate::trial::connector::Connector;
use crate::trial::hosted_system::HostedSystem;
use crate::trial::operations::Operations;
use crate::trial::rules::TrialRules;
use crate::trial::scenario::ScenarioState;
use crate::trial::spec::RunSpec;

/// The grace period before a client cancels a timed-out operation. It lets a connection that has its own timeout report
/// the result first.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(100);

/// The clients of a run, independent of the system and the workload.
pub(super) struct RunClients {
    /// The tasks, each with the index of the client on whose host it runs.
    pub(super) futures: Vec<(usize, ClientFuture)>,
    pub(super) scenario: Option<Rc<ScenarioState>>,
    pub(super) operations: Rc<RefCell<dyn Operations>>,
    pub(super) shared: SharedState,
    /// One signal per client. Notifying it crashes the client.
    pub(super) crash_signals: Vec<Rc<Notify>>,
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
        let (mut nodes, rules, service) =
            (system.nodes(), operations.borrow().run_rules(), connector.service());
        if let Some(mask) = rules.server_mask {
            let chosen = (0..u64::BITS).zip(nodes).filter(|(index, _)| mask & (1 << index) != 0);
            nodes = chosen.map(|(_, node)| node).collect();
        } else if let Some(servers) = service.servers.filter(|_| !rules.spares_last_server) {
            nodes.truncate(servers as usize);
        }
        let start_ms = service.start_max.map_or(plan.config.rules.start_ms(), |time| time.as_secs() * 1_000);
        // An explicit schedule controls client timeouts itself.
        let [timeout_ms, script_timeout_ms] = match plan.schedule {
            Some(_) => [limits::DURATION_MS_MAX; 2],
            None => [plan.config.timeout_ms, plan.config.script_timeout_ms()],
        };
        let tasks = if rules.has_no_clients { 0 } else { count };
        let scenario = trial.scenario.as_ref().filter(|_| plan.config.rules.scripted);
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
        let mut futures: Vec<_> = clients.enumerate().collect();
        futures.extend(scenario_task.map(|task| (0, task)));
        let setup = || Rc::clone(&shared.setup).start(Rc::clone(system), Rc::clone(&shared.clock));
        futures.extend(system.has_setup().then(|| (0, Box::pin(setup()) as ClientFuture)));
        let reads_all =
            plan.config.ends_with_every_node() && !rules.spares_last_server && !rules.has_no_clients;
        let servers = if reads_all { nodes.len() } else { nodes.len().min(count) };
        let start_max = Micros::from_millis(start_ms);
        let spared = service.spared.max(rules.spares_last_server.into()) as usize;
        Self { futures, scenario, operations, shared, crash_signals, rules, servers, start_max, spared }
    }
}
