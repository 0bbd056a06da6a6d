//! A mock `FaultSurface` that records calls and each fault's ongoing effects.

use std::collections::BTreeMap;

use crate::nemesis::*;

/// An effect that lasts until the end of its fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LastingEffect {
    Cut(Endpoint, Endpoint),
    Link(Endpoint, Endpoint, LinkEffectSpec),
    Pause(usize),
    Slow(usize, u64),
    Clock(usize, ClockChangeSpec),
    Disk(usize, DiskEffectSpec),
}

#[derive(Clone, Debug)]
pub(super) struct Mock {
    pub(super) up: Vec<bool>,
    pub(super) clients: usize,
    pub(super) leader: Option<usize>,
    pub(super) unsupported: Option<&'static str>,
    pub(super) lasting: BTreeMap<FaultId, Vec<LastingEffect>>,
    /// Calls without a lasting effect, as text.
    pub(super) calls: Vec<String>,
    pub(super) effective: BTreeMap<FaultId, u64>,
    pub(super) armed: BTreeMap<FaultId, TriggerSpec>,
    /// Triggers that a test has fired.
    pub(super) fired: Vec<FiredTrigger>,
    pub(super) let_go: Vec<FaultId>,
}

impl Mock {
    pub(super) fn new(servers: usize, clients: usize) -> Self {
        Self {
            up: vec![true; servers],
            clients,
            leader: Some(0),
            unsupported: None,
            lasting: BTreeMap::new(),
            calls: Vec::new(),
            effective: BTreeMap::new(),
            armed: BTreeMap::new(),
            fired: Vec::new(),
            let_go: Vec::new(),
        }
    }

    fn last(&mut self, fault: FaultId, effect: LastingEffect) {
        *self.effective.entry(fault).or_default() += 1;
        self.lasting.entry(fault).or_default().push(effect);
    }

    pub(super) fn lasting_effects(&self) -> Vec<&LastingEffect> {
        self.lasting.values().flatten().collect()
    }

    pub(super) fn is_cut(&self, from: Endpoint, to: Endpoint) -> bool {
        self.lasting_effects().contains(&&LastingEffect::Cut(from, to))
    }

    pub(super) fn is_cut_both_ways(&self, left: Endpoint, right: Endpoint) -> bool {
        self.is_cut(left, right) && self.is_cut(right, left)
    }

    /// Returns true if no effect is active and every server is up.
    pub(super) fn is_healed(&self) -> bool {
        self.lasting_effects().is_empty() && self.up.iter().all(|up| *up)
    }
}

impl FaultSurface for Mock {
    fn servers(&self) -> usize {
        self.up.len()
    }
    fn clients(&self) -> usize {
        self.clients
    }
    fn leader(&self) -> Option<usize> {
        self.leader.filter(|server| self.up[*server])
    }
    fn is_up(&self, server: usize) -> bool {
        self.up[server]
    }
    fn supports(&self, fault: &FaultSpec) -> bool {
        self.unsupported != Some(fault.name())
    }
    fn emits_events(&self) -> bool {
        self.unsupported != Some("events")
    }
    fn arm(&mut self, fault: FaultId, trigger: &TriggerSpec) {
        self.armed.insert(fault, trigger.clone());
    }
    fn disarm(&mut self, fault: FaultId) {
        self.armed.remove(&fault);
    }
    fn take_fired(&mut self) -> Vec<FiredTrigger> {
        std::mem::take(&mut self.fired)
    }
    fn counted_events(&self, _fault: FaultId) -> u32 {
        1
    }
    fn resume(&mut self, fault: FaultId) {
        self.let_go.push(fault);
    }
    fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        assert_ne!(from, to);
        self.last(fault, LastingEffect::Cut(from, to));
    }
    fn link(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffectSpec) {
        assert_ne!(from, to);
        self.last(fault, LastingEffect::Link(from, to, effect.clone()));
    }
    fn crash(&mut self, fault: FaultId, server: usize, loss: DiskLoss) {
        assert!(self.up[server], "crashed while down");
        self.up[server] = false;
        self.calls.push(format!("crash n{} {loss:?}", server + 1));
        *self.effective.entry(fault).or_default() += 1;
    }
    fn start(&mut self, server: usize) {
        assert!(!self.up[server], "started while up");
        self.up[server] = true;
        self.calls.push(format!("start n{}", server + 1));
    }
    fn pause(&mut self, fault: FaultId, server: usize) {
        self.last(fault, LastingEffect::Pause(server));
    }
    fn slow(&mut self, fault: FaultId, server: usize, cost_us: u64) {
        self.last(fault, LastingEffect::Slow(server, cost_us));
    }
    fn crash_client(&mut self, _fault: FaultId, client: usize) {
        self.calls.push(format!("crash c{client}"));
    }
    fn clock(&mut self, fault: FaultId, server: usize, change: ClockChangeSpec) {
        self.last(fault, LastingEffect::Clock(server, change));
    }
    fn disk(&mut self, fault: FaultId, server: usize, effect: DiskEffectSpec) {
        match effect {
            DiskEffectSpec::BitFlip | DiskEffectSpec::Truncate { .. } | DiskEffectSpec::Wipe => {
                assert!(!self.up[server], "corrupted while up");
                self.calls.push(format!("{effect:?} n{}", server + 1));
            }
            _ => self.last(fault, LastingEffect::Disk(server, effect)),
        }
    }
    fn lift(&mut self, fault: FaultId) {
        self.lasting.remove(&fault);
    }
    fn effective(&self, fault: FaultId) -> u64 {
        self.effective.get(&fault).copied().unwrap_or(0)
    }
}
