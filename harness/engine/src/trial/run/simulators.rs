//! Starts a run's hosts in the simulator that the run selects. No other part of a run knows its simulator.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use squall_host::hosts::OnHost;
use squall_model::node::Micros;
use squall_workloads::Decide;
use tokio::sync::Notify;

use crate::sim::{
    CLIENTS, HostFuture, Latency, PanicRecorder, RecordedWorld, Simulation, TokioWorld, TokioWorldConfig,
    Turmoil, TurmoilWorld,
};
use crate::system::{NodeContext, SharedValues};
use crate::trial::client_executor::{ClientExecutor, ClientFuture, StepWaker};
use crate::trial::hosted_system::HostedSystem;
use crate::trial::options::{RunOptions, Simulator};
use crate::trial::spec::RunSpec;

/// A simulation that has started, and the world in which its faults are injected.
type Started = (Simulation, Rc<RefCell<dyn RecordedWorld>>);

/// A system and its clients, before a simulator starts them.
pub(super) struct Startup<'a> {
    pub(super) system: &'a Rc<dyn HostedSystem>,
    pub(super) plan: &'a RunSpec<()>,
    pub(super) options: RunOptions,
    /// True if all nodes must share one thread.
    pub(super) has_one_thread: bool,
    /// The tasks of the clients, each with the index of its client.
    pub(super) clients: Vec<(usize, ClientFuture)>,
    /// One signal per client. Notifying it crashes the client.
    pub(super) crash_signals: &'a [Rc<Notify>],
    pub(super) values: &'a SharedValues,
}

impl Startup<'_> {
    /// Starts the system and its clients in the selected simulator.
    pub(super) fn start(self) -> Started {
        match self.options.simulator {
            Simulator::EventLoop => self.in_event_loop(),
            Simulator::Turmoil => self.in_turmoil(),
            Simulator::Tokio => self.on_hosts(),
        }
    }

    /// Executes the servers, which are state machines, and then the clients, once per step.
    fn in_event_loop(mut self) -> Started {
        squall_libc_shim::watch(true);
        let mut clients = self.take_clients(Arc::new(StepWaker::new(true)));
        let system = Rc::clone(self.system);
        let step = move |now: Micros| {
            squall_libc_shim::set_time(Duration::from_micros(now.0), 0);
            system.run_servers();
            // Every step polls the clients, so their wake-ups are not needed.
            let _ = Pin::new(&mut clients).poll(&mut Context::from_waker(Waker::noop()));
            Ok(())
        };
        let world = self.system.world().expect("the event loop runs only state machines");
        (Simulation::new(Box::new(step), PanicRecorder::start()), world)
    }

    /// Gives each server a turmoil host, and all clients another one.
    fn in_turmoil(mut self) -> Started {
        squall_libc_shim::watch(true);
        let step_waker = Arc::new(StepWaker::new(false));
        let clients = RefCell::new(Some(self.take_clients(Arc::clone(&step_waker))));
        let Self { system, plan, .. } = self;
        let latency_ms = match system.world() {
            // The simulated world adds its own message delays on top of turmoil's one millisecond.
            Some(_) => (1, 1),
            None => (plan.config.latency_min_ms, plan.config.latency_max_ms),
        };
        let (turmoil, panics) = (Turmoil::new(plan.key, latency_ms), PanicRecorder::start());
        for (index, node) in system.nodes().iter().enumerate() {
            turmoil.host(node.as_str(), Box::new(software(system, index, plan.key, self.values.clone())));
        }
        turmoil.host(
            CLIENTS,
            Box::new(move || all(clients.borrow_mut().take().expect("the clients' host is never restarted"))),
        );
        let world: Rc<RefCell<dyn RecordedWorld>> = match system.world() {
            Some(world) => world,
            None => Rc::new(RefCell::new(self.turmoil_world(&turmoil))),
        };
        let step = move |now| {
            step_waker.wake();
            turmoil.step(now)
        };
        (Simulation::new(Box::new(step), panics), world)
    }

    fn turmoil_world(&self, turmoil: &Turmoil) -> TurmoilWorld {
        let (system, nodes) = (Rc::clone(self.system), self.system.nodes());
        let names = nodes.iter().map(ToString::to_string).collect();
        let is_leader = move |server: usize| system.role(&nodes[server]).is_some_and(|role| role == "leader");
        let latency_max_ms = self.plan.config.latency_max_ms;
        TurmoilWorld::new(turmoil, names, Box::new(is_leader), self.crash_signals.to_vec(), latency_max_ms)
    }

    /// Runs a user's system and its clients on Squall's hosts, whose sockets and timers wake the clients.
    fn on_hosts(mut self) -> Started {
        let Self { system, plan, has_one_thread, .. } = self;
        // Nodes usually have threads of their own.
        squall_libc_shim::watch(has_one_thread);
        // Each client gets a host, numbered after the servers, so that faults can affect its connections.
        let servers = system.nodes().len();
        let on_own_host = |(client, task)| -> (usize, ClientFuture) {
            (client, Box::pin(OnHost::new(servers + client, task)))
        };
        self.clients = self.clients.into_iter().map(on_own_host).collect();
        let clients = self.take_clients(Arc::new(StepWaker::new(false)));
        let panics = PanicRecorder::start();
        let role = {
            let (system, nodes) = (Rc::clone(system), system.nodes());
            Box::new(move |server: usize| system.role(&nodes[server]))
        };
        let config = TokioWorldConfig {
            servers: system.nodes().iter().map(ToString::to_string).collect(),
            latency: Latency { min_ms: plan.config.latency_min_ms, max_ms: plan.config.latency_max_ms },
            sync_ms: (plan.config.sync_min_ms, plan.config.sync_max_ms),
            decide: Decide::new(plan.key),
            trace: self.options.trace,
            has_strict_disks: plan.config.rules.strict_disks,
            has_one_thread,
            role,
            crash_signals: self.crash_signals.to_vec(),
        };
        let mut world =
            TokioWorld::new(config, |index| Box::new(software(system, index, plan.key, self.values.clone())));
        world.add_clients(all(clients));
        let world = Rc::new(RefCell::new(world));
        let stepped = Rc::clone(&world);
        (Simulation::new(Box::new(move |now| stepped.borrow_mut().step(now)), panics), world)
    }

    /// Removes the clients' tasks, and returns one future that drives them all.
    fn take_clients(&mut self, step_waker: Arc<StepWaker>) -> ClientExecutor {
        let system = Rc::clone(self.system);
        let tasks = self.clients.drain(..).map(|(_, task)| task).collect();
        ClientExecutor::new(tasks, Box::new(move || system.before_clients()), step_waker)
    }
}

/// Returns the function that creates a server's future on each boot.
fn software(
    system: &Rc<dyn HostedSystem>,
    index: usize,
    key: u64,
    values: SharedValues,
) -> impl Fn() -> HostFuture + use<> {
    let (system, nodes, boots) = (Rc::clone(system), system.nodes(), RefCell::new(0));
    move || {
        let boot = boots.replace_with(|boots| *boots + 1);
        let context = NodeContext {
            node: nodes[index].clone(),
            index,
            nodes: nodes.clone(),
            boot,
            key,
            values: Some(values.clone()),
        };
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
