//! Runs the chaos phase of a scripted scenario: steps until it returns, and applies its faults between the steps.

use std::rc::Rc;

use crate::facts::{Finding, GapCause};
use crate::nemesis::{
    Endpoint, FAULTS_MAX, FaultId, FaultSpec, PlanError, PlannedFaultSpec, ServerNames, TopologySpec,
    check_plan,
};
use crate::trial::phase::RunPhase;
use crate::trial::scenario::{
    Fault, FaultAction, FaultRequest, FaultSelector, LinkAction, LinkSet, ScenarioState,
};

use super::Run;
use super::stop::Stop;

/// The length that the nemesis gives a fault which only the scenario ends.
const ENDLESS_MS: u64 = u32::MAX as u64;

/// A run in its scenario.
pub(super) struct ScriptedRun<'a, 'plan> {
    run: &'a mut Run<'plan>,
    state: Rc<ScenarioState>,
    active: Vec<(FaultId, FaultAction)>,
    /// The running servers whose role is `leader`, in the order in which they took that role.
    leaders: Vec<usize>,
}

/// The reason why a request of the scenario ends the run.
enum RequestFailure {
    Mistake(String),
    /// A server panicked while it restarted or received held messages.
    Panics(Stop),
}

impl From<String> for RequestFailure {
    fn from(problem: String) -> Self {
        Self::Mistake(problem)
    }
}

impl From<Stop> for RequestFailure {
    fn from(panics: Stop) -> Self {
        Self::Panics(panics)
    }
}

impl<'a, 'plan> ScriptedRun<'a, 'plan> {
    pub(super) fn new(run: &'a mut Run<'plan>, state: Rc<ScenarioState>) -> Self {
        Self { run, state, active: Vec::new(), leaders: Vec::new() }
    }

    /// Starts the system, runs the scenario and the named clients, ends the faults, and waits for the remaining calls.
    pub(super) fn finish(mut self) -> Result<(), Stop> {
        for (fault, caller) in self.run.context.rules.boot_faults.clone() {
            self.state
                .requests
                .borrow_mut()
                .push((FaultRequest::Begin(self.state.next_fault_id(), fault), caller));
        }
        self.apply_requests()?;
        self.run.run_start()?;
        let mut steps_left = self.run.plan.config.duration_ms;
        while !self.state.has_returned.get() || !self.run.hosts.system.running_clients().is_empty() {
            self.step(&mut steps_left)?;
        }
        self.end(FaultSelector::All)?;
        while self.state.has_calls() {
            self.step(&mut steps_left)?;
        }
        self.run.end_all_faults()?;
        self.run.phases.enter(RunPhase::Liveness, self.run.now());
        Ok(())
    }

    fn step(&mut self, steps_left: &mut u64) -> Result<(), Stop> {
        *steps_left = steps_left.checked_sub(1).ok_or_else(|| self.out_of_time())?;
        self.update_leader();
        self.run.branches.branch_if_due(&self.run.hosts, &mut self.run.faults);
        self.run.step()?;
        self.apply_requests()
    }

    fn apply_requests(&mut self) -> Result<(), Stop> {
        for (request, caller) in self.state.requests.take() {
            match self.apply(request) {
                Ok(()) => {}
                Err(RequestFailure::Mistake(problem)) => self.state.note_mistake_at(caller, &problem),
                Err(RequestFailure::Panics(stop)) => return Err(stop),
            }
        }
        self.state.failure.take().map_or(Ok(()), |finding| Err(finding.into()))
    }

    /// Returns the finding for a scenario that hangs or is merely long. A violation in the history still counts.
    fn out_of_time(&self) -> Finding {
        let clients: Vec<String> = self
            .run
            .hosts
            .system
            .running_clients()
            .iter()
            .map(|name| format!(" The client {name} has not returned."))
            .collect();
        let words = format!(
            "the scenario did not finish within {} ms.{} If it only needs more time, raise .duration(…)",
            self.run.plan.config.duration_ms,
            self.state.last_action() + &clients.concat()
        );
        Finding::Undecided { words }
    }

    fn update_leader(&mut self) {
        for (server, node) in self.state.nodes.iter().enumerate() {
            let is_leader = self.run.hosts.system.role(node).is_some_and(|role| role == "leader")
                && self.run.hosts.is_up(server);
            if !is_leader {
                self.leaders.retain(|leader| *leader != server);
            } else if !self.leaders.contains(&server) {
                self.leaders.push(server);
            }
        }
        let mut leader = self.leaders.last().copied();
        // State machines have no `role` method, and their world compares their terms. That of processes only guesses.
        if leader.is_none() && !self.run.hosts.has_programs {
            let world = self.run.hosts.world.borrow();
            leader = world.leader().filter(|server| world.is_up(*server));
        }
        self.state.leader.set(leader);
    }

