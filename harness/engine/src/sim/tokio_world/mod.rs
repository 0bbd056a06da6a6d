//! The simulated world for a user's tokio-based system: hosts with tokio runtimes, their network and their clocks.
//!
//! Each step first delivers messages, then runs each server in order for one millisecond, and finally runs the clients.
//! The network model is the same as for the built-in cluster, and every random decision is keyed.

use std::borrow::Cow;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use squall_durability::WRITEBACK_MS;
use squall_host::Loss;
use squall_host::disk::DiskConfig;
use squall_host::hosts::{Hosts, HostsConfig, Software};
use squall_model::node::Micros;
use squall_model::vec_map::VecMap;
use squall_workloads::Decide;
use tokio::sync::Notify;

use crate::facts::{ServerEvent, ServerEventKind};
use crate::nemesis::TriggerPhase;
use crate::nemesis::{DiskEffectSpec, FaultId, FaultSurface};
use crate::sim::world::armed_triggers::ArmedTriggers;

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

/// The delay before restarting a server that exited on a disk error.
const RESTART_AFTER: Micros = Micros::from_millis(700);
/// The number of steps that a server may run between a disk error and the stop that it explains.
const STOP_STEPS_MAX: u64 = 1_000;
/// The number of steps between two samples of the cluster's state, for coverage.
const SAMPLE_STEPS: u64 = 10;

/// Returns a server's current role, if the system reports one.
type RoleOfServer = Box<dyn Fn(usize) -> Option<Cow<'static, str>>>;

/// The settings for a `TokioWorld`, including its hooks into the system and the clients.
pub(crate) struct TokioWorldConfig {
    /// The server names, in index order.
    pub(crate) servers: Vec<String>,
    pub(crate) latency: Latency,
    /// The minimum and maximum fsync latency in the absence of faults, in milliseconds.
    pub(crate) sync_ms: (u64, u64),
    pub(crate) decide: Decide,
    /// True if the run records every message in a trace.
    pub(crate) trace: bool,
    /// True if disks provide only the durability that POSIX guarantees.
    pub(crate) has_strict_disks: bool,
    /// True if all hosts execute on the run's own thread.
    pub(crate) has_one_thread: bool,
    pub(crate) role: RoleOfServer,
    /// One signal per client. Notifying it crashes the client.
    pub(crate) crash_signals: Vec<Rc<Notify>>,
}

/// One server's role and active faults.
#[derive(Debug, Default)]
struct ServerState {
    /// The role most recently recorded in the trace.
    role: Option<Cow<'static, str>>,
    clock: Clock,
    paused_by: Vec<FaultId>,
    /// The faults that slow the server down, each with a factor n: the server runs only every nth step.
    slowed_by: Vec<(FaultId, u64)>,
    disk_faults: Vec<(FaultId, DiskEffectSpec)>,
    /// When to restart the server after it exited on a disk error.
    restart_at: Option<Micros>,
    /// The number of steps for which the last disk error still explains a stop.
    excused_steps: u64,
    /// True if a fault may have destroyed synced data on the disk.
    is_corrupt: bool,
    /// True if the server was the leader at the last sample.
    was_leader: bool,
}

/// The simulated world for a user's tokio-based system.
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
    triggers: ArmedTriggers,
    /// The number of effects that each fault has had, other than on messages.
    effects: VecMap<FaultId, u64>,
}

