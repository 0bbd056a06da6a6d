//! The simulated world of a user's own system: hosts with tokio runtimes, the network between them, and their clocks.
//!
//! In every step, messages arrive first. Then each server runs for one millisecond, in the order of the servers, and at
//! last the clients. The network is that of the built-in cluster, and every random decision has a key.

use std::borrow::Cow;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use squall_host::Loss;
use squall_host::disk::DiskConfig;
use squall_host::hosts::{Hosts, HostsConfig, Software};
use squall_model::node::Micros;
use squall_model::vec_map::VecMap;
use squall_workloads::Decide;
use tokio::sync::Notify;

use crate::facts::{Happening, ServerEvent};
use crate::nemesis::{DiskEffect, FaultId, Surface};

use super::clock::Clock;
use super::coverage::{CoverageRecorder, ServerSnapshot};
use super::network::{Latency, Network};
use super::node_log::NodeLog;
use super::panics::PanicRecorder;
use super::simulation::HostFuture;

mod links;
mod process;
mod surface;

use links::{SharedLinks, SimulatedLinks};
pub(crate) use process::open_static_descriptors;

/// The time from the failure of a disk to the restart of the server that it stopped.
const RESTART_AFTER: Micros = Micros::from_millis(700);
/// The number of steps between two samples of the cluster's state, for coverage.
const SAMPLE_STEPS: u64 = 10;

/// Returns the current role of a server, if the system names one.
type RoleOfServer = Box<dyn Fn(usize) -> Option<Cow<'static, str>>>;

/// The settings of a simulated world, and what it must know of the system and the clients.
pub(crate) struct TokioWorldConfig {
    /// The names of the servers, in their order.
    pub(crate) servers: Vec<String>,
    pub(crate) latency: Latency,
    /// The shortest and longest duration of a disk sync without faults, in milliseconds.
    pub(crate) sync_ms: (u64, u64),
    pub(crate) decide: Decide,
    /// True if the run records every message in a trace.
    pub(crate) trace: bool,
    /// True if disks keep only what POSIX promises.
    pub(crate) has_strict_disks: bool,
    /// True if the software of all hosts runs on the thread of the run.
    pub(crate) has_one_thread: bool,
    pub(crate) role: RoleOfServer,
    /// A notification for each client, which crashes it.
    pub(crate) crash_signals: Vec<Rc<Notify>>,
}

/// The role of one server, and the faults that act on it.
#[derive(Debug, Default)]
struct ServerState {
    /// The last role in the trace.
    role: Option<Cow<'static, str>>,
    clock: Clock,
    paused_by: Vec<FaultId>,
    /// The faults that make the server slow. It runs in one of so many steps.
    slowed_by: Vec<(FaultId, u64)>,
    disk_faults: Vec<(FaultId, DiskEffect)>,
    /// The time at which the server starts again after an error of its disk has stopped it.
    restart_at: Option<Micros>,
    /// True if a fault may have taken synced data from the disk.
    is_damaged: bool,
    /// True if the server was the leader at the last sample.
    was_leader: bool,
}

/// The simulated world of a user's own system.
pub(crate) struct TokioWorld {
    hosts: Hosts,
    links: Rc<RefCell<SimulatedLinks>>,
    decide: Decide,
    servers: Vec<ServerState>,
    now: Micros,
    role: RoleOfServer,
    crash_signals: Vec<Rc<Notify>>,
    node_events: Vec<ServerEvent>,
    coverage: CoverageRecorder,
    /// The number of times that each fault has changed something beside messages.
    effects: VecMap<FaultId, u64>,
}

impl TokioWorld {
    /// Creates a world and starts its servers. `start` returns the software of a server at every start.
    pub(crate) fn new(
        config: TokioWorldConfig,
        mut start: impl FnMut(usize) -> Box<dyn FnMut() -> HostFuture>,
    ) -> Self {
        let TokioWorldConfig {
            servers,
            latency,
            sync_ms,
            decide,
            trace,
            has_strict_disks,
            has_one_thread,
            role,
            crash_signals,
        } = config;
        let network = Network::new((servers.len(), crash_signals.len()), latency, (false, false));
        let clients = (0..crash_signals.len()).map(|client| format!("c{client}"));
        let names: Vec<String> = servers.iter().cloned().chain(clients).collect();
        let links = Rc::new(RefCell::new(SimulatedLinks::new(network, decide, servers.len(), &names, trace)));
        let (mut disks, is_confined) =
            (DiskConfig::default(), squall_libc_shim::is_confined() && !has_one_thread);
        (disks.is_strict, disks.locate) = (has_strict_disks, trace.then_some(squall_libc_shim::place as _));
        let working_directory = std::env::current_dir().ok().filter(|_| is_confined);
        disks.working_directory = working_directory.unwrap_or_default().to_string_lossy().into();
        let hosts = HostsConfig {
            names,
            key: decide.key,
            links: Box::new(SharedLinks(Rc::clone(&links))),
            draw: Box::new(move |site, words| decide.at(site, &words).u64()),
            sync_ms,
        };
        let mut hosts = Hosts::with(hosts, &disks, is_confined.then_some(process::launch as _));
        for (index, name) in servers.iter().enumerate() {
            hosts.add(name, start(index));
        }
        Self {
            hosts,
            links,
            decide,
            servers: servers.iter().map(|_| ServerState::default()).collect(),
            now: Micros(0),
            role,
            crash_signals,
            node_events: Vec::new(),
            coverage: CoverageRecorder::default(),
            effects: VecMap::new(),
        }
    }

