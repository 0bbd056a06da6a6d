//! Injects faults into a user's system using turmoil's partitions, delays, crashes and restarts.
//!
//! Turmoil keeps one state per link direction. This module tracks each active fault's effect on a link and applies
//! their combined effect. All clients share one host, which only a scenario's faults affect. They address
//! it as the server after the last one.

use std::rc::Rc;
use std::time::Duration;

use squall_model::vec_map::{VecMap, VecSet};
use tokio::sync::Notify;

use crate::nemesis::{DiskLoss, Endpoint, Fault, FaultId, LinkEffect, Surface};

use crate::sim::simulation::{CLIENTS, Simulation};

/// The effects of active faults, which are kept from step to step.
#[derive(Debug, Default)]
pub(crate) struct TurmoilFaults {
    cuts: VecMap<(usize, usize), VecSet<FaultId>>,
    holds: Vec<(FaultId, usize, usize)>,
    delays: VecMap<(usize, usize), VecMap<FaultId, u64>>,
    down: VecSet<usize>,
    /// The number of links, servers and clients that each fault has changed.
    effective: VecMap<FaultId, u64>,
}

/// The `Surface` for a user's system under turmoil. It borrows the simulation, so it is recreated every step.
pub(crate) struct TurmoilSurface<'a> {
    pub(crate) simulation: &'a mut Simulation,
    pub(crate) faults: &'a mut TurmoilFaults,
    /// The turmoil host name of each server.
    pub(crate) names: &'a [String],
    pub(crate) leader: Option<usize>,
    /// One signal per client. Notifying it crashes the client.
    pub(crate) crash_signals: &'a [Rc<Notify>],
    /// The longest latency of a message without faults, in milliseconds.
    pub(crate) latency_max_ms: u64,
}

impl<'a> TurmoilSurface<'a> {
    fn host(&self, index: usize) -> &'a str {
        self.names.get(index).map_or(CLIENTS, String::as_str)
    }

    /// Applies all holds and partitions again, because turmoil has one state for both. A partition overrides a hold.
    fn restore_links(&mut self) {
        for (_, from, to) in &self.faults.holds {
            let (from, to) = (self.host(*from), self.host(*to));
            self.simulation.turmoil_mut().hold(from, to);
        }
        for ((from, to), _) in self.faults.cuts.iter().filter(|(_, cuts)| !cuts.is_empty()) {
            let (from, to) = (self.host(*from), self.host(*to));
            self.simulation.turmoil_mut().partition_oneway(from, to);
        }
    }

    /// Ends the holds of a fault.
    fn release(&mut self, fault: FaultId) {
        let ended: Vec<_> = self.faults.holds.extract_if(.., |(by, ..)| *by == fault).collect();
        for (_, from, to) in ended {
            let (from, to) = (self.host(from), self.host(to));
            self.simulation.turmoil_mut().release(from, to);
        }
        self.restore_links();
    }

    fn set_delay(&mut self, from: usize, to: usize) {
        let extra: u64 = self.faults.delays.get(&(from, to)).map_or(0, |delays| delays.values().sum());
        let latency = Duration::from_millis(self.latency_max_ms + extra);
        self.simulation.turmoil_mut().set_link_max_message_latency(
            self.names[from].as_str(),
            self.names[to].as_str(),
            latency,
        );
    }

    fn count(&mut self, fault: FaultId) {
        *self.faults.effective.entry(fault).or_default() += 1;
    }
}

impl Surface for TurmoilSurface<'_> {
    fn servers(&self) -> usize {
        self.names.len()
    }

    fn clients(&self) -> usize {
        self.crash_signals.len()
    }

    fn leader(&self) -> Option<usize> {
        self.leader
    }

    fn is_up(&self, server: usize) -> bool {
        !self.faults.down.contains(&server)
    }

    fn supports(&self, fault: &Fault) -> bool {
        fault.is_basic()
    }

    fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        let (Endpoint::Server(from), Endpoint::Server(to)) = (from, to) else { return };
        let cuts = self.faults.cuts.entry((from, to)).or_default();
        if cuts.insert(fault) && cuts.len() == 1 {
            let (from, to) = (self.host(from), self.host(to));
            self.simulation.turmoil_mut().partition_oneway(from, to);
            self.count(fault);
        }
    }

    fn hold(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        let (Endpoint::Server(from), Endpoint::Server(to)) = (from, to) else { return };
        self.faults.holds.push((fault, from, to));
        self.restore_links();
        self.count(fault);
    }

    fn link(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffect) {
        let (Endpoint::Server(from), Endpoint::Server(to)) = (from, to) else { return };
        self.faults.delays.entry((from, to)).or_default().insert(fault, effect.delay_max_ms);
        self.set_delay(from, to);
        self.count(fault);
    }

    fn crash(&mut self, fault: FaultId, server: usize, _loss: DiskLoss) {
        if self.faults.down.insert(server) {
            self.simulation.turmoil_mut().crash(self.names[server].as_str());
            self.count(fault);
        }
    }

    fn start(&mut self, server: usize) {
        if self.faults.down.remove(&server) {
            self.simulation.turmoil_mut().bounce(self.names[server].as_str());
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
            self.simulation.turmoil_mut().repair_oneway(from, to);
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