    fn apply(&mut self, request: FaultRequest) -> Result<(), RequestFailure> {
        match request {
            FaultRequest::Begin(id, fault) => self.begin(id, fault),
            FaultRequest::End(selector) => Ok(self.end(selector)?),
            FaultRequest::Restart(node) => {
                let server = self.state.server(&node)?;
                if self.run.hosts.is_up(server) {
                    self.begin(self.state.next_fault_id(), Fault::crash(node))?;
                }
                self.end(FaultSelector::Crashes(server))?;
                // The node may also have stopped itself, after a disk error.
                Ok(self.run.faults.start_server(server, &self.run.hosts)?)
            }
        }
    }

    fn begin(&mut self, id: FaultId, fault: Fault) -> Result<(), RequestFailure> {
        if id as usize > FAULTS_MAX {
            return Err(format!("a scenario can inject at most {FAULTS_MAX} faults; split it").into());
        }
        let mut action = fault.resolve(&self.state, self.run.clients.count())?;
        match &mut action {
            FaultAction::Nemesis(fault) => self.begin_in_nemesis(id, fault.clone())?,
            FaultAction::Links(set) => self.begin_on_links(id, set)?,
        }
        let is_over = matches!(&action, FaultAction::Links(set) if set.action == LinkAction::Reset);
        self.active.push((id, action));
        if is_over {
            self.end(FaultSelector::One(id))?;
        }
        Ok(())
    }

    fn begin_in_nemesis(&mut self, id: FaultId, fault: FaultSpec) -> Result<(), RequestFailure> {
        let (name, planned) =
            (fault.name(), PlannedFaultSpec { id, at_ms: 0, for_ms: ENDLESS_MS, on: None, fault });
        let topology = TopologySpec { horizon_ms: ENDLESS_MS, ..self.run.plan.config.topology() };
        if let Err(PlanError::Fault { problem, .. }) = check_plan(std::slice::from_ref(&planned), &topology) {
            return Err(format!("cannot inject {name}: {problem}").into());
        }
        self.run.faults.begin_now(planned, &self.run.hosts)?;
        match self.run.faults.episodes().last().and_then(|episode| episode.withheld.as_ref()) {
            Some(reason) => {
                let names = ServerNames(self.state.nodes.iter().map(ToString::to_string).collect());
                Err(format!("cannot inject {name}: {}", names.at_start(reason)).into())
            }
            None => Ok(()),
        }
    }

    fn begin_on_links(&mut self, id: FaultId, set: &mut LinkSet) -> Result<(), String> {
        if self.run.hosts.world.borrow().has_one_client_host() {
            self.adapt_to_turmoil(set)?;
        }
        self.run.faults.begin_on_links(id, set, &self.run.hosts)
    }

    /// Moves the clients to the one turmoil host that they share, which is numbered after the servers. Fails if turmoil
    /// cannot inject the fault.
    fn adapt_to_turmoil(&self, set: &mut LinkSet) -> Result<(), String> {
        let has_link = |from, to| set.links.contains(&(from, to));
        let clients = || (0..self.run.clients.count()).map(Endpoint::Client);
        let is_supported = |&(from, to): &(Endpoint, Endpoint)| match (&set.action, from, to) {
            (LinkAction::Degrade(_), ..) => false,
            (LinkAction::Hold, ..) if !has_link(to, from) => false,
            (_, Endpoint::Client(_), _) => clients().all(|client| has_link(client, to)),
            (_, _, Endpoint::Client(_)) => clients().all(|client| has_link(from, client)),
            _ => true,
        };
        if !set.links.iter().all(is_supported) {
            return Err("turmoil supports only partitions and two-way holds, between nodes or all clients; use tokio's \
                        sockets for other network faults"
                .into());
        }
        for (from, to) in &mut set.links {
            for client in [from, to].into_iter().filter(|end| matches!(end, Endpoint::Client(_))) {
                *client = Endpoint::Server(self.state.nodes.len());
            }
        }
        Ok(())
    }

    fn end(&mut self, selector: FaultSelector) -> Result<(), Stop> {
        let is_hold = |action: &FaultAction| matches!(action, FaultAction::Links(set) if set.action == LinkAction::Hold);
        let is_selected = |(id, action): &(FaultId, FaultAction)| match selector {
            FaultSelector::All => true,
            FaultSelector::One(selected) => *id == selected,
            FaultSelector::Holds => is_hold(action),
            FaultSelector::Crashes(server) => self.run.faults.keeps_down(*id, server),
        };
        let mut ended: Vec<_>;
        (ended, self.active) = std::mem::take(&mut self.active).into_iter().partition(is_selected);
        // Holds end last, so that their messages find the links repaired and the nodes running.
        ended.sort_by_key(|(_, action)| is_hold(action));
        for (id, action) in ended {
            self.state.faulted_clients.borrow_mut().retain(|(fault, _)| *fault != id);
            match action {
                FaultAction::Nemesis(_) => self.run.faults.end_now(id, &self.run.hosts)?,
                FaultAction::Links(_) => self.run.faults.end_on_links(id, &self.run.hosts)?,
            }
        }
        Ok(())
    }
}

/// Returns the finding for the plan of a scenario that runs without its test.
pub(super) fn missing_scenario() -> Finding {
    let words = "setup error: this plan belongs to a scripted scenario; replay it with its Rust test".into();
    Finding::Gap { cause: GapCause::Setup, words }
}
