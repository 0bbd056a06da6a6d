//! The simulated hosts of a run, and its clock.

use std::cell::RefCell;
use std::rc::Rc;

use squall_model::node::Micros;

use super::clients::RunClients;
use super::simulators::Startup;
use super::stop::Stop;
use super::time::SimulatedTime;
use crate::nemesis::{Endpoint, ServerNames};
use crate::sim::{Panic, Pause, RecordedWorld, Simulation, in_place};
use crate::trial::context::RunContext;
use crate::trial::hosted_system::HostedSystem;
use crate::trial::spec::RunSpec;

/// The simulated time that one step takes.
const STEP: Micros = Micros::from_millis(1);

/// The system under test while it runs in a simulator.
pub(super) struct RunHosts {
    pub(super) system: Rc<dyn HostedSystem>,
    /// The network, disks and clocks. The simulation borrows it during a step, and faults do between steps.
    pub(super) world: Rc<RefCell<dyn RecordedWorld>>,
    pub(super) simulation: Simulation,
    /// The servers' names as the user knows them, by index.
    pub(super) names: Vec<String>,
    /// True if the servers are external programs. Only those have snapshots, storms and survivors of disk errors.
    pub(super) has_programs: bool,
}

impl RunHosts {
    /// Moves the clients' tasks and the servers onto their hosts. Nothing runs until the first step.
    pub(super) fn start(
        system: Rc<dyn HostedSystem>,
        clients: &mut RunClients,
        plan: &RunSpec<()>,
        context: &RunContext,
    ) -> Self {
        let (tasks, crash_signals, values) = clients.take_tasks();
        let (simulation, world) = Startup {
            system: &system,
            plan,
            options: context.options,
            has_one_thread: context.rules.has_one_thread,
            clients: tasks,
            crash_signals,
            values,
        }
        .start();
        let names = system.nodes().iter().map(|node| plan.config.names.at_start(node.as_str())).collect();
        let hosts =
            Self { system, world, simulation, names, has_programs: plan.config.system().has_programs };
        hosts.lose_messages(plan, clients.count());
        hosts
    }

    /// Registers the individual messages that the plan drops. Entries for nonexistent nodes are ignored.
    fn lose_messages(&self, plan: &RunSpec<()>, clients: usize) {
        let endpoint = |name: &String| {
            let client = name.strip_prefix('c').and_then(|number| number.parse().ok());
            let client = client.filter(|index| *index < clients);
            let server = self.names.iter().position(|server| server == name);
            server.map(Endpoint::Server).or(client.map(Endpoint::Client))
        };
        for message in &plan.lost_messages {
            if let (Some(from), Some(to)) = (endpoint(&message.from), endpoint(&message.to)) {
                self.world.borrow_mut().lose_message(from, to, message);
            }
        }
    }

    /// Returns the time at which the next step begins.
    pub(super) fn now(&self) -> Micros {
        self.simulation.now()
    }

    /// Runs the servers, and then the clients, for one millisecond. Fails if one of them panics.
    pub(super) fn step(&mut self, allowed_panics: &[String]) -> Result<(), Stop> {
        let began = self.now();
        self.system.begin_step(began);
        self.simulation.step(allowed_panics).map_err(|panics| self.stop_for_panics(panics, began))?;
        assert_eq!(self.now(), began.plus(STEP), "every simulator takes steps of the same length");
        // A watchdog ends a run whose steps stop, such as in a node's endless loop.
        squall_libc_shim::heartbeat();
        Ok(())
    }

    /// Returns the findings for a panic that was caught while a fault acted.
    pub(super) fn stop_for_panics_between_steps(&self) -> Stop {
        // Servers restart at the end of the last step.
        self.stop_for_panics(self.simulation.take_panics(), Micros(self.now().0.saturating_sub(STEP.0)))
    }

    /// Drains the recorded panics after one was caught, and returns the message and the place of the latest.
    pub(super) fn last_panic(&self) -> String {
        let Panic { text, place, .. } = self.simulation.take_panics().pop().expect("the list is never empty");
        text + &in_place(&place.unwrap_or_default())
    }

    fn stop_for_panics(&self, panics: Vec<Panic>, at: Micros) -> Stop {
        assert!(!panics.is_empty(), "a run that stops without a finding could be judged valid");
        Stop::Findings(Panic::findings(panics, &self.names, at))
    }

    /// Lets the servers take a snapshot, or resume from one. Fails if the run has diverged from its snapshot.
    pub(super) fn pause(&self, pause: Pause) -> Result<(), Stop> {
        if self.world.borrow().pause(pause) { Ok(()) } else { Err(Stop::StartOver) }
    }

    /// Announces a hang to the machines, and returns a description of each node's state.
    pub(super) fn note_hang(&self, names: &ServerNames) -> Vec<String> {
        let world = self.world.borrow();
        world.note_hang();
        world.node_states().iter().map(|state| names.at_start(state)).collect()
    }

    pub(super) fn is_up(&self, server: usize) -> bool {
        self.world.borrow().is_up(server)
    }

    /// Returns true if an operator's action on any node has steps left.
    pub(super) fn is_operator_busy(&self) -> bool {
        (0..self.names.len()).any(|server| self.world.borrow().is_operator_busy(server))
    }
}