    /// Adds the clients, which share a runtime.
    pub(crate) fn add_clients(&mut self, clients: Software) {
        let mut clients = Some(clients);
        let start = move || clients.take().expect("the clients are never restarted");
        self.hosts.add("clients", Box::new(start));
    }

    /// Simulates one millisecond, which begins at `now`.
    ///
    /// # Errors
    ///
    /// The error with which the software of a server has ended.
    pub(crate) fn step(&mut self, now: Micros) -> Result<(), String> {
        self.now = now;
        self.links.borrow_mut().begin_step(now);
        let step = now.0 / 1_000;
        let (elapsed, end) = (Duration::from_millis(step), Micros(now.0 + 1_000));
        squall_libc_shim::set_time(elapsed, 0);
        self.hosts.begin_step(step);
        for index in 0..self.servers.len() {
            let server = &self.servers[index];
            if server.restart_at.is_some_and(|at| at <= now) {
                self.start(index);
            }
            let server = &self.servers[index];
            let suspended = match (&server.paused_by[..], server.slowed_by.iter().max_by_key(|(_, of)| *of)) {
                ([fault, ..], _) => Some(*fault),
                ([], Some((fault, of))) if !step.is_multiple_of(*of) => Some(*fault),
                _ => None,
            };
            if let Some(fault) = suspended.filter(|_| self.hosts.is_up(index)) {
                *self.effects.entry(fault).or_default() += 1;
                continue;
            }
            squall_libc_shim::set_time(elapsed, server.clock.error_us(now));
            let until_ms = server.clock.elapsed(end).0 / 1_000;
            self.run_server(index, until_ms)?;
        }
        squall_libc_shim::set_time(elapsed, 0);
        NodeLog::select(None);
        if step.is_multiple_of(SAMPLE_STEPS) {
            self.sample_state();
        }
        self.hosts.run(self.servers.len(), step + 1)
    }

    /// Returns true if a server runs and the system names it as a leader. The system may still name the role that a server had
    /// before its crash.
    fn is_leader(&self, index: usize) -> bool {
        self.hosts.is_up(index) && (self.role)(index).is_some_and(|role| role == "leader")
    }

    /// Adds the state of the cluster and its changes of leaders to the coverage.
    fn sample_state(&mut self) {
        let servers = self.servers.len();
        let snapshot = |index| {
            let (is_up, is_leader) = (self.hosts.is_up(index), self.is_leader(index));
            let server: &mut ServerState = &mut self.servers[index];
            if std::mem::replace(&mut server.was_leader, is_leader) != is_leader && is_up {
                self.coverage.event(if is_leader { "leader-elected" } else { "step-down" });
            }
            let (is_paused, role) =
                (!server.paused_by.is_empty(), if is_leader { "leader" } else { "follower" });
            // Squall does not know the ballots and logs of this software.
            ServerSnapshot { is_up, is_paused, role, is_ahead: true, missing: 0, unapplied: 0 }
        };
        let snapshots = (0..servers).map(snapshot).collect();
        self.coverage.state(snapshots);
    }

    /// Adds the role of a server to the trace, if the run has one and the role has changed.
    fn trace_role(&mut self, index: usize) {
        if self.links.borrow().trace.is_none() {
            return;
        }
        let role = (self.role)(index);
        if let Some(role) = role.as_ref().filter(|_| role != self.servers[index].role) {
            self.links.borrow_mut().trace_role(index, role);
        }
        self.servers[index].role = role;
    }

    /// Ends the software of a server. Its last logs and panics do not count. Returns true if a power loss has hit a disk with data.
    fn stop(&mut self, index: usize, loss: Option<Loss>) -> bool {
        let panics = PanicRecorder::count();
        NodeLog::select(None);
        let has_hit_data = self.hosts.stop(index, loss);
        PanicRecorder::excuse_from(panics);
        has_hit_data
    }

    /// Runs a server until its clock shows `until_ms`.
    ///
    /// Software may end after an error of its disk, and then starts again later. It may also end if its data is damaged, and then
    /// stays down.
    fn run_server(&mut self, index: usize, until_ms: u64) -> Result<(), String> {
        let panics = PanicRecorder::count();
        NodeLog::select(Some(index));
        let result = self.hosts.run(index, until_ms);
        self.trace_role(index);
        if !self.servers[index].disk_faults.is_empty() {
            let strikes = self.hosts.take_disk_strikes(index);
            for (fault, _) in self.servers[index].disk_faults.iter().filter(|_| strikes > 0) {
                *self.effects.entry(*fault).or_default() += strikes;
            }
        }
        let has_stopped = result.is_err() || PanicRecorder::count() > panics || self.hosts.has_ended(index);
        if !has_stopped {
            return result;
        }
        let detail = if self.hosts.has_failed_disk(index) {
            self.servers[index].restart_at = Some(Micros(self.now.0 + RESTART_AFTER.0));
            "a disk error stopped the server"
        } else if self.servers[index].is_damaged {
            "the server ends, and its disk was damaged"
        } else {
            return result;
        };
        PanicRecorder::excuse_from(panics);
        self.stop(index, None);
        self.add_node_event(index, Happening::StoppedByDisk { reason: detail.into() });
        Ok(())
    }
}
