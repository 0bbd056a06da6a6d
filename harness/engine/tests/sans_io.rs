//! Tests sans-IO nodes under all faults: each fault family exposes its planted bug, and the correct node passes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::{Value, Verdict};
use squall_engine::nemesis::FaultSelection;
use squall_engine::sans_io::{Boot, Io, RequestId, SansIoNode, sans_io};
use squall_engine::trial::{
    Outcome, RunOptions, RunSettings, RunSpec, RunnableSystem, SeedSettings, Simulator,
};
use squall_workloads::append;

/// A planted bug in the store, which one fault family exposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    /// The owner re-executes a request if its reply was lost.
    Loss,
    /// The owner re-executes a request if the network duplicates it.
    Duplication,
    /// Cached copies expire after a number of ticks, but a paused node gets no ticks.
    Pause,
    /// Cached copies expire according to each node's own clock.
    Clock,
    /// The owner replies before its records are durable.
    Disk,
}

/// The maximum number of seeds within which each planted bug must be found.
const SEEDS_MAX: u64 = 100;
/// The lease duration of a cached copy, in ticks.
const LEASE_TICKS: u64 = 6;

#[derive(Clone, Debug)]
enum Message {
    Forward(RequestId, KvOp),
    /// The result of a request. A read result may also be cached for the lease duration.
    Answer(RequestId, KvRet),
}

/// A three-node store. Node 1 owns the data, and the others forward requests to it. Some planted bugs enable caching:
/// nodes then serve reads from a leased copy, and the owner delays writes until the leases expire.
#[derive(Debug)]
struct Store {
    node: u64,
    mistake: Option<Mistake>,
    data: BTreeMap<Arc<str>, Value>,
    /// The results of all requests, so that none is executed twice.
    results: BTreeMap<RequestId, KvRet>,
    /// The requests that are waiting for the owner's reply.
    forwarded: BTreeMap<RequestId, Forwarded>,
    /// Cached copies of the owner's data, each with its expiry time.
    copies: BTreeMap<Arc<str>, (Value, u64)>,
    /// The writes that are waiting for all leases to expire.
    delayed: Vec<(u64, RequestId, KvOp)>,
    leased_until: u64,
    ticks: u64,
}

/// A request that is waiting for the owner's reply.
#[derive(Debug)]
struct Forwarded {
    operation: KvOp,
    /// The lease clock's value when the request was sent.
    asked_at: u64,
    /// The tick at which the request is sent again.
    again_at: u64,
}

impl Store {
    fn new(boot: Boot<(RequestId, KvOp)>, mistake: Option<Mistake>) -> Self {
        let mut store = Self {
            node: boot.node,
            mistake,
            data: BTreeMap::new(),
            results: BTreeMap::new(),
            forwarded: BTreeMap::new(),
            copies: BTreeMap::new(),
            delayed: Vec::new(),
            leased_until: u64::MAX,
            ticks: 0,
        };
        for (id, operation) in boot.records() {
            store.execute(id, &operation);
        }
        store
    }

    fn execute(&mut self, id: RequestId, operation: &KvOp) -> KvRet {
        let result = operation.execute(self.data.entry(operation.key().clone()).or_insert(Value::Nil));
        self.results.insert(id, result.clone());
        result
    }

    fn has(&self, mistakes: &[Mistake]) -> bool {
        self.mistake.is_some_and(|mistake| mistakes.contains(&mistake))
    }

    /// Returns the current value of the clock that leases are measured by, in ticks.
    fn lease_clock(&self, io: &Io<Self>) -> u64 {
        let ticks = |time: Duration| u64::try_from(time.as_millis()).expect("a time of this century") / 10;
        if self.has(&[Mistake::Clock]) { ticks(io.now()) } else { self.ticks }
    }

    /// Executes a request on the owner and replies to the node that sent it.
    fn own(&mut self, from: u64, id: RequestId, operation: &KvOp, io: &mut Io<Self>) {
        let knows = !self.has(&[Mistake::Loss, Mistake::Duplication]);
        let result = match self.results.get(&id).filter(|_| knows) {
            Some(result) => result.clone(),
            None => {
                let result = self.execute(id, operation);
                if result == KvRet::Done {
                    io.write((id, operation.clone()));
                }
                result
            }
        };
        if !self.has(&[Mistake::Disk]) {
            io.sync();
        }
        if from == self.node {
            return io.reply(id, Ok(result));
        }
        if matches!(operation, KvOp::Get { .. }) {
            self.leased_until = self.leased_until.max(self.lease_clock(io) + 2 * LEASE_TICKS);
        }
        io.send(from, Message::Answer(id, result));
    }

