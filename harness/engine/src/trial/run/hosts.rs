//! Starts a run's simulation and sets up the server and client hosts.

use std::cell::RefCell;
use std::rc::Rc;

use squall_host::hosts::OnHost;
use squall_workloads::Decide;
use tokio::sync::Notify;

use crate::sim::{CLIENTS, HostFuture, Latency, Simulation, TokioWorld, TokioWorldConfig};
use crate::system::NodeContext;
use crate::trial::client_executor::{ClientExecutor, ClientFuture};
use crate::trial::hosted_system::HostedSystem;
use crate::trial::options::Simulator;
use crate::trial::spec::RunSpec;

/// Starts a system and its clients in a simulator.
pub(super) fn start_simulation(
    system: &Rc<dyn HostedSystem>,
    plan: &RunSpec<()>,
    clients: ClientExecutor,
    simulator: Simulator,
) -> Simulation {
    if simulator == Simulator::EventLoop {
        let system = Rc::clone(system);
        return Simulation::event_loop(Box::new(move || system.run_servers()), Box::pin(clients));
    }
    // The simulated world adds its own message delays on top of turmoil's one millisecond.
    let has_own_delays = system.world().is_some();
    let latency_ms =
        if has_own_delays { (1, 1) } else { (plan.config.latency_min_ms, plan.config.latency_max_ms) };
    let mut simulation = Simulation::turmoil(plan.key, latency_ms);
    let nodes = system.nodes();
    for (index, node) in nodes.iter().enumerate() {
        simulation.host(node.as_str(), Box::new(software(system, index, plan.key)));
    }
    let clients = RefCell::new(Some(clients));
    simulation.host(
        CLIENTS,
        Box::new(move || all(clients.borrow_mut().take().expect("the clients' host is never restarted"))),
    );
    simulation
}

/// Starts a user's system and its clients on Squall's hosts.
pub(super) fn start_hosts(
    system: &Rc<dyn HostedSystem>,
    plan: &RunSpec<()>,
    clients: ClientExecutor,
    crash_signals: &[Rc<Notify>],
    trace: bool,
    has_one_thread: bool,
) -> Rc<RefCell<TokioWorld>> {
    let role = {
        let (system, nodes) = (Rc::clone(system), system.nodes());
        Box::new(move |server: usize| system.role(&nodes[server]))
    };
    let config = TokioWorldConfig {
        servers: system.nodes().iter().map(ToString::to_string).collect(),
        latency: Latency { min_ms: plan.config.latency_min_ms, max_ms: plan.config.latency_max_ms },
        sync_ms: (plan.config.sync_min_ms, plan.config.sync_max_ms),
        decide: Decide::new(plan.key),
        trace,
        has_strict_disks: plan.config.rules.strict_disks,
        has_legacy_semantics: plan.config.rules.has_legacy_semantics,
        has_one_thread,
        role,
        crash_signals: crash_signals.to_vec(),
    };
    let mut world = TokioWorld::new(config, |index| Box::new(software(system, index, plan.key)));
    world.add_clients(all(clients));
    Rc::new(RefCell::new(world))
}

/// Puts each client on its own host, numbered after the servers, so that faults can affect its connections.
pub(super) fn on_own_hosts(clients: Vec<(usize, ClientFuture)>, servers: usize) -> Vec<ClientFuture> {
    clients
        .into_iter()
        .map(|(client, task)| -> ClientFuture { Box::pin(OnHost::new(servers + client, task)) })
        .collect()
}

/// Returns the function that creates a server's future on each boot.
fn software(system: &Rc<dyn HostedSystem>, index: usize, key: u64) -> impl Fn() -> HostFuture + use<> {
    let (system, nodes, boots) = (Rc::clone(system), system.nodes(), RefCell::new(0));
    move || {
        let boot = boots.replace_with(|boots| *boots + 1);
        let context = NodeContext { node: nodes[index].clone(), index, nodes: nodes.clone(), boot, key };
        Rc::clone(&system).serve(context)
    }
}

/// Wraps the client executor as the future of a single host.
fn all(clients: ClientExecutor) -> HostFuture {
    // Without `unconstrained`, tokio could suspend this task in the middle of a round.
    let clients = tokio::task::unconstrained(clients);
    Box::pin(async move {
        clients.await;
        Ok(())
    })
}