impl TokioWorld {
    /// Creates a world and starts its servers. `start` provides the future that a server runs on each boot.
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
        disks.clock = squall_libc_shim::file_clock();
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
            triggers: ArmedTriggers::default(),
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
    /// Returns the error that a server terminated with.
    pub(crate) fn step(&mut self, now: Micros) -> Result<(), String> {
        self.now = now;
        self.links.borrow_mut().begin_step(now);
        let step = now.0 / 1_000;
        let (elapsed, end) = (Duration::from_millis(step), Micros(now.0 + 1_000));
        squall_libc_shim::set_time(elapsed, 0);
        self.hosts.begin_step(step);
        for index in 0..self.servers.len() {
            if step > 0 && step.is_multiple_of(WRITEBACK_MS) {
                self.hosts.write_back_expired(index);
            }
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
            if let Some(fault) = suspended
                && self.hosts.is_up(index)
            {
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

    /// Returns true if the server is up and reported as leader. A crashed server may still be reported with its old
    /// role.
    fn is_leader(&self, index: usize) -> bool {
        self.hosts.is_up(index) && (self.role)(index).is_some_and(|role| role == "leader")
    }

    /// Records the cluster state and any leader changes in the coverage, and passes the changes to the triggers.
    fn sample_state(&mut self) {
        let watched: Vec<_> = self.triggers.targets().into_iter().map(|target| self.locate(target)).collect();
        self.triggers.set_servers(&watched);
        let servers = self.servers.len();
        let snapshot = |index| {
            let (is_up, is_leader) = (self.hosts.is_up(index), self.is_leader(index));
            let server: &mut ServerState = &mut self.servers[index];
            if std::mem::replace(&mut server.was_leader, is_leader) != is_leader && is_up {
                let event = if is_leader { "leader-elected" } else { "step-down" };
                self.coverage.event(event);
                self.triggers.on_event(index, TriggerPhase::After, &event);
            }
            let (is_paused, role) =
                (!server.paused_by.is_empty(), if is_leader { "leader" } else { "follower" });
            // Squall does not know the ballots and logs of this software.
            ServerSnapshot { is_up, is_paused, role, is_ahead: true, missing: 0, unapplied: 0 }
        };
        let snapshots = (0..servers).map(snapshot).collect();
        self.coverage.state(snapshots);
    }

    /// Adds a server's role to the trace, if tracing is enabled and the role has changed.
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

    /// Stops a server, ignoring logs and panics during its teardown. Returns true if a power loss hit a non-empty disk.
    fn stop(&mut self, index: usize, loss: Option<Loss>) -> bool {
        let panics = PanicRecorder::count();
        NodeLog::select(None);
        let has_hit_data = self.hosts.stop(index, loss);
        self.servers[index].excused_steps = 0;
        self.links.borrow_mut().down.insert(index, None);
        PanicRecorder::excuse_from(panics);
        has_hit_data
    }

    /// Runs a server until its clock shows `until_ms`.
    ///
    /// Soon after a disk error, a server may exit, or panic with a message that mentions the error. It is restarted later.
    /// It may also stop in any way if its data is corrupt, and then stays down.
    fn run_server(&mut self, index: usize, until_ms: u64) -> Result<(), String> {
        let panics = PanicRecorder::count();
        NodeLog::select(Some(index));
        let result = self.hosts.run(index, until_ms);
        self.trace_role(index);
        if !self.servers[index].disk_faults.is_empty() {
            let strikes = self.hosts.take_disk_strikes(index);
            if strikes > 0 {
                for (fault, _) in self.servers[index].disk_faults.iter() {
                    *self.effects.entry(*fault).or_default() += strikes;
                }
            }
        }
        // Only traced runs track these, so they are not part of the digest.
        if self.links.borrow().trace.is_some() {
            for description in self.hosts.take_read_errors(index) {
                self.list_node_event(index, self.now, ServerEventKind::ReadError { description });
            }
        }
        let excused_steps = &mut self.servers[index].excused_steps;
        *excused_steps =
            if self.hosts.take_disk_error(index) { STOP_STEPS_MAX } else { excused_steps.saturating_sub(1) };
        let has_stopped = result.is_err() || PanicRecorder::count() > panics || self.hosts.has_ended(index);
        if !has_stopped {
            return result;
        }
        let has_panicked = PanicRecorder::count() > panics;
        let explained = if has_panicked { PanicRecorder::first_for_disk_error(panics) } else { Some(panics) };
        let server = &mut self.servers[index];
        let (detail, first_excused) = match explained.filter(|_| server.excused_steps > 0) {
            Some(first) => {
                server.restart_at = Some(Micros(self.now.0 + RESTART_AFTER.0));
                ("a disk error stopped the server", if server.is_corrupt { panics } else { first })
            }
            None if server.is_corrupt => ("the server exited after its disk was corrupted", panics),
            None => {
                if has_panicked && server.excused_steps > 0 {
                    PanicRecorder::note_disk_error(panics);
                }
                return result;
            }
        };
        // Later panics of this step may be consequences, such as a poisoned lock. Earlier ones still count.
        PanicRecorder::excuse_from(first_excused);
        self.stop(index, None);
        self.add_node_event(index, ServerEventKind::StoppedByDisk { reason: detail.into() });
        Ok(())
    }
}
