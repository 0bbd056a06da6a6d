//! Injects faults into a user's system using turmoil's partitions, delays, crashes and restarts.
//!
//! Turmoil keeps one state per link direction. This module tracks each active fault's effect on a link and applies
//! their combined effect. All clients share one host, which only a scenario's faults affect. They address
//! it as the server after the last one.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::time::Duration;

use squall_model::vec_map::{VecMap, VecSet};
use tokio::sync::Notify;

use crate::nemesis::{DiskLoss, Endpoint, FaultId, FaultSpec, FaultSurface, LinkEffectSpec};
use crate::sim::{CLIENTS, RecordedWorld};

use super::Turmoil;

/// The effects of active faults.
#[derive(Debug, Default)]
struct TurmoilFaults {
    cuts: VecMap<(usize, usize), VecSet<FaultId>>,
    holds: Vec<(FaultId, usize, usize)>,
    delays: VecMap<(usize, usize), VecMap<FaultId, u64>>,
    down: VecSet<usize>,
    /// The number of links, servers and clients that each fault has changed.
    effective: VecMap<FaultId, u64>,
}

/// The hosts of a user's system under turmoil. They record nothing.
pub(crate) struct TurmoilWorld {
    /// The simulation, which must end with its owner and not with this world.
    simulation: Weak<RefCell<turmoil::Sim<'static>>>,
    faults: TurmoilFaults,
    /// The turmoil host name of each server.
    names: Vec<String>,
    /// Returns true if the system reports the server as its leader.
    is_leader: Box<dyn Fn(usize) -> bool>,
    /// One signal per client. Notifying it crashes the client.
    crash_signals: Vec<Rc<Notify>>,
    /// The longest latency of a message without faults, in milliseconds.
    latency_max_ms: u64,
}

impl TurmoilWorld {
    pub(crate) fn new(
        turmoil: &Turmoil,
        names: Vec<String>,
        is_leader: Box<dyn Fn(usize) -> bool>,
        crash_signals: Vec<Rc<Notify>>,
        latency_max_ms: u64,
    ) -> Self {
        let (simulation, faults) = (Rc::downgrade(&turmoil.0), TurmoilFaults::default());
        Self { simulation, faults, names, is_leader, crash_signals, latency_max_ms }
    }

    fn simulation(&self) -> Rc<RefCell<turmoil::Sim<'static>>> {
        self.simulation.upgrade().expect("faults are injected while the simulation runs")
    }

    fn host(&self, index: usize) -> &str {
        self.names.get(index).map_or(CLIENTS, String::as_str)
    }

    /// Applies all holds and partitions again, because turmoil has one state for both. A partition overrides a hold.
    fn restore_links(&mut self) {
        for (_, from, to) in &self.faults.holds {
            let (from, to) = (self.host(*from), self.host(*to));
            self.simulation().borrow_mut().hold(from, to);
        }
        for ((from, to), _) in self.faults.cuts.iter().filter(|(_, cuts)| !cuts.is_empty()) {
            let (from, to) = (self.host(*from), self.host(*to));
            self.simulation().borrow_mut().partition_oneway(from, to);
        }
    }

    /// Ends the holds of a fault.
    fn release(&mut self, fault: FaultId) {
        let ended: Vec<_> = self.faults.holds.extract_if(.., |(by, ..)| *by == fault).collect();
        for (_, from, to) in ended {
            let (from, to) = (self.host(from), self.host(to));
            self.simulation().borrow_mut().release(from, to);
        }
        self.restore_links();
    }

    fn set_delay(&mut self, from: usize, to: usize) {
        let extra: u64 = self.faults.delays.get(&(from, to)).map_or(0, |delays| delays.values().sum());
        let latency = Duration::from_millis(self.latency_max_ms + extra);
        self.simulation().borrow_mut().set_link_max_message_latency(
            self.names[from].as_str(),
            self.names[to].as_str(),
            latency,
        );
    }

    fn count(&mut self, fault: FaultId) {
        *self.faults.effective.entry(fault).or_default() += 1;
    }
}

impl RecordedWorld for TurmoilWorld {
    fn has_one_client_host(&self) -> bool {
        true
    }
}

impl FaultSurface for TurmoilWorld {
    fn servers(&self) -> usize {
        self.names.len()
    }

    fn clients(&self) -> usize {
        self.crash_signals.len()
    }

    fn leader(&self) -> Option<usize> {
        (0..self.servers()).find(|server| (self.is_leader)(*server))
    }

    fn is_up(&self, server: usize) -> bool {
        !self.faults.down.contains(&server)
    }

    fn supports(&self, fault: &FaultSpec) -> bool {
        crate::systems::TURMOIL.can(fault.capability())
    }

    fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        let (Endpoint::Server(from), Endpoint::Server(to)) = (from, to) else { return };
        let cuts = self.faults.cuts.entry((from, to)).or_default();
        if cuts.insert(fault) && cuts.len() == 1 {
            let (from, to) = (self.host(from), self.host(to));
            self.simulation().borrow_mut().partition_oneway(from, to);
            self.count(fault);
        }
    }

    fn hold(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        let (Endpoint::Server(from), Endpoint::Server(to)) = (from, to) else { return };
        self.faults.holds.push((fault, from, to));
        self.restore_links();
        self.count(fault);
    }

    fn link(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffectSpec) {
        let (Endpoint::Server(from), Endpoint::Server(to)) = (from, to) else { return };
        self.faults.delays.entry((from, to)).or_default().insert(fault, effect.delay_max_ms);
        self.set_delay(from, to);
        self.count(fault);
    }

    fn crash(&mut self, fault: FaultId, server: usize, _loss: DiskLoss) {
        if self.faults.down.insert(server) {
            self.simulation().borrow_mut().crash(self.names[server].as_str());
            self.count(fault);
        }
    }

    fn start(&mut self, server: usize) {
        if self.faults.down.remove(&server) {
            self.simulation().borrow_mut().bounce(self.names[server].as_str());
        }
    }

    fn crash_client(&mut self, fault: FaultId, client: usize) {
        self.crash_signals[client].notify_waiters();
        self.count(fault);
    }

    fn lift(&mut self, fault: FaultId) {
        let mut repaired = Vec::new();
        for (link, cuts) in self.faults.cuts.iter_mut() {
            if cuts.remove(&fault) && cuts.is_empty() {
                repaired.push(*link);
            }
        }
        for (from, to) in repaired {
            let (from, to) = (self.host(from), self.host(to));
            self.simulation().borrow_mut().repair_oneway(from, to);
        }
        if !self.faults.holds.is_empty() {
            self.release(fault);
        }
        let links = self.faults.delays.iter_mut();
        let relieved: Vec<_> = links.filter_map(|(link, by)| by.remove(&fault).map(|_| *link)).collect();
        for (from, to) in relieved {
            self.set_delay(from, to);
        }
    }

    fn effective(&self, fault: FaultId) -> u64 {
        self.faults.effective.get(&fault).copied().unwrap_or(0)
    }
}