    /// Executes a request now, or once all leases have expired.
    fn own_in_time(&mut self, from: u64, id: RequestId, operation: KvOp, io: &mut Io<Self>) {
        let is_read = matches!(operation, KvOp::Get { .. });
        if is_read && self.delayed.is_empty() || !self.has(&[Mistake::Pause, Mistake::Clock]) {
            return self.own(from, id, &operation, io);
        }
        if !self.delayed.iter().any(|(_, known, _)| *known == id) {
            self.delayed.push((from, id, operation));
        }
    }
}

impl SansIoNode for Store {
    type Spec = KvSpec;
    type Message = Message;
    type Record = (RequestId, KvOp);

    fn tick(&mut self, io: &mut Io<Self>) {
        self.ticks += 1;
        let now = self.lease_clock(io);
        // After a restart, the owner does not know which leases are outstanding.
        self.leased_until = self.leased_until.min(now + 2 * LEASE_TICKS);
        if now >= self.leased_until {
            for (from, id, operation) in std::mem::take(&mut self.delayed) {
                self.own(from, id, &operation, io);
            }
        }
        for (id, forwarded) in &mut self.forwarded {
            if forwarded.again_at <= self.ticks && self.mistake != Some(Mistake::Duplication) {
                forwarded.again_at = self.ticks + 8;
                io.send(1, Message::Forward(*id, forwarded.operation.clone()));
            }
        }
    }

    fn receive(&mut self, from: u64, message: Message, io: &mut Io<Self>) {
        match message {
            Message::Forward(id, operation) => self.own_in_time(from, id, operation, io),
            Message::Answer(id, result) => {
                let Some(Forwarded { operation, asked_at, .. }) = self.forwarded.remove(&id) else { return };
                if let KvRet::Value(value) = &result {
                    self.copies.insert(operation.key().clone(), (value.clone(), asked_at + LEASE_TICKS));
                }
                io.reply(id, Ok(result));
            }
        }
    }

    fn request(&mut self, id: RequestId, operation: KvOp, io: &mut Io<Self>) {
        if self.node == 1 {
            return self.own_in_time(1, id, operation, io);
        }
        let now = self.lease_clock(io);
        let copy = self.copies.get(operation.key()).filter(|(_, valid_until)| now < *valid_until);
        if let (KvOp::Get { .. }, Some((value, _)), true) =
            (&operation, copy, self.has(&[Mistake::Pause, Mistake::Clock]))
        {
            return io.reply(id, Ok(KvRet::Value(value.clone())));
        }
        io.send(1, Message::Forward(id, operation.clone()));
        let (asked_at, again_at) = (self.lease_clock(io), self.ticks + 8);
        self.forwarded.insert(id, Forwarded { operation, asked_at, again_at });
    }

    fn is_leader(&self) -> bool {
        self.node == 1
    }

    fn kind(message: &Message) -> &'static str {
        match message {
            Message::Forward(..) => "forward",
            Message::Answer(..) => "answer",
        }
    }
}

/// Runs a store for five simulated seconds under all faults.
fn run(mistake: Option<Mistake>, seed: u64, simulator: Simulator) -> Outcome {
    let config = RunSettings {
        mode: squall_engine::systems::SANS_IO.mode(),
        nodes: 3,
        duration_ms: 5_000,
        ..RunSettings::default()
    };
    let settings = SeedSettings {
        config,
        nemesis: FaultSelection::ALL,
        steps_per_client: None,
        swarm: true,
        open: Default::default(),
    };
    let workload = append(3);
    let plan = RunSpec::generate(&settings, &workload, seed);
    let options = RunOptions { simulator, ..RunOptions::default() };
    sans_io(3, move |boot| Store::new(boot, mistake)).run_spec(&workload, &plan, &options.into()).into()
}

/// Returns the number of seeds needed to expose the planted bug.
fn seeds_to_find(mistake: Mistake) -> Option<u64> {
    (1..=SEEDS_MAX).find(|seed| run(Some(mistake), *seed, Simulator::EventLoop).verdict == Verdict::Invalid)
}

#[test]
fn every_family_of_faults_finds_its_mistake() {
    for mistake in [Mistake::Loss, Mistake::Duplication, Mistake::Pause, Mistake::Clock, Mistake::Disk] {
        let seeds = seeds_to_find(mistake);
        println!("{mistake:?}: found in {seeds:?} seeds");
        assert!(seeds.is_some(), "{mistake:?} was not found in {SEEDS_MAX} seeds");
    }
}

#[test]
fn a_correct_store_survives_all_faults() {
    let verdicts: Vec<Verdict> = (0..60).map(|seed| run(None, seed, Simulator::EventLoop).verdict).collect();
    let valid = verdicts.iter().filter(|verdict| **verdict == Verdict::Valid).count();
    assert!(valid >= 55 && !verdicts.contains(&Verdict::Invalid), "{verdicts:?}");
}

#[test]
fn both_simulators_give_the_same_run() {
    for seed in 0..4 {
        let digest = |simulator| run(None, seed, simulator).digest;
        assert_eq!(digest(Simulator::EventLoop), digest(Simulator::Turmoil));
    }
}
